//! Helpers for the commands that read a whole chain, from nodes, exports or stores.

pub(super) mod again;
pub(super) mod anchor;
pub(super) mod archive;
pub(super) mod feed;
pub(super) mod forks;
pub(super) mod lost_blocks;
pub(super) mod progress;
pub(super) mod ready;
pub(super) mod stored;
pub(super) mod survivors;
pub(super) mod unsettled;

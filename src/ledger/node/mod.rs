//! The state and the decisions of one node: its log, the outcomes that it remembers, and its checkpoints.

pub(crate) mod checkpoint;
pub mod effect;
#[doc(hidden)]
pub mod home;
pub(crate) mod memory;
#[doc(hidden)]
pub mod outcome;
pub(crate) mod restore;
pub(crate) mod settled_at;

//! Flags, questions and output that several commands share.

pub(super) mod clocks;
pub(super) mod columns;
pub(super) mod debt_advice;
pub(super) mod debt_history;
pub(super) mod flags;
pub(super) mod giving_up;
pub(super) mod listing;
pub(super) mod metadata;
pub(super) mod quorum;
pub(super) mod sending;
pub(super) mod suggestions;

//! The commands that change existing accounts.

pub(super) mod expiry;
pub(super) mod schedule;
pub(super) mod state;

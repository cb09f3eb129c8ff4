//! The commands that open and change accounts.

pub(super) mod expiry;
pub(super) mod open;
pub(super) mod schedule;
pub(super) mod state;

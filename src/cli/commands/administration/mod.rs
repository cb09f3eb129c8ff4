//! The commands that set up a bank, and change its members or its format level.

pub(super) mod invite;
pub(super) mod members;
pub(super) mod upgrade;

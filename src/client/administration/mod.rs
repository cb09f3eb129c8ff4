//! Calls for operators: the state of the nodes, and changes of the members, the voters, the level and the units.

// First, because it has the heading under which rustdoc lists these methods.
pub(super) mod status;

pub(super) mod faults;
pub(crate) mod members;
pub(super) mod rule_resets;
pub(super) mod shops;
mod upgrade;
mod voters;

//! Calls for operators: the state of the nodes, and changes of the members, the voters, the level and the units.

mod upgrade;
mod voters;

pub(super) mod shops;
pub(super) mod status;

pub(crate) mod members;

//! Starting, configuring and upgrading a node.

mod configuration;
mod forwarded;
mod operators;
mod released;
pub mod supervised;

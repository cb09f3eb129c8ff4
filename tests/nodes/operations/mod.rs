//! Starting, configuring and upgrading a node.

mod configuration;
mod forwarded;
mod index_folders;
mod mistakes;
mod operators;
mod released;
pub mod supervised;
mod watching;

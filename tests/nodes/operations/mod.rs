//! Starting, configuring and upgrading a node.

mod configuration;
#[cfg(unix)]
mod file_modes;
mod forwarded;
mod index_folders;
mod inspection;
mod mistakes;
mod new_ledgers;
mod open_access;
mod operators;
#[cfg(unix)]
mod prompt;
mod released;
pub mod supervised;
mod watching;

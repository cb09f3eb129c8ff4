//! Nodes whose store is a Redis.

mod archives;
mod disks;
mod failovers;
mod failures;
mod logs;
pub mod replicas;
mod takeovers;
mod tls;
pub mod users;

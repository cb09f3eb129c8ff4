//! Tests of nodes in this process over real sockets, with clients, peers and unknown connections.
#![allow(clippy::unwrap_used)]

#[path = "../common/mod.rs"]
mod common;

mod archives;
mod bank;
mod certificates;
mod clients;
mod embedded;
mod peers;
mod runs;
mod searches;
mod units;

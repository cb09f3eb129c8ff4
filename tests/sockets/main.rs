//! Tests of nodes in this process over real sockets, with clients, peers and unknown connections.
#![allow(clippy::unwrap_used)]

#[path = "../common/redis.rs"]
mod redis;

mod archives;
mod bank;
mod certificates;
mod clients;
mod levels;
mod mixed;
mod names;
mod peers;
mod runs;
mod units;

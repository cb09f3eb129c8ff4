//! Tests of nodes as processes with their own sockets and stores. They are killed, cut off and restarted.
#![allow(clippy::unwrap_used)]

// The harness.
#[path = "../common/bank.rs"]
mod bank;
#[path = "../common/certificates.rs"]
mod certificates;
#[path = "../common/disk.rs"]
mod disk;
mod load;
mod postgres;
#[path = "../common/preload.rs"]
mod preload;
#[path = "../common/process.rs"]
mod process;
#[path = "../common/proxy.rs"]
mod proxy;
#[path = "../common/redis.rs"]
mod redis;

mod access;
mod books;
mod faults;
mod http;
mod manual;
mod members;
mod operations;
mod payments;
mod redis_stores;
mod restore;
mod shops;

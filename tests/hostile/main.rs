//! Tests of both ports of real processes with hostile connections. Honest clients must be served in the meantime.
//!
//! `HOSTILE_CLIENTS` sets the number of hostile connections (2,000). `--nocapture` shows how long the honest clients
//! waited.
#![allow(clippy::unwrap_used)]

#[path = "../common/bank.rs"]
#[allow(dead_code)]
mod bank;
#[path = "../common/certificates.rs"]
#[allow(dead_code)]
mod certificates;
#[path = "../common/process.rs"]
#[allow(dead_code)]
mod process;
#[path = "../common/proxy.rs"]
#[allow(dead_code)]
mod proxy;
#[path = "../sockets/bank.rs"]
#[allow(dead_code)]
mod raw;
#[path = "../common/redis.rs"]
mod redis;

mod clients;
mod honest;
mod node;
mod peers;
mod replays;

//! Tests of the ports of real processes with hostile connections. Honest clients must be served in the meantime.
//!
//! `HOSTILE_CLIENTS` sets the number of hostile connections (2,000). `--nocapture` shows how long the honest clients
//! waited.
#![allow(clippy::unwrap_used)]

#[path = "../common/mod.rs"]
mod common;

mod clients;
mod cores;
mod honest;
mod http;
mod node;
mod peers;
mod replays;

//! Tests of the client library and its commands, with scripted nodes over real sockets.
#![allow(clippy::unwrap_used)]

#[path = "../common/mod.rs"]
mod common;

mod balances;
mod bench;
mod clocks;
mod commands;
mod debts;
mod doctor;
mod export;
mod faults;
mod follow;
mod history;
mod holds;
mod journal;
mod node;
mod payments;
mod reads;
mod references;
mod runs;
mod shell;
mod silence;
mod statements;
mod transfers;
mod verify;

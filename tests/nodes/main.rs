//! Tests of nodes as processes with their own sockets and stores. They are killed, cut off and restarted.
#![allow(clippy::unwrap_used)]

#[path = "../common/mod.rs"]
mod common;

mod load;
mod postgres;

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

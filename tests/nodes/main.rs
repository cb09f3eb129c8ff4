//! Tests of nodes as processes with their own sockets and stores. They are killed, cut off and restarted.
#![allow(clippy::unwrap_used)]

#[path = "../common/disk.rs"]
mod disk;
#[path = "../common/redis.rs"]
mod redis;

mod access;
#[cfg(feature = "http")]
mod advances;
mod all_sites;
#[cfg(feature = "http")]
mod alone;
mod bank;
mod cards;
mod certificates;
mod counter;
mod load;
mod postgres;
mod process;
mod proxy;

mod causes;
mod configuration;
#[cfg(feature = "http")]
mod continued;
mod crashes;
#[cfg(feature = "http")]
mod credits;
mod deadlines;
mod decimals;
mod demo;
mod disasters;
mod feed;
mod first_uses;
mod followed_commands;
mod followers;
mod forwarded;
mod growing;
mod holds;
#[cfg(feature = "http")]
mod http;
#[cfg(feature = "http")]
mod http_clients;
mod http_holds;
#[cfg(feature = "http")]
mod http_payments;
#[cfg(feature = "http")]
mod keys;
mod lost_approvals;
mod lost_disks;
mod lost_holds;
#[cfg(feature = "http")]
mod monitored;
mod names;
#[cfg(all(feature = "http", target_os = "linux"))]
mod nat;
mod one_down;
mod operators;
mod orders;
mod own_ids;
mod pages;
mod paid_twice;
mod partitions;
mod printed_commands;
#[cfg(feature = "http")]
mod readme;
#[cfg(feature = "http")]
mod recipes;
mod redis_archives;
mod redis_disks;
mod redis_logs;
mod redis_replicas;
mod redis_stores;
mod redis_takeovers;
mod redis_tls;
mod redis_users;
mod references;
mod released;
mod removals;
mod renewed;
#[cfg(feature = "http")]
mod restored;
#[cfg(feature = "http")]
mod retries;
#[cfg(feature = "http")]
mod rights;
mod room;
#[cfg(feature = "http")]
mod sales;
#[cfg(feature = "http")]
mod several_payers;
mod shares;
#[cfg(feature = "http")]
mod shops;
mod statements;
mod stolen;
mod supervised;
mod surroundings;
mod tables;
#[cfg(feature = "http")]
mod told;
mod units;
mod voters;
mod webhooks;

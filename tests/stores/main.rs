//! The test suite of all stores: the guarantees of a write, recovery after a restart, and detection of damage.
#![allow(clippy::unwrap_used)]

mod archived_fixture;
mod blocks_file;
mod checkpoints;
mod damage;
#[path = "../common/disk.rs"]
mod disk;
mod files_taken;
mod fixture;
mod power_disk;
mod power_tally;
mod power_truth;
#[path = "../common/redis_proxy.rs"]
mod proxy;
mod random;
mod redb_blocks;
mod redb_disk;
mod redb_file;
mod redb_power;
mod redis_advice;
mod redis_answers;
mod redis_archive;
mod redis_archive_misfits;
mod redis_damage;
mod redis_disk;
mod redis_edited;
mod redis_fixture;
mod redis_network;
#[path = "../common/redis.rs"]
mod redis_server;
mod redis_settings;
mod script;
mod writes;

//! The test suite of all stores: the guarantees of a write, recovery after a restart, and detection of damage.
#![allow(clippy::unwrap_used)]

#[path = "../common/mod.rs"]
mod common;

mod archived_fixture;
mod blocks_file;
mod checkpoints;
mod damage;
mod files_taken;
mod fixture;
mod power_disk;
mod power_tally;
mod power_truth;
mod random;
mod redb_blocks;
mod redb_disk;
mod redb_file;
mod redb_power;
mod redis_advice;
mod redis_answers;
mod redis_archive;
mod redis_archive_large;
mod redis_archive_misfits;
mod redis_damage;
mod redis_disk;
mod redis_edited;
mod redis_fixture;
mod redis_network;
mod redis_settings;
mod script;
mod writes;

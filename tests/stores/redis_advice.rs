//! Follows the advice of error messages literally, on servers with common configurations. The store must not lose a
//! write by that, nor in the next crash. "Log" means the append-only file of Redis here.

use std::assert_matches;
use std::time::Duration;

use paxos_banking::effect::Record;
use paxos_banking::store::{Recovered, RedisAddress, RedisStore, Store, StoreError, patiently, recover};

use crate::common::redis::RedisServer;
use crate::common::skip::skip;
use crate::script::*;

const CONFIGURATION: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/redis.conf");

/// Starts a server with snapshots and without a log, like one without a configuration.
fn start_without_log() -> RedisServer {
    let server = RedisServer::start();
    assert!(server.starts_with(&[]));
    // Redis 6.2 has a file instead of the directory.
    if std::fs::remove_dir_all(server.log_directory()).is_err() {
        std::fs::remove_file(server.path().join("appendonly.aof")).unwrap();
    }
    server
}

fn address(server: &RedisServer) -> RedisAddress {
    server.address_unix().parse().unwrap()
}

fn open_and_recover(address: RedisAddress) -> Result<(RedisStore, Recovered), StoreError> {
    let mut store = RedisStore::open(address, node("A"))?;
    let recovered = recover(&mut store, &options())?;
    Ok((store, recovered))
}

/// Runs a node that starts, writes something and ends.
fn run_node(address: RedisAddress) {
    let (mut store, Recovered { mut journal, .. }) = open_and_recover(address).unwrap();
    store.write(&journal.write(vec![Record::Admitted])).unwrap();
}

fn run_node_unsafely(server: &RedisServer) {
    run_node(RedisAddress { accept_unsafe: true, ..address(server) });
}

fn refusal_of(server: &RedisServer) -> String {
    let error = open_and_recover(address(server)).err().unwrap();
    assert!(!error.may_be_retried(), "{error}");
    error.to_string()
}

/// Returns the head record, which identifies the store's last write.
fn head(server: &RedisServer) -> String {
    server.cli(&["HGET", "SERVER-PAXOS-A", "head"])
}

/// Checks that a node finds the expected head on this server. Its own writes must survive a crash of the server.
#[track_caller]
fn assert_keeps_head(server: &RedisServer, expected: &str) {
    assert_eq!(head(server), expected);
    run_node(address(server));
    let newest = head(server);
    server.kill();
    assert!(server.starts());
    assert_eq!(head(server), newest);
    run_node(address(server));
}

#[test]
fn the_advice_converts_a_snapshot_without_a_log_into_a_log() {
    let server = start_without_log();
    run_node_unsafely(&server);
    let stored_head = head(&server);
    let message = refusal_of(&server);
    assert!(message.contains("appendonly is no, and must be yes"), "{message}");
    server.follow(&message);
    assert_keeps_head(&server, &stored_head);
}

#[test]
fn a_snapshot_hidden_by_a_new_log_is_refused_and_the_advice_restores_it() {
    let server = start_without_log();
    run_node_unsafely(&server);
    let stored_head = head(&server);
    server.terminate();
    // Start the server with a log, as earlier messages advised.
    assert!(server.starts());
    assert_eq!(server.cli(&["DBSIZE"]), "0");
    let message = refusal_of(&server);
    assert!(message.contains("dump.rdb contains a store of node A, which the server did not read"), "{message}");
    assert_eq!(server.cli(&["DBSIZE"]), "0", "nothing is begun");
    server.follow(&message);
    assert_keeps_head(&server, &stored_head);
}

#[test]
fn a_new_store_can_be_created_after_the_old_one_is_moved_away() {
    let server = start_without_log();
    run_node_unsafely(&server);
    server.terminate();
    assert!(server.starts());
    let message = refusal_of(&server);
    let (_, command) = message.split_once("Only if you want to start a new store instead: `").unwrap();
    let command = command.split_once('`').unwrap().0;
    assert!(std::process::Command::new("sh").args(["-c", command]).status().unwrap().success());
    run_node(address(&server));
}

#[test]
fn a_hidden_snapshot_beside_other_keys_gets_the_advice_to_use_a_separate_server() {
    let server = start_without_log();
    run_node_unsafely(&server);
    server.terminate();
    assert!(server.starts());
    server.cli(&["SET", "something", "else"]);
    let message = refusal_of(&server);
    assert!(message.contains("A.redis") && message.contains("start the node with --store redis://"), "{message}");
    assert!(!message.contains("SHUTDOWN"), "{message}");
}

#[test]
fn a_log_that_is_only_enabled_until_the_next_start_is_refused() {
    let server = start_without_log();
    run_node_unsafely(&server);
    let stored_head = head(&server);
    for setting in [["appendonly", "yes"], ["appendfsync", "always"]] {
        server.cli(&["CONFIG", "SET", setting[0], setting[1]]);
    }
    while server.cli(&["INFO", "persistence"]).contains("aof_rewrite_in_progress:1") {}
    let message = refusal_of(&server);
    assert!(message.contains("yes only until its next start"), "{message}");
    server.follow(&message);
    assert_keeps_head(&server, &stored_head);
}

#[test]
fn the_advice_loads_an_unread_log_instead_of_replacing_it() {
    let server = start_without_log();
    run_node_unsafely(&server);
    // The old snapshot stays beside the log.
    server.follow(&refusal_of(&server));
    run_node(address(&server));
    let newest = head(&server);
    server.kill();
    assert!(server.starts_with(&[]));
    assert_ne!(head(&server), newest);
    let message = refusal_of(&server);
    assert!(message.contains("did not read its log") && !message.contains("`redis-cli CONFIG SET"), "{message}");
    server.follow(&message);
    assert_keeps_head(&server, &newest);
}

#[test]
fn the_advice_replaces_a_log_that_is_older_than_the_data_in_the_server() {
    let server = RedisServer::start();
    run_node(address(&server));
    server.cli(&["CONFIG", "SET", "appendonly", "no"]);
    run_node_unsafely(&server);
    let newest = head(&server);
    let message = refusal_of(&server);
    let cli = format!("redis-cli -s {}", server.socket());
    assert!(message.contains(&format!("(1) `{cli} CONFIG SET appendonly yes`")), "{message}");
    assert!(
        message.contains(&format!("`{cli} CONFIG REWRITE`, which saves the change in {CONFIGURATION}")),
        "{message}"
    );
    // The configuration file belongs to this project, and must not be changed.
    server.follow(&message.replace("CONFIG REWRITE", "PING"));
    assert_keeps_head(&server, &newest);
}

#[test]
fn no_new_store_is_created_beside_one_in_an_unread_log() {
    let server = RedisServer::start();
    run_node(address(&server));
    let newest = head(&server);
    server.kill();
    assert!(server.starts_with(&[]));
    let accepting = RedisAddress { accept_unsafe: true, ..address(&server) };
    let message = open_and_recover(accepting).err().unwrap().to_string();
    assert!(message.contains("contains a store of node A, which the server did not read"), "{message}");
    server.follow(&message);
    assert_keeps_head(&server, &newest);
}

#[test]
fn an_unread_store_is_found_at_any_offset_but_only_in_its_own_database() {
    let server = RedisServer::start();
    // Redis 7 ignores this file if there is another log.
    let file = server.path().join(if server.log_directory().exists() { "appendonly.aof" } else { "appendonlydir" });
    let key = "\r\n$14\r\nSERVER-PAXOS-A\r\n";
    let mebibyte = 1 << 20;
    for length in [0, mebibyte - 4_100, mebibyte - 4_096, mebibyte - 30, mebibyte - 10, mebibyte, 3 * mebibyte - 20] {
        for shift in 0..8 {
            std::fs::write(&file, "x".repeat(length + shift) + key).unwrap();
            let message = refusal_of(&server);
            assert!(message.contains(&format!("{} contains a store of node A", file.display())), "{message}");
        }
    }
    std::fs::write(&file, format!("*2\r\n$6\r\nSELECT\r\n$1\r\n3{key}")).unwrap();
    run_node(address(&server));
}

#[test]
fn the_advice_works_if_settings_cannot_be_read() {
    let server = RedisServer::start_with(&["--rename-command", "CONFIG", ""]);
    let message = refusal_of(&server);
    assert!(
        message.contains("remove `rename-command CONFIG` from") && message.contains("SHUTDOWN NOSAVE"),
        "{message}"
    );
    assert!(message.contains("--accept-unsafe-store") && !message.contains("CONFIG SET"), "{message}");
    let server = RedisServer::start();
    server.cli(&["ACL", "SETUSER", "default", "-config"]);
    let message = refusal_of(&server);
    let (_, command) = message.split_once("let this user read them: `").unwrap();
    let command = command.split_once('`').unwrap().0;
    assert!(std::process::Command::new("sh").args(["-c", command]).status().unwrap().success());
    run_node(address(&server));
}

#[tokio::test]
async fn a_node_waits_for_the_rewrite_of_a_log_that_is_switched_on_again() {
    let server = RedisServer::start();
    run_node(address(&server));
    server.cli(&["CONFIG", "SET", "appendonly", "no"]);
    server.cli(&["CONFIG", "SET", "rdb-key-save-delay", "1000000"]);
    server.cli(&["CONFIG", "SET", "appendonly", "yes"]);
    let error = open_and_recover(address(&server)).err().unwrap();
    assert_matches!(&error, StoreError::Preparing(what) if what.contains("still creating its append-only file"),
        "{error}");
    // This takes longer than a node waits for a server that cannot be reached.
    let opened = patiently(Duration::from_millis(1), || open_and_recover(address(&server))).await;
    assert!(opened.is_ok());
    assert!(server.cli(&["INFO", "persistence"]).contains("aof_rewrite_in_progress:0"));
}

#[test]
fn r13_writes_wait_for_a_log_that_was_switched_off_between_two_checks() {
    let server = RedisServer::start();
    if !server.log_directory().exists() {
        return skip("it needs Redis 7, which reports changed settings");
    }
    let (mut store, Recovered { epoch, mut journal, .. }) = open_and_recover(address(&server)).unwrap();
    store.check_epoch(epoch).unwrap();
    // With a delay of a minute for each key, no rewrite ends before the test cancels it.
    server.cli(&["CONFIG", "SET", "rdb-key-save-delay", "60000000"]);
    store.check_epoch(epoch).unwrap();
    // A rewrite of an existing log does not block writes.
    server.begin_rewrite();
    store.check_epoch(epoch).unwrap();
    let write = journal.write(vec![Record::Admitted]);
    store.write(&write).unwrap();
    server.cli(&["CONFIG", "SET", "appendonly", "no"]);
    server.cli(&["CONFIG", "SET", "appendonly", "yes"]);
    let error = store.check_epoch(epoch).unwrap_err();
    assert!(error.may_be_retried() && error.to_string().contains("writing a new append-only file"), "{error}");
    let write = journal.write(Vec::new());
    assert_matches!(store.write(&write), Err(StoreError::NotWritten(_)));
    server.cli(&["CONFIG", "SET", "appendonly", "no"]);
}

#[test]
fn r13_a_log_without_a_snapshot_preamble_is_also_rewritten() {
    let server = RedisServer::start_with(&["--aof-use-rdb-preamble", "no"]);
    run_node(address(&server));
    server.kill();
    assert!(server.starts());
    let is_old = || server.cli(&["INFO", "persistence"]).contains("aof_last_rewrite_time_sec:-1");
    assert!(is_old());
    run_node(address(&server));
    while is_old() {
        std::thread::yield_now();
    }
}

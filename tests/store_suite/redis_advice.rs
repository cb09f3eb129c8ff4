//! Follows the advice of error messages literally, on servers with common configurations. The store must never be older
//! afterwards, nor after the next crash.

use std::time::Duration;

use paxos_banking::effect::Record;
use paxos_banking::store::{Recovered, RedisAddress, RedisStore, Store, StoreError, patiently, recover};

use crate::redis_server::RedisServer;
use crate::script::*;

const CONFIGURATION: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/redis.conf");

/// Starts a server with snapshots and without a log, like one without a configuration.
fn plain() -> RedisServer {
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

fn recovered(address: RedisAddress) -> Result<(RedisStore, Recovered), StoreError> {
    let mut store = RedisStore::open(address, node("A"))?;
    let recovered = recover(&mut store, &options())?;
    Ok((store, recovered))
}

/// Runs a node that starts, writes something and ends.
fn runs(address: RedisAddress) {
    let (mut store, Recovered { mut journal, .. }) = recovered(address).unwrap();
    store.write(&journal.write(vec![Record::Admitted])).unwrap();
}

fn runs_unsafely(server: &RedisServer) {
    runs(RedisAddress { accept_unsafe: true, ..address(server) });
}

fn refusal_of(server: &RedisServer) -> String {
    let error = recovered(address(server)).err().unwrap();
    assert!(!error.may_be_retried(), "{error}");
    error.to_string()
}

/// Returns the head record, which identifies the store's last write.
fn head(server: &RedisServer) -> String {
    server.cli(&["HGET", "SERVER-PAXOS-A", "head"])
}

/// Checks that a node finds the expected head on this server. Its own writes must survive a crash of the server.
#[track_caller]
fn keeps(server: &RedisServer, expected: &str) {
    assert_eq!(head(server), expected);
    runs(address(server));
    let newest = head(server);
    server.kill();
    assert!(server.starts());
    assert_eq!(head(server), newest);
    runs(address(server));
}

#[test]
fn a_snapshot_without_a_log_becomes_a_log() {
    let server = plain();
    runs_unsafely(&server);
    let held = head(&server);
    let message = refusal_of(&server);
    assert!(message.contains("appendonly is no, and must be yes"), "{message}");
    server.follow(&message);
    keeps(&server, &held);
}

#[test]
fn a_snapshot_that_a_new_log_hides_is_no_new_bank_and_comes_back() {
    let server = plain();
    runs_unsafely(&server);
    let held = head(&server);
    server.terminate();
    // Start the server with a log, as earlier messages advised.
    assert!(server.starts());
    assert_eq!(server.cli(&["DBSIZE"]), "0");
    let message = refusal_of(&server);
    assert!(message.contains("dump.rdb contains a store of node A, which the server did not read"), "{message}");
    assert_eq!(server.cli(&["DBSIZE"]), "0", "nothing is begun");
    server.follow(&message);
    keeps(&server, &held);
}

#[test]
fn a_new_store_may_begin_once_somebody_moved_the_old_one_away() {
    let server = plain();
    runs_unsafely(&server);
    server.terminate();
    assert!(server.starts());
    let message = refusal_of(&server);
    let (_, command) = message.split_once("Only if you want to start a new store instead: `").unwrap();
    let command = command.split_once('`').unwrap().0;
    assert!(std::process::Command::new("sh").args(["-c", command]).status().unwrap().success());
    runs(address(&server));
}

#[test]
fn a_snapshot_beside_other_keys_comes_back_in_a_server_of_its_own() {
    let server = plain();
    runs_unsafely(&server);
    server.terminate();
    assert!(server.starts());
    server.cli(&["SET", "something", "else"]);
    let message = refusal_of(&server);
    assert!(message.contains("A.redis") && message.contains("start the node with --store redis://"), "{message}");
    assert!(!message.contains("SHUTDOWN"), "{message}");
}

#[test]
fn a_log_that_the_next_start_would_forget_is_not_used_until_it_is_lasting() {
    let server = plain();
    runs_unsafely(&server);
    let held = head(&server);
    for setting in [["appendonly", "yes"], ["appendfsync", "always"]] {
        server.cli(&["CONFIG", "SET", setting[0], setting[1]]);
    }
    while server.cli(&["INFO", "persistence"]).contains("aof_rewrite_in_progress:1") {}
    let message = refusal_of(&server);
    assert!(message.contains("yes until its next start only"), "{message}");
    server.follow(&message);
    keeps(&server, &held);
}

#[test]
fn a_log_that_a_server_did_not_read_is_read_and_not_replaced() {
    let server = plain();
    runs_unsafely(&server);
    // The old snapshot stays beside the log.
    server.follow(&refusal_of(&server));
    runs(address(&server));
    let newest = head(&server);
    server.kill();
    assert!(server.starts_with(&[]));
    assert_ne!(head(&server), newest);
    let message = refusal_of(&server);
    assert!(message.contains("did not read its log") && !message.contains("`redis-cli CONFIG SET"), "{message}");
    server.follow(&message);
    keeps(&server, &newest);
}

#[test]
fn a_log_that_is_older_than_what_a_server_holds_is_replaced() {
    let server = RedisServer::start();
    runs(address(&server));
    server.cli(&["CONFIG", "SET", "appendonly", "no"]);
    runs_unsafely(&server);
    let newest = head(&server);
    let message = refusal_of(&server);
    let cli = format!("redis-cli -s {}", server.socket());
    assert!(message.contains(&format!("(1) `{cli} CONFIG SET appendonly yes`")), "{message}");
    assert!(message.contains(&format!("`{cli} CONFIG REWRITE`, which writes that into {CONFIGURATION}")), "{message}");
    // The configuration file belongs to this project, and must not be changed.
    server.follow(&message.replace("CONFIG REWRITE", "PING"));
    keeps(&server, &newest);
}

#[test]
fn a_server_without_a_log_makes_no_new_store_beside_one_in_a_log() {
    let server = RedisServer::start();
    runs(address(&server));
    let newest = head(&server);
    server.kill();
    assert!(server.starts_with(&[]));
    let accepting = RedisAddress { accept_unsafe: true, ..address(&server) };
    let message = recovered(accepting).err().unwrap().to_string();
    assert!(message.contains("contains a store of node A, which the server did not read"), "{message}");
    server.follow(&message);
    keeps(&server, &newest);
}

#[test]
fn a_store_is_found_wherever_it_lies_in_a_file_and_only_that_of_its_database() {
    let server = RedisServer::start();
    // Redis 7 ignores this file if there is another log.
    let file = server.path().join(if server.log_directory().exists() { "appendonly.aof" } else { "appendonlydir" });
    let key = "\r\n$14\r\nSERVER-PAXOS-A\r\n";
    let mebibyte = 1 << 20;
    for length in [0, mebibyte - 4_100, mebibyte - 4_096, mebibyte - 30, mebibyte - 10, mebibyte, 3 * mebibyte - 20] {
        for moved in 0..8 {
            std::fs::write(&file, "x".repeat(length + moved) + key).unwrap();
            let message = refusal_of(&server);
            assert!(message.contains(&format!("{} contains a store of node A", file.display())), "{message}");
        }
    }
    std::fs::write(&file, format!("*2\r\n$6\r\nSELECT\r\n$1\r\n3{key}")).unwrap();
    runs(address(&server));
}

#[test]
fn where_settings_cannot_be_read_the_advice_does_without_them() {
    let server = RedisServer::start_with(&["--rename-command", "CONFIG", ""]);
    let message = refusal_of(&server);
    assert!(
        message.contains("take `rename-command CONFIG` out of") && message.contains("SHUTDOWN NOSAVE"),
        "{message}"
    );
    assert!(message.contains("--accept-unsafe-store") && !message.contains("CONFIG SET"), "{message}");
    let server = RedisServer::start();
    server.cli(&["ACL", "SETUSER", "default", "-config"]);
    let message = refusal_of(&server);
    let (_, command) = message.split_once("let this user read them: `").unwrap();
    let command = command.split_once('`').unwrap().0;
    assert!(std::process::Command::new("sh").args(["-c", command]).status().unwrap().success());
    runs(address(&server));
}

#[tokio::test]
async fn a_log_that_is_switched_on_again_is_waited_for_though_there_was_one() {
    let server = RedisServer::start();
    runs(address(&server));
    server.cli(&["CONFIG", "SET", "appendonly", "no"]);
    server.cli(&["CONFIG", "SET", "rdb-key-save-delay", "300000"]);
    server.cli(&["CONFIG", "SET", "appendonly", "yes"]);
    let error = recovered(address(&server)).err().unwrap();
    assert!(matches!(&error, StoreError::Unread(what) if what.contains("still creating its log")), "{error}");
    // This takes longer than a node waits for a server that cannot be reached.
    let opened = patiently(Duration::from_millis(1), || recovered(address(&server))).await;
    assert!(opened.is_ok());
    assert!(server.cli(&["INFO", "persistence"]).contains("aof_rewrite_in_progress:0"));
}

#[test]
fn r13_a_log_that_was_off_between_two_looks_is_waited_for() {
    let server = RedisServer::start();
    if !server.log_directory().exists() {
        // Redis 6.2 does not report changed settings.
        return;
    }
    let (mut store, Recovered { epoch, mut journal, .. }) = recovered(address(&server)).unwrap();
    store.check_epoch(epoch).unwrap();
    server.cli(&["CONFIG", "SET", "rdb-key-save-delay", "300000"]);
    store.check_epoch(epoch).unwrap();
    // A rewrite of an existing log does not block writes.
    server.cli(&["BGREWRITEAOF"]);
    store.check_epoch(epoch).unwrap();
    let write = journal.write(vec![Record::Admitted]);
    store.write(&write).unwrap();
    server.cli(&["CONFIG", "SET", "appendonly", "no"]);
    server.cli(&["CONFIG", "SET", "appendonly", "yes"]);
    let error = store.check_epoch(epoch).unwrap_err();
    assert!(error.may_be_retried() && error.to_string().contains("writing a new log"), "{error}");
    let write = journal.write(Vec::new());
    assert!(matches!(store.write(&write), Err(StoreError::NotWritten(_))));
}

#[test]
fn r13_a_log_that_begins_without_a_snapshot_is_renewed_too() {
    let server = RedisServer::start_with(&["--aof-use-rdb-preamble", "no"]);
    runs(address(&server));
    server.kill();
    assert!(server.starts());
    let is_old = || server.cli(&["INFO", "persistence"]).contains("aof_last_rewrite_time_sec:-1");
    assert!(is_old());
    runs(address(&server));
    while is_old() {
        std::thread::yield_now();
    }
}

//! Tests of a Redis whose place another server may take.

use std::process::Stdio;

use tokio::process::{Child, Command};

use crate::common::bank::Bank;
use crate::common::process::fails_to_start;
use crate::common::redis::RedisServer;

const SAFE: &str = "keeps what it acknowledged";

async fn doctor(redis: &RedisServer, flags: &[&str]) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_paxbank"));
    command.args(["doctor", "--store", &redis.address_tcp()]).args(flags).env_remove("PAXBANK_NODES");
    String::from_utf8(command.output().await.unwrap().stdout).unwrap()
}

fn start_sentinel(redis: &RedisServer) -> Child {
    let settings = redis.path().join("sentinel.conf");
    let own_port = crate::common::ports::free_port();
    let text = format!("bind 127.0.0.1\nport {own_port}\nsentinel monitor bank 127.0.0.1 {} 1\n", redis.port());
    std::fs::write(&settings, text).unwrap();

    let mut sentinel = Command::new("redis-server");
    sentinel.arg(settings).arg("--sentinel").stdout(Stdio::null()).kill_on_drop(true).spawn().unwrap()
}

#[tokio::test]
async fn a_sentinel_is_reported_although_the_settings_are_hidden_and_accepted() {
    let mut bank = Bank::prepared_on(&["A"], 100).await;
    bank.redis["A"].cli(&["ACL", "SETUSER", "default", "-config"]);
    let accepting = [bank.arguments("A"), vec!["--accept-unsafe-store".to_owned()]].concat();
    bank.run_with("A", &accepting).await;
    assert!(!bank.nodes["A"].logged("using the store anyway").await.to_string().contains("Sentinel"));

    let _sentinel = start_sentinel(&bank.redis["A"]);
    bank.nodes["A"].logged("a Sentinel monitors it").await;
    let said = doctor(&bank.redis["A"], &[]).await;
    assert!(said.contains("a Sentinel monitors it") && said.contains("unreadable"), "{said}");
}

#[tokio::test]
async fn a_replica_that_is_not_awaited_gets_a_warning_and_a_sentinel_stops_the_node() {
    let mut bank = Bank::prepared_on(&["A"], 100).await;
    bank.run("A").await;
    let (node, redis) = (&bank.nodes["A"], &bank.redis["A"]);
    assert!(doctor(redis, &[]).await.contains(SAFE));

    let port = redis.port().to_string();
    let _replica = RedisServer::start_with(&["--replicaof", "127.0.0.1", &port]);
    let unawaited = "replicas connected: 1, but --redis-replicas is 0";
    node.logged(unawaited).await;
    let said = doctor(redis, &[]).await;
    assert!(said.contains(unawaited) && !said.contains(SAFE) && !said.contains("Sentinel"), "{said}");
    let knows_waitaof = !redis.cli(&["COMMAND", "INFO", "WAITAOF"]).is_empty();
    assert_eq!(said.contains("upgrade to Redis 7.2"), !knows_waitaof, "{said}");

    let _sentinel = start_sentinel(redis);
    assert!(node.logged("stopped for good").await.to_string().contains("a Sentinel monitors it"));
    let said = doctor(redis, &["--redis-replicas", "1"]).await;
    assert!(said.contains("a Sentinel monitors it") && !said.contains(unawaited) && !said.contains(SAFE), "{said}");

    bank.nodes.remove("A").unwrap().kill().await;
    let (code, log) = fails_to_start(&bank.arguments("A")).await;
    assert!(code == Some(2) && log.contains("SENTINEL REMOVE"), "{log}");
    let accepting = [bank.arguments("A"), vec!["--accept-unsafe-store".to_owned()]].concat();
    bank.run_with("A", &accepting).await;
    assert!(bank.nodes["A"].logged("using the store anyway").await.to_string().contains("a Sentinel monitors it"));

    // A user who cannot confirm the Sentinel gets only a warning.
    bank.nodes.remove("A").unwrap().kill().await;
    bank.redis["A"].cli(&["ACL", "SETUSER", "default", "-pubsub"]);
    bank.run("A").await;
    bank.nodes["A"].logged("a Sentinel may monitor it").await;
}

#[tokio::test]
async fn a_redis_that_hangs_is_reported_in_words() {
    let redis = RedisServer::start();
    redis.stop();
    let said = doctor(&redis, &[]).await;
    assert!(said.contains("the server did not respond in time") && !said.contains("os error"), "{said}");
}

#[tokio::test]
async fn without_config_the_settings_are_read_from_info() {
    let settings = ["--rename-command", "CONFIG", "", "--appendonly", "no", "--maxmemory-policy", "allkeys-lru"];
    let said = doctor(&RedisServer::start_with(&settings), &[]).await;
    let findings = ["appendonly is no", "maxmemory-policy is allkeys-lru", "appendfsync is unreadable"];
    assert!(findings.iter().all(|finding| said.contains(finding)), "{said}");
}

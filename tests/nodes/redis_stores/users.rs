//! Tests of Redis servers with a common password, or with users who have limited rights.

use std::path::Path;
use std::process::Output;

use paxos_banking::client::State;
use paxos_banking::ledger::Wait;
use tokio::process::Command;
use tokio::time::timeout;

use crate::common::bank::{Bank, Stores};
use crate::common::process::{NodeProcess, PATIENCE, fails_to_start};
use crate::common::redis::RedisServer;
use crate::manual::markdown::page;

/// A password that must never be printed.
pub const PASSWORD: &str = "hunter2-correct-horse";
const WRONG: &str = "hunter2-wrong-battery";

fn with_users() -> RedisServer {
    // These are the commands that docs/operations/redis.md names.
    let needed = "~SERVER-* nocommands +auth +info +config|get +select +script|load +evalsha +scan +type +bgrewriteaof +pubsub|numsub +@hash +@stream";
    let documents = page("docs/operations/redis.md");
    assert!(documents.contains(needed), "the documents say the same");
    let (bank, poor) = (format!("bank on >{PASSWORD} {needed}"), format!("poor on >{PASSWORD} +auth +ping"));
    let mut overrides = vec!["--requirepass", WRONG, "--user"];
    overrides.extend(bank.split(' '));
    overrides.push("--user");
    overrides.extend(poor.split(' '));
    RedisServer::start_with(&overrides)
}

pub fn single_node(store: &str, more: &[&str]) -> Vec<String> {
    let base = ["--id", "A", "--peer-listen", "127.0.0.1:0", "--client-listen", "127.0.0.1:0", "--store", store];
    base.iter().chain(more).map(|text| (*text).to_owned()).collect()
}

pub fn password_file(directory: &Path, password: &str) -> String {
    let path = directory.join(format!("{}.password", password.len()));
    std::fs::write(&path, format!("{password}\n")).unwrap();
    path.to_str().unwrap().to_owned()
}

pub fn assert_no_password(text: &str) {
    assert!(!text.contains(PASSWORD) && !text.contains(WRONG), "a password is shown: {text}");
}

pub async fn paxbank(arguments: &[&str], environment: &[(&str, &str)]) -> (Option<i32>, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_paxbank"));
    command.args(arguments).envs(environment.iter().copied());
    let Output { status, stdout, stderr } = timeout(PATIENCE, command.output()).await.unwrap().unwrap();
    (status.code(), [stdout, stderr].map(|bytes| String::from_utf8(bytes).unwrap()).concat())
}

/// Checks that a node serves clients, and that not even its most detailed log contains the password.
pub async fn assert_serves(arguments: &[String]) {
    let node = NodeProcess::start(arguments, "trace").await;
    node.logged("ready").await;
    let (code, status) = paxbank(&["status", "--nodes", &node.client_address, "--output", "json"], &[]).await;
    assert_eq!(code, Some(0), "{status}");
    assert_no_password(&status);
    let (status, log) = node.terminate().await;
    assert_eq!(status.code(), Some(0), "{log}");
    assert_no_password(&log);
}

#[tokio::test]
async fn a_node_logs_in_with_a_password_from_a_file() {
    let redis = RedisServer::start_with(&["--requirepass", PASSWORD]);
    let directory = tempfile::tempdir().unwrap();
    let (right, wrong) = (password_file(directory.path(), PASSWORD), password_file(directory.path(), "wrong"));
    for address in [redis.address_tcp(), redis.address_unix()] {
        assert_serves(&single_node(&address, &["--redis-password-file", &right])).await;
    }
    let address = redis.address_tcp();
    for (more, expected) in [
        (vec![], "it requires a password. Pass a file that contains it in --redis-password-file"),
        (vec!["--redis-password-file", wrong.as_str()], "WRONGPASS"),
        (vec!["--redis-password-file", right.as_str(), "--redis-user", "nobody"], "check the user (--redis-user"),
    ] {
        let (code, log) = fails_to_start(&single_node(&address, &more)).await;
        assert_eq!(code, Some(2), "{log}");
        assert!(log.contains("denies access to this node") && log.contains(expected), "{expected:?} is not in {log}");
        assert_no_password(&log);
    }
    let check = ["check", "--store", &address];
    let (code, output) = paxbank(&check, &[("PAXBANK_REDIS_PASSWORD", PASSWORD)]).await;
    assert_eq!(code, Some(0), "{output}");
    assert!(output.contains("A: intact"), "{output}");
    assert_no_password(&output);
    let (code, output) = paxbank(&check, &[("PAXBANK_REDIS_PASSWORD", WRONG)]).await;
    assert_eq!(code, Some(2), "{output}");
    assert_no_password(&output);
    let both = [&check[..], &["--redis-password-file", &right]].concat();
    let (code, output) = paxbank(&both, &[("PAXBANK_REDIS_PASSWORD", PASSWORD)]).await;
    assert_eq!(code, Some(2), "{output}");
    assert!(output.contains("password is set twice"), "{output}");
    assert_no_password(&output);
}

#[tokio::test]
async fn a_user_needs_no_more_than_the_documents_say() {
    let redis = with_users();
    let directory = tempfile::tempdir().unwrap();
    let file = password_file(directory.path(), PASSWORD);
    let login = |user: &'static str| ["--redis-user", user, "--redis-password-file"].map(str::to_owned);
    let arguments = |user| {
        let mut all = single_node(&redis.address_tcp().replace("/0", "/3"), &[]);
        all.extend(login(user));
        all.push(file.clone());
        all
    };
    assert_serves(&arguments("bank")).await;
    // Start again with the store that was written.
    assert_serves(&arguments("bank")).await;
    let (code, log) = fails_to_start(&arguments("poor")).await;
    assert_eq!(code, Some(2), "{log}");
    assert!(log.contains("NOPERM") && log.contains("docs/operations/redis.md"), "{log}");
    assert_no_password(&log);
    let environment = [("PAXBANK_REDIS_USER", "bank"), ("PAXBANK_REDIS_PASSWORD", PASSWORD)];
    let (code, output) = paxbank(&["check", "--store", &redis.address_tcp().replace("/0", "/3")], &environment).await;
    assert_eq!(code, Some(0), "{output}");
    assert_no_password(&output);
}

#[tokio::test]
async fn a_password_for_a_server_that_needs_none_is_an_error_and_says_so() {
    let redis = RedisServer::start();
    let directory = tempfile::tempdir().unwrap();
    let file = password_file(directory.path(), PASSWORD);
    let (code, log) = fails_to_start(&single_node(&redis.address_tcp(), &["--redis-password-file", &file])).await;
    assert_eq!(code, Some(2), "{log}");
    assert!(log.contains("If the server needs no password"), "{log}");
    assert_no_password(&log);
}

#[tokio::test]
async fn a_changed_password_stops_a_node_at_its_next_login_and_is_never_logged() {
    let mut bank = Bank::start(Stores::Redis, 100).await;
    bank.redis["A"].cli(&["CONFIG", "SET", "requirepass", PASSWORD]);
    // Existing connections stay logged in.
    bank.approved(&bank.client(), "A", "B", 5, Wait::Settled).await;
    bank.redis["A"].cli_as(PASSWORD, &["CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes"]);
    let client = bank.client();
    drop(client.settle(None, std::time::Duration::from_secs(1)).await);
    let stopped = bank.until("A", |status| status.state == State::Stopped).await;
    let reason = stopped.reason.unwrap();
    assert!(reason.contains("it requires a password"), "{reason}");
    let directory = tempfile::tempdir().unwrap();
    let mut arguments = bank.arguments("A");
    bank.kill("A").await;
    arguments.extend(["--redis-password-file".to_owned(), password_file(directory.path(), PASSWORD)]);
    bank.run_with("A", &arguments).await;
    bank.all_ready().await;
    bank.approved(&bank.client(), "A", "B", 5, Wait::Settled).await;
    assert_no_password(&bank.nodes["A"].log());
}

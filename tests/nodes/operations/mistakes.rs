//! The mistakes of a newcomer. Each gets one line of error, and then advice.

use std::process::Output;

use paxos_banking::client::State;
use paxos_banking::ledger::Wait;

use crate::common::bank::{Bank, Stores};
use crate::common::commands::succeeds;
use crate::common::redis::RedisServer;
use crate::redis_stores::users::single_node;

fn error_lines(output: &Output) -> Vec<&str> {
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    std::str::from_utf8(&output.stderr).unwrap().lines().collect()
}

#[test]
fn an_unsafe_or_stopped_redis_is_reported_before_the_steps_that_fix_it() {
    let redis = RedisServer::start_with(&["--appendfsync", "everysec"]);
    let address = redis.address_tcp();
    let paxbank = || std::process::Command::new(env!("CARGO_BIN_EXE_paxbank"));

    let output = paxbank().arg("node").args(single_node(&address, &[])).env("RUST_LOG", "warn").output().unwrap();
    let lines = error_lines(&output);
    assert!(lines[0].ends_with("is not a safe store: appendfsync is everysec, and must be always."), "{lines:?}");
    assert_eq!(lines[2], format!("  (1) `redis-cli -p {} CONFIG SET appendfsync always`", redis.port()));

    redis.kill();
    let output = paxbank().args(["chain", "--store", &address]).output().unwrap();
    let lines = error_lines(&output);
    assert!(lines[0].starts_with(&format!("paxbank: cannot connect to {address}")), "{lines:?}");
    assert!(lines[1].contains(&format!("`redis-server redis.conf --port {}`", redis.port())), "{lines:?}");
}

#[tokio::test]
async fn an_account_without_its_site_gets_a_suggestion() {
    let bank = Bank::start(Stores::Redb, 100).await;
    succeeds(&bank, "open ann@A").await;
    bank.settled().await;

    let expected = ["paxbank: Unknown account: ann.", "An account is written NAME@SITE. Did you mean ann@A?"];
    assert_eq!(error_lines(&bank.paxbank(&["balance", "ann"]).await), expected);
    assert_eq!(error_lines(&bank.paxbank(&["shell", "-c", "balance ann"]).await), expected);
    let payment = bank.paxbank(&["transfer", "ann", "B", "1"]).await;
    assert_eq!(error_lines(&payment).last(), Some(&"An account is written NAME@SITE."));
}

#[tokio::test]
async fn a_node_with_the_wrong_store_is_told_once_to_use_its_old_one() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    bank.approved(&bank.client(), "A", "C", 20, Wait::Settled).await;
    bank.settled().await;
    bank.kill("C").await;

    let mut arguments = bank.arguments("C");
    arguments.iter_mut().find(|argument| argument.starts_with("redb:")).unwrap().push_str("-other");
    bank.level = "debug";
    bank.run_with("C", &arguments).await;
    bank.until("C", |status| status.state == State::Stopped).await;
    // After the peers have dialled C, it also dials them, and only the debug log shows those attempts.
    bank.nodes["C"].logged("members replace C; retrying").await;
    bank.nodes["C"].logged("Restart C with the same --store").await;
    bank.nodes["A"].logged("Check its --store first").await;
    let log = bank.nodes["C"].log();
    let advice = log.lines().filter(|line| line.contains("members replace") && !line.contains("DEBUG"));
    assert_eq!(advice.count(), 1, "{log}");

    bank.kill("C").await;
    bank.run("C").await;
    bank.approved(&bank.client(), "C", "B", 120, Wait::Local).await;
}

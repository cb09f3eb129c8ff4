//! Tests of commands that read from a running bank: `follow`, `export` and `doctor`. Nodes are killed meanwhile.

use std::process::Stdio;

use paxos_banking::ledger::Wait;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::time::timeout;

use crate::common::bank::{Bank, NAMES, Stores};
use crate::common::process::PATIENCE;

#[tokio::test]
async fn blocks_are_followed_through_a_kill_of_every_node_and_each_comes_once() {
    let mut bank = Bank::start(Stores::Redb, 1_000).await;
    let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_paxbank"));
    command.args(["follow", "--from", "1", "--every", "20ms"]).env("PAXBANK_NODES", bank.addresses());
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).kill_on_drop(true).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let mut followed: Vec<Value> = Vec::new();
    let client = bank.client();
    for (from, to, killed) in [("A", "B", "C"), ("B", "C", "A"), ("C", "A", "B")] {
        bank.kill(killed).await;
        let output = bank.approved(&client, from, to, 5, Wait::Settled).await;
        let height = output.height.unwrap().0;
        while followed.len() < usize::try_from(height).unwrap() {
            let line = timeout(PATIENCE, lines.next_line()).await.expect("it comes in bounded time").unwrap().unwrap();
            followed.push(serde_json::from_str(&line).unwrap());
        }
        bank.run(killed).await;
        bank.all_ready().await;
    }
    // Kill all nodes at once, too.
    for name in NAMES {
        bank.kill(name).await;
    }
    for name in NAMES {
        bank.run(name).await;
    }
    bank.all_ready().await;
    bank.approved(&client, "A", "C", 5, Wait::Settled).await;
    let height = usize::try_from(bank.settled().await.0).unwrap();
    while followed.len() < height {
        let line = timeout(PATIENCE, lines.next_line()).await.expect("it comes in bounded time").unwrap().unwrap();
        followed.push(serde_json::from_str(&line).unwrap());
    }
    let pid = child.id().unwrap().to_string();
    assert!(std::process::Command::new("kill").args(["-s", "INT", &pid]).status().unwrap().success());
    assert_eq!(timeout(PATIENCE, child.wait()).await.unwrap().unwrap().code(), Some(0));
    assert_eq!(lines.next_line().await.unwrap(), None);
    let (_, chain) = bank.json(&["chain", "--from", "1"]).await;
    assert_eq!(json!(followed), chain["blocks"]);
}

#[tokio::test]
async fn an_exported_chain_is_that_of_the_nodes_and_damage_to_it_is_named_by_its_line() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let client = bank.client();
    for amount in 1..=3 {
        bank.approved(&client, "A", "B", amount, Wait::Settled).await;
    }
    let (code, _) = bank.json(&["open", "alice@C"]).await;
    assert_eq!(code, 0);
    let height = bank.settled().await;
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("bank.jsonl");
    let file = path.to_str().unwrap();
    let (code, output) = bank.json(&["export", file]).await;
    assert_eq!((code, &output["height"]), (0, &json!(height)), "{output}");
    let (code, output) = bank.json(&["import", file, "--compare"]).await;
    assert_eq!((code, &output["settled"]["alice@C"], &output["total"]), (0, &json!(0), &json!(3_000)), "{output}");
    for name in NAMES {
        assert_eq!(output["nodes"][name], json!({ "chain": "equal" }), "{output}");
    }
    bank.approved(&client, "B", "C", 1, Wait::Settled).await;
    bank.settled().await;
    let (code, output) = bank.json(&["import", file, "--compare"]).await;
    assert_eq!((code, &output["nodes"]["B"]["chain"]), (0, &json!("longer")), "{output}");

    let text = std::fs::read_to_string(&path).unwrap();
    std::fs::write(&path, text.replacen("\"amount\":2}", "\"amount\":200}", 1)).unwrap();
    let line = 1 + text.lines().position(|line| line.contains("\"amount\":2}")).unwrap();
    let (code, output) = bank.json(&["import", file]).await;
    let message = output["error"]["message"].as_str().unwrap();
    assert!(code == 5 && message.contains(&format!("bank.jsonl, line {line}: ")), "{message}");
}

#[tokio::test]
async fn the_doctor_checks_stores_without_disturbing_nodes_and_finds_unsafe_settings() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    bank.approved(&bank.client(), "A", "B", 5, Wait::Settled).await;
    let store = format!("redb:{}", bank.store_directory("A").display());
    let about_file = |output: &Value| {
        let checks = output["checks"].as_array().unwrap();
        let of_file = |check: &&Value| check["subject"].as_str().unwrap().ends_with("A.redb");
        checks.iter().filter(of_file).map(|check| check["message"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    let (code, output) = bank.json(&["doctor", "--store", &store]).await;
    assert_eq!((code, &output["problems"]), (0, &json!(0)), "{output}");
    assert!(about_file(&output).concat().contains("in use by another process"), "{output}");
    bank.approved(&bank.client(), "A", "B", 5, Wait::Settled).await;
    bank.kill("A").await;
    let (code, output) = bank.json(&["doctor", "--store", &store]).await;
    assert_eq!(code, 1, "A is away: {output}");
    assert!(about_file(&output).concat().contains("intact, node A of bank "), "{output}");
    bank.run("A").await;
    bank.all_ready().await;

    let bank = Bank::start(Stores::Redis, 100).await;
    let address = bank.redis["A"].address_tcp();
    let (code, output) = bank.json(&["doctor", "--store", &address]).await;
    assert_eq!((code, &output["problems"]), (0, &json!(0)), "{output}");
    bank.approved(&bank.client(), "A", "B", 5, Wait::Settled).await;
    bank.redis["A"].cli(&["CONFIG", "SET", "appendfsync", "everysec"]);
    bank.redis["A"].cli(&["CONFIG", "SET", "no-appendfsync-on-rewrite", "yes"]);
    let (code, output) = bank.json(&["doctor", "--store", &address]).await;
    // The node stops as soon as it notices these settings, which is a further problem.
    assert_eq!(code, 1, "{output}");
    let text = output.to_string();
    assert!(text.contains("appendfsync is everysec") && text.contains("no-appendfsync-on-rewrite is yes"), "{text}");
}

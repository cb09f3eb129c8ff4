//! Tests of a bank that is restored from a backup, and numbers its blocks and events from the beginning. Clients that
//! continue with an old number must get an error.

use std::process::Stdio;

use paxos_banking::ledger::Wait;
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

use crate::common::bank::{Bank, NAMES};
use crate::common::process::PATIENCE;
use crate::http::requests::{Http, bank};

const STREAMS: [&str; 2] = ["/v1/events", "/v1/accounts/B/events"];

/// Returns all ids of a stream, until a position follows this number of blocks or entries. Browsers keep that id.
pub async fn ids(http: &Http, path: &str, events: usize) -> Vec<String> {
    let mut curl = http.curl(path, &["--no-buffer"]).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(curl.stdout.take().unwrap()).lines();
    let (mut ids, mut received) = (Vec::new(), 0);
    loop {
        let line = timeout(PATIENCE, lines.next_line()).await.expect("an event comes").unwrap().unwrap();
        received += usize::from(line.starts_with("event: ") && line != "event: position");
        if let Some(id) = line.strip_prefix("id: ") {
            ids.push(id.to_owned());
        }
        if line.is_empty() && received >= events && ids.len() > received + 1 {
            return ids;
        }
    }
}

/// Connects to a stream after this event. Returns the status, and the first line of the body.
pub async fn resume(http: &Http, path: &str, last: &str) -> (u16, String) {
    let mut curl = http.curl(path, &["--no-buffer", "--include", "--header", &format!("Last-Event-ID: {last}")]);
    let mut curl = curl.stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(curl.stdout.take().unwrap()).lines();
    let mut next = async || timeout(PATIENCE, lines.next_line()).await.expect("it answers").unwrap().unwrap();
    let status = next().await.split(' ').nth(1).unwrap().parse().unwrap();
    while !next().await.is_empty() {}
    (status, next().await)
}

/// Restarts all nodes from a backup. A client that has received this event last connects before the nodes have met.
async fn restore(bank: &mut Bank, file: &str, last: u64) {
    let genesis = bank.store_directory("genesis.toml").display().to_string();
    let (status, reply) = bank.json(&["restore", file, "--out", &genesis, "--yes"]).await;
    assert_eq!(status, 0, "{reply}");
    for name in NAMES {
        bank.kill(name).await;
        std::fs::remove_dir_all(bank.store_directory(name)).unwrap();
    }
    let mut early = None;
    for name in NAMES {
        let mut arguments = bank.arguments(name);
        let opening = arguments.iter().position(|argument| argument == "--opening").unwrap();
        arguments.splice(opening..opening + 2, ["--genesis".to_owned(), genesis.clone()]);
        if name == "A" {
            arguments.extend(["--http-listen".to_owned(), "127.0.0.1:0".to_owned()]);
        }
        bank.run_with(name, &arguments).await;
        if name == "A" {
            let last = format!("Last-Event-ID: {last}");
            let mut curl = Http::of(bank, "A").await.curl(STREAMS[0], &["--no-buffer", "--header", &last]);
            early = Some(curl.stdout(Stdio::piped()).spawn().unwrap());
        }
    }
    bank.all_ready().await;
    let reply = timeout(PATIENCE, early.unwrap().wait_with_output()).await.expect("the stream ends").unwrap();
    // The first position also says that the node is cut off.
    let position = format!("id: {last}\nevent: position\ndata: {{\"height\":{last}");
    let reply = String::from_utf8(reply.stdout).unwrap();
    let is_only_positions = reply.split_terminator("\n\n").all(|event| event.starts_with(&position));
    assert!(!reply.is_empty() && is_only_positions, "this bank does not know it: {reply}");
}

#[tokio::test]
async fn resuming_at_a_position_from_before_a_restore_is_an_error() {
    let mut bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let client = bank.client();
    for amount in 1..=3 {
        bank.approved(&client, "A", "B", amount, Wait::Settled).await;
    }
    let height = bank.settled().await.0;
    let mut kept = Vec::new();
    // The first entry of the account is its opening balance.
    for (path, events) in STREAMS.into_iter().zip([height, 4]) {
        let ids = ids(&http, &format!("{path}?after=0"), usize::try_from(events).unwrap()).await;
        assert!(ids.contains(&events.to_string()), "each event has its own number: {ids:?}");
        kept.push((path, events, ids.last().unwrap().clone()));
    }
    for (path, last, position_id) in &kept {
        // This bank accepts both forms, and continues after the event.
        for last in [&last.to_string(), position_id] {
            assert_eq!(resume(&http, path, last).await, (200, format!("id: {position_id}")), "{path} {last}");
        }
    }

    let file = bank.store_directory("chain.jsonl").display().to_string();
    let mut export = Command::new(env!("CARGO_BIN_EXE_paxbank"));
    let export = export.args(["export", "--follow", &file]).env("PAXBANK_NODES", bank.addresses());
    let export = export.stderr(Stdio::piped()).stdout(Stdio::null()).kill_on_drop(true).spawn().unwrap();
    while bank.json(&["import", &file]).await.1["height"] != height {}
    restore(&mut bank, &file, height).await;
    let ended = timeout(PATIENCE, export.wait_with_output()).await.expect("it ends").unwrap();
    let why = String::from_utf8(ended.stderr).unwrap();
    assert!(!ended.status.success() && why.contains("restored"), "{why}");
    let (status, reply) = bank.json(&["export", "--follow", &file]).await;
    assert!(status == 2 && reply.to_string().contains("restored"), "{reply}");

    let http = Http::of(&bank, "A").await;
    for (path, last, _) in &kept {
        // A plain number is recognized as an old one only while this bank has no such event.
        let (status, reply) = http.get(&format!("{path}?after={}", last + 1)).await;
        assert_eq!((status, &reply["error"]["code"]), (410, &json!("other_bank")), "{reply}");
    }
    let mut follow = Command::new(env!("CARGO_BIN_EXE_paxbank"));
    let follow = follow.args(["follow", "--from", &(height + 1).to_string()]).env("PAXBANK_NODES", bank.addresses());
    let mut follow = follow.stderr(Stdio::piped()).stdout(Stdio::null()).kill_on_drop(true).spawn().unwrap();
    let mut lines = BufReader::new(follow.stderr.take().unwrap()).lines();
    let reply = timeout(PATIENCE, lines.next_line()).await.expect("it says something").unwrap().unwrap();
    assert!(reply.contains("restored"), "{reply}");

    // Make the new chain longer than the old one was.
    let client = bank.client();
    while bank.settled().await.0 <= height {
        bank.approved(&client, "A", "B", 1, Wait::Settled).await;
    }
    for (path, _, position_id) in &kept {
        let (status, reply) = resume(&http, path, position_id).await;
        assert!(status == 410 && reply.contains("restored"), "{path}: {reply}");
    }
}

//! Tests of `paxbank follow --payments`.

use serde_json::{Value, json};

use crate::bank::{Bank, Stores};
use crate::shares::run_json;

async fn run(bank: &Bank, command: &str) {
    let (status, answer) = run_json(bank, command).await;
    assert_eq!(status, 0, "{command}: {answer}");
}

/// Returns the lines of `paxbank follow --payments` with these arguments.
async fn follow(bank: &Bank, arguments: &[&str]) -> Vec<Value> {
    let output = bank.paxbank(&[&["follow", "--payments"], arguments].concat()).await;
    assert!(output.status.success(), "{arguments:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap().lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[tokio::test]
async fn the_feed_has_each_payment_once_and_continues_from_any_position() {
    let (bank, directory) = (Bank::start(Stores::Redb, 1_000).await, tempfile::tempdir().unwrap());
    let [file, position] = ["two.csv", "position"].map(|name| directory.path().join(name).display().to_string());
    run(&bank, "open ann@A --wait settled").await;
    run(&bank, "transfer A ann@A 50 --wait settled").await;
    run(&bank, "transfer ann@A B 5 --at B --wait settled").await;
    // These two share a block.
    std::fs::write(&file, "from,to,amount\nA,C,1\nA,C,2\n").unwrap();
    run(&bank, &format!("run {file} --together")).await;
    bank.settled().await;

    let all = follow(&bank, &["--from", "1", "--after", "", "--count", "4"]).await;
    let fields = |line: &Value| ["from", "at", "to", "amount"].map(|field| line["data"][field].clone());
    let expected = json!([["A", null, "ann@A", 50], ["ann@A", "B", "B", 5], ["A", null, "C", 1], ["A", null, "C", 2]]);
    assert_eq!(json!(all.iter().map(fields).collect::<Vec<_>>()), expected);
    for pair in all.windows(2) {
        let after = pair[0]["position"].as_str().unwrap();
        assert_eq!(follow(&bank, &["--from", "1", "--after", after, "--count", "1"]).await, pair[1..]);
    }
    assert_eq!(follow(&bank, &["--from", "1", "--position", &position, "--count", "3"]).await, all[..3]);
    assert_eq!(follow(&bank, &["--from", "1", "--position", &position, "--count", "1"]).await, all[3..]);
    assert_eq!(follow(&bank, &["--from", "1", "--account", "B", "--count", "1"]).await, all[1..2]);

    let foreign = bank.paxbank(&["follow", "--payments", "--after", "msg_0123456789abcdef_2_0"]).await;
    assert_eq!((foreign.status.code(), foreign.stdout.len()), (Some(2), 0));
    assert!(String::from_utf8(foreign.stderr).unwrap().contains("belongs to another bank"));
}

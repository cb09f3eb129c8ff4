//! Tests of `paxbank open FILE`, which opens and loads the accounts of a table.

mod amounts;
mod importing_clerk;
mod spreadsheets;
mod workbooks;

use std::collections::BTreeMap;
use std::process::Stdio;

use paxos_banking::ledger::{Action, Block};
use serde_json::json;
use tokio::process::Command;

use crate::common::bank::{Bank, NAMES, Stores, account};
use crate::common::proxy::Way;

/// More than are in progress at a time.
const CARDS: u64 = 270;

/// Returns the amounts of all payments in a chain, by payee.
fn payments(chain: &[Block]) -> BTreeMap<String, Vec<u64>> {
    let mut paid: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (entry, ..) in chain.iter().flat_map(Block::entries) {
        if let Action::Transfer { to, amount, .. } = entry.operation.action {
            paid.entry(to.to_string()).or_default().push(amount.units());
        }
    }
    paid
}

#[tokio::test]
async fn each_card_of_a_table_is_loaded_once_whatever_ends_a_run() {
    let mut bank = Bank::start(Stores::Redb, 100_000).await;
    let directory = tempfile::tempdir().unwrap();
    let write = |name: &str, rows: &str| {
        std::fs::write(directory.path().join(name), format!("Card;Amount\r\n{rows}")).unwrap();
        directory.path().join(name).display().to_string()
    };
    let card = |number: u64| account(&format!("card-{number}@{}", NAMES[usize::try_from(number % 3).unwrap()]));
    let cards = write("cards.csv", &(1..=CARDS).map(|n| format!("{};{n}\r\n", card(n))).collect::<String>());

    // Mistakes are found before anything is sent.
    let twice = write("twice.csv", "x@A;1\r\nx@A;2\r\n");
    for (arguments, expected) in [
        (&["open", &twice, "--from", "A"][..], "line 3"),
        (&["open", &cards], "--from"),
        (&["open", &cards, "--from", "D"], "no node D"),
        (&["open", "missing.csv", "--from", "A"], "cannot read missing.csv"),
        (&["open", "x@A", "--from", "A"], "only to a FILE"),
    ] {
        let (code, output) = bank.json(arguments).await;
        assert!(code == 2 && output.to_string().contains(expected), "{arguments:?}: {output}");
    }
    assert!(bank.chain("A").await.iter().all(|block| block.entry_count() == 0));

    // The command cannot reach C, so it is still running when it is killed.
    bank.client_way("C").set(Way::Cut);
    let mut command = Command::new(env!("CARGO_BIN_EXE_paxbank"));
    command.args(["open", &cards, "--from", "A", "--deadline", "1m", "--nodes", &bank.addresses()]);
    let mut first = command.stdout(Stdio::null()).kill_on_drop(true).spawn().unwrap();
    while payments(&bank.chain("A").await).is_empty() {
        assert_eq!(first.try_wait().unwrap(), None, "it has ended without a payment");
    }
    first.kill().await.unwrap();
    bank.client_way("C").set(Way::Open);
    // Another account pays the rest.
    bank.settled().await;
    let (code, output) = bank.json(&["open", &cards, "--from", "B"]).await;
    let failed: Vec<_> = output["accounts"].as_array().unwrap().iter().filter(|row| row["loaded"].is_null()).collect();
    assert!(code == 0 && (1..CARDS).contains(&output["loaded"].as_u64().unwrap()), "{}: {failed:?}", output["loaded"]);
    bank.settled().await;
    let expected = (1..=CARDS).map(|number| (card(number).to_string(), vec![number])).collect();
    assert_eq!(payments(&bank.chain("C").await), expected);

    // Each row has its own result, also while a node is down.
    bank.kill("C").await;
    let mixed = write("mixed.csv", "card-3;3\r\ncard-6;7\r\nrich;900000\r\nempty;0\r\nfar@C;1\r\nnew;2\r\n");
    let (code, output) = bank.json(&["open", &mixed, "--from", "A", "--home", "A", "--deadline", "3s"]).await;
    let rows = output["accounts"].as_array().unwrap().iter();
    let rows: Vec<_> = rows.map(|row| json!([row["opened"], row["loaded"], row["error"]["code"]])).collect();
    let expected = json!([
        ["before", "before", null],
        ["before", null, "conflict"],
        ["now", null, "refused"],
        ["now", null, null],
        [null, null, "no_node"],
        ["now", "now", null],
    ]);
    assert_eq!((code, json!(rows), &output["paid"]), (3, expected, &json!(2)), "{output}");

    // An account that exists is not loaded while a node is silent, because that node's log may have a payment for it.
    let (code, output) =
        bank.json(&["open", &write("late.csv", "empty@A;5\r\n"), "--from", "B", "--deadline", "3s"]).await;
    assert_eq!((code, &output["accounts"][0]["error"]["code"]), (3, &json!("not_sent")), "{output}");
}

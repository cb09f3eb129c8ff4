//! Tests of statements, through kills, restarts, and lost index files.

use std::time::Duration;

use paxos_banking::client::{Client, FromNode, StatementEntry};
use paxos_banking::ledger::{Action, Block, Entry, Wait};
use paxos_banking::types::{AccountId, Amount, Height, TransferId};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::common::bank::{Bank, NAMES, Stores, account, node};
use crate::common::process::PATIENCE;
use crate::load::Load;

/// The id of a transfer, its credit, its debit, and the balance after it. Statements begin with the newest one.
type Line = (Option<TransferId>, u64, u64, u64);

/// Computes a statement from the blocks.
fn expected(chain: &[Block], account: AccountId, opening: u64) -> Vec<Line> {
    let mut lines = vec![(None, opening, 0, opening)];
    let mut balance = opening;
    for Entry { operation, .. } in chain.iter().flat_map(|block| block.runs()).flat_map(|run| run.entries()) {
        let Action::Transfer { from, to, amount } = operation.action else { continue };
        let (credit, debit) = match account {
            account if account == from => (0, amount.units()),
            account if account == to => (amount.units(), 0),
            _ => continue,
        };
        balance = balance + credit - debit;
        lines.push((Some(operation.id), credit, debit, balance));
    }
    lines.reverse();
    lines
}

/// Waits until this node alone returns a complete statement. Returns its lines, and the height that it is based on.
async fn statement_from(client: &Client, name: &str, account: AccountId) -> (Vec<Line>, Height) {
    let began = Instant::now();
    let line = |entry: &StatementEntry| (entry.id, entry.credit.units(), entry.debit.units(), entry.balance.units());
    'again: loop {
        assert!(began.elapsed() < PATIENCE, "{name} tells no statement");
        let mut pages = client.statement(account, 0..u64::MAX, PATIENCE);
        let mut lines = Vec::new();
        while let Some(FromNode { node: responder, told: page }) = pages.next().await.unwrap() {
            if responder != node(name) {
                tokio::time::sleep(Duration::from_millis(20)).await;
                continue 'again;
            }
            lines.extend(page.entries.iter().map(line));
        }
        return (lines, pages.height().unwrap());
    }
}

/// Checks that the statement of each node's own account matches the chain.
async fn all_agree(bank: &Bank, opening: u64) {
    let height = bank.settled().await;
    let chain = bank.chain("A").await;
    let client = bank.client();
    for name in NAMES {
        let (lines, rests_on) = statement_from(&client, name, account(name)).await;
        assert_eq!(rests_on, height);
        assert!(lines == expected(&chain, account(name), opening), "the statement of {name}");
    }
}

#[tokio::test]
async fn a_statement_is_the_same_after_kills_under_load_and_after_its_file_was_deleted() {
    let mut bank = Bank::start(Stores::Redb, 100_000).await;
    let load = Load::start(&bank);
    for victim in NAMES {
        load.wait_for_more(&NAMES, 20).await;
        bank.kill(victim).await;
        bank.run(victim).await;
        bank.ready(victim).await;
    }
    load.wait_for_more(&NAMES, 20).await;
    load.check(&bank, 100_000).await;
    all_agree(&bank, 100_000).await;
    // A has a chain without an index, as after an upgrade. B has stopped cleanly.
    let file = |bank: &Bank, name: &str| bank.store_directory(name).join(format!("{name}.redb.index"));
    bank.kill("A").await;
    std::fs::remove_file(file(&bank, "A")).unwrap();
    bank.nodes.remove("B").unwrap().terminate().await;
    bank.run("A").await;
    bank.run("B").await;
    bank.all_ready().await;
    all_agree(&bank, 100_000).await;
    // The file is emptied while the node has it open.
    std::fs::File::options().write(true).open(file(&bank, "C")).unwrap().set_len(0).unwrap();
    all_agree(&bank, 100_000).await;
}

#[tokio::test]
async fn an_unwritable_index_stops_no_payment_and_is_reported_until_it_recovers() {
    let mut bank = Bank::prepared(Stores::Redb, 100).await;
    let places = NAMES.map(|name| bank.store_directory(name).join(format!("{name}.redb.index")));
    for place in &places {
        std::fs::create_dir_all(place).unwrap();
    }
    for name in NAMES {
        bank.run(name).await;
    }
    bank.all_ready().await;
    let client = bank.client();
    bank.approved(&client, "A", "B", 20, Wait::Settled).await;
    let (status, output) = bank.json(&["statement", "A"]).await;
    let message = output["error"]["message"].as_str().unwrap();
    assert!(status == 2 && output["error"]["code"] == "store" && message.contains(".redb.index: "), "{output}");
    for place in &places {
        std::fs::remove_dir(place).unwrap();
    }
    let began = Instant::now();
    while bank.json(&["statement", "A"]).await.0 != 0 {
        assert!(began.elapsed() < PATIENCE, "the index does not come back");
    }
    all_agree(&bank, 100).await;
}

#[tokio::test]
async fn the_command_prints_a_statement_as_table_csv_and_json() {
    let bank = Bank::start(Stores::Redb, 100).await;
    let client = bank.client();
    let open = bank.paxbank(&["open", "bob@B"]).await;
    assert!(open.status.success(), "{open:?}");
    // The first time is shortly before midnight of 30 November 2024, and the second one is on 1 December.
    let ids = [1_733_011_199_000, 1_733_011_200_000].map(|ms| TransferId::from_parts(ms, client.new_id().into()));
    for (id, amount) in ids.iter().zip(["30", "12"]) {
        let id = id.to_string();
        let paid = bank.paxbank(&["transfer", "B", "bob@B", amount, "--id", &id, "--wait", "settled"]).await;
        assert!(paid.status.success(), "{paid:?}");
    }
    let (status, output) = bank.json(&["statement", "bob@B", "--to", "2024-11-30", "--from", "2024-11-30"]).await;
    assert_eq!((status, &output["settled"], &output["account"]), (0, &json!(30), &json!("bob@B")), "{output}");
    let entries = output["entries"].as_array().unwrap();
    assert_eq!(entries.len(), 1, "{output}");
    assert_eq!((&entries[0]["id"], &entries[0]["balance_text"]), (&json!(ids[0]), &json!("30")));
    assert_eq!((&entries[0]["time"], &entries[0]["other"]), (&json!("2024-11-30T23:59:59Z"), &json!("B")));

    let csv = bank.paxbank(&["statement", "bob@B", "--csv"]).await;
    let text = String::from_utf8(csv.stdout).unwrap();
    let rows: Vec<&str> = text.lines().collect();
    assert_eq!(rows[0], "time_utc,credit,debit,balance,other,id,height,reference,note,refund_of");
    assert!(rows[1].starts_with(&format!("2024-12-01 00:00:00,12,0,42,B@B,{},", ids[1])), "{text}");
    assert!(rows.len() == 4 && rows[3].contains(",0,0,0,,"), "{text}");
    assert!(String::from_utf8(csv.stderr).unwrap().contains("by the chain up to height"));

    let excel = bank.paxbank(&["statement", "bob@B", "--csv=excel-semicolon"]).await;
    let text = String::from_utf8(excel.stdout).unwrap();
    assert!(text.starts_with("\u{feff}time_utc;credit;debit;") && text.ends_with("\r\n"), "{text}");
    assert_eq!(text.matches('\n').count(), text.matches("\r\n").count(), "{text}");

    let table = bank.paxbank(&["statement", "B"]).await;
    let text = String::from_utf8(table.stdout).unwrap();
    assert!(text.starts_with("B  settled 58, by the chain up to height"), "{text}");
    assert!(text.lines().nth(2).unwrap().starts_with("2024-12-01 00:00:00"), "{text}");
    assert!(text.lines().last().unwrap().starts_with("genesis"), "{text}");

    for (day, settled) in [("2024-11-29", 0), ("2024-11-30", 30), ("2024-12-01", 42)] {
        let (status, output) = bank.json(&["balance", "bob@B", "--at", day]).await;
        assert_eq!((status, &output["settled"], &output["spendable"]), (0, &json!(settled), &Value::Null), "{output}");
    }
    // In Berlin, the first payment was also made on 1 December.
    let (_, output) = bank.json(&["balance", "bob@B", "--at", "2024-11-30", "--zone", "Europe/Berlin"]).await;
    assert_eq!(output["settled"], 0, "{output}");
    let in_berlin = bank.paxbank(&["statement", "bob@B", "--zone", "Europe/Berlin", "--csv"]).await;
    let text = String::from_utf8(in_berlin.stdout).unwrap();
    assert!(text.starts_with("time,credit,") && text.contains("\n2024-12-01 00:59:59,30,0,30,"), "{text}");

    let month = ["report", "--from", "2024-12-01", "--to", "2024-12-31"];
    let (status, output) = bank.json(&month).await;
    let of_bob = json!({
        "account": "bob@B", "before": 30, "credits": 12, "debits": 0, "after": 42,
        "before_text": "30", "credits_text": "12", "debits_text": "0", "after_text": "42",
    });
    let of_b = json!({
        "account": "B@B", "before": 70, "credits": 0, "debits": 12, "after": 58,
        "before_text": "70", "credits_text": "0", "debits_text": "12", "after_text": "58",
    });
    let lines = output["lines"].as_array().unwrap();
    assert!(status == 0 && lines.len() == 4 && lines.contains(&of_bob) && lines.contains(&of_b), "{output}");
    let (_, output) = bank.json(&[&month[..], &["--by", "site"]].concat()).await;
    let of_site = json!({
        "site": "B", "before": 100, "credits": 12, "debits": 12, "after": 100,
        "before_text": "100", "credits_text": "12", "debits_text": "12", "after_text": "100",
    });
    assert!(output["lines"].as_array().unwrap().contains(&of_site), "{output}");

    let (status, output) = bank.json(&["statement", "nobody@A"]).await;
    assert_eq!((status, &output["error"]["code"]), (1, &json!("unknown_account")), "{output}");
    assert_eq!(Amount::new(42), client.balance_at(account("bob@B"), u64::MAX, PATIENCE).await.unwrap().told.settled);
}

//! Tests of `--overdraft` with real nodes: what the commands report, and which debts are worth a warning (A15).

use std::time::Duration;

use paxos_banking::client::{Outcome, Transfer};
use paxos_banking::ledger::Wait;
use paxos_banking::types::Amount;
use serde_json::json;

use crate::common::bank::{Bank, NAMES, Stores, account};
use crate::common::commands::ends;

const ACCOUNTS: [(&str, u64); 5] = [("card-1@A", 4), ("card-2@B", 0), ("gift@A", 4), ("sales@B", 0), ("float@B", 500)];

/// Starts a bank in which cards may owe 10, and only B lends.
async fn bank() -> Bank {
    let mut bank = Bank::prepared(Stores::Redb, 0).await;
    for name in NAMES {
        let mut arguments = bank.arguments_with(name, &ACCOUNTS);
        arguments.push("--overdraft=card-*@*=10".to_owned());
        arguments.extend((name == "B").then(|| "--advance=float@B=20".to_owned()));
        bank.run_with(name, &arguments).await;
    }
    bank.all_ready().await;
    ends(&bank, 0, "upgrade").await;
    bank.settled().await;
    bank
}

#[tokio::test]
async fn a15_a_receipt_and_a_balance_show_the_overdraft_and_only_a_frozen_card_is_uncovered() {
    let bank = bank().await;
    let receipt = ends(&bank, 0, "transfer card-1@A sales 9 --till B --wait settled").await;
    let card = &receipt["accounts"][0];
    assert_eq!(json!([card["account"], card["available"], card["owed"]]), json!(["card-1@A", 0, 5]));
    assert_eq!(ends(&bank, 0, "balance card-1@A --read fresh").await["owed"], 5);

    ends(&bank, 1, "transfer card-1@A sales 6 --till B").await;
    ends(&bank, 1, "transfer gift@A sales 9 --till B").await;

    // A transfer without any option takes another way to the Ledger.
    ends(&bank, 0, "transfer card-2@B sales@B 3").await;

    let debts = ends(&bank, 0, "debts float@B").await;
    assert_eq!(json!([debts["owed"], debts["overdrawn"], debts["debts"][1]["uncovered"]]), json!([8, 8, null]));

    ends(&bank, 0, "freeze card-2@B").await;
    let debts = ends(&bank, 0, "debts float@B").await;
    assert_eq!(json!([debts["owed"], debts["overdrawn"], debts["debts"][1]["uncovered"]]), json!([8, 5, 3]));
    assert!(debts["debts"][1]["advice"].as_str().unwrap().contains("one that replaces it"), "{debts}");
}

#[tokio::test]
async fn a15_a_plain_transfer_overdraws_beside_a_retry_with_a_new_card() {
    let bank = bank().await;
    let load = ends(&bank, 0, "transfer float@B card-1@A 1 --wait settled").await;
    ends(&bank, 0, "open card-3@A --wait settled").await;
    ends(&bank, 0, "replace card-1@A card-3@A").await;
    bank.settled().await;

    let client = bank.client();
    let load_id = load["id"].as_str().unwrap().parse().unwrap();
    let transfers = [
        Transfer(load_id, account("float@B"), account("card-3@A"), Amount::new(1)),
        Transfer(client.new_id(), account("card-2@B"), account("sales@B"), Amount::new(3)),
    ];
    let outcomes = client.submit_transfers(&transfers, Wait::Settled, Duration::from_secs(30)).await;
    assert!(outcomes.iter().all(|outcome| matches!(outcome, Ok(Outcome::Approved(_)))), "{outcomes:?}");
    assert_eq!(ends(&bank, 0, "balance card-2@B --read fresh").await["owed"], 3);
}

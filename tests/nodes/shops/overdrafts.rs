//! Tests of `--overdraft` with real nodes: what the commands report, and which debts are worth a warning (A15).

use serde_json::json;

use crate::common::bank::{Bank, NAMES, Stores};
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
}

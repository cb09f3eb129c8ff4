//! Tests of `--overdraft` with real nodes: what the commands report, and which debts are worth a warning (A15).

use std::time::Duration;

use paxos_banking::client::{Outcome, Transfer};
use paxos_banking::ledger::Wait;
use paxos_banking::types::Amount;
use serde_json::{Value, json};

use crate::common::bank::{Bank, NAMES, Stores, account};
use crate::common::commands::{ends, run_json};
use crate::common::proxy::Way;

const ACCOUNTS: [(&str, u64); 6] =
    [("card-1@A", 4), ("card-2@B", 1), ("gift@A", 4), ("sales@B", 0), ("cash@B", 500), ("float@B", 500)];

/// Starts a bank in which cards may owe 10, and only B lends.
async fn bank() -> Bank {
    let cards = "--overdraft=card-*@*=10";
    bank_with([cards, &format!("{cards} --advance=float@B=20 --advance-also=holds"), cards]).await
}

/// Starts a bank with these flags for each of its nodes.
async fn bank_with(flags: [&str; 3]) -> Bank {
    let mut bank = Bank::prepared(Stores::Redb, 0).await;
    for (name, flags) in NAMES.into_iter().zip(flags) {
        let mut arguments = bank.arguments_with(name, &ACCOUNTS);
        arguments.extend(flags.split_whitespace().map(str::to_owned));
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
    ends(&bank, 0, "transfer card-2@B sales@B 4").await;

    let debts = ends(&bank, 0, "debts float@B").await;
    assert_eq!(json!([debts["owed"], debts["overdrawn"], debts["debts"][1]["uncovered"]]), json!([8, 8, null]));

    ends(&bank, 0, "freeze card-2@B").await;
    let debts = ends(&bank, 0, "debts float@B").await;
    assert_eq!(json!([debts["owed"], debts["overdrawn"], debts["debts"][1]["uncovered"]]), json!([8, 5, 3]));
    assert!(debts["debts"][1]["advice"].as_str().unwrap().contains("one that replaces it"), "{debts}");
}

/// Returns the stdout of a command that must end with this exit status.
async fn printed(bank: &Bank, status: i32, command: &str) -> String {
    let output = bank.shell(command).await;
    assert_eq!(output.status.code(), Some(status), "{command}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[tokio::test]
async fn a15_a_past_balance_and_the_list_of_accounts_show_a_debt() {
    let bank = bank().await;
    for command in ["card-1@A sales 9", "float@B card-1@A 3", "card-1@A sales 4"] {
        ends(&bank, 0, &format!("transfer {command} --till B")).await;
    }
    bank.settled().await;

    let at_end = printed(&bank, 0, "paxbank balance card-1@A --at 2099-01-01").await;
    assert!(at_end.contains("settled 0 at the end") && at_end.ends_with("; owed: 6\n"), "{at_end}");
    for (query, owed) in
        [("card-1@A --at 2099-01-01", 6), ("card-1@A --at 2020-01-01", 0), ("float@B --at 2099-01-01", 0)]
    {
        assert_eq!(ends(&bank, 0, &format!("balance {query}")).await["owed"], owed, "{query}");
    }

    let list = printed(&bank, 0, "paxbank accounts").await;
    let debtors: Vec<_> = list.lines().filter(|line| line.contains("owed")).collect();
    assert!(matches!(debtors[..], [line] if line.starts_with("card-1@A") && line.ends_with("owed: 6")), "{list}");
}

#[tokio::test]
async fn a15_the_refused_void_of_a_top_up_names_its_repayment_and_both_of_its_commands_work() {
    let bank = bank().await;
    ends(&bank, 0, "open corrections@B --wait settled").await;
    let balance = async |card| {
        let balance = ends(&bank, 0, &format!("balance {card} --read fresh")).await;
        json!([balance["available"], balance["owed"]])
    };

    // The first top-up is made at the lender, and the second at the card's home.
    for (card, site, choice, expected) in
        [("card-2@B", "B", "only the rest: ", 0), ("card-1@A", "A", "as ACCOUNT: ", 5)]
    {
        let price = if card == "card-1@A" { 9 } else { 6 };
        ends(&bank, 0, &format!("transfer {card} sales {price} --till B --wait settled")).await;
        let top_up = ends(&bank, 0, &format!("transfer float@B {card} 20 --to-at {site} --wait settled")).await;

        let void = format!("paxbank refund {} --reference void-{site}", top_up["id"].as_str().unwrap());
        let refusal = printed(&bank, 1, &void).await;
        assert!(refusal.contains(&format!("5 of this top-up has repaid a debt of {card}.")), "{refusal}");

        let command = refusal.lines().find_map(|line| Some(line.split_once(choice)?.1)).unwrap();
        printed(&bank, 0, &command.replace("ACCOUNT", "corrections@B")).await;
        assert_eq!(balance(card).await, json!([0, expected]), "{command}");
    }

    // A top-up that was merely spent has repaid nothing.
    let top_up = ends(&bank, 0, "transfer float@B gift@A 20 --wait settled").await;
    ends(&bank, 0, "transfer gift@A sales@B 10 --wait settled").await;
    let refusal =
        printed(&bank, 1, &format!("paxbank refund {} --reference void", top_up["id"].as_str().unwrap())).await;
    assert!(!refusal.contains("debt"), "{refusal}");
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
        Transfer(client.new_id(), account("card-2@B"), account("sales@B"), Amount::new(4)),
    ];
    let outcomes = client.submit_transfers(&transfers, Wait::Settled, Duration::from_secs(30)).await;
    assert!(outcomes.iter().all(|outcome| matches!(outcome, Ok(Outcome::Approved(_)))), "{outcomes:?}");
    assert_eq!(ends(&bank, 0, "balance card-2@B --read fresh").await["owed"], 3);
}

#[tokio::test]
async fn a16_of_all_empty_cards_only_those_that_have_last_bought_something_borrow_even_offline() {
    let bank = bank().await;
    for command in [
        "open card-blank@B",
        "transfer cash@B card-voided@B 5 --open --reference load",
        "refund load --reference void",
        "transfer cash@B card-paid-out@B 5 --open",
        "transfer card-paid-out@B sales@B 1",
        "transfer card-paid-out@B cash@B --all",
        "transfer card-1@A sales@B 4",
        "open card-new@B --wait settled",
        "replace card-1@A card-new@B",
        "transfer card-2@B sales@B 1",
    ] {
        ends(&bank, 0, command).await;
    }

    // Loans that are repaid leave the purchase of card-2 behind the first page.
    for _ in 0..9 {
        let hold = ends(&bank, 0, "hold card-2@B sales@B 2").await;
        ends(&bank, 0, &format!("release {}", hold["id"].as_str().unwrap())).await;
    }
    bank.settled().await;

    let refusal = ends(&bank, 1, "transfer card-blank@B sales@B 3").await;
    assert_eq!(refusal["reason"]["obstacle"], "empty_account", "{refusal}");

    bank.set_around("B", Way::Cut);
    bank.until("B", |status| status.peers_up.is_empty()).await;
    for card in ["card-blank@B", "card-voided@B", "card-paid-out@B"] {
        let reason = &ends(&bank, 1, &format!("transfer {card} sales 3 --till B")).await["reason"];
        assert_eq!(reason["obstacle"], "empty_account", "{card}: {reason}");
        assert!(reason["message"].as_str().unwrap().contains("only if its last debit was a purchase"), "{reason}");
    }
    for card in ["card-2@B", "card-new@B"] {
        assert_eq!(ends(&bank, 0, &format!("transfer {card} sales 3 --till B")).await["accounts"][0]["owed"], 3);
    }
}

#[tokio::test]
async fn a15_status_shows_the_overdrafts_and_doctor_compares_those_of_the_lending_sites() {
    let lenders = ["--advance=A=20 --overdraft=*@*=10", "--advance=float@B=20 --overdraft=card-*@*=10", ""];
    let bank = bank_with(lenders).await;

    let nodes = &ends(&bank, 0, "status").await["nodes"];
    assert_eq!(json!(NAMES.map(|name| &nodes[name]["overdrafts"])), json!([["*@*=10"], ["card-*@*=10"], null]));
    let text = String::from_utf8(bank.paxbank(&["status"]).await.stdout).unwrap();
    assert!(text.contains("B: overdrafts card-*@*=10") && text.contains("--overdraft 'sales@*=0' first"), "{text}");

    let (_, doctor) = run_json(&bank, "doctor").await;
    let is_about_overdrafts = |check: &&Value| check["code"] == "overdrafts_differ";
    let warning = doctor["checks"].as_array().unwrap().iter().find(is_about_overdrafts).unwrap();
    assert_eq!(warning["message"], "the lending sites have different overdrafts: *@*=10 at A; card-*@*=10 at B");
}

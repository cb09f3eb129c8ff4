//! Tests that the debts of a lost card stay with its owner (C19).

use paxos_banking::client::{Order, OrderResult, Outcome, Refusal};
use serde_json::json;

use super::counter::{bank, refusal, set_line, until_totals};
use crate::common::bank::{Bank, account, node};
use crate::common::commands::ends;
use crate::http::requests::Http;

/// Starts a bank in which `old@A` is empty, and owes 12 to the float of C.
async fn bank_with_debtor() -> Bank {
    let bank = bank().await;
    set_line(&bank, false).await;
    ends(&bank, 0, "transfer old@A sales@C 12 --at C --alone").await;
    ends(&bank, 0, "transfer old@A sales@A 50 --wait settled").await;
    set_line(&bank, true).await;
    bank.settled().await;
    bank
}

#[tokio::test]
async fn c19_a_found_card_is_reopened_only_after_its_owner_has_paid_her_debts() {
    let bank = bank_with_debtor().await;
    ends(&bank, 0, "replace old@A new@B --at B").await;
    ends(&bank, 0, "replace new@B newer@B").await;

    for command in ["reopen old@A --yes", "reopen old@A --at B --yes", "reopen new@B --yes"] {
        assert_eq!(refusal(&bank, command).await["code"], "has_debts_or_holds", "{command}");
    }
    let (_, refused) = Http::of(&bank, "C").await.post("/v1/accounts/old@A/state", &json!({ "state": "open" })).await;
    assert!(refused["reason"]["message"].as_str().unwrap().contains("Top up the card that replaced it"), "{refused}");

    ends(&bank, 0, "transfer A newer@B 20 --wait settled").await;
    until_totals(&bank, &[("newer@B", 8), ("old@A", 0)]).await;
    bank.settled().await;
    ends(&bank, 0, "reopen old@A --yes").await;
    ends(&bank, 0, "transfer A old@A 50 --wait settled").await;
    until_totals(&bank, &[("old@A", 50), ("newer@B", 8), ("float@C", 30)]).await;
}

#[tokio::test]
async fn c19_the_refusal_of_a_site_counts_although_the_home_does_not_know_its_replacement() {
    let bank = bank().await;
    ends(&bank, 0, "hold old@A sales@A 5 --wait settled").await;
    bank.settled().await;
    set_line(&bank, false).await;
    ends(&bank, 0, "replace old@A new@B --at C --wait local").await;

    assert_eq!(refusal(&bank, "reopen old@A --yes").await["code"], "has_debts_or_holds");
}

#[tokio::test]
async fn c19_the_advice_for_the_65th_replacement_of_a_debtor_stops_the_card_and_leads_on() {
    let bank = bank_with_debtor().await;
    let client = bank.client();
    let card = |number| account(&if number == 0 { "old@A".to_owned() } else { format!("card-{number}@A") });
    let replace = |number| Order::replace(card(number - 1), card(number)).at(node("A"));

    ends(&bank, 0, "open card-65@A").await;
    for number in 1..=64 {
        for order in [Order::open(card(number)), replace(number)] {
            let receipt = client.send(&order).await.unwrap();
            assert!(matches!(receipt.outcome, Outcome::Approved(_)), "{receipt:?}");
        }
    }
    let refused = OrderResult::Refused(Refusal::ReplacementLimit { account: card(0) });
    assert_eq!(client.send(&replace(65)).await.unwrap().result(), refused);

    let text = String::from_utf8(bank.paxbank(&["replace", "card-64@A", "card-65@A"]).await.stdout).unwrap();
    assert!(text.contains("paxbank freeze card-64@A") && text.contains("top up old@A"), "{text}");
    ends(&bank, 0, "freeze card-64@A").await;
    ends(&bank, 0, "transfer A old@A 20 --wait settled").await;
    until_totals(&bank, &[("old@A", 0), ("card-64@A", 8)]).await;
    bank.settled().await;

    ends(&bank, 0, "replace card-64@A card-65@A").await;
    until_totals(&bank, &[("card-65@A", 8), ("float@C", 30)]).await;
}

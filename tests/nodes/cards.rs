//! Tests of cards that pay at several sites: frozen at any of them, with deposits that change, and with order numbers.
//!
//! A site is a node that can spend a share of another node's account.

use serde_json::{Value, json};

use crate::bank::Bank;
use crate::http::{self, Http};
use crate::proxy::Way;
use crate::shares::run_json;

/// Runs a command that must end with this exit status.
async fn ends(bank: &Bank, status: i32, command: &str) -> Value {
    let (actual, answer) = run_json(bank, command).await;
    assert_eq!(actual, status, "{command}: {answer}");
    answer
}

/// Starts a bank in which `card@A` has 40 at A, and 30 at each of B and C. B serves HTTP.
async fn bank() -> Bank {
    let bank = http::bank(1_000, &["B"]).await;
    for (part, amount) in [("card@A", 40), ("card..A@B", 30), ("card..A@C", 30)] {
        ends(&bank, 0, &format!("open {part}")).await;
        bank.settled().await;
        ends(&bank, 0, &format!("transfer A {part} {amount}")).await;
    }
    ends(&bank, 0, "upgrade").await;
    bank.settled().await;
    bank
}

#[tokio::test]
async fn a_card_is_frozen_while_its_node_is_down_and_reopened_by_the_sites_that_froze_it() {
    let mut bank = bank().await;
    let http = Http::of(&bank, "B").await;
    bank.kill("A").await;
    let frozen = ends(&bank, 0, "freeze card@A").await;
    assert_eq!(
        [&frozen["origin"], &frozen["not_heard"], &frozen["can_still_pay"]],
        [&json!("B"), &json!(["A"]), &json!(40)]
    );
    for site in ["B", "C"] {
        assert_eq!(ends(&bank, 1, &format!("transfer card@A B 1 --at {site}")).await["reason"]["code"], "frozen");
    }
    let (status, again) = http.post("/v1/accounts/card@A/state", &json!({ "state": "frozen", "at": "C" })).await;
    assert_eq!((status, &again["origin"], &again["account"]), (200, &json!("C"), &json!("card@A")), "{again}");

    bank.run("A").await;
    bank.all_ready().await;
    assert_eq!(ends(&bank, 1, "transfer card@A B 1").await["reason"]["code"], "frozen");
    bank.client_way("C").set(Way::Cut);
    let id = bank.client().new_id();
    let partly = ends(&bank, 4, &format!("reopen card@A --id {id}")).await;
    assert_eq!([&partly["still_frozen"], &partly["not_heard"]], [&json!(true), &json!(["C"])], "{partly}");
    bank.client_way("C").set(Way::Open);
    let reopened = ends(&bank, 0, &format!("reopen card@A --id {id}")).await;
    assert_eq!([&reopened["still_frozen"], &reopened["not_heard"]], [&Value::Null; 2], "{reopened}");
    ends(&bank, 0, "transfer card@A B 1").await;
}

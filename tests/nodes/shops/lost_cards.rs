//! Tests that a new card answers for the references, holds, debts and loads of the card that it replaces (C11 to C14).

use serde_json::{Value, json};

use super::counter::{bank, refusal, set_line, until_totals};
use crate::common::bank::Bank;
use crate::common::commands::ends;
use crate::http::requests::Http;

/// Sends an order over HTTP. Returns its answer, and `approved`, `paid_before` or the code of its reason.
async fn send(bank: &Bank, route: &str, body: Value) -> (String, Value) {
    let (_, answer) = Http::of(bank, "C").await.post(&format!("/v1/{route}"), &body).await;
    let code = answer["reason"]["code"].as_str().or(answer["error"]["code"].as_str());
    let code = code.unwrap_or(if answer["paid_before"].is_null() { "approved" } else { "paid_before" });
    (code.to_owned(), answer)
}

async fn expect(bank: &Bank, code: &str, route: &str, body: Value) -> Value {
    let (actual, answer) = send(bank, route, body.clone()).await;
    assert_eq!(actual, code, "{route} {body}: {answer}");
    answer
}

fn transfer(from: &str, to: &str, amount: u64, reference: &str) -> Value {
    json!({ "from": from, "to": to, "amount": amount, "reference": reference })
}

/// Returns `available`, `held`, `owed` and `total`.
async fn figures(bank: &Bank, account: &str) -> Value {
    let balance = ends(bank, 0, &format!("balance {account} --read fresh")).await;
    json!([balance["available"], balance["held"], balance["owed"], balance["total"]])
}

#[tokio::test]
async fn c12_a_retry_with_a_blank_new_card_finds_what_the_old_one_has_paid_or_received() {
    let bank = bank().await;
    let sale = expect(&bank, "approved", "transfers", transfer("old@A", "sales@C", 7, "order")).await;
    expect(&bank, "approved", "transfers", transfer("A", "old@A", 4, "bonus")).await;
    let unnamed = ends(&bank, 0, "transfer old@A sales@A 1 --wait settled").await;
    ends(&bank, 0, "refund order 2 --reference return --wait settled").await;
    ends(&bank, 0, "open blank@A --wait settled").await;
    ends(&bank, 0, "replace old@A new@B").await;
    ends(&bank, 0, "replace new@B blank@A").await;

    let again = expect(&bank, "paid_before", "transfers", transfer("blank@A", "sales@C", 7, "order")).await;
    assert_eq!((&again["paid_before"], &again["refunded"]), (&sale["id"], &json!(2)), "{again}");
    expect(&bank, "conflict", "transfers", transfer("blank@A", "sales@C", 8, "order")).await;
    expect(&bank, "paid_before", "transfers", transfer("A", "blank@A", 4, "bonus")).await;
    ends(&bank, 0, &format!("transfer blank@A sales@A 1 --id {}", unnamed["id"].as_str().unwrap())).await;
    until_totals(&bank, &[("blank@A", 48)]).await;

    // A card that is merged later has its own payment with the reference.
    expect(&bank, "approved", "transfers", transfer("promo@A", "sales@C", 7, "order")).await;
    ends(&bank, 0, "replace promo@A blank@A").await;
    let again = expect(&bank, "paid_before", "transfers", transfer("blank@A", "sales@C", 7, "order")).await;
    assert_eq!(again["paid_before"], sale["id"]);

    // Bob's card has money of its own, so he may owe the same fee.
    ends(&bank, 0, "replace blank@A bob@A").await;
    expect(&bank, "approved", "transfers", transfer("bob@A", "sales@C", 7, "order")).await;
    expect(&bank, "conflict", "transfers", transfer("A", "bob@A", 4, "bonus")).await;
    until_totals(&bank, &[("bob@A", 94)]).await;
}

#[tokio::test]
async fn c12_a_retry_without_a_reference_is_found_by_a_site_that_does_not_remember_its_id() {
    let bank = bank().await;
    let id = ends(&bank, 0, "transfer old@A sales@A 7 --wait settled").await["id"].take();
    let id = id.as_str().unwrap();
    ends(&bank, 0, "replace old@A new@B").await;

    let again = ends(&bank, 0, &format!("transfer new@B sales@A 7 --id {id}")).await;
    assert_eq!((&again["paid_before"], &again["origin"]), (&json!(id), &json!("A")), "{again}");
    expect(&bank, "conflict", "transfers", json!({ "from": "new@B", "to": "sales@A", "amount": 8, "id": id })).await;

    ends(&bank, 0, "transfer new@B sales@A 7").await;
    until_totals(&bank, &[("new@B", 36)]).await;
}

#[tokio::test]
async fn c12_an_open_hold_without_a_reference_is_found_by_a_site_that_does_not_remember_its_id() {
    let bank = bank().await;
    let id = ends(&bank, 0, "hold old@A sales@A 7 --wait settled").await["id"].take();
    let id = id.as_str().unwrap();
    ends(&bank, 0, "replace old@A new@B").await;

    let again = ends(&bank, 0, &format!("hold new@B sales@A 7 --id {id}")).await;
    assert_eq!((&again["id_known"], &again["from"]), (&json!(true), &json!("old@A")), "{again}");
    assert_eq!(figures(&bank, "new@B").await, json!([43, 7, 0, 50]));
}

#[tokio::test]
async fn c12_a_key_is_valid_for_the_same_payments_with_a_new_card_and_for_no_others() {
    let bank = bank().await;
    let http = Http::of(&bank, "C").await;
    let post = async |route: &str, key: &str, body: Value| {
        let path = format!("/v1/{route}?wait=settled");
        http.post_with(&path, &body, &[&format!("Idempotency-Key: {key}")]).await
    };
    let batch = |rows: &[(&str, &str)]| {
        let rows = rows.iter().map(|(from, to)| json!({ "from": from, "to": to, "amount": 2 }));
        json!({ "transfers": Vec::from_iter(rows) })
    };
    let orders = |card: &str| {
        [
            ("batches", "fees".to_owned(), batch(&[(card, "nobody@A"), (card, "sales@A")])),
            ("batches", "wages".to_owned(), batch(&[("A", "bob@A"), ("A", card)])),
            ("transfers", "sale".to_owned(), transfer(card, "sales@A", 5, "order")),
            ("transfers", "load".to_owned(), transfer("A", card, 1, "bonus")),
        ]
    };
    for (route, key, body) in orders("old@A") {
        assert_eq!(post(route, &key, body).await.0, 200, "{key}");
    }
    let by_ids = bank.client().new_id().to_string();
    assert_eq!(post("batches", &by_ids, batch(&[("old@A", "sales@A")])).await.0, 200);
    ends(&bank, 0, "replace old@A new@B").await;

    let with_ids = ("batches", by_ids, batch(&[("new@B", "sales@A")]));
    for (route, key, body) in orders("new@B").into_iter().chain([with_ids]) {
        let (status, answer) = post(route, &key, body).await;
        let last = answer["outcomes"].as_array().map_or(&answer, |outcomes| outcomes.last().unwrap());
        assert!(status == 200 && last["paid_before"].is_string(), "{key}: {answer}");
    }

    assert_eq!(post("batches", "fees", batch(&[("new@B", "sales@A")])).await.0, 409, "the paid row has moved");
    assert_eq!(post("transfers", "sale", transfer("new@B", "sales@A", 5, "another order")).await.0, 409);
    until_totals(&bank, &[("new@B", 44)]).await;
}

#[tokio::test]
async fn c13_a_hold_of_the_old_card_counts_for_the_new_one_which_alone_can_raise_it() {
    let bank = bank().await;
    let hold = ends(&bank, 0, "hold old@A sales@C 30 --at C --wait settled").await["id"].take();
    ends(&bank, 0, "replace old@A new@B").await;
    until_totals(&bank, &[("new@B", 50)]).await;
    assert_eq!(figures(&bank, "new@B").await, json!([20, 30, 0, 50]));
    assert_eq!(Http::of(&bank, "C").await.get("/v1/accounts/new@B/holds").await.1["holds"][0]["id"], hold);

    let replace = |hold: &Value| format!("holds/{}/replace", hold.as_str().unwrap());
    expect(&bank, "frozen", &replace(&hold), json!({ "amount": 31, "reference": "thief" })).await;
    let hold =
        expect(&bank, "approved", &replace(&hold), json!({ "amount": 25, "reference": "less" })).await["id"].take();

    let raised = json!({ "from": "new@B", "to": "sales@C", "amount": 40, "instead_of": hold, "reference": "more" });
    let hold = expect(&bank, "approved", "holds", raised).await["id"].take();
    assert_eq!(figures(&bank, "new@B").await, json!([10, 40, 0, 50]));

    let paid = ends(&bank, 0, "transfer new@B A --all --wait settled").await;
    assert_eq!((&paid["amount"], &paid["held"]), (&json!(10), &json!(40)), "{paid}");
    let charge = format!("holds/{}/charge", hold.as_str().unwrap());
    expect(&bank, "approved", &charge, json!({ "amount": 35, "reference": "bill" })).await;
    until_totals(&bank, &[("new@B", 5), ("old@A", 0)]).await;
}

#[tokio::test]
async fn c11_a_card_is_closed_only_if_its_predecessors_are_empty_and_then_they_get_no_money() {
    let bank = bank().await;
    let hold = ends(&bank, 0, "hold old@A sales@A 50 --wait settled").await["id"].take();
    ends(&bank, 0, "replace old@A new@B").await;
    assert_eq!(refusal(&bank, "close new@B").await["code"], "not_empty");

    let charge = json!({ "from": "new@B", "to": "sales@A", "amount": 50, "from_hold": hold, "reference": "bill" });
    let first = expect(&bank, "approved", "transfers", charge.clone()).await;
    assert_eq!(expect(&bank, "paid_before", "transfers", charge).await["paid_before"], first["id"]);
    ends(&bank, 0, "close new@B").await;
    bank.settled().await;
    assert_eq!(refusal(&bank, "transfer A old@A 1").await["code"], "closed");
}

#[tokio::test]
async fn c11_the_new_card_shows_the_old_ones_debt_and_cannot_spend_what_it_owes() {
    let bank = bank().await;
    ends(&bank, 0, "open blank@A --wait settled").await;
    set_line(&bank, false).await;
    ends(&bank, 0, "transfer old@A sales@C 12 --at C --alone").await;
    ends(&bank, 0, "transfer old@A sales@A 50 --wait settled").await;
    set_line(&bank, true).await;
    bank.settled().await;
    ends(&bank, 0, "replace old@A blank@A").await;
    assert_eq!(figures(&bank, "blank@A").await, json!([0, 0, 12, 0]));

    let visit = |price: u64| {
        let rows = json!([{ "from": "A", "to": "blank@A", "amount": 30 }, { "from": "blank@A", "to": "sales@A", "amount": price }]);
        json!({ "reference": format!("visit {price}"), "together": true, "transfers": rows })
    };
    let http = Http::of(&bank, "C").await;
    for (price, outcome) in [(19, "refused"), (18, "approved")] {
        let (_, answer) = http.post("/v1/batches", &visit(price)).await;
        assert_eq!(answer["outcomes"][1]["outcome"], outcome, "{answer}");
    }
    until_totals(&bank, &[("blank@A", 0), ("old@A", 0), ("float@C", 30)]).await;
}

#[tokio::test]
async fn c11_filling_either_card_counts_the_money_of_both() {
    let bank = bank().await;
    ends(&bank, 0, "hold old@A sales@A 20 --wait settled").await;
    ends(&bank, 0, "replace old@A new@B").await;
    for (card, paid) in [("old@A", 10), ("old@A", 0), ("new@B", 0)] {
        assert_eq!(ends(&bank, 0, &format!("transfer A {card} --fill-to 60")).await["amount"], paid, "{card}");
    }
}

#[tokio::test]
async fn c14_sales_are_refunded_past_a_closed_card_and_loads_out_of_the_card_that_is_named() {
    let bank = bank().await;
    let load = ends(&bank, 0, "transfer A old@A 40 --reference load --wait settled").await["id"].take();
    ends(&bank, 0, "transfer old@A sales@A 30 --reference order --wait settled").await;
    ends(&bank, 0, "replace old@A new@B").await;

    let refused = expect(&bank, "replaced", "refunds", json!({ "of": "load", "reference": "void" })).await;
    assert_eq!(refused["reason"]["account"], "new@B");
    assert!(!refused["reason"]["message"].as_str().unwrap().contains("new@B"), "{refused}");
    for (from, amount, code) in
        [("bob@A", 1, "unknown_payment"), ("new@B", 36, "approved"), ("new@B", 5, "refund_too_large")]
    {
        let refund = json!({ "from": from, "to": "A", "amount": amount, "refund_of": load, "reference": code });
        expect(&bank, code, "transfers", refund).await;
    }

    ends(&bank, 0, "close old@A").await;
    assert_eq!(refusal(&bank, "transfer A old@A 1").await["code"], "closed");
    expect(&bank, "approved", "refunds", json!({ "of": "order", "from": "new@B", "reference": "return" })).await;
    until_totals(&bank, &[("new@B", 54)]).await;
    ends(&bank, 0, "verify").await;
}

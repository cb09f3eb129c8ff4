//! Tests that what a till is told about an order stays true: retries of a waiting order, giving up, and voids.

use futures_util::future::join;
use serde_json::{Value, json};

use crate::common::bank::{Bank, NAMES, Stores};
use crate::common::commands::ends;
use crate::common::process::PATIENCE;
use crate::common::proxy::Way;
use crate::http::requests::{Http, Response, bank};
use crate::shops::tills::{assert_has, payment, with_header};

fn with(mut body: Value, field: &str, value: impl Into<Value>) -> Value {
    body[field] = value.into();
    body
}

/// Starts a bank whose node A is offline, so that a payment of more than the 10 on `card@A` waits there.
async fn offline_bank() -> (Bank, Http) {
    let bank = bank(1_000, &["A"]).await;
    ends(&bank, 0, "transfer A card@A 10 --open --reference sold --wait settled").await;
    bank.set_around("A", Way::Cut);
    let http = Http::of(&bank, "A").await;
    (bank, http)
}

/// Sends an order with an id, runs `meanwhile` once it waits in the ledger, and returns its response.
async fn while_waiting(http: &Http, order: &Value, meanwhile: impl Future<Output = ()>) -> Response {
    let lookup = format!("/v1/transfers/{}?from=card@A&at=A", order["id"].as_str().unwrap());
    let others = async {
        let is_waiting = async { while http.get(&lookup).await.1["reason"]["code"] != "pending" {} };
        tokio::time::timeout(PATIENCE, is_waiting).await.unwrap();
        meanwhile.await;
    };
    join(http.post("/v1/transfers?within_ms=50000", order), others).await.0
}

#[tokio::test]
async fn nobody_hears_a_refusal_while_an_earlier_attempt_can_still_pay() {
    let (bank, http) = offline_bank().await;
    let order = payment("card@A", "A", 30, "17");
    let first = with(order.clone(), "id", bank.client().new_id().to_string());

    let retries = async {
        for (path, body) in [
            ("transfers?", order.clone()),
            ("transfers?give_up=true&", order.clone()),
            ("batches?", json!({ "transfers": [order] })),
            ("refunds?", json!({ "of": "17", "from": "card@A", "reference": "18" })),
        ] {
            let answer = http.post(&format!("/v1/{path}within_ms=500"), &body).await;
            assert_has(&answer, 504, &json!({ "outcome": "unknown", "error/code": "timed_out", "id": null }));
        }
        ends(&bank, 4, "transfer card@A A 30 --reference 17 --deadline 3s").await;

        ends(&bank, 0, "transfer A card@A 90").await;
        bank.set_around("A", Way::Open);
    };
    assert_has(&while_waiting(&http, &first, retries).await, 200, &json!({ "amount": 30 }));
    assert_eq!(ends(&bank, 0, "balance card@A").await["total"], 70);
}

#[tokio::test]
async fn giving_up_ends_a_waiting_order_and_leaves_its_reference_free() {
    let (bank, http) = offline_bank().await;
    let order = payment("card@A", "A", 30, "17");
    let first = with(order.clone(), "id", bank.client().new_id().to_string());
    let too_late = json!({ "outcome": "refused", "reason/code": "too_late" });

    let give_up = async || http.post("/v1/transfers?give_up=true", &with(first.clone(), "note", "other")).await;
    let ended = while_waiting(&http, &first, async { assert_has(&give_up().await, 409, &too_late) }).await;
    assert_has(&ended, 409, &too_late);

    ends(&bank, 0, "transfer A card@A 90").await;
    assert_has(&http.post("/v1/transfers", &first).await, 409, &too_late);

    // The first id stays refused, but giving up must report that another one has paid the order.
    let paid = http.post("/v1/transfers", &order).await;
    assert_has(&paid, 200, &json!({ "paid_before": null }));
    assert_has(&give_up().await, 200, &json!({ "id": paid.1["id"], "kept": 30 }));
}

#[tokio::test]
async fn giving_up_never_executes_an_order_and_returns_one_that_was_executed() {
    let bank = bank(1_000, &["A"]).await;
    let till = with_header(&bank, "A", "Paxbank-Till: A").await;
    let hold = till.post("/v1/holds", &payment("A", "B", 5, "held")).await.1;
    let charge = format!("holds/{}/charge", hold["id"].as_str().unwrap());
    let rows = json!([{ "from": "A", "to": "B", "amount": 1 }, { "from": "A", "to": "C", "amount": 2 }]);

    for (path, body) in [
        ("transfers", with(payment("A", "card", 50, "sold"), "open", true)),
        ("transfers", payment(json!(["card", "A"]), "B", 5, "list")),
        ("transfers", with(payment("B", "A", 5, "at the home"), "alone", false)),
        ("holds", payment("card", "A", 5, "hold")),
        (charge.as_str(), json!({ "amount": 3, "reference": "charge" })),
        ("refunds", json!({ "of": "sold", "from": "A", "amount": 5, "reference": "refund" })),
        ("batches", json!({ "transfers": rows, "reference": "batch" })),
        ("batches", json!({ "transfers": rows, "reference": "group", "together": true })),
    ] {
        let send = async |query: &str| {
            let (_, answer) = till.post(&format!("/v1/{path}?{query}"), &body).await;
            answer.pointer("/outcomes/0").unwrap_or(&answer).clone()
        };
        let height = bank.settled().await;
        assert_eq!(send("give_up=true").await["reason"]["code"], "too_late", "{body}");
        assert_eq!(bank.settled().await, height, "{body}");

        let made = send("").await;
        assert_eq!(made["outcome"], "approved", "{made}");
        assert_eq!(send("give_up=true").await["paid_before"], made["id"], "{body}");
    }

    assert_eq!(till.post("/v1/transfers?give_up=true", &rows[0]).await.0, 400);
    assert_eq!(till.post("/v1/batches?give_up=true", &json!({ "transfers": rows })).await.0, 400);
    ends(&bank, 2, "transfer A B 1 --give-up").await;

    // This order was paid with another amount, so a refusal would mislead.
    let mistyped = till.post("/v1/transfers?give_up=true", &payment("A", "card", 51, "sold")).await;
    assert_has(&mistyped, 400, &json!({ "outcome": null, "error/code": "conflict" }));
}

#[tokio::test]
async fn q3_a_void_that_names_its_payer_refunds_nobody_else() {
    let bank = bank(1_000, &["A"]).await;
    let till = with_header(&bank, "A", "Paxbank-Till: A").await;
    for (card, price, status) in [("ann", 3, 200), ("bob", 80, 200), ("eve", 101, 409)] {
        ends(&bank, 0, &format!("transfer A {card}@A 100 --open")).await;
        assert_eq!(till.post("/v1/transfers", &payment(card, "A", price, "17")).await.0, status);
    }
    let void = |payer: &str| json!({ "of": "17", "from": payer, "reference": format!("void {payer}") });

    assert_has(&till.post("/v1/refunds", &void("eve")).await, 409, &json!({ "reason/code": "unknown_payment" }));
    let first = till.post("/v1/refunds", &void("ann")).await;
    assert_has(&first, 200, &json!({ "to": "ann@A", "amount": 3, "other_payments": null }));
    let again = till.post("/v1/batches", &json!({ "transfers": [void("ann")] })).await;
    assert_has(&again, 200, &json!({ "outcomes/0/paid_before": first.1["id"] }));

    let second = ends(&bank, 1, "refund 17 --from ann --reference 19 --till A").await;
    assert_eq!(second["reason"]["code"], "refund_too_large");
    assert_eq!(ends(&bank, 0, "balance bob@A").await["total"], 20);
}

#[tokio::test]
async fn the_late_copy_of_a_refund_that_found_no_sale_pays_nothing() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let void = json!({ "of": "17", "from": "A", "reference": "18", "id": bank.client().new_id() });
    assert_has(&http.post("/v1/refunds", &void).await, 409, &json!({ "reason/code": "unknown_payment" }));

    ends(&bank, 0, "transfer A B 5 --reference 17 --wait settled").await;
    assert_has(&http.post("/v1/refunds", &void).await, 409, &json!({ "outcome": "refused" }));
    assert_has(&http.post("/v1/refunds", &with(void, "id", Value::Null)).await, 200, &json!({ "paid_before": null }));
}

#[tokio::test]
async fn a_repeated_freeze_reports_that_a_card_sold_offline_is_open_again() {
    let (bank, _) = offline_bank().await;
    ends(&bank, 0, "transfer A card2 10 --open --till A").await;
    let freeze = "freeze card2 --reference lost --till A --wait local";
    ends(&bank, 0, freeze).await;
    ends(&bank, 0, "reopen card2 --till A --wait local").await;

    assert_eq!(ends(&bank, 0, freeze).await["state"], "open");
}

#[tokio::test]
async fn the_log_follows_an_order_by_its_reference_and_trace_but_omits_its_note() {
    const TRACE: &str = "00f92f3577b34da6a3ce929d0e0e1234";
    let mut bank = Bank::prepared(Stores::Redb, 100).await;
    bank.level = "info,paxos_banking=debug";
    for name in NAMES {
        bank.run_with(name, &[bank.arguments(name), vec!["--http-listen=127.0.0.1:0".to_owned()]].concat()).await;
    }
    bank.all_ready().await;

    let http = with_header(&bank, "A", &format!("traceparent: 00-{TRACE}-1122334455667788-01")).await;
    let (_, refused) = http.post("/v1/transfers", &with(payment("B", "A", 101, "R-7"), "note", "confidential")).await;

    let node = &bank.nodes["A"];
    let sent = node.logged("sending to the deciding site").await;
    let ended = node.logged("the order has ended").await;
    let spans = json!([
        { "name": "request", "trace_id": TRACE },
        { "name": "order", "id": refused["id"], "reference": "R-7" },
    ]);
    assert_eq!([&sent["site"], &sent["spans"]], [&json!("B"), &spans]);
    assert_eq!([&ended["code"], &ended["spans"]], [&json!("insufficient_funds"), &spans]);
    assert!(bank.nodes.values().all(|node| !node.log().contains("confidential")));
}

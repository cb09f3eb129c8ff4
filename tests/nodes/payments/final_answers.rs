//! Tests that what a till is told about an order stays true: retries of a waiting order, giving up, and voids.

use futures_util::future::{join, join_all};
use paxos_banking::ledger::Wait;
use paxos_banking::types::{Amount, TransferId};
use paxos_banking::wire::client::{CallBody, CallLeg, Transfer};
use paxos_banking::wire::wall_clock_ms;
use serde_json::{Value, json};

use crate::common::bank::{Bank, NAMES, Stores, account};
use crate::common::commands::{ends, run_json};
use crate::common::process::PATIENCE;
use crate::common::proxy::Way;
use crate::common::raw_client;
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
async fn a_refusal_ends_the_waiting_attempts_of_its_order_and_no_other_request() {
    let (bank, http) = offline_bank().await;
    ends(&bank, 0, "transfer B card@B 10 --open").await;
    let order = |amount| payment("card@A", "A", amount, "17");
    let id = bank.client().new_id();
    let first = with(order(30), "id", id.to_string());

    // The card could pay each of these requests at once.
    let other = |reference| payment("card@A", "A", 1, reference);
    let requests = [
        ("transfers?", order(2)),
        ("batches?", json!({ "transfers": [other("18"), order(2)] })),
        ("batches?", json!({ "transfers": [other("19"), order(2)], "together": true })),
        ("holds?wait=local&", order(3)),
        ("transfers?", payment("card@B", "B", 4, "17")),
    ];
    let send = async |(path, body): &(&str, Value)| http.post(&format!("/v1/{path}within_ms=50000"), body).await;
    let refuse_first = async {
        // This attempt times out behind the others, which the server has read by then.
        assert_eq!(http.post("/v1/transfers?within_ms=3000", &order(30)).await.0, 504);
        ends(&bank, 0, &format!("cancel {id} card@A --at A")).await;
    };

    let mut answers = Vec::new();
    let others = async { answers = join(join_all(requests.iter().map(send)), refuse_first).await.0 };
    assert_has(&while_waiting(&http, &first, others).await, 409, &json!({ "reason/code": "cancelled" }));
    assert_has(&answers[0], 409, &json!({ "reason/code": "too_late" }));
    assert_has(&answers[1], 200, &json!({ "outcomes/0/outcome": "approved", "outcomes/1/reason/code": "too_late" }));
    assert_has(&answers[2], 409, &json!({ "outcomes/0/outcome": "refused", "outcomes/1/outcome": "refused" }));
    assert_has(&answers[3], 200, &json!({ "hold": 3 }));
    assert_has(&answers[4], 200, &json!({ "amount": 4 }));

    let new_try = http.post("/v1/transfers", &order(2)).await;
    assert_has(&new_try, 200, &json!({ "paid_before": null, "balance": 7 }));
}

#[tokio::test]
async fn giving_up_ends_a_refund_that_waits_for_its_sale_to_be_settled() {
    let bank = bank(100, &[]).await;
    ends(&bank, 0, "transfer A C 1 --reference first --wait settled").await;
    bank.settled().await;
    bank.set_around("B", Way::Cut);
    let sale = ends(&bank, 0, "transfer A B 40 --reference 17").await["id"].as_str().unwrap().to_owned();

    let id = bank.client().new_id();
    let mut refund = CallLeg::new(vec![Transfer(id, account("B"), account("A"), Amount::new(40))]);
    refund.details.refund_of = sale.parse().ok();
    refund.details.reference = Some("18".into());
    let (wait, legs) = (Wait::Local, vec![refund]);
    let call =
        CallBody::Order { wait, within_ms: 60_000, until_ms: u64::MAX - 2, legs, together: false, balance: false };
    let mut clerk = raw_client::Client::greeted(bank.client_address("B")).await;
    let tag = clerk.send(call).await;
    // The node reads the calls of a connection in their order.
    clerk.status().await;

    ends(&bank, 1, &format!("transfer B A 40 --for {sale} --reference 18 --give-up")).await;
    bank.set_around("B", Way::Open);
    assert_eq!(clerk.reply().await.unwrap().tag, tag);
    assert_eq!(run_json(&bank, &format!("outcome {id} B")).await.1["reason"]["code"], "too_late");
    bank.settled().await;
    assert_eq!(ends(&bank, 0, "balance B --read fresh").await["total"], 140);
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
    let void = |reference: &str| json!({ "of": "17", "from": "A", "amount": 1, "reference": reference });
    let with_id = |reference| with(void(reference), "id", bank.client().new_id().to_string());
    let key = || Some(format!("Idempotency-Key: {}", bank.client().new_id()));
    let requests = [
        ("/v1/refunds", with_id("18"), None),
        ("/v1/refunds", void("19"), key()),
        ("/v1/batches", json!({ "transfers": [with_id("20")] }), None),
        ("/v1/batches", json!({ "transfers": [void("21")] }), key()),
    ];
    let assert_all_refused = async |code: &str| {
        for (path, body, key) in &requests {
            let (_, answer) = http.post_with(path, body, key.as_deref().as_slice()).await;
            assert_eq!(answer.pointer("/outcomes/0").unwrap_or(&answer)["reason"]["code"], code, "{body} {key:?}");
        }
    };
    assert_all_refused("unknown_payment").await;

    ends(&bank, 0, "transfer A B 5 --reference 17 --wait settled").await;
    assert_all_refused("too_late").await;
    assert_has(&http.post("/v1/refunds", &void("18")).await, 200, &json!({ "paid_before": null }));
}

#[tokio::test]
async fn a_response_has_the_time_for_ids_and_marks_an_id_from_the_future() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;

    let before_ms = wall_clock_ms();
    let only_header = ["--output", "/dev/null", "--write-out", "%header{paxbank-time}"];
    let header = http.curl("/v1/accounts/nobody@A", &only_header).output().await.unwrap().stdout;
    let site_ms: u64 = String::from_utf8(header).unwrap().parse().unwrap();
    assert!((before_ms..=wall_clock_ms()).contains(&site_ms), "{site_ms}");

    let ahead = TransferId::from_parts(site_ms + 600_000, 7);
    let order = with(payment("A", "B", 5, "17"), "id", ahead.to_string());
    for path in ["/v1/transfers", "/v1/transfers?give_up=true", "/v1/holds"] {
        let answer = http.post(path, &order).await;
        assert_has(&answer, 503, &json!({ "error/code": "not_ready", "error/id_ahead": true }));
        assert!(answer.1.to_string().contains(&format!("{ahead} is more than a minute ahead")), "{answer:?}");
    }
    let batch = http.post("/v1/batches", &json!({ "transfers": [order] })).await;
    assert_has(&batch, 200, &json!({ "outcomes/0/outcome": "not_sent", "outcomes/0/reason/id_ahead": true }));
}

#[tokio::test]
async fn a_charge_of_0_releases_its_hold_and_no_other_amount_can_be_0() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    ends(&bank, 0, "transfer A promo@A 5 --open").await;

    for (reference, is_batch) in [("17", false), ("18", true)] {
        let hold = http.post("/v1/holds", &payment(json!(["promo@A", "A"]), "B", 20, reference)).await.1;
        let charge = json!({ "amount": 0, "reference": reference });
        let (path, body) = match is_batch {
            true => ("/v1/batches".to_owned(), json!({ "transfers": [with(charge, "from_hold", hold["id"].clone())] })),
            false => (format!("/v1/holds/{}/charge", hold["id"].as_str().unwrap()), charge),
        };
        for _ in ["first", "retry"] {
            let (status, answer) = http.post(&path, &body).await;
            let outcome = answer.pointer("/outcomes/0").unwrap_or(&answer).clone();
            assert_has(&(status, outcome), 200, &json!({ "outcome": "approved", "amount": 0 }));
        }
        assert_has(&http.get("/v1/accounts/B/holds").await, 200, &json!({ "holds": [] }));
    }

    for path in ["/v1/transfers", "/v1/holds"] {
        assert_eq!(http.post(path, &payment("A", "B", 0, "19")).await.0, 400);
    }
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

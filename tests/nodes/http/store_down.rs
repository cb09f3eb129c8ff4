//! Tests of what a till is told while its node's store is down.

use serde_json::{Value, json};

use crate::common::bank::{Bank, NAMES};
use crate::http::requests::{Http, transfer};

/// Returns a bank whose node A uses Redis, and has made the sale `paid`.
async fn bank_on_redis() -> (Bank, Http) {
    let mut bank = Bank::prepared_on(&["A"], 100).await;
    for name in NAMES {
        let arguments = [bank.arguments(name), ["--http-listen", "127.0.0.1:0"].map(str::to_owned).to_vec()].concat();
        bank.run_with(name, &arguments).await;
    }
    bank.all_ready().await;

    let http = Http::of(&bank, "A").await;
    assert_eq!(at_till(&http, "transfers", &sale("A", "paid")).await.0, 200);
    bank.settled().await;
    (bank, http)
}

fn sale(from: &str, reference: &str) -> Value {
    json!({"from": from, "to": "C", "amount": 10, "reference": reference})
}

async fn at_till(http: &Http, route: &str, body: &Value) -> (u16, Value) {
    http.post_with(&format!("/v1/{route}"), body, &["Paxbank-Till: A"]).await
}

async fn payments_with(http: &Http, reference: &str) -> usize {
    http.get(&format!("/v1/transfers?reference={reference}")).await.1["payments"].as_array().unwrap().len()
}

#[tokio::test]
async fn r10_a_node_that_knows_that_its_store_is_down_accepts_no_order() {
    let (bank, http) = bank_on_redis().await;
    bank.redis["A"].kill();
    http.until_state("cannot_write").await;
    let (status, retry) = at_till(&http, "transfers", &sale("A", "paid")).await;
    assert_eq!(status, 200, "a retry needs no write: {retry}");

    // The other sites continue, so that A also has votes and blocks that it cannot write.
    assert_eq!(http.post("/v1/transfers?wait=settled", &transfer("B", "C", 1)).await.0, 200);
    for (route, body) in [
        ("transfers", sale("A", "new")),
        ("transfers", sale("B", "new")),
        ("transfers", transfer("A", "C", 10)),
        ("transfers", json!({"from": "A", "to": "card", "amount": 10, "reference": "new", "open": true})),
        ("transfers?give_up=true", sale("A", "new")),
        ("holds", sale("A", "new")),
    ] {
        // A request that waits for its deadline ends with another code.
        let (status, answer) = at_till(&http, route, &body).await;
        assert_eq!((status, &answer["error"]["code"]), (503, &json!("store")), "{body}: {answer}");
    }

    bank.redis["A"].restart();
    http.until_state("ready").await;
    bank.settled().await;
    assert_eq!(payments_with(&http, "new").await, 0);
    assert_eq!(http.get("/v1/accounts/A").await.1["available"], 90);
    assert_eq!(at_till(&http, "transfers", &sale("A", "new")).await.0, 200);
}

#[tokio::test]
async fn r10_a_sale_whose_write_has_failed_stays_unknown_until_the_store_is_back() {
    let (bank, http) = bank_on_redis().await;
    // Only a write shows that Redis is full, so the node approves the first attempt in its memory.
    bank.redis["A"].cli(&["CONFIG", "SET", "maxmemory", "1"]);
    for route in ["transfers?within_ms=3000", "transfers?within_ms=500"] {
        let (status, answer) = at_till(&http, route, &sale("A", "in-doubt")).await;
        assert_eq!(status, 504, "{answer}");
        assert!(!answer.to_string().contains("not accepted"), "{answer}");
    }

    bank.redis["A"].cli(&["CONFIG", "SET", "maxmemory", "0"]);
    http.until_state("ready").await;
    let (status, answer) = at_till(&http, "transfers", &sale("A", "in-doubt")).await;
    assert!(status == 200 && answer["paid_before"].is_string(), "{answer}");
    assert_eq!(payments_with(&http, "in-doubt").await, 1);
}

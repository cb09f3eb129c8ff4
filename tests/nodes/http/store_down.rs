//! Tests of what a till is told while its node's store is down.

use futures_util::future::join;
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

/// Sends a sale of A with this key to C, whose own site balance it names.
async fn routed_sale(http: &Http, key: &str, amount: u64, within_ms: u64) -> (u16, Value) {
    let sale = json!({"from": "A", "to": "C", "amount": amount, "at": "C"});
    http.post_with(&format!("/v1/transfers?within_ms={within_ms}"), &sale, &[&format!("Idempotency-Key: {key}")]).await
}

/// Returns a bank in which each site has 30 of the account A, with the servers of A and C.
async fn bank_with_site_balances() -> (Bank, Http, Http) {
    let (bank, at_home) = bank_on_redis().await;
    let spending = json!({"from": "A", "to": "C", "amount": 60, "reference": "spending"});
    assert_eq!(at_home.post("/v1/transfers", &spending).await.0, 200);
    for site in ["B", "C"] {
        let funding = json!({"from": site, "to": "A", "to_at": site, "amount": 30, "reference": "funding"});
        assert_eq!(at_home.post("/v1/transfers?wait=settled", &funding).await.0, 200);
    }
    bank.settled().await;

    let elsewhere = Http::of(&bank, "C").await;
    (bank, at_home, elsewhere)
}

#[tokio::test]
async fn s10_no_site_stands_in_for_a_home_that_may_still_write_an_earlier_attempt() {
    let (bank, at_home, http) = bank_with_site_balances().await;
    bank.redis["A"].cli(&["CONFIG", "SET", "maxmemory", "1"]);
    let (status, first) = routed_sale(&http, "in-doubt", 1, 2_000).await;
    assert_eq!(status, 504, "{first}");
    at_home.until_state("cannot_write").await;

    let (status, retry) = routed_sale(&http, "in-doubt", 1, 2_000).await;
    assert_eq!((status, &retry["next_step"]), (504, &json!("repeat")), "{retry}");
    let (status, other) = routed_sale(&http, "new", 1, 10_000).await;
    assert_eq!((status, &other["origin"]), (200, &json!("B")), "{other}");

    bank.redis["A"].cli(&["CONFIG", "SET", "maxmemory", "0"]);
    at_home.until_state("ready").await;
    assert_eq!(routed_sale(&http, "in-doubt", 1, 10_000).await.1["origin"], "A");
    bank.settled().await;
    assert_eq!(payments_with(&http, "in-doubt").await, 1);
}

#[tokio::test]
async fn s10_no_site_stands_in_for_a_home_at_which_an_earlier_attempt_waits_for_funds() {
    let (bank, at_home, http) = bank_with_site_balances().await;
    // A has 30, and cannot settle the funds that it fetches.
    bank.redis["A"].cli(&["CONFIG", "SET", "maxmemory", "1"]);
    let retry = async {
        at_home.until_state("cannot_write").await;
        // Another server does not queue the retry behind the first attempt.
        let retry = routed_sale(&Http::of(&bank, "B").await, "waits", 31, 3_000).await;
        bank.redis["A"].cli(&["CONFIG", "SET", "maxmemory", "0"]);
        retry
    };

    let (first, retry) = join(routed_sale(&http, "waits", 31, 30_000), retry).await;
    assert_eq!((retry.0, &retry.1["next_step"]), (504, &json!("repeat")), "{retry:?}");
    assert_eq!((first.0, &first.1["origin"]), (200, &json!("A")), "{first:?}");
    bank.settled().await;
    assert_eq!(payments_with(&http, "waits").await, 1);
}

//! Tests of HTTP requests that make or search payments. No payment is made twice, has a wrong amount, or is missing in
//! a search.

use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;
use tokio::time::Instant;

use crate::common::process::PATIENCE;
use crate::common::proxy::Way;
use crate::http::requests::{Http, bank, new_transfer, transfer};

#[tokio::test]
async fn an_idempotency_key_that_differs_from_the_id_is_refused() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let [key, second, third] = [(); 3].map(|()| bank.client().new_id().to_string());
    let header = format!("Idempotency-Key: {key}");
    let with_id = |id: &str| json!({ "from": "A", "to": "B", "amount": 5, "id": id });
    for (id, expected) in [(&key, 200), (&second, 409), (&key, 200), (&third, 409)] {
        let (status, reply) = http.post_with("/v1/transfers", &with_id(id), &[&header]).await;
        assert_eq!(status, expected, "{reply}");
        assert!(expected == 200 || reply["reason"]["code"] == "key", "{reply}");
    }
    for ids in [[&second, &third], [&third, &second]] {
        let list = json!({ "transfers": ids.map(|id| with_id(id)) });
        let (_, reply) = http.post_with("/v1/batches", &list, &[&header]).await;
        assert!(reply["outcomes"].as_array().unwrap().iter().all(|one| one["reason"]["code"] == "key"), "{reply}");
    }
    assert_eq!(http.get("/v1/accounts/A").await.1["spendable"], 95);
}

#[tokio::test]
async fn a_refusal_blames_only_what_was_sent_and_no_healthy_node() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let at_site = json!({ "from": "A", "to": "C", "amount": 1, "at": "B", "from_hold": bank.client().new_id() });
    let key = "Idempotency-Key: 919108f7-52d1-4320-9bac-f847db4148a8";
    let (status, reply) = http.post_with("/v1/transfers", &at_site, &[key]).await;
    assert_eq!((status, &reply["reason"]["code"]), (409, &json!("not_held")), "{reply}");
    let (_, paid) = http.post("/v1/transfers?wait=settled", &transfer("B", "A", 5)).await;
    let refund = json!({ "from": "A", "to": "B", "amount": 6, "refund_of": paid["id"] });
    let (_, reply) = http.post("/v1/transfers", &refund).await;
    assert_eq!((&reply["reason"]["code"], &reply["reason"]["not_heard"]), (&json!("refund_too_large"), &json!([])));
}

#[tokio::test]
async fn an_id_that_is_centuries_ahead_is_no_failure_of_the_server() {
    let bank = bank(100, &["A"]).await;
    let (http, id) = (Http::of(&bank, "A").await, "40000000000000000000000000");
    let group = [json!({ "from": "A", "to": "B", "amount": 1, "id": id })];
    let (status, opened) = http.post("/v1/accounts?within_ms=1000", &json!({ "account": "x@A", "id": id })).await;
    assert_eq!((status, &opened["reason"]["code"]), (409, &json!("clock")), "{opened}");
    let (status, paid) =
        http.post("/v1/batches?within_ms=1000", &json!({ "transfers": group, "together": true })).await;
    assert_eq!((status, &paid["outcomes"][0]["reason"]["code"]), (409, &json!("clock")), "{paid}");
}

#[tokio::test]
async fn an_amount_with_a_fraction_pays_nothing() {
    let bank = bank(1 << 60, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    for (amount, expected) in [
        ("0.9999999999999999", 400),
        ("1.00000000000000000001", 400),
        ("9007199254740993.0", 400),
        ("9007199254740993", 200),
        ("20.0", 200),
    ] {
        let body = format!(r#"{{"from": "A", "to": "B", "amount": {amount}, "reference": "{amount}"}}"#);
        let (status, reply) = http.ask("/v1/transfers", &["--json", &body]).await;
        assert_eq!(status, expected, "{amount}: {reply}");
    }
    let left = (1_u64 << 60) - 9_007_199_254_740_993 - 20;
    assert_eq!(http.get("/v1/accounts/A").await.1["spendable_text"], json!(left.to_string()));
}

#[tokio::test]
async fn an_unsettled_payment_is_found_and_unreachable_nodes_are_named() {
    let bank = bank(100, &["A", "C"]).await;
    let (a, c) = (Http::of(&bank, "A").await, Http::of(&bank, "C").await);
    assert_eq!(a.post("/v1/upgrade", &Value::Null).await.0, 200);
    let find = async |http: &Http| http.get("/v1/transfers?reference=R-7&within_ms=3000").await.1;
    assert_eq!(find(&a).await, json!({ "payments": [], "not_heard": [] }));

    // C is cut off from the other nodes and from `paxbank` commands. HTTP requests still reach it.
    bank.set_around("C", Way::Cut);
    bank.client_way("C").set(Way::Cut);
    let bill = json!({ "from": "C", "to": "A", "amount": 5, "reference": "R-7" });
    let (status, paid) = c.post("/v1/transfers", &bill).await;
    assert_eq!((status, &paid["height"]), (200, &Value::Null), "{paid}");
    let there = find(&c).await;
    assert_eq!((&there["payments"][0]["id"], &there["payments"][0]["height"]), (&paid["id"], &json!(0)), "{there}");
    assert_eq!(find(&a).await, json!({ "payments": [], "not_heard": ["C"] }));
    let (status, reply) = bank.json(&["find", "--reference", "R-7", "--deadline", "3s"]).await;
    assert_eq!((status, &reply["not_heard"]), (4, &json!(["C"])), "{reply}");

    // `paxbank` commands reach C again, but no block contains the payment yet.
    bank.client_way("C").set(Way::Open);
    let (status, reply) = bank.json(&["find", "--reference", "R-7"]).await;
    assert_eq!((status, &reply["payments"][0]["id"], &reply["not_heard"]), (0, &paid["id"], &json!([])), "{reply}");
    assert_eq!(bank.json(&["find", "--reference", "R-8"]).await.0, 1);
    bank.set_around("C", Way::Open);
    bank.all_ready().await;
    let height = bank.settled().await;
    let settled = find(&a).await;
    assert_eq!((settled["payments"].as_array().unwrap().len(), &settled["payments"][0]["height"]), (1, &json!(height)));
}

#[tokio::test]
async fn a_transfer_that_was_sent_and_not_waited_for_is_made() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let mut sent = http.send("POST", "/v1/transfers", &new_transfer("A", "B", 7)).await;
    sent.shutdown().await.unwrap();
    drop(sent);
    let began = Instant::now();
    while http.get("/v1/accounts/A").await.1["spendable"] != 93 {
        assert!(began.elapsed() < PATIENCE, "{}", bank.nodes["A"].log());
    }
}

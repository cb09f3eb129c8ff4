//! Tests that a retry gets the answer of its first attempt, whichever client sends it.

use serde_json::{Value, json};

use crate::common::commands::ends;
use crate::http::requests::{Http, bank, new_id};

const TILL: &[&str] = &["Paxbank-Till: C"];

/// Sends a request that must be approved, and returns its outcome, or that of its first row.
async fn approved(http: &Http, path: &str, body: &Value, headers: &[&str]) -> Value {
    let (status, answer) = http.post_with(path, body, headers).await;
    let outcome = answer.get("outcomes").map_or(&answer, |outcomes| &outcomes[0]);
    assert_eq!((status, &outcome["outcome"]), (200, &json!("approved")), "{path} {body} {headers:?}: {answer}");
    outcome.clone()
}

#[tokio::test]
async fn r15_a_retry_may_credit_the_payee_at_another_site() {
    let bank = bank(1_000, &["C"]).await;
    let http = Http::of(&bank, "C").await;
    for command in ["upgrade", "transfer C cash@C 500 --open", "transfer A card@A 50 --open"] {
        ends(&bank, 0, command).await;
    }
    bank.settled().await;
    let sale = json!({ "from": "card@A", "to": "cash@C", "amount": 20, "reference": "sale" });
    let sale = approved(&http, "/v1/transfers?wait=settled", &sale, TILL).await;

    for (first, retry) in [(TILL, &[][..]), (&[], TILL)] {
        for name in ["reference", "id"] {
            let top_up = || json!({ "from": "cash@C", "to": "card@A", "amount": 5, name: new_id() });
            let mut refund = top_up();
            refund["refund_of"] = sale["id"].clone();
            let group = json!({ "transfers": [top_up(), top_up()], "together": true });

            for (path, body) in [("/v1/transfers", top_up()), ("/v1/transfers", refund), ("/v1/batches", group)] {
                let paid = approved(&http, path, &body, first).await;
                assert_eq!(approved(&http, path, &body, retry).await["seq"], paid["seq"], "{body}");
            }
        }
    }

    let hold = |to| json!({ "from": "cash@C", "to": to, "amount": 5, "reference": "hold" });
    let held = approved(&http, "/v1/holds", &hold("card..A@C"), &[]).await;
    assert_eq!(approved(&http, "/v1/holds", &hold("card@A"), &[]).await["seq"], held["seq"]);

    let moving = |site| json!({ "from": "card@A", "to": "card@A", "to_at": site, "amount": 5, "reference": "move" });
    approved(&http, "/v1/transfers", &moving("C"), &[]).await;
    assert_eq!(http.post("/v1/transfers", &moving("B")).await.1["reason"]["code"], "conflict");

    for name in ["reference", "id"] {
        let top_up = json!({ "from": "cash@C", "to": "card@A", "amount": 5, name: new_id() });
        let paid = approved(&http, "/v1/transfers?wait=settled", &top_up, TILL).await;
        approved(&http, "/v1/refunds", &json!({ "of": paid["id"], "reference": format!("void-{name}") }), TILL).await;
        assert_eq!(approved(&http, "/v1/transfers", &top_up, &[]).await["refunded"], 5, "by {name}");
    }
}

#[tokio::test]
async fn q4_the_retry_of_the_end_of_a_hold_is_recognized_although_another_hold_has_its_id() {
    let bank = bank(1_000, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    ends(&bank, 0, "upgrade").await;

    let named = |name: &str| json!({ "amount": 4, name: new_id() });
    for (route, body) in [
        ("charge", named("reference")),
        ("charge", named("id")),
        ("replace", named("reference")),
        ("replace", named("id")),
        ("release", json!({ "reference": "release" })),
    ] {
        let id = new_id();
        let hold = |payer| json!({ "from": payer, "to": "C", "amount": 9, "id": id });
        let path = format!("/v1/holds/{id}/{route}");
        approved(&http, "/v1/holds", &hold("A"), &[]).await;
        let first = approved(&http, &path, &body, &[]).await;
        approved(&http, "/v1/holds", &hold("B"), &[]).await;
        bank.settled().await;

        let retry = approved(&http, &path, &body, &[]).await;
        assert_eq!([&retry["origin"], &retry["seq"]], [&first["origin"], &first["seq"]], "{route} {body}");
    }
}

//! Tests that a server ends the holds that it remembers exactly like those that it must search for (Q4).
//!
//! A server remembers only holds whose ids it has generated. Each search has an audit line about the hold's id.

use serde_json::{Value, json};

use crate::access::identities::SecuredBank;
use crate::access::rights::bank;
use crate::access::told::http_as;
use crate::common::commands::ends;
use crate::http::requests::{self, Http, Response, new_id};

/// Makes a hold, and returns its id.
async fn hold(http: &Http, body: &Value, headers: &[&str]) -> String {
    let (status, held) = http.post_with("/v1/holds?wait=local", body, headers).await;
    assert_eq!(status, 200, "{body}: {held}");
    held["id"].as_str().unwrap().to_owned()
}

/// Sends a request that ends a hold. `HOLD` stands for the hold's id in the path and the body.
async fn end(http: &Http, hold: &str, (path, body): &(&str, Value), headers: &[&str]) -> Response {
    let body = serde_json::from_str(&body.to_string().replace("HOLD", hold)).unwrap();
    http.post_with(&path.replace("HOLD", hold), &body, headers).await
}

/// Returns the parts of a response that do not depend on ids, on the time or on earlier payments.
fn essence((status, answer): &Response) -> Value {
    let outcome = answer.get("outcomes").map_or(answer, |outcomes| &outcomes[0]);
    let fields = ["outcome", "origin", "from", "to", "amount", "hold", "next_step"].map(|name| &outcome[name]);
    let parts = outcome["parts"].as_array().into_iter().flatten();
    let shares: Vec<_> = parts.map(|part| [&part["from"], &part["amount"]]).collect();
    let is_repeated = outcome["paid_before"].is_string();
    json!([status, outcome["reason"]["code"], outcome["error"]["code"], is_repeated, fields, shares])
}

#[tokio::test]
async fn q4_a_remembered_hold_ends_like_one_that_is_searched() {
    let bank = requests::bank(10_000, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    for command in ["open empty@A", "open promo@A", "upgrade"] {
        ends(&bank, 0, command).await;
    }
    bank.settled().await;

    let holds = [
        json!({ "from": "A", "to": "B", "amount": 9 }),
        json!({ "from": ["empty@A", "promo@A", "A"], "to": "B", "amount": 9 }),
        json!({ "from": ["promo@A", "empty@A"], "to": "B", "amount": 9, "up_to": true }),
    ];
    let hold_ends = [
        ("/v1/holds/HOLD/charge", json!({ "amount": 4, "reference": "end-HOLD" })),
        ("/v1/holds/HOLD/charge", json!({ "amount": 7 })),
        ("/v1/holds/HOLD/charge", json!({ "amount": 10 })),
        ("/v1/holds/HOLD/charge", json!({ "amount": 1, "at": "B" })),
        ("/v1/holds/HOLD/release", json!({ "reference": "end-HOLD" })),
        ("/v1/transfers", json!({ "from_hold": "HOLD" })),
        ("/v1/batches", json!({ "transfers": [{ "from_hold": "HOLD", "amount": 2 }] })),
    ];

    let mut approvals = 0;
    for headers in [&[][..], &["Paxbank-Till: A"]] {
        for (body, hold_end) in holds.iter().flat_map(|body| hold_ends.iter().map(move |end| (body, end))) {
            let mut answers = Vec::new();
            for name in ["reference", "id"] {
                // The promotion has 5 for each hold, whatever the earlier ones have left.
                let refill = json!({ "from": "A", "to": "promo@A", "fill_to": 5 });
                assert_eq!(http.post("/v1/transfers", &refill).await.0, 200);

                let mut body = body.clone();
                body[name] = json!(new_id());
                let id = hold(&http, &body, headers).await;
                // Another site finds a hold only once it has its block.
                if hold_end.1.get("at").is_some() {
                    bank.settled().await;
                }

                let first = end(&http, &id, hold_end, headers).await;
                let again = end(&http, &id, hold_end, headers).await;
                answers.push([first, again].each_ref().map(essence));

                http.post(&format!("/v1/holds/{id}/release"), &json!({})).await;
            }

            assert_eq!(answers[0], answers[1], "{body} {hold_end:?} {headers:?}");
            approvals += usize::from(answers[0][0].to_string().contains("approved"));
        }
    }
    assert!(approvals >= 20, "{approvals}");
}

/// Charges 1 out of a hold. Returns the code of the refusal, and whether node A has searched for the hold.
async fn charge(known: &SecuredBank, http: &Http, hold: &str) -> (Value, bool) {
    let (_, answer) = http.post(&format!("/v1/holds/{hold}/charge"), &json!({ "amount": 1 })).await;

    // This read has a later line in the same log.
    let marker = new_id();
    http.get(&format!("/v1/transfers/{marker}")).await;
    let node = &known.bank.nodes["A"];
    node.line_with(&format!(r#""about":"{marker}""#)).await;

    (answer["reason"]["code"].clone(), node.log().contains(&format!(r#""about":"{hold}""#)))
}

#[tokio::test]
async fn q4_a_hold_is_remembered_only_for_its_caller_and_until_the_rights_change() {
    let known = bank().await;
    let payer = http_as(&known, "payer").await;
    let named = |name: &str, value: Value| json!({ "from": "A", "to": "B", "amount": 2, name: value });

    let own = hold(&payer, &named("reference", json!("R-1")), &[]).await;
    assert_eq!(charge(&known, &payer, &own).await, (Value::Null, false));

    let with_given_id = hold(&payer, &named("id", json!(new_id())), &[]).await;
    assert_eq!(charge(&known, &payer, &with_given_id).await, (Value::Null, true));

    let shared = hold(&payer, &named("reference", json!("R-4")), &[]).await;
    let namesake = json!({ "from": "B", "to": "A", "amount": 2, "id": shared });
    hold(&http_as(&known, "clerk").await, &namesake, &[]).await;
    assert_eq!(charge(&known, &payer, &shared).await, (json!("several"), true));

    // A caller who may read neither account does not learn that the hold exists.
    let hidden = hold(&payer, &named("reference", json!("R-2")), &[]).await;
    assert_eq!(charge(&known, &http_as(&known, "nobody").await, &hidden).await, (json!("not_held"), true));

    let earlier = hold(&payer, &named("reference", json!("R-3")), &[]).await;
    let rights = std::fs::read_to_string(known.file("access.toml")).unwrap();
    known.write_access(&rights.replace("debit = ['A*@A']", "debit = ['C']"));
    known.wait_for_reloads(1).await;
    assert_eq!(charge(&known, &payer, &earlier).await, (json!("not_held"), true));
}

//! Tests that a request is rejected if it could move other money than its caller intends.

use serde_json::{Value, json};

use crate::http::requests::{Http, Response, bank, new_id, transfer};
use crate::shops::tills::{assert_has, payment};

/// Sends exactly this body, without the id that [`Http::post`] would add.
async fn post(http: &Http, path: &str, body: &Value) -> Response {
    http.ask(path, &["--json", &body.to_string()]).await
}

/// Checks that a request is invalid, and returns the message.
async fn rejection(http: &Http, path: &str, body: &Value) -> String {
    let answer = post(http, path, body).await;
    assert_has(&answer, 400, &json!({ "error/code": "usage", "next_step": "final" }));
    answer.1["error"]["message"].as_str().unwrap().to_owned()
}

async fn assert_funds(http: &Http, total: u64, held: u64) {
    assert_has(&http.get("/v1/accounts/A?read=fresh").await, 200, &json!({ "total": total, "held": held }));
}

#[tokio::test]
async fn an_order_that_could_be_executed_twice_needs_a_key() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let (_, sale) = post(&http, "/v1/transfers?wait=settled", &payment("A", "B", 10, "sale")).await;

    for (path, order) in [
        ("/v1/transfers", transfer("A", "B", 1)),
        ("/v1/transfers", payment("A", "B", 1, " ")),
        ("/v1/transfers", json!({ "from": "A", "to": "B", "amount": 1, "reference": null, "id": null })),
        ("/v1/transfers", json!({ "from": "A", "to": "B", "all": true })),
        ("/v1/transfers", json!({ "from": "A", "to": "B", "fill_to": 150 })),
        ("/v1/transfers", json!({ "from": "A", "to": "card@A", "amount": 1, "open": true })),
        ("/v1/transfers", json!({ "from": "A", "to": "B", "amount": 1, "at": "C", "alone": true })),
        ("/v1/transfers", json!({ "from": "B", "to": "A", "amount": 1, "refund_of": sale["id"] })),
        ("/v1/holds", transfer("A", "B", 1)),
        ("/v1/batches", json!({ "transfers": [payment("A", "B", 1, "row"), transfer("A", "B", 1)] })),
        ("/v1/batches", json!({ "transfers": [transfer("A", "B", 1)], "reference": "", "together": true })),
    ] {
        let message = rejection(&http, path, &order).await;
        assert!(message.contains(r#"such as "reference": ""#), "{order}: {message}");
    }

    let at_site = json!({ "from": "A", "to": "B", "amount": 1, "at": "C" });
    let batch = json!({ "transfers": [transfer("A", "B", 1), at_site] });
    for (path, order) in [("/v1/transfers", &at_site), ("/v1/holds", &at_site), ("/v1/batches", &batch)] {
        let message = rejection(&http, path, order).await;
        assert!(message.contains(r#"Add an "id""#) && message.contains(r#""alone": true"#), "{order}: {message}");
    }

    let refund = json!({ "of": "sale", "amount": 1 });
    let batch = json!({ "transfers": [payment("A", "B", 1, "row"), refund] });
    for (path, order) in [("/v1/refunds", &refund), ("/v1/transfers", &refund), ("/v1/batches", &batch)] {
        assert!(rejection(&http, path, order).await.contains("needs its own reference"), "{path}");
    }
    assert_funds(&http, 90, 0).await;
}

#[tokio::test]
async fn any_key_suffices_and_equal_sales_with_different_keys_are_all_paid() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let plain = transfer("A", "B", 1);
    let with_id = || json!({ "from": "A", "to": "B", "amount": 1, "id": new_id() });

    let requests: [(&str, Value, &[&str]); 6] = [
        ("/v1/transfers", payment("A", "B", 1, "first"), &[]),
        ("/v1/transfers", with_id(), &[]),
        ("/v1/transfers", plain.clone(), &["--header", "Idempotency-Key: second"]),
        ("/v1/batches", json!({ "transfers": [with_id(), payment("A", "B", 1, "row")] }), &[]),
        ("/v1/batches", json!({ "transfers": [plain, plain], "reference": "third" }), &[]),
        ("/v1/batches", json!({ "transfers": [plain, plain] }), &["--header", "Idempotency-Key: fourth"]),
    ];
    for (path, body, headers) in requests.iter().chain(&requests) {
        let body = body.to_string();
        assert_eq!(http.ask(path, &[&["--json", body.as_str()], *headers].concat()).await.0, 200, "{body}");
    }
    assert_funds(&http, 91, 0).await;
}

#[tokio::test]
async fn the_end_of_a_hold_needs_no_key_because_its_copy_is_refused() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;

    let ends = [
        ("/v1/holds/HOLD/release", "{}"),
        ("/v1/holds/HOLD/charge", r#"{"amount": 1}"#),
        ("/v1/transfers", r#"{"from_hold": "HOLD", "amount": 1}"#),
        ("/v1/transfers", r#"{"from": "A", "to": "B", "from_hold": "HOLD", "amount": 1}"#),
        ("/v1/batches", r#"{"transfers": [{"from_hold": "HOLD", "amount": 1}], "together": true}"#),
        ("/v1/holds/HOLD/replace", r#"{"amount": 3}"#),
        ("/v1/holds", r#"{"from": "A", "to": "B", "instead_of": "HOLD", "amount": 3}"#),
    ];
    for (path, body) in ends {
        let (_, held) = http.post("/v1/holds", &transfer("A", "B", 10)).await;
        let [path, body] = [path, body].map(|text| text.replace("HOLD", held["id"].as_str().unwrap()));

        assert_eq!(http.ask(&path, &["--json", &body]).await.0, 200, "{path} {body}");
        let (status, copy) = http.ask(&path, &["--json", &body]).await;
        assert!(status == 409 && copy.to_string().contains("not_held"), "{path} {body}: {copy}");
    }
    assert_funds(&http, 96, 6).await;
}

#[tokio::test]
async fn a_null_amount_is_rejected_wherever_an_omitted_one_means_everything() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    for sale in ["sale-1", "sale-2", "sale-3"] {
        assert_eq!(post(&http, "/v1/transfers?wait=settled", &payment("A", "B", 10, sale)).await.0, 200);
    }
    let mut holds = Vec::new();
    for stay in ["stay-1", "stay-2", "stay-3"] {
        holds.push(post(&http, "/v1/holds", &payment("A", "B", 10, stay)).await.1["id"].take());
    }

    let replace = format!("/v1/holds/{}/replace", holds[2].as_str().unwrap());
    let requests = [
        ("/v1/refunds", json!({ "of": "sale-1", "reference": "back-1" })),
        ("/v1/transfers", json!({ "of": "sale-2", "reference": "back-2" })),
        ("/v1/batches", json!({ "of": "sale-3", "reference": "back-3" })),
        ("/v1/transfers", json!({ "from_hold": holds[0] })),
        ("/v1/batches", json!({ "from_hold": holds[1] })),
        (replace.as_str(), json!({})),
    ];
    let body = |path: &str, order: Value| if path == "/v1/batches" { json!({ "transfers": [order] }) } else { order };

    for (path, mut order) in requests.clone() {
        order["amount"] = Value::Null;
        let message = rejection(&http, path, &body(path, order)).await;
        assert!(message.contains("leave the field out"), "{path}: {message}");
    }
    assert_funds(&http, 70, 30).await;

    for (path, order) in requests {
        let (status, answer) = post(&http, path, &body(path, order)).await;
        let outcome = answer.pointer("/outcomes/0").unwrap_or(&answer).clone();
        assert_has(&(status, outcome), 200, &json!({ "outcome": "approved", "amount": 10 }));
    }
    assert_funds(&http, 80, 10).await;
}

#[tokio::test]
async fn a_null_amount_is_valid_beside_all_and_fill_to() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;

    let fill = json!({ "from": "A", "to": "B", "amount": null, "fill_to": 130, "reference": "fill" });
    assert_has(&post(&http, "/v1/transfers", &fill).await, 200, &json!({ "amount": 30 }));
    let all = json!({ "from": "A", "to": "B", "amount": null, "all": true, "reference": "all" });
    assert_has(&post(&http, "/v1/transfers", &all).await, 200, &json!({ "amount": 70 }));
}

#[tokio::test]
async fn a_time_in_seconds_is_rejected_by_every_list() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let lists = "payments payments.csv report report.csv journal turnover accounts/A/entries accounts/A/statement \
                 accounts/A/statement.csv";
    let periods = ["from_ms=1800000000&to_ms=1800000000000", "from_ms=0&to_ms=1800000000"];
    let paths = lists.split(' ').flat_map(|list| periods.map(|period| format!("/v1/{list}?{period}")));

    for path in paths.chain(["/v1/accounts?expires_before_ms=1800000000".to_owned()]) {
        let (status, answer) = http.get(&path).await;
        assert!(status == 400 && answer.to_string().contains("1800000000 is a time in seconds"), "{path}: {answer}");
    }
    assert_eq!(http.get("/v1/payments?from_ms=999999999&to_ms=10000000001").await.0, 200);
}

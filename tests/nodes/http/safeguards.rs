//! Tests that a request is rejected if it could move other money than its caller intends.

use serde_json::{Value, json};

use crate::http::requests::{Http, Response, bank};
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

//! Tests of accounts that are named after a customer's UUID, with commands and over HTTP.

use serde_json::json;

use crate::common::bank::Bank;
use crate::common::commands::{run_json, succeeds};
use crate::http::requests::{self as http, Http};

/// An account with the longest name.
const CUSTOMER: &str = "customers:01563e3a-b5d3-d676-4c61-efb99302bd5b@A";

async fn assert_advice(bank: &Bank, command: &str, advice: &str) {
    let (status, answer) = run_json(bank, command).await;
    assert!(status == 2 && answer.to_string().contains(advice), "{command}: {answer}");
}

async fn assert_http_pages_holds(bank: &Bank) {
    let http = Http::of(bank, "A").await;
    for _ in 0..2 {
        let (status, held) = http.post("/v1/holds?wait=settled", &http::transfer(CUSTOMER, "C", 1)).await;
        assert_eq!(status, 200, "{held}");
    }
    let encode = |text: &str| text.replace(':', "%3A").replace('@', "%40");
    let (_, first) = http.get(&format!("/v1/accounts/{CUSTOMER}/holds?count=1")).await;
    let (account, after) = (encode(CUSTOMER), encode(first["next"].as_str().unwrap()));
    let (status, second) = http.get(&format!("/v1/accounts/{account}/holds?after={after}")).await;
    assert_eq!((status, second["holds"].as_array().map(Vec::len)), (200, Some(1)), "{second}");
}

#[tokio::test]
async fn n1_a_uuid_with_a_prefix_pays_at_every_site_and_survives_a_restart() {
    let mut bank = http::bank(100, &["A"]).await;
    succeeds(&bank, &format!("open {CUSTOMER}")).await;
    succeeds(&bank, &format!("transfer A {CUSTOMER} 60 --wait settled")).await;
    succeeds(&bank, &format!("transfer {CUSTOMER} C 10 --at B --wait settled")).await;
    succeeds(&bank, &format!("supply 305 --at {CUSTOMER}")).await;
    assert_eq!(run_json(&bank, &format!("transfer {CUSTOMER} C 900")).await.0, 1);
    assert_http_pages_holds(&bank).await;
    assert_advice(&bank, &format!("open x{CUSTOMER}"), "47 bytes, 46 are allowed").await;
    for address in ["ann@example.com", "ann@example.com@A"] {
        assert_advice(&bank, &format!("open {address}"), "Use the customer's number").await;
    }

    bank.settled().await;
    let statement = succeeds(&bank, &format!("statement {CUSTOMER}")).await;
    assert_eq!(statement["entries"].as_array().unwrap().len(), 4, "{statement}");
    for name in ["A", "B", "C"] {
        bank.kill(name).await;
        bank.run(name).await;
    }
    bank.all_ready().await;
    assert_eq!(succeeds(&bank, &format!("statement {CUSTOMER}")).await["entries"], statement["entries"]);
    let listed = succeeds(&bank, "accounts customers:").await;
    assert_eq!((&listed["accounts"][0]["account"], &listed["accounts"][0]["total"]), (&json!(CUSTOMER), &json!(55)));
    let file = bank.store_directory("A").join("bank.jsonl").display().to_string();
    succeeds(&bank, &format!("export {file}")).await;
    assert!(std::fs::read_to_string(&file).unwrap().starts_with("{\"format\":18,"));
    succeeds(&bank, &format!("import {file} --compare")).await;
}

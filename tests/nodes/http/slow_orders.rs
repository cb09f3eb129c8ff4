//! Tests of the log lines that explain slow orders.

use std::time::Duration;

use serde_json::{Value, json};

use crate::common::bank::{Bank, NAMES, Stores};
use crate::common::disk::FaultyDisk;
use crate::common::process::Place;
use crate::http::requests::{Http, bank};

const TRACE: &str = "00112233445566778899aabbccddeeff";

fn sale(from: &str, amount: u64, reference: &str) -> Value {
    json!({"from": from, "to": "C", "amount": amount, "reference": reference, "note": "confidential"})
}

/// Waits for the line about this reference, and checks that it lists this cause. A busy machine may add others.
async fn line_of(bank: &Bank, reference: &str, cause: &str) -> Value {
    let line: Value = serde_json::from_str(&bank.nodes["A"].line_with(reference).await).unwrap();
    assert!(line["message"] == "slow order" && line["waited_for"].as_str().unwrap().contains(cause), "{line}");
    line
}

#[tokio::test]
async fn a_batch_on_a_slow_disk_gets_one_line_with_its_trace_and_without_its_notes() {
    let mut bank = Bank::prepared(Stores::Redb, 100).await;
    let disk = FaultyDisk::new();
    bank.places.insert("A", Place { environment: disk.environment(), ..Place::default() });
    for name in NAMES {
        bank.run_with(name, &[bank.arguments(name), vec!["--http-listen=127.0.0.1:0".to_owned()]].concat()).await;
    }
    bank.all_ready().await;
    let http = Http::of(&bank, "A").await;
    assert_eq!(http.post("/v1/transfers?wait=settled", &sale("A", 1, "first")).await.0, 200);

    disk.syncs_in(Duration::from_millis(1_100));
    let batch = json!({"transfers": [sale("A", 1, "row-\"1"), sale("A", 1, "row-2")]});
    let header = format!("traceparent: 00-{TRACE}-1122334455667788-01");
    assert_eq!(http.post_with("/v1/batches", &batch, &[&header]).await.0, 200);
    disk.works();

    let line = line_of(&bank, "row-", "disk").await;
    assert_eq!([&line["reference"], &line["rows"], &line["trace_id"]], [&json!("row-\"1"), &json!(2), &json!(TRACE)]);
    let log = bank.nodes["A"].log();
    assert!(log.matches("row-").count() == 1 && !log.contains("confidential"), "{log}");

    let metrics = http.until_state("ready").await;
    let value = |name| metrics.lines().find_map(|line| line.strip_prefix(name)?.trim().parse::<u64>().ok()).unwrap();
    assert!(value("paxbank_store_sync_seconds_count") > value("paxbank_store_sync_seconds_bucket{le=\"1.0\"}"));
    assert!(value("paxbank_slow_orders_total") > 0);
}

#[tokio::test]
async fn orders_that_wait_for_funds_or_other_sites_say_so() {
    let mut bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    assert_eq!(http.post("/v1/transfers?wait=settled", &sale("A", 1, "first")).await.0, 200);
    bank.kill("B").await;
    bank.kill("C").await;

    let pay = async |query: &str, sale: Value| http.post(&format!("/v1/transfers?{query}"), &sale).await;
    futures_util::future::join4(
        pay("within_ms=3000", sale("A", 500, "too-much")),
        pay("within_ms=3000", sale("B", 1, "decided-by-b")),
        pay("within_ms=6000&wait=settled", sale("A", 1, "no-quorum")),
        bank.paxbank(&["transfer", "A", "C", "500", "--reference=by-socket", "--deadline=6s"]),
    )
    .await;
    line_of(&bank, "too-much", "funds").await;
    line_of(&bank, "decided-by-b", "site B").await;
    line_of(&bank, "no-quorum", "settlement").await;
    line_of(&bank, "by-socket", "funds").await;
}

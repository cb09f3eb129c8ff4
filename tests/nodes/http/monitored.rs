//! Tests of the data for monitors, from nodes that run, but do not serve all of their customers.

use std::process::Stdio;

use paxos_banking::ledger::Wait;
use serde_json::json;
use tokio::time::Instant;

use crate::common::bank::{Bank, NAMES, Stores};
use crate::common::process::PATIENCE;
use crate::common::proxy::Way;
use crate::http::requests::{Http, bank, new_transfer};

impl Http {
    /// Waits until a load balancer and Prometheus both see the node in this state. Returns all metrics.
    pub(super) async fn until_state(&self, state: &str) -> String {
        let began = Instant::now();
        let expected = (if state == "ready" { 200 } else { 503 }, json!(format!("{state}\n")));
        loop {
            let (ready, metrics) = (self.get("/readyz").await, self.get("/metrics").await.1);
            let metrics = metrics.as_str().unwrap_or_default();
            let counts = |line: &&str| line.starts_with("paxbank_state{") && line.ends_with("} 1");
            let states: Vec<_> = metrics.lines().filter(counts).collect();
            if ready == expected && states == [format!("paxbank_state{{state=\"{state}\"}} 1")] {
                return metrics.to_owned();
            }
            assert!(began.elapsed() < PATIENCE, "not {state}: {ready:?} {states:?}");
        }
    }
}

/// Returns the reason that monitors see.
fn reason(metrics: &str) -> Option<&str> {
    metrics.lines().find_map(|line| line.strip_prefix("paxbank_reason{reason=\"")?.strip_suffix("\"} 1"))
}

#[tokio::test]
async fn a_node_that_cannot_use_its_index_is_not_ready_and_says_why() {
    let mut bank = Bank::prepared(Stores::Redb, 100).await;
    let index = bank.store_directory("A").join("A.redb.index");
    std::fs::create_dir_all(&index).unwrap();
    for name in NAMES {
        let arguments = [bank.arguments(name), ["--http-listen", "127.0.0.1:0"].map(str::to_owned).to_vec()].concat();
        bank.run_with(name, &arguments).await;
    }
    bank.all_ready().await;
    let http = Http::of(&bank, "A").await;
    let metrics = http.until_state("no_index").await;
    assert!(reason(&metrics).unwrap().contains("its index cannot be used ("), "{metrics}");
    let (status, checks) = bank.json(&["doctor"]).await;
    assert!(status == 1 && checks.to_string().contains("A.redb.index"), "{checks}");

    std::fs::remove_dir(&index).unwrap();
    http.until_state("ready").await;
    let (status, sale) = bank.json(&["transfer", "A", "B", "1", "--reference", "R-1"]).await;
    assert_eq!((status, bank.json(&["doctor"]).await.0), (0, 0), "{sale}");
}

#[tokio::test]
async fn a_node_whose_redis_is_full_or_away_is_not_ready_and_says_why() {
    let mut bank = Bank::prepared_on(&["A"], 100).await;
    for name in NAMES {
        let arguments = [bank.arguments(name), ["--http-listen", "127.0.0.1:0"].map(str::to_owned).to_vec()].concat();
        bank.run_with(name, &arguments).await;
    }
    bank.all_ready().await;
    let http = Http::of(&bank, "A").await;
    assert_eq!(reason(&http.until_state("ready").await), None);

    bank.redis["A"].cli(&["CONFIG", "SET", "maxmemory", "1"]);
    let payment = new_transfer("A", "B", 1);
    let _waits = http.curl("/v1/transfers", &["--json", &payment]).stdout(Stdio::null()).spawn().unwrap();
    let metrics = http.until_state("cannot_write").await;
    assert!(reason(&metrics).unwrap().starts_with("this node cannot write to its store ("), "{metrics}");
    bank.redis["A"].cli(&["CONFIG", "SET", "maxmemory", "0"]);
    http.until_state("ready").await;

    bank.redis["A"].kill();
    http.until_state("cannot_write").await;
    let text = String::from_utf8(bank.paxbank(&["status"]).await.stdout).unwrap();
    assert!(text.contains("\nA     cannot_write") && text.contains("\nA cannot write to its store: "), "{text}");
    assert!(!text.contains("redis.conf"), "{text}");
    assert_eq!(bank.json(&["status"]).await.1["nodes"]["A"]["state"], "ready");
    bank.redis["A"].restart();
    http.until_state("ready").await;
}

#[tokio::test]
async fn a_node_that_was_drained_and_not_stopped_is_not_ready_and_says_why() {
    let mut bank = bank(100, &["A"]).await;
    let drained = bank.paxbank(&["drain", "A"]).await;
    assert!(drained.status.success(), "{drained:?}");
    let metrics = Http::of(&bank, "A").await.until_state("drained").await;
    assert!(reason(&metrics).unwrap().starts_with("drained: "), "{metrics}");

    bank.kill("A").await;
    let arguments = [bank.arguments("A"), ["--http-listen", "127.0.0.1:0"].map(str::to_owned).to_vec()].concat();
    bank.run_with("A", &arguments).await;
    Http::of(&bank, "A").await.until_state("ready").await;
}

#[tokio::test]
async fn a_restarted_node_has_caught_up_only_with_a_majority_and_stays_so_without_one() {
    let mut bank = bank(100, &[]).await;
    bank.kill("A").await;
    bank.approved(&bank.client(), "B", "C", 1, Wait::Settled).await;
    bank.set_around("A", Way::Cut);
    let arguments = [bank.arguments("A"), ["--http-listen", "127.0.0.1:0"].map(str::to_owned).to_vec()].concat();
    bank.run_with("A", &arguments).await;
    let http = Http::of(&bank, "A").await;
    http.until_state("ready").await;
    assert_eq!(http.get("/readyz/caught-up").await, (503, json!("catching_up\n")));
    let began = Instant::now();
    while let (503, word) = http.get("/readyz/caught-up-or-alone").await {
        assert!(word == "catching_up\n" && began.elapsed() < PATIENCE, "{word}");
    }
    assert_eq!(http.get("/readyz/caught-up-or-alone").await, (200, json!("ready\n")), "it approves payments");
    assert_eq!(http.get("/readyz/caught-up").await.0, 503);

    bank.set_around("A", Way::Open);
    let began = Instant::now();
    while http.get("/readyz/caught-up").await.0 != 200 {
        assert!(began.elapsed() < PATIENCE);
    }
    bank.set_around("A", Way::Cut);
    assert!(bank.until("A", |status| status.peers_up.is_empty()).await.height.0 > 0);
    assert_eq!(http.get("/readyz/caught-up").await, (200, json!("ready\n")));
}

#[tokio::test]
async fn quotes_backslashes_and_line_breaks_in_a_label_are_escaped() {
    let (mut bank, directory) = (Bank::prepared(Stores::Redb, 100).await, tempfile::tempdir().unwrap());
    let mut arguments = bank.arguments("A");
    let store = arguments.iter().position(|argument| argument == "--store").unwrap() + 1;
    arguments[store] = format!("redb:{}/\"a\"\\b\nc", directory.path().display());
    arguments.extend(["--http-listen", "127.0.0.1:0"].map(str::to_owned));
    bank.run_with("A", &arguments).await;
    let metrics = Http::of(&bank, "A").await.get("/metrics").await.1;
    let expected = format!(r#"paxbank_disk_free_bytes{{path="{}/\"a\"\\b\nc"}} "#, directory.path().display());
    assert!(metrics.as_str().unwrap().lines().any(|line| line.starts_with(&expected)), "{metrics}");
}

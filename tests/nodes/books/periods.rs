//! Tests that the books of a period have all approved payments, or else end with status 4.

use std::time::Duration;

use paxos_banking::wire::wall_clock_ms;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::common::bank::{Bank, Stores, node};
use crate::common::commands::{ends, succeeds};
use crate::common::process::PATIENCE;
use crate::common::proxy::Way;

const BOOKS: [&str; 4] = ["report", "journal", "clearing", "payments --group-by till"];
const ALWAYS: &str = "--from 2000-01-01 --to 2099-12-31";

/// Returns the flags of a period that ends with the present second, once that is over.
async fn end_period() -> String {
    let last_second = wall_clock_ms() / 1_000;
    while wall_clock_ms() / 1_000 <= last_second {
        sleep(Duration::from_millis(50)).await;
    }
    let to = jiff::Timestamp::from_second(last_second.cast_signed()).unwrap();
    format!("--from 2000-01-01 --to {to}")
}

/// Checks that all books of a period lack exactly these sites, both in JSON and by the exit status of CSV.
async fn assert_lack(bank: &Bank, period: &str, sites: &[&str]) {
    let (status, not_heard) = if sites.is_empty() { (0, Value::Null) } else { (4, json!(sites)) };
    for book in BOOKS {
        let command = format!("{book} {period}");
        assert_eq!(ends(bank, status, &command).await["incomplete"]["not_heard"], not_heard, "{command}");

        let csv = bank.shell(&format!("paxbank {command} --csv")).await;
        assert!(csv.status.code() == Some(status) && !csv.stdout.is_empty(), "{command}: {csv:?}");
    }
}

#[tokio::test]
async fn v11_an_absent_site_is_missing_only_from_the_periods_that_ended_after_its_last_settlement() {
    let mut bank = Bank::start(Stores::Redb, 1_000).await;
    succeeds(&bank, "transfer C A 1 --wait settled").await;
    let january = end_period().await;
    // A reference raises the format level, so the entry has a time, from which both other nodes learn the mark.
    succeeds(&bank, "transfer C A 2 --reference late --wait settled").await;
    bank.settled().await;

    bank.set_around("C", Way::Cut);
    succeeds(&bank, "transfer C A 4 --at C --alone").await;
    let february = end_period().await;
    bank.kill("C").await;
    assert_lack(&bank, &january, &[]).await;
    assert_lack(&bank, &february, &["C"]).await;

    // The nodes remember this when they restart.
    for name in ["A", "B"] {
        bank.kill(name).await;
        bank.run(name).await;
        bank.ready(name).await;
    }
    bank.until("A", |status| status.peers_up.len() == 1).await;
    assert_lack(&bank, &january, &[]).await;
    assert_lack(&bank, &february, &["C"]).await;

    // Without a quorum, the books are printed at once, however long the deadline is.
    bank.kill("B").await;
    bank.until("A", |status| status.peers_up.is_empty()).await;
    assert_lack(&bank, &format!("{ALWAYS} --deadline 1h"), &["B", "C"]).await;
}

#[tokio::test]
async fn v11_a_site_without_entries_counts_as_settled_after_any_voter_has_collected_its_log() {
    let mut bank = Bank::start(Stores::Redb, 1_000).await;
    let january = end_period().await;
    // Only the node that collects learns of it, and a busy machine can make it miss a site.
    let began = Instant::now();
    while !bank.client().settle(Some(node("A")), PATIENCE).await.unwrap().told.1.is_empty() {
        assert!(began.elapsed() < PATIENCE, "A never hears all sites");
    }

    bank.kill("C").await;
    assert_lack(&bank, &january, &[]).await;
    assert_lack(&bank, ALWAYS, &["C"]).await;
}

#[tokio::test]
async fn a_site_that_hangs_is_missing_before_its_peers_have_noticed() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    bank.settled().await;

    bank.set_around("C", Way::Frozen);
    bank.client_way("C").set(Way::Cut);
    let report = ends(&bank, 4, &format!("report {ALWAYS}")).await;
    assert_eq!(report["incomplete"]["not_heard"], json!(["C"]), "{report}");
}

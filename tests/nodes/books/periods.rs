//! Tests that the books of a period have all approved payments, or else end with status 4.

use std::time::Duration;

use paxos_banking::wire::wall_clock_ms;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::common::bank::{Bank, Stores, node};
use crate::common::commands::{ends, succeeds};
use crate::common::preload::PreloadedLibrary;
use crate::common::process::{PATIENCE, Place};
use crate::common::proxy::Way;
use crate::http::requests::Http;

const BOOKS: [&str; 4] = ["report", "journal", "clearing", "payments --group-by till"];
const QUARTER_MS: u64 = 15 * 60_000;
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
    for list in ["payments", "payments --unsettled", "statement A", "statement A --unsettled"] {
        let csv = bank.shell(&format!("paxbank {list} {period} --csv")).await;
        assert!(csv.status.code() == Some(status) && !csv.stdout.is_empty(), "{list}: {csv:?}");
        assert_eq!(String::from_utf8_lossy(&csv.stderr).contains("missing"), status == 4, "{list}: {csv:?}");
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
    // A node's reading of another clock may be more than a second behind.
    for _ in 0..3 {
        end_period().await;
    }
    // Only the node that collects learns of it, and a busy machine can make it miss a site.
    let began = Instant::now();
    while !bank.client().settle(Some(node("A")), PATIENCE).await.unwrap().told.1.is_empty() {
        assert!(began.elapsed() < PATIENCE, "A never hears all sites");
    }

    bank.kill("C").await;
    assert_lack(&bank, &january, &[]).await;
    assert_lack(&bank, ALWAYS, &["C"]).await;

    // A list without an end is never final, so it only warns.
    for list in ["payments", "statement A"] {
        assert!(bank.shell(&format!("paxbank {list} --from 2000-01-01 --csv")).await.status.success());
    }
}

/// Checks that all routes with a period lack exactly these sites.
async fn assert_routes_lack(http: &Http, to_ms: u64, sites: &[&str]) {
    let period = format!("from_ms={}&to_ms={to_ms}", to_ms - QUARTER_MS);
    let not_heard = if sites.is_empty() { Value::Null } else { json!(sites) };
    for route in ["turnover?", "report?", "payments?", "payments/totals?group_by=till&", "accounts/A/statement?"] {
        let (status, body) = http.get(&format!("/v1/{route}{period}")).await;
        assert_eq!((status, &body["incomplete"]["not_heard"]), (200, &not_heard), "{route}: {body}");
    }
    for route in ["report.csv", "journal", "payments.csv", "accounts/A/statement.csv"] {
        let download = http.curl(&format!("/v1/{route}?{period}"), &["--include"]).output().await.unwrap();
        let text = String::from_utf8(download.stdout).unwrap();
        assert!(text.contains(" 200") && text.contains("paxbank-incomplete") != sites.is_empty(), "{route}: {text}");
    }
}

#[tokio::test]
async fn v11_a_connected_site_is_missing_from_a_period_until_its_own_clock_has_passed_the_end() {
    let clocks = PreloadedLibrary::new();
    clocks.set_clock("C", -40 * 60);
    let mut bank = Bank::prepared(Stores::Redb, 1_000).await;
    bank.places.insert("C", Place { environment: clocks.environment("C"), ..Place::default() });
    for name in ["A", "B", "C"] {
        let arguments = [bank.arguments(name), vec!["--http-listen=127.0.0.1:0".to_owned()]].concat();
        bank.run_with(name, &arguments).await;
    }
    bank.all_ready().await;

    // No site has made an entry, so only a collection shows that their logs are empty.
    let http = Http::of(&bank, "A").await;
    let last_quarter_ms = wall_clock_ms() / QUARTER_MS * QUARTER_MS;
    assert_routes_lack(&http, last_quarter_ms - 4 * QUARTER_MS, &[]).await;
    assert_routes_lack(&http, last_quarter_ms + 4 * QUARTER_MS, &[]).await;

    // The next sale at C would still be dated into these periods.
    assert_routes_lack(&http, last_quarter_ms - QUARTER_MS, &["C"]).await;
    let period = end_period().await;
    for book in ["report", "payments --unsettled --closed C"] {
        assert_eq!(ends(&bank, 4, &format!("{book} {period}")).await["incomplete"]["not_heard"], json!(["C"]));
    }
    let last_second = period.rsplit(' ').next().unwrap();
    for read in [format!("payments {period}"), format!("statement A {period}"), format!("balance A --at {last_second}")]
    {
        assert_eq!(succeeds(&bank, &read).await["incomplete"]["not_heard"], json!(["C"]), "{read}");
    }
    let at_c = Http::of(&bank, "C").await.get(&format!("/v1/report?from_ms=0&to_ms={last_quarter_ms}")).await.1;
    assert!(at_c["incomplete"].is_object(), "{at_c}");

    clocks.set_clock("C", 0);
    assert_lack(&bank, &period, &[]).await;
}

#[tokio::test]
async fn d7_a_voter_that_starts_offline_with_an_old_clock_dates_its_sales_today() {
    let clocks = PreloadedLibrary::new();
    let mut bank = Bank::prepared(Stores::Redb, 1_000).await;
    bank.places.insert("C", Place { environment: clocks.environment("C"), ..Place::default() });
    for name in ["A", "B", "C"] {
        bank.run(name).await;
    }
    bank.all_ready().await;
    succeeds(&bank, "transfer C A 1 --reference early --wait settled").await;
    let has_saved_time = || {
        let mut files = bank.store_directory("C").read_dir().unwrap();
        files.any(|file| file.unwrap().path().extension().is_some_and(|extension| extension == "time"))
    };
    let began = Instant::now();
    while !has_saved_time() {
        assert!(began.elapsed() < PATIENCE, "C never saves the time");
        sleep(Duration::from_millis(50)).await;
    }

    bank.set_around("C", Way::Cut);
    bank.kill("C").await;
    clocks.set_clock("C", -40 * 24 * 3_600);
    bank.run("C").await;
    bank.until("C", |status| status.reason.as_ref().is_some_and(|reason| reason.contains("clock is behind"))).await;
    succeeds(&bank, "transfer C A 2 --reference late --at C --alone --deadline 50s").await;

    bank.set_around("C", Way::Open);
    bank.all_ready().await;
    bank.settled().await;
    let [from, to] = [wall_clock_ms() - 3_600_000, wall_clock_ms() + 3_600_000]
        .map(|ms| jiff::Timestamp::from_second((ms / 1_000).cast_signed()).unwrap());
    let report = succeeds(&bank, &format!("report --from {from} --to {to} --site C")).await;
    assert_eq!(json!([report["lines"][0]["debits"], report["guessed_time"]]), json!([3, ["C"]]), "{report}");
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

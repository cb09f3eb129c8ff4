//! Tests that the answers about ends and refills name what their reader would not expect.

use jiff::{Timestamp, ToSpan as _};
use serde_json::{Value, json};

use super::{run_all, until};
use crate::common::bank::{Bank, Stores};
use crate::common::commands::{ends, succeeds};
use crate::common::proxy::Way;

/// Runs a command that must succeed, and returns what it has printed on stderr.
pub(super) async fn remarks(bank: &Bank, command: &str) -> String {
    let output = bank.shell(&format!("paxbank {command}")).await;
    assert!(output.status.success(), "{command}: {output:?}");
    String::from_utf8(output.stderr).unwrap()
}

/// Runs the command that ends a remark.
async fn follow_advice(bank: &Bank, remarks: &str) {
    let (_, command) = remarks.trim_end().rsplit_once(": paxbank ").unwrap_or_else(|| panic!("{remarks}"));
    self::remarks(bank, command).await;
}

/// Returns the day in UTC that is so many days from now.
pub(super) fn day(days: i64) -> String {
    (Timestamp::now() + (24 * days).hours()).strftime("%F").to_string()
}

#[tokio::test]
async fn f2_a_plan_waits_for_its_named_day_and_a_new_period_names_the_way_to_keep_it() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let balance = async || succeeds(&bank, "balance plan@A --read fresh").await;
    run_all(&bank, &["open plan@A"]).await;
    let monthly = "refill plan@A --to 100 --from A --every month";
    let too_late = ends(&bank, 2, &format!("{monthly} --next {}", day(40))).await;
    assert!(too_late.to_string().contains("at most one period ahead"), "{too_late}");
    let next_day = day(10);
    for _ in 0..2 {
        assert!(remarks(&bank, &format!("{monthly} --next {next_day}")).await.contains(&next_day));
        assert_eq!(balance().await["total"], 0);
    }
    let next_ms = balance().await["refill"]["next_ms"].clone();
    let yearly = format!("refill plan@A --to 1200 --from A --every year --start {}", day(-1));
    let advice = remarks(&bank, &yearly).await;
    assert!(balance().await["refill"]["next_ms"].as_u64() > next_ms.as_u64());
    follow_advice(&bank, &advice).await;
    assert_eq!(balance().await["refill"]["next_ms"], next_ms);
    assert_eq!(balance().await["total"], 0);
}

#[tokio::test]
async fn ends_that_nobody_has_asked_for_are_named_with_the_command_that_removes_them() {
    let mut bank = Bank::prepared(Stores::Redb, 1_000).await;
    for name in ["A", "B"] {
        bank.run(name).await;
    }
    bank.run_with("C", &[bank.arguments("C"), vec!["--advance".into(), "float@C=20".into()]].concat()).await;
    bank.all_ready().await;
    let for_all = "expiry --for '*' --after 1y --zone Asia/Tokyo --rest-to A";
    let stopped = bank.shell(&format!("paxbank {for_all}")).await;
    let cause = String::from_utf8_lossy(&stopped.stderr);
    assert!(stopped.status.code() == Some(2) && cause.contains("covers the name float"), "{stopped:?}");
    assert_eq!(succeeds(&bank, "expiry").await["rules"], Value::Array(Vec::new()));

    remarks(&bank, &format!("{for_all} --yes")).await;
    // The unchanged rule needs no second yes.
    let rule = remarks(&bank, for_all).await;
    assert!(rule.contains("--never-expires"), "{rule}");
    follow_advice(&bank, &remarks(&bank, "open sales@A").await).await;
    assert_eq!(succeeds(&bank, "balance sales@A").await["expires_ms"], Value::Null);
    assert!(succeeds(&bank, "open float@C").await["expires_ms"].is_u64());
    until(&bank, "doctor", |doctor| doctor.to_string().contains("paxbank expire float@C --never")).await;
    assert!(remarks(&bank, "accounts --expires-before 2099-01-01").await.contains("add --zone Asia/Tokyo"));
    assert_eq!(remarks(&bank, "accounts --expires-before 2099-01-01 --zone Asia/Tokyo").await, "");

    run_all(&bank, &["open old@A", "open new@A", "refill old@A --to 5 --from A --every year", "replace old@A new@A"])
        .await;
    until(&bank, "balance new@A", |balance| balance["refill"]["total"] == 5).await;
    assert_eq!(succeeds(&bank, "refill old@A --stop").await["refill_moved_to"], "new@A");
    follow_advice(&bank, &remarks(&bank, "refill old@A --stop").await).await;
    assert_eq!(succeeds(&bank, "balance new@A").await["refill"], Value::Null);

    assert_eq!(succeeds(&bank, "expire new@A --on 2099-01-01").await["may_be_swept"], Value::Null);
    bank.settled().await;
    bank.set_around("C", Way::Cut);
    let cut_off = "expire new@A --never --at C --wait local";
    assert!(remarks(&bank, cut_off).await.contains("may sweep it by its old expiry date"));
    assert_eq!(succeeds(&bank, cut_off).await["may_be_swept"], json!(true));
}

#[tokio::test]
async fn c9_an_offline_site_passes_on_the_date_of_a_lost_card_and_reopening_that_card_asks() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let setup = [
        "expiry --for card-* --after 2mo --rest-to A",
        "open card-1@A --expires 2099-01-01",
        "open card-2@B",
        "transfer A card-1@A 50 --wait settled",
    ];
    run_all(&bank, &setup).await;
    bank.settled().await;

    bank.set_around("C", Way::Cut);
    run_all(&bank, &["replace card-1@A card-2@B --at C --wait local"]).await;
    for reopen in ["reopen card-1@A", "unfreeze card-1@A --at C --wait local"] {
        let stopped = ends(&bank, 2, reopen).await.to_string();
        assert!(stopped.contains("replaced by card-2@B"), "{stopped}");
    }

    bank.set_around("C", Way::Open);
    let new = until(&bank, "balance card-2@B", |balance| balance["total"] == 50).await;
    assert_eq!(new["valid_through"], "2099-01-01");
}

#[tokio::test]
async fn a_plan_whose_date_differs_in_its_zone_is_rejected_unless_that_zone_is_given() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    run_all(&bank, &["open plan@A"]).await;
    let refill = async |flags: &str| remarks(&bank, &format!("refill plan@A --to 100 --from A {flags}")).await;

    let rejection = async |flags: &str| ends(&bank, 2, &format!("refill plan@A --to 100 --from A {flags}")).await;
    for start in ["2027-03-01T00:00+01:00", "2027-03-01[Europe/Berlin]"] {
        let error = rejection(&format!("--every month --start {start}")).await.to_string();
        assert!(error.contains("is on 2027-02-28 in UTC") && error.contains("--zone"), "{error}");
    }
    let error = rejection(&format!("--every year --next {}T23:00-05:00", day(10))).await.to_string();
    assert!(error.contains("--next") && error.contains("in UTC, the time zone"), "{error}");
    assert_eq!(succeeds(&bank, "balance plan@A --read fresh").await["refill"], Value::Null);

    let confirmed = refill("--every month --start 2027-03-01T00:00+01:00 --zone UTC").await;
    assert!(confirmed.contains("is on 2027-02-28 in UTC"), "{confirmed}");

    // The last command has no flag for the zone, which the refill has kept.
    for flags in [
        "--every week --start 2027-03-01T00:00+01:00",
        "--every month --start 2027-03-01T12:00+01:00",
        "--every month --start 2027-03-01",
        "--every month --start 2027-03-01T00:00+01:00 --zone Europe/Berlin",
        "--every month --start 2027-03-01T00:00+01:00",
    ] {
        let remarks = refill(flags).await;
        assert!(!remarks.contains("the time zone of this refill"), "{flags}: {remarks}");
    }
}

#[tokio::test]
async fn a_file_with_a_plan_whose_date_differs_in_utc_needs_a_zone() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("plans.csv");
    let open = async |cells: &str, flags: &str| {
        std::fs::write(&file, format!("account,refill to,refill every,refill start\nplan@A,100,{cells}\n")).unwrap();
        let output = bank.shell(&format!("paxbank open '{}' --from A {flags}", file.display())).await;
        let is_rejected = String::from_utf8_lossy(&output.stderr).contains("another date in UTC");
        assert_eq!(output.status.code(), Some(if is_rejected { 2 } else { 0 }), "{output:?}");
        is_rejected
    };

    for flags in ["", "--yes", "--dry-run"] {
        assert!(open("month,2027-01-01T00:00:00+01:00", flags).await);
    }
    assert!(!open("month,2027-01-01T00:00:00+01:00", "--zone UTC --dry-run").await);
    assert!(!open("month,2027-01-01T00:00:00+01:00", "--zone Europe/Berlin").await);
    let refill = succeeds(&bank, "balance plan@A").await["refill"].take();
    assert_eq!(refill["zone"], "Europe/Berlin");

    assert!(!open("week,2027-01-01T00:00:00+01:00", "--dry-run").await);
    assert!(!open("month,2027-01-01", "--dry-run").await);
    assert!(!open("month,2026-12-31T23:00:00Z", "--zone Europe/Berlin --dry-run").await);
}

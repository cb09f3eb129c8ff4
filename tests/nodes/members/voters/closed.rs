//! Tests of the reports and pay-outs that do without a closed shop (V10).

use std::time::Duration;

use paxos_banking::wire::wall_clock_ms;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::Shops;

const BOOKS: [&str; 6] = ["report", "journal", "clearing", "payments --group-by a", "payments", "statement A"];
const RUNNING_PERIOD: &str = "--from 2020-01-01 --to 2099-01-01";

impl Shops {
    async fn close(&mut self, shop: &str) {
        self.nodes.remove(shop).unwrap().terminate().await;
        self.all_ready().await;
    }

    /// Returns the command that pays out these rows.
    fn pay_out(&self, rows: &str) -> &'static str {
        std::fs::write(self.directory.path().join("guests.csv"), format!("from,to\n{rows}\n")).unwrap();
        "run guests.csv --all --reference end"
    }
}

fn column(run: &Value, field: &str) -> Value {
    run["transfers"].as_array().unwrap().iter().map(|row| row[field].clone()).collect()
}

#[tokio::test]
async fn v10_closed_within_accepts_only_a_recent_stop_with_everything_settled() {
    let mut bank = Shops::start().await;
    bank.add("S").await;
    bank.all_ready().await;
    bank.close("S").await;

    // The period is running, so the span ends now.
    for book in BOOKS {
        let command = format!("{book} {RUNNING_PERIOD}");
        let accepted = bank.ok(&format!("{command} --closed-within 6h")).await;
        assert!(!accepted.contains("may be missing"), "{accepted}");

        let too_old = bank.ends(&format!("{command} --closed-within 1ms"), 4, "repeat the command after").await;
        assert!(!too_old.contains("add --closed"), "{too_old}");
    }
    bank.ok(&format!("report {RUNNING_PERIOD} --closed-within 1ms --closed S")).await;

    bank.run("S", &[]).await;
    bank.all_ready().await;
    bank.kill(&["S"]).await;
    bank.all_ready().await;
    bank.ends(&format!("report {RUNNING_PERIOD} --closed-within 6h"), 4, "cannot reach S").await;
}

#[tokio::test]
async fn v10_closed_within_counts_from_the_end_of_a_period_that_has_ended() {
    let mut bank = Shops::start().await;
    bank.add("S").await;
    bank.all_ready().await;
    bank.close("S").await;
    let stopped_ms = bank.json("status").await["nodes"]["S"]["off"]["last_heard_ms"].as_u64().unwrap();

    // The period includes its last second, so it ends between two and three seconds after the stop.
    let last_second = jiff::Timestamp::from_second((stopped_ms / 1_000 + 2).cast_signed()).unwrap();
    let report = format!("report --from 2020-01-01 --to {last_second}");
    sleep(Duration::from_millis((stopped_ms + 5_100).saturating_sub(wall_clock_ms()))).await;

    bank.ok(&format!("{report} --closed-within 5s")).await;
    for too_old in [format!("{report} --closed-within 1s"), format!("report {RUNNING_PERIOD} --closed-within 5s")] {
        bank.ends(&too_old, 4, "earlier than --closed-within allows").await;
    }
}

#[tokio::test]
async fn v10_a_voter_that_has_never_heard_a_closed_shop_relies_on_another_voter() {
    let mut bank = Shops::start().await;
    bank.add("S").await;
    bank.all_ready().await;
    bank.close("S").await;

    // Among equal voters, the one with the last name answers.
    for voter in ["V", "W"] {
        bank.add(voter).await;
    }
    bank.ok("members voters A V W").await;
    bank.all_ready().await;

    let report = format!("report {RUNNING_PERIOD} --nodes {}", bank.at["W"][1]);
    let lacking = bank.json_with_status(&report, 4).await;
    assert_eq!(json!([lacking["incomplete"]["closed"], lacking["sites_off"]["S"]["settled"]]), json!([["S"], true]));
    for flags in ["--closed S", "--closed-within 6h", "--closed S --unsettled"] {
        bank.ok(&format!("{report} {flags}")).await;
    }

    bank.load("guest@W", 10).await;
    let paid = bank.json(&format!("{} --closed S", bank.pay_out("guest@W,A"))).await;
    assert_eq!(column(&paid, "amount"), json!([10]));
}

#[tokio::test]
async fn l18_a_closed_shop_holds_back_only_the_pay_outs_with_known_funds_there() {
    let mut bank = Shops::start().await;
    for shop in ["S", "T"] {
        bank.add(shop).await;
    }
    for guest in ["ann@A", "bob@A", "cy@T", "purse@A"] {
        bank.load(guest, 10).await;
    }

    bank.all_ready().await;

    // The first payment opens Ann's balance at the shop. The shop cannot pass on the second, because it has stopped.
    let load_at_shop = "transfer A ann@A 5 --to-at S --wait settled";
    bank.ok(load_at_shop).await;
    bank.close("S").await;
    bank.ok(load_at_shop).await;

    // The last row waits for the money of the first.
    let run = bank.pay_out("ann@A,purse@A\nbob@A,A\ncy@T,A\npurse@A,A");
    for flags in ["", " --closed T", " --closed-within 1ms"] {
        assert_eq!(bank.json(&format!("{run}{flags} --dry-run")).await["held_back"], 4, "{flags}");
        assert_eq!(bank.json_with_status(&format!("{run}{flags}"), 3).await["not_sent"], 4, "{flags}");
    }

    let preview = format!("{run} --closed S --dry-run");
    bank.ends(&preview, 0, "held back: its payer has funds at S, which is unreachable").await;
    assert_eq!(column(&bank.json(&preview).await, "held_back"), json!([true, null, null, true]));

    for (flags, paid_before) in [("--closed-within 6h", 0), ("--closed S", 2)] {
        let paid = bank.json_with_status(&format!("{run} {flags}"), 3).await;
        assert_eq!(column(&paid, "outcome"), json!(["not_sent", "approved", "approved", "not_sent"]), "{paid}");
        assert_eq!((&paid["paid_before"], &paid["not_emptied"]), (&json!(paid_before), &Value::Null), "{paid}");
    }
}

//! Tests that a pay-out is complete, or is not sent (L18).

use serde_json::{Value, json};

use super::counter::{bank, set_line, until_totals};
use crate::common::bank::Bank;
use crate::common::commands::{ends, run_json, succeeds};
use crate::http::requests::Http;

/// Returns the command that pays out these rows.
fn run_of(bank: &Bank, rows: &str) -> String {
    let file = bank.store_directory("guests.csv");
    std::fs::write(&file, format!("from,to\n{rows}\n")).unwrap();
    format!("run {} --all --reference end", file.display())
}

fn column(run: &Value, field: &str) -> Value {
    run["transfers"].as_array().unwrap().iter().map(|row| row[field].clone()).collect()
}

#[tokio::test]
async fn no_row_is_sent_while_an_offline_site_may_have_loaded_a_card_or_lent_to_it() {
    let bank = bank().await;
    set_line(&bank, false).await;
    succeeds(&bank, "transfer sales@C old@A 48 --at C --alone").await;
    succeeds(&bank, "transfer bob@A sales@C 15 --at C --alone").await;

    let run = run_of(&bank, "old@A,new@B\nbob@A,newer@B");
    for flags in ["", " --together", " --window 9", " --closed C", " --closed-within 1y"] {
        let preview = succeeds(&bank, &format!("{run}{flags} --dry-run")).await;
        assert_eq!((column(&preview, "held_back"), &preview["held_back"]), (json!([true, true]), &json!(2)), "{flags}");

        let held_back = ends(&bank, 3, &format!("{run}{flags}")).await;
        assert_eq!(held_back["not_sent"], 2, "{held_back}");
        assert!(held_back.to_string().contains("C is unreachable, and may have loaded"), "{held_back}");
    }

    set_line(&bank, true).await;

    // On a busy machine, C can miss a collection. The run then exits with 3, and its retry must succeed.
    let (status, first) = run_json(&bank, &run).await;
    assert!(status == 0 || status == 3, "{first}");
    assert_eq!(column(&succeeds(&bank, &run).await, "amount"), json!([98, 35]));
    until_totals(&bank, &[("float@C", 30), ("bob@A", 0)]).await;

    // A retry still reports the rows as paid, but cannot check them.
    set_line(&bank, false).await;
    for flags in ["", " --closed C"] {
        assert_eq!(ends(&bank, 3, &format!("{run}{flags}")).await["paid_before"], 2);
    }
}

#[tokio::test]
async fn a_pay_out_waits_for_the_funds_at_an_offline_site_and_for_a_site_that_has_crashed() {
    let mut bank = bank().await;
    for card in ["old@A", "bob@A"] {
        succeeds(&bank, &format!("transfer {card} sales@C 5 --at C --wait settled")).await;
    }
    bank.settled().await;
    set_line(&bank, false).await;
    succeeds(&bank, "replace old@A new@B").await;

    let run = run_of(&bank, "new@B,sales@B\nbob@A,sales@A\npromo@A,sales@A");
    let first = ends(&bank, 3, &format!("{run} --closed C")).await;
    assert_eq!(column(&first, "outcome"), json!(["not_sent", "not_sent", "not_sent"]));
    assert_eq!(first.to_string().matches("has funds at C, which is unreachable").count(), 2, "{first}");

    // The run waits until the site has forwarded the money of the lost card.
    set_line(&bank, true).await;
    assert_eq!(column(&succeeds(&bank, &run).await, "amount"), json!([45, 45, 10]));

    bank.kill("C").await;
    assert_eq!(ends(&bank, 3, &format!("{run}-2 --closed C")).await["not_sent"], 3);
}

#[tokio::test]
async fn a_sweep_takes_what_is_reachable_and_a_retry_fails_only_for_older_money() {
    let bank = bank().await;
    set_line(&bank, false).await;
    succeeds(&bank, "transfer sales@C sales@A 7 --at C --alone").await;

    let run = run_of(&bank, "sales@A,A");
    for _ in 0..2 {
        assert_eq!(column(&succeeds(&bank, &format!("{run} --up-to")).await, "amount"), json!([100]));
    }

    set_line(&bank, true).await;
    succeeds(&bank, "transfer bob@A sales@A 4").await;
    assert_eq!(column(&ends(&bank, 1, &run).await, "balance"), json!([7]));

    assert_eq!(column(&succeeds(&bank, &format!("{run}-2")).await, "amount"), json!([11]));
    succeeds(&bank, "transfer bob@A sales@A 3").await;
    for retry in [run.clone(), format!("{run}-2"), format!("{run}-2 --alone")] {
        assert_eq!(succeeds(&bank, &retry).await["paid_before"], 1);
    }
}

#[tokio::test]
async fn a_retry_follows_the_missed_money_to_a_replacement_card() {
    let bank = bank().await;
    let hold = succeeds(&bank, "hold old@A sales@A 7").await;
    let run = run_of(&bank, "old@A,sales@A");
    assert_eq!(column(&succeeds(&bank, &run).await, "amount"), json!([43]));

    succeeds(&bank, &format!("release {}", hold["id"].as_str().unwrap())).await;
    succeeds(&bank, "replace old@A new@B").await;
    succeeds(&bank, "transfer bob@A old@A 3 --wait settled").await;
    until_totals(&bank, &[("new@B", 10)]).await;
    bank.settled().await;
    assert_eq!(column(&ends(&bank, 1, &run).await, "balance"), json!([7]));

    succeeds(&bank, "transfer new@B sales@B --all --wait settled").await;
    assert_eq!(succeeds(&bank, &run).await["paid_before"], 1);
}

#[tokio::test]
async fn a_retry_counts_the_money_that_a_replaced_card_forwards_after_the_pay_out() {
    let bank = bank().await;
    let hold = succeeds(&bank, "hold old@A sales@A 7").await;
    succeeds(&bank, "replace old@A new@B").await;
    let run = run_of(&bank, "new@B,sales@B");
    assert_eq!(column(&succeeds(&bank, &run).await, "amount"), json!([43]));
    bank.settled().await;

    succeeds(&bank, &format!("release {}", hold["id"].as_str().unwrap())).await;
    succeeds(&bank, "transfer bob@A new@B 3 --wait settled").await;
    until_totals(&bank, &[("new@B", 10)]).await;
    bank.settled().await;
    assert_eq!(column(&ends(&bank, 1, &run).await, "balance"), json!([7]));
}

#[tokio::test]
async fn l18_a_list_of_payers_keeps_the_money_for_a_debt_that_one_of_them_cannot_cover() {
    let bank = bank().await;
    set_line(&bank, false).await;
    succeeds(&bank, "transfer promo@A,old@A sales@C 10 --at C --alone").await;
    succeeds(&bank, "transfer promo@A,old@A sales@A 10").await;
    set_line(&bank, true).await;

    // The payer after the debtor keeps the money, so that the repayment can take it from there.
    let run = run_of(&bank, "\"bob@A,promo@A,old@A\",new@B");
    let first = succeeds(&bank, &run).await;
    assert_eq!([column(&first, "amount"), column(&first, "owed")], [json!([90]), json!([10])]);

    let all = json!({ "from": ["old@A", "promo@A"], "to": "new@B", "all": true, "reference": "over-http" });
    let (status, over_http) = Http::of(&bank, "C").await.post("/v1/transfers", &all).await;
    assert_eq!((status, &over_http["amount"], &over_http["owed"]), (200, &json!(0), &json!(10)), "{over_http}");

    let doctor = String::from_utf8(bank.paxbank(&["doctor"]).await.stdout).unwrap();
    let repayment = doctor.lines().find_map(|line| line.split_once("To settle it: ")).expect(&doctor).1;
    for command in [run.as_str(), "transfer promo@A,old@A new@B --all"] {
        let output = bank.shell(&format!("paxbank {command}")).await;
        assert!(output.status.success() && String::from_utf8_lossy(&output.stderr).contains(repayment), "{output:?}");
    }

    assert!(bank.shell(repayment).await.status.success(), "{repayment}");
    until_totals(&bank, &[("float@C", 30), ("old@A", 0), ("promo@A", 0), ("new@B", 90)]).await;
}

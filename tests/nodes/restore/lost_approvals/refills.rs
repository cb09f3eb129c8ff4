//! Tests of lost approvals beside refills that the new store has made (R19).

use std::time::Duration;

use jiff::{Timestamp, ToSpan as _};
use tokio::time::{Instant, sleep};

use super::*;

async fn total(bank: &Bank, account: &str) -> u64 {
    succeeds(bank, &format!("balance {account} --read fresh")).await["total"].as_u64().unwrap()
}

async fn until_total(bank: &Bank, account: &str, wanted: u64) {
    let began = Instant::now();
    while total(bank, account).await != wanted {
        assert!(began.elapsed() < PATIENCE, "{account} does not get {wanted}");
        sleep(Duration::from_millis(100)).await;
    }
}

/// Runs the lost approvals, and returns stderr.
async fn run(bank: &Bank) -> String {
    let output = bank.paxbank(&["run", &path(bank, "lost.csv")]).await;
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

#[tokio::test]
async fn r19_a_lost_refill_is_reduced_by_that_of_the_restored_bank_and_no_run_pays_it_again() {
    let mut bank = Bank::start(Stores::Redb, 1_000).await;
    // These refills are due, and wait for money. So the backup has them unpaid.
    all_succeed(&bank, &["open pool@C", "open same@C", "open more@C", "open later@C"]).await;
    for plan in ["same@C", "more@C"] {
        succeeds(&bank, &format!("transfer C {plan} 30")).await;
        succeeds(&bank, &format!("refill {plan} --to 100 --from pool@C --every year")).await;
    }
    back_up(&bank).await;
    all_succeed(&bank, &["transfer C more@C 5", "transfer C pool@C 500"]).await;
    for plan in ["same@C", "more@C"] {
        until_total(&bank, plan, 100).await;
    }
    let next = (Timestamp::now() + 72.hours()).strftime("%F");
    succeeds(&bank, &format!("refill later@C --to 9 --from C --every month --next {next}")).await;
    restore(&mut bank).await;
    all_succeed(&bank, &["transfer C more@C 20", "transfer C pool@C 300"]).await;
    for plan in ["same@C", "more@C"] {
        until_total(&bank, plan, 100).await;
    }
    let rows = list(&bank).await;
    assert!(rows.contains(&format!("month UTC next {next}")), "{rows}");

    for _ in 0..2 {
        all_succeed(&bank, &["transfer same@C C 30", "transfer more@C C 30"]).await;
        run(&bank).await;
    }
    // The lost refill of `more` has paid 65, and the new one 50.
    for (plan, expected) in [("same@C", 40), ("more@C", 40 + 5 + 15), ("later@C", 0)] {
        assert_eq!(total(&bank, plan).await, expected, "{plan}");
    }
    let repeated = &succeeds(&bank, "payments --payer pool@C --payee more@C").await["payments"][0];
    assert_eq!((&repeated["amount"], &repeated["due"]), (&json!(15), &json!("refill")));
}

#[tokio::test]
async fn r19_a_refill_that_has_missed_a_lost_sale_is_named_with_the_payment_that_makes_it_up() {
    let mut bank = Bank::start(Stores::Redb, 1_000).await;
    all_succeed(&bank, &["open plan@C", "refill plan@C --to 100 --from C --every month"]).await;
    back_up(&bank).await;
    succeeds(&bank, "transfer plan@C C 90 --reference call-1").await;
    restore(&mut bank).await;
    let next = (Timestamp::now() + 4.seconds()).strftime("%FT%TZ");
    succeeds(&bank, &format!("refill plan@C --to 101 --from C --every month --next {next}")).await;
    until_total(&bank, "plan@C", 101).await;
    list(&bank).await;
    let remarks = run(&bank).await;
    let (_, command) = remarks.split_once("To make that up: ").unwrap_or_else(|| panic!("{remarks}"));
    for _ in 0..2 {
        assert!(bank.shell(command).await.status.success(), "{command}");
        assert_eq!(total(&bank, "plan@C").await, 101);
    }
    assert_eq!(run(&bank).await, "");
}

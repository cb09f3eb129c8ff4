//! Tests of lost top-ups that have renewed their cards (G3, R19).

use std::time::Duration;

use jiff::Timestamp;
use tokio::time::{Instant, sleep};

use super::*;

async fn until(bank: &Bank, command: &str, is_wanted: impl Fn(&Value) -> bool) {
    let began = Instant::now();
    while !is_wanted(&succeeds(bank, command).await) {
        assert!(began.elapsed() < PATIENCE, "{command}");
        sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test]
async fn g3_a_top_up_that_is_replayed_after_the_sweep_revives_its_card_and_reports_the_sweep() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    let setup = [
        "expiry --for gift-* --rest-to B --after 1d",
        "transfer A gift-1@A 50 --open --wait settled",
        "expiry --for gift-* --rest-to B --after 5y --renew --grace 0s",
    ];
    all_succeed(&bank, &setup).await;
    cut_off(&bank).await;
    succeeds(&bank, "transfer C gift-1@A 7 --at C").await;

    let end = Timestamp::now() + Duration::from_secs(1);
    succeeds(&bank, &format!("expire gift-1@A --on {}", end.strftime("%FT%TZ"))).await;
    until(&bank, "status", |status| status["nodes"]["A"]["sweeps_wait_for"] == json!(["C"])).await;
    replace_store(&mut bank).await;
    until(&bank, "balance B", |balance| balance["total"] == 150).await;

    list(&bank).await;
    let replay = ["run", &path(&bank, "lost.csv")];
    let remarks = String::from_utf8(bank.paxbank(&replay).await.stderr).unwrap();
    let (_, refund) = remarks.split_once("To refund it: ").unwrap_or_else(|| panic!("{remarks}"));
    bank.settled().await;
    assert!(bank.shell(refund).await.status.success(), "{refund}");
    assert_eq!(succeeds(&bank, "balance gift-1@A --read fresh").await["can_spend"], 57);
    assert_eq!(bank.paxbank(&replay).await.stderr, b"");

    back_up(&bank).await;
    succeeds(&bank, &format!("import {} --compare", path(&bank, "bank.jsonl"))).await;
}

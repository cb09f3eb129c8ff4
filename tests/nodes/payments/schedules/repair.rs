//! Tests of `paxbank expiry --repair` (E8). Wrong clocks need libfaketime.

use std::path::PathBuf;

use serde_json::{Value, json};

use super::answers::day;
use super::{run_all, until};
use crate::common::bank::{Bank, NAMES, Stores};
use crate::common::commands::{ends, run_json, succeeds};
use crate::common::process::Place;
use crate::common::proxy::Way;
use crate::common::skip::skip;

/// The file from which all nodes read how wrong their clocks are.
pub(super) struct Clocks(PathBuf);

impl Clocks {
    /// Starts a bank whose clocks can be set, or returns `None` if this machine cannot do that.
    pub(super) async fn start() -> Option<(Bank, Self)> {
        let library = format!("/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1", std::env::consts::ARCH);
        if !PathBuf::from(&library).exists() {
            skip("libfaketime is not installed");
            return None;
        }
        let mut bank = Bank::prepared(Stores::Redb, 1_000).await;
        let clocks = Self(bank.store_directory("clock"));
        clocks.set("+0");
        let environment = [
            ("LD_PRELOAD", library.as_str()),
            ("FAKETIME_TIMESTAMP_FILE", clocks.0.to_str().unwrap()),
            ("FAKETIME_NO_CACHE", "1"),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
        ];
        let environment: Vec<_> =
            environment.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        for name in NAMES {
            bank.places.insert(name, Place { environment: environment.clone(), ..Place::default() });
            bank.run(name).await;
        }
        bank.all_ready().await;
        Some((bank, clocks))
    }

    pub(super) fn set(&self, offset: &str) {
        let next = self.0.with_extension("next");
        std::fs::write(&next, format!("{offset}\n")).unwrap();
        std::fs::rename(next, &self.0).unwrap();
    }
}

/// Waits until `doctor` has these findings, and repairs them twice. Returns the counts of the first repair.
async fn repair(bank: &Bank, findings: &[&str]) -> Value {
    until(bank, "doctor", |doctor| findings.iter().all(|finding| doctor.to_string().contains(finding))).await;
    let unconfirmed = ends(bank, 2, "expiry --repair").await.to_string();
    assert!(unconfirmed.contains("The bank's time is") && unconfirmed.contains("--yes"), "{unconfirmed}");
    let first = succeeds(bank, "expiry --repair --yes --deadline 60s").await;
    assert_eq!(succeeds(bank, "expiry --repair --yes").await["repaired"], 0);
    json!([first["repaired"], first["left"]])
}

async fn is_content(bank: &Bank) -> bool {
    !run_json(bank, "doctor").await.1.to_string().contains("--repair")
}

#[tokio::test]
async fn e8_after_a_leap_of_the_clocks_cards_get_their_money_and_all_plans_their_next_refill() {
    let Some((bank, clocks)) = Clocks::start().await else { return };
    let setup = [
        "open rest@C",
        "expiry --for gift-* --after 90d --rest-to rest@C --grace 1d",
        "transfer A gift-1@A 50 --open --wait settled",
        "transfer A gift-2@A 7 --open --wait settled",
        "expire gift-2@A --on 2020-01-01",
    ];
    run_all(&bank, &setup).await;
    // A status names 100 accounts.
    let plans: String = (0..120).map(|number| format!("plan-{number}@B,0,1,day\n")).collect();
    let opened = bank
        .shell(&format!(
            "echo 'account,balance,refill to,refill every\n{plans}' | paxbank open - --from B --deadline 60s"
        ))
        .await;
    assert!(opened.status.success(), "{opened:?}");
    let next_ms = async || succeeds(&bank, "balance plan-119@B").await["refill"]["next_ms"].as_u64().unwrap();
    let before_ms = next_ms().await;
    clocks.set("+365d");
    until(&bank, "balance rest@C", |balance| balance["total"] == 57).await;
    let has_leapt = |listed: &Value| listed["refill"]["next_ms"].as_u64() > Some(before_ms + 86_400_000);
    until(&bank, "accounts plan-", |list| list["accounts"].as_array().unwrap().iter().all(has_leapt)).await;
    clocks.set("+0");

    let findings = ["a wrong clock has swept: at least 1, such as gift-1@A", "two periods ahead: at least 100"];
    assert_eq!(repair(&bank, &findings).await, json!([121, 0]));
    assert!(is_content(&bank).await);
    assert!(next_ms().await <= before_ms + 86_400_000);
    assert_eq!(succeeds(&bank, "balance gift-1@A --read fresh").await["can_spend"], 50);
    for (last_day, breakage) in [(day(1), 0), (day(400), 7)] {
        let report = succeeds(&bank, &format!("report --from 2000-01-01 --to {last_day} --contains gift-1")).await;
        assert_eq!([&report["lines"][0]["credits"], &report["lines"][0]["after"]], [50, 50], "{report}");
        let report = succeeds(&bank, &format!("report --from 2000-01-01 --to {last_day} --contains rest")).await;
        assert_eq!(report["lines"][0]["breakage"].as_i64().unwrap_or(0), breakage, "{report}");
    }
}

#[tokio::test]
async fn e8_a_card_that_was_sold_while_the_clocks_were_reset_gets_its_term_from_today() {
    let Some((bank, clocks)) = Clocks::start().await else { return };
    run_all(&bank, &["open rest@C", "expiry --for gift-* --after 90d --rest-to rest@C"]).await;
    clocks.set("-3000d");
    // A node takes a moment to hear the clocks of the others.
    let is_wrong = |opened: Value| opened["expires_ms"].as_u64().unwrap() < paxos_banking::wire::wall_clock_ms();
    let mut number = 1;
    while !is_wrong(succeeds(&bank, &format!("open gift-{number}@A")).await) {
        number += 1;
    }
    run_all(&bank, &[&format!("transfer A gift-{number}@A 50 --wait settled")]).await;
    clocks.set("+0");

    assert_eq!(repair(&bank, &["counted from a wrong date: 1"]).await, json!([1, 0]));
    let balance = succeeds(&bank, &format!("balance gift-{number}@A")).await;
    assert!(balance["can_spend"] == 50 && balance["expires"].as_str() > Some(&day(90)), "{balance}");
    assert!(is_content(&bank).await);
}

#[tokio::test]
async fn p13_a_pack_that_was_sold_while_the_clocks_were_reset_is_loaded_again_once() {
    let Some((bank, clocks)) = Clocks::start().await else { return };
    let rule = |grace| format!("expiry --for packs-* --after 90d --packs --rest-to rest@C --grace {grace}");
    run_all(&bank, &["open rest@C", &rule("3500d"), "open packs-ann@A", "open packs-probe@A"]).await;
    clocks.set("-3000d");

    // A node takes a moment to hear the clocks of the others.
    let now_ms = paxos_banking::wire::wall_clock_ms();
    loop {
        run_all(&bank, &["transfer A packs-probe@A 1"]).await;
        if succeeds(&bank, "balance packs-probe@A").await["packs"][0]["expires_ms"].as_u64() < Some(now_ms) {
            break;
        }
    }

    // The probe spends its wrong pack, so it loses nothing, and is not reported.
    let payments = ["transfer packs-probe@A A --all", "transfer A packs-ann@A 500", "transfer packs-ann@A A 120"];
    run_all(&bank, &payments).await;
    bank.settled().await;
    clocks.set("+0");

    // Nothing can be repaired until the long grace period is shortened.
    let finding = "a wrong clock has dated: 1, such as packs-ann@A";
    until(&bank, "doctor", |doctor| doctor.to_string().contains(finding)).await;
    assert_eq!(succeeds(&bank, "expiry --repair").await["repairs"][0]["finding"], "wrong_pack");

    run_all(&bank, &[&rule("1d")]).await;
    until(&bank, "balance rest@C", |balance| balance["total"] == 380).await;
    assert_eq!(repair(&bank, &[finding]).await, json!([1, 0]));

    let balance = succeeds(&bank, "balance packs-ann@A --read fresh").await;
    let pack = &balance["packs"][0];
    assert!(pack["left"] == 380 && pack["valid_through"].as_str() > Some(&day(88)), "{balance}");
    assert!(is_content(&bank).await);
}

#[tokio::test]
async fn e8_only_the_cards_that_a_shop_has_renewed_with_a_slow_clock_get_their_missing_days() {
    let Some((mut bank, clocks)) = Clocks::start().await else { return };
    let rule = "expiry --for gift-* --after 90d --renew --rest-to rest@A";
    run_all(&bank, &["open rest@A", rule, "members voters A --deadline 60s"]).await;
    for card in ["gift-1@A", "gift-2@C", "gift-3@A", "gift-4@A"] {
        run_all(&bank, &[&format!("open {card} --deadline 60s")]).await;
    }
    bank.settled().await;

    // The shop starts offline, and its clock misses two weeks. Head office renews a card while both clocks agree.
    bank.kill("C").await;
    bank.set_around("C", Way::Cut);
    bank.places.insert("C", Place::default());
    bank.run("C").await;
    bank.ready("C").await;
    for top_up in ["C gift-1@A", "C gift-2@C", "A gift-3@A", "C gift-4@A"] {
        run_all(&bank, &[&format!("transfer {top_up} 10")]).await;
    }

    // A running voter could still greet the shop with its time from before the jump.
    bank.kill("A").await;
    clocks.set("+14d");
    bank.run("A").await;
    bank.ready("A").await;
    bank.set_around("C", Way::Open);
    until(&bank, "balance gift-4@A", |balance| balance["settled"] == 10).await;
    run_all(&bank, &[&format!("expire gift-4@A --on {}", day(30))]).await;

    assert_eq!(repair(&bank, &["counted from a wrong date: 2"]).await, json!([2, 0]));
    for (card, is_extended) in [("gift-1@A", true), ("gift-2@C", true), ("gift-3@A", false), ("gift-4@A", false)] {
        let balance = succeeds(&bank, &format!("balance {card}")).await;
        assert_eq!(balance["expires"].as_str() > Some(&day(104)), is_extended, "{balance}");
    }
}

#[tokio::test]
async fn e8_an_advance_to_a_swept_card_is_paid_out_of_the_sweep_and_the_rest_is_written_off() {
    let mut bank = Bank::prepared(Stores::Redb, 1_000).await;
    for name in ["A", "B"] {
        bank.run(name).await;
    }
    bank.run_with("C", &[bank.arguments("C"), vec!["--advance".into(), "float@C=40".into()]].concat()).await;
    bank.all_ready().await;
    let setup = [
        "open rest@B",
        "expiry --for gift-* --rest-to rest@B --grace 0s",
        "transfer C float@C 500 --open --wait settled",
        "transfer A gift-1@A 50 --open --wait settled",
        "transfer A gift-2@A 30 --open --wait settled",
    ];
    run_all(&bank, &setup).await;
    bank.settled().await;
    bank.set_around("C", Way::Cut);
    bank.until("C", |status| status.peers_up.is_empty()).await;
    // The second card also spends its money at its home.
    run_all(&bank, &["transfer gift-2@A A 20 --at A"]).await;
    for card in ["gift-1@A", "gift-2@A"] {
        run_all(
            &bank,
            &[&format!("transfer {card} C 30 --at C --alone"), &format!("expire {card} --on 2020-01-01 --at A")],
        )
        .await;
    }
    until(&bank, "balance rest@B", |balance| balance["total"] == 60).await;
    bank.set_around("C", Way::Open);

    assert_eq!(repair(&bank, &["owe an advance: 2"]).await, json!([2, 1]));
    until(&bank, "balance float@C", |balance| balance["total"] == 480).await;

    // Without funds in the account of the site, the operator has to choose the payer.
    run_all(&bank, &["transfer C B --all --wait settled"]).await;
    let left = succeeds(&bank, "expiry --repair").await.to_string();
    assert!(left.contains("as PAYER: paxbank transfer PAYER gift-2..A@C 20"), "{left}");

    run_all(&bank, &["transfer B C 20 --wait settled", "settle"]).await;
    let left = succeeds(&bank, "expiry --repair").await;
    let (_, write_off) = left["repairs"][0]["text"].as_str().unwrap().split_once("write that off: ").unwrap();
    assert!(bank.shell(&format!("{write_off} --wait settled")).await.status.success(), "{write_off}");
    until(&bank, "balance float@C", |balance| balance["total"] == 500).await;
    assert_eq!(succeeds(&bank, "balance rest@B").await["total"], 20);
    assert!(is_content(&bank).await);
}

//! Tests of the commands that are printed for lost cards and debts which need a person (C1, A6).

use serde_json::{Value, json};

use super::{run_all, until};
use crate::common::bank::{Bank, Stores};
use crate::common::commands::{ends, run_json, succeeds};
use crate::common::proxy::Way;

/// Returns the messages with this code in a report of `doctor`.
fn messages<'a>(report: &'a Value, code: &str) -> Vec<&'a str> {
    let checks = report["checks"].as_array().into_iter().flatten();
    checks.filter(|check| check["code"] == code).filter_map(|check| check["message"].as_str()).collect()
}

/// Runs the command that follows `lead` in a message.
async fn follow(bank: &Bank, message: &str, lead: &str) {
    let (_, command) = message.split_once(lead).unwrap_or_else(|| panic!("{message}"));
    let output = bank.shell(command).await;
    assert!(output.status.success(), "{command}: {output:?}");
}

async fn cut_off_c(bank: &Bank) {
    bank.settled().await;
    bank.set_around("C", Way::Cut);
    bank.until("C", |status| status.peers_up.is_empty()).await;
}

#[tokio::test]
async fn c1_doctor_joins_the_two_cards_that_have_replaced_one() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let setup = [
        "open band-2@A",
        "open band-3@A",
        "transfer A band-1@A 30 --open --wait settled",
        "transfer C band-1@A 20 --to-at C --wait settled",
    ];
    run_all(&bank, &setup).await;
    cut_off_c(&bank).await;
    run_all(&bank, &["replace band-1@A band-2@A --at C --wait local", "replace band-1@A band-3@A --at A"]).await;
    bank.set_around("C", Way::Open);

    let report = until(&bank, "doctor", |report| !messages(report, "replaced_twice").is_empty()).await;
    let [message] = messages(&report, "replaced_twice")[..] else { panic!("{report}") };
    assert!(message.contains("band-2@A at C") && message.contains("band-3@A at A"), "{message}");

    follow(&bank, message, "join them: ").await;
    let kept = message.rsplit(' ').next().unwrap();
    until(&bank, &format!("balance {kept}"), |balance| balance["total"] == 50).await;
    assert!(messages(&run_json(&bank, "doctor").await.1, "replaced_twice").is_empty());
}

#[tokio::test]
async fn c1_an_expired_card_is_frozen_before_it_is_extended_and_needs_no_new_card_until_then() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let setup = [
        "expiry --for card-* --rest-to A",
        "transfer A card-1@A 50 --open --wait settled",
        "expire card-1@A --on 2020-01-01",
    ];
    run_all(&bank, &setup).await;

    let replace = "replace card-1@A card-2@A";
    let refused = ends(&bank, 1, replace).await;
    assert_eq!(refused["reason"]["code"], "account_expired");
    let (steps, _) = refused["reason"]["message"].as_str().unwrap().split_once(". Then repeat").unwrap();
    follow(&bank, &steps.replace("DAY", "2099-01-01"), "cannot pay with it: ").await;
    ends(&bank, 1, "transfer card-1@A A 1").await;

    assert_eq!(ends(&bank, 1, replace).await["reason"]["code"], "unknown_account");
    run_all(&bank, &["open card-2@A", replace, replace]).await;
    assert_eq!(succeeds(&bank, "balance card-2@A").await["total"], 50);
}

#[tokio::test]
async fn a6_a_debt_that_nothing_will_repay_is_listed_with_the_payment_of_the_later_payers() {
    let mut bank = Bank::prepared(Stores::Redb, 1_000).await;
    for name in ["A", "B"] {
        bank.run(name).await;
    }
    let lending = ["--advance=float@C=20", "--advance-also=holds"].map(str::to_owned);
    bank.run_with("C", &[bank.arguments("C"), lending.into()].concat()).await;
    bank.all_ready().await;

    let debtors = ["bonus@A", "held@A", "alone@A", "plan@A"];
    run_all(&bank, &["transfer C float@C 500 --open", "transfer A paid@A 100 --open --wait settled"]).await;
    for debtor in debtors {
        run_all(&bank, &[&format!("transfer A {debtor} 15 --open --wait settled")]).await;
    }
    run_all(&bank, &["refill plan@A --to 15 --from A --every year"]).await;

    // Each debtor spends its 15 on both sides.
    cut_off_c(&bank).await;
    for payers in ["bonus@A,paid@A", "alone@A", "plan@A"] {
        run_all(&bank, &[&format!("transfer {payers} C 15 --at C --alone")]).await;
    }
    let hold = succeeds(&bank, "hold held@A,paid@A C 15 --till C --reference call").await;
    run_all(&bank, &[&format!("charge {} 12 --till C --reference call", hold["id"].as_str().unwrap())]).await;
    for debtor in debtors {
        run_all(&bank, &[&format!("transfer {debtor} A 15 --at A")]).await;
    }
    bank.set_around("C", Way::Open);

    let is_complete = |report: &Value| {
        let listed = messages(report, "bad_debts");
        listed.len() == 3 && listed.iter().filter(|message| message.contains("To settle it")).count() == 2
    };
    let report = until(&bank, "doctor", is_complete).await;
    let debts = succeeds(&bank, "debts float@C").await["debts"].take();
    let uncovered: Vec<_> =
        debts.as_array().unwrap().iter().map(|debt| [&debt["account"], &debt["uncovered"]]).collect();
    assert_eq!(json!(uncovered), json!([["alone@A", 15], ["bonus@A", 15], ["held@A", 12], ["plan@A", null]]));
    assert!(debts[0]["advice"].as_str().unwrap().ends_with("paxbank transfer PAYER alone..A@C 15"), "{debts}");

    // A command that is run twice pays once.
    for message in messages(&report, "bad_debts").into_iter().skip(1) {
        follow(&bank, message, "To settle it: ").await;
        follow(&bank, message, "To settle it: ").await;
    }
    until(&bank, "debts float@C", |page| page["owed"] == 30).await;
    assert_eq!(succeeds(&bank, "balance paid@A --read fresh").await["total"], 100 - 15 - 12);
}

#[tokio::test]
async fn c17_replace_names_the_refills_that_follow_and_fails_for_one_that_cannot() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let setup = [
        "open card-2@A",
        "open card-3@B",
        "open today@A",
        "transfer A card-1@A 50 --open --wait settled",
        "refill today@A --to 5 --from card-1@A --every year",
    ];
    run_all(&bank, &setup).await;

    assert_eq!(succeeds(&bank, "replace card-1@A card-2@A").await["now_refills"], json!(["today@A"]));
    until(&bank, "balance today@A", |balance| balance["refill"]["from"] == "card-2@A").await;

    let replaced = ends(&bank, 1, "replace card-2@A card-3@B").await;
    assert_eq!([&replaced["outcome"], &replaced["stranded_refills"][0]["code"]], ["approved", "other_home"]);
    assert_eq!(succeeds(&bank, "balance card-3@B --read fresh").await["total"], 45);

    let report = until(&bank, "doctor", |report| !messages(report, "due_work_fails").is_empty()).await;
    let [message] = messages(&report, "due_work_fails")[..] else { panic!("{report}") };
    assert!(message.starts_with("card-2@A was replaced by card-3@B. The refill of today@A"), "{message}");

    follow(&bank, message, "stop it: ").await;
    assert_eq!(succeeds(&bank, "replace card-2@A card-3@B").await["stranded_refills"], Value::Null);
}

#[tokio::test]
async fn c9_only_a_card_that_was_never_used_gets_an_earlier_date() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let setup = [
        "expiry --for card-* --after 90y --rest-to A",
        "open card-1@A --expires 2099-01-01",
        "open card-2@A",
        "transfer A card-3@A 5 --open --wait settled",
        "transfer card-3@A A 5 --wait settled",
        "replace card-1@A card-2@A",
    ];
    run_all(&bank, &setup).await;
    assert_eq!(succeeds(&bank, "balance card-2@A").await["valid_through"], "2099-01-01");

    let own_date = succeeds(&bank, "balance card-3@A").await["valid_through"].clone();
    run_all(&bank, &["replace card-2@A card-3@A"]).await;
    assert_eq!(succeeds(&bank, "balance card-3@A").await["valid_through"], own_date);
}

//! Tests of customers whose funds or debts are spread over sites, of which one is down (A6, A11, R18).

use serde_json::Value;

use crate::common::bank::{Bank, NAMES, Stores, node};
use crate::common::commands::ends;
use crate::common::proxy::Way;

const CUSTOMERS: [(&str, u64); 5] = [("ann@A", 100), ("bob@A", 100), ("cy@A", 100), ("di@A", 30), ("more@A", 30)];
const SITES: [(&str, u64); 5] = [("C", 100), ("used@B", 0), ("used@C", 0), ("float@B", 100), ("float@C", 100)];

/// Starts a site. B and C lend up to 20, also to holds.
async fn run(bank: &mut Bank, name: &'static str) {
    let mut arguments = bank.arguments_with(name, &[CUSTOMERS, SITES].concat());
    if name != "A" {
        arguments.extend([format!("--advance=float@{name}=20"), "--advance-also=holds".to_owned()]);
    }
    bank.run_with(name, &arguments).await;
}

async fn bank() -> Bank {
    let mut bank = Bank::prepared(Stores::Redb, 0).await;
    for name in NAMES {
        run(&mut bank, name).await;
    }
    bank.all_ready().await;
    ends(&bank, 0, "upgrade").await;
    bank.settled().await;
    bank
}

/// Kills a site, and waits until another one has noticed.
async fn kill(bank: &mut Bank, name: &'static str, witness: &'static str) {
    bank.kill(name).await;
    bank.until(witness, |status| !status.peers_up.contains(&node(name))).await;
}

async fn owed_to(bank: &Bank, float: &str) -> Value {
    ends(bank, 0, &format!("debts {float}")).await["owed"].take()
}

#[tokio::test]
async fn a6_a_debt_at_a_dead_lender_keeps_no_other_funds_out_of_reach() {
    let mut bank = bank().await;
    kill(&mut bank, "A", "B").await;
    for customer in ["ann", "bob", "cy", "di"] {
        ends(&bank, 0, &format!("transfer {customer}@A used 5 --till B --wait settled")).await;
    }
    kill(&mut bank, "B", "C").await;
    run(&mut bank, "A").await;
    bank.ready("A").await;
    ends(&bank, 0, "settle").await;

    for (order, amount) in [
        ("hold ann@A used 400 --till C --up-to", 95),
        ("transfer bob@A used@C 400 --at C --up-to", 95),
        ("hold di@A,more@A used 55 --till C", 55),
    ] {
        assert_eq!(ends(&bank, 0, order).await["amount"], amount, "{order}");
    }
    ends(&bank, 1, "transfer cy@A used 96 --till C").await;
    assert_eq!(owed_to(&bank, "float@C").await, 0);
}

#[tokio::test]
async fn a11_a_site_fetches_the_funds_within_reach_if_it_can_lend_the_rest() {
    let mut bank = bank().await;
    for customer in ["ann", "bob", "more"] {
        ends(&bank, 0, &format!("transfer C {customer}@A 19 --till C --wait settled")).await;
    }
    bank.settled().await;
    kill(&mut bank, "A", "B").await;

    let refused = ends(&bank, 1, "hold bob@A used 40 --till B").await;
    assert_eq!(refused["reason"]["obstacle"], "advance_limit", "{refused}");

    ends(&bank, 0, "hold ann@A used 30 --till B").await;
    assert_eq!(owed_to(&bank, "float@B").await, 11);

    // Each of two payers may borrow 20.
    ends(&bank, 0, "hold cy@A,more@A used 50 --till B").await;
    assert_eq!(owed_to(&bank, "float@B").await, 11 + 31);
}

#[tokio::test]
async fn a14_a_till_is_not_told_that_a_card_has_too_little_while_its_home_is_down() {
    let mut bank = bank().await;
    kill(&mut bank, "A", "B").await;
    let held = ends(&bank, 0, "hold di@A used 16 --till B").await;

    let line = String::from_utf8(bank.paxbank(&["balance", "di@A", "--till", "B"]).await.stdout).unwrap();
    assert!(line.contains("owed: 16 at B") && !line.contains("can spend"), "{line}");
    assert_eq!(ends(&bank, 0, "balance di@A --till B").await["can_spend"], 0);

    let raise = format!("hold di@A used 18 --till B --instead-of {}", held["id"].as_str().unwrap());
    let reason = ends(&bank, 1, &raise).await["reason"].take();
    assert_eq!([&reason["total"], &reason["payable"]], [30, 16], "{reason}");
    assert!(reason["message"].as_str().unwrap().starts_with("Only 16 is available here"), "{reason}");
}

/// Removes the dead site A, whose accounts go to B. From then on, B needs C for a quorum.
async fn make_b_the_heir(bank: &Bank) {
    ends(bank, 0, "members remove A --heir B --yes").await;
    bank.until("B", |status| status.heirs.contains_key(&node("A")) && status.peers_up.contains(&node("C"))).await;
    bank.ready("B").await;
}

#[tokio::test]
async fn r18_an_heir_whose_quorum_hangs_moves_funds_both_ways_but_not_those_of_a_frozen_payer() {
    let mut bank = bank().await;
    kill(&mut bank, "A", "B").await;
    ends(&bank, 0, "transfer di@A used 10 --till B --wait settled").await;
    ends(&bank, 0, "freeze di@A --at B --wait settled").await;
    make_b_the_heir(&bank).await;
    bank.set_around("C", Way::Frozen);

    // The refusal leaves all of Bob's money in a site balance that no block has opened.
    ends(&bank, 0, "transfer ann@A used 30 --till B").await;
    ends(&bank, 1, "transfer bob@A used 400 --till B").await;
    ends(&bank, 0, "transfer bob@A used@B 100").await;

    ends(&bank, 0, "transfer di@A,cy@A used 80 --till B").await;
    assert_eq!(owed_to(&bank, "float@B").await, 10, "nobody collects from a frozen account");
}

#[tokio::test]
async fn r18_an_offline_heir_lets_its_tills_spend_the_funds_that_it_has_taken_over() {
    let mut bank = bank().await;
    kill(&mut bank, "A", "B").await;
    ends(&bank, 0, "transfer ann@A used 10 --till B --wait settled").await;
    make_b_the_heir(&bank).await;
    kill(&mut bank, "C", "B").await;

    // Only Ann has paid at B before.
    for (order, amount) in [
        ("transfer ann@A used 30 --till B", 30),
        ("hold ann@A used 400 --till B --up-to", 60),
        ("transfer bob@A used 70 --till B --reference sale", 70),
        ("transfer bob@A used 70 --till B --reference sale", 70),
        ("hold di@A,more@A used 55 --till B", 55),
        ("transfer bob@A used@B 30", 30),
    ] {
        assert_eq!(ends(&bank, 0, order).await["amount"], amount, "{order}");
    }
    ends(&bank, 1, "transfer bob@A used 1 --till B").await;
    assert_eq!(owed_to(&bank, "float@B").await, 0);

    run(&mut bank, "C").await;
    bank.ready("C").await;
    ends(&bank, 0, "settle").await;
    assert_eq!(ends(&bank, 0, "balance used@B --read settled").await["settled"], 10 + 30 + 70 + 30);
    ends(&bank, 0, "verify").await;
}

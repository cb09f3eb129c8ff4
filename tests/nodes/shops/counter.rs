//! Tests of the work at a shop's counter: lost cards, refunds of other shops' sales, and refusals (C1 to C7, A8, A9).

use std::time::Duration;

use futures_util::future::join_all;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use crate::common::bank::{Bank, NAMES, Stores, node};
use crate::common::commands::{ends, run_json};
use crate::common::process::PATIENCE;
use crate::common::proxy::Way;
use crate::http::requests::Http;

const CARDS: [(&str, u64); 6] =
    [("old@A", 50), ("promo@A", 10), ("bob@A", 50), ("new@B", 0), ("newer@B", 0), ("A", 100)];
const SHOPS: [(&str, u64); 4] = [("sales@A", 100), ("sales@B", 100), ("sales@C", 100), ("float@C", 30)];

/// Starts a site. C advances up to 20, and serves HTTP.
pub(super) async fn run(bank: &mut Bank, name: &'static str) {
    let mut arguments = bank.arguments_with(name, &[&CARDS[..], &SHOPS].concat());
    if name == "C" {
        arguments.extend(["--advance=float@C=20", "--http-listen=127.0.0.1:0"].map(str::to_owned));
    }
    bank.run_with(name, &arguments).await;
}

pub(super) async fn bank() -> Bank {
    let mut bank = Bank::prepared(Stores::Redb, 0).await;
    for name in NAMES {
        run(&mut bank, name).await;
    }
    bank.all_ready().await;
    ends(&bank, 0, "upgrade").await;
    bank.settled().await;
    bank
}

/// Cuts or mends the lines of C, and waits until all sites have noticed.
pub(super) async fn set_line(bank: &Bank, is_up: bool) {
    bank.set_around("C", if is_up { Way::Open } else { Way::Cut });
    for name in ["A", "B"] {
        bank.until(name, |status| status.peers_up.contains(&node("C")) == is_up).await;
        bank.until("C", |status| status.peers_up.contains(&node(name)) == is_up).await;
    }
}

/// Waits until the accounts have these totals, and owe nothing.
pub(super) async fn until_totals(bank: &Bank, totals: &[(&str, u64)]) {
    for (account, total) in totals {
        let mut last = Value::Null;
        let reached = timeout(PATIENCE, async {
            while last["total"] != *total || last["owed"] != 0 {
                sleep(Duration::from_millis(20)).await;
                last = ends(bank, 0, &format!("balance {account} --read fresh")).await;
            }
        });
        assert!(reached.await.is_ok(), "{account} should have {total}: {last}");
    }
}

fn refund(shop: &str, to: &str, amount: u64, sale: &Value) -> String {
    format!(
        "transfer sales@{shop} {to} {amount} --at {shop} --to-at {shop} --alone --for {}",
        sale["id"].as_str().unwrap()
    )
}

pub(super) async fn refusal(bank: &Bank, command: &str) -> Value {
    ends(bank, 1, command).await["reason"].take()
}

#[tokio::test]
async fn c2_a_card_is_replaced_while_its_home_is_off_and_its_debt_is_paid_first() {
    let mut bank = bank().await;
    bank.kill("A").await;
    let sale = ends(&bank, 0, "transfer old@A sales@C 12 --at C --alone").await;
    assert_eq!(refusal(&bank, "replace old@A nobody@B").await["account"], "nobody@B");
    let body = json!({ "to": "new@B", "reference": "lost 1" });
    let (status, replaced) = Http::of(&bank, "C").await.post("/v1/accounts/old@A/replace", &body).await;
    let told = json!([status, replaced["not_heard"], replaced["out_of_reach"], replaced["owed"], replaced["balance"]]);
    assert_eq!(told, json!([200, ["A"], 50, 12, 0]), "{replaced}");

    run(&mut bank, "A").await;
    bank.all_ready().await;
    until_totals(&bank, &[("old@A", 0), ("new@B", 38), ("float@C", 30)]).await;
    assert_eq!(ends(&bank, 0, "replace old@A new@B").await["balance"], 38);
    assert_eq!(refusal(&bank, "replace old@A bob@A").await["code"], "replaced");
    assert_eq!(refusal(&bank, "replace new@B old@A").await["code"], "not_open");
    assert_eq!(ends(&bank, 0, "replace new@B newer@B").await["balance"], 38);
    ends(&bank, 0, &refund("C", "newer@B", 7, &sale)).await;
    ends(&bank, 0, &refund("C", "old@A", 5, &sale)).await;
    assert_eq!(refusal(&bank, &refund("C", "new@B", 1, &sale)).await["code"], "refund_too_large");
    until_totals(&bank, &[("newer@B", 50)]).await;

    let stopped = ends(&bank, 2, "reopen old@A").await.to_string();
    assert!(stopped.contains("replaced by newer@B") && stopped.contains("--yes"), "{stopped}");
    assert_eq!(ends(&bank, 0, "balance old@A").await["state"], "frozen");
    ends(&bank, 0, "reopen old@A --yes").await;
    ends(&bank, 0, "transfer A old@A 3 --wait settled").await;
    until_totals(&bank, &[("old@A", 3), ("newer@B", 50)]).await;
    ends(&bank, 0, "verify").await;
}

#[tokio::test]
async fn c3_top_ups_debts_and_released_holds_follow_the_replacement() {
    let bank = bank().await;
    let hold = ends(&bank, 0, "hold bob@A sales@A 5 --wait settled").await;
    set_line(&bank, false).await;
    ends(&bank, 0, "transfer old@A sales@C 12 --at C --alone").await;
    ends(&bank, 0, "transfer sales@C bob@A 30 --at C --to-at C --alone").await;
    let answers = join_all(["replace old@A new@B", "replace bob@A newer@B"].map(|line| ends(&bank, 0, line))).await;
    let told = |one: &Value| json!([one["balance"], one["held"], one["not_heard"], one["can_still_pay"]]);
    assert_eq!([told(&answers[0]), told(&answers[1])], [json!([50, null, ["C"], 20]), json!([45, 5, ["C"], 20])]);
    ends(&bank, 0, &format!("release {} sales@A", hold["id"].as_str().unwrap())).await;
    set_line(&bank, true).await;
    until_totals(&bank, &[("new@B", 38), ("newer@B", 80), ("old@A", 0), ("bob@A", 0), ("float@C", 30)]).await;
}

#[tokio::test]
async fn c5_a_shop_that_is_cut_off_replaces_two_payers_and_refunds_their_sale_once() {
    let mut bank = bank().await;
    set_line(&bank, false).await;
    let sell = "transfer promo@A,old@A sales@C 25 --at C --alone --reference R-1";
    let sale = ends(&bank, 0, sell).await;
    for command in ["open card@C", "replace promo@A card@C --at C", "replace old@A card@C --at C"] {
        ends(&bank, 0, &format!("{command} --wait local")).await;
    }
    let most = refund("C", "card@C", 20, &sale) + " --reference R-2";
    let first = ends(&bank, 0, &most).await;
    assert_eq!(refusal(&bank, &refund("C", "card@C", 6, &sale)).await["code"], "refund_too_large");
    set_line(&bank, true).await;
    until_totals(&bank, &[("promo@A", 0), ("old@A", 0), ("card@C", 55)]).await;
    bank.kill("C").await;
    run(&mut bank, "C").await;
    bank.all_ready().await;
    let again = ends(&bank, 0, &most).await;
    assert_eq!([&again["paid_before"], &again["amount"]], [&first["id"], &json!(20)]);
    assert_eq!(ends(&bank, 0, sell).await["refunded"], 20);
    ends(&bank, 0, &refund("C", "card@C", 5, &sale)).await;
    assert_eq!(refusal(&bank, &refund("C", "promo@A,old@A", 1, &sale)).await["code"], "refund_too_large");
}

#[tokio::test]
async fn l18_a_pay_out_pays_the_debt_first_at_any_site_and_replaces_an_empty_payer_too() {
    let mut bank = bank().await;
    let sale = ends(&bank, 0, "transfer promo@A,old@A sales@B 15 --wait settled").await;
    bank.kill("A").await;
    for card in ["old@A", "bob@A"] {
        ends(&bank, 0, &format!("transfer {card} sales@C 12 --at C --alone --wait settled")).await;
    }
    join_all(["freeze old@A", "freeze bob@A", "freeze promo@A"].map(|line| ends(&bank, 0, line))).await;
    run(&mut bank, "A").await;
    bank.all_ready().await;
    bank.settled().await;
    set_line(&bank, false).await;
    for (command, amount) in [("promo@A,old@A new@B", 33), ("bob@A newer@B --at B", 38)] {
        let paid = ends(&bank, 0, &format!("transfer {command} --all --wait settled")).await;
        assert_eq!(json!([paid["amount"], paid["owed"], paid["not_heard"]]), json!([amount, 12, ["C"]]), "{paid}");
    }
    ends(&bank, 0, &refund("B", "new@B", 15, &sale)).await;
    set_line(&bank, true).await;
    until_totals(&bank, &[("float@C", 30), ("old@A", 0), ("bob@A", 0), ("new@B", 48)]).await;
}

#[tokio::test]
async fn c7_any_shop_refunds_a_sale_once_or_names_the_shop_that_can() {
    let bank = bank().await;
    let sell = "transfer old@A sales@C 10 --at C --alone --reference R-1";
    let sale = ends(&bank, 0, sell).await;
    let some = refund("B", "old@A", 3, &sale) + " --reference R-2";
    let first = ends(&bank, 0, &some).await;
    assert_eq!(ends(&bank, 0, &some).await["paid_before"], first["id"]);
    let at_once = join_all(NAMES.map(async |shop| run_json(&bank, &refund(shop, "old@A", 5, &sale)).await.1)).await;
    let too_large = at_once.iter().filter(|answer| answer["reason"]["code"] == "refund_too_large");
    assert_eq!(too_large.count(), 2, "{at_once:?}");
    bank.settled().await;
    assert_eq!(ends(&bank, 0, sell).await["refunded"], 8);

    set_line(&bank, false).await;
    let reason = refusal(&bank, &refund("B", "old@A", 2, &sale)).await;
    assert_eq!(json!([reason["code"], reason["not_heard"]]), json!(["refund_elsewhere", ["C"]]));
    assert_eq!(refusal(&bank, &refund("C", "old@A", 3, &sale)).await["code"], "refund_too_large");
    ends(&bank, 0, &refund("C", "old@A", 2, &sale)).await;
    let unsettled = ends(&bank, 0, "transfer old@A sales@C 1 --at C --alone").await;
    let reason = refusal(&bank, &refund("B", "old@A", 1, &unsettled)).await;
    assert_eq!(json!([reason["code"], reason["not_heard"]]), json!(["unknown_payment", ["C"]]));
}

#[tokio::test]
async fn c7_one_reference_refunds_a_sale_once_at_all_shops() {
    let mut bank = bank().await;
    let sale = ends(&bank, 0, "transfer old@A sales@C 10 --at C --alone --wait settled").await;
    let command = |shop: &str| refund(shop, "old@A", 2, &sale) + " --reference R-2";
    let at_once = join_all(NAMES.map(async |shop| run_json(&bank, &command(shop)).await)).await;
    let late: Vec<_> = NAMES.into_iter().zip(&at_once).filter(|(_, (status, _))| *status != 0).collect();
    let is_conflict = |answer: &Value| answer["error"]["code"] == "conflict";
    assert!(late.len() == 2 && late.iter().all(|(_, (_, answer))| is_conflict(answer)), "{at_once:?}");

    // After a restart, the index has the first try.
    let (shop, _) = late[0];
    bank.settled().await;
    bank.kill(shop).await;
    run(&mut bank, shop).await;
    bank.all_ready().await;
    assert!(is_conflict(&ends(&bank, 2, &command(shop)).await));
    ends(&bank, 0, &(refund(shop, "old@A", 8, &sale) + " --reference R-3")).await;
}

#[tokio::test]
async fn a8_any_site_tops_a_card_up_at_a_shop_whose_refusals_name_their_cause() {
    let bank = bank().await;
    ends(&bank, 0, "transfer A new@B 5 --to-at C").await;
    ends(&bank, 0, "transfer sales@B promo@A 5 --at B --to-at C --alone").await;
    for command in ["expiry --for gift-* --rest-to A --grace 1d", "open gift-1@A", "transfer A gift-1@A 5 --to-at C"] {
        ends(&bank, 0, command).await;
    }
    ends(&bank, 0, "expire gift-1@A --on 2020-01-01").await;
    bank.settled().await;
    set_line(&bank, false).await;
    for (payer, amount) in [("new@B", 5), ("old@A", 20)] {
        ends(&bank, 0, &format!("transfer {payer} sales@C {amount} --at C --alone")).await;
    }
    for (command, obstacle) in [
        ("transfer old@A sales@C 1 --at C --alone", json!("advance_limit")),
        ("transfer gift-1@A,old@A sales@C 1 --at C --alone", json!("advance_limit")),
        ("transfer bob@A sales@C 11 --at C --alone", json!("float_empty")),
        ("transfer bob@A sales@C 51 --at C --alone", Value::Null),
        ("hold bob@A sales@C 1 --at C --alone", json!("not_a_sale")),
        ("transfer sold@A sales@C 1 --at C --alone", json!("may_be_new")),
        ("transfer sold@C sales@C 1 --at C --alone", Value::Null),
        ("transfer A newer@B 5 --to-at C", json!("payee_site")),
    ] {
        assert_eq!(refusal(&bank, command).await["obstacle"], obstacle, "{command}");
    }
}

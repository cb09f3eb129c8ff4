//! Tests of the messages of refusals.

use std::collections::BTreeSet;

use super::*;
use crate::types::{Height, NodeId};

fn sites(names: &[&str]) -> BTreeSet<NodeId> {
    names.iter().map(|name| name.parse().unwrap()).collect()
}

fn payer(name: &str) -> ReceiptAccount {
    let fields = serde_json::json!({ "account": name, "is_payer": true, "available": 0, "state": "open" });
    serde_json::from_value(fields).unwrap()
}

/// Returns the message for a payer with 40 at the refusing site. `complete` adds facts to the receipt.
fn message(refusal: Refusal, complete: impl FnOnce(&mut Receipt)) -> String {
    let grounds = Grounds::new(refusal, Height(3)).with_funds(Amount::new(40), []);
    let mut receipt = Receipt::from(Outcome::Refused(grounds.clone()));
    complete(&mut receipt);
    explain_refusal(&grounds, &receipt, Unit::NONE)
}

fn insufficient(not_heard: &[&str]) -> Refusal {
    Refusal::InsufficientFunds { spendable: Amount::new(40), not_heard: sites(not_heard) }
}

fn cut_off(not_heard: &[&str]) -> Refusal {
    Refusal::CutOff { spendable: Amount::new(40), total: Amount::new(90), not_heard: sites(not_heard) }
}

#[test]
fn insufficient_funds_name_the_payer_only_if_there_is_one() {
    let with_payers = |names: &[&str]| {
        message(insufficient(&[]), |receipt| receipt.accounts = names.iter().map(|name| payer(name)).collect())
    };
    assert_eq!(with_payers(&["card-7@north"]), "Insufficient funds: card-7@north has 40 available.");
    assert_eq!(with_payers(&["promo-7@north", "card-7@north"]), "Insufficient funds: 40 available.");
    assert_eq!(
        message(insufficient(&["C"]), |_| ()),
        "Insufficient funds: 40 available. C is unreachable, and may have more."
    );
}

#[test]
fn an_account_whose_unreachable_funds_would_suffice_is_not_called_insufficient() {
    let text = message(insufficient(&["C"]), |receipt| receipt.would_suffice = Some(true));
    assert_eq!(text, "Only 40 is available here, because C is unreachable.");
}

#[test]
fn an_outage_is_blamed_only_if_the_account_could_have_paid() {
    let offline = |would_suffice| {
        message(cut_off(&["east", "hq"]), |receipt| {
            receipt.would_suffice = Some(would_suffice);
            receipt.obstacle = Some(Obstacle::AdvanceLimit);
        })
    };
    assert_eq!(
        offline(true),
        "Only 40 is available here, because east and hq are unreachable. The account has about 90 in total. No advance \
         was made, because the account would exceed this site's advance limit."
    );
    assert_eq!(
        offline(false),
        "Insufficient funds: 90 available. Recent top-ups at other sites may be missing, because east and hq are \
         unreachable."
    );
}

#[test]
fn the_advice_names_only_the_settings_that_the_order_needs() {
    let advice = |holds, remaining| {
        let text = message(cut_off(&["hq"]), |receipt| {
            receipt.obstacle = Some(Obstacle::NoFloat);
            receipt.advice =
                Some(AdvanceAdvice { also: crate::ledger::AdvanceAlso { holds, packs: false }, remaining });
        });
        text.split_once("No advance was made, because ").unwrap().1.to_owned()
    };

    assert_eq!(
        advice(true, Some(Obstacle::NoFloat)),
        "this site has no float in this unit (--advance). This order also needs --advance-also holds."
    );
    assert_eq!(advice(true, None), "this site lends to such an order only with --advance-also holds.");
    assert_eq!(advice(false, Some(Obstacle::NotASale)), "orders of this kind, such as groups, get none.");
}

#[test]
fn a_site_that_waits_for_its_limits_is_not_called_unreachable() {
    let text = message(insufficient(&["north"]), |receipt| receipt.waiting = sites(&["north"]));
    assert!(text.starts_with("Insufficient funds: 40 available. Settlement is delayed: entries of north"), "{text}");
}

#[test]
fn an_expired_card_is_named_with_its_last_valid_day() {
    let zone = crate::ledger::ZoneName::new("UTC");
    let card = ReceiptAccount { is_expired: true, expires_ms: Some(1_796_083_200_000), zone, ..payer("card-7@north") };
    assert_eq!(
        message(Refusal::AccountExpired { account: None }, |receipt| receipt.accounts = vec![card]),
        "card-7@north has expired. It was valid through 2026-11-30. Extend it with paxbank expire."
    );
}

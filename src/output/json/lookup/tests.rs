use std::sync::Arc;

use super::*;
use crate::client::{NodeError, Outcome};
use crate::ledger::{Approval, Grounds};
use crate::types::{Amount, Height, NodeId, Seq};

const ID: u128 = 7;

fn account(name: &str) -> AccountId {
    name.parse().unwrap()
}

fn node(name: &str) -> NodeId {
    name.parse().unwrap()
}

fn refused_as(refusal: Refusal) -> Verdict {
    Verdict::Refused(Grounds::new(refusal, Height(1)))
}

fn lacks_money() -> Grounds {
    Grounds::new(Refusal::InsufficientFunds { spendable: Amount::ZERO, not_heard: [].into() }, Height(1))
}

/// A payment of 5 to C.
fn payment(from: &str, verdict: Verdict) -> Found {
    let (from, to, amount) = (account(from), account("C"), Amount::new(5));
    Found::of_triplet(ID.into(), from, to, amount, verdict)
}

fn approved(site: &str) -> Verdict {
    Verdict::Approved(Approval { origin: node(site), seq: Seq(1), height: None })
}

/// An id that was cancelled before it was used.
fn cancelled(from: &str) -> Found {
    let (from, amount) = (account(from), Amount::ZERO);
    Found::of_triplet(ID.into(), from, from, amount, refused_as(Refusal::Cancelled))
}

fn outcome(found: Vec<Found>, silent: &[&str]) -> OutcomeJson {
    let not_heard = silent.iter().map(|name| (node(name), Arc::new(NodeError::Silent { node: node(name) })));
    OutcomeJson::of_findings(
        ID.into(),
        Payer::Any,
        &Findings { found, heard: [].into(), not_heard: not_heard.collect(), is_cut_short: false, next: None },
        &UnitTable::default(),
    )
}

#[test]
fn a_refusal_is_only_final_if_every_site_was_heard() {
    for found in [payment("alice@A", Verdict::Refused(lacks_money())), cancelled("alice@A")] {
        assert_eq!(outcome(vec![found.clone()], &[]).outcome, OutcomeCode::Refused);
        let unknown = outcome(vec![found], &["B"]);
        let reason = unknown.reason.unwrap();
        assert_eq!((unknown.outcome, &*reason.code), (OutcomeCode::Unknown, "not_all_heard"));
        assert!(reason.message.unwrap().contains("no answer from B") && reason.not_heard == Some([node("B")].into()));
    }
}

#[test]
fn a_refusal_is_only_final_if_a_retry_would_get_it() {
    let refused = |from| payment(from, Verdict::Refused(lacks_money()));
    let not_held = payment("alice@A", refused_as(Refusal::NotHeld));
    for found in [refused("alice..A@B"), not_held.clone()] {
        assert_eq!(outcome(vec![found], &[]).outcome, OutcomeCode::Refused);
    }
    assert_eq!(outcome(vec![not_held, refused("alice..A@B")], &[]).from, Some(account("alice..A@B")));
    // The home may still make a payment that names no site, or reopen the account.
    for found in [cancelled("alice..A@B"), payment("alice..A@B", refused_as(Refusal::NotFrozen))] {
        let unknown = outcome(vec![found], &[]);
        assert_eq!((unknown.outcome, &*unknown.reason.unwrap().code), (OutcomeCode::Unknown, "not_seen"));
    }
    assert_eq!(outcome(vec![cancelled("alice@A"), refused("alice..A@B")], &[]).outcome, OutcomeCode::Refused);
    let of_site = Findings {
        found: vec![cancelled("alice..A@B")],
        heard: [].into(),
        not_heard: [].into(),
        is_cut_short: false,
        next: None,
    };
    let asked = Payer::Part(account("alice..A@B"));
    assert_eq!(
        OutcomeJson::of_findings(ID.into(), asked, &of_site, &UnitTable::default()).outcome,
        OutcomeCode::Refused,
        "only that site is asked"
    );
}

#[test]
fn an_approval_at_one_site_counts_more_than_refusals_at_others() {
    let found = || vec![cancelled("alice@A"), payment("alice..A@B", approved("B"))];
    for silent in [&[][..], &["C"]] {
        let paid = outcome(found(), silent);
        assert_eq!(
            (paid.outcome, paid.from, paid.others.len()),
            (OutcomeCode::Approved, Some(account("alice..A@B")), 0)
        );
    }
    let other = vec![payment("alice@A", approved("A")), payment("alice..A@B", approved("B"))];
    assert_eq!(outcome(other, &[]).others.len(), 1, "these are two payments");
}

#[test]
fn a_refused_opening_needs_no_other_site() {
    let (from, amount) = (account("alice@A"), Amount::ZERO);
    let reason = Grounds::new(Refusal::AccountExists { account: from }, Height(1));
    let trace = Found::of_triplet(ID.into(), from, from, amount, Verdict::Refused(reason));
    assert_eq!(outcome(vec![trace], &["B"]).outcome, OutcomeCode::Refused);
}

#[test]
fn an_earlier_payment_is_reported_with_its_own_id_and_its_refunds() {
    let approval = Approval { origin: node("A"), seq: Seq(1), height: Some(Height(1)) };
    let mut receipt = Receipt::new(Outcome::Approved(approval), Some(ID.into()));
    receipt.refunded = Some(Amount::new(20));
    let outcome = OutcomeJson::of(8u128.into(), &receipt, account("A"), &UnitTable::default());
    let expected = (ID.into(), Some(ID.into()), Some(Amount::new(20)));
    assert_eq!((outcome.id, outcome.paid_before, outcome.refunded), expected);
}

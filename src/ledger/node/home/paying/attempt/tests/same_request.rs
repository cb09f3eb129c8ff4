//! The entries of an approved id give every request the verdict of the home that remembers the id (R10).

use super::*;
use crate::ledger::same_request::{LegTerms, RequestTerms, approving_entries};
use crate::ledger::{Approval, Found, HoldState, LEVEL_NEWEST, Paid, ReferenceKind, Verdict};

const ID: u128 = 9;
const HOLDS: [u128; 2] = [1, 2];

fn refund(of: u128, amount: u64) -> Leg {
    let paid = Paid {
        by: account("shop@A"),
        amount: Amount::new(20),
        refunded: Amount::ZERO,
        by_this: false,
        pack_mark: None,
    };
    fixed(ID, "card@A", amount).with(|share| (share.details.refund_of, share.past.paid) = (Some(of.into()), Some(paid)))
}

/// Returns legs of every kind under one id, so that for each field some pairs differ only in that field.
fn legs() -> Vec<Leg> {
    let mut legs = vec![
        fixed(ID, "card@A", 5).with(|share| share.request.to = account("bob@B")),
        fixed(ID, "card@A", 5).with(|share| share.details.note = Some("rent".into())),
        fixed(ID, "card@A", 5).with(|share| share.details.until_ms = Some(u64::MAX - 1)),
        alone(ID, "card@A", 5),
        fixed(ID, "card@A", 5).with(|share| share.request.to = account("alice@A")),
        fixed(ID, "card@A", 5).with(|share| share.request.to = account("alice..A@B")),
        Leg { price: Price::All, ..fixed(ID, "card@A", u64::MAX) },
        Leg { price: Price::FillTo, ..fixed(ID, "card@A", 5) },
        refund(3, 5),
        refund(3, 4),
        refund(4, 5),
    ];
    for (payers, price) in [("card@A", 5), ("card@A", 4), ("card@A,alice@A", 5), ("card@A,alice@A", 25)] {
        legs.extend([fixed(ID, payers, price), up_to(ID, payers, price), fixed(ID, payers, price).held()]);
    }
    legs.push(up_to(ID, "card@A", 25));
    for hold in HOLDS {
        legs.extend([5, 4, 0].map(|amount| fixed(ID, "card@A", amount).out_of(hold)));
    }

    let with_reference = |leg: &Leg, reference: Option<&str>| {
        leg.clone().with(|Described { request, details, past, .. }| {
            let kind = match details.until_ms {
                Some(_) => ReferenceKind::Hold,
                None if request.amount == Amount::ZERO => ReferenceKind::Release,
                None => ReferenceKind::Payment,
            };
            *details = Details { reference: reference.map(Into::into), ..details.clone() }.naming(kind);
            past.reached = Height(1);
        })
    };
    let references = [None, Some("R-1"), Some("R\u{2011}1"), Some("R-2")];
    legs.iter().flat_map(|leg| references.map(|reference| with_reference(leg, reference))).collect()
}

/// Has a new home approve a leg. Returns the home, and the entries as a search reports them.
fn approve(leg: &Leg) -> (Till, Vec<Found>) {
    let mut till = Till::at_level(LEVEL_NEWEST);
    for hold in HOLDS {
        assert!(is_approved(&till.pay(&fixed(hold, "card@A", 5).held())));
    }
    till.pay(leg);
    drop(till.collect(&[]));

    let extras = till.home.extras_from(Seq(0), usize::MAX);
    let found = |(seq, operation): (Seq, &Operation)| {
        let verdict = Verdict::Approved(Approval { origin: node("A"), seq, height: None });
        let found = Found::new(operation.id, &operation.action, verdict).described(Some(1), extras.details(seq));
        Found { hold_state: leg.payment.details.until_ms.map(|_| HoldState::Open), ..found }
    };
    let entries = (1..).map(Seq).zip(till.home.log()).map(found).filter(|entry| entry.id == ID.into()).collect();
    (till, entries)
}

fn terms(leg: &Leg) -> RequestTerms<'_> {
    RequestTerms::Leg(LegTerms {
        accounts: leg.shares().map(|share| (share.request.from, share.request.to)).collect(),
        amount: leg.payment.request.amount,
        least: leg.least_paid(),
        details: &leg.payment.details,
    })
}

#[test]
fn r10_entries_give_each_request_the_verdict_of_a_home_that_remembers_the_id() {
    let legs = legs();
    for first in &legs {
        let (mut till, entries) = approve(first);
        assert!(!entries.is_empty(), "not approved: {first:?}");

        for retry in &legs {
            let answer = till.pay(retry);
            let is_retry = approving_entries(&terms(retry), entries.clone()).is_some();
            let agrees = if is_retry { is_approved(&answer) } else { answer.0 == Answer::Conflict };
            assert!(agrees, "the home answers {answer:?} to\n{retry:?}\nafter\n{first:?}");
        }
    }
}

#[test]
fn r10_an_entry_of_the_first_format_level_matches_any_reference() {
    let (_, mut entries) = approve(&fixed(ID, "card@A", 5));
    let invoice = fixed(ID, "card@A", 5).for_order(1);
    assert_eq!(approving_entries(&terms(&invoice), entries.clone()), None);

    entries[0].time_ms = None;
    assert_eq!(approving_entries(&terms(&invoice), entries.clone()), Some(entries));
}

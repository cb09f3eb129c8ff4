//! Compares a request with the entries that were made under its id, once its site has forgotten that id (R10).
//!
//! The verdict is that of a home which remembers the id, and a test compares the two. Like the home, it ignores notes
//! and metadata, and lets a retry omit details. It differs only where an entry cannot tell:
//!
//! - An entry of format level 1 has no details, so it matches a request with any reference.
//! - A home accepts any successor for an account that has been reopened since, but an entry matches only its own.

use super::payment_entries::{LeastPaid, pays};
use super::request::Found;
use super::split::PaymentPart;
use crate::ledger::{Action, Details, HoldState};
use crate::types::{AccountId, Amount, sum};

/// The fields of a request that a retry must keep.
#[expect(clippy::large_enum_variant, reason = "it lives on the stack for one comparison")]
pub(crate) enum RequestTerms<'a> {
    Leg(LegTerms<'a>),
    /// An opening, a change of state, or the transfer of 0 that stands for a new end or refill.
    Change {
        action: Action,
        successor: Option<AccountId>,
    },
}

/// The terms of a payment, a hold, a charge, a release or a refund.
pub(crate) struct LegTerms<'a> {
    /// The payer and the payee for each account of the list.
    pub(crate) accounts: Vec<(AccountId, AccountId)>,
    pub(crate) amount: Amount,
    pub(crate) least: LeastPaid,
    pub(crate) details: &'a Details,
}

/// Returns the entries that approve a request, or `None` if the request conflicts with them.
///
/// `entries` are those of the request's id, in the order of their log. The result has at least one of them.
pub(crate) fn approving_entries(request: &RequestTerms<'_>, mut entries: Vec<Found>) -> Option<Vec<Found>> {
    let is_same = match request {
        RequestTerms::Change { action, successor } => is_same_change(action, *successor, entries.first()?),
        RequestTerms::Leg(leg) => {
            let total = sum(entries.iter().map(|entry| entry.amount));
            entries.retain(|entry| leg.accounts.iter().any(|(payer, _)| payer.whole() == entry.from.whole()));
            let first = entries.first()?;

            let parts: Vec<_> = entries.iter().map(|one| PaymentPart::new(one.from, one.to, one.amount)).collect();
            first.is_hold == leg.details.is_hold(first.amount)
                && pays(&parts, leg.accounts.iter().copied(), leg.amount, leg.least)
                && recorded_details(first).is_none_or(|made| has_same_details(leg, &made, &entries, total))
        }
    };
    is_same.then_some(entries)
}

/// Returns `None` if the details are unknown. A chain that records details also records times.
fn recorded_details(entry: &Found) -> Option<Details> {
    entry.details.clone().or_else(|| entry.time_ms.map(|_| Details::default()))
}

/// Compares the details of a leg with those that were `made`. `total` includes the payers that the leg omits.
fn has_same_details(leg: &LegTerms<'_>, made: &Details, entries: &[Found], total: Amount) -> bool {
    let asked = leg.details;
    let refunded = asked.refunded_payment(leg.amount);
    let has_same_refund = refunded == made.refunded_payment(entries[0].amount);
    let has_same_hold = asked.from_hold == made.from_hold;

    if asked.uses_reference(leg.amount) {
        // A retry with its reference can omit nothing, but a hold may name another end (R15).
        if asked.reference_key() == made.reference_key() {
            let paid = sum(entries.iter().map(|entry| entry.amount));
            return has_same_refund && has_same_hold && paid >= total.min(leg.amount);
        }
        // Only holds and releases may have been made without their references (K2, K5).
        if asked.reference_kind.is_payment() {
            return false;
        }
    }

    let has_other_end = asked.until_ms != made.until_ms && entries[0].hold_state == Some(HoldState::Open);
    (refunded.is_none() || has_same_refund) && (!asked.ends_hold() || has_same_hold) && !has_other_end
}

fn is_same_change(asked: &Action, successor: Option<AccountId>, entry: &Found) -> bool {
    let names = |new: AccountId| {
        recorded_details(entry).is_none_or(|made| made.successor.is_some_and(|named| named.whole() == new.whole()))
    };
    match (*asked, entry.action()) {
        // The site chooses the payee of a new end or refill. The client compares their terms after any approval (E2).
        (Action::Transfer { .. }, Action::Transfer { amount, .. }) => amount == Amount::ZERO,
        (Action::Set { state, .. }, Action::Set { state: made, .. }) => state == made && successor.is_none_or(names),
        (Action::Open { .. }, Action::Open { .. }) => true,
        _ => false,
    }
}

//! Remembers the orders that were refused only because they came late, so that their callers try again (R22).
//!
//! For example, site B stalls while a sale of 3 arrives, and then refuses it as `too_late`. The customer has the money,
//! so the answer tells the till to use a new id. If that answer is lost, the till's copy of the request would get only
//! the stored refusal, and the customer would be declined. So the home *marks* the id, and gives every copy the same
//! advice.
//!
//! Only orders with a reference are marked, because two holders of an id could otherwise each renew it and pay. Marks
//! are not stored. Without its mark, a refusal is final, which is always safe.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::ledger::{Described, Leg};
use crate::types::{AccountId, TransferId};

/// Maximum number of marks, and of references that were given up. The oldest one is forgotten first.
const MARKS_MAX: usize = 16_384;

type PayerId = (AccountId, TransferId);

/// A payer's account, and the form in which its reference is compared.
type PayerReference = (AccountId, Box<str>);

/// The marks of late orders. Each payer of each leg has one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::ledger::node::home) struct LateOrders {
    marked: BTreeSet<PayerId>,
    by_reference: BTreeMap<PayerReference, PayerId>,
    by_age: VecDeque<(PayerId, Option<PayerReference>)>,
    /// The references that were given up most recently. A delayed attempt can arrive after that request.
    given_up: BTreeSet<PayerReference>,
    given_up_by_age: VecDeque<PayerReference>,
}

impl LateOrders {
    /// Marks an order that was just refused for the first time, unless it has no reference.
    pub(super) fn mark(&mut self, legs: &[Leg]) {
        if payers(legs).all(|share| reference_of(share).is_none()) {
            return;
        }

        for share in payers(legs) {
            self.marked.insert(id_of(share));
            self.by_reference.extend(reference_of(share).map(|reference| (reference, id_of(share))));
            self.by_age.push_back((id_of(share), reference_of(share)));
        }

        while self.by_age.len() > MARKS_MAX
            && let Some((id, reference)) = self.by_age.pop_front()
        {
            self.marked.remove(&id);
            if let Some(reference) = reference.filter(|reference| self.by_reference.get(reference) == Some(&id)) {
                self.by_reference.remove(&reference);
            }
        }
    }

    /// Returns true if a copy of this order may be tried again with a new id. That needs all its marks.
    pub(super) fn is_marked(&self, legs: &[Leg]) -> bool {
        payers(legs).all(|share| self.marked.contains(&id_of(share)))
            && payers(legs).any(|share| reference_of(share).is_some())
    }

    /// Erases the marks with the ids or the references of these legs.
    #[inline]
    pub(super) fn erase(&mut self, legs: &[Leg]) {
        if self.marked.is_empty() {
            return;
        }

        for share in payers(legs) {
            self.marked.remove(&id_of(share));
            if let Some(id) = reference_of(share).and_then(|reference| self.by_reference.remove(&reference)) {
                self.marked.remove(&id);
            }
        }
    }

    /// Rules out a new try for the late attempts of an order, whether they have arrived or not.
    pub(super) fn give_up(&mut self, legs: &[Leg]) {
        self.erase(legs);

        for reference in payers(legs).filter_map(reference_of) {
            if self.given_up.insert(reference.clone()) {
                self.given_up_by_age.push_back(reference);
            }
        }
        while self.given_up_by_age.len() > MARKS_MAX
            && let Some(oldest) = self.given_up_by_age.pop_front()
        {
            self.given_up.remove(&oldest);
        }
    }

    pub(super) fn was_given_up(&self, legs: &[Leg]) -> bool {
        payers(legs).filter_map(reference_of).any(|reference| self.given_up.contains(&reference))
    }

    pub(super) fn erase_id(&mut self, payer: AccountId, id: TransferId) {
        self.marked.remove(&(payer, id));
    }
}

fn payers(legs: &[Leg]) -> impl Iterator<Item = &Described> {
    legs.iter().flat_map(Leg::payers)
}

fn id_of(share: &Described) -> PayerId {
    (share.request.from, share.request.id)
}

fn reference_of(share: &Described) -> Option<PayerReference> {
    Some((share.request.from.whole(), share.details.reference_key()?.into()))
}

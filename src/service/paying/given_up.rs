//! Ends the attempts of an order that is given up while they are still being prepared (R20).
//!
//! The Ledger does not know an attempt that waits for a settlement or for the index, so it would refuse the request to
//! give up, and approve the attempt afterwards. Such an attempt therefore gets a deadline that has passed. An
//! overdue request ends the earlier attempts in the same way, but those then count as late, and not as given up (R22).

use std::collections::{BTreeMap, VecDeque};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::client::locked;
use crate::ledger::{Deadline, Leg, Order};
use crate::types::AccountId;

/// Maximum number of remembered references. The oldest one is forgotten first.
const REFERENCES_MAX: usize = 16_384;

/// A payer's account, and the form in which its reference is compared.
type PayerReference = (AccountId, Box<str>);

/// The orders that the clients of a node have given up most recently. The requests to give up are numbered from 1.
#[derive(Default)]
pub(crate) struct GivenUpOrders {
    count: AtomicU64,
    given_up: Mutex<RecentReferences>,
    overdue: Mutex<RecentReferences>,
}

#[derive(Default)]
struct RecentReferences {
    last_number: BTreeMap<PayerReference, u64>,
    by_number: VecDeque<(u64, PayerReference)>,
    /// The number of the last request of which a reference is forgotten.
    forgotten_up_to: u64,
}

impl GivenUpOrders {
    /// Returns the number of requests to give up so far.
    pub(in crate::service) fn count(&self) -> u64 {
        self.count.load(Ordering::Relaxed)
    }

    /// Remembers the references of an order, if it gives up or is overdue.
    pub(in crate::service) fn record(&self, order: &Order) {
        let Order::Legs { legs, .. } = order else { return };
        let mut recent = match legs.first().map(|leg| leg.payment.until) {
            Some(Deadline::PASSED) => locked(&self.given_up),
            Some(Deadline::OVERDUE) => locked(&self.overdue),
            _ => return,
        };

        let number = self.count.fetch_add(1, Ordering::Relaxed) + 1;
        for reference in legs.iter().flat_map(references) {
            recent.insert(number, reference);
        }
    }

    /// Ends the deadline of each leg that was given up since the order arrived, at which time the count was `seen`.
    /// Returns true if such a leg had time left, so not for an order that only finds its own record.
    pub(super) fn end_legs(&self, order: &mut Order, seen: u64) -> bool {
        let Order::Legs { legs, .. } = order else { return false };
        if self.count() == seen {
            return false;
        }

        locked(&self.overdue).end_legs(legs, seen, Deadline::OVERDUE);
        locked(&self.given_up).end_legs(legs, seen, Deadline::PASSED)
    }
}

impl RecentReferences {
    /// Gives the legs with a reference that was recorded after `seen` this deadline. Returns true if one had a later one.
    fn end_legs(&self, legs: &mut [Leg], seen: u64, deadline: Deadline) -> bool {
        // If a reference may have been forgotten, a refusal is the safe answer.
        let is_recorded = |reference| *self.last_number.get(&reference).unwrap_or(&self.forgotten_up_to) > seen;

        let mut has_ended = false;
        for leg in legs.iter_mut().filter(|leg| leg.payment.until > deadline && references(leg).any(is_recorded)) {
            has_ended = true;
            for share in leg.shares_mut() {
                share.until = deadline;
            }
        }
        has_ended
    }

    fn insert(&mut self, number: u64, reference: PayerReference) {
        self.last_number.insert(reference.clone(), number);
        self.by_number.push_back((number, reference));

        if self.by_number.len() > REFERENCES_MAX
            && let Some((oldest, reference)) = self.by_number.pop_front()
            && self.last_number.get(&reference) == Some(&oldest)
        {
            self.last_number.remove(&reference);
            self.forgotten_up_to = oldest;
        }
    }
}

fn references(leg: &Leg) -> impl Iterator<Item = PayerReference> {
    leg.payers().filter_map(|share| Some((share.request.from.whole(), share.details.reference_key()?.into())))
}

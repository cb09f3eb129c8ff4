//! Makes the approvals of a lost store again, under their first ids and with their first times (R19).
//!
//! A client reads such approvals from the old store, and sends each as a *repeated* order. Their ids are at or below
//! the *horizon* of the lost store: the id up to which the new store rejects all unknown ids as expired.
//!
//! A repeated order is decided like a new one, except that this horizon does not count for it, and that its refusal is
//! not remembered.

use std::collections::BTreeMap;

use super::LocalBank;
use super::paying::pending::PendingOrders;
use crate::ledger::node::outcome::Lookup;
use crate::ledger::{Leg, Order, RepetitionFacts};
use crate::types::{AccountId, TransferId};

/// The repeated requests that are being decided, or are pending.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Repetitions {
    /// Their first approvals, by debit account and id.
    by_identity: BTreeMap<(AccountId, TransferId), FirstApproval>,
    /// True while the home decides a repeated order that has just arrived. That order must not be taken for a retry of
    /// itself.
    is_arriving: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct FirstApproval {
    time_ms: u64,
    facts: RepetitionFacts,
}

impl Repetitions {
    /// Records the arrival of an order that a lost store has approved at `time_ms`.
    pub(super) fn begin_arrival(
        &mut self,
        pending: &PendingOrders,
        order: &Order,
        time_ms: u64,
        facts: RepetitionFacts,
    ) {
        // An id that is pending already stays an ordinary request, because its clients rely on a final refusal.
        for (account, id) in order.identities().filter(|(account, id)| pending.find(*account, *id).is_none()) {
            self.by_identity.insert((account, id), FirstApproval { time_ms, facts });
        }
        self.is_arriving = true;
    }

    /// Records that an order returns from its second search, and may be a repeated one (C18).
    pub(super) fn begin_return(&mut self) {
        self.is_arriving = true;
    }

    /// Records that the order which has arrived or returned is decided or pending.
    pub(super) fn end_arrival(&mut self) {
        self.is_arriving = false;
    }

    /// Returns the time of the first approval, if the request is being repeated.
    pub(super) fn repeated_ms(&self, account: AccountId, id: TransferId) -> Option<u64> {
        self.by_identity.get(&(account, id)).map(|first| first.time_ms)
    }

    /// Returns true if the request repeats a refill.
    pub(super) fn is_refill(&self, account: AccountId, id: TransferId) -> bool {
        self.by_identity.get(&(account, id)).is_some_and(|first| first.facts.is_refill)
    }

    /// Returns true if the node repeats an id of its own old store, which may be ahead of its clock (B8).
    pub(super) fn is_own(&self, id: TransferId) -> bool {
        self.by_identity.iter().any(|((_, repeated), first)| *repeated == id && first.facts.is_own)
    }

    /// Returns true if a request may be executed although its id has expired.
    pub(super) fn is_exempt_from_horizon(&self, local: &LocalBank, account: AccountId, id: TransferId) -> bool {
        self.repeated_ms(account, id).is_some()
            && Some(id) <= local.bank.members().lost_up_to(local.me)
            // An open hold with this id proves that the request was already repeated, even if the memory has forgotten
            // that.
            && local.open_hold((account, id)).is_none()
    }

    /// Returns `known`, which the memory of outcomes has found for an id. An expired id counts as new if it is exempt.
    pub(super) fn with_exemption(
        &self,
        local: &LocalBank,
        known: Lookup,
        account: AccountId,
        id: TransferId,
    ) -> Lookup {
        if known == Lookup::Expired && self.is_exempt_from_horizon(local, account, id) { Lookup::New } else { known }
    }

    /// Returns true if these legs are a client's retry of a repeated order that is pending. The client must not join
    /// that order, whose refusal would not be final.
    pub(super) fn is_retry_of_repeated(&self, legs: &[Leg]) -> bool {
        let mut requests = legs.iter().flat_map(Leg::shares).map(|share| &share.request);
        !self.is_arriving && requests.any(|request| self.repeated_ms(request.from, request.id).is_some())
    }

    /// Forgets the repeated requests that are not pending. Each step ends with this.
    pub(super) fn forget_decided(&mut self, pending: &PendingOrders) {
        self.by_identity.retain(|(account, id), _| pending.find(*account, *id).is_some());
    }
}

//! Finds out what became of a request at this node (its *home*), when the caller knows the id but not the payer.
//!
//! The memory of outcomes is organized by account, so a search reads all accounts. It does that in several steps if
//! they are many, so that payments need not wait. Holds have an index by id, and need no such search.

use std::collections::{BTreeMap, BTreeSet};

use super::known_ids::KnownIds;
use super::pending::PendingOrders;
use crate::ledger::node::home::holds::HoldLists;
use crate::ledger::node::home::{Clock, LocalBank};
use crate::ledger::node::outcome::{Content, Lookup, Outcome};
use crate::ledger::refusal::Refusal;
use crate::ledger::requests::payment_entries::entries_around;
use crate::ledger::{Action, Approval, Found, Memory, Operation, Request, SettledAt, Verdict};
use crate::types::{AccountId, TransferId};

/// Number of accounts in one step, which takes some tenths of a millisecond.
pub(crate) const TRACED_AT_ONCE: usize = 4_096;

/// A search in progress.
#[derive(Clone, Debug)]
pub struct Tracing {
    id: TransferId,
    searched_accounts: usize,
    /// Outcomes by account. A decision during the search may be missing.
    found: BTreeMap<AccountId, Found>,
}

/// A read-only view of all the tables in which a home may find an id.
pub(in crate::ledger::node::home) struct Tracer<'a> {
    pub(super) local: &'a LocalBank,
    pub(super) pending: &'a PendingOrders,
    pub(super) memory: &'a Memory,
    pub(super) hold_lists: &'a HoldLists,
    pub(super) ids: KnownIds<'a>,
    pub(super) clock: &'a Clock,
    pub(super) settled_at: &'a SettledAt,
}

impl Tracer<'_> {
    /// Begins a search with the small tables: recently rejected ids, pending requests, and ids of accounts that are not
    /// in the chain.
    pub(in crate::ledger::node::home) fn begin(&self, id: TransferId) -> Tracing {
        // An id that was rejected as expired is never executed from now on. Only the chain shows whether it was
        // executed earlier.
        let rejected_ids = self.clock.rejected_ids(id).map(|account| (account, self.found_expired(id, account)));
        let pending = self.pending.payers_of(id).filter_map(|payer| Some((payer, self.found_pending(id, payer)?)));
        let decided =
            self.memory.find_shared(id).map(|(from, content, outcome)| self.found_entry(id, from, content, outcome));
        Tracing { id, searched_accounts: 0, found: rejected_ids.chain(pending).chain(decided).collect() }
    }

    /// Searches the next accounts. Returns all outcomes once the last account is searched, and `None` until then.
    pub(in crate::ledger::node::home) fn search_next_accounts(&self, tracing: &mut Tracing) -> Option<Vec<Found>> {
        let accounts = tracing.searched_accounts..tracing.searched_accounts + TRACED_AT_ONCE;
        let found = self.memory.find_among(self.local.bank.balances(), tracing.id, accounts.clone());
        let found = found.map(|(from, content, outcome)| self.found_entry(tracing.id, from, content, outcome));
        tracing.found.extend(found);
        tracing.searched_accounts = accounts.end;

        let is_complete = self.memory.accounts_len() <= accounts.end;
        is_complete.then(|| std::mem::take(&mut tracing.found).into_values().map(|one| self.with_shares(one)).collect())
    }

    /// Returns the remembered holds with an id. If a hold lists several payers, each payer that contributes nothing has
    /// an entry of 0 (L15).
    ///
    /// A settled hold that [`HoldLists`] lacks has neither these entries nor details, which are only in its block.
    pub(in crate::ledger::node::home) fn holds(&self, id: TransferId) -> Vec<Found> {
        let mut traces = self.hold_lists.traces(self.local, id);
        let find = |payer| self.memory.find_own(self.local.bank.balances(), (id, payer));

        let mut payers = BTreeSet::new();
        for holder in self.memory.holders(id).filter(|holder| traces.iter().all(|found| found.from != *holder)) {
            let seq = find(holder).and_then(|(_, outcome)| outcome.seq());
            let group = seq.and_then(|seq| self.local.book.extras().group_of(seq)).into_iter().flatten();
            let entries = group.filter_map(|seq| self.local.unsettled_entry(seq)).filter(|entry| entry.id == id);
            payers.extend(entries.map(Operation::account).chain([holder]));
        }

        traces.extend(payers.into_iter().filter_map(|payer| {
            let (content, outcome) = find(payer)?;
            Some(self.with_shares(self.found_entry(id, payer, content, outcome).1))
        }));
        traces
    }

    /// Adds each payer's share of an unsettled payment. The shares of a settled payment are in its block.
    fn with_shares(&self, found: Found) -> Found {
        let Verdict::Approved(Approval { seq, .. }) = found.verdict else { return found };
        Found {
            parts: entries_around(seq, |seq| self.local.unsettled_entry(seq).copied(), self.local.book.extras()),
            ..found
        }
    }

    /// Looks up an id for one account, in constant time. Returns `None` if the id is new. The outcome may not be
    /// durable yet.
    pub(in crate::ledger::node::home) fn recall(&self, id: TransferId, account: AccountId) -> Option<Found> {
        if let Some(found) = self.found_pending(id, account) {
            return Some(found);
        }

        // The memory files an id under its account, or under the owner `None` if the chain has no such account here.
        let existing = self.local.bank.balances();
        let owner = self.local.own_place(account).map(|_| account);
        if let Some((content, outcome)) = self.memory.find(existing, owner, (id, account)) {
            return Some(self.found_entry(id, account, content, outcome).1);
        }

        // An unknown id is new only if this node would certainly remember it.
        let is_forgotten = matches!(self.memory.look_up_id(existing, owner, (id, account)), Lookup::Expired)
            || !self.local.is_home_of(account)
            || self.ids.may_be_refused_by_previous_home(account, id);
        is_forgotten.then(|| self.found_expired(id, account))
    }

    fn found_pending(&self, id: TransferId, payer: AccountId) -> Option<Found> {
        let (number, position) = self.pending.find(payer, id)?;
        let leg = &self.pending.get(number)?.order.legs[position];
        let share = leg.shares().find(|share| share.request.from == payer)?;
        let request = Request { amount: self.ids.refused_amount(leg, share), ..share.request };
        Some(Found::new(id, &request.action(Some(&share.details)), Verdict::Pending))
    }

    fn found_expired(&self, id: TransferId, account: AccountId) -> Found {
        Found::new(id, &Action::Open { account }, Verdict::Refused(self.local.grounds(account, Refusal::Expired)))
    }

    fn found_entry(&self, id: TransferId, from: AccountId, content: Content, outcome: Outcome) -> (AccountId, Found) {
        let verdict = match outcome {
            Outcome::Approved(seq) => {
                Verdict::Approved(Approval { origin: self.local.me, seq, height: self.settled_at.height_of(seq) })
            }
            Outcome::Refused(grounds, _) => Verdict::Refused(grounds),
        };
        let (time_ms, details) = match &verdict {
            Verdict::Approved(approval) => self.local.time_and_details_of(approval.seq),
            Verdict::Refused(_) | Verdict::Pending => (None, None),
        };

        (from, Found::new(id, &content.action(from), verdict).described(time_ms, details))
    }
}

#[cfg(test)]
mod tests;

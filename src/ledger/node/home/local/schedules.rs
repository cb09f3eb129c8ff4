//! The expiry dates (*ends*), the periodic refills and the packs of accounts, according to the chain and the log (E2,
//! E3, F2, P3).
//!
//! A change in the log overrides the chain, because it will be settled after everything that the chain has now.

use std::collections::BTreeSet;

use crate::ledger::chain::bank::packs::{Loads, PackEvent};
use crate::ledger::chain::bank::schedules::{EndRecord, ScheduleEvent, Schedules};
use crate::ledger::node::home::{LocalBank, successors};
use crate::ledger::{AccountState, End, Refill};
use crate::types::{AccountId, Amount, Seq, sum};

impl LocalBank {
    /// Returns the end of the account that a part belongs to, in milliseconds since 1970.
    pub(in crate::ledger::node::home) fn expires_ms(&self, part: AccountId) -> Option<u64> {
        // The fast path: without an expiry rule, no account expires.
        self.bank.expiry_rules().first()?;
        let account = self.bank.whole_of(part);
        match self.unsettled_schedules.ends.get(&account) {
            Some(EndRecord(end, _)) => self.bank.expiry_rule_for(account).and(end.ms()),
            None => self.bank.expires_ms(account),
        }
    }

    /// Like [`Self::expires_ms`], for a payee. For a replaced account, returns the earlier of its own date and that of
    /// its last successor.
    pub(in crate::ledger::node::home) fn payee_expires_ms(&self, part: AccountId) -> Option<u64> {
        let of_successor = successors::last_successor(self, part).and_then(|new| self.expires_ms(new));
        self.expires_ms(part).into_iter().chain(of_successor).min()
    }

    /// Returns the last change of an account's end.
    pub(in crate::ledger::node::home) fn end_record(&self, account: AccountId) -> Option<EndRecord> {
        self.unsettled_schedules.ends.get(&account).or_else(|| self.bank.schedules().ends.get(&account)).copied()
    }

    /// Returns the time of the entry that has set an account's end.
    pub(in crate::ledger::node::home) fn dated_ms(&self, account: AccountId) -> Option<u64> {
        self.end_record(account).map(|EndRecord(_, entry_ms)| entry_ms)
    }

    /// Returns true if an account has expired by the time of this node.
    pub(in crate::ledger::node::home) fn has_expired(&self, part: AccountId) -> bool {
        self.expires_ms(part).is_some_and(|expires_ms| expires_ms <= self.wall_ms)
    }

    /// Returns true if an account cannot be paid this amount at `time_ms`, because it is closed or has expired. An end
    /// does not refuse money that only passes through: to a successor, or to a float that the part owes (E3).
    pub(in crate::ledger::node::home) fn takes_no_money(&self, part: AccountId, amount: Amount, time_ms: u64) -> bool {
        let has_expired = || self.payee_expires_ms(part).is_some_and(|expires_ms| expires_ms <= time_ms);
        let passes_through = || successors::receiver_for(self, part).is_some() || self.pays_debt(part, amount);
        self.state_of(part) == AccountState::Closed || has_expired() && !passes_through()
    }

    /// Returns true if all of a payment into a part goes to its debts.
    fn pays_debt(&self, part: AccountId, amount: Amount) -> bool {
        let owed = self.owed_by(part);
        if owed == Amount::ZERO {
            return false;
        }

        let Some(at) = self.usable_place(part) else { return false };
        sum([amount, self.part_spendable(part, at), self.in_transit_to(part)]) <= owed
    }

    /// Returns true if no block has the last change of an account's end.
    pub(in crate::ledger::node::home) fn has_unsettled_end(&self, account: AccountId) -> bool {
        self.unsettled_schedules.ends.place(account).is_some()
    }

    /// Returns the refill of an account, which may be stopped.
    pub(in crate::ledger::node::home) fn refill_of(&self, account: AccountId) -> Option<&Refill> {
        self.unsettled_schedules.refills.get(&account).or_else(|| self.bank.refill_of(account))
    }

    /// Returns the accounts whose running refills are paid by one of these accounts. Reads all refills.
    pub(in crate::ledger::node::home) fn accounts_refilled_by(
        &self,
        sources: &BTreeSet<AccountId>,
    ) -> BTreeSet<AccountId> {
        let is_paid = |refill: &Refill| !refill.is_stopped && sources.contains(&self.bank.whole_of(refill.source));
        let refills = self.bank.schedules().refills.entries().chain(self.unsettled_schedules.refills.entries());
        let paid = refills.filter(|(_, refill)| is_paid(refill)).map(|(account, _)| account);
        // The log may have changed a settled refill.
        paid.filter(|account| self.refill_of(*account).is_some_and(is_paid)).collect()
    }

    /// Applies the event of an entry that is in the log.
    pub(in crate::ledger::node::home) fn apply_schedule(&mut self, event: ScheduleEvent) {
        let account = self.bank.whole_of(event.part);
        self.unsettled_schedules.apply(account, event, Some(self.bank.schedules()));
        self.cache_end(account);
    }

    /// Returns true if the chain or the log has opened a pack account.
    #[inline]
    pub(in crate::ledger::node::home) fn has_pack_accounts(&self) -> bool {
        !self.bank.schedules().packs.is_empty() || !self.unsettled_schedules.packs.is_empty()
    }

    /// Returns the loads of the account that a part belongs to, or `None` if it is no pack account.
    pub(in crate::ledger::node::home) fn loads_of(&self, part: AccountId) -> Option<&Loads> {
        let unsettled = &self.unsettled_schedules.packs;
        let logged = if unsettled.is_empty() { None } else { unsettled.get(&part.whole()) };
        logged.or_else(|| self.bank.loads_of(part))
    }

    /// Returns the date until which the money of an account lasts at most: its end, or the date of its latest pack.
    /// Returns `None` for a pack account without loads.
    pub(in crate::ledger::node::home) fn last_date_of(&self, account: AccountId) -> Option<End> {
        match self.loads_of(account) {
            Some(loads) => loads.last_date(),
            None => Some(self.expires_ms(account).into()),
        }
    }

    /// Returns true if a part belongs to a pack account.
    #[inline]
    pub(in crate::ledger::node::home) fn has_packs(&self, part: AccountId) -> bool {
        self.has_pack_accounts() && self.loads_of(part).is_some()
    }

    /// Applies the effect that an entry in the log has on packs.
    pub(in crate::ledger::node::home) fn apply_to_packs(&mut self, event: PackEvent) {
        // A load into a part at another site counts only with its block, like its money.
        if self.is_home_of(event.part) {
            let grace_ms = self.bank.grace_ms_of(event.part);
            self.unsettled_schedules.apply_to_packs(event, grace_ms, Some(self.bank.schedules()));
        }
    }

    /// Takes all parts of an account off the fast path of payments, if the account has an end.
    pub(in crate::ledger::node::home) fn cache_end(&mut self, part: AccountId) {
        let account = self.bank.whole_of(part);
        let has_end = self.has_unsettled_end(account) || self.bank.schedules().ends.place(account).is_some();
        if !has_end {
            return;
        }
        let Some(at) = self.usable_place(account) else { return };

        self.book.mark_end(at);
        if self.book.is_shared(at) || self.book.has_openings() {
            let parts: Vec<_> = self.usable_parts(account).collect();
            for (_, at) in parts {
                self.book.mark_end(at);
            }
        }
    }

    /// Forgets the changes that a block has taken out of the log.
    pub(in crate::ledger::node::home) fn drop_settled_schedules(&mut self) {
        if !self.unsettled_schedules.is_empty() {
            self.apply_logged_schedules();
        }
    }

    /// Computes ends, refills and packs again, from the chain and the log.
    pub(in crate::ledger::node::home) fn rebuild_schedules(&mut self) {
        let ending = self.bank.schedules().ends.names().map(|account| ((), account));
        for at in self.bank.balances().places_of(ending).filter_map(|((), at)| at) {
            self.book.mark_end(at);
        }
        self.copy_rules_to_parts();
        self.apply_logged_schedules();
    }

    /// Recomputes the unsettled ends, refills and packs from the log.
    fn apply_logged_schedules(&mut self) {
        self.unsettled_schedules = Schedules::default();

        let extras = self.book.extras();
        let entries = self.log().zip(extras.times_ms()).zip(self.log_first().0..);
        let mut events = Vec::new();
        let mut pack_events = Vec::new();
        for ((operation, time_ms), seq) in entries {
            let details = extras.details(Seq(seq));
            events.extend(ScheduleEvent::of(operation, time_ms, details));
            pack_events.extend(PackEvent::of(operation, time_ms, details));
        }

        for event in events {
            self.apply_schedule(event);
        }
        for event in pack_events {
            self.apply_to_packs(event);
        }
    }
}

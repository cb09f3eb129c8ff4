//! Finds the accounts whose expiry date or refill is wrong because of a bad clock or a long outage (E8). Changes
//! nothing.
//!
//! A home cannot prevent this, because a clock that jumps forward looks the same as a long shutdown. An automatic
//! repair would be unsafe too, because it would pay all refills again after a clock was set back. So the home only
//! reports these accounts, and an operator starts the repair.
//!
//! This file also finds the successors that lack the date of a card that a limited site has replaced (C10).

use std::collections::BTreeSet;

use super::Chore;
use crate::ledger::chain::bank::schedules::EndRecord;
use crate::ledger::entries::calendar::DAY_MS;
use crate::ledger::node::home::limited::LimitedSites;
use crate::ledger::node::home::{Clock, LocalBank, successors};
use crate::ledger::{AccountState, Bank};
use crate::types::AccountId;

/// The longest time between computing an expiry date and dating its entry, in milliseconds.
const DATING_DELAY_MAX_MS: u64 = 5_000;

/// The state by which a home judges the times of its ends and refills.
#[derive(Clone, Copy)]
pub(in crate::ledger::node::home) struct Timing<'a> {
    pub(in crate::ledger::node::home) local: &'a LocalBank,
    pub(in crate::ledger::node::home) limited: &'a LimitedSites,
    pub(in crate::ledger::node::home) clock: &'a Clock,
    pub(in crate::ledger::node::home) voters_ms: u64,
}

impl Timing<'_> {
    /// Returns the chores of all accounts that may be mistimed. Only their times are read, so this is quick.
    pub(super) fn all_suspects(self) -> impl Iterator<Item = Chore> {
        let local = self.local;
        let schedules = local.bank.schedules();
        let refills = schedules.refills.entries().filter(move |(_, refill)| refill.is_mistimed(self.voters_ms));
        let ends = schedules.ends.entries().filter(move |(_, record)| self.is_wrong_date(record.1));
        let refills = refills.filter_map(|(account, _)| local.own_place(account)).map(Chore::Refill);
        refills.chain(ends.filter_map(|(account, _)| local.own_place(account)).map(Chore::Sweep))
    }

    /// Returns the chores for the accounts that lack the date of a replaced card, among these accounts and their last
    /// successors, each with its due time. The home holds back the sweep, and one voter writes the date.
    pub(super) fn unconfirmed_among(self, parts: impl IntoIterator<Item = AccountId>) -> Vec<(u64, Chore)> {
        let local = self.local;
        let last = |part| successors::last_successor(local, part).unwrap_or_else(|| local.bank.whole_of(part));
        let accounts: BTreeSet<_> = parts.into_iter().map(last).collect();

        let mut chores = Vec::new();
        for account in accounts {
            if successors::unconfirmed_date(local, self.limited, account).is_none() {
                continue;
            }
            chores.extend(local.own_place(account).map(|at| (0, Chore::Sweep(at))));
            // The date needs a collection that begins from now on, which shows any later change.
            if successors::writes_date_of(local, account) {
                chores.extend(local.bank.balances().place(account).map(|at| (self.voters_ms, Chore::PassDate(at))));
            }
        }
        chores
    }

    /// Returns true if the next refill of an account is more than two periods ahead.
    pub(super) fn has_late_refill(self, account: AccountId) -> bool {
        self.local.refill_of(account).is_some_and(|refill| refill.is_mistimed(self.voters_ms))
    }

    /// Returns true if an expiry rule has computed the account's settled expiry date from a wrong opening date.
    pub(super) fn has_wrong_term(self, account: AccountId) -> bool {
        let bank = &self.local.bank;
        let Some(&record @ EndRecord(_, entry_ms)) = bank.schedules().ends.get(&account) else { return false };
        self.is_wrong_date(entry_ms) && is_dated_by_rule(bank, account, record)
    }

    /// Returns true if an entry is dated more than a day before the bank's first entry, or by a shop whose estimate of
    /// the time was more than a day behind.
    fn is_wrong_date(self, entry_ms: u64) -> bool {
        // Ignore a first entry that is dated in the future, because either its clock or the present one is wrong.
        let first_ms = self.local.bank.first_entry_ms().filter(|first_ms| *first_ms <= self.voters_ms);
        Some(entry_ms.saturating_add(DAY_MS)) < first_ms || self.clock.lag_of_entry_ms(entry_ms) > DAY_MS
    }
}

/// Returns true if an expiry date is the one that a rule gives to an opening or a renewal at the time of its entry.
pub(in crate::ledger::node::home) fn is_dated_by_rule(bank: &Bank, account: AccountId, record: EndRecord) -> bool {
    let EndRecord(end, entry_ms) = record;
    let times_ms = [entry_ms, entry_ms.saturating_sub(DATING_DELAY_MAX_MS)];
    let rules = bank.expiry_history().filter(|rule| account.name().starts_with(&*rule.prefix));
    rules.flat_map(|rule| times_ms.map(|ms| rule.end_of_new(ms))).any(|term| term == Some(end))
}

/// Returns true if an account owes more than it has. Frozen accounts do not count, because a thief may have caused their
/// debts.
pub(super) fn has_uncovered_debt(local: &LocalBank, account: AccountId) -> bool {
    if local.bank.marks().debts().is_empty() || local.state_of(account) == AccountState::Frozen {
        return false;
    }

    let balance = local.whole_balance(account);
    balance.owed > balance.total
}

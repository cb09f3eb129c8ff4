//! Moves the money of replaced accounts: first to their debts, then to their successors (C2, C3).
//!
//! Each site moves its own parts, by its chain and its log. None waits for a site that is off.

use std::collections::BTreeSet;

use super::RECORD_ENTRIES;
use crate::ledger::effect::Effect;
use crate::ledger::home::{Home, HomeAction, Step};
use crate::ledger::{AccountState, Block, DebtMark, Details};
use crate::types::{AccountId, Amount, sum};

/// The most unfinished accounts that are examined for one block. Debts that nobody pays add up over the years.
const RETRIES_MAX: usize = 32;

/// The replaced accounts that may need an entry of this site.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::ledger::home) struct ForwardQueue {
    /// Accounts to examine at the end of this step.
    due: BTreeSet<AccountId>,
    /// Accounts to examine again: they owe, or their money could not leave.
    unfinished: BTreeSet<AccountId>,
    /// The unfinished account with which the next retry begins.
    next: Option<AccountId>,
}

impl ForwardQueue {
    /// Makes the next unfinished accounts due, in turn.
    fn retry(&mut self) {
        let first = self.next.unwrap_or(AccountId::FIRST);
        let mut in_turn = self.unfinished.range(first..).chain(self.unfinished.range(..first)).copied();
        self.due.extend(in_turn.by_ref().take(RETRIES_MAX));
        self.next = in_turn.next();
    }
}

impl Home {
    /// Records that the money or the debts of an account have changed, if it is replaced.
    #[inline]
    pub(in crate::ledger::home) fn note_if_replaced(&mut self, account: AccountId) {
        if self.holds.open().has_successors() && self.successor_of(account).is_some() {
            self.forwarding.due.insert(self.bank.whole_of(account));
        }
    }

    /// Has all replaced accounts examined, because the state was computed again.
    pub(in crate::ledger::home) fn note_all_replaced(&mut self) {
        self.forwarding.due = self.holds.open().successors().map(|(part, _)| self.bank.whole_of(part)).collect();
    }

    /// Has the unfinished accounts examined after a block, and those for which it brings a debt.
    pub(in crate::ledger::home) fn note_replaced_debtors(&mut self, block: &Block) {
        self.forwarding.retry();
        if !self.holds.open().has_successors() || self.bank.marks().debts().is_empty() {
            return;
        }
        for (entry, _, details) in block.entries() {
            if details.is_some_and(|details| details.debt == Some(DebtMark::Advance)) {
                let (_, debtor, _) = entry.operation.parts();
                self.note_if_replaced(debtor);
            }
        }
    }

    /// Examines unfinished accounts without a block, because links and allowances change.
    pub(crate) fn retry_forwarding(&mut self) -> Vec<Effect<HomeAction>> {
        self.forwarding.retry();
        self.finish(Step::default())
    }

    /// Moves the money of the replaced accounts that have changed.
    pub(in crate::ledger::home) fn forward_due(&mut self, step: &mut Step) {
        if self.forwarding.due.is_empty() || !self.is_ready() || self.is_paused() {
            return;
        }
        let before = self.last_seq();
        self.repay_debts(step);
        while let Some(old) = self.forwarding.due.pop_first() {
            if let Some(new) = self.receiver_for(old) {
                self.forward(step, old, new);
            }
            if self.successor_of(old).is_some() && (self.has_debts(old) || !self.funded_parts(old).is_empty()) {
                self.forwarding.unfinished.insert(old);
            } else {
                self.forwarding.unfinished.remove(&old);
            }
        }
        step.settle |= self.last_seq() > before;
    }

    /// Returns the replaced accounts of which this site still has free money, each with the account that is to get it.
    pub(in crate::ledger::home) fn accounts_to_forward(&self) -> impl Iterator<Item = (AccountId, AccountId)> {
        let funded = self.forwarding.unfinished.iter().filter(|old| !self.funded_parts(**old).is_empty());
        funded.filter_map(|old| Some((*old, self.receiver_for(*old)?)))
    }

    /// Returns the last successor of an account, if it can be paid. Blocks do not check successors (L1).
    pub(super) fn receiver_for(&self, old: AccountId) -> Option<AccountId> {
        let exists = |new: &AccountId| self.usable_place(*new).is_some() && self.bank.units().is_one_unit(old, *new);
        self.last_successor(old).filter(exists).filter(|new| self.state_of(*new) != AccountState::Closed)
    }

    fn forward(&mut self, step: &mut Step, old: AccountId, new: AccountId) {
        for part in self.funded_parts(old) {
            self.cover_debts(step, (part, old), self.paid_first_by_others(part));
            let amount = self.spendable(part).unwrap_or_default();
            if amount > Amount::ZERO && self.has_room_for(RECORD_ENTRIES) {
                match self.admit_forwarding(old, new, amount) {
                    Amount::ZERO => self.give_to_a_voter(step, part, amount),
                    portion => self.pay_to_successor(step, part, new, portion),
                }
            }
        }
        if self.has_debts(old) && self.state_of(new).is_open() {
            // The other sites of the old account pay with what they have of it.
            let others = self.usable_parts(old).filter(|(part, _)| self.owed_by(*part) == Amount::ZERO);
            let left = sum(others.map(|part| self.part_spendable(part)));
            for part in self.funded_parts(new) {
                self.cover_debts(step, (part, old), sum([left, self.paid_first_by_others(part)]));
            }
        }
    }

    /// Returns this site's parts of an account that have free money.
    fn funded_parts(&self, account: AccountId) -> Vec<AccountId> {
        let parts = self.usable_parts(account).map(|(part, _)| part);
        parts.filter(|part| self.spendable(*part) > Some(Amount::ZERO)).collect()
    }

    /// Returns the free money of the parts that pay a debt before `own`: those with smaller names, at sites that are on.
    /// If each paid all of it, the surplus could lie at a shop that is off.
    fn paid_first_by_others(&self, own: AccountId) -> Amount {
        let pays_first = |part: AccountId| {
            part < own && self.owed_by(part) == Amount::ZERO && !self.is_out_of_reach(self.bank.home_of(part))
        };
        sum(self.bank.parts_of(own).filter(|(part, _)| pays_first(*part)).map(|part| self.part_spendable(part)))
    }

    /// Pays into the successor's part at this site if it has one, or if its home is out of reach, and else at its home.
    pub(super) fn pay_to_successor(&mut self, step: &mut Step, from: AccountId, new: AccountId, amount: Amount) {
        let (id, here) = (self.id_of_now(), new.at(self.me).unwrap_or(new));
        if amount > Amount::ZERO && self.is_out_of_reach(self.bank.home_of(new)) {
            self.open_part(step, id, here);
        }
        let has_part = self.usable_place(here).is_some() && self.bank.whole_of(here) == new;
        let details = Details { replaces: Some(self.bank.whole_of(from).into()), ..Details::default() };
        self.append_own_transfer(step, id, (from, if has_part { here } else { new }, amount), Some(&details));
    }
}

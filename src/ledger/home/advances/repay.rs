//! Repayments (A6). The home of a part pays the part's free money to the floats that it owes, before it decides anything
//! else. It asks the other sites for the rest until the debt is gone.
//!
//! A *part* is the money of an account at one site. A *float* is an account that has made advances.

use std::collections::BTreeSet;

use crate::ledger::home::{Home, LACKS_MAX, Step};
use crate::ledger::{Action, Deadline, DebtMark, Debts, Details, Operation};
use crate::types::{AccountId, Amount, NodeId, TransferId, sum};

/// Pause between two requests for the money that a part owes, in milliseconds.
const ASK_EVERY_MS: u64 = 2_000;

/// Pause before the next parts are asked for, if more of them owe than one request has room for.
const ASK_FOR_REST_MS: u64 = 100;

/// The note with which a successor pays a debt (C3).
const SUCCESSOR_NOTE: &str = "debt of the replaced account";

/// The work of a home on its debts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::ledger::home) struct Repayments {
    /// Parts that owe, and may have got free money. Empty unless the home cannot append.
    due: BTreeSet<AccountId>,
    /// The time of the next request to other sites, on the steady clock.
    ask_at_ms: u64,
    /// The part with which that request begins, if the last one had no room for all.
    ask_from: Option<AccountId>,
}

impl Home {
    /// Returns the debts of this home's parts, including unsettled ones.
    #[inline]
    pub(in crate::ledger::home) fn own_debts(&self) -> &Debts {
        self.holds.open().debts()
    }

    /// Returns the debts that this node knows of an account and to it: those of its log, if it is the home.
    fn debts_at(&self, account: AccountId) -> &Debts {
        if self.is_home_of(account) { self.own_debts() } else { self.bank.marks().debts() }
    }

    /// Returns how much a part owes, as far as this node knows.
    pub(in crate::ledger::home) fn owed_by(&self, part: AccountId) -> Amount {
        self.debts_at(part).owed_by(part)
    }

    /// Returns true if a part of an account owes money, or if the account is owed some.
    pub(in crate::ledger::home) fn has_debts(&self, account: AccountId) -> bool {
        let is_involved =
            |part| self.owed_by(part) > Amount::ZERO || self.debts_at(part).to(part, None).next().is_some();
        self.usable_parts(account).any(|(part, _)| is_involved(part))
    }

    /// Records that an account of this home may have got free money.
    #[inline]
    pub(in crate::ledger::home) fn note_credit(&mut self, account: AccountId) {
        if !self.own_debts().is_empty() && self.own_debts().of(account).next().is_some() {
            self.floats.repayments.due.insert(account);
        }
    }

    /// Records that any part that owes may have free money, because the state was computed again.
    pub(in crate::ledger::home) fn note_all_debts(&mut self) {
        self.floats.repayments.due = self.own_debts().iter().map(|debt| debt.account).collect();
    }

    /// Repays with the money that the last entry has paid in or released.
    #[cold]
    pub(in crate::ledger::home) fn repay_after(
        &mut self,
        step: &mut Step,
        operation: &Operation,
        details: Option<&Details>,
    ) {
        let (from, to, _) = operation.parts();
        self.note_credit(to);
        // After a repayment, the loop that has made it goes on.
        if details.is_none_or(|details| details.debt.is_none()) {
            self.note_credit(from);
            self.repay_debts(step);
        }
    }

    /// Pays the free money of parts that owe to their floats, as far as the log has room.
    ///
    /// The state of an account does not matter: the debt of a stolen card is written off by paying into it.
    pub(in crate::ledger::home) fn repay_debts(&mut self, step: &mut Step) {
        // No entry may come between those of a group (L6).
        let is_in_group = || self.book.extras().group_cut_at(self.last_seq().next()).is_some();
        if self.floats.repayments.due.is_empty() || !self.is_ready() || self.is_paused() || is_in_group() {
            return;
        }
        let mark = Details { debt: Some(DebtMark::Repayment), ..Details::default() };
        while self.has_room()
            && let Some(part) = self.floats.repayments.due.pop_first()
        {
            let free = self.spendable(part).unwrap_or_default();
            let Some(debt) = self.own_debts().of(part).next().filter(|_| free > Amount::ZERO) else { continue };
            self.append_own_transfer(step, self.id_of_now(), (part, debt.float, free.min(debt.amount)), Some(&mark));
            // The part may owe several floats.
            self.note_credit(part);
        }
    }

    /// Pays out of `from` into the parts of `debtor` that owe, whose sites then repay (L18, C2). Leaves the amount
    /// `by_others` to other sites.
    pub(in crate::ledger::home) fn cover_debts(
        &mut self,
        step: &mut Step,
        (from, debtor): (AccountId, AccountId),
        mut by_others: Amount,
    ) {
        let minus = |amount: Amount, less| amount.checked_sub(less).unwrap_or_default();
        let is_of_successor = self.bank.whole_of(from) != self.bank.whole_of(debtor);
        let note = is_of_successor.then(|| Details { note: Some(SUCCESSOR_NOTE.into()), ..Details::default() });
        let owing = self.usable_parts(debtor).filter(|(part, _)| *part != from && self.owed_by(*part) > Amount::ZERO);
        for (part, at) in owing.collect::<Vec<_>>() {
            let open = minus(self.owed_by(part), sum([self.part_spendable((part, at)), self.in_transit_to(part)]));
            let amount = minus(open, by_others).min(self.spendable(from).unwrap_or_default());
            by_others = minus(by_others, open);
            if amount > Amount::ZERO && self.has_room() {
                self.append_own_transfer(step, self.id_of_now(), (from, part, amount), note.as_ref());
                step.settle = true;
            }
        }
    }

    /// Returns the sum that the unsettled log pays into a part at another site.
    fn in_transit_to(&self, part: AccountId) -> Amount {
        sum(self.log().filter_map(|operation| match operation.action {
            Action::Transfer { to, amount, .. } if to == part && !self.is_home_of(part) => Some(amount),
            _ => None,
        }))
    }

    /// Returns the money of an account at the sites that were heard, less its debts at all sites (L18).
    pub(in crate::ledger::home) fn left_after_debts(&self, account: AccountId, not_heard: &BTreeSet<NodeId>) -> Amount {
        let silent = self.usable_parts(account).filter(|(part, _)| not_heard.contains(&self.bank.home_of(*part)));
        let owed = sum(silent.filter_map(|part| self.owed_by(part.0).checked_sub(self.part_spendable(part))));
        self.whole_spendable(account, not_heard).checked_sub(owed).unwrap_or_default()
    }

    /// Returns when this home asks other sites for money that its parts owe, if it does.
    pub(in crate::ledger::home) fn next_debt_request(&self) -> Option<Deadline> {
        let asks = !self.own_debts().is_empty() && self.is_ready() && !self.is_paused() && !self.is_draining();
        asks.then_some(Deadline(self.floats.repayments.ask_at_ms))
    }

    /// Asks the other sites for the money that parts owe, if it is time.
    ///
    /// This starts no settlement, because the money may be out of reach for ever. The sites that give settle their gifts.
    pub(in crate::ledger::home) fn request_owed_funds(&mut self, step: &mut Step) {
        let now = self.clock.now();
        if self.next_debt_request().is_none_or(|at| at > now) {
            return;
        }
        let first = self.floats.repayments.ask_from.unwrap_or(AccountId::FIRST);
        let mut debts = self.own_debts().starting_at(first).map(|debt| debt.account);
        let parts: BTreeSet<_> = debts.by_ref().take(LACKS_MAX).collect();
        let ask_from = debts.find(|part| !parts.contains(part));
        drop(debts);
        let pause_ms = if ask_from.is_some() { ASK_FOR_REST_MS } else { ASK_EVERY_MS };
        (self.floats.repayments.ask_from, self.floats.repayments.ask_at_ms) =
            (ask_from, now.0.saturating_add(pause_ms));
        for part in parts {
            // Other sites give nothing to a remote part that no block has. A thief may have caused the debt of a frozen
            // card.
            if self.own_place(part).is_some() && self.state_of(part).is_open() {
                // Each site is asked for all of it, because the richest one may be down.
                self.request_from_parts(step, (part, Amount::ZERO), (self.id_of_now(), Amount::ZERO), false);
            }
        }
    }

    /// Returns an id with the time of the wall clock, for entries that no payment has caused (S9).
    pub(in crate::ledger::home) fn id_of_now(&self) -> TransferId {
        TransferId::from_parts(self.clock.wall_ms(), 0)
    }
}

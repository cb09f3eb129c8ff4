//! The money and the debts of an account, at this site and at all sites (S7, S12, A6).
//!
//! A *site* is a node at which an account can pay, and a *part* is the money of the account at one site. The parts of
//! this node include its unsettled entries. All others are as the chain has them.

use std::collections::{BTreeMap, BTreeSet};

use crate::ledger::chain::accounts::Place;
use crate::ledger::node::home::LocalBank;
use crate::ledger::node::home::successors::{CardLineage, receiver_for};
use crate::ledger::requests::log_search::LogKey;
use crate::ledger::{Action, Debts, Operation, PartBalance, Request, WholeBalance};
use crate::types::{AccountId, Amount, NodeId, sum};

impl LocalBank {
    /// Returns the amount that an account can spend now, or `None` if it does not exist or has another home.
    ///
    /// This is the settled balance, less unsettled debits and holds, plus unsettled credits from accounts of this node.
    pub(in crate::ledger::node::home) fn spendable(&self, account: AccountId) -> Option<Amount> {
        self.own_usable_place(account).map(|place| self.book.spendable(place))
    }

    /// Returns what an account can spend, as far as this home knows.
    pub(in crate::ledger::node::home) fn part_spendable(&self, account: AccountId, at: Place) -> Amount {
        if self.is_home_of(account) {
            return self.book.spendable(at);
        }
        self.bank.balances().at(at).saturating_sub(self.bank.marks().held_of(account))
    }

    /// Returns what an account can spend at all sites except `not_heard`. Adds the money that this home has sent to
    /// other sites in unsettled entries (S7), and subtracts the debts (A6), also those of replaced cards (C11).
    pub(in crate::ledger::node::home) fn whole_spendable(
        &self,
        account: AccountId,
        not_heard: &BTreeSet<NodeId>,
    ) -> Amount {
        let mut free = Amount::ZERO;
        let mut owed = CardLineage::of(self, account).uncovered_debt(self, not_heard);
        for (part, at) in self.usable_parts(account) {
            free = sum([free, self.book.rebalanced(part)]);
            if !not_heard.contains(&self.bank.home_of(part)) {
                free = sum([free, self.part_spendable(part, at)]);
                owed = sum([owed, self.owed_by(part)]);
            }
        }
        free.saturating_sub(owed)
    }

    /// Returns the funds of an account at all sites that no hold has reserved, before its debts are subtracted.
    pub(in crate::ledger::node::home) fn unheld_funds(&self, account: AccountId) -> Amount {
        sum(self
            .usable_parts(account)
            .flat_map(|(part, at)| [self.part_spendable(part, at), self.book.rebalanced(part)]))
    }

    /// Reduces an amount to the unheld funds of an account at all sites, less its debts (A12).
    pub(in crate::ledger::node::home) fn within_available(&self, account: AccountId, amount: Amount) -> Amount {
        if self.may_owe(account) { amount.min(self.whole_spendable(account, &BTreeSet::new())) } else { amount }
    }

    /// Returns the funds at this site that an account may use for a new payment (A12).
    pub(in crate::ledger::node::home) fn spendable_after_debts(&self, account: AccountId) -> Amount {
        self.within_available(account, self.spendable(account).unwrap_or_default())
    }

    /// Returns true if a request moves money to another part of the same account.
    pub(in crate::ledger::node::home) fn is_move(&self, request: &Request) -> bool {
        self.bank.whole_of(request.from) == self.bank.whole_of(request.to)
    }

    /// Returns the other sites at which the chain has free money of an account.
    pub(in crate::ledger::node::home) fn other_sites_with_money(
        &self,
        account: AccountId,
    ) -> impl Iterator<Item = NodeId> {
        let parts = self.bank.parts_of(account).filter(|(part, at)| self.part_spendable(*part, *at) > Amount::ZERO);
        parts.map(|(part, _)| self.bank.home_of(part)).filter(|site| *site != self.me)
    }

    /// Returns the balance of an account at all sites. It has no parts if the account does not exist.
    pub(in crate::ledger::node::home) fn whole_balance(&self, account: AccountId) -> WholeBalance {
        // The fast path of most receipts, which does not search each site of the bank for a part.
        let is_only_part = !account.is_remote_part()
            && !self.book.has_openings()
            && self.own_place(account).is_some_and(|at| !self.book.is_shared(at));
        debug_assert!(!is_only_part || self.usable_parts(account).count() == 1, "{account} has unmarked parts");
        let mut parts = match is_only_part {
            true => vec![self.part_balance(account)],
            false => self.usable_parts(account).map(|(part, _)| self.part_balance(part)).collect(),
        };

        // Money on its way to another site still counts here until it is settled, so that the total does
        // not change (S12).
        let in_transit = sum(parts.iter().map(|part| self.book.rebalanced(part.account)));
        if let Some(own) = parts.iter_mut().find(|part| part.spendable.is_some()) {
            own.amount = sum([own.amount, in_transit]);
        }

        WholeBalance::new(account, self.bank.height(), self.state_of(account), parts)
    }

    /// Returns the money of an account at all sites, less its debts. It includes this home's unsettled payments to its
    /// parts elsewhere, or two refills in a row would both pay the same shortfall (L17). All cards of a customer
    /// count together, whichever of them is named (C11).
    pub(in crate::ledger::node::home) fn total_with_credits(&self, account: AccountId) -> Amount {
        let mut total = Amount::ZERO;
        let mut owed = Amount::ZERO;
        for card in CardLineage::of(self, receiver_for(self, account).unwrap_or(account)).cards() {
            let entries = self.entries_with(&LogKey::Account(card.whole())).map(|(operation, _)| operation);
            let credits = self.credits_elsewhere_in(entries, |_| true).remove(&self.bank.whole_of(card));
            let balance = self.whole_balance(card);
            total = sum([total, balance.total, credits.unwrap_or_default()]);
            owed = sum([owed, balance.owed]);
        }
        total.saturating_sub(owed)
    }

    /// Returns the unsettled payments to those parts at other sites that `is_wanted` selects, summed by account. Moves
    /// within one account do not count.
    pub(in crate::ledger::node::home) fn credits_elsewhere(
        &self,
        is_wanted: impl Fn(AccountId) -> bool,
    ) -> BTreeMap<AccountId, Amount> {
        self.credits_elsewhere_in(self.log(), is_wanted)
    }

    fn credits_elsewhere_in<'a>(
        &self,
        entries: impl Iterator<Item = &'a Operation>,
        is_wanted: impl Fn(AccountId) -> bool,
    ) -> BTreeMap<AccountId, Amount> {
        let mut credits = BTreeMap::new();
        for operation in entries {
            if let Action::Transfer { from, to, amount } = operation.action
                && !self.is_home_of(to)
                && is_wanted(to)
                && self.bank.whole_of(from) != self.bank.whole_of(to)
            {
                let total: &mut Amount = credits.entry(self.bank.whole_of(to)).or_default();
                *total = sum([*total, amount]);
            }
        }
        credits
    }

    pub(in crate::ledger::node::home) fn part_balance(&self, part: AccountId) -> PartBalance {
        let site = self.bank.home_of(part);
        let settled = self.bank.balance(part).unwrap_or_default();
        let in_chain =
            PartBalance::new(part, site, settled, self.bank.marks().held_of(part), self.bank.watermark(site));
        let in_chain = PartBalance { owed: self.bank.marks().debts().owed_by(part), ..in_chain };

        if !self.mode.knows_own_balances() {
            return in_chain;
        }

        let Some(spendable) = self.spendable(part) else { return in_chain };
        let held = self.encumbrances.held_of(part);
        PartBalance {
            amount: sum([spendable, held]),
            held,
            owed: self.owed_by(part),
            spendable: Some(spendable),
            ..in_chain
        }
    }

    /// Returns true if this account has other parts.
    pub(in crate::ledger::node::home) fn is_shared(&self, account: AccountId) -> bool {
        self.own_place(account).is_some_and(|at| self.book.is_shared(at))
    }

    /// Returns true if this node is draining, and `payer` can pay at other sites.
    ///
    /// The node answers such a payer's requests with `NotReady` if money is missing, so clients retry until their
    /// deadline. The last retry may arrive after it, and must get the same answer.
    pub(in crate::ledger::node::home) fn is_draining_payer(&self, payer: AccountId) -> bool {
        self.mode.is_draining() && (payer.is_remote_part() || self.is_shared(payer))
    }

    /// Marks the parts of an account as shared, if there are several.
    pub(in crate::ledger::node::home) fn mark_parts_shared(&mut self, account: AccountId) {
        let parts: Vec<_> = self.bank.parts_of(account).collect();
        if parts.len() > 1 {
            for (_, at) in parts {
                self.book.mark_shared(at);
            }
        }
    }

    /// Marks the parts of all accounts that have several as shared.
    pub(super) fn mark_all_parts_shared(&mut self) {
        for (part, whole) in self.bank.remote_parts() {
            self.book.mark_shared(part);
            self.book.mark_shared(whole);
        }
    }

    /// Returns the debts of this home's parts, including unsettled ones.
    #[inline]
    pub(in crate::ledger::node::home) fn own_debts(&self) -> &Debts {
        self.encumbrances.debts()
    }

    /// Returns the table with the most recent debts of an account: the local one at its home, and otherwise the
    /// chain's.
    fn debts_at(&self, account: AccountId) -> &Debts {
        if self.is_home_of(account) { self.own_debts() } else { self.bank.marks().debts() }
    }

    /// Returns how much a part owes, as far as this node knows.
    pub(in crate::ledger::node::home) fn owed_by(&self, part: AccountId) -> Amount {
        self.debts_at(part).owed_by(part)
    }

    /// Returns false if no part of an account owes anything. Unlike [`Self::known_debts`], this searches no sites, but
    /// it also counts a debt whose repayment is still in the log.
    #[inline]
    pub(in crate::ledger::node::home) fn may_owe(&self, account: AccountId) -> bool {
        self.is_debtor(account) || self.may_inherit_debts(account)
    }

    /// Like [`Self::may_owe`], for the cards that an account has replaced (C11).
    #[inline]
    pub(in crate::ledger::node::home) fn may_inherit_debts(&self, account: AccountId) -> bool {
        let has_debtors = || !self.bank.marks().debts().is_empty() || !self.own_debts().is_empty();
        self.encumbrances.has_successors()
            && has_debtors()
            && CardLineage::of(self, account).predecessors().any(|old| self.is_debtor(old))
    }

    #[inline]
    fn is_debtor(&self, account: AccountId) -> bool {
        self.bank.marks().debts().has_debtor(account) || self.own_debts().has_debtor(account)
    }

    /// Returns how much all parts of an account owe, as far as this node knows, and what it must pay for replaced cards.
    pub(in crate::ledger::node::home) fn known_debts(&self, account: AccountId) -> Amount {
        let inherited = CardLineage::of(self, account).uncovered_debt(self, &BTreeSet::new());
        sum(self.usable_parts(account).map(|(part, _)| self.owed_by(part)).chain([inherited]))
    }

    /// Returns true if a part of an account owes money, or if the account is owed some.
    pub(in crate::ledger::node::home) fn has_debts(&self, account: AccountId) -> bool {
        let is_involved =
            |part| self.owed_by(part) > Amount::ZERO || self.debts_at(part).to(part, None).next().is_some();
        self.usable_parts(account).any(|(part, _)| is_involved(part))
    }

    /// Returns the money of an account at the sites that were heard, less its debts at all sites (L18).
    pub(in crate::ledger::node::home) fn left_after_debts(
        &self,
        account: AccountId,
        not_heard: &BTreeSet<NodeId>,
    ) -> Amount {
        let is_silent = |(part, _): &(AccountId, Place)| not_heard.contains(&self.bank.home_of(*part));
        let silent = self.usable_parts(account).filter(is_silent);
        let owed = sum(silent.filter_map(|(part, at)| self.owed_by(part).checked_sub(self.part_spendable(part, at))));

        let lineage = CardLineage::of(self, account);
        let inherited =
            sum(lineage.earlier_parts(self).filter(is_silent).map(|(part, at)| self.unfunded_debt(part, at)));
        self.whole_spendable(account, not_heard).saturating_sub(sum([owed, inherited]))
    }

    /// Returns the portion of a part's debts for which it neither has money, nor gets any from this home's log.
    pub(in crate::ledger::node::home) fn unfunded_debt(&self, part: AccountId, at: Place) -> Amount {
        match self.owed_by(part) {
            Amount::ZERO => Amount::ZERO,
            owed => owed.saturating_sub(sum([self.part_spendable(part, at), self.in_transit_to(part)])),
        }
    }

    /// Returns the sum that the unsettled log pays into a part at another site.
    pub(in crate::ledger::node::home) fn in_transit_to(&self, part: AccountId) -> Amount {
        sum(self.entries_with(&LogKey::Account(part.whole())).filter_map(|(operation, _)| match operation.action {
            Action::Transfer { to, amount, .. } if to == part && !self.is_home_of(part) => Some(amount),
            _ => None,
        }))
    }
}

//! The invariants of a home. Debug builds check them after each step, so a test fails at the step that breaks one.
//!
//! The checks are on [`LocalBank`], the field of a [`Home`](super::Home) that has its settled state and its log. A home
//! updates its spendable money and its debts entry by entry. The checks compute them again from that state and the log.

use std::collections::BTreeMap;
use std::ops::Range;

use super::LocalBank;
use super::holds::HoldLists;
use crate::ledger::entries::encumbrances::AccountEvent;
use crate::ledger::requests::log_search::LogKey;
use crate::ledger::{Action, DebtMark, Encumbrances, Operation, Totals};
use crate::types::{AccountId, Seq};

/// Largest number of accounts and unsettled entries, or of pending requests, that are checked. Each check reads all.
pub(super) const CHECKED_MAX: usize = 200;

impl LocalBank {
    /// Panics if a step, which has appended these entries, has broken an invariant.
    pub(super) fn assert_invariants(&self, appended: &[Operation], hold_lists: &HoldLists) {
        self.assert_log_ends_with(appended);

        // A node that has taken over accounts, or has a new store, computes its balances only when it becomes ready.
        if self.mode.is_ready() && self.bank.balances().len() + self.log().len() <= CHECKED_MAX {
            let expected = self.expected_encumbrances();
            self.assert_money_is_conserved();
            self.assert_spendable_money(&expected);
            self.assert_debts(&expected);
            if self.encumbrances.holds_len() <= CHECKED_MAX {
                hold_lists.assert_matches_open_holds(self);
            }
        }
    }

    /// Panics unless a search has `found` the last `count` entries with a key that a scan of its range finds.
    pub(super) fn assert_search_matches_scan(&self, key: &LogKey<'_>, range: Range<Seq>, count: usize, found: &[Seq]) {
        if self.log().len() <= CHECKED_MAX {
            let scanned = (range.start.0..range.end.0).rev().map(Seq).filter(|seq| self.has_key(*seq, key));
            let is_same = scanned.take(count).eq(found.iter().rev().copied());
            assert!(is_same, "invariant A7: the table has {found:?} for {key:?}, and the log has other entries");
        }
    }

    /// R7: a step writes the entries that it has appended, under their seqs.
    fn assert_log_ends_with(&self, appended: &[Operation]) {
        let earlier = self.log().len().saturating_sub(appended.len());
        assert!(self.log().skip(earlier).eq(appended), "invariant R7: the log does not end with {appended:?}");
    }

    /// R12: the settled balances add up to the totals.
    fn assert_money_is_conserved(&self) {
        let counted = Totals::add_up(self.bank.units().clone(), self.bank.balances().entries());
        assert_eq!(counted.as_ref(), Some(self.bank.totals()), "invariant R12: money was made or lost");
    }

    /// Returns the holds and debts of this home's accounts, by the chain and the log.
    fn expected_encumbrances(&self) -> Encumbrances {
        let settled = self.bank.marks();
        let holds = settled.holds().filter(|((from, _), _)| self.is_home_of(*from));
        let holds = holds.map(|(id, held)| AccountEvent::Held(id, held.clone()));
        let debts = settled.debts().iter().filter(|debt| self.is_home_of(debt.account));
        let mut all: Encumbrances =
            holds.chain(debts.map(|debt| AccountEvent::Debt(DebtMark::Advance, debt))).collect();

        for event in self.log_with_details().filter_map(|(operation, details)| AccountEvent::of(operation, details)) {
            if let AccountEvent::Debt(DebtMark::Repayment, paid) = event {
                let owed = all.debts().between(paid.account, paid.float);
                assert!(paid.amount <= owed, "invariant A6: {paid:?} is repaid, and {owed} is owed");
            }
            all.apply(event);
        }
        all
    }

    /// L2, R7: an account can spend its settled balance, plus the credits in the log, less its debits and holds.
    fn assert_spendable_money(&self, expected: &Encumbrances) {
        let settled = self.bank.balances().entries().filter(|(account, _)| self.is_home_of(*account));
        let mut money: BTreeMap<AccountId, i128> =
            settled.map(|(account, balance)| (account, balance.units().into())).collect();
        for operation in self.log() {
            if let Action::Transfer { from, to, amount } = operation.action {
                *money.entry(from).or_default() -= i128::from(amount.units());
                *money.entry(to).or_default() += i128::from(amount.units());
            }
        }

        for (account, money) in money {
            let Some(spendable) = self.spendable(account) else { continue };
            let held = expected.held_of(account);
            assert!(
                i128::from(spendable.units()) + i128::from(held.units()) == money,
                "invariant L2: {account} has {money}, of which {held} is held, and can spend {spendable}"
            );
        }
    }

    /// A5, A6: the home knows each debt of its parts, and each is owed to another account of this home.
    fn assert_debts(&self, expected: &Encumbrances) {
        let debts = self.encumbrances.debts();
        assert_eq!(debts, expected.debts(), "invariant A6: the debts differ from the advances less the repayments");
        for debt in debts.iter() {
            let is_own_float = self.is_home_of(debt.float) && debt.float != debt.account;
            assert!(is_own_float, "invariant A5: {debt:?} is not owed to another account of this home");
        }
    }
}

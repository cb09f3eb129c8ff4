//! The balance of each account as its owner sees it: its money at all sites, less its debts.
//!
//! For example, Bob has 25 at A, and buys for 7 at the offline site B, which lends him the money. His *net balance* falls
//! to 18 with that sale. The later move of 7 to B, and the repayment there, do not change it.

use super::accounts::Accounts;
use super::block::{Block, Genesis};
use super::change::Change;
use crate::ledger::kind::TransferKind;
use crate::ledger::{Action, Details};
use crate::types::{AccountId, Amount};

/// A transfer that changes net balances. Its accounts are never remote parts.
#[derive(Clone, Copy)]
pub(crate) struct NetPayment {
    pub(crate) from: AccountId,
    pub(crate) to: AccountId,
    pub(crate) amount: Amount,
}

impl NetPayment {
    /// Returns `None` unless the entry is a payment. Moves between the sites of one account are none, and nor are
    /// advances, repayments (A6) and entries of 0.
    pub(crate) fn of(action: &Action, details: Option<&Details>) -> Option<Self> {
        let Action::Transfer { from, to, amount } = *action else { return None };
        let payment = Self { from: from.whole(), to: to.whole(), amount };
        let is_void = payment.from == payment.to || amount == Amount::ZERO;
        (!is_void && !TransferKind::of(details).changes_debt()).then_some(payment)
    }
}

/// The net balances after the payments that were counted. That of a float includes the money that it has lent.
pub(crate) struct NetBalances(Accounts<i128>);

impl NetBalances {
    /// Returns the opening balances. The genesis of a restored bank may have remote parts.
    pub(crate) fn new(genesis: &Genesis) -> Self {
        let mut balances = Self(Accounts::new());
        for (part, amount) in genesis.balances().entries() {
            balances.add(part.whole(), amount.units().into());
        }
        balances
    }

    /// Counts the money that a block creates, if any.
    pub(crate) fn count_supply(&mut self, block: &Block) {
        if let Some(Change::Supply(supply)) = block.change() {
            self.add(supply.to.whole(), supply.added().units().into());
        }
    }

    /// Counts a payment, and returns the new balances of its payer and its payee.
    pub(crate) fn count_payment(&mut self, NetPayment { from, to, amount }: NetPayment) -> [i128; 2] {
        let amount = i128::from(amount.units());
        [self.add(from, -amount), self.add(to, amount)]
    }

    fn add(&mut self, account: AccountId, change: i128) -> i128 {
        let place = self.0.place_or_push(&account, || 0);
        let balance = self.0.at_mut(place);
        *balance += change;
        *balance
    }
}

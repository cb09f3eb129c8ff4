//! Replaced accounts (C1 to C4). A freeze can name a *successor*, such as the new card for a lost one. From then on, each
//! site pays the debts of the old account with the money that it has of it, and *forwards* the rest.
//!
//! This file decides the request, and `forward.rs` moves the money.

mod forward;

use std::collections::BTreeSet;

use super::{Home, Step};
use crate::ledger::{AccountOrder, Cause, Grounds, Reason};
use crate::types::{AccountId, Amount};
pub(super) use forward::ForwardQueue;

/// The most entries that follow a freeze before the replacement is recorded: an opening, and a transfer.
pub(super) const RECORD_ENTRIES: usize = 2;

impl Home {
    /// Returns the successors of an account. There are several if sites have replaced it without knowing of each other.
    fn named_successors(&self, account: AccountId) -> impl Iterator<Item = AccountId> {
        let named = self.holds.open().successors_of(account);
        let own = named.filter(move |(part, _)| self.bank.whole_of(*part) == self.bank.whole_of(account));
        own.map(|(_, successor)| self.bank.whole_of(successor))
    }

    /// Returns the account that has taken the place of this one.
    pub(super) fn successor_of(&self, account: AccountId) -> Option<AccountId> {
        self.named_successors(account).next()
    }

    /// Returns the end of a chain of replacements, or `None` if there is no replacement, or if they form a circle.
    fn last_successor(&self, account: AccountId) -> Option<AccountId> {
        let (mut last, mut passed) = (self.successor_of(account)?, BTreeSet::new());
        while let Some(next) = self.successor_of(last) {
            last = passed.insert(last).then_some(next)?;
        }
        Some(last)
    }

    /// Returns true if the id or the reference of a replacement was used for a freeze that did not name its successor.
    pub(super) fn is_other_replacement(&self, order: &AccountOrder) -> bool {
        let is_named = |new| self.named_successors(order.account()).any(|named| named == self.bank.whole_of(new));
        order.successor().is_some_and(|new| !is_named(new) && !self.state_of(order.account()).is_open())
    }

    /// Returns why an account cannot get the successor that an order names (C1).
    pub(super) fn grounds_against_successor(&self, order: &AccountOrder) -> Option<Grounds> {
        let (old, new) = (self.bank.whole_of(order.account()), self.bank.whole_of(order.successor()?));
        let height = self.bank.height();
        let naming = |account, cause| Grounds { reason: Reason::UnknownAccount { height, account }, cause };
        let because = |cause| Grounds { reason: self.legacy_reason(order.account()), cause: Some(cause) };
        // The successor gets the money, and pays the debts (C3).
        let moved = || {
            let balance = self.whole_balance(old);
            balance.total.max(balance.owed)
        };
        Some(match self.successor_of(old) {
            _ if old == new => Reason::SameAccount.into(),
            // The successor was closed since, or the replacements form a circle.
            Some(named) if named == new && self.receiver_for(old).is_none() => naming(new, Some(Cause::NotOpen)),
            Some(named) if named == new => return None,
            Some(named) => naming(named, Some(Cause::Replaced)),
            None if self.usable_place(new).is_none() => naming(new, None),
            None if !self.bank.units().is_one_unit(old, new) => because(Cause::OtherUnit),
            None if !self.state_of(new).is_open() => naming(new, Some(Cause::NotOpen)),
            None if order.most.is_some_and(|most| moved() > most) => because(Cause::OverLimit),
            None => return None,
        })
    }

    /// Returns the grounds against a refund out of an account that is replaced, which name its successor (C5).
    pub(super) fn grounds_against_refund_from(&self, payer: AccountId) -> Option<Grounds> {
        let reason = Reason::UnknownAccount { height: self.bank.height(), account: self.successor_of(payer)? };
        Some(Grounds { reason, cause: Some(Cause::Replaced) })
    }

    /// Follows a freeze that names a successor with a transfer of 0 to that, from which the index learns whose payments
    /// can be refunded to it (C5).
    pub(super) fn record_replacement(&mut self, step: &mut Step, order: &AccountOrder) {
        if let Some(new) = order.successor().and_then(|_| self.receiver_for(order.account())) {
            self.pay_to_successor(step, order.account(), new, Amount::ZERO);
        }
    }

    /// Returns the accounts that the unsettled log has emptied, each with the account that replaces it.
    pub(crate) fn unsettled_replacements(&self) -> Vec<(AccountId, AccountId)> {
        let emptying = self.book.extras().all_details().filter(|(_, one)| one.refund_of.is_none());
        let pairs = emptying.filter_map(|(seq, details)| {
            let old = *details.replaces.as_deref()?;
            let (_, new, _) = self.log_from(seq, 1).pop()?.operation.parts();
            Some((old, new))
        });
        pairs.collect()
    }
}

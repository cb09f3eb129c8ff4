//! Moves money between an account and its parts at other sites (S4 to S9).
//!
//! Each site approves payments from its own part. A home that is short of money asks the others, and they send ordinary
//! transfers, which can be spent once a block holds them.
//!
//! A *part* is the money of an account at one site. A *collection* gets the unsettled logs of all nodes for the next
//! block. A [`Lack`] is a request for money, and a *move* is the transfer that answers it.
//!
//! This file decides whom to ask and how much to give. `lack.rs` has the requests, `awaited.rs` gets a move without a
//! collection, `surplus.rs` fetches top-ups, and `drain.rs` empties a site.

mod awaited;
mod drain;
mod lack;
mod surplus;

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::LocalBank;
use super::own_entry::OwnEntry;
use super::paying::pending::PendingOrders;
use crate::ledger::Request;
use crate::ledger::chain::accounts::Place;
use crate::types::{AccountId, Amount, NodeId, TransferId, sum};
pub(super) use awaited::{AwaitedMove, EarlyLacks};
pub(super) use drain::{Drain, give_to_a_voter, part_to_open_for_drain, request_funds_back};
pub(super) use lack::FundsRequests;
pub use lack::{LACKS_MAX, Lack};
pub(super) use surplus::SurplusRequests;

/// A site asks for money ahead of need if it could not repeat a payment this many times (S8). Prices vary a lot, so the
/// next one may be several times as high.
const PAYMENTS_IN_RESERVE: u64 = 8;

/// A search for money at the other parts of an account: first those at this home, then the richest ones.
pub(super) struct FundsSearch {
    to: AccountId,
    has: Amount,
    id: TransferId,
    /// The amount to ask for, including the debts of `to` (A6).
    lacks: Amount,
    /// The portion of `lacks` that the givers so far do not have.
    uncovered: Amount,
    spread: Spread,
    givers: std::vec::IntoIter<(AccountId, Place)>,
}

/// The way in which a search spreads the missing amount over the givers (S5).
#[derive(Clone, Copy, PartialEq, Eq)]
enum Spread {
    /// Each giver is asked for what the earlier ones do not have.
    Split,
    /// Each giver is asked for all of it, because one of the first may hang. Those that a split would not have reached
    /// add no reserve, so that a slow answer does not move half of every part.
    Hedged,
    /// Each giver is asked for all of it.
    Full,
}

impl FundsSearch {
    /// Returns a search for the money that the pending payments of `to` lack (S5). Returns `None` if no payment waits,
    /// or if `to` has more than they need.
    pub(super) fn for_payments(local: &LocalBank, pending: &PendingOrders, to: AccountId) -> Option<Self> {
        let waiting = waiting_payments(local, pending, to);
        let (id, _) = *waiting.first()?;
        let has = local.spendable(to).unwrap_or_default();
        let lacks = sum(waiting.iter().map(|(_, amount)| *amount)).checked_sub(has)?;
        let lacks = sum([lacks, local.owed_by(to)]);

        let spread = if pending.has_failed_rebalance(to) {
            // The richest home may be unable to give.
            Spread::Full
        } else if pending.has_hedging_order(to) {
            Spread::Hedged
        } else {
            Spread::Split
        };

        Some(Self {
            to,
            has: if pending.needs_only_for_other_shop(to) { lack::NEEDS_NO_RESERVE } else { has },
            id,
            lacks,
            uncovered: lacks,
            spread,
            givers: givers_of(local, to),
        })
    }

    /// Returns the search for the money that `to` owes. Each site is asked for all of it, because the richest one may
    /// be down.
    pub(super) fn for_debts(local: &LocalBank, to: AccountId, id: TransferId) -> Self {
        Self::for_amount(local, to, local.owed_by(to), id)
    }

    /// Returns the search that asks each other part for an amount.
    pub(super) fn for_amount(local: &LocalBank, to: AccountId, lacks: Amount, id: TransferId) -> Self {
        Self { to, has: Amount::ZERO, id, lacks, uncovered: lacks, spread: Spread::Full, givers: givers_of(local, to) }
    }

    /// Returns a search that takes no more than an amount from all parts together, and skips the `unheard` sites (P6).
    pub(super) fn for_exactly(
        local: &LocalBank,
        to: AccountId,
        lacks: Amount,
        id: TransferId,
        unheard: &BTreeSet<NodeId>,
    ) -> Self {
        let givers = givers_of(local, to).filter(|(part, _)| !unheard.contains(&local.bank.home_of(*part)));
        let givers = givers.collect::<Vec<_>>().into_iter();
        Self { to, has: lack::NEEDS_NO_RESERVE, id, lacks, uncovered: lacks, spread: Spread::Split, givers }
    }

    /// Returns the request to the next part that has money.
    pub(super) fn next_lack(&mut self, local: &LocalBank) -> Option<Lack> {
        for (from, at) in self.givers.by_ref() {
            let wanted = if self.spread == Spread::Split { self.uncovered } else { self.lacks };
            let lacks = wanted.min(local.part_spendable(from, at));
            if lacks == Amount::ZERO {
                continue;
            }

            let is_fallback = self.spread == Spread::Hedged && self.uncovered == Amount::ZERO;
            let has = if is_fallback { lack::NEEDS_NO_RESERVE } else { self.has };
            self.uncovered = self.uncovered.saturating_sub(lacks);

            let lack = Lack { to: self.to, from, has, lacks, id: self.id, awaits_move: false };
            let is_emptying = !local.state_of(self.to).is_open();
            return Some(if is_emptying { lack.for_whole_part() } else { lack });
        }
        None
    }
}

/// Returns the other parts of an account, in the order in which they are asked.
fn givers_of(local: &LocalBank, to: AccountId) -> std::vec::IntoIter<(AccountId, Place)> {
    let mut others: Vec<_> = local.bank.parts_of(to).filter(|(part, _)| *part != to).collect();
    others.sort_by_key(|&(part, at)| (!local.is_home_of(part), Reverse(local.part_spendable(part, at)), part));
    others.into_iter()
}

/// Returns a move from another part at this home, if a payer lacks money for its debts and for this price (R18).
pub(super) fn inherited_move(local: &LocalBank, request: &Request, price: Amount) -> Option<OwnEntry> {
    let to = request.from;
    let lacks = sum([price, local.owed_by(to)]).saturating_sub(local.spendable(to).unwrap_or_default());

    let others = local.usable_parts(to).filter(|(part, _)| *part != to);
    let (most, from) = others.filter_map(|(part, _)| Some((local.spendable(part)?, part))).max()?;
    let amount = lacks.min(most);
    (amount > Amount::ZERO).then(|| OwnEntry::transfer(from, to, amount).for_payment(request.id))
}

/// Returns the payments that wait for money of this account, the smallest id first. Leaves out those that the whole
/// account cannot cover: no money is kept for them.
fn waiting_payments(local: &LocalBank, pending: &PendingOrders, account: AccountId) -> Vec<(TransferId, Amount)> {
    let mut left = local.whole_spendable(account, &BTreeSet::new());
    let is_covered = |(_, amount): &(_, Amount)| left.checked_sub(*amount).inspect(|rest| left = *rest).is_some();
    pending.needs_of(account).filter(is_covered).collect()
}

/// Returns true if a part that `has` this much left should ask for a reserve for payments of this amount (S8).
#[inline]
pub(super) fn is_low_for(has: Amount, amount: Amount) -> bool {
    has.units() / PAYMENTS_IN_RESERVE < amount.units()
}

/// Returns the request of a payer that `has` little left to the richest other site, unless that has much less (S8).
///
/// `paid` has the share of this payer, which may be 0 in a list.
pub(super) fn reserve_request_after(local: &LocalBank, paid: &Request, has: Amount) -> Option<Lack> {
    let payer = paid.from;
    // Money that a client has moved away must not come back.
    if local.is_move(paid) {
        return None;
    }

    let others = local.bank.parts_of(payer).filter(|(part, _)| !local.is_home_of(*part));
    let (most, richest) = others.map(|(part, at)| (local.part_spendable(part, at), part)).max()?;

    // Money that this site does not spend yet comes only from a site with more than twice as much. That site keeps
    // enough not to ask for it back, so an idle balance comes to rest.
    let threshold = if is_low_for(has, paid.amount) { has.units() / 2 } else { has.units().saturating_mul(2) };
    // The other site gives half of its money, so it must have at least 2.
    (most.units() > threshold.max(1)).then(|| Lack::reserve_request(payer, richest, has, paid.id))
}

/// Returns the transfer with which this home answers a request of the site `by`, or `None` if there is nothing to give.
///
/// The transfer has the missing amount, or half of this part's money if that is more and no payment waits here (S6). If
/// payments wait at both sites, the smaller id has priority, and for equal ids the site with the smaller name.
pub(super) fn move_for(local: &LocalBank, pending: &PendingOrders, by: NodeId, lack: Lack) -> Option<OwnEntry> {
    let Lack { to, from, lacks, id, .. } = lack;
    let is_one_account = from != to && local.bank.whole_of(from) == local.bank.whole_of(to);
    let available = local.spendable(from).unwrap_or_default();
    if available == Amount::ZERO || !is_one_account || !local.has_room() || local.bank.balance(to).is_none() {
        return None;
    }

    // A site that asks for money of a frozen account has missed the freeze, and would spend it (L9). Only a pay-out,
    // which asks for the whole part, gets such money (L18).
    if !local.state_of(from).is_open() && !lack.is_for_whole_part() {
        return None;
    }

    // Money that this home has sent counts as arrived, even if it is unsettled.
    let given = local.book.rebalanced(to);
    let lacks = lacks.saturating_sub(given);

    let waiting = waiting_payments(local, pending, from);
    // Keep the money that this home's own payments need if they go first. Otherwise two sites could pass the same
    // money back and forth.
    let first = waiting.iter().filter(|(other, _)| (*other, local.me) < (id, by)).map(|(_, amount)| *amount);
    let free = available.saturating_sub(sum(first));

    let is_own = local.is_home_of(to);
    let half = Amount::new(free.saturating_sub(given).units() / 2);
    let adds_reserve = waiting.is_empty() && !is_own && lack.has != lack::NEEDS_NO_RESERVE;
    let amount = free.min(if adds_reserve { lacks.max(half) } else { lacks });
    (amount > Amount::ZERO).then(|| OwnEntry::transfer(from, to, amount).for_payment(id))
}

#[cfg(test)]
mod tests;

//! Replaced accounts (C1 to C4). A freeze can name a *successor*, such as the new card for a lost one. From then on,
//! each site uses the old account's money to pay its debts, and *forwards* the rest to the successor.
//!
//! This file decides the request, `forward.rs` moves the money, and `terms.rs` dates that money. `dates.rs` passes on
//! the expiry date, and `refills.rs` the refills. `rivals.rs` finds the cards that were replaced twice, and `lineage.rs`
//! answers questions about a card with its predecessors. `changes.rs` records when those answers change.
//! `liabilities.rs` keeps their debts and holds in that lineage.

mod changes;
mod dates;
mod forward;
mod liabilities;
mod lineage;
mod refills;
mod rivals;
mod terms;

use std::collections::BTreeSet;

use super::LocalBank;
use super::schedules::expired_account_grounds;
use crate::ledger::refusal::Refusal;
use crate::ledger::requests::log_search::LogKey;
use crate::ledger::{AccountOrder, AccountState, Grounds, Leg, Price};
use crate::types::{AccountId, Amount};
pub(super) use changes::LineageChanges;
pub(super) use dates::{InheritedDate, unconfirmed_date, writes_date_of};
pub(super) use forward::{ForwardQueue, Succession, funded_parts};
pub(super) use liabilities::grounds_against_reopening;
pub(super) use lineage::CardLineage;
pub(super) use refills::{RefillMove, affected_refills};
pub(super) use rivals::split_cards;

/// The most entries that one transfer to a successor needs: the opening of a part, and the transfer itself.
pub(super) const FORWARDING_ENTRIES_MAX: usize = 2;

/// Returns the successors of an account. There are several if sites have replaced it without knowing of each other.
fn named_successors(local: &LocalBank, account: AccountId) -> impl Iterator<Item = AccountId> {
    let named = local.encumbrances.successors_of(account);
    let own = named.filter(move |(part, _)| local.bank.whole_of(*part) == local.bank.whole_of(account));
    own.map(|(_, successor)| local.bank.whole_of(successor))
}

/// Returns the account that has taken the place of this one.
pub(super) fn successor_of(local: &LocalBank, account: AccountId) -> Option<AccountId> {
    named_successors(local, account).next()
}

/// Returns true if another account has taken the place of this one.
pub(super) fn is_replaced(local: &LocalBank, account: AccountId) -> bool {
    successor_of(local, account).is_some()
}

/// Returns the end of a chain of replacements, or `None` if there is no replacement, or if they form a circle.
pub(super) fn last_successor(local: &LocalBank, account: AccountId) -> Option<AccountId> {
    let mut last = successor_of(local, account)?;
    let mut passed = BTreeSet::new();
    while let Some(next) = successor_of(local, last) {
        let is_circle = !passed.insert(last);
        if is_circle {
            return None;
        }
        last = next;
    }
    Some(last)
}

/// Returns the last successor of an account, if a client can pay it.
pub(super) fn receiver_for(local: &LocalBank, old: AccountId) -> Option<AccountId> {
    let new = Succession::of(local, old)?.new;
    (!local.takes_no_money(new, Amount::new(u64::MAX), local.wall_ms)).then_some(new)
}

/// Returns the account whose state decides whether a payee can be paid (C11). That is its last successor if a refund
/// passes through a closed card, or if the money would stay on a lost card because the successor is closed.
pub(super) fn judged_payee(local: &LocalBank, payee: AccountId, is_refund: bool) -> AccountId {
    let is_closed = |account: AccountId| local.state_of(account) == AccountState::Closed;
    let successor = match is_refund && is_closed(payee) {
        true => receiver_for(local, payee),
        // Paying into a lost card is how its debt is written off.
        false => last_successor(local, payee).filter(|new| is_closed(*new) && !local.has_debts(payee)),
    };
    successor.unwrap_or(payee)
}

/// Returns true if the account is frozen or closed without the successor that an order names. An earlier approval under
/// the same id or reference was then a different request.
pub(super) fn is_other_replacement(local: &LocalBank, order: &AccountOrder) -> bool {
    let is_named = |new| named_successors(local, order.account()).any(|named| named == local.bank.whole_of(new));
    order.successor().is_some_and(|new| !is_named(new) && !local.state_of(order.account()).is_open())
}

/// Returns why an account cannot get the successor that an order names (C1).
pub(super) fn grounds_against_successor(
    local: &LocalBank,
    order: &AccountOrder,
    inherited: Option<InheritedDate>,
    is_repetition: bool,
) -> Option<Grounds> {
    let old = local.bank.whole_of(order.account());
    let new = local.bank.whole_of(order.successor()?);
    let because = |refusal| local.grounds(order.account(), refusal);

    // The client's limit must cover both the money that the successor gets, and the debts that it pays (C3).
    let moved = || {
        let balance = local.whole_balance(old);
        balance.total.max(balance.owed)
    };

    Some(match successor_of(local, old) {
        _ if old == new => because(Refusal::SameAccount),
        // The old date revives a successor that has expired while its replacement was unconfirmed (C10).
        Some(named) if named == new && inherited.is_some() => return None,
        // The date of a successor that was replaced in turn does not matter, because money only passes through it.
        Some(named) if named == new && local.has_expired(new) && receiver_for(local, new).is_none() => {
            expired_account_grounds(local, new)
        }
        // The successor was closed since, or the replacements form a circle.
        Some(named) if named == new && receiver_for(local, old).is_none() => because(Refusal::NotOpen { account: new }),
        Some(named) if named == new => return None,
        Some(successor) => because(Refusal::Replaced { successor }),
        // An unknown successor comes after all other obstacles, so that nobody opens a card in vain.
        None if local.has_expired(old) => expired_account_grounds(local, old),
        None if !local.bank.units().is_one_unit(old, new) => because(Refusal::OtherUnit),
        None if order.most.is_some_and(|most| moved() > most) => because(Refusal::OverLimit),
        None if !is_repetition && let Some(account) = liabilities::displaced_card(local, order.account(), new) => {
            because(Refusal::ReplacementLimit { account })
        }
        None if local.usable_place(new).is_none() => because(Refusal::UnknownAccount { account: new }),
        None if !local.state_of(new).is_open() => because(Refusal::NotOpen { account: new }),
        None if local.has_expired(new) => expired_account_grounds(local, new),
        None => return None,
    })
}

/// Returns the grounds against a refund out of an account that is replaced, which name its successor (C5).
pub(super) fn grounds_against_refund_from(local: &LocalBank, payer: AccountId) -> Option<Grounds> {
    Some(local.grounds(payer, Refusal::Replaced { successor: successor_of(local, payer)? }))
}

/// Returns the grounds against a pay-out of a replaced account, whose money is with its successor (L18). An approval of
/// 0 would say that the customer has been paid. A pay-out that names the successor leaves nothing out.
pub(super) fn grounds_against_pay_out(local: &LocalBank, leg: &Leg) -> Option<Grounds> {
    let details = &leg.payment.details;
    if leg.price != Price::All || details.ends_hold() {
        return None;
    }

    let named = || leg.shares().flat_map(|share| [share.request.from, share.request.to]);
    leg.payers().map(|share| share.request.from).find_map(|payer| {
        let successor = last_successor(local, payer).or_else(|| successor_of(local, payer))?;
        let is_named = named().any(|account| local.bank.whole_of(account) == successor);
        (!is_named).then(|| local.grounds(payer, Refusal::Replaced { successor }))
    })
}

/// Returns the accounts that the unsettled log has emptied, each with the account that replaces it.
pub(super) fn unsettled_replacements(local: &LocalBank) -> Vec<(AccountId, AccountId)> {
    let entries = local.entries_with(&LogKey::Replacement);
    entries.filter_map(|(operation, details)| Some((*details?.replaces.as_deref()?, operation.triplet().1))).collect()
}

//! Accounts that expire, and accounts that are refilled periodically (E1 to E8, F1 to F5, P1). An *end* is an expiry
//! date, and a *sweep* moves the leftover money of an expired account to the account that its expiry rule names.
//!
//! - This file decides the requests for ends and refills, and refuses the payments of expired accounts.
//! - `agenda.rs` knows which accounts are due, and sets the pace.
//! - `chores.rs` decides on the sweep or the refill of one account.
//! - `renewals.rs` moves the end of an account with each top-up (G1, G2, G4).
//! - `packs.rs` gives each load of a pack account its own date (P2, P5).
//! - `heard_sites.rs` knows the sites that may have a renewal in their logs (G3).
//! - `stopped_renewals.rs` knows those that may not have heard that a rule has stopped renewing (G5).
//! - `early_sales.rs` counts the sales that come before a refill that is due.
//! - `mistimed.rs` finds the accounts that wrong clocks have affected.
//! - `hindered.rs` reports the accounts whose sweep or refill fails.

mod agenda;
mod chores;
mod early_sales;
mod heard_sites;
mod hindered;
mod mistimed;
mod packs;
mod renewals;
mod stopped_renewals;

use super::successors::{self, CardLineage};
use super::{LocalBank, TransferAccounts};
use crate::ledger::refusal::Refusal;
use crate::ledger::{AccountOrder, Action, Details, End, Grounds, Operation, Request, Schedule};
use crate::types::AccountId;
pub(super) use agenda::{Agenda, Chore, LoadsEnd};
pub(super) use chores::{ChoreJudge, NextStep};
pub(super) use early_sales::EarlySales;
pub(super) use mistimed::{Timing, is_dated_by_rule};
pub(super) use packs::{valid_credits, with_load_date, with_reversed_mark};
pub(super) use renewals::{is_possible_renewal, with_renewal};
pub(super) use stopped_renewals::StoppedRenewals;

/// Returns the grounds against a payment or a hold at `time_ms`, if one of its accounts has expired (E3).
pub(super) fn grounds_if_expired(
    local: &LocalBank,
    time_ms: impl Fn() -> u64,
    request: &Request,
    details: Option<&Details>,
    accounts: TransferAccounts,
) -> Option<Grounds> {
    // An open hold can still be charged after the account has expired.
    if local.are_plain(accounts) || details.is_some_and(Details::ends_hold) {
        return None;
    }

    let has_passed = |expires_ms: Option<u64>| expires_ms.is_some_and(|expires_ms| expires_ms <= time_ms());
    if has_passed(local.expires_ms(request.from)) {
        return Some(local.grounds(request.from, Refusal::AccountExpired { account: None }).without_balance());
    }

    let is_refused =
        has_passed(local.payee_expires_ms(request.to)) && local.takes_no_money(request.to, request.amount, time_ms());
    is_refused.then(|| expired_account_grounds(local, request.to))
}

/// Returns grounds that name an expired account.
pub(super) fn expired_account_grounds(local: &LocalBank, part: AccountId) -> Grounds {
    local.grounds(part, Refusal::AccountExpired { account: Some(local.bank.whole_of(part)) })
}

/// Returns a copy of the order with the fields that the home fills in, or `None` if there are none.
///
/// A new account gets the end or the packs that its rule prescribes. A change of an end or a refill is stored as a transfer of 0,
/// whose payee is the target of the sweep, or the source of the refill. If there is no such account, the payee stays
/// equal to the payer, which [`grounds_against`] refuses. `repeated_ms` is the time of the first approval, if a lost
/// store has made one (R19).
pub(super) fn complete(
    local: &LocalBank,
    order: &AccountOrder,
    repeated_ms: Option<u64>,
    now_ms: impl Fn() -> u64,
) -> Option<AccountOrder> {
    let account = local.bank.whole_of(order.account());
    let rule = || local.bank.expiry_rule_for(account);

    let (schedule, payee) = match (order.operation.action, order.schedule()) {
        (Action::Open { account }, None) if !account.is_remote_part() && rule()?.packs => (Some(Schedule::Packs), None),
        (Action::Open { account }, None) if !account.is_remote_part() && local.wall_ms > 0 => {
            (Some(Schedule::End(rule()?.end_of_new(repeated_ms.unwrap_or_else(now_ms))?)), None)
        }
        (Action::Open { .. }, Some(Schedule::End(End::Never))) if rule().is_none() => (None, None),
        (Action::Transfer { .. }, Some(Schedule::Refill(new))) => {
            // A period that was paid to a predecessor is not paid again.
            let old = CardLineage::of(local, account).cards().find_map(|card| local.refill_of(card));
            let completed = match repeated_ms {
                Some(first_ms) => new.repeating(old, first_ms, now_ms()),
                None => new.following(old, now_ms()),
            };
            (Some(Schedule::Refill(completed)), Some(new.source))
        }
        (Action::Transfer { .. }, Some(end @ Schedule::End(_))) => (Some(end.clone()), Some(rule()?.rest_to)),
        (Action::Transfer { .. }, Some(stop)) => (Some(stop.clone()), Some(local.refill_of(account)?.source)),
        _ => return None,
    };

    let mut order = order.clone();
    order.details.schedule = schedule.map(Box::new);
    if let (Operation { action: Action::Transfer { to, .. }, .. }, Some(payee)) = (&mut order.operation, payee) {
        *to = payee;
    }
    Some(order)
}

/// Returns why the end or the refill of a completed order is refused.
pub(super) fn grounds_against(local: &LocalBank, order: &AccountOrder) -> Option<Grounds> {
    let schedule = order.schedule()?;
    let (part, payee, _) = order.operation.triplet();
    let account = local.bank.whole_of(part);
    let because = |refusal| local.grounds(part, refusal).without_balance();
    let unknown = |account| because(Refusal::UnknownAccount { account });

    if let Action::Open { .. } = order.operation.action {
        return local.bank.expiry_rule_for(account).is_none().then(|| because(Refusal::NoExpiryRule));
    }

    // A replaced card must not change its successor's date, or get a refill that its successor would pay (C9, C17).
    let successor = match schedule {
        Schedule::End(_) => successors::successor_of(local, account),
        Schedule::Refill(_) => successors::successor_of(local, payee),
        _ => None,
    };
    if let Some(successor) = successor {
        return Some(because(Refusal::Replaced { successor }));
    }

    Some(match schedule {
        Schedule::End(_) if payee == part => because(Refusal::NoExpiryRule).without_payee(),
        Schedule::StopRefill if payee == part => because(Refusal::NoRefill).without_payee(),
        _ if local.usable_place(account).is_none() => unknown(part.whole()),
        _ if local.has_packs(account) => because(Refusal::HasPacks),
        Schedule::End(_) => return None,
        _ if part != account => because(Refusal::OtherHome),
        Schedule::Refill(_) if local.bank.whole_of(payee) == account => because(Refusal::SameAccount),
        Schedule::Refill(_) if !local.is_home_of(payee) => because(Refusal::OtherHome),
        Schedule::Refill(_) if local.usable_place(payee).is_none() => unknown(payee),
        Schedule::Refill(_) if !local.bank.units().is_one_unit(account, payee) => because(Refusal::OtherUnit),
        Schedule::Refill(refill) if order.most.is_some_and(|most| refill.total > most) => because(Refusal::OverLimit),
        _ => return None,
    })
}

#[cfg(test)]
mod tests;

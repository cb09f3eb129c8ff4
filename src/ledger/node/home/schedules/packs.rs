//! Dates the loads of pack accounts, and finds their credits that have expired (P2, P5, P6). Changes nothing.
//!
//! In a *pack account*, each payment from another account is a *load* that expires on its own date. The deciding site
//! writes that date into the entry, so a load needs no other node. `chain/bank/packs.rs` has the list of loads.

use std::collections::BTreeSet;

use super::mistimed::has_uncovered_debt;
use crate::ledger::chain::accounts::Place;
use crate::ledger::chain::bank::packs::{Loads, moves_between_accounts, payee_needing_date};
use crate::ledger::kind::TransferKind;
use crate::ledger::node::home::{LocalBank, successors};
use crate::ledger::{Action, Details, End, PackMark, Schedule};
use crate::types::{AccountId, Amount, NodeId, sum};

/// Returns the details with the date of a new pack, if an entry at `now_ms` loads a pack account (P2).
///
/// An entry has room for one schedule, so the date replaces a renewal, or the mark of a refunded load.
pub(in crate::ledger::node::home) fn with_load_date(
    local: &LocalBank,
    action: &Action,
    details: Option<&Details>,
    now_ms: impl FnOnce() -> u64,
) -> Option<Details> {
    let [_, payee] = action.accounts();
    let is_forwarded_pack = |details: &Details| details.replaces_payer() && details.pack_mark().is_some();
    if !local.has_packs(*payee) || details.is_some_and(is_forwarded_pack) {
        return None;
    }

    let account = payee_needing_date(action, details)?.whole();
    let date = match TransferKind::of(details) {
        // Any later date would renew credits, because the repayment counts as spending the earliest ones (P8).
        TransferKind::Advance => End::OF_ADVANCES,
        _ => date_of_load(local, account, details, now_ms()),
    };
    let load = Schedule::Load(date);
    Some(Details { schedule: Some(load.into()), ..details.cloned().unwrap_or_default() })
}

/// Returns the end of the present term, or the last date of the account whose place the payee takes (P9).
fn date_of_load(local: &LocalBank, account: AccountId, details: Option<&Details>, now_ms: u64) -> End {
    // A time before the bank's first entry is wrong, so this site's own clock may know better (P13).
    let is_wrong = Some(now_ms) < local.bank.first_entry_ms();
    let start_ms = if is_wrong { now_ms.max(local.wall_ms) } else { now_ms };
    let term = local.bank.expiry_rule_for(account).and_then(|rule| rule.end_of_term(start_ms)).unwrap_or(End::Never);

    let Some(&old) = details.and_then(|details| details.replaces.as_deref()) else { return term };
    match local.last_date_of(old) {
        // A card without packs can be topped up after its date, and that money must not expire at once.
        Some(date) if successors::is_replaced(local, old) && !local.has_expired(old) => date,
        Some(date) if date.latest_ms() > term.latest_ms() => date,
        _ => term,
    }
}

/// Returns the details of a refund with the mark that reverses the `refunded` one, if its account has packs (P5).
pub(in crate::ledger::node::home) fn with_reversed_mark(
    local: &LocalBank,
    action: &Action,
    details: &Details,
    refunded: PackMark,
) -> Option<Details> {
    let (from, to, _) = action.triplet();
    let loaded = details.refunded_payee(from).whole();
    let has_the_pack = loaded == from.whole() || successors::last_successor(local, loaded) == Some(from.whole());
    let (reversed, part) = match refunded {
        // Another account refunds the load in place of its payee, which keeps the pack (C6).
        PackMark::Load(_) if !has_the_pack => return None,
        PackMark::Load(date) => (Schedule::Unload(date), from),
        PackMark::Unload(date) => (Schedule::Load(date), to),
    };

    let changes_packs = moves_between_accounts(action) && local.has_packs(part);
    changes_packs.then(|| Details { schedule: Some(reversed.into()), ..details.clone() })
}

/// Returns the sum of a pack account's settled loads that have not reached their date, or `None` for any other account.
pub(in crate::ledger::node::home) fn valid_credits(local: &LocalBank, part: AccountId) -> Option<Amount> {
    let valid = |loads: &Loads| loads.not_due(0, local.wall_ms);
    // The log may have refunded a settled load.
    let with_log = valid(local.loads_of(part)?);
    Some(local.bank.loads_of(part).map_or(Amount::ZERO, valid).min(with_log))
}

/// Returns the money of this home's account that is not held, at all sites except `not_heard`.
pub(super) fn free_money(local: &LocalBank, account: AccountId, at: Place, not_heard: &BTreeSet<NodeId>) -> Amount {
    if local.book.is_shared(at) { local.left_after_debts(account, not_heard) } else { local.book.spendable(at) }
}

/// Returns the money that leaves an account when it expires: its free money, and what its debts need unless their
/// lenders collect that themselves. Lenders collect only from open accounts (A6).
pub(super) fn money_to_clear(local: &LocalBank, account: AccountId, at: Place, not_heard: &BTreeSet<NodeId>) -> Amount {
    let has_uncollected_debt = !local.bank.marks().debts().is_empty()
        && !local.state_of(account).is_open()
        && local.usable_parts(account).any(|(part, at)| local.unfunded_debt(part, at) > Amount::ZERO);
    if !has_uncollected_debt {
        return free_money(local, account, at, not_heard);
    }

    let heard = local.usable_parts(account).filter(|(part, _)| !not_heard.contains(&local.bank.home_of(*part)));
    sum(heard.map(|(part, at)| local.part_spendable(part, at).saturating_sub(local.owed_by(part))))
}

/// Returns when the earliest free credits of this home's pack account are due for their sweep, or else when its debt
/// is to be reported.
///
/// Payments only make that time later. So the agenda needs it again only after a credit, or the end of a hold.
pub(super) fn next_sweep_ms(local: &LocalBank, account: AccountId, at: Place) -> Option<u64> {
    let loads = local.loads_of(account)?;
    let Some(expires_ms) = loads.first_expiry_ms(money_to_clear(local, account, at, &BTreeSet::new())) else {
        return debt_report_ms(local, account);
    };
    Some(expires_ms.saturating_add(local.bank.expiry_rule_for(account)?.grace_ms))
}

/// If a pack account owes more than it has, returns the time from which a sweep can be the reason (E8).
pub(super) fn debt_report_ms(local: &LocalBank, account: AccountId) -> Option<u64> {
    let expires_ms = local.loads_of(account)?.first_date_ms()?;
    has_uncovered_debt(local, account).then(|| expires_ms.saturating_add(local.bank.grace_ms_of(account)))
}

//! Decides which payments renew an account (G1, G2), and which renewals of a limited site are settled (G4).
//!
//! A *load* is a top-up. Its site writes the new end into the entry, so a renewal needs no other node.

use crate::ledger::entries::calendar::{DAY_MS, TIME_MAX_MS};
use crate::ledger::kind::TransferKind;
use crate::ledger::node::home::{LocalBank, successors};
use crate::ledger::{Action, Bank, Details, Schedule};
use crate::types::{AccountId, Amount};

/// How much later than the voter's result a site's end may be, because their tables of time zones can differ.
const TOLERANCE_MS: u64 = 2 * DAY_MS;

/// Returns the payee of an entry that is a load (G1). Reads no state, so that a site and its voters always agree.
fn loaded_part(action: &Action, details: Option<&Details>) -> Option<AccountId> {
    let &Action::Transfer { from, to, amount } = action else { return None };
    let is_ordinary = matches!(TransferKind::of(details), TransferKind::Payment | TransferKind::Replacement);
    (is_ordinary && amount > Amount::ZERO && from.whole() != to.whole()).then_some(to)
}

/// Returns the details with a renewal, if a client's payment at `time_ms` is a load under a rule that renews.
///
/// The renewal is written even if it changes nothing here, because this site may not know the account's latest end.
pub(in crate::ledger::node::home) fn with_renewal(
    local: &LocalBank,
    action: &Action,
    details: Option<&Details>,
    time_ms: u64,
) -> Option<Details> {
    // The fast path: no rule renews accounts with the payee's name.
    let [_, payee] = action.accounts();
    if !local.bank.expiry_rules().iter().any(|rule| rule.renew && payee.name().starts_with(&*rule.prefix)) {
        return None;
    }

    let account = local.bank.whole_of(loaded_part(action, details)?);
    let end_ms = local.bank.expiry_rule_for(account)?.renewed_end_ms(time_ms)?;

    // Money that only passes through an expired account to a debt must not revive it (E3). A replaced account is
    // renewed even after its date, so that it has a date to pass on (C16).
    let has_expired = local.expires_ms(account).is_some_and(|expires_ms| expires_ms <= time_ms);
    if has_expired && !details.is_some_and(Details::ends_hold) && successors::receiver_for(local, account).is_none() {
        return None;
    }

    Some(Details { schedule: Some(Schedule::Renewal(end_ms).into()), ..details.cloned().unwrap_or_default() })
}

/// Returns true if an honest site can have written this end into an entry that is dated `time_ms` (G4).
///
/// The result depends neither on the voters' time nor on the present rule and end. Otherwise a wrong clock, or a change
/// during an outage, would keep the site's whole log from settling.
pub(in crate::ledger::node::home) fn is_possible_renewal(
    bank: &Bank,
    action: &Action,
    details: &Details,
    time_ms: u64,
    end_ms: u64,
) -> bool {
    let Some(payee) = loaded_part(action, Some(details)) else { return false };

    let rules = bank.expiry_history().filter(|rule| payee.name().starts_with(&*rule.prefix));
    let latest_ms = rules.filter_map(|rule| rule.renewed_end_ms(time_ms)).max();
    let follows_a_rule = latest_ms.is_some_and(|latest_ms| end_ms <= latest_ms + TOLERANCE_MS);
    end_ms < TIME_MAX_MS && (follows_a_rule || !bank.has_whole_expiry_history())
}

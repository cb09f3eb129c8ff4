//! Keeps the debts and holds of lost cards with their owner (C19). Changes nothing.
//!
//! Both stay on the lost card, and count for the new one only while the lost card is in its lineage. For example, Ann
//! owes 20 on a chip that is later found. If that chip were reopened for Bob, his first top-up would repay her debt.

use super::CardLineage;
use crate::ledger::node::home::{LocalBank, holds};
use crate::ledger::refusal::Refusal;
use crate::ledger::{AccountOrder, AccountState, Grounds};
use crate::types::{AccountId, Amount};

/// Returns the grounds against reopening a replaced card while it, or a card that it has replaced, has debts or holds.
pub(in crate::ledger::node::home) fn grounds_against_reopening(
    local: &LocalBank,
    order: &AccountOrder,
) -> Option<Grounds> {
    if order.state() != Some(AccountState::Open) || !super::is_replaced(local, order.account()) {
        return None;
    }

    // The replacements of a stolen shop must be undone, whatever its thief has left on the cards.
    let mut namers = local.encumbrances.successors_of(order.account()).map(|(part, _)| part.home());
    if namers.all(|site| local.bank.members().is_removed_shop(site)) {
        return None;
    }

    let lineage = CardLineage::along(local, order.account(), |_| true);
    let is_refused = lineage.cards().any(|card| has_liabilities(local, card));
    is_refused.then(|| local.grounds(order.account(), Refusal::HasDebtsOrHolds).without_balance())
}

/// Returns a card with debts or holds that would drop out of its lineage if `new` replaced the account of `part`.
pub(super) fn displaced_card(local: &LocalBank, part: AccountId, new: AccountId) -> Option<AccountId> {
    let joined = CardLineage::after_replacing(local, part, new);
    let is_displaced = |card: &AccountId| joined.cards().all(|kept| kept != *card) && has_liabilities(local, *card);

    let separate = [part, new].map(|card| CardLineage::along(local, card, |_| true));
    separate.iter().flat_map(CardLineage::cards).find(is_displaced)
}

/// Returns true if a card owes money, or has money on hold, as far as this site knows.
fn has_liabilities(local: &LocalBank, card: AccountId) -> bool {
    local.usable_parts(card).any(|(part, _)| local.owed_by(part) > Amount::ZERO)
        || holds::holds_about(local, card).iter().any(|((payer, _), _)| local.bank.whole_of(*payer) == card)
}

#[cfg(test)]
mod tests;

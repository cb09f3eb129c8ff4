//! A card together with all cards that it has replaced (C11). Changes nothing.
//!
//! Only free money moves to a new card. Holds, debts and the money at an offline site stay on the lost one, so a
//! decision that read only the new card would, for example, let it spend what its owner owes.

use std::collections::BTreeSet;

use super::{Succession, is_replaced, successor_of};
use crate::ledger::chain::accounts::Place;
use crate::ledger::node::home::{LocalBank, holds};
use crate::ledger::requests::log_search::LogKey;
use crate::ledger::{Action, Details, PartBalance, Predecessor};
use crate::types::{AccountId, Amount, NodeId, sum};

/// The most predecessors that count, the nearest first. Thousands of cards may have been merged into one account.
const PREDECESSORS_MAX: usize = 64;

/// A card and its *predecessors*, which are the cards that it has replaced, directly or through other cards.
pub(in crate::ledger::node::home) struct CardLineage {
    card: AccountId,
    /// Each replacement comes before those that lead to its old card.
    replacements: Vec<Succession>,
}

impl CardLineage {
    /// Returns the lineage of an account. A replaced account stands alone, because its last successor answers for its
    /// predecessors.
    #[inline]
    pub(in crate::ledger::node::home) fn of(local: &LocalBank, account: AccountId) -> Self {
        let is_named = local.encumbrances.has_successors() && local.encumbrances.parts_naming(account).next().is_some();
        if !is_named || is_replaced(local, account) {
            return Self { card: account, replacements: Vec::new() };
        }
        Self::along(local, account, |_| true)
    }

    /// Returns the lineage of an account, along the replacements for which `is_followed` returns true.
    pub(in crate::ledger::node::home) fn along(
        local: &LocalBank,
        account: AccountId,
        is_followed: impl Fn(Succession) -> bool,
    ) -> Self {
        let is_step = |step: Succession| successor_of(local, step.old) == Some(step.new) && is_followed(step);
        Self::search(local, account, |new| local.encumbrances.parts_naming(new), is_step)
    }

    /// Returns the lineage that `card` would have if the freeze of `part` named it as the successor.
    pub(super) fn after_replacing(local: &LocalBank, part: AccountId, card: AccountId) -> Self {
        // The parts stay in the order of their names, which decides between cards that are equally near.
        let parts_naming = |new| {
            let before = local.encumbrances.parts_naming(new).take_while(move |other| *other < part);
            let after = local.encumbrances.parts_naming(new).skip_while(move |other| *other < part);
            before.chain((new == card).then_some(part)).chain(after)
        };

        let is_step =
            |Succession { old, new }| old == local.bank.whole_of(part) || successor_of(local, old) == Some(new);
        Self::search(local, card, parts_naming, is_step)
    }

    fn search<Parts: Iterator<Item = AccountId>>(
        local: &LocalBank,
        account: AccountId,
        parts_naming: impl Fn(AccountId) -> Parts,
        is_step: impl Fn(Succession) -> bool,
    ) -> Self {
        let card = local.bank.whole_of(account);
        let mut replacements: Vec<Succession> = Vec::new();

        // A breadth-first search, with `replacements` as its queue.
        let mut next = Some(card);
        let mut visited = 0;
        while let Some(new) = next {
            for part in parts_naming(new) {
                if replacements.len() == PREDECESSORS_MAX {
                    break;
                }

                // Several sites may have named the same successor, and a circle leads back to the card itself.
                let old = local.bank.whole_of(part);
                let is_known = old == card || replacements.iter().any(|known| known.old == old);
                if !is_known && is_step(Succession { old, new }) {
                    replacements.push(Succession { old, new });
                }
            }
            next = replacements.get(visited).map(|step| step.old);
            visited += 1;
        }
        Self { card, replacements }
    }

    pub(in crate::ledger::node::home) fn replacements(&self) -> &[Succession] {
        &self.replacements
    }

    pub(in crate::ledger::node::home) fn predecessors(&self) -> impl Iterator<Item = AccountId> {
        self.replacements.iter().map(|step| step.old)
    }

    /// Returns the card, and then its predecessors.
    pub(in crate::ledger::node::home) fn cards(&self) -> impl Iterator<Item = AccountId> {
        std::iter::once(self.card).chain(self.predecessors())
    }

    /// Returns the parts of the predecessors.
    pub(in crate::ledger::node::home) fn earlier_parts(
        &self,
        local: &LocalBank,
    ) -> impl Iterator<Item = (AccountId, Place)> {
        self.predecessors().flat_map(move |old| local.usable_parts(old))
    }

    /// Returns the predecessors' debts that their own funds do not cover, at all sites except `not_heard`.
    pub(in crate::ledger::node::home) fn uncovered_debt(
        &self,
        local: &LocalBank,
        not_heard: &BTreeSet<NodeId>,
    ) -> Amount {
        let (funds, owed) = self.funds_and_debts(local, not_heard);
        owed.saturating_sub(funds)
    }

    /// Returns the money that all sites except `not_heard` have yet to forward to the card.
    pub(in crate::ledger::node::home) fn unforwarded(&self, local: &LocalBank, not_heard: &BTreeSet<NodeId>) -> Amount {
        let (funds, owed) = self.funds_and_debts(local, not_heard);
        funds.saturating_sub(owed)
    }

    /// The funds include the unsettled payments to other sites, or a debt that the card has just paid would count twice.
    fn funds_and_debts(&self, local: &LocalBank, not_heard: &BTreeSet<NodeId>) -> (Amount, Amount) {
        let heard = || self.earlier_parts(local).filter(|(part, _)| !not_heard.contains(&local.bank.home_of(*part)));
        let funds = sum(heard().flat_map(|(part, at)| [local.part_spendable(part, at), local.in_transit_to(part)]));
        (funds, sum(heard().map(|(part, _)| local.owed_by(part))))
    }

    /// Returns the balances of the predecessors' parts that have money or debts.
    pub(in crate::ledger::node::home) fn earlier_balances(&self, local: &LocalBank) -> Vec<PartBalance> {
        let balances = self.earlier_parts(local).map(|(part, _)| {
            let balance = local.part_balance(part);
            PartBalance { amount: sum([balance.amount, local.in_transit_to(part)]), ..balance }
        });
        balances.filter(|part| part.amount > Amount::ZERO || part.owed > Amount::ZERO).collect()
    }

    /// Returns the predecessors with the facts that the preparation of an order needs.
    pub(in crate::ledger::node::home) fn describe(&self, local: &LocalBank) -> Vec<Predecessor> {
        let describe = |&Succession { old, new }: &Succession| {
            let paid_holds = holds::holds_about(local, old).into_iter().filter(|((from, _), _)| from.whole() == old);
            let holds = paid_holds.map(|(id, _)| id).collect();
            let logged_ms = local.first_time_with(&LogKey::Account(new), |operation, details| {
                details.is_some_and(Details::replaces_payer) && operation.account().whole() == old
            });
            Predecessor { old, new, holds, is_merged_in_log: is_merged_in_log(local, old, new), logged_ms }
        };
        self.replacements.iter().map(describe).collect()
    }
}

/// Returns true if the log has a payment of `new`, or another replacement by it, before it replaces `old`.
fn is_merged_in_log(local: &LocalBank, old: AccountId, new: AccountId) -> bool {
    // Only the index can judge a settled replacement. Money that the log forwards later has the same mark.
    if local.bank.marks().successors_of(old).any(|(_, named)| local.bank.whole_of(named) == new) {
        return false;
    }

    let mut is_used = false;
    for (operation, details) in local.entries_with(&LogKey::Account(new)) {
        let is_replacement = details.is_some_and(Details::replaces_payer);
        if is_replacement && operation.account().whole() == old {
            return is_used;
        }
        is_used |=
            is_replacement || matches!(operation.action, Action::Transfer { amount, .. } if amount > Amount::ZERO);
    }
    false
}

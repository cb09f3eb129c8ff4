//! A card together with all cards that it has replaced.

use std::collections::BTreeSet;

use super::{Succession, successor_of};
use crate::ledger::node::home::LocalBank;
use crate::types::AccountId;

/// A card and its *predecessors*, which are the cards that it has replaced, directly or through other cards.
pub(in crate::ledger::node::home) struct CardLineage {
    /// Each replacement comes before those that lead to its old card.
    replacements: Vec<Succession>,
}

impl CardLineage {
    /// Returns the lineage of an account, along the replacements for which `is_followed` returns true.
    pub(in crate::ledger::node::home) fn along(
        local: &LocalBank,
        account: AccountId,
        is_followed: impl Fn(Succession) -> bool,
    ) -> Self {
        let card = local.bank.whole_of(account);
        let mut replacements = Vec::new();

        // Each account has one successor, so a circle can only lead back to the card itself.
        let mut unvisited = Vec::new();
        let mut next = Some(card);
        while let Some(new) = next {
            for old in direct_predecessors(local, new) {
                if old != card && is_followed(Succession { old, new }) {
                    replacements.push(Succession { old, new });
                    unvisited.push(old);
                }
            }
            next = unvisited.pop();
        }
        Self { replacements }
    }

    pub(in crate::ledger::node::home) fn replacements(&self) -> &[Succession] {
        &self.replacements
    }
}

/// Returns the accounts whose place an account has taken.
fn direct_predecessors(local: &LocalBank, new: AccountId) -> BTreeSet<AccountId> {
    let naming = local.encumbrances.parts_naming(new).map(|part| local.bank.whole_of(part));
    naming.filter(|old| successor_of(local, *old) == Some(new)).collect()
}

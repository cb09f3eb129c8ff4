//! References that other sites have used (S10). A reference belongs to a whole account: itself, and its parts at
//! other nodes (*sites*).
//!
//! The index has the settled payments of all sites, but is about a second behind the chain. This file closes that gap.
//! Payments out of remote parts rarely have a reference, so every node remembers them. For the many payments of the
//! homes themselves, it only remembers the last block that had one, and waits for the index.

use std::collections::{BTreeMap, VecDeque};

use super::KEPT;
use crate::ledger::home::paying::pending::PendingOrder;
use crate::ledger::home::{Home, Step};
use crate::ledger::past::{Described, Past, Used};
use crate::ledger::{Answer, Bank, Block};
use crate::types::{AccountId, Height, NodeId, PAYERS_MAX};

/// A whole account, and a canonical reference.
type AccountReference = (AccountId, Box<str>);

/// The payments with references that are not those of an account at its own home.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::ledger::home) struct SiteReferences {
    /// The latest settled payments out of remote parts.
    by_reference: BTreeMap<AccountReference, Used>,
    oldest_first: VecDeque<AccountReference>,
    /// The height above which all of them are here.
    since: Height,
    /// For each other home, the last block in which one of its own accounts used a reference.
    last_use: BTreeMap<NodeId, Height>,
}

impl SiteReferences {
    fn add(&mut self, key: AccountReference, used: Used) {
        if self.by_reference.contains_key(&key) {
            return;
        }
        self.oldest_first.push_back(key.clone());
        self.by_reference.insert(key, used);
        if self.oldest_first.len() > KEPT
            && let Some(oldest) = self.oldest_first.pop_front().and_then(|key| self.by_reference.remove(&key))
        {
            self.since = oldest.height.unwrap_or_default();
        }
    }

    fn get(&self, account: AccountId, reference: &str) -> Option<&Used> {
        if self.by_reference.is_empty() { None } else { self.by_reference.get(&(account, reference.into())) }
    }

    /// Returns the payment for which another site used a reference in the blocks that the index lacks. Fails if there
    /// may be one that is not remembered.
    pub(super) fn find_used(
        &self,
        bank: &Bank,
        (account, reference): (AccountId, &str),
        past: &Past,
    ) -> Result<Option<Used>, Answer> {
        let whole = bank.whole_of_remote_part(account);
        let last_use = whole.and_then(|whole| self.last_use.get(&bank.home_of(whole)));
        match self.get(whole.unwrap_or(account), reference) {
            Some(used) => Ok(Some(*used)),
            None if past.reached < self.since.max(last_use.copied().unwrap_or_default()) => Err(Answer::NotReady),
            None => Ok(None),
        }
    }
}

impl Home {
    /// Remembers the references that other sites have used in a block. Answers the pending orders that have one of
    /// them.
    pub(in crate::ledger::home) fn learn_references(&mut self, step: &mut Step, block: &Block) {
        let (me, height) = (self.me, block.height());
        let mut awaited = BTreeMap::new();
        for run in block.runs().iter().filter(|run| run.origin != me) {
            let referred = block.extras_of(run.origin).all_details().filter(|(_, details)| details.reference.is_some());
            let mut home_has_paid = false;
            for (seq, details) in referred {
                let index = usize::try_from(seq.0 - run.first.0).unwrap_or(usize::MAX);
                let Some(operation) = run.operations.get(index) else { continue };
                let (from, _, amount) = operation.parts();
                if !details.uses_reference(amount) {
                    continue;
                }
                let whole = self.bank.whole_of(from);
                let used = || {
                    let around = run.operations[index.saturating_sub(PAYERS_MAX)..].iter().take(2 * PAYERS_MAX);
                    let around = around.map(|one| (one.id, one.parts().1, one.parts().2));
                    Used { height: Some(height), ..Used::new(seq, operation, details).among(around) }
                };
                if whole == from {
                    home_has_paid = true;
                } else {
                    for (key, amount) in details.keys(amount) {
                        self.references.of_sites.add((whole, key.into()), Used { amount, ..used() });
                    }
                }
                if self.pending.reserved().has_reference(from, details) {
                    awaited.extend(details.reference_key().map(|reference| ((whole, reference.into()), used())));
                }
            }
            if home_has_paid {
                self.references.of_sites.last_use.insert(run.origin, height);
            }
        }
        if !awaited.is_empty() {
            self.answer_paid_elsewhere(step, &awaited);
        }
    }

    /// Ends the pending orders with a reference that another site has paid. Their clients get the answer to a retry.
    fn answer_paid_elsewhere(&mut self, step: &mut Step, paid: &BTreeMap<AccountReference, Used>) {
        let find = |bank: &Bank, part: &Described| {
            paid.get(&(bank.whole_of(part.request.from), part.reference_key()?.into())).copied()
        };
        for number in self.pending.numbers_with(|part| find(&self.bank, part).is_some()) {
            let Some(PendingOrder { order, waiters, .. }) = self.pending.remove(number) else { continue };
            let mut legs = order.legs.into_owned();
            for part in legs.iter_mut().flat_map(|leg| leg.parts_mut()) {
                // No earlier block had the reference, or the order would not have been pending.
                (part.past.used, part.past.reached) = (find(&self.bank, part), self.bank.height());
            }
            if !self.answer_as_before(step, &legs, &waiters) {
                step.actions.reply_all(&waiters, &Answer::NotReady);
            }
        }
    }
}

#[cfg(test)]
#[path = "site_references_tests.rs"]
mod tests;

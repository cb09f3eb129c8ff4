//! Keeps a site from paying a reference that another site has just paid (S10).
//!
//! For example, a card's home A pays 5 for an order, and the till's retry reaches B. B has the block with that payment,
//! but its index is about a second behind, so a search would find nothing and B would pay again. B therefore answers
//! `not ready` until its index has that block, and then repeats A's approval.
//!
//! A *reference* is an idempotency key that the client chooses. It counts for a *whole* account: the account at its
//! home, and its *remote parts* at other sites. Payments with a reference are frequent at the home, so a node remembers
//! only the last block that had one. They are rare at other sites, so every node remembers those payments themselves.

use std::collections::{BTreeMap, VecDeque};

use super::{References, Reserved, should_forget_oldest};
use crate::ledger::node::home::LocalBank;
use crate::ledger::{Answer, Bank, Block, Described, Past, Used};
use crate::types::{AccountId, Height, NodeId, PAYERS_MAX};

/// A whole account, and a canonical reference.
type AccountReference = (AccountId, Box<str>);

/// The recent uses of references at other sites, which the index may not have yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::ledger::node::home) struct SiteReferences {
    /// The latest settled payments out of remote parts.
    by_reference: BTreeMap<AccountReference, Used>,
    oldest_first: VecDeque<AccountReference>,
    /// `by_reference` is complete for the blocks above this height.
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

        let oldest_height = self.oldest_first.front().and_then(|key| self.by_reference.get(key)?.height);
        if should_forget_oldest(self.oldest_first.len(), oldest_height, used.height)
            && let Some(oldest) = self.oldest_first.pop_front().and_then(|key| self.by_reference.remove(&key))
        {
            self.since = oldest.height.unwrap_or_default();
        }
    }

    fn get(&self, account: AccountId, reference: &str) -> Option<&Used> {
        if self.by_reference.is_empty() { None } else { self.by_reference.get(&(account, reference.into())) }
    }

    /// Returns the payment for which another site used a reference in the blocks above `past.reached`, which the index
    /// lacks. Fails with `NotReady` if these blocks may contain such a payment that is not remembered here.
    pub(super) fn find_used(
        &self,
        bank: &Bank,
        account: AccountId,
        reference: &str,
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

/// The payments in one block with which other sites have paid orders that are still pending here.
pub(in crate::ledger::node::home) struct PaidElsewhere(BTreeMap<AccountReference, Used>);

impl PaidElsewhere {
    pub(in crate::ledger::node::home) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the payment that has used the reference of a request.
    pub(in crate::ledger::node::home) fn find(&self, bank: &Bank, part: &Described) -> Option<Used> {
        self.0.get(&(bank.whole_of(part.request.from), part.reference_key()?.into())).copied()
    }
}

impl References {
    /// Remembers the references that other sites have used in a block. Returns those that pending orders have
    /// `reserved`.
    pub(in crate::ledger::node::home) fn learn_references(
        &mut self,
        local: &LocalBank,
        reserved: &Reserved,
        block: &Block,
    ) -> PaidElsewhere {
        let me = local.me;
        let height = block.height();
        let mut paid_elsewhere = BTreeMap::new();

        for run in block.runs().iter().filter(|run| run.origin != me) {
            let referred = block.extras_of(run.origin).all_details().filter(|(_, details)| details.reference.is_some());
            let mut home_has_paid = false;
            for (seq, details) in referred {
                let index = usize::try_from(seq.0 - run.first.0).unwrap_or(usize::MAX);
                let Some(operation) = run.operations.get(index) else { continue };
                let from = operation.account();
                if !details.entry_uses_reference(&operation.action) {
                    continue;
                }

                let whole = local.bank.whole_of(from);
                let used = || {
                    // A payment has one entry for each payer. They are adjacent, and their sum is its total.
                    let around = run.operations[index.saturating_sub(PAYERS_MAX)..].iter().take(2 * PAYERS_MAX);
                    let around = around.map(|one| (one.id, one.triplet().1, one.triplet().2));
                    Used { height: Some(height), ..Used::new(seq, operation, details).among(around) }
                };

                let is_paid_at_home = whole == from;
                if is_paid_at_home {
                    home_has_paid = true;
                } else {
                    for (key, amount) in details.entry_keys(&operation.action) {
                        self.of_sites.add((whole, key.into()), Used { amount, ..used() });
                    }
                }

                if reserved.has_reference(from, details) {
                    paid_elsewhere.extend(details.reference_key().map(|reference| ((whole, reference.into()), used())));
                }
            }

            if home_has_paid {
                self.of_sites.last_use.insert(run.origin, height);
            }
        }

        PaidElsewhere(paid_elsewhere)
    }
}

#[cfg(test)]
mod tests;

//! Keeps the replacements of limited sites within their limits (T6).
//!
//! The *namer* of a successor is the site whose freeze names it. A thief could replace empty cards by his own, and wait for
//! their top-ups. So only voters forward for a limited namer, out of its allowance.

use std::collections::BTreeSet;

use crate::ledger::home::{Home, is_of_home};
use crate::ledger::{Bank, Block, Encumbrances};
use crate::types::{AccountId, Amount, NodeId};

/// Number of replacements in a row that are followed. They may form a circle.
const SUCCESSORS_MAX: usize = 64;

/// Returns the limited sites on whose word alone `new` succeeds `old`, or `None` if it does not succeed it.
pub(super) fn limited_namers(
    (bank, marks): (&Bank, &Encumbrances),
    limited: &BTreeSet<NodeId>,
    (old, new): (AccountId, AccountId),
) -> Option<BTreeSet<NodeId>> {
    let (mut account, mut namers) = (bank.whole_of(old), BTreeSet::new());
    for _ in 0..SUCCESSORS_MAX {
        let freezes = marks.successors_of(account).filter(|(part, _)| bank.whole_of(*part) == account);
        let named: Vec<_> = freezes.map(|(part, successor)| (part.home(), bank.whole_of(successor))).collect();
        let &(namer, successor) = named.first()?;
        if named.iter().all(|(site, other)| *other != successor || limited.contains(site)) {
            namers.insert(namer);
        }
        if successor == bank.whole_of(new) {
            return Some(namers);
        }
        account = successor;
    }
    None
}

impl Home {
    /// Returns true if this site may forward an amount from `old` to `new`. A voter counts it for the namers then.
    pub(in crate::ledger::home) fn admit_forwarding(&mut self, old: AccountId, new: AccountId, amount: Amount) -> bool {
        if self.limited.listed.is_empty() {
            return true;
        }
        let namers_in = |marks| limited_namers((&self.bank, marks), &self.limited.listed, (old, new));
        let Some(mut namers) = namers_in(self.holds.open()) else { return false };
        // The other voters count by the chain, so a confirmation has to be settled first.
        namers.extend(namers_in(self.bank.marks()).into_iter().flatten());
        let allows = |namer: &NodeId| match (*namer == self.me, &self.limited.own) {
            (true, own) => own.as_ref().is_none_or(|own| amount <= own.daily_for(&self.bank, old)),
            (false, _) => {
                let budget = self.limited.budgets.get(namer).filter(|_| self.bank.has_node(*namer));
                budget.is_some_and(|budget| budget.can_forward(&self.bank, old, amount))
            }
        };
        let is_allowed = namers.iter().all(allows);
        if is_allowed {
            self.count_for_namers(&namers, old, amount);
        }
        is_allowed
    }

    /// Counts what the other voters forward in the next block.
    pub(super) fn count_forwarding(&mut self, block: &Block) {
        if self.limited.budgets.is_empty() || !self.bank.marks().has_successors() {
            return;
        }
        for (entry, _, details) in block.entries() {
            let is_forwarded = details.is_some_and(|details| details.replaces.is_some()) && is_of_home(&entry);
            if is_forwarded && entry.origin != self.me && !self.voters.is_site(entry.origin) {
                let (old, new, amount) = entry.operation.parts();
                let namers = limited_namers((&self.bank, self.bank.marks()), &self.limited.listed, (old, new));
                self.count_for_namers(&namers.unwrap_or_default(), old, amount);
            }
        }
    }

    fn count_for_namers(&mut self, namers: &BTreeSet<NodeId>, old: AccountId, amount: Amount) {
        for namer in namers {
            if let Some(budget) = self.limited.budgets.get_mut(namer) {
                budget.take_forwarded(&self.bank, old, amount);
            }
        }
    }
}

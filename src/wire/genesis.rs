//! The genesis of a bank in pages, because it may have more accounts than fit into a reply.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::ledger::Genesis;
use crate::types::{AccountId, Amount, NodeId, Unit};

/// Maximum number of accounts in a reply: less than a megabyte with the longest names.
pub const GENESIS_PAGE_MAX: usize = 8_192;

/// A page of the genesis.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GenesisPage {
    /// All nodes of the bank.
    pub nodes: BTreeSet<NodeId>,
    /// Number of all accounts.
    pub accounts: u64,
    /// Opening balances of the accounts in this page, without a gap.
    pub opening: BTreeMap<AccountId, Amount>,
    /// Unit of the bank.
    #[serde(default, skip_serializing_if = "Unit::is_none")]
    pub unit: Unit,
}

impl GenesisPage {
    /// Returns the page with the accounts after `after`, or the first page.
    pub fn of(genesis: &Genesis, after: Option<AccountId>) -> Self {
        Self {
            nodes: genesis.nodes().clone(),
            accounts: genesis.balances().len() as u64,
            opening: genesis.balances_after(after).take(GENESIS_PAGE_MAX).collect(),
            unit: genesis.unit(),
        }
    }

    /// Returns the last account of the page, after which the next one begins.
    pub fn last(&self) -> Option<AccountId> {
        self.opening.last_key_value().map(|(account, _)| *account)
    }

    /// Returns true if the page has all accounts.
    pub fn is_whole(&self) -> bool {
        self.opening.len() as u64 >= self.accounts
    }

    /// Adds the next page. Returns false if `next` does not follow on this one.
    #[must_use = "a page that does not follow is left out"]
    pub fn add(&mut self, next: Self) -> bool {
        let follows = next.opening.keys().next().is_some_and(|first| Some(*first) > self.last());
        if follows && (&next.nodes, next.accounts) == (&self.nodes, self.accounts) {
            self.opening.extend(next.opening);
            return true;
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consecutive_pages_add_up_to_the_whole_genesis() {
        let node: NodeId = "A".parse().unwrap();
        let account = |number: usize| -> AccountId { format!("c{number}@A").parse().unwrap() };
        let opening = (0..2 * GENESIS_PAGE_MAX + 1).map(|number| (account(number), Amount::new(1)));
        let genesis = Genesis::new([node], opening).unwrap();
        let mut page = GenesisPage::of(&genesis, None);
        for rest in [GENESIS_PAGE_MAX, 1] {
            assert!(!page.is_whole());
            let next = GenesisPage::of(&genesis, page.last());
            assert_eq!(next.opening.len(), rest);
            assert!(page.add(next.clone()) && !page.add(next), "once, and not again");
        }
        assert!(page.is_whole());
        assert_eq!(Genesis::new(page.nodes.clone(), page.opening.clone()), Ok(genesis.clone()));
        assert!(!page.add(GenesisPage::of(&genesis, page.last())), "an empty one brings nobody on");
        let empty = Genesis::new([node], []).unwrap();
        assert!(GenesisPage::of(&empty, None).is_whole());
        let of_others = GenesisPage { accounts: 9, ..GenesisPage::of(&genesis, None) };
        assert!(!GenesisPage { opening: BTreeMap::new(), ..GenesisPage::of(&genesis, None) }.add(of_others));
    }
}

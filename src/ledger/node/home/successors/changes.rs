//! Counts the entries that a search for a new card's earlier payments must have seen (C18).
//!
//! A card's *lineage* is the card with all cards that it has replaced. It *changes* when one of those is replaced, or
//! gets an entry that this site has not decided anew: one in another site's log, or one that a lost store had approved.

use std::collections::{BTreeMap, BTreeSet};

use super::successor_of;
use crate::ledger::node::home::LocalBank;
use crate::ledger::{AccountState, Block, Request, SearchStamp};
use crate::types::AccountId;

/// The changes of all lineages, numbered from 1.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::ledger::node::home) struct LineageChanges {
    count: u64,
    /// The last change of each successor's lineage.
    by_card: BTreeMap<AccountId, u64>,
    /// The last change that may have concerned any card.
    of_all: u64,
}

impl LineageChanges {
    /// Returns the stamp for searches that begin now.
    pub(in crate::ledger::node::home) fn stamp(&self) -> SearchStamp {
        SearchStamp(self.count)
    }

    /// Returns true if the lineage of the payer or of the payee has changed since the searches for a request began.
    #[inline]
    pub(in crate::ledger::node::home) fn is_stale(&self, request: &Request, SearchStamp(seen): SearchStamp) -> bool {
        let has_changed = |account: AccountId| self.by_card.get(&account.whole()).is_some_and(|last| *last > seen);
        seen < self.count && (seen < self.of_all || has_changed(request.from) || has_changed(request.to))
    }

    /// Records an entry of an account as a change for all its successors, if it has any.
    pub(in crate::ledger::node::home) fn note_entry_of(&mut self, local: &LocalBank, account: AccountId) {
        let mut successors = BTreeSet::new();
        let mut last = account;
        while let Some(next) = successor_of(local, last)
            && successors.insert(next)
        {
            last = next;
        }

        if !successors.is_empty() {
            self.count += 1;
            self.by_card.extend(successors.into_iter().map(|card| (card.whole(), self.count)));
        }
    }

    /// Records the entries of other sites in a block that is applied, as far as they name a replaced card.
    pub(in crate::ledger::node::home) fn note_block(&mut self, local: &LocalBank, block: &Block) {
        if !local.encumbrances.has_successors() {
            return;
        }

        // The book has the state at hand, whereas the successor needs a search.
        let may_be_replaced = |account: AccountId| {
            local.usable_place(account).is_none_or(|at| local.book.state(at) != AccountState::Open)
        };
        for run in block.runs().iter().filter(|run| run.origin != local.me) {
            let accounts = run.operations.iter().flat_map(|operation| operation.action.accounts());
            for account in accounts.copied().filter(|account| may_be_replaced(*account)) {
                self.note_entry_of(local, account);
            }
        }
    }

    /// Makes all earlier searches stale, after the replacements were read from the chain without their entries.
    pub(in crate::ledger::node::home) fn note_all(&mut self, local: &LocalBank) {
        if local.encumbrances.has_successors() {
            self.count += 1;
            self.of_all = self.count;
        }
    }
}

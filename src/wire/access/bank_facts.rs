//! The facts about a bank that the checks of calls depend on: its format level, its units, the nodes that have left,
//! and its *ordinary* accounts.
//!
//! A *remote part*, such as `alice..A@B`, is the money of `alice@A` that site B can spend, and rights to the account
//! cover it. Earlier releases could open a normal account with such a name. That one is called ordinary, and must not
//! be mistaken for a remote part.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};

use tokio::sync::watch;

use crate::ledger::{Bank, SearchStamp};
use crate::types::{AccountId, NodeId, UnitTable};

/// The format level, the units, the departed nodes, the replaced cards and the ordinary accounts (S1) of a bank.
///
/// Rights are checked before the bank is asked, and a name alone does not show whose money it is. So the ledger keeps
/// these facts up to date for them. All clones share them.
#[derive(Clone, Debug, Default)]
pub struct BankFacts {
    accounts: watch::Sender<BTreeSet<AccountId>>,
    units: watch::Sender<UnitTable>,
    level: Arc<AtomicU8>,
    /// The nodes that have left the bank.
    left: watch::Sender<BTreeSet<NodeId>>,
    replacements: watch::Sender<ReplacedCards>,
    search_stamp: Arc<AtomicU64>,
}

/// The accounts that were ever on either side of a replacement. The sets serve only for lookups.
#[derive(Debug, Default)]
struct ReplacedCards {
    old: hashbrown::HashSet<AccountId, foldhash::fast::RandomState>,
    new: hashbrown::HashSet<AccountId, foldhash::fast::RandomState>,
}

impl BankFacts {
    /// Returns the units of the bank, in which limits are written and shown.
    pub(crate) fn units(&self) -> watch::Ref<'_, UnitTable> {
        self.units.borrow()
    }

    /// Returns the format level of the chain that the ledger has applied.
    pub(crate) fn level(&self) -> u8 {
        self.level.load(Ordering::Relaxed)
    }

    /// Returns true if one of these accounts may have replaced another.
    pub(crate) fn has_successor_among<'a>(&self, accounts: impl IntoIterator<Item = &'a AccountId>) -> bool {
        let cards = self.replacements.borrow();
        !cards.new.is_empty() && accounts.into_iter().any(|account| cards.new.contains(&account.whole()))
    }

    /// Returns true if an account may have been replaced.
    pub(crate) fn may_be_replaced(&self, account: AccountId) -> bool {
        self.replacements.borrow().old.contains(&account.whole())
    }

    /// Returns true if `new` may have taken the place of `old`.
    pub(crate) fn may_have_replaced(&self, old: AccountId, new: AccountId) -> bool {
        let cards = self.replacements.borrow();
        cards.old.contains(&old.whole()) && cards.new.contains(&new.whole())
    }

    /// Returns the stamp for an order whose searches begin now (C18).
    pub(crate) fn search_stamp(&self) -> SearchStamp {
        SearchStamp(self.search_stamp.load(Ordering::Acquire))
    }

    /// Adds replacements, each as the old and the new account, and then the stamp that counts them.
    pub(crate) fn add_replacements(&self, pairs: &[(AccountId, AccountId)], SearchStamp(stamp): SearchStamp) {
        if !pairs.is_empty() {
            self.replacements.send_modify(|cards| {
                cards.old.extend(pairs.iter().map(|(old, _)| old.whole()));
                cards.new.extend(pairs.iter().map(|(_, new)| new.whole()));
            });
        }
        self.search_stamp.store(stamp, Ordering::Release);
    }

    pub(super) fn has_left(&self, node: NodeId) -> bool {
        self.left.borrow().contains(&node)
    }

    /// Returns the account whose rights apply. For a remote part, this is the account that it belongs to.
    pub(crate) fn whole_of(&self, account: AccountId) -> AccountId {
        let is_ordinary = account.is_remote_part() && self.accounts.borrow().contains(&account);
        if is_ordinary { account } else { account.whole() }
    }

    /// Updates all facts from the bank. Adds the ordinary accounts that were opened after the first `known`, and
    /// removes those that have become remote parts. Returns how many accounts are known now.
    pub(crate) fn update(&self, bank: &Bank, known: usize) -> usize {
        self.level.store(bank.level(), Ordering::Relaxed);
        if *self.units() != *bank.units() {
            self.units.send_replace(bank.units().clone());
        }
        let heirs = bank.members().heirs();
        if self.left.borrow().len() != heirs.len() {
            self.left.send_replace(heirs.keys().copied().collect());
        }

        let accounts = bank.balances();
        if accounts.len() > known {
            let is_ordinary =
                |account: &AccountId| account.is_remote_part() && bank.whole_of_remote_part(*account).is_none();
            let opened = bank.named_like_parts(known).filter(|(_, whole)| whole.is_none());
            let opened: Vec<_> = opened.map(|(at, _)| accounts.name_at(at)).collect();
            self.accounts.send_if_modified(|all| {
                let before = all.len();
                all.retain(is_ordinary);
                let is_changed = all.len() < before || !opened.is_empty();
                all.extend(opened);
                is_changed
            });
        }
        accounts.len()
    }
}

//! Replacements of accounts: a frozen account, such as a lost card, was emptied into a new one (L18). Refunds of the
//! old account's payments can go to the new one.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::types::AccountId;

/// Number of replaced accounts in which the payment of a refund is searched.
const SEARCHED_MAX: usize = 16;

/// The accounts that each account has replaced, the oldest first.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Replacements(BTreeMap<AccountId, Vec<AccountId>>);

impl Replacements {
    pub(crate) fn add(&mut self, old: AccountId, new: AccountId) {
        let replaced = self.0.entry(new.whole()).or_default();
        if replaced.last() != Some(&old.whole()) {
            replaced.push(old.whole());
        }
    }

    /// Returns the accounts that `account` has replaced, the latest first, and then those that these had replaced.
    /// `unsettled` has the replacements that are in no block yet.
    pub(super) fn replaced_by(&self, account: AccountId, unsettled: &Self) -> Vec<AccountId> {
        // A breadth-first search, with `found` as its queue. The account itself is removed at the end.
        let mut found = vec![account.whole()];
        let mut seen = BTreeSet::from([account.whole()]);
        let mut next = 0;
        while let Some(new) = found.get(next).copied() {
            let replaced = [self, unsettled].into_iter().filter_map(|known| known.0.get(&new)).flatten();
            found.extend(replaced.rev().filter(|old| seen.insert(**old)).take(SEARCHED_MAX + 1 - found.len()));
            next += 1;
        }
        found.split_off(1)
    }
}

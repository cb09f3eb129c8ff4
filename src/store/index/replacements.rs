//! Frozen accounts that were emptied into others (L18). Refunds of their payments can go to these.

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
    pub(super) fn replaced_by(&self, account: AccountId, unsettled: &Self) -> Vec<AccountId> {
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

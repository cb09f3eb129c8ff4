//! Frozen accounts that were emptied into others (L18). Refunds of their payments can go to these.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::types::AccountId;

/// The accounts that each account has replaced, the oldest first.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Replacements(BTreeMap<AccountId, Vec<AccountId>>);

impl Replacements {
    pub(super) fn add(&mut self, old: AccountId, new: AccountId) {
        self.0.entry(new.whole()).or_default().push(old.whole());
    }

    /// Returns the accounts that `account` has replaced, the latest first, and then those that these had replaced.
    pub(super) fn replaced_by(&self, account: AccountId) -> Vec<AccountId> {
        let (mut found, mut seen, mut next) = (vec![account.whole()], BTreeSet::from([account.whole()]), 0);
        while let Some(new) = found.get(next).copied() {
            found.extend(self.0.get(&new).into_iter().flatten().rev().filter(|old| seen.insert(**old)));
            next += 1;
        }
        found.split_off(1)
    }
}

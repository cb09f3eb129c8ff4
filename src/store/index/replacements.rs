//! Replacements of accounts: a frozen account, such as a lost card, was emptied into a new one (L18). Refunds of the
//! old account's payments can go to the new one.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use serde::{Deserialize, Serialize};

use super::book::ChainIndex;
use super::past::{Cursor, FoundEntry};
use crate::types::{AccountId, Amount};

/// Number of replaced accounts in which the payment of a refund is searched.
const SEARCHED_MAX: usize = 16;

/// Number of an account's first entries that show whether it was blank when it replaced another.
const FIRST_ENTRIES: u64 = 64;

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

    /// Returns the account that `new` has replaced first.
    pub(super) fn first_of(&self, new: AccountId) -> Option<AccountId> {
        self.0.get(&new.whole())?.first().copied()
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

impl ChainIndex {
    /// Returns the time at which `new` has replaced `old`. Until that is settled, the time is `logged_ms` from this site's
    /// log, or else `u64::MAX`. Returns `None` for a merger: `new` has had money, or has replaced another card, before (C12).
    pub(super) fn blank_replacement_ms(
        &self,
        old: AccountId,
        new: AccountId,
        logged_ms: Option<u64>,
    ) -> io::Result<Option<u64>> {
        // Collect the position and the time of the replacement, and of the entries that show a use of the card.
        let mut replacements = Vec::new();
        let mut uses = Vec::new();
        for (position, found) in self.first_entries(new)? {
            let details = self.read_entry(position, false)?.details_with_row();
            let is_replacement = details.is_some_and(|(row, _)| row.replaces_payer());
            if is_replacement && found.entry.other.is_some_and(|other| other.whole() == old) {
                replacements.push((position, found.time_ms()));
            } else if is_replacement || found.entry.credit > Amount::ZERO {
                uses.push((position, found.time_ms()));
            }
        }

        // The replacement by an offline site is settled after the payments that other sites have made since.
        let (position, time_ms) = replacements.into_iter().min().unwrap_or((u64::MAX, logged_ms.unwrap_or(u64::MAX)));
        let is_merger = uses.iter().any(|(used_at, used_ms)| *used_at < position && *used_ms <= time_ms);
        Ok((!is_merger).then_some(time_ms))
    }

    /// Returns the first entries of a card at all its sites, with their positions.
    pub(super) fn first_entries(&self, card: AccountId) -> io::Result<Vec<(u64, FoundEntry)>> {
        let newest = self.parts_of(card).into_iter().filter_map(|part| self.newest_of(part)).collect();

        let mut entries = Vec::new();
        for Cursor { account, mut at } in self.seek_number(newest, FIRST_ENTRIES + 1)? {
            while at.number > 0 {
                let found = self.find(account, at)?;
                let previous = found.previous;
                entries.push((at.position, found));
                at = previous;
            }
        }
        Ok(entries)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use crate::ledger::{Action, Block, Extras, Operation, Run};
    use crate::store::index::tests::RandomChain;
    use crate::types::{AccountId, Amount, Hash, Height, Seq, TransferId};

    #[test]
    fn c12_a_settled_top_up_makes_no_merger_of_an_earlier_replacement_that_is_still_in_the_log() {
        let [till, old, new] = ["till@A", "old@B", "new@A"].map(|name| name.parse::<AccountId>().unwrap());
        let mut chain = RandomChain::of(0, vec![till, old]);
        let operations = vec![
            Operation { id: TransferId::from_parts(100, 1), action: Action::Open { account: new } },
            Operation {
                id: TransferId::from_parts(500, 2),
                action: Action::Transfer { from: till, to: new, amount: Amount::new(5) },
            },
        ];
        let runs = vec![Run { origin: till.home(), first: Seq(1), operations }];
        let block = Block::with_extras(Height(1), chain.tip().1, Hash::ZERO, runs, vec![Extras::default()]).unwrap();
        chain.blocks.push(Arc::new(block));

        let folder = tempfile::tempdir().unwrap();
        let mut index = chain.open(&folder.path().join("index"));
        chain.add_missing_blocks(&mut index);

        let replaced_ms = |logged_ms| index.blank_replacement_ms(old, new, logged_ms).unwrap();
        assert_eq!([Some(400), Some(600), None].map(replaced_ms), [Some(400), None, None]);
    }
}

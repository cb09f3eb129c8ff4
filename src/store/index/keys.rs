//! The keys of settled entries, other than the references of payments: references of holds, releases, openings and
//! changes of state, and the keys of whole orders (K1, K4).
//!
//! Each use of a key is one row, which has a hash in place of the key.

use std::io;
use std::ops::ControlFlow;

use super::book::ChainIndex;
use super::references::SearchKey;
use super::row::{KeyRow, Row};
use crate::ledger::{Details, Operation, Source, Used};
use crate::types::{AccountId, Hasher, Height, Seq};

/// Returns the hash of a key, which is the same for all parts of an account.
pub(super) fn hash_of(account: AccountId, key: &str) -> u128 {
    let hash = Hasher::new("paxbank index key 1").text(&account.whole().to_string()).text(key).finish();
    hash.as_bytes().first_chunk().map_or(0, |bytes| u128::from_be_bytes(*bytes))
}

impl ChainIndex {
    /// Adds a row for each key of an entry whose accounts exist.
    pub(super) fn add_keys(&mut self, height: Height, seq: Seq, operation: &Operation, details: &Details) {
        if details.reference_kind.is_payment() && details.order_key.is_none() {
            return;
        }
        let (payer, payee, amount) = operation.parts();
        let (Some(from), Some(to)) = (self.accounts.number(payer), self.accounts.number(payee)) else { return };
        let is_in_references = details.reference_kind.is_payment() && details.uses_reference(amount);
        for (key, amount) in details.keys(amount).skip(is_in_references.into()) {
            let id = operation.id;
            let hash = hash_of(payer, &key);
            let row = KeyRow { hash, id, from, to, amount, seq, height };
            let position = self.push(&Row::Key(row));
            self.keys.add(SearchKey::Row(hash).hash(), position);
        }
    }

    /// Returns the first entry for which an account used a key, or else another of its parts.
    pub(super) fn find_key(&self, account: AccountId, key: &str) -> io::Result<Option<Used>> {
        let hash = hash_of(account, key);
        let parts = self.parts_of(account);
        let mut uses = Vec::new();
        let name = |number: u32| self.accounts.nth(number as usize).map(|(name, _)| name);
        let _ = self.keys.search(SearchKey::Row(hash).hash(), u64::MAX, &mut |position| {
            if let Row::Key(row) = self.rows_at(position, 1)?[0]
                && let (true, Some(from), Some(to)) = (row.hash == hash, name(row.from), name(row.to))
            {
                let KeyRow { id, amount, seq, height, .. } = row;
                let height = Some(height);
                uses.push(Used {
                    id,
                    from,
                    to,
                    amount,
                    seq,
                    height,
                    total: amount,
                    refund_of: None,
                    source: Source::Balance,
                });
            }
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(uses.into_iter().rev().filter(|used| parts.contains(&used.from)).min_by_key(|used| used.from != account))
    }
}

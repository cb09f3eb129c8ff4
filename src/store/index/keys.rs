//! Finds the settled entry that has used a key.
//!
//! A *key* is a text that an account may use only once (K1, K4): the reference of a hold, a release, an opening or a
//! change of state, or the *call key* of everything that one call sends. The references of payments are in `references`
//! instead. Each use of a key is one row, which has a hash in place of the key.

use std::io;
use std::ops::ControlFlow;

use xxhash_rust::xxh3::xxh3_64;

use super::book::ChainIndex;
use super::references::SearchKey;
use super::row::{KeyRow, Row};
use crate::ledger::{Details, Operation, Source, Used};
use crate::types::{AccountId, Amount, Hasher, Height, Seq, sum};

/// Returns the hash of a key, which is the same for all parts of an account.
pub(super) fn hash_of(account: AccountId, key: &str) -> u128 {
    let hash = Hasher::new("paxbank index key 1").text(&account.whole().to_string()).text(key).finish();
    hash.as_bytes().first_chunk().map_or(0, |bytes| u128::from_be_bytes(*bytes))
}

/// Returns the [tag](KeyRow::tag) of a key. The row has room for only 16 bits, so a search compares the full hashes.
pub(super) fn tag_of(key: &str) -> u16 {
    let [low, high, ..] = xxh3_64(key.as_bytes()).to_le_bytes();
    u16::from_le_bytes([low, high]).max(1)
}

impl ChainIndex {
    /// Adds a row for each key of an entry whose accounts exist.
    pub(super) fn add_keys(&mut self, height: Height, seq: Seq, operation: &Operation, details: &Details) {
        if details.reference_kind.is_payment() && details.order_key.is_none() {
            return;
        }
        let (payer, payee, amount) = operation.triplet();
        let (Some(from), Some(to)) = (self.accounts.number(payer), self.accounts.number(payee)) else { return };
        let is_in_references = details.reference_kind.is_payment() && details.uses_reference(amount);
        // The first key of such a payment is its reference, which `references` has indexed.
        for (key, amount) in details.keys(amount).skip(is_in_references.into()) {
            let id = operation.id;
            let hash = hash_of(payer, &key);
            let row = KeyRow { hash, tag: tag_of(&key), id, from, to, amount, seq, height };
            let position = self.push(&Row::Key(row));
            self.link_key(position, &row);
        }
    }

    /// Adds the row of a key to the key table.
    pub(super) fn link_key(&mut self, position: u64, row: &KeyRow) {
        self.keys.add(SearchKey::Row(row.hash).hash(), position);
        if row.tag != 0 {
            self.keys.add(SearchKey::Tag(row.tag).hash(), position);
        }
    }

    /// Returns the first entry for which this account has used a key. If there is none, another part of the account
    /// counts.
    pub(super) fn find_key(&self, account: AccountId, key: &str) -> io::Result<Option<Used>> {
        let hash = hash_of(account, key);
        let parts = self.parts_of(account);

        let mut uses = Vec::new();
        let name = |number: u32| self.accounts.nth(number as usize).map(|(name, _)| name);
        let _ = self.keys.search(SearchKey::Row(hash).hash(), u64::MAX, &mut |position| {
            if let Row::Key(row) = self.rows_at(position, 1)?[0]
                && row.hash == hash
                && let (Some(from), Some(to)) = (name(row.from), name(row.to))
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
                    total: self.total_of_request(position, &row, key),
                    refund_of: None,
                    source: Source::Balance,
                });
            }
            Ok(ControlFlow::Continue(()))
        })?;

        // The search has found the newest first, and `min_by_key` returns the first of equals.
        let uses_of_parts = uses.into_iter().rev().filter(|used| parts.contains(&used.from));
        Ok(uses_of_parts.min_by_key(|used| used.from != account))
    }

    /// Returns the sum over all payers of the request that has the row `own` at this position. A hold with several
    /// payers has one entry for each, and their rows are adjacent (L15).
    fn total_of_request(&self, position: u64, own: &KeyRow, key: &str) -> Amount {
        let row_of_request = |position| match self.rows_at(position, 1).ok()?[0] {
            Row::Key(row) if (row.id, row.to, row.height) == (own.id, own.to, own.height) => Some(row),
            _ => None,
        };
        let rows = (0..position).rev().map_while(row_of_request).chain((position..).map_while(row_of_request));

        // An entry may have a second row, for the key of its order.
        let payer_of = |row: &KeyRow| self.accounts.nth(row.from as usize).map(|(name, _)| name);
        let has_key = |row: &KeyRow| payer_of(row).is_some_and(|payer| row.hash == hash_of(payer, key));
        sum(rows.filter(has_key).map(|row| row.amount))
    }
}

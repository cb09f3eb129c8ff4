//! The keys of settled entries, other than the references of payments: references of holds, releases, openings and
//! changes of state, and the keys of whole orders (K1, K4).
//!
//! Each use of a key is one row, in a hash chain like those of `references`. The row has a hash in place of the key.

use std::io;

use super::book::ChainIndex;
use super::row::{KeyRow, Row};
use crate::ledger::{Details, Operation, Used};
use crate::types::{AccountId, Hasher, Height, Seq};

/// Number of hash chains.
const CHAINS: usize = 1 << 20;

/// The position of the newest row in each chain, or 0. Empty until a key is used.
#[derive(Default)]
pub(super) struct KeyChains(Vec<u64>);

impl KeyChains {
    pub(super) fn add(&mut self, position: u64, row: &KeyRow) {
        self.0.resize(CHAINS, 0);
        self.0[chain_of(row.hash)] = position;
    }

    fn end(&self, hash: u128) -> u64 {
        self.0.get(chain_of(hash)).copied().unwrap_or_default()
    }
}

fn chain_of(hash: u128) -> usize {
    usize::try_from(hash % CHAINS as u128).unwrap_or_default()
}

/// Returns the hash of a key, which is the same for all parts of an account.
fn hash_of(account: AccountId, key: &str) -> u128 {
    let hash = Hasher::new("paxbank index key 1").text(&account.purse().to_string()).text(key).finish();
    hash.as_bytes().first_chunk().map_or(0, |bytes| u128::from_be_bytes(*bytes))
}

impl ChainIndex {
    /// Adds a row for each key of an entry whose accounts exist.
    pub(super) fn add_keys(&mut self, (height, seq): (Height, Seq), operation: &Operation, details: &Details) {
        if details.reference_kind.is_payment() && details.order_key.is_none() {
            return;
        }
        let (payer, payee, amount) = operation.parts();
        let (Some(from), Some(to)) = (self.accounts.number(payer), self.accounts.number(payee)) else { return };
        let is_in_references = details.reference_kind.is_payment() && details.uses_reference(amount);
        for (key, amount) in details.keys(amount).skip(is_in_references.into()) {
            let (id, hash) = (operation.id, hash_of(payer, &key));
            let row = KeyRow { hash, before: self.key_chains.end(hash), id, from, to, amount, seq, height };
            let position = self.push(&Row::Key(row));
            self.key_chains.add(position, &row);
        }
    }

    /// Returns the first entry for which an account used a key, or else another part of its purse.
    pub(super) fn find_key(&self, account: AccountId, key: &str) -> io::Result<Option<Used>> {
        let (hash, parts, mut uses) = (hash_of(account, key), self.purse_accounts(account), Vec::new());
        let name = |number: u32| self.accounts.nth(number as usize).map(|(name, _)| name);
        let mut position = self.key_chains.end(hash);
        while position > 0 {
            let Row::Key(row) = self.rows_at(position, 1)?[0] else {
                return Err(io::Error::new(io::ErrorKind::InvalidData, "the index points to a row without a key"));
            };
            if let (true, Some(from), Some(to)) = (row.hash == hash, name(row.from), name(row.to)) {
                uses.push(Used { id: row.id, from, to, amount: row.amount, seq: row.seq, height: Some(row.height) });
            }
            position = row.before;
        }
        Ok(uses.into_iter().rev().filter(|used| parts.contains(&used.from)).min_by_key(|used| used.from != account))
    }
}

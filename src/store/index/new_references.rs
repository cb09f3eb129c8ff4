//! Tells the node's thread that a reference is new, without a trip to the thread of the index.
//!
//! Before a request with a reference is decided, the node looks up its *past*: the earlier use of that reference.
//! Nearly all references are new, and the index's Bloom filters prove that from memory.

use std::sync::{Arc, PoisonError, RwLock};

use super::book::ChainIndex;
use super::key_table::{BloomFilter, KeyHash};
use super::keys::hash_of;
use super::references::SearchKey;
use crate::ledger::{Described, Details, Past};
use crate::types::{AccountId, Amount, Height};

/// The Bloom filters of an index, or none while it is not open or has a filter that is not in memory. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct ReferenceFilter(Arc<RwLock<Option<Filters>>>);

/// Filters with at least the keys of all blocks up to a height.
struct Filters {
    height: Height,
    all: Vec<Arc<BloomFilter>>,
}

impl Filters {
    fn may_have(&self, hash: KeyHash) -> bool {
        self.all.iter().any(|filter| filter.may_have(hash))
    }

    /// Returns the past of a key that no filter has.
    fn empty_past(&self) -> Past {
        Past { reached: self.height, ..Past::default() }
    }
}

impl ReferenceFilter {
    /// Shares the current filters of the index, or none if it is closed.
    pub(super) fn publish(&self, index: Option<&ChainIndex>) {
        let mut filters = index.and_then(|index| Some(Filters { height: index.height, all: index.keys.filters()? }));
        // A swap, so that the old filters are freed after the lock is released.
        std::mem::swap(&mut *self.0.write().unwrap_or_else(PoisonError::into_inner), &mut filters);
    }

    /// Removes the requests whose reference is certainly new from the list, and gives them an empty past. Does nothing
    /// if the index is below the height `needed`.
    pub(crate) fn remove_new(&self, requests: &mut Vec<&mut Described>, needed: Height) {
        let filters = self.0.read().unwrap_or_else(PoisonError::into_inner);
        let Some(filters) = filters.as_ref().filter(|filters| filters.height >= needed) else { return };

        // All hashes come first, and then all tests, so that the processor loads their parts of the filters at once.
        let key_of = |one: &&mut Described| only_key(one.request.from, one.request.amount, &one.details);
        let mut hashes: Vec<_> = requests.iter().map(key_of).collect();
        for hash in &mut hashes {
            *hash = hash.filter(|hash| !filters.may_have(*hash));
        }

        let mut are_new = hashes.iter().map(Option::is_some);
        for request in requests.extract_if(.., |_| are_new.next() == Some(true)) {
            request.past = filters.empty_past();
        }
    }

    /// Returns an empty past if the index has reached the height `needed`, and certainly has no use of the first key in
    /// these details.
    pub(crate) fn past_if_new(&self, account: AccountId, key: &Details, needed: Height) -> Option<Past> {
        let hash = only_key(account, Amount::ZERO, key)?;

        let filters = self.0.read().unwrap_or_else(PoisonError::into_inner);
        filters.as_ref().filter(|filters| filters.height >= needed && !filters.may_have(hash)).map(Filters::empty_past)
    }
}

/// Returns the hash of the one key that a request needs looked up: its reference, or else its order's key. Returns `None`
/// for a refund, which also needs its payment.
fn only_key(payer: AccountId, amount: Amount, details: &Details) -> Option<KeyHash> {
    if details.is_refund() {
        return None;
    }
    if details.reference.is_some() && details.reference_kind.is_payment() {
        return Some(SearchKey::Use(payer, &details.reference_key()?).hash());
    }

    let (key, _) = details.keys(amount).next()?;
    Some(SearchKey::Row(hash_of(payer, &key)).hash())
}

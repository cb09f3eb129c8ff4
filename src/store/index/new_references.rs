//! Tells the node's thread that a reference is new, without a trip to the thread of the index.

use std::sync::{Arc, PoisonError, RwLock};

use super::book::ChainIndex;
use super::key_table::{BloomFilter, KeyHash};
use super::keys::hash_of;
use super::references::SearchKey;
use crate::ledger::{Described, Past};
use crate::types::Height;

/// The Bloom filters of an index, or none while it is not open. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct ReferenceFilter(Arc<RwLock<Option<Filters>>>);

/// Filters with at least the keys of all blocks up to a height.
struct Filters {
    height: Height,
    all: Vec<Arc<BloomFilter>>,
}

impl ReferenceFilter {
    pub(super) fn publish(&self, index: Option<&ChainIndex>) {
        let mut filters = index.map(|index| Filters { height: index.height, all: index.keys.filters() });
        // The old filters are freed after the lock.
        std::mem::swap(&mut *self.0.write().unwrap_or_else(PoisonError::into_inner), &mut filters);
    }

    /// Fills in the past of each payment that no block of the index concerns, and removes it from the list. Does nothing
    /// if the index is below the height `needed`.
    pub(crate) fn remove_new(&self, requests: &mut Vec<&mut Described>, needed: Height) {
        let filters = self.0.read().unwrap_or_else(PoisonError::into_inner);
        let Some(Filters { height, all }) = filters.as_ref().filter(|filters| filters.height >= needed) else { return };
        // All hashes come first, so that the processor loads their parts of the filters at once.
        let hashes: Vec<_> = requests.iter().map(|request| only_key(request)).collect();
        let mut are_new =
            hashes.into_iter().map(|hash| hash.is_some_and(|hash| !all.iter().any(|one| one.may_have(hash))));
        for request in requests.extract_if(.., |_| are_new.next() == Some(true)) {
            request.past = Past { reached: *height, ..Past::default() };
        }
    }
}

/// Returns the key of a request that needs the index for nothing else: a payment's reference, or an order's key.
fn only_key(Described { request, details, .. }: &Described) -> Option<KeyHash> {
    if details.reference.is_none() && details.refund_of.is_none() {
        let (key, _) = details.keys(request.amount).next()?;
        return Some(SearchKey::Row(hash_of(request.from, &key)).hash());
    }
    let is_sale = details.refund_of.is_none() && details.reference_kind.is_payment();
    Some(SearchKey::Use(request.from, &details.reference_key().filter(|_| is_sale)?).hash())
}

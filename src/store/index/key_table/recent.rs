//! The keys of the index that are in no file yet, as a hash table with chaining.
//!
//! A *posting* is the hash of a key with the position of its row. Keys that most searches do not find are *filtered*:
//! they are also added to a Bloom filter.

use std::sync::Arc;

use super::{BloomFilter, KeyHash, Posting, RECENT_KEYS_MAX};

/// Number of linked lists. Their ends fit into the processor's cache.
const LISTS: usize = 1 << 16;

/// Postings in the order of their rows. Those whose hashes fall into one bucket form a linked list, the newest first. A
/// link is an index into `postings` plus 1, and 0 ends a list.
#[derive(Default)]
pub(super) struct RecentKeys {
    postings: Vec<LinkedPosting>,
    newest_by_list: Vec<u32>,
    filter: Option<Arc<BloomFilter>>,
}

struct LinkedPosting {
    posting: [u8; Posting::BYTES],
    previous: u32,
}

impl RecentKeys {
    pub(super) fn len(&self) -> usize {
        self.postings.len()
    }

    pub(super) fn filter(&self) -> Option<&Arc<BloomFilter>> {
        self.filter.as_ref()
    }

    #[inline]
    pub(super) fn add(&mut self, posting: Posting) {
        if self.postings.is_empty() {
            self.newest_by_list = vec![0; LISTS];
        }
        let hash = posting.hash();
        let link = u32::try_from(self.len() + 1).expect("a batch ends long before");
        let previous = std::mem::replace(&mut self.newest_by_list[list_of(hash)], link);
        self.postings.push(LinkedPosting { posting: posting.to_bytes(), previous });
        if hash.is_filtered() {
            // A payment with a reference has three keys, and one of them is filtered.
            self.filter.get_or_insert_with(|| BloomFilter::with_room_for(RECENT_KEYS_MAX as u64 / 3).into()).add(hash);
        }
    }

    /// Returns the positions with a hash, the newest first.
    pub(super) fn positions(&self, hash: KeyHash) -> impl Iterator<Item = u64> {
        let may_have = !hash.is_filtered() || self.filter().is_some_and(|filter| filter.may_have(hash));
        let follow = move |link: u32| self.postings.get((link as usize).checked_sub(1)?);
        let newest_link = if may_have { self.newest_by_list.get(list_of(hash)).copied() } else { None };
        let newest = newest_link.and_then(follow);
        let list = std::iter::successors(newest, move |linked| follow(linked.previous));
        let postings = list.map(|linked| Posting::from_bytes(&linked.posting));
        postings.filter(move |posting| posting.hash() == hash).map(Posting::position)
    }

    pub(super) fn sorted(&self) -> Vec<Posting> {
        let mut postings: Vec<_> = self.postings.iter().map(|linked| Posting::from_bytes(&linked.posting)).collect();
        postings.sort_unstable();
        postings
    }
}

fn list_of(hash: KeyHash) -> usize {
    hash.0 as usize % LISTS
}

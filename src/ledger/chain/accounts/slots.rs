//! A hash table with linear probing, which finds the position of an account in its table by the hash of its name.
//!
//! A lookup reads one cache line, which the hash alone determines. So a caller can prefetch it for many accounts at
//! once. The tables of libraries read two lines, one after the other, and offer no prefetch.

use super::Place;
use crate::ledger::prefetch::prefetch;

/// Positions by the hashes of their names. At least a quarter of the slots is empty.
#[derive(Clone, Debug)]
pub(super) struct Slots {
    slots: Vec<Option<(u32, Place)>>,
    len: usize,
}

impl Slots {
    /// Creates a table with room for this number of positions.
    pub(super) fn with_capacity(capacity: usize) -> Self {
        Self { slots: vec![None; capacity + capacity / 3 + 1], len: 0 }
    }

    /// Returns the slot at which the search for a hash begins.
    #[inline]
    fn first(&self, hash: u32) -> usize {
        // Scales the hash from the range of a `u32` to the number of slots. That is faster than a division.
        ((u128::from(hash) * self.slots.len() as u128) >> 32) as usize
    }

    #[inline]
    fn next(&self, slot: usize) -> usize {
        if slot + 1 == self.slots.len() { 0 } else { slot + 1 }
    }

    #[inline]
    pub(super) fn prefetch(&self, hash: u32) {
        prefetch(&self.slots[self.first(hash)]);
    }

    /// Returns the first position with this hash that `is_wanted` accepts.
    #[inline]
    pub(super) fn find(&self, hash: u32, is_wanted: impl Fn(Place) -> bool) -> Option<Place> {
        let mut slot = self.first(hash);
        loop {
            let (found, place) = self.slots[slot]?;
            if found == hash && is_wanted(place) {
                return Some(place);
            }
            slot = self.next(slot);
        }
    }

    /// Adds a position.
    pub(super) fn insert(&mut self, hash: u32, place: Place) {
        if 4 * (self.len + 1) > 3 * self.slots.len() {
            let old = std::mem::replace(self, Self::with_capacity(capacity_for(self.len + 1)));
            for (hash, place) in old.slots.into_iter().flatten() {
                self.insert(hash, place);
            }
        }
        let mut slot = self.first(hash);
        while self.slots[slot].is_some() {
            slot = self.next(slot);
        }
        self.slots[slot] = Some((hash, place));
        self.len += 1;
    }
}

/// Returns the capacity for a table that has this number of positions, and may grow.
pub(super) fn capacity_for(len: usize) -> usize {
    len + len / 4
}

impl Default for Slots {
    fn default() -> Self {
        Self::with_capacity(0)
    }
}

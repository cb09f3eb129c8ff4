//! Fingerprints of the ids in the newest blocks, so that a search for a recent payment reads only its block.
//!
//! They are kept only in memory. A block without them is simply read, so they never change the result of a search.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use crate::ledger::Block;
use crate::types::{Height, TransferId};

/// The memory for all blocks, which is enough for about two million ids.
const FINGERPRINT_BYTES_MAX: usize = 8 << 20;

/// The memory for a block, apart from its fingerprints.
const BLOCK_BYTES: usize = 128;

/// A block with more entries has only a range, because bulk loads should not pay for another pass over each entry.
const FINGERPRINTED_ENTRIES_MAX: usize = 8_192;

enum Summary {
    Fingerprints(Box<[u32]>),
    /// The smallest and the largest id other than 0.
    Range(RangeInclusive<TransferId>),
}

impl Summary {
    fn of(block: &Block) -> Self {
        let entries = block.runs().iter().map(|run| run.operations.len()).sum();
        if entries > FINGERPRINTED_ENTRIES_MAX
            && let Some((least, most)) = block.id_range()
        {
            return Self::Range(least..=most);
        }

        let mut fingerprints = Vec::with_capacity(entries);
        for run in block.runs() {
            fingerprints.extend(run.operations.iter().map(|operation| fingerprint(operation.id)));
        }
        Self::Fingerprints(fingerprints.into())
    }

    fn may_contain(&self, id: TransferId) -> bool {
        match self {
            Self::Fingerprints(fingerprints) => fingerprints.contains(&fingerprint(id)),
            Self::Range(range) => id == 0.into() || range.contains(&id),
        }
    }

    fn bytes(&self) -> usize {
        match self {
            Self::Fingerprints(fingerprints) => BLOCK_BYTES + size_of_val(&**fingerprints),
            Self::Range(_) => BLOCK_BYTES,
        }
    }
}

fn fingerprint(id: TransferId) -> u32 {
    let [a, b, c, d, ..] = xxhash_rust::xxh3::xxh3_64(&id.to_bytes()).to_le_bytes();
    u32::from_le_bytes([a, b, c, d])
}

/// The summaries of the newest blocks that a node has applied or read.
#[derive(Default)]
pub(crate) struct BlockIds {
    by_height: BTreeMap<Height, Summary>,
    bytes: usize,
}

impl BlockIds {
    pub(super) fn learn(&mut self, block: &Block) {
        self.by_height.entry(block.height()).or_insert_with(|| {
            let summary = Summary::of(block);
            self.bytes += summary.bytes();
            summary
        });

        while self.bytes > FINGERPRINT_BYTES_MAX
            && let Some((_, oldest)) = self.by_height.pop_first()
        {
            self.bytes -= oldest.bytes();
        }
    }

    /// Returns the first consecutive blocks between `first` and `last` that may contain an id.
    pub(crate) fn next_to_read(&self, id: TransferId, first: Height, last: Height) -> Option<RangeInclusive<Height>> {
        let may_contain = |height: &Height| self.by_height.get(height).is_none_or(|summary| summary.may_contain(id));
        let mut heights = (first.0..=last.0).map(Height);

        let start = heights.find(may_contain)?;
        Some(start..=heights.take_while(may_contain).last().unwrap_or(start))
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::block;
    use super::*;

    fn next_to_read(known: &BlockIds, id: u128, first: u64, last: u64) -> Option<RangeInclusive<u64>> {
        known.next_to_read(id.into(), Height(first), Height(last)).map(|heights| heights.start().0..=heights.end().0)
    }

    #[test]
    fn a_search_reads_each_block_that_has_the_id_or_is_unknown() {
        let bulk: Vec<_> = (100..).take(FINGERPRINTED_ENTRIES_MAX + 1).collect();
        let mut known = BlockIds::default();
        for block in [block(1, &[1, 9]), block(2, &[5]), block(3, &bulk), block(4, &[7, 5]), block(6, &[4, 6])] {
            known.learn(&block);
        }

        assert_eq!([1, 3, 6].map(|first| next_to_read(&known, 5, first, 6)), [Some(2..=2), Some(4..=5), None]);
        assert_eq!(next_to_read(&known, 100, 1, 6), Some(3..=3));
    }

    #[test]
    fn the_oldest_fingerprints_make_room_for_new_ones() {
        let mut known = BlockIds::default();
        known.learn(&block(1, &[1]));
        known.learn(&block(2, &[2]));
        known.bytes = FINGERPRINT_BYTES_MAX;

        known.learn(&block(3, &[3]));
        assert_eq!(next_to_read(&known, 9, 1, 3), Some(1..=1));
    }
}

//! Finds the block that settled an entry of this home. An entry is identified by its seq, its number in the home's log.

use std::collections::BTreeMap;

use crate::types::{Height, Seq};

/// The largest number of blocks whose heights are kept. A home remembers about as many ids.
const BLOCKS_MAX: usize = 1_000_000;

/// The heights of the last blocks that settled entries of one home.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SettledAt {
    /// The height of each block, by the last seq that it settled.
    heights: BTreeMap<Seq, Height>,
    /// The last seq of the forgotten blocks. Heights of entries up to it are unknown.
    forgotten: Seq,
    /// The last settled seq. Most lookups are for later entries, and end here.
    last: Seq,
    blocks_max: usize,
}

impl Default for SettledAt {
    fn default() -> Self {
        Self::bounded(BLOCKS_MAX)
    }
}

impl SettledAt {
    fn bounded(blocks_max: usize) -> Self {
        Self { heights: BTreeMap::new(), forgotten: Seq(0), last: Seq(0), blocks_max }
    }

    /// Restores a state from the results of [`SettledAt::forgotten`] and [`SettledAt::up_to`].
    pub(in crate::ledger) fn resume(forgotten: Seq, blocks: impl IntoIterator<Item = (Seq, Height)>) -> Self {
        let heights: BTreeMap<_, _> = blocks.into_iter().collect();
        let last = heights.last_key_value().map_or(forgotten, |(last, _)| *last);
        Self { heights, forgotten, last, ..Self::default() }
    }

    /// Returns the last seq of the forgotten blocks.
    pub(in crate::ledger) fn forgotten(&self) -> Seq {
        self.forgotten
    }

    /// Returns the last seq and the height of the last block that ends at `seq` or below. If that block is forgotten,
    /// returns the last forgotten seq, and the height just below the first known block.
    pub fn last_up_to(&self, seq: Seq) -> (Seq, Height) {
        if let Some((last, height)) = self.heights.range(..=seq).next_back() {
            return (*last, *height);
        }

        let before_first = match self.heights.first_key_value() {
            Some((_, first)) if self.forgotten > Seq(0) => Height(first.0.saturating_sub(1)),
            _ => Height(0),
        };
        (self.forgotten, before_first)
    }

    /// Returns the blocks that end at `seq` or below, each as its last seq and its height.
    pub(in crate::ledger) fn up_to(&self, seq: Seq) -> impl Iterator<Item = (Seq, Height)> {
        self.heights.range(..=seq).map(|(last, height)| (*last, *height))
    }

    /// Records that the block at `height` settled entries up to `last`. Forgets the oldest block if there are too many.
    pub fn note(&mut self, last: Seq, height: Height) {
        self.heights.insert(last, height);
        self.last = self.last.max(last);
        if self.heights.len() > self.blocks_max
            && let Some((last, _)) = self.heights.pop_first()
        {
            self.forgotten = last;
        }
    }

    /// Returns the height of the block with this entry, or `None` if the entry is not settled or its block is
    /// forgotten.
    pub fn height_of(&self, seq: Seq) -> Option<Height> {
        if seq > self.last || seq <= self.forgotten {
            return None;
        }
        let mut from_there = self.heights.range(seq..);
        from_there.next().map(|(_, height)| *height)
    }
}

impl FromIterator<(Seq, Height)> for SettledAt {
    /// Records blocks, in their order.
    fn from_iter<T: IntoIterator<Item = (Seq, Height)>>(blocks: T) -> Self {
        let mut settled_at = Self::default();
        for (last, height) in blocks {
            settled_at.note(last, height);
        }
        settled_at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heights_of_recent_blocks_are_returned_and_forgotten_ones_are_unknown() {
        let mut settled_at = SettledAt::bounded(2);
        let heights = |settled_at: &SettledAt| (1..=8).map(|seq| settled_at.height_of(Seq(seq))).collect::<Vec<_>>();
        let (four, six, nine) = (Some(Height(4)), Some(Height(6)), Some(Height(9)));
        settled_at.note(Seq(3), Height(4));
        settled_at.note(Seq(5), Height(6));
        assert_eq!(heights(&settled_at), [four, four, four, six, six, None, None, None]);
        settled_at.note(Seq(7), Height(9));
        assert_eq!(heights(&settled_at), [None, None, None, six, six, nine, nine, None]);
    }

    #[test]
    fn last_up_to_returns_a_block_end_or_the_position_before_the_first_known_block() {
        let mut settled_at = SettledAt::bounded(2);
        assert_eq!(settled_at.last_up_to(Seq(9)), (Seq(0), Height(0)));
        settled_at.note(Seq(3), Height(4));
        settled_at.note(Seq(5), Height(6));
        assert_eq!(settled_at.last_up_to(Seq(2)), (Seq(0), Height(0)));
        assert_eq!(settled_at.last_up_to(Seq(4)), (Seq(3), Height(4)));
        settled_at.note(Seq(7), Height(9));
        assert_eq!(settled_at.last_up_to(Seq(4)), (Seq(3), Height(5)), "the block of seq 3 is forgotten");
        assert_eq!(settled_at.last_up_to(Seq(9)), (Seq(7), Height(9)));
        let all = SettledAt { blocks_max: 2, ..SettledAt::resume(settled_at.forgotten(), settled_at.up_to(Seq(7))) };
        assert_eq!(all, settled_at);
    }
}

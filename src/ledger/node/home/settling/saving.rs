//! Decides when to write a checkpoint, and writes it in small pieces.
//!
//! A *checkpoint* is the saved state at one height. It spares a restart from applying the whole chain again. A restart
//! reads the blocks above that height, and the *tail*: some blocks below it, with the node's latest ids. This file
//! bounds both.

use std::collections::VecDeque;

use crate::ledger::ignored_in_eq::IgnoredInEq;
use crate::ledger::node::checkpoint::Saving;
use crate::ledger::node::effect::Record;
use crate::ledger::node::home::{HomeLimits, LocalBank};
use crate::ledger::{Bank, Block, Memory, SettledAt};
use crate::types::{Height, Seq};

/// Total size of the blocks after which a checkpoint is due. A larger checkpoint waits for its own size in blocks.
const CHECKPOINT_AFTER_BYTES: usize = 64 << 20;

/// Approximate size of an account, an end or an id in a checkpoint.
const ROW_BYTES: usize = 64;

/// Number of blocks after which a checkpoint is due, unless it is large. Small blocks are slow to read for their size.
const CHECKPOINT_AFTER_BLOCKS: usize = 32_768;

/// A large checkpoint waits for one block for each this many rows, so that it costs about a fifth of the blocks' own
/// syncs.
const ROWS_PER_BLOCK: usize = 16;

/// Largest number of entries in a tail, for each id that the home remembers.
const TAIL_ENTRIES_PER_ID: u64 = 4;

/// Largest number of blocks in a tail. Many small blocks are slow to read, and they show that the bank is idle enough
/// to write the ids into the checkpoint instead.
const TAIL_BLOCKS_MAX: u64 = 65_536;

/// A tail is worth reading if at least one in this number of its entries is the home's own.
const OWN_ENTRY_ONE_IN: u64 = 16;

/// Length of the chain at some height.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Progress {
    /// The height.
    pub height: Height,
    /// The last settled entry of this node at that height.
    pub own: Seq,
    /// Number of settled entries of all nodes at that height.
    pub entries: u64,
}

/// The last checkpoint, and the one that is being written.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(in crate::ledger::node::home) struct Checkpoints {
    /// Number of entries in the chain at the last checkpoint.
    saved: u64,
    /// Size of the blocks since the last checkpoint. At first, that of all blocks that the start has read, so that the
    /// long tail of an earlier release is replaced.
    bytes: IgnoredInEq<usize>,
    /// Number of these blocks.
    blocks: IgnoredInEq<usize>,
    /// Length of the chain at some earlier heights, in ascending order.
    progress: VecDeque<Progress>,
    /// The checkpoint that is being written.
    saving: Option<Saving>,
}

impl Checkpoints {
    /// Creates the state after a start, which has read the blocks from `read_from` up to `height`.
    pub(in crate::ledger::node::home) fn new(
        saved: u64,
        read_from: Progress,
        read_bytes: usize,
        height: Height,
    ) -> Self {
        let bytes = IgnoredInEq(read_bytes);
        let blocks = IgnoredInEq(usize::try_from(height.0.saturating_sub(read_from.height.0)).unwrap_or(usize::MAX));
        Self { saved, bytes, blocks, progress: VecDeque::from([read_from]), saving: None }
    }

    /// Counts a block that the next start would have to apply.
    pub(super) fn count(&mut self, block: &Block) {
        self.bytes.0 = self.bytes.0.saturating_add(block.bytes().len());
        self.blocks.0 = self.blocks.0.saturating_add(1);
    }

    /// Returns the position from which a restart reads blocks, instead of ids from the checkpoint.
    ///
    /// Reading blocks is cheaper than writing the same ids into each checkpoint. So the checkpoint leaves out about the
    /// last `ids` entries of this node, unless they are less than a sixteenth of the entries in those blocks.
    fn tail(&mut self, now: Progress, ids: u64, settled_at: &SettledAt) -> Progress {
        let is_near = |passed: &Progress| {
            now.entries - passed.entries <= TAIL_ENTRIES_PER_ID.saturating_mul(ids)
                && now.height.0 - passed.height.0 <= TAIL_BLOCKS_MAX
        };

        self.progress.push_back(now);
        while self.progress.get(1).is_some_and(|second| !is_near(second)) {
            self.progress.pop_front();
        }

        // Begin the tail `ids` own entries ago. If that is too far back, take the oldest position that is near enough.
        let wanted = self.position_of(settled_at.last_up_to(Seq(now.own.0.saturating_sub(ids))));
        let tail = std::iter::once(wanted).chain(self.progress.iter().copied()).find(is_near).unwrap_or(now);
        let own_entries = now.own.0 - tail.own.0;
        if own_entries.saturating_mul(OWN_ENTRY_ONE_IN) >= now.entries - tail.entries { tail } else { now }
    }

    /// Estimates the length of the chain at the block that ends with the entry `own` of this node.
    fn position_of(&self, (own, height): (Seq, Height)) -> Progress {
        let next_index = self.progress.partition_point(|passed| passed.own <= own);
        let before = next_index.checked_sub(1).map(|index| self.progress[index]);
        match (before, self.progress.get(next_index)) {
            // No entry of this node lies between the two heights.
            (Some(before), _) if before.own == own => Progress { height: height.max(before.height), ..before },
            (Some(before), Some(after)) => {
                // The entries of all nodes are taken to be spread evenly over the entries of this node.
                let share = (own.0 - before.own.0) * (after.entries - before.entries) / (after.own.0 - before.own.0);
                Progress { height, own, entries: before.entries + share }
            }
            _ => Progress { height, own, entries: 0 },
        }
    }

    /// Returns true if the blocks since the last checkpoint are more work than a new one.
    fn is_due(&self, local: &LocalBank, memory: &Memory, limits: &HomeLimits) -> bool {
        let bank = &local.bank;
        let accounts = bank.balances().len();
        let entries_min = limits.checkpoint_entries.max(2 * accounts + memory.len() / 4);
        let rows = accounts + bank.schedules().ends.len() + bank.schedules().packs.len() + memory.len();

        // The number of blocks does not count while the node catches up. It then writes many blocks with one sync, so
        // checkpoints would dominate its work.
        let has_many_blocks =
            local.mode.is_ready() && self.blocks.0 >= CHECKPOINT_AFTER_BLOCKS.max(rows / ROWS_PER_BLOCK);
        bank.entries().saturating_sub(self.saved) >= entries_min as u64
            || self.bytes.0 >= CHECKPOINT_AFTER_BYTES.max(ROW_BYTES * rows)
            || has_many_blocks
    }

    /// Begins a checkpoint of the settled state if one is due. A limited site gets no tail, because it makes few
    /// entries, and has a small machine.
    pub(super) fn begin_if_due(
        &mut self,
        local: &LocalBank,
        memory: &Memory,
        settled_at: &SettledAt,
        limits: &HomeLimits,
        is_limited: bool,
    ) -> Option<Record> {
        // Only one at a time. A node that catches up would otherwise begin checkpoints faster than it completes them.
        if self.is_saving() || !self.is_due(local, memory, limits) {
            return None;
        }

        let entries = local.bank.entries();
        let now = Progress { height: local.bank.height(), own: local.bank.watermark(local.me), entries };
        let tail = if is_limited { now } else { self.tail(now, limits.ids_remembered_max as u64, settled_at) };
        let rows_max = limits.checkpoint_piece_rows;
        self.saving = Some(Saving::new(&local.bank, memory, settled_at, (tail.own, tail.height), rows_max));

        self.saved = entries;
        self.bytes.0 = 0;
        self.blocks.0 = 0;
        self.next_piece(&local.bank, memory, limits)
    }

    /// Returns the next piece of the checkpoint that is being written.
    pub(super) fn next_piece(&mut self, bank: &Bank, memory: &Memory, limits: &HomeLimits) -> Option<Record> {
        let saving = self.saving.as_mut()?;
        saving.copy_rows(bank, memory, limits.checkpoint_piece_rows);
        let pieces = saving.take_pieces();
        let complete = saving.is_complete();
        self.saving.take_if(|_| complete);
        (!pieces.is_empty()).then_some(Record::Checkpoint { pieces, complete })
    }

    pub(super) fn is_saving(&self) -> bool {
        self.saving.is_some()
    }

    /// Gives up the checkpoint that is being written.
    pub(super) fn abandon(&mut self) {
        self.saving = None;
    }
}

#[cfg(test)]
mod tests;

//! Decides when to write a checkpoint, and writes it in small parts.
//!
//! A *checkpoint* is the saved state at one height. It spares a restart from applying the whole chain again.

use std::collections::VecDeque;

use crate::ledger::checkpoint::Saving;
use crate::ledger::effect::Record;
use crate::ledger::home::{HomeLimits, LocalBank};
use crate::ledger::{Bank, Memory, SettledAt};
use crate::types::{Height, Seq};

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
pub(in crate::ledger::home) struct Checkpoints {
    /// Number of entries in the chain at the last checkpoint.
    saved: u64,
    /// Length of the chain at some earlier heights, in ascending order.
    progress: VecDeque<Progress>,
    /// The checkpoint that is being written.
    saving: Option<Saving>,
}

impl Checkpoints {
    pub(in crate::ledger::home) fn new(saved: u64, read_from: Progress) -> Self {
        Self { saved, progress: VecDeque::from([read_from]), saving: None }
    }

    /// Returns the position from which a restart reads blocks, instead of ids from the checkpoint.
    ///
    /// Reading blocks is cheaper than writing the same ids into each checkpoint. So the checkpoint leaves out about the
    /// last `ids` entries of this node. The number of blocks is limited, because a node with few entries would
    /// otherwise read years of other nodes' entries.
    fn tail(&mut self, now: Progress, homes: u64, ids: u64, settled_at: &SettledAt) -> (Seq, Height) {
        self.progress.push_back(now);
        let entries_min = now.entries.saturating_sub((homes + 1) * ids);
        while self.progress.get(1).is_some_and(|second| second.entries < entries_min) {
            self.progress.pop_front();
        }
        let (seq, mut height) = settled_at.last_up_to(Seq(now.own.0.saturating_sub(ids)));
        let next_index = self.progress.partition_point(|passed| passed.own <= seq);
        let mut entries_at_tail = 0;
        if let Some(before) = next_index.checked_sub(1).map(|index| self.progress[index]) {
            entries_at_tail = before.entries;
            if before.own == seq {
                // No entry of this node lies between the two heights.
                height = height.max(before.height);
            } else if let Some(after) = self.progress.get(next_index) {
                // Estimate: the entries of all nodes are spread evenly over the entries of this node.
                let all = after.entries - before.entries;
                let own = after.own.0 - before.own.0;
                entries_at_tail += (seq.0 - before.own.0) * all / own;
            }
        }
        if entries_at_tail >= entries_min {
            return (seq, height);
        }
        let first = self.progress.iter().find(|passed| passed.entries >= entries_min).unwrap_or(&now);
        (first.own, first.height)
    }

    /// Begins a checkpoint of the settled state if one is due.
    pub(super) fn begin_if_due(
        &mut self,
        local: &LocalBank,
        memory: &Memory,
        settled_at: &SettledAt,
        limits: &HomeLimits,
    ) -> Option<Record> {
        let entries = local.bank.entries();
        let size = 2 * local.bank.balances().len() + memory.len() / 4;
        let due = entries.saturating_sub(self.saved) >= limits.checkpoint_entries.max(size) as u64;
        // Only one at a time. A node that catches up would otherwise begin checkpoints faster than it completes them.
        if !due || self.is_saving() {
            return None;
        }
        let now = Progress { height: local.bank.height(), own: local.bank.watermark(local.me), entries };
        let homes = local.bank.watermarks().len() as u64;
        let ids = limits.ids_remembered_max as u64;
        let tail = self.tail(now, homes, ids, settled_at);
        let saving = Saving::new(&local.bank, memory, settled_at, tail, limits.checkpoint_part_rows);
        self.saved = entries;
        self.saving = Some(saving);
        self.next_part(&local.bank, memory, limits)
    }

    /// Returns the next part of the checkpoint that is being written.
    pub(super) fn next_part(&mut self, bank: &Bank, memory: &Memory, limits: &HomeLimits) -> Option<Record> {
        let saving = self.saving.as_mut()?;
        saving.copy_rows(bank, memory, limits.checkpoint_part_rows);
        let parts = saving.take_parts();
        let complete = saving.is_complete();
        self.saving.take_if(|_| complete);
        (!parts.is_empty()).then_some(Record::Checkpoint { parts, complete })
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
#[path = "saving_tests.rs"]
mod tests;

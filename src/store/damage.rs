//! Damaged settled blocks. A running node does not need them, and other nodes have copies.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::{StoreError, Stream};
use crate::ledger::Block;
use crate::types::Height;

/// Largest number of damaged blocks in the list. If there are more, it keeps the highest ones, which are replaced
/// first.
const LISTED_MAX: usize = 1_000;

/// Damaged blocks of one store. All clones share one list.
///
/// The store adds the blocks that it finds. The node reports them, and offers the store a copy from a peer.
#[derive(Clone, Debug, Default)]
pub struct DamagedBlocks {
    blocks: Arc<Mutex<DamageList>>,
    /// True if the store keeps settled blocks in a separate file. In other stores, a damaged block means that the whole
    /// store is damaged.
    has_blocks_file: bool,
}

#[derive(Debug, Default)]
struct DamageList {
    errors: BTreeMap<u64, StoreError>,
    /// Earlier errors of blocks that were repaired.
    repaired: BTreeMap<u64, StoreError>,
    /// A peer's copy of a damaged block, until the store takes it.
    copy: Option<Arc<Block>>,
}

impl DamagedBlocks {
    /// Creates the list of a store that keeps settled blocks in a separate file.
    pub(crate) fn apart() -> Self {
        Self { has_blocks_file: true, ..Self::default() }
    }

    fn blocks(&self) -> MutexGuard<'_, DamageList> {
        self.blocks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the height of the damaged block that `error` names, if the node can run without this block.
    pub fn height_of(&self, error: &StoreError) -> Option<Height> {
        let StoreError::Corrupt { key, .. } = error else { return None };
        let height: u64 = key.strip_prefix("chain/")?.parse().ok()?;
        // The genesis is not in the blocks file.
        (self.has_blocks_file && height > 0).then_some(Height(height))
    }

    /// Adds a damaged block. Returns true if it is new.
    pub(crate) fn note(&self, height: u64, error: &StoreError) -> bool {
        let errors = &mut self.blocks().errors;
        if errors.len() >= LISTED_MAX {
            errors.pop_first();
        }
        errors.insert(height, error.clone()).is_none()
    }

    /// Marks a block as repaired, because it was read and is intact.
    pub(super) fn mark_intact(&self, height: u64) {
        let mut blocks = self.blocks();
        if let Some(error) = blocks.errors.remove(&height)
            && blocks.repaired.len() < LISTED_MAX
        {
            blocks.repaired.insert(height, error);
        }
    }

    /// Returns the highest damaged block, which is replaced next. The block after it contains the correct hash.
    pub fn next(&self) -> Option<Height> {
        self.blocks().errors.last_key_value().map(|(height, _)| Height(*height))
    }

    /// Offers the store a copy of a block from a peer.
    pub fn offer(&self, block: Arc<Block>) {
        self.blocks().copy = Some(block);
    }

    /// Takes the copy that was offered last.
    pub(crate) fn take_copy(&self) -> Option<Arc<Block>> {
        self.blocks().copy.take()
    }

    /// Returns a message about blocks that are damaged, or were repaired since the start. `None` if there are none.
    pub fn told(&self) -> Option<String> {
        let found = self.blocks();
        let (blocks, state, advice) = if found.errors.is_empty() {
            (&found.repaired, "was", "it has been repaired. Check the disk: it may lose more data")
        } else {
            (&found.errors, "is", "this node continues without it, and replaces it with a copy from another node")
        };
        let (height, error) = blocks.first_key_value()?;
        let what = match error {
            StoreError::Corrupt { what, .. } => what.clone(),
            error => error.to_string(),
        };
        let more = match blocks.len() - 1 {
            0 => String::new(),
            more => format!(", as {state} {more} more"),
        };
        // Clients look for these words, in `Status::damage_report`.
        Some(format!("{} {state} damaged here{more} ({what}): {advice}", Stream::Chain.key(*height)))
    }
}

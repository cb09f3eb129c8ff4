//! Reads a *survivor*: a store that is left of a lost bank, for `paxbank restore`. It gives its node's last vote, its
//! log, and its chain block by block. Takes no ownership of the store.

use std::collections::VecDeque;
use std::sync::Arc;

use super::audit::stored_genesis;
use super::recover::{CHUNK_BYTES, StoredFields, is_new, load_log, read_blocks};
use super::{Store, StoreError, Stream};
use crate::ledger::effect::Slot;
use crate::ledger::restore::SurvivingLog;
use crate::ledger::{Block, Entry, Genesis};
use crate::types::{Hash, Height, Incarnation, Seq};

/// An open store. The caller verifies that its blocks follow on each other.
pub(crate) struct Survivor {
    /// The genesis, with the cluster id of the store.
    pub(crate) genesis: Genesis,
    pub(crate) incarnation: Incarnation,
    pub(crate) vote: Option<Slot>,
    pub(crate) log: SurvivingLog,
    store: Box<dyn Store>,
    tip: Hash,
    /// The first block that was not read from the store yet.
    unread: Height,
    /// Blocks that were read from the store, and not returned yet.
    page: VecDeque<Arc<Block>>,
}

impl Survivor {
    /// Reads and verifies all of a store but its blocks, checkpoints and refusals.
    pub(crate) fn open(mut store: Box<dyn Store>) -> Result<Self, StoreError> {
        let stored = store.fields()?;
        if is_new(&mut *store, &stored)? {
            return Err(StoreError::Unused);
        }
        let StoredFields { identity, head, slot: vote, .. } = StoredFields::load(&stored)?;
        let genesis = stored_genesis(&mut *store, &identity, &head)?;
        let (operations, extras) = load_log(&mut *store, &head)?;
        let node = identity.node;
        let entry = |(operation, seq)| Entry { origin: node, seq: Seq(seq), operation };
        let entries = operations.into_iter().zip(head.log_first.0..).map(entry).collect();
        let log = SurvivingLog { node, height: head.height, last: head.log_last, entries, extras };
        let incarnation = identity.incarnation;
        let tip = head.tip;
        Ok(Self { genesis, incarnation, vote, log, store, tip, unread: Height(1), page: VecDeque::new() })
    }

    /// Returns the next block of the chain, or `None` after the last one.
    pub(crate) fn next_block(&mut self) -> Result<Option<Arc<Block>>, StoreError> {
        if self.page.is_empty() {
            self.page = read_blocks(&mut *self.store, self.unread, self.log.height, CHUNK_BYTES)?.into();
            self.unread = Height(self.unread.0 + self.page.len() as u64);
        }
        match self.page.pop_front() {
            Some(last) if last.height() == self.log.height && last.hash() != self.tip => {
                let key = Stream::Chain.key(last.height().0);
                Err(StoreError::corrupt(key, "it does not match the tip in the head record"))
            }
            block => Ok(block),
        }
    }
}

//! Writes the chain of a restored bank into a new store (B3).
//!
//! `paxbank restore` continues the chain of a lost bank with a *restore block*, whose hash is the cluster id of the new
//! bank. The loader applies the blocks to a [`Home`], and writes the records and checkpoints that this produces, as a
//! node does that catches up. The store is not *admitted* yet: its node may not vote or approve until the other nodes
//! have let it in (R11).

use std::sync::Arc;

use super::audit::stored_genesis;
use super::recover::{CHUNK_BYTES, StoredFields, is_new};
use super::{Head, Journal, RecoverOptions, Recovered, STORE_WAIT, Store, StoreError, Stream, patiently, recover};
use crate::ledger::effect::{Effect, Record};
use crate::ledger::{Bank, Block, Change, Genesis, Home, HomeAction, HomeLimits};
use crate::types::Seq;

/// Returns the genesis of a store with its cluster id, and its head. Returns `None` if the store is empty.
pub(crate) fn content_of(store: &mut dyn Store) -> Result<Option<(Genesis, Head)>, StoreError> {
    let stored = store.fields()?;
    if is_new(store, &stored)? {
        return Ok(None);
    }
    let StoredFields { identity, head, .. } = StoredFields::load(&stored)?;
    Ok(Some((stored_genesis(store, &identity, &head)?, head)))
}

/// A store that is being filled. After an interruption, another loader continues it.
pub(crate) struct ChainLoader<'a> {
    store: &'a mut dyn Store,
    options: RecoverOptions,
    home: Home,
    journal: Journal,
    /// The records of the next write.
    records: Vec<Record>,
    /// An upper bound for the length of the blocks in `records`.
    bytes: usize,
}

impl<'a> ChainLoader<'a> {
    /// Takes the store over, or creates it.
    pub(crate) async fn open(store: &'a mut dyn Store, options: RecoverOptions) -> Result<Self, StoreError> {
        let (home, journal) = load(store, &options).await?;
        Ok(Self { store, options, home, journal, records: Vec::new(), bytes: 0 })
    }

    /// Returns the state after the last block.
    pub(crate) fn bank(&self) -> &Bank {
        self.home.bank()
    }

    /// Adds the next block. All blocks are durable once the restore block is added.
    pub(crate) async fn add(&mut self, block: &Arc<Block>) -> Result<(), StoreError> {
        let effects = self.home.apply(block);
        if self.bank().tip() != block.hash() {
            let key = Stream::Chain.key(self.bank().height().0);
            return Err(StoreError::corrupt(key, "the next block of the restored chain does not follow it"));
        }
        self.queue_records(effects);
        self.bytes += block.bytes_bound();
        let changes_nodes = block.change().is_some_and(Change::has_other_nodes);
        if changes_nodes || self.bytes >= CHUNK_BYTES {
            self.write().await?;
        }
        // A `Home` knows one set of nodes, so it is loaded again when that changes (R17). No block follows the restore
        // block.
        let is_restore_block = self.bank().tip() == self.options.genesis.cluster();
        if changes_nodes && !is_restore_block {
            (self.home, self.journal) = load(self.store, &self.options).await?;
        }
        Ok(())
    }

    /// Admits the store. Only for the single voter of a restored bank, which has no other node to ask (B9).
    pub(crate) async fn admit(mut self) -> Result<(), StoreError> {
        self.records.push(Record::Admitted);
        self.write().await
    }

    fn queue_records(&mut self, effects: Vec<Effect<HomeAction>>) {
        for effect in effects {
            if let Effect::Persist(record) = effect {
                self.records.push(record);
            }
        }
    }

    /// Writes the waiting records, and completes the checkpoint that they begin.
    async fn write(&mut self) -> Result<(), StoreError> {
        // The home hands out a checkpoint in parts, and the journal writes one part at a time.
        while !self.records.is_empty() || self.journal.is_saving() || self.home.is_saving() {
            let effects = self.home.save();
            self.queue_records(effects);
            let write = self.journal.write(std::mem::take(&mut self.records));
            patiently(STORE_WAIT, || self.store.write(&write)).await?;
        }
        self.bytes = 0;
        // A Redis moves its blocks into the archive here, and would otherwise hold the whole chain in memory.
        while patiently(STORE_WAIT, || self.store.tidy()).await? {}
        Ok(())
    }
}

/// Takes the store over, and builds the ledger and the journal from its content.
async fn load(store: &mut dyn Store, options: &RecoverOptions) -> Result<(Home, Journal), StoreError> {
    let Recovered { incarnation, home: stored, journal, .. } =
        patiently(STORE_WAIT, || recover(store, options)).await?;
    let limits = HomeLimits { ids_remembered_max: options.ids_remembered_max, ..HomeLimits::default() };
    let has_log = |seq: Seq| StoreError::corrupt(Stream::Log.key(seq.0), "a new store has no log");
    // `recover` has already forgotten the ids that do not fit, so the start has nothing to write.
    let (home, _) = Home::new(options.me, stored.bank.voters(), limits, stored).map_err(has_log)?;
    let is_admitted = false;
    Ok((home.of_store(incarnation, is_admitted), journal))
}

//! Writes the chain of a restored bank into a new store (B3).
//!
//! The store gets the records of a node that catches up, with its checkpoints. It is not admitted.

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
    /// An upper bound for the length of their blocks.
    bytes: usize,
}

impl<'a> ChainLoader<'a> {
    /// Takes the store over, or creates it.
    pub(crate) async fn open(store: &'a mut dyn Store, options: RecoverOptions) -> Result<Self, StoreError> {
        let (home, journal) = start(store, &options).await?;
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
        self.keep_records(effects);
        self.bytes += block.bytes_bound();
        let has_other_nodes = block.change().is_some_and(Change::has_other_nodes);
        if has_other_nodes || self.bytes >= CHUNK_BYTES {
            self.write().await?;
        }
        // A ledger knows one set of nodes (R17).
        if has_other_nodes && self.bank().tip() != self.options.genesis.cluster() {
            (self.home, self.journal) = start(self.store, &self.options).await?;
        }
        Ok(())
    }

    fn keep_records(&mut self, effects: Vec<Effect<HomeAction>>) {
        for effect in effects {
            if let Effect::Persist(record) = effect {
                self.records.push(record);
            }
        }
    }

    /// Writes the waiting records, and completes the checkpoint that they begin.
    async fn write(&mut self) -> Result<(), StoreError> {
        while !self.records.is_empty() || self.journal.is_saving() || self.home.is_saving() {
            let effects = self.home.save();
            self.keep_records(effects);
            let write = self.journal.write(std::mem::take(&mut self.records));
            patiently(STORE_WAIT, || self.store.write(&write)).await?;
        }
        self.bytes = 0;
        // A Redis moves its blocks into the archive here, and would otherwise hold the whole chain in memory.
        while patiently(STORE_WAIT, || self.store.tidy()).await? {}
        Ok(())
    }
}

async fn start(store: &mut dyn Store, options: &RecoverOptions) -> Result<(Home, Journal), StoreError> {
    let Recovered { incarnation, home, journal, .. } = patiently(STORE_WAIT, || recover(store, options)).await?;
    let limits = HomeLimits { ids_remembered_max: options.ids_remembered_max, ..HomeLimits::default() };
    let has_log = |seq: Seq| StoreError::corrupt(Stream::Log.key(seq.0), "a new store has no log");
    // `recover` has already forgotten the ids that do not fit, so the start has nothing to write.
    let (home, _) = Home::new(options.me, home.bank.voters(), limits, home).map_err(has_log)?;
    Ok((home.of_store(incarnation, false), journal))
}

//! Reads the chain and the log of a store without taking it over, even while its node writes to it.
//!
//! The reader shows the store as of the head that it has read first. Blocks never change, so only the log needs care:
//! the node removes entries from it when they are settled.

use std::sync::Arc;

use serde::de::DeserializeOwned;

use super::audit::stored_genesis;
use super::record::{self, Kind, LogBatch, StoreIdentity};
use super::recover::{CHUNK_BYTES, is_new, read_blocks};
use super::{Head, Store, StoreError, Stream, field};
use crate::ledger::{Block, Change, Checkpoint, Entry, Extras, Genesis};
use crate::types::{Height, NodeId, Seq, UnitTable};

/// Bytes of one read. Redis serves no node during a read, so pages are much smaller than those of a starting node.
const PAGE_BYTES: usize = CHUNK_BYTES / 64;

/// A store that is open for reading.
pub(crate) struct StoreReader {
    pub(crate) node: NodeId,
    pub(crate) genesis: Genesis,
    head: Head,
    store: Box<dyn Store>,
}

impl StoreReader {
    pub(crate) fn open(mut store: Box<dyn Store>) -> Result<Self, StoreError> {
        let identity: StoreIdentity = read_field(&mut *store, field::IDENTITY, Kind::Identity)?;
        let head: Head = read_field(&mut *store, field::HEAD, Kind::Head)?;
        let genesis = stored_genesis(&mut *store, &identity, &head)?;
        Ok(Self { node: identity.node, genesis, head, store })
    }

    pub(crate) fn height(&self) -> Height {
        self.head.height
    }

    /// Returns the first page of the blocks in `from..=to`. It is empty if the chain has none of them.
    pub(crate) fn blocks(&mut self, from: Height, to: Height) -> Result<Vec<Arc<Block>>, StoreError> {
        read_blocks(&mut *self.store, from, to.min(self.head.height), PAGE_BYTES)
    }

    /// Returns the units of the bank: those of the checkpoint or the genesis, and those that later blocks have added.
    pub(crate) fn units(&mut self) -> Result<UnitTable, StoreError> {
        let mut own = self.genesis.units().own();
        let mut further = self.genesis.units().further().to_vec();
        let mut height = Height(0);
        if let Some((id, bytes)) = self.store.read(Stream::State, 0, u64::MAX, 0)?.first() {
            let Checkpoint { at, .. } = record::decode(&Stream::State.key(*id), Kind::Checkpoint, bytes)?;
            own = if own.is_none() { at.unit } else { own };
            further = at.further_units.iter().map(|(unit, _)| *unit).collect();
            height = at.height;
        }

        while height < self.height() {
            for block in self.blocks(height.next(), self.height())? {
                match block.change() {
                    Some(Change::Unit(unit)) => own = *unit,
                    Some(Change::FurtherUnit(unit)) => further.push(*unit),
                    _ => {}
                }
                height = block.height();
            }
        }
        UnitTable::new(own).with(further).map_err(|error| StoreError::corrupt("the chain", error.to_string()))
    }

    /// Returns the unsettled entries with their details, without those that were settled while they were read.
    pub(crate) fn log(&mut self) -> Result<(Vec<Entry>, Extras), StoreError> {
        let batches = self.log_batches()?;
        // The head is read after the batches, so it accounts for every batch that the node has removed meanwhile.
        let Head { log_first: mut next, .. } = read_field(&mut *self.store, field::HEAD, Kind::Head)?;

        let mut entries = Vec::new();
        let mut all_extras = Extras::default();
        for LogBatch { first, operations, mut extras } in batches {
            let Some(settled) = next.0.checked_sub(first.0) else { break };
            let settled = usize::try_from(settled).unwrap_or(usize::MAX);
            if settled >= operations.len() {
                continue;
            }
            extras.drop_front(settled, next);
            all_extras.append(entries.len(), operations.len() - settled, extras);
            for operation in operations.into_iter().skip(settled) {
                entries.push(Entry { origin: self.node, seq: next, operation });
                next = Seq(next.0.saturating_add(1));
            }
        }

        if next <= self.head.log_last {
            return Err(StoreError::missing(Stream::Log.key(next.0)));
        }
        Ok((entries, all_extras))
    }

    fn log_batches(&mut self) -> Result<Vec<LogBatch>, StoreError> {
        let mut batches = Vec::new();
        let last = self.head.log_last.0;
        let mut next = Some(self.head.log_first.0);
        while let Some(from) = next.filter(|from| *from <= last) {
            let records = self.store.read(Stream::Log, from, last, PAGE_BYTES)?;
            for (id, bytes) in &records {
                let key = Stream::Log.key(*id);
                let batch: LogBatch = record::decode(&key, Kind::Log, bytes)?;
                if !batch.extras.fits(batch.first, batch.operations.len()) {
                    return Err(StoreError::corrupt(key, "its details do not match its entries"));
                }
                batches.push(batch);
            }
            next = records.last().and_then(|(id, _)| id.checked_add(1));
        }
        Ok(batches)
    }
}

fn read_field<T: DeserializeOwned>(store: &mut dyn Store, name: &str, kind: Kind) -> Result<T, StoreError> {
    if let Some(bytes) = store.read_field(name)? {
        return record::decode(name, kind, &bytes);
    }
    let fields = store.fields()?;
    Err(if is_new(store, &fields)? { StoreError::Unused } else { StoreError::missing(name) })
}

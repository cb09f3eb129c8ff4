//! Folding: moves records from the write-ahead log into the database, one half of the log at a time, or all at the end.
//!
//! A *segment* is the records of one half, in memory. The *current* segment gets new writes. The *frozen* segment holds
//! the records of the full half until they are folded.

use std::sync::Arc;

use tracing::warn;

use super::RedbStore;
use super::blocks_file::BlocksFile;
use super::database::OpenDatabase;
use super::segment::Segment;
use crate::platform::process::lower_thread_priority;
use crate::store::record::WalState;
use crate::store::{Store as _, StoreError, Stream, Write};

impl RedbStore {
    /// Waits for the folding thread. If it has failed, its half of the log is folded later.
    pub(super) fn finish_folding(&mut self) {
        let Some(folding) = self.folding.take() else { return };
        self.database.priority.set_low(false);
        match folding.join() {
            Ok(Ok(())) => {
                self.state.folded = self.frozen.take().map_or(self.state.folded, |segment| segment.last);
            }
            // `fold_frozen` tries again when the room is needed, and reports an error.
            Ok(Err(_)) | Err(_) => self.database.close(),
        }
    }

    /// Folds the full half of the log.
    pub(super) fn fold_frozen(&mut self) -> Result<(), StoreError> {
        self.finish_folding();
        let Some(segment) = self.frozen.clone() else { return Ok(()) };
        self.fold_segment(&segment)?;
        self.frozen = None;
        Ok(())
    }

    fn fold_segment(&mut self, segment: &Segment) -> Result<(), StoreError> {
        let blocks = self.blocks_file(segment)?;
        let state = WalState { folded: segment.last, ..self.state.clone() };
        self.database.run(StoreError::NotWritten, |open| fold(open, segment, &state, blocks.as_ref()))?;
        self.state = state;
        Ok(())
    }

    /// Writes directly to the database, because the write is too long for the log. All earlier records must be folded.
    pub(super) fn fold_write(&mut self, write: &Write) -> Result<(), StoreError> {
        let mut segment = Segment::default();
        segment.add(self.last_record, write);
        self.fold_segment(&segment)
    }

    /// Returns the blocks file if the segment has blocks for it. Creates the file if necessary.
    ///
    /// Returns `None` while older blocks are still in the database. Does not create the file if the database was moved
    /// away, because it would be created in the old directory.
    fn blocks_file(&mut self, segment: &Segment) -> Result<Option<BlocksFile>, StoreError> {
        let has_blocks = segment.records(Stream::Chain, 1, u64::MAX).next().is_some();
        if !has_blocks {
            return Ok(None);
        }

        if !self.is_moving_blocks
            && let Some(blocks) = &mut self.blocks
            && (blocks.has_file() || self.database.missing().is_none())
        {
            return blocks.file().map(Some);
        }
        self.has_blocks_in_database = true;
        Ok(None)
    }

    /// Folds both halves of the log.
    pub(super) fn fold_all(&mut self) -> Result<(), StoreError> {
        self.fold_frozen()?;
        if !self.current.is_empty() {
            self.frozen = Some(Arc::new(std::mem::take(&mut self.current)));
            self.fold_frozen()?;
        }
        Ok(())
    }

    /// Continues in the other half of the log, and folds the full one.
    pub(super) fn switch_half(&mut self) -> Result<(), StoreError> {
        self.fold_frozen()?;
        if let Some(wal) = &mut self.wal {
            wal.switch();
        }
        if self.current.is_empty() {
            return Ok(());
        }
        let segment = Arc::new(std::mem::take(&mut self.current));
        self.frozen = Some(segment.clone());
        if !self.folds_in_background {
            return Ok(());
        }
        let blocks = self.blocks_file(&segment)?;
        let open = self.database.handle(StoreError::NotWritten)?;
        let state = WalState { folded: segment.last, ..self.state.clone() };
        let folding = move || {
            // No call waits for this thread while the other half of the log has room.
            lower_thread_priority();
            let folded = open.catch_panics(|open| fold(open, &segment, &state, blocks.as_ref()));
            open.release();
            folded
        };
        // If the system cannot create a thread, this half is folded when its room is needed.
        self.folding = std::thread::Builder::new().name("fold".to_owned()).spawn(folding).ok();
        self.database.priority.set_low(self.folding.is_some());
        Ok(())
    }

    /// Closes the log if its file was deleted, replaced or emptied. The next write creates a new one.
    ///
    /// No data is lost, because all records in the log are also in memory.
    pub(super) fn renew_lost_wal(&mut self) -> Result<(), StoreError> {
        if self.wal.as_ref().is_none_or(|wal| self.place.is_in_place() && wal.has_full_length()) {
            return Ok(());
        }
        warn!(
            store = self.describe(),
            "the store's write-ahead log was deleted, replaced or emptied while the node was running. Nothing is lost, \
             and a new log was started. Never touch that file, because the node cannot start without it after a crash"
        );
        self.close()
    }

    /// Folds everything and deletes the log.
    pub(super) fn close(&mut self) -> Result<(), StoreError> {
        if self.wal.is_none() {
            return Ok(());
        }
        self.fold_all()?;
        // The outcome of the last write may be unknown, so the log may contain it under the next number. Skip this
        // number: the record must not count if a power failure brings the deleted log back.
        let state = WalState { open: false, folded: self.last_record + 1, ..self.state.clone() };
        self.database.run(StoreError::NotWritten, |open| open.change(|tables| tables.set_wal_state(&state)))?;
        self.last_record = state.folded;
        self.state = state;
        self.wal = None;
        self.place.remove().map_err(|error| StoreError::NotWritten(error.to_string()))
    }
}

/// Writes a segment to the database, and its blocks to the blocks file.
fn fold(
    open: &OpenDatabase,
    segment: &Segment,
    state: &WalState,
    blocks: Option<&BlocksFile>,
) -> Result<(), StoreError> {
    open.change(|tables| {
        tables.fold(segment, blocks)?;
        tables.set_wal_state(state)
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::store::{Write, field};

    #[test]
    fn folding_has_low_priority_until_a_third_of_the_other_half_is_written() {
        let directory = tempfile::tempdir().unwrap();
        let mut store = RedbStore::open(directory.path().join("A.redb")).unwrap();
        store.half_pages = 15;
        let epoch = store.take_epoch(1).unwrap();
        let mut priority = Vec::new();
        for number in 1..=21 {
            let head = |number: u64| (number > 0).then(|| number.to_string().into_bytes());
            let fields = BTreeMap::from([(field::HEAD.to_owned(), head(number))]);
            let (head_before, appends, trims) = (head(number - 1), Vec::new(), Vec::new());
            store.write(&Write { epoch, number, head_before, appends, trims, fields }).unwrap();
            priority.push(store.database.priority.is_low());
        }
        // A half has 15 pages, and the last one is for the seal that follows a record. If folding ends earlier, the
        // priority stays low.
        assert_eq!(priority[..15], [[false; 14].as_slice(), &[true]].concat());
        assert!(!priority[20]);
    }
}

//! The blocks file of an embedded store. It only grows, and a start reads only its first page and its last block.
//!
//! The blocks are outside the database because each start must verify all of that file: a flipped byte there could end
//! the process, or make redb open an older state.
//!
//! Blocks arrive when the write-ahead log is *folded*: moved into the permanent files. First they are synced here. Then
//! the database commits the new length of the file (`settled`), and only then are they part of the store.
//!
//! A running node does not need old blocks. If one is damaged, the node reports it and continues. If a single byte is
//! damaged, the store can compute the correct one, and repairs the block at once.
//!
//! The file has no index. The store finds a block by binary search, because each block begins with a recognizable
//! [`RecordFrame`]. It remembers the positions of frames that it has read.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;

use tracing::{info, warn};

use super::blocks_file::{BlocksFile, OwningStore, WINDOW_BYTES, Window, framed_size};
use super::frame::{FRAME_ALIGNMENT, RecordFrame};
use super::open::cannot_open;
use super::wal::{PAGE, WalPlace};
use crate::store::record::{self, BlocksFileEnd};
use crate::store::{DamagedBlocks, StoreError, Stream};
use crate::types::Hash;

/// Largest number of remembered positions.
const POSITIONS_MAX: usize = 4_096;

/// A bound of the search for a block. The block of this height begins at the byte `at`, or soon after it.
struct SearchPoint {
    height: u64,
    at: u64,
}

/// An open blocks file.
pub(super) struct SettledBlocks {
    name: String,
    place: Box<dyn WalPlace>,
    store: Hash,
    /// Created for the first block.
    file: Option<BlocksFile>,
    /// Remembered positions by height. Each block begins at its position or after it, and all lower blocks before it.
    positions: RefCell<BTreeMap<u64, u64>>,
    damaged: DamagedBlocks,
    /// True if this process is the node, and not only a reader. Only the node repairs blocks.
    can_repair: Cell<bool>,
}

impl SettledBlocks {
    /// Opens the blocks file, if it exists. Checks its owner and its last block.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] if the file is missing, belongs to another store, is too short, or has a damaged end.
    pub(super) fn open(
        database: &str,
        place: Box<dyn WalPlace>,
        store: Hash,
        settled: &BlocksFileEnd,
    ) -> Result<Self, StoreError> {
        let name = format!("{database}.blocks");
        let file = place.open().map_err(|error| cannot_open(&name, &error))?;
        let file = file.map(|file| BlocksFile::new(&name, file, store));
        let mut blocks = Self {
            name,
            place,
            store,
            file,
            positions: RefCell::default(),
            damaged: DamagedBlocks::apart(),
            can_repair: Cell::new(false),
        };
        if !blocks.check_file(database, settled)? {
            blocks.file = None;
        }
        Ok(blocks)
    }

    /// Returns true if the file exists and is intact. Returns false if the store has no blocks and has to create the
    /// file.
    fn check_file(&self, database: &str, settled: &BlocksFileEnd) -> Result<bool, StoreError> {
        let damaged = |what: String| Err(StoreError::corrupt(&self.name, what));
        let cannot_read = |error: io::Error| cannot_open(&self.name, &error);
        let BlocksFileEnd { height, last, end } = *settled;
        let Some(file) = &self.file else {
            return match height {
                0 => Ok(false),
                _ => damaged(format!(
                    "it is missing, and it contains the blocks of {database} up to {height}. Put the file back"
                )),
            };
        };

        let owner = file.owner().map_err(cannot_read)?;
        match owner {
            OwningStore::Store(owner) if owner != self.store => {
                let advice = if height == 0 { "move it away" } else { "put the correct file back" };
                return damaged(format!("it contains the blocks of another store, not of {database}; {advice}"));
            }
            OwningStore::Nobody if height == 0 => return Ok(false),
            OwningStore::Unknown if height == 0 => return damaged("its first page is damaged".to_owned()),
            OwningStore::Store(_) if height == 0 => return Ok(true),
            OwningStore::Store(_) | OwningStore::Nobody | OwningStore::Unknown => {}
        }

        let length = file.length().map_err(cannot_read)?;
        if length < end {
            return damaged(format!("it is truncated: it has {length} bytes of {end}"));
        }
        let mut window = file.window(end);
        let frame = window.find_frame(last..last + 1, &(height..=height)).map_err(cannot_read)?;
        if frame.is_none() && window.restore_frame(last, height).map_err(cannot_read)?.is_none() {
            return damaged(format!("block {height} does not begin at its byte {last}"));
        }
        self.positions.borrow_mut().insert(height, last);

        // The header is rewritten only now that the last block has been found where the database expects it.
        if !matches!(owner, OwningStore::Store(_)) {
            warn!(file = self.name, "its first page is damaged; the node rewrites it when it starts");
            file.write_header(self.store).map_err(cannot_read)?;
        }
        Ok(true)
    }

    /// Returns true if the file exists.
    pub(super) fn has_file(&self) -> bool {
        self.file.is_some()
    }

    /// Returns the file. Creates it for the first block.
    pub(super) fn file(&mut self) -> Result<BlocksFile, StoreError> {
        if let Some(file) = &self.file {
            return Ok(file.clone());
        }
        let file = BlocksFile::create(&self.name, &*self.place, self.store);
        let file = file.map_err(|error| StoreError::NotWritten(format!("{}: {error}", self.name)))?;
        self.file = Some(file.clone());
        Ok(file)
    }

    /// Returns an error message if the file was cut, moved or replaced while this process has it open.
    pub(super) fn missing(&self, settled: &BlocksFileEnd) -> Option<String> {
        let is_short = self.file.as_ref()?.length().is_ok_and(|length| length < settled.end.max(1));
        let is_gone = is_short || !self.place.is_in_place();
        is_gone.then(|| format!("{}: the file was truncated, moved or replaced while it was in use", self.name))
    }

    /// Returns the list of damaged blocks.
    pub(super) fn damaged(&self) -> DamagedBlocks {
        self.damaged.clone()
    }

    /// Calls `each` for the intact records of blocks `from..=to`, in order, until it returns false. Returns its last
    /// result.
    ///
    /// Ignores bytes after the end of `settled`.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] with the key of the first damaged block.
    pub(super) fn read(
        &self,
        settled: &BlocksFileEnd,
        from: u64,
        to: u64,
        mut each: impl FnMut(u64, &[u8]) -> bool,
    ) -> Result<bool, StoreError> {
        let from = from.max(1);
        let to = to.min(settled.height);
        if from > to {
            return Ok(true);
        }
        let Some(file) = &self.file else { return Ok(true) };

        let failed = |error: io::Error| StoreError::Unread(format!("{}: {error}", self.name));
        let mut window = file.window(settled.end);
        let (mut next, mut at) = self.find(&mut window, settled, from).map_err(failed)?;

        // Skip from the block that `find` has found to the wanted one.
        while next < from {
            // Also accept frames of later blocks. Otherwise this would search the rest of the file if the block's frame
            // is damaged.
            match window.find_frame(at..settled.end, &(next..=settled.height)).map_err(failed)? {
                Some(frame) if frame.height < from => {
                    next = frame.height + 1;
                    at = frame.next();
                }
                Some(frame) if frame.height == from => {
                    next = from;
                    at = frame.at;
                }
                _ => next = from,
            }
        }

        let mut more = true;
        while more && next <= to {
            let (frame, restored) = self.read_frame(&mut window, settled, next, at)?;
            let record = window.get(frame.record()).map_err(failed)?.unwrap_or_default();
            match self.check(&frame, restored, record)? {
                None => more = each(next, record),
                Some(corrected) => {
                    self.repair(file, &frame, &corrected);
                    more = each(next, &corrected);
                }
            }
            at = frame.next();
            next += 1;
        }
        self.remember(next, at);
        Ok(more)
    }

    /// Overwrites a damaged block. If its frame cannot be read, the block is written directly before the next one,
    /// because only this block was between its neighbours.
    pub(super) fn replace(&self, settled: &BlocksFileEnd, height: u64, record: &[u8]) -> Result<(), StoreError> {
        let Some(file) = &self.file else { return Ok(()) };
        let failed = |error: io::Error| StoreError::NotWritten(format!("{}: {error}", self.name));
        let mut window = file.window(settled.end);
        let (_, at) = self.find(&mut window, settled, height).map_err(failed)?;
        match window.find_frame(at..settled.end, &(height..=settled.height)).map_err(failed)? {
            Some(frame) if frame.height == height => file.replace(frame.at, height, record),
            Some(next) if next.height == height + 1 => file.replace(next.at - framed_size(record), height, record),
            // The database contains the position of the last block. A start needs this block.
            None if height == settled.height => file.replace(settled.last, height, record),
            _ => Ok(()),
        }
        .map_err(failed)
    }

    /// Returns the frame of a block, which begins at `at` or on the next page. The second value is true if a byte of
    /// the frame was restored.
    fn read_frame(
        &self,
        window: &mut Window<'_>,
        settled: &BlocksFileEnd,
        height: u64,
        at: u64,
    ) -> Result<(RecordFrame, bool), StoreError> {
        let failed = |error: io::Error| StoreError::Unread(format!("{}: {error}", self.name));
        let found = window.find_frame(at..settled.end, &(height..=settled.height)).map_err(failed)?;
        if let Some(frame) = found.filter(|frame| frame.height == height) {
            return Ok((frame, false));
        }

        if self.can_repair.get() {
            let candidates = [FRAME_ALIGNMENT, PAGE as u64].map(|step| at.next_multiple_of(step));
            for position in candidates {
                if let Some(frame) = window.restore_frame(position, height).map_err(failed)? {
                    return Ok((frame, true));
                }
            }
        }
        Err(self.report_damage(height, at, "its beginning cannot be read".to_owned()))
    }

    /// Returns `None` for an intact record, or the corrected bytes if the record can be repaired.
    fn check(&self, frame: &RecordFrame, restored: bool, record: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let key = Stream::Chain.key(frame.height);
        let (corrected, what) = match record::block_bytes(&key, record) {
            Ok(_) if restored => (Some(record.to_vec()), "its beginning differs from what was written".to_owned()),
            Ok(_) => {
                self.damaged.mark_intact(frame.height);
                return Ok(None);
            }
            Err(StoreError::Corrupt { what, .. }) if !self.can_repair.get() => (None, what),
            Err(StoreError::Corrupt { what, .. }) => {
                let corrected =
                    frame.restore_record(record).filter(|corrected| record::block_bytes(&key, corrected).is_ok());
                (corrected, what)
            }
            Err(error) => return Err(error),
        };
        let error = self.report_damage(frame.height, frame.at, what);
        corrected.map(Some).ok_or(error)
    }

    fn repair(&self, file: &BlocksFile, frame: &RecordFrame, record: &[u8]) {
        match file.replace(frame.at, frame.height, record) {
            Ok(()) => {
                self.damaged.mark_intact(frame.height);
                info!(block = frame.height, "repaired one corrupt byte of a settled block");
            }
            // The block stays damaged, and the next read tries to repair it again.
            Err(error) => warn!(%error, block = frame.height, "a damaged block cannot be repaired"),
        }
    }

    /// Lets this process repair blocks, because it is the node.
    pub(super) fn allow_repairs(&self) {
        self.can_repair.set(true);
    }

    fn report_damage(&self, height: u64, at: u64, what: String) -> StoreError {
        let error =
            StoreError::corrupt(Stream::Chain.key(height), format!("{what}, in {} from byte {at} on", self.name));
        if self.damaged.note(height, &error) {
            warn!(block = height, file = self.name, byte = at, what, "a settled block is damaged");
        }
        error
    }

    /// Returns a block at or below `height`, and a position at which it begins or after which it follows soon.
    fn find(&self, window: &mut Window<'_>, settled: &BlocksFileEnd, height: u64) -> io::Result<(u64, u64)> {
        let to_point = |(height, at): (&u64, &u64)| SearchPoint { height: *height, at: *at };
        let file_start = SearchPoint { height: 0, at: PAGE as u64 };
        let file_end = SearchPoint { height: settled.height + 1, at: settled.end };
        let mut low = self.positions.borrow().range(..=height).next_back().map_or(file_start, to_point);
        let mut high = self.positions.borrow().range(height + 1..).next().map_or(file_end, to_point);
        // A binary search, until the rest fits into one read.
        while low.height < height && high.at.saturating_sub(low.at) > WINDOW_BYTES as u64 {
            let middle = low.at + (high.at - low.at) / 2;
            match window.find_frame(middle..high.at, &(low.height + 1..=high.height - 1))? {
                Some(frame) => {
                    self.remember(frame.height, frame.at);
                    if frame.height <= height {
                        low = SearchPoint { height: frame.height, at: frame.at };
                    } else {
                        high = SearchPoint { height: frame.height, at: middle };
                    }
                }
                None => high.at = middle,
            }
        }
        Ok((low.height.max(1), low.at))
    }

    fn remember(&self, height: u64, at: u64) {
        let mut positions = self.positions.borrow_mut();
        if positions.len() >= POSITIONS_MAX {
            // Keep every second position, so that they stay spread over the file.
            let mut count = 0;
            positions.retain(|_, _| {
                count += 1;
                count % 2 == 0
            });
        }
        positions.insert(height, at);
    }
}

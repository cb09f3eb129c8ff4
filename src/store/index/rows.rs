//! The file of the index as a sequence of rows. Rows are appended at the end and read anywhere.
//!
//! A *seal* is a row with the checksum of all rows since the previous seal. A start that skips rows has the checksum of
//! each *chunk* of them from a snapshot, and a chunk is checked before its first use.

use std::cell::Cell;
use std::fs::{File, TryLockError};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use highway::{HighwayHash as _, HighwayHasher, Key};
use redb::StorageBackend as _;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::row::{CHECKED_BYTES, ROW_BYTES, Row};
use crate::platform::files::try_lock_advisory;
use crate::platform::permissions::private_file_options;
use crate::store::redb::Lock;
use crate::store::room::free_bytes;
use crate::types::{Hash, Height};

const CHUNK_ROWS: u64 = 512;

/// Number of bytes that are collected before a write. This many still fit in the processor's cache.
const BUFFER_BYTES: usize = 1 << 17;

/// Free disk space that is left to the store. Without space there, the node cannot continue.
const LEFT_TO_STORE_BYTES: u64 = 16 << 20;

/// Number of bytes that wait in memory while the file has no room. Payments with a reference need the index, so this
/// lasts longer than the space that is left to the store: an entry has twice as many bytes here as there.
const UNWRITTEN_BYTES_MAX: usize = 64 << 20;

/// Rows of a file that only this process uses, and rows that are not written yet.
pub(super) struct Rows {
    file: Lock,
    path: PathBuf,
    /// Number of rows in the file.
    written: u64,
    buffer: Vec<u8>,
    /// Number of buffered bytes that are in the checksum.
    summed: usize,
    sum: RowsChecksum,
    /// Free bytes of the disk that the file does not use.
    left_to_store: u64,
    /// Number of rows that the start has skipped.
    skipped: u64,
    /// The checksum of each chunk of the skipped rows, until the chunk is checked.
    unchecked: Vec<Cell<Option<u64>>>,
}

/// A seal with its place, by which other files name the rows that they belong to.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct SealMark {
    /// The position after the seal.
    pub(super) end: u64,
    pub(super) height: Height,
    pub(super) tip: Hash,
    pub(super) checksum: u64,
}

/// The checksum of the rows up to a seal.
pub(super) struct RowsChecksum(HighwayHasher);

impl Default for RowsChecksum {
    fn default() -> Self {
        Self(HighwayHasher::new(Key([0; 4])))
    }
}

impl RowsChecksum {
    pub(super) fn add(&mut self, rows: &[u8]) {
        self.0.append(rows);
    }

    /// Returns the checksum including a seal, and begins a new one.
    pub(super) fn seal(&mut self, seal: &[u8; ROW_BYTES]) -> u64 {
        self.add(&seal[..CHECKED_BYTES]);
        std::mem::take(self).0.finalize64()
    }
}

impl Rows {
    /// Opens or creates the file.
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let file = private_file_options().read(true).write(true).create(true).truncate(false).open(path)?;
        try_lock_advisory(&file).map_err(|error| match error {
            TryLockError::Error(error) => error,
            TryLockError::WouldBlock => io::Error::new(ErrorKind::ResourceBusy, "another process has it open"),
        })?;
        let file = Lock(file);
        let written = file.len()? / ROW_BYTES as u64;
        Ok(Self {
            file,
            path: path.to_owned(),
            written,
            buffer: Vec::new(),
            summed: 0,
            sum: RowsChecksum::default(),
            left_to_store: LEFT_TO_STORE_BYTES,
            skipped: 0,
            unchecked: Vec::new(),
        })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the seal before the position `end`, if the file has one there.
    pub(super) fn seal_before(&self, end: u64) -> Option<SealMark> {
        if end > self.written {
            return None;
        }

        let mut bytes = [0; ROW_BYTES];
        let position = end.checked_sub(1)?;
        self.read(position, &mut bytes).ok()?;
        let Row::Seal { height, tip, checksum } = Row::decode(&bytes, &[])? else { return None };
        Some(SealMark { end, height, tip, checksum })
    }

    pub(super) fn has_seal(&self, seal: &SealMark) -> bool {
        self.seal_before(seal.end).is_some_and(|own| own.checksum == seal.checksum)
    }

    /// Marks the first `count` rows as skipped, so that each chunk of them is checked when it is first read. Checks
    /// their last chunk now, because the next snapshot computes its sum again.
    pub(super) fn check_when_read(&mut self, count: u64, chunk_sums: &[u64]) -> io::Result<()> {
        self.skipped = count;
        self.unchecked = chunk_sums.iter().map(|sum| Cell::new(Some(*sum))).collect();
        self.check_chunk((count - 1) / CHUNK_ROWS).inspect_err(|_| self.unchecked.clear())
    }

    fn check_chunk(&self, chunk: u64) -> io::Result<()> {
        let Some(expected) = self.unchecked.get(chunk as usize).filter(|sum| sum.get().is_some()) else {
            return Ok(());
        };
        if expected.get() != Some(chunk_sum(&self.file, chunk, self.skipped)?) {
            return Err(io::Error::new(ErrorKind::InvalidData, "some of its rows are damaged"));
        }
        expected.set(None);
        Ok(())
    }

    /// Returns the number of rows, which is also the position of the next one.
    pub(super) fn len(&self) -> u64 {
        self.written + (self.buffer.len() / ROW_BYTES) as u64
    }

    pub(super) fn push(&mut self, row: &[u8; ROW_BYTES]) {
        self.buffer.extend_from_slice(row);
    }

    /// Completes a seal with its checksum, appends it, and writes all buffered rows.
    pub(super) fn seal(&mut self, mut seal: [u8; ROW_BYTES]) -> io::Result<()> {
        self.sum.add(&self.buffer[self.summed..]);
        self.summed = self.buffer.len();
        let checksum = self.sum.seal(&seal);
        seal[CHECKED_BYTES..].copy_from_slice(&checksum.to_le_bytes());
        self.push(&seal);
        self.summed = self.buffer.len();
        self.write()
    }

    /// Writes the buffered rows if the buffer is full.
    pub(super) fn write_if_full(&mut self) -> io::Result<()> {
        if self.buffer.len() - self.summed < BUFFER_BYTES {
            return Ok(());
        }
        self.sum.add(&self.buffer[self.summed..]);
        self.write()
    }

    /// Writes the buffered rows, which must be in the checksum. If the file has no room, they stay in the buffer.
    fn write(&mut self) -> io::Result<()> {
        let written = require_free_bytes(&self.path, self.left_to_store)
            .and_then(|()| Ok(self.file.write(self.written * ROW_BYTES as u64, &self.buffer)?));
        match written {
            Ok(()) => {
                self.written = self.len();
                self.buffer.clear();
                self.buffer.shrink_to(2 * BUFFER_BYTES);
            }
            Err(error) if lacks_room(&error) && self.buffer.len() <= UNWRITTEN_BYTES_MAX => {}
            Err(error) => return Err(error),
        }
        self.summed = self.buffer.len();
        Ok(())
    }

    /// Reads rows from `position` on, as many as exist and fit. Returns the number of bytes.
    pub(super) fn read(&self, position: u64, out: &mut [u8]) -> io::Result<usize> {
        let bytes_of = |rows: u64| usize::try_from(rows).unwrap_or(usize::MAX).saturating_mul(ROW_BYTES);
        let (from_file, rest) = out.split_at_mut(bytes_of(self.written.saturating_sub(position)).min(out.len()));
        if !from_file.is_empty() {
            let end = position + from_file.len().div_ceil(ROW_BYTES) as u64;
            (position / CHUNK_ROWS..end.div_ceil(CHUNK_ROWS)).try_for_each(|chunk| self.check_chunk(chunk))?;
            self.file.read(position * ROW_BYTES as u64, from_file)?;
        }
        let buffered = self.buffer.get(bytes_of(position.saturating_sub(self.written))..).unwrap_or_default();
        let length = buffered.len().min(rest.len());
        rest[..length].copy_from_slice(&buffered[..length]);
        Ok(from_file.len() + length)
    }

    /// Keeps the first `count` rows, and drops all others.
    pub(super) fn truncate(&mut self, count: u64) -> io::Result<()> {
        self.written = count;
        self.summed = 0;
        self.sum = RowsChecksum::default();
        self.buffer.clear();
        if count < self.skipped {
            self.unchecked.clear();
        }
        Ok(self.file.set_len(count * ROW_BYTES as u64)?)
    }
}

/// Reads rows from the newest to the oldest, with one read of the file for many of them.
pub(super) struct BackwardReader<'a> {
    rows: &'a Rows,
    /// The position of the first row in `window`.
    first: u64,
    window: Vec<[u8; ROW_BYTES]>,
}

impl<'a> BackwardReader<'a> {
    /// About one page of the file, which takes hardly longer to read than one row.
    const WINDOW_ROWS: usize = 56;

    pub(super) fn new(rows: &'a Rows) -> Self {
        Self { rows, first: 0, window: Vec::new() }
    }

    /// Returns the row at `position` and the next one, if both exist.
    pub(super) fn pair_at(&mut self, position: u64) -> io::Result<Option<&[[u8; ROW_BYTES]; 2]>> {
        let end = position + 2;
        if position < self.first || end > self.first + self.window.len() as u64 {
            self.first = end.saturating_sub(Self::WINDOW_ROWS as u64);
            self.window.resize(Self::WINDOW_ROWS, [0; ROW_BYTES]);
            let length = self.rows.read(self.first, self.window.as_flattened_mut())?;
            self.window.truncate(length / ROW_BYTES);
        }

        Ok(self.window.get((position - self.first) as usize..).and_then(|rows| rows.first_chunk()))
    }
}

/// Extends the checksums of a file's chunks to its first `count` rows.
pub(super) fn extend_chunk_sums(sums: &mut Vec<u64>, path: &Path, count: u64) -> io::Result<()> {
    let file = Lock(File::open(path)?);
    // The last chunk may have grown.
    for chunk in sums.len().saturating_sub(1)..count.div_ceil(CHUNK_ROWS) as usize {
        let sum = chunk_sum(&file, chunk as u64, count)?;
        sums.truncate(chunk);
        sums.push(sum);
    }
    Ok(())
}

/// Returns the checksum of a chunk's rows before the position `end`.
fn chunk_sum(file: &Lock, chunk: u64, end: u64) -> io::Result<u64> {
    let first = chunk * CHUNK_ROWS;
    let mut bytes = vec![0; CHUNK_ROWS.min(end - first) as usize * ROW_BYTES];
    file.read(first * ROW_BYTES as u64, &mut bytes)?;
    Ok(xxh3_64(&bytes))
}

fn lacks_room(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::FileTooLarge)
}

/// Returns an error if so many more bytes would leave too little of this file's disk to the store.
pub(super) fn check_room_for(path: &Path, bytes: u64) -> io::Result<()> {
    require_free_bytes(path, LEFT_TO_STORE_BYTES + bytes)
}

/// Returns an error if at most `bytes` are free on the disk of this file.
fn require_free_bytes(path: &Path, bytes: u64) -> io::Result<()> {
    if free_bytes(path).is_none_or(|free| free > bytes) {
        return Ok(());
    }
    let what =
        format!("the last {} MiB of the disk are reserved for the store; free some space", LEFT_TO_STORE_BYTES >> 20);
    Err(io::Error::new(ErrorKind::StorageFull, what))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backward_reader_finds_each_pair_in_the_file_and_in_the_buffer() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut rows = Rows::open(file.path()).unwrap();
        for number in 0..200 {
            match number {
                150 => rows.seal([number; ROW_BYTES]).unwrap(),
                _ => rows.push(&[number; ROW_BYTES]),
            }
        }

        let mut reader = BackwardReader::new(&rows);
        for number in (0..=255_u8).rev().chain([198, 0, 55, 199]) {
            let pair = reader.pair_at(number.into()).unwrap().map(|[row, next]| (row[0], next[0]));
            assert_eq!(pair, (number < 199).then(|| (number, number + 1)));
        }
    }

    #[test]
    fn the_index_leaves_the_last_free_disk_space_to_the_store() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut rows = Rows::open(file.path()).unwrap();
        rows.seal([1; ROW_BYTES]).unwrap();
        rows.left_to_store = u64::MAX;
        rows.push(&[2; ROW_BYTES]);
        rows.seal([3; ROW_BYTES]).unwrap();
        let mut both = [0; 2 * ROW_BYTES];
        assert_eq!((rows.read(0, &mut both).unwrap(), rows.written), (2 * ROW_BYTES, 1));
        assert_eq!((both[0], &both[ROW_BYTES..]), (1, &[2; ROW_BYTES][..]), "from the file and from memory");

        // Once there is room, the file is the same as if there had always been some.
        rows.left_to_store = 0;
        rows.seal([4; ROW_BYTES]).unwrap();
        let other = tempfile::NamedTempFile::new().unwrap();
        let mut unhindered = Rows::open(other.path()).unwrap();
        unhindered.seal([1; ROW_BYTES]).unwrap();
        unhindered.push(&[2; ROW_BYTES]);
        for byte in [3, 4] {
            unhindered.seal([byte; ROW_BYTES]).unwrap();
        }
        assert_eq!(std::fs::read(file.path()).unwrap(), std::fs::read(other.path()).unwrap());

        rows.left_to_store = u64::MAX;
        rows.buffer = vec![0; UNWRITTEN_BYTES_MAX];
        rows.summed = UNWRITTEN_BYTES_MAX;
        assert_eq!(rows.seal([5; ROW_BYTES]).unwrap_err().kind(), ErrorKind::StorageFull);
    }
}

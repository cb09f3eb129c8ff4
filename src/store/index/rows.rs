//! The file of the index as a sequence of rows. Rows are appended at the end and read anywhere. The file is never
//! synced. A *seal* is a row with the checksum of all rows since the previous seal.

use std::fs::{File, TryLockError};
use std::io::{self, ErrorKind};
use std::path::Path;

use highway::{HighwayHash as _, HighwayHasher, Key};
use redb::StorageBackend as _;

use super::row::{CHECKED_BYTES, ROW_BYTES};
use crate::store::redb::Lock;

/// Number of bytes that are collected before a write. This many still fit in the processor's cache.
const BUFFER_BYTES: usize = 1 << 17;

/// Free disk space that is left to the store. Without space there, the node cannot continue. The operator gets a
/// warning before.
const LEFT_TO_STORE_BYTES: u64 = 1 << 30;

/// Rows of a file that only this process uses, and rows that are not written yet.
pub(super) struct Rows {
    file: Lock,
    /// Number of rows in the file.
    written: u64,
    buffer: Vec<u8>,
    /// Number of buffered bytes that are in the checksum.
    summed: usize,
    sum: RowsChecksum,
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
        let file = File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        file.try_lock().map_err(|error| match error {
            TryLockError::Error(error) => error,
            TryLockError::WouldBlock => io::Error::new(ErrorKind::ResourceBusy, "another process has it open"),
        })?;
        let file = Lock(file);
        let written = file.len()? / ROW_BYTES as u64;
        Ok(Self { file, written, buffer: Vec::new(), summed: 0, sum: RowsChecksum::default() })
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
        if self.buffer.len() < BUFFER_BYTES {
            return Ok(());
        }
        self.sum.add(&self.buffer[self.summed..]);
        self.write()
    }

    fn write(&mut self) -> io::Result<()> {
        require_free_bytes(&self.file.0, LEFT_TO_STORE_BYTES)?;
        self.file.write(self.written * ROW_BYTES as u64, &self.buffer)?;
        self.written = self.len();
        self.buffer.clear();
        self.summed = 0;
        Ok(())
    }

    /// Reads rows from `position` on, as many as exist and fit. Returns the number of bytes.
    pub(super) fn read(&self, position: u64, out: &mut [u8]) -> io::Result<usize> {
        if position >= self.written {
            let from = usize::try_from(position - self.written).map_err(io::Error::other)?.saturating_mul(ROW_BYTES);
            let rows = self.buffer.get(from..).unwrap_or_default();
            let length = rows.len().min(out.len());
            out[..length].copy_from_slice(&rows[..length]);
            return Ok(length);
        }
        let available = (self.written - position).saturating_mul(ROW_BYTES as u64);
        let length = usize::try_from(available).unwrap_or(usize::MAX).min(out.len());
        self.file.read(position * ROW_BYTES as u64, &mut out[..length])?;
        Ok(length)
    }

    /// Keeps the first `count` rows, and drops all others.
    pub(super) fn truncate(&mut self, count: u64) -> io::Result<()> {
        (self.written, self.summed, self.sum) = (count, 0, RowsChecksum::default());
        self.buffer.clear();
        self.file.set_len(count * ROW_BYTES as u64)
    }
}

/// Returns an error if the disk of this file is nearly full.
pub(super) fn check_free_space(path: &Path) -> io::Result<()> {
    require_free_bytes(&File::open(path)?, LEFT_TO_STORE_BYTES)
}

/// Returns an error unless more than `bytes` of the disk are free.
#[cfg(unix)]
fn require_free_bytes(file: &File, bytes: u64) -> io::Result<()> {
    let disk = rustix::fs::fstatvfs(file)?;
    if disk.f_bavail.saturating_mul(disk.f_frsize) > bytes {
        return Ok(());
    }
    let what = format!(
        "less than {} MB of disk space are free, and they are reserved for the store; free some space",
        bytes >> 20
    );
    Err(io::Error::new(ErrorKind::StorageFull, what))
}

#[cfg(not(unix))]
fn require_free_bytes(_: &File, _: u64) -> io::Result<()> {
    Ok(())
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn the_index_leaves_the_last_free_disk_space_to_the_store() {
        let file = tempfile::tempfile().unwrap();
        require_free_bytes(&file, 0).unwrap();
        assert_eq!(require_free_bytes(&file, u64::MAX).unwrap_err().kind(), ErrorKind::StorageFull);
    }
}

//! The locked file of a database.
//!
//! The lock is held from the first opening until the store is dropped, even while the database is closed after an
//! error. It also protects the other files of the store. A new file gets its final name when it contains a database.

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind};
use std::ops::{Deref, Range};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ::redb::{BackendError, StorageBackend};

use crate::platform::files::{FileId, evict_from_page_cache, read_at, sync_all, sync_data, write_at};
use crate::platform::permissions::private_file_options;

/// A file that only this process uses.
#[derive(Clone, Debug)]
pub(super) struct LockedFile {
    file: Arc<Lock>,
    path: PathBuf,
    unsynced: Arc<Mutex<Unsynced>>,
    priority: WritePriority,
    /// True if all reads fail.
    is_abandoned: Arc<AtomicBool>,
}

/// Bytes that were written since the last sync.
#[derive(Debug, Default)]
struct Unsynced {
    bytes: usize,
    /// Positions of the written bytes, in the order of the writes.
    ranges: Vec<Range<u64>>,
}

impl Unsynced {
    fn add(&mut self, offset: u64, bytes: usize) {
        self.bytes += bytes;
        let end = offset + bytes as u64;
        match self.ranges.last_mut() {
            Some(range) if range.end == offset => range.end = end,
            _ => self.ranges.push(offset..end),
        }
    }
}

/// Bytes after which a write syncs the file. A sync of 16 MB would delay the write-ahead log, which is synced every
/// millisecond.
const PORTION_BYTES: usize = 1 << 20;

/// Bytes after which a write with low priority syncs the file. The disk then writes half as much per second, but the
/// write-ahead log waits less.
const LOW_PRIORITY_PORTION_BYTES: usize = 128 << 10;

/// The priority of writes to a file, which several threads share. At first it is normal.
#[derive(Clone, Debug, Default)]
pub(super) struct WritePriority(Arc<AtomicBool>);

impl WritePriority {
    pub(super) fn set_low(&self, is_low: bool) {
        self.0.store(is_low, Ordering::Relaxed);
    }

    pub(super) fn is_low(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    fn portion_bytes(&self) -> usize {
        if self.is_low() { LOW_PRIORITY_PORTION_BYTES } else { PORTION_BYTES }
    }
}

/// A file whose lock is released explicitly.
///
/// Closing the file would not be enough: a child process that is just being started has copies of all open files for a
/// moment, and with them the lock.
#[derive(Debug)]
pub(crate) struct Lock(pub(crate) File);

impl Drop for Lock {
    fn drop(&mut self) {
        // If this fails, the lock ends when the file is closed.
        let _ = self.0.unlock();
    }
}

impl Deref for Lock {
    type Target = File;

    fn deref(&self) -> &File {
        &self.0
    }
}

/// The reason why a file could not be locked.
pub(super) enum LockError {
    /// Another process has locked the file.
    InUse,
    /// An error of the system.
    Io(io::Error),
}

impl From<io::Error> for LockError {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

impl From<TryLockError> for LockError {
    fn from(error: TryLockError) -> Self {
        match error {
            TryLockError::WouldBlock => Self::InUse,
            TryLockError::Error(error) => Self::Io(error),
        }
    }
}

pub(super) fn to_io(error: LockError) -> io::Error {
    match error {
        LockError::InUse => io::Error::new(ErrorKind::ResourceBusy, "another process has it open"),
        LockError::Io(error) => error,
    }
}

impl LockedFile {
    /// Opens and locks an existing file. Returns `None` if there is none.
    pub(super) fn open(path: &Path) -> Result<Option<Self>, LockError> {
        match File::options().read(true).write(true).open(path) {
            Ok(file) => Self::lock(file, path).map(Some),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Creates and locks an empty file. Removes the content of an existing one.
    pub(super) fn create(path: &Path) -> Result<Self, LockError> {
        let file = private_file_options().read(true).write(true).create(true).truncate(false).open(path)?;
        let created = Self::lock(file, path)?;
        created.file.0.set_len(0)?;
        Ok(created)
    }

    /// Creates an empty file for a new database under a temporary name.
    ///
    /// An existing file with that name is overwritten. It was left by a start that did not end, and no client has seen
    /// its data.
    pub(super) fn create_temporary(path: &Path) -> Result<Self, LockError> {
        let mut name = path.file_name().unwrap_or_default().to_owned();
        name.push(".new");
        let path = path.with_file_name(name);
        let file = private_file_options().read(true).write(true).create(true).truncate(false).open(&path)?;
        let temporary = Self::lock(file, &path)?;
        // Another process may have finished and renamed the file before this process locked it.
        if !temporary.has_its_name().unwrap_or(false) {
            return Err(LockError::InUse);
        }
        temporary.file.0.set_len(0)?;
        Ok(temporary)
    }

    /// Gives the file its final name, because it contains a database now. Returns `None` if another process was faster.
    pub(super) fn persist(mut self, path: &Path) -> io::Result<Option<Self>> {
        sync_all(&self.file)?;
        // No other process can create the file now: it would need the lock on the temporary file, which this process
        // holds.
        if path.exists() {
            fs::remove_file(&self.path)?;
            return Ok(None);
        }
        fs::rename(&self.path, path)?;
        path.clone_into(&mut self.path);
        Ok(Some(self))
    }

    /// Returns an error if the file was deleted, emptied or replaced. Data that is written to it would be lost.
    pub(super) fn check_in_place(&self) -> io::Result<()> {
        if self.has_its_name()? && self.file.metadata()?.len() > 0 {
            return Ok(());
        }
        Err(io::Error::new(ErrorKind::NotFound, "the file was emptied or replaced while it was in use"))
    }

    /// Returns true if the file still exists under its name.
    fn has_its_name(&self) -> io::Result<bool> {
        Ok(FileId::at(&self.path)? == self.id()?)
    }

    pub(super) fn id(&self) -> io::Result<FileId> {
        FileId::of(&self.file)
    }

    /// Shares the priority of another file.
    pub(super) fn with_priority(self, priority: &WritePriority) -> Self {
        Self { priority: priority.clone(), ..self }
    }

    /// Returns the priority, to share it with another file.
    pub(super) fn priority(&self) -> WritePriority {
        self.priority.clone()
    }

    /// Returns a handle of the same file that [`Self::fail_reads`] treats separately.
    pub(super) fn second_handle(&self) -> Self {
        Self { is_abandoned: Arc::default(), ..self.clone() }
    }

    /// Makes all further reads of this handle and its clones fail. This ends the long work of another thread.
    pub(super) fn fail_reads(&self) {
        self.is_abandoned.store(true, Ordering::Relaxed);
    }

    fn unsynced(&self) -> MutexGuard<'_, Unsynced> {
        self.unsynced.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock(file: File, path: &Path) -> Result<Self, LockError> {
        file.try_lock()?;
        Ok(Self {
            file: Arc::new(Lock(file)),
            path: path.to_owned(),
            unsynced: Arc::default(),
            priority: WritePriority::default(),
            is_abandoned: Arc::default(),
        })
    }
}

/// Storage for redb. It neither takes nor releases the lock, so no other process can take the file while the database
/// is closed and opened again after an error.
impl StorageBackend for Lock {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.0.metadata()?.len())
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        Ok(read_at(&self.0, offset, out)?)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        Ok(self.0.set_len(len)?)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(sync_data(&self.0)?)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        Ok(write_at(&self.0, offset, data)?)
    }
}

impl StorageBackend for LockedFile {
    fn len(&self) -> Result<u64, BackendError> {
        StorageBackend::len(&*self.file)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        if self.is_abandoned.load(Ordering::Relaxed) {
            return Err(io::Error::other("the file is being closed").into());
        }
        self.file.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        StorageBackend::set_len(&*self.file, len)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        let unsynced = std::mem::take(&mut *self.unsynced());
        StorageBackend::sync_data(&*self.file)?;

        // Most of these bytes are never read again, and redb has a cache of its own. The system can reuse their pages
        // for the next writes, which is cheaper than new memory.
        for range in unsynced.ranges {
            evict_from_page_cache(&self.file, range);
        }
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let chunks = data.chunks(LOW_PRIORITY_PORTION_BYTES);
        for (chunk, offset) in chunks.zip((offset..).step_by(LOW_PRIORITY_PORTION_BYTES)) {
            self.file.write(offset, chunk)?;
            let mut unsynced = self.unsynced();
            unsynced.add(offset, chunk.len());
            let needs_sync = unsynced.bytes >= self.priority.portion_bytes();
            drop(unsynced);
            if needs_sync {
                self.sync_data()?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::RedbStore;
    use super::*;
    use crate::store::{Store as _, StoreError};

    #[test]
    fn r13_a_database_that_is_opened_again_after_an_error_stays_locked() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("A.redb");
        let mut store = RedbStore::open(&path).unwrap();
        let epoch = store.take_epoch(7).unwrap();
        // Simulate a disk error.
        store.database.close();
        assert!(matches!(RedbStore::open(&path), Err(StoreError::Locked { .. })));
        store.check_epoch(epoch).unwrap();
        assert_eq!(store.fields().unwrap().len(), 1);
        std::fs::rename(&path, directory.path().join("elsewhere")).unwrap();
        store.database.close();
        assert!(store.fields().unwrap_err().may_be_retried(), "a file that is gone is not made anew");
        assert!(!path.exists());
    }

    #[test]
    fn a_file_is_synced_whenever_the_unsynced_bytes_reach_the_limit() {
        let directory = tempfile::tempdir().unwrap();
        let Ok(file) = LockedFile::create_temporary(&directory.path().join("A.redb")) else {
            panic!("nobody else has it")
        };
        let unsynced = || file.unsynced().bytes;
        let half = vec![1; PORTION_BYTES / 2];
        file.write(0, &half).unwrap();
        assert_eq!(unsynced(), half.len());
        file.write(half.len() as u64, &half).unwrap();
        assert_eq!(unsynced(), 0);
        file.write(0, &half).unwrap();
        StorageBackend::sync_data(&file).unwrap();
        assert_eq!(unsynced(), 0);
        let bytes: Vec<u8> = (0..PORTION_BYTES * 5 / 2).map(|position| (position / 1_000) as u8).collect();
        file.write(7, &bytes).unwrap();
        assert_eq!(unsynced(), half.len());
        let mut read = vec![0; bytes.len()];
        file.read(7, &mut read).unwrap();
        assert!(read == bytes);
        file.priority().set_low(true);
        file.write(7, &bytes[..LOW_PRIORITY_PORTION_BYTES + 1]).unwrap();
        assert_eq!(unsynced(), 1, "a smaller one while there is time");
    }

    #[test]
    fn a_temporary_file_of_an_interrupted_start_does_not_affect_the_next_start() {
        let directory = tempfile::tempdir().unwrap();
        let (path, temporary) = (directory.path().join("A.redb"), directory.path().join("A.redb.new"));
        std::fs::write(&temporary, [0x5a; 5_000]).unwrap();
        let mut store = RedbStore::open(&path).unwrap();
        store.take_epoch(7).unwrap();
        assert!(path.exists() && !temporary.exists());
        drop(store);
        assert_eq!(RedbStore::open(&path).unwrap().fields().unwrap().len(), 1);
    }
}

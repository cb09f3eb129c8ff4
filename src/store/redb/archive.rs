//! The archive of a Redis: a database file with the blocks that were moved out of it.
//!
//! An archive contains the chain from height 1 on without gaps, and the identity of its store. The records have the
//! same bytes as in the store, so readers verify them in the same way. The file is locked while it is open.
//!
//! The file is verified only once, and not again after an IO error: payments wait while the store's thread reads it.

use std::path::Path;

use super::super::{StoreError, Stream, field};
use super::database::{DatabaseHandle, Snapshot};
use super::open::{self, DatabaseFile, absolute_path, full_name};
use super::tables::Tables;
use super::verification::Verification;

/// Readers and writers only need a few pages of the tree at a time.
const CACHE_BYTES: usize = 8 << 20;

/// Size of the largest archive that a node verifies before it starts. It verifies a larger one in the background.
const VERIFIED_AT_ONCE_BYTES: u64 = 8 << 20;

/// An open archive.
pub(in crate::store) struct Archive {
    name: String,
    /// Set until the file is verified. It must be dropped before `database`.
    verification: Option<Verification>,
    /// Only a preview while `verification` is set.
    database: DatabaseHandle,
}

impl DatabaseFile for Archive {
    const CACHE_BYTES: usize = CACHE_BYTES;
    const EMPTY: &str =
        "the file is empty. If no block was ever moved into it, delete it. Otherwise restore it from a backup";

    fn database(&mut self) -> &mut DatabaseHandle {
        &mut self.database
    }
}

impl Archive {
    /// Opens an archive, or creates an empty one with its directories. A large one is not verified yet.
    ///
    /// # Errors
    /// [`StoreError::Locked`], [`StoreError::Open`] or [`StoreError::Corrupt`], with the path.
    pub(in crate::store) fn open(path: &Path) -> Result<Self, StoreError> {
        let is_large = std::fs::metadata(path).is_ok_and(|found| found.len() > VERIFIED_AT_ONCE_BYTES);
        if is_large && let Some(file) = open::lock::<Self>(&absolute_path(path))? {
            let mut verification = Verification::new(full_name(path), file, CACHE_BYTES);
            return Ok(match verification.preview() {
                Ok(preview) => Self { verification: Some(verification), ..Self::new(path, preview) },
                Err(_) => Self::new(path, verification.finish()?),
            });
        }
        open::open_or_create(path, |database| Ok(Self::new(path, database)))
    }

    /// Opens and verifies an archive without ever writing to its file. Returns `None` if there is none.
    ///
    /// # Errors
    /// Like [`Archive::open`].
    pub(in crate::store) fn inspect(path: &Path) -> Result<Option<Self>, StoreError> {
        Ok(open::inspect::<Self>(path)?.map(|database| Self::new(path, database)))
    }

    fn new(path: &Path, database: DatabaseHandle) -> Self {
        Self { name: full_name(path), verification: None, database: database.verified_once() }
    }

    /// Begins to verify the file in the background, unless it is verified.
    pub(in crate::store) fn begin_verification(&mut self) {
        if let Some(verification) = &mut self.verification {
            verification.begin();
        }
    }

    /// Returns true if the file is verified, so that [`Archive::append`] does not wait for that.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] if the verification has found damage.
    pub(in crate::store) fn poll_verification(&mut self) -> Result<bool, StoreError> {
        if self.verification.as_ref().is_some_and(Verification::has_result) {
            self.finish_verification()?;
        }
        Ok(self.verification.is_none())
    }

    fn finish_verification(&mut self) -> Result<(), StoreError> {
        let Some(verification) = &mut self.verification else { return Ok(()) };
        let verified = verification.finish().map_err(|error| match error {
            // The preview could be opened, so this error may be transient.
            StoreError::Open { path, what } => StoreError::Unread(format!("{path}: {what}")),
            error => error,
        })?;
        self.verification = None;
        self.database = verified.verified_once();
        Ok(())
    }

    /// Runs `read` on the present content. If the preview fails, the verified database decides.
    fn with_snapshot<T>(&mut self, read: impl Fn(&Snapshot<'_>) -> Result<T, StoreError>) -> Result<T, StoreError> {
        match self.database.run(StoreError::Unread, |open| read(&open.snapshot()?)) {
            Err(_) if self.verification.is_some() => {
                self.finish_verification()?;
                self.with_snapshot(read)
            }
            result => result,
        }
    }

    /// Returns the path of an archive for messages.
    pub(in crate::store) fn name_of(path: &Path) -> String {
        full_name(path)
    }

    /// Returns the name of a file that the next start would not find; see
    /// [`Store::missing`](super::super::Store::missing).
    pub(in crate::store) fn missing(&self) -> Option<String> {
        self.database.missing()
    }

    /// Returns the stored identity of the store that the blocks come from, or `None` if the archive is empty.
    pub(in crate::store) fn identity(&mut self) -> Result<Option<Vec<u8>>, StoreError> {
        self.with_snapshot(|snapshot| snapshot.field(field::IDENTITY))
    }

    /// Returns the height of the last block, or 0 if the archive is empty.
    pub(in crate::store) fn height(&mut self) -> Result<u64, StoreError> {
        Ok(self.with_snapshot(|snapshot| snapshot.last_id(Stream::Chain))?.unwrap_or(0))
    }

    /// Returns the blocks at heights `from..=to`, in order.
    ///
    /// Stops after the block that exceeds `bytes_max`, so at least one block is returned if there is one.
    pub(in crate::store) fn read(
        &mut self,
        from: u64,
        to: u64,
        bytes_max: usize,
    ) -> Result<Vec<(u64, Vec<u8>)>, StoreError> {
        self.with_snapshot(|snapshot| {
            let mut found = Vec::new();
            let mut total = 0;
            snapshot.records(Stream::Chain, from, to, |id, bytes| {
                total += bytes.len();
                found.push((id, bytes.to_vec()));
                total <= bytes_max
            })?;
            Ok(found)
        })
    }

    /// Appends blocks and syncs them. Some of them may already exist.
    ///
    /// Existing blocks are written again, because the caller will delete the only other copy. After a failed sync, a
    /// block can be in memory without being on the disk.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] if the archive contains another block at the same height. After an error that may be
    /// retried, call it again with the same blocks.
    pub(in crate::store) fn append(&mut self, identity: &[u8], blocks: &[(u64, Vec<u8>)]) -> Result<(), StoreError> {
        self.finish_verification()?;
        let name = &self.name;
        self.database.run(StoreError::NotWritten, |open| {
            let snapshot = open.snapshot()?;
            for (id, bytes) in blocks {
                if snapshot.record(Stream::Chain, *id)?.is_some_and(|found| found != *bytes) {
                    let what = format!("the archive {name} and the store contain different blocks at this height");
                    return Err(StoreError::corrupt(Stream::Chain.key(*id), what));
                }
            }
            open.change(|tables: &mut Tables<'_>| {
                tables.set_field(field::IDENTITY, Some(identity))?;
                blocks.iter().try_for_each(|(id, bytes)| tables.append(Stream::Chain, *id, bytes))
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind;
    use std::sync::Arc;
    use std::sync::atomic::Ordering::Relaxed;
    use std::sync::atomic::{AtomicBool, AtomicUsize};

    use ::redb::backends::InMemoryBackend;
    use ::redb::{BackendError, Builder, StorageBackend};

    use super::super::file::WritePriority;
    use super::*;

    /// A file that counts the bytes that are read. While the disk is full, only its header can be written.
    #[derive(Clone, Debug, Default)]
    struct File {
        content: Arc<InMemoryBackend>,
        bytes_read: Arc<AtomicUsize>,
        is_full: Arc<AtomicBool>,
    }

    impl StorageBackend for File {
        fn len(&self) -> Result<u64, BackendError> {
            self.content.len()
        }

        fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
            self.bytes_read.fetch_add(out.len(), Relaxed);
            self.content.read(offset, out)
        }

        fn set_len(&self, len: u64) -> Result<(), BackendError> {
            self.content.set_len(len)
        }

        fn sync_data(&self) -> Result<(), BackendError> {
            Ok(())
        }

        fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
            if offset > 0 && self.is_full.load(Relaxed) {
                return Err(BackendError::Io(ErrorKind::StorageFull.into()));
            }
            self.content.write(offset, data)
        }
    }

    #[test]
    fn on_a_full_disk_the_archive_stays_readable_and_is_not_verified_again() {
        let file = File::default();
        let backend = file.clone();
        let opener = Box::new(move |builder: &Builder| builder.create_with_backend(backend.clone()));
        let database = DatabaseHandle::open("A.archive", opener, CACHE_BYTES, WritePriority::default()).unwrap();
        let mut archive = Archive::new(Path::new("A.archive"), database);
        let blocks: Vec<_> = (1..=401).map(|height| (height, vec![height as u8; 10_000])).collect();
        let (old, new) = blocks.split_at(400);
        archive.append(b"A", old).unwrap();

        file.is_full.store(true, Relaxed);
        file.bytes_read.store(0, Relaxed);
        for _ in 0..3 {
            assert!(archive.append(b"A", new).unwrap_err().may_be_retried());
            assert_eq!(archive.read(400, 401, usize::MAX).unwrap(), old[399..]);
        }
        file.is_full.store(false, Relaxed);
        archive.append(b"A", new).unwrap();
        let bytes_read = file.bytes_read.load(Relaxed);
        assert!(bytes_read < 1 << 20, "{bytes_read} bytes");
        assert!(archive.read(1, 401, usize::MAX).unwrap() == blocks);
    }
}

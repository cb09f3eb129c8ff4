//! Verifies a large database in the background, while its content is read.
//!
//! redb verifies a file while it opens it, which takes minutes for the archive of an old bank. So a thread opens it, and
//! readers meanwhile use a *preview*: the same file, opened without verification and never written. Records have
//! checksums of their own, so a reader notices a damaged one. Nothing is added to the file before it is verified.

use std::thread::JoinHandle;

use ::redb::{BackendError, Builder, StorageBackend};

use super::super::StoreError;
use super::database::{DatabaseHandle, Opener};
use super::file::LockedFile;
use super::open::open_database;
use crate::platform::process::lower_thread_priority;

/// A verification that has not ended. Dropping it stops its thread, and makes the preview unreadable.
pub(super) struct Verification {
    name: String,
    file: LockedFile,
    previewed_file: LockedFile,
    cache_bytes: usize,
    thread: Option<JoinHandle<Result<DatabaseHandle, StoreError>>>,
}

impl Verification {
    /// Prepares the verification of a file, and does not begin it.
    pub(super) fn new(name: String, file: LockedFile, cache_bytes: usize) -> Self {
        Self { name, previewed_file: file.second_handle(), file, cache_bytes, thread: None }
    }

    /// Opens the preview.
    ///
    /// # Errors
    /// Any error of the database. Only [`Self::finish`] tells whether the file is damaged.
    pub(super) fn preview(&self) -> Result<DatabaseHandle, StoreError> {
        let file = self.previewed_file.clone();
        let cache_bytes = self.cache_bytes;
        let opener: Opener = Box::new(move |_verifying| {
            // A repair would take as long as the verification.
            Builder::new()
                .set_cache_size(cache_bytes)
                .set_repair_callback(|repair| repair.abort())
                .create_with_backend(NeverWritten(file.clone()))
        });
        let mut preview = DatabaseHandle::open(&self.name, opener, cache_bytes, self.file.priority())?;
        preview.set_file(self.file.clone());
        Ok(preview)
    }

    /// Starts the thread, unless it runs. If the system cannot create one, the next call tries again.
    pub(super) fn begin(&mut self) {
        if self.thread.is_some() {
            return;
        }
        let name = self.name.clone();
        let file = self.file.clone();
        let cache_bytes = self.cache_bytes;
        let verify = move || {
            lower_thread_priority();
            open_database(&name, file, cache_bytes)
        };
        self.thread = std::thread::Builder::new().name("verify".to_owned()).spawn(verify).ok();
    }

    /// Returns true if the thread has ended, so that [`Self::finish`] does not wait.
    pub(super) fn has_result(&self) -> bool {
        self.thread.as_ref().is_some_and(JoinHandle::is_finished)
    }

    /// Returns the verified database, which must replace the preview. Waits for the thread, or does its work.
    ///
    /// After an error, it can be called again.
    pub(super) fn finish(&mut self) -> Result<DatabaseHandle, StoreError> {
        let result = self.thread.take().and_then(|thread| thread.join().ok());
        let mut database = result.unwrap_or_else(|| open_database(&self.name, self.file.clone(), self.cache_bytes))?;
        // Only a commit records the free pages, which the next preview needs if this process is killed. If it fails,
        // as on a full disk, the next start verifies the file first.
        drop(database.run(StoreError::NotWritten, |open| open.change(|_| Ok(()))));
        Ok(database)
    }
}

impl Drop for Verification {
    fn drop(&mut self) {
        // Closing the preview would read pages that the verified database may have changed.
        self.previewed_file.fail_reads();
        let Some(thread) = self.thread.take() else { return };
        if !thread.is_finished() {
            self.file.fail_reads();
        }
        // The thread shares the lock of the file.
        drop(thread.join());
    }
}

/// A file whose changes are dropped. redb writes to each file that it opens or closes.
#[derive(Debug)]
struct NeverWritten(LockedFile);

impl StorageBackend for NeverWritten {
    fn len(&self) -> Result<u64, BackendError> {
        self.0.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.0.read(offset, out)
    }

    fn set_len(&self, _: u64) -> Result<(), BackendError> {
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, _: u64, _: &[u8]) -> Result<(), BackendError> {
        Ok(())
    }
}

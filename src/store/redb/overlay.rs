//! Files that are opened only for reading, and whose changes stay in memory.
//!
//! redb writes to every database that it opens, and the store of a killed node is complete only after its write-ahead
//! log is folded. A command that inspects a store does both on overlays, so it sees what the node would see at its next
//! start, and leaves the files as they are.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ::redb::backends::InMemoryBackend;
use ::redb::{BackendError, StorageBackend};

use super::file::{Lock, LockError, to_io};
use super::places::beside;
use super::wal::{PAGE, WalPlace};
use crate::platform::files::read_at;

const PAGE_BYTES: u64 = PAGE as u64;

/// A file with its changed pages. Clones share both.
#[derive(Clone, Debug)]
pub(super) struct Overlay(Arc<Mutex<OverlayContent>>);

#[derive(Debug)]
struct OverlayContent {
    file: Lock,
    /// Number of the file's bytes that were never truncated. Unchanged bytes after them are zeros.
    visible_bytes: u64,
    length: u64,
    /// The changed pages, by the position of their first byte.
    pages: BTreeMap<u64, Vec<u8>>,
}

impl Overlay {
    /// Opens a file with a shared lock, which excludes a node but no other reader. Returns `None` if there is no file.
    pub(super) fn open(path: &Path) -> Result<Option<Self>, LockError> {
        let file = match File::open(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            opened => opened?,
        };
        file.try_lock_shared()?;

        let length = file.metadata()?.len();
        let content = OverlayContent { file: Lock(file), visible_bytes: length, length, pages: BTreeMap::new() };
        Ok(Some(Self(Arc::new(Mutex::new(content)))))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.content().length == 0
    }

    fn content(&self) -> MutexGuard<'_, OverlayContent> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl OverlayContent {
    fn read_unchanged(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let visible = usize::try_from(self.visible_bytes.saturating_sub(offset)).unwrap_or(usize::MAX);
        let (from_file, zeros) = out.split_at_mut(visible.min(out.len()));
        zeros.fill(0);
        read_at(&self.file, offset, from_file)
    }
}

/// Returns the bytes that a page and a range have in common, as indexes into the page and into the range.
fn overlap(page_start: u64, range: &Range<u64>) -> (Range<usize>, Range<usize>) {
    let common = page_start.max(range.start)..(page_start + PAGE_BYTES).min(range.end);
    let index = |bytes: u64| usize::try_from(bytes).unwrap_or(usize::MAX);
    let relative_to = |start: u64| index(common.start - start)..index(common.end - start);
    (relative_to(page_start), relative_to(range.start))
}

const fn start_of_page(offset: u64) -> u64 {
    offset - offset % PAGE_BYTES
}

impl StorageBackend for Overlay {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.content().length)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let content = self.content();
        let range = offset..offset.saturating_add(out.len() as u64);
        if range.end > content.length {
            return Err(BackendError::Io(ErrorKind::UnexpectedEof.into()));
        }

        content.read_unchanged(offset, out)?;
        for (start, page) in content.pages.range(start_of_page(offset)..range.end) {
            let (in_page, in_out) = overlap(*start, &range);
            out[in_out].copy_from_slice(&page[in_page]);
        }
        Ok(())
    }

    fn set_len(&self, length: u64) -> Result<(), BackendError> {
        let mut content = self.content();
        content.length = length;
        content.visible_bytes = content.visible_bytes.min(length);

        // Truncated bytes must read as zeros if the file grows again.
        content.pages.retain(|start, _| *start < length);
        if let Some(last) = content.pages.get_mut(&start_of_page(length)) {
            let (truncated, _) = overlap(start_of_page(length), &(length..u64::MAX));
            last[truncated].fill(0);
        }
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let mut content = self.content();
        let range = offset..offset + data.len() as u64;
        for start in (start_of_page(offset)..range.end).step_by(PAGE) {
            let mut page = content.pages.remove(&start).unwrap_or_default();
            if page.is_empty() {
                page.resize(PAGE, 0);
                content.read_unchanged(start, &mut page)?;
            }
            let (in_page, in_data) = overlap(start, &range);
            page[in_page].copy_from_slice(&data[in_data]);
            content.pages.insert(start, page);
        }
        content.length = content.length.max(range.end);
        Ok(())
    }
}

/// The write-ahead log or the blocks file of a store that is only inspected. No file is created or deleted.
pub(super) struct OverlayPlace {
    database: PathBuf,
    extension: &'static str,
}

impl OverlayPlace {
    pub(super) fn wal_of(database: &Path) -> Self {
        Self { database: database.to_owned(), extension: ".wal" }
    }
}

impl WalPlace for OverlayPlace {
    fn open(&self) -> io::Result<Option<Box<dyn StorageBackend>>> {
        let file = Overlay::open(&beside(&self.database, self.extension)).map_err(to_io)?;
        Ok(file.map(|file| Box::new(file) as Box<dyn StorageBackend>))
    }

    fn create(&self) -> io::Result<Box<dyn StorageBackend>> {
        Ok(Box::new(InMemoryBackend::new()))
    }

    fn remove(&self) -> io::Result<()> {
        Ok(())
    }

    fn blocks(&self) -> Option<Box<dyn WalPlace>> {
        Some(Box::new(Self { database: self.database.clone(), extension: ".blocks" }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_overlay_reads_like_a_changed_file_and_leaves_the_file_as_it_is() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("A.redb");
        let original: Vec<u8> = (0..3 * PAGE + 100).map(|at| (at % 251) as u8 + 1).collect();
        std::fs::write(&path, &original).unwrap();
        let Ok(Some(overlay)) = Overlay::open(&path) else { panic!("nobody else has the file") };

        let mut expected = original.clone();
        // Each step sets the length, and then writes some bytes.
        for (length, offset, bytes) in
            [(3 * PAGE + 100, PAGE - 3, PAGE + 9), (PAGE + 5, 0, 1), (4 * PAGE, 4 * PAGE - 1, 9), (0, 7, 2)]
        {
            overlay.set_len(length as u64).unwrap();
            overlay.write(offset as u64, &vec![255; bytes]).unwrap();
            expected.resize(length, 0);
            expected.resize(length.max(offset + bytes), 0);
            expected[offset..offset + bytes].fill(255);

            let mut found = vec![9; expected.len() - 2];
            overlay.read(2, &mut found).unwrap();
            assert!(found == expected[2..], "after the write at {offset}");
            assert!(overlay.read(3, &mut found).is_err(), "the read exceeds the end");
        }

        drop(overlay);
        assert!(std::fs::read(&path).unwrap() == original);
    }
}

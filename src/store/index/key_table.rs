//! Finds the rows that have a key, such as a reference, at a cost that hardly depends on their number.
//!
//! This is a log-structured merge tree of hashes and positions. New keys are in memory. When there are enough, another
//! thread writes them into a sorted file, and a third one merges files of equal size. Nearly all references are new,
//! which the Bloom filters show without a read, or with one for each of the largest files. The tree is our own,
//! because the crate `lsm-tree` with its defaults took more than 50 µs for each payment.
//!
//! A *position* is the number of a row in the index, and a *seal* is a row that ends a batch of blocks. The rows are
//! the write-ahead log of this tree, and no key is ever removed. A file names the seal at which it ends, and is valid
//! only while the index has that seal.

mod bloom;
mod pages;
mod recent;
mod sorted_file;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::{fs, io};

use tracing::warn;

use super::rows::SealMark;
use super::snapshot::IndexSnapshot;
use crate::store::durable;
pub(super) use bloom::BloomFilter;
use recent::RecentKeys;
use sorted_file::{FileSettings, SortedFile};

/// Number of keys in memory at which they are written to a file. A start reads the rows of up to that many again.
pub(super) const RECENT_KEYS_MAX: usize = 1 << 20;

/// Number of files of one size that are merged.
const MERGED_FILES: usize = 4;

/// Size of the filter and the directory of a file, above which they are not kept in memory. Three files of each size wait
/// for a merge, and the sizes grow fourfold. So all files together keep about 256 MiB at most.
const RESIDENT_BYTES_MAX: usize = 48 << 20;

/// Number of seals after which a failed write is repeated.
const RETRY_SEALS: u32 = 256;

/// The hash of a key, in 56 bits. Different keys may have the same one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct KeyHash(u64);

impl KeyHash {
    /// The highest of the 56 bits. It marks the keys that are added to Bloom filters; the other 55 bits are the hash.
    const IS_FILTERED: u64 = 1 << 55;

    /// Returns the hash of a key that most searches do not find. It takes room in a Bloom filter.
    pub(super) fn filtered(bits: u64) -> Self {
        Self(bits >> 9 | Self::IS_FILTERED)
    }

    /// Returns the hash of a key that is searched rarely, and usually found.
    pub(super) fn unfiltered(bits: u64) -> Self {
        Self(bits >> 9)
    }

    fn is_filtered(self) -> bool {
        self.0 & Self::IS_FILTERED != 0
    }
}

/// The hash of a key and the position of its row, in 96 bits that are ordered by both.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Posting(u128);

impl Posting {
    const BYTES: usize = 12;
    const POSITION_BITS: u32 = 40;
    const POSITION_MAX: u64 = (1 << Self::POSITION_BITS) - 1;

    fn new(hash: KeyHash, position: u64) -> Self {
        Self(u128::from(hash.0) << Self::POSITION_BITS | u128::from(position.min(Self::POSITION_MAX)))
    }

    fn hash(self) -> KeyHash {
        KeyHash((self.0 >> Self::POSITION_BITS) as u64)
    }

    fn position(self) -> u64 {
        self.0 as u64 & Self::POSITION_MAX
    }

    fn to_bytes(self) -> [u8; Self::BYTES] {
        let [bytes @ .., _, _, _, _] = self.0.to_le_bytes();
        bytes
    }

    fn from_bytes(bytes: &[u8; Self::BYTES]) -> Self {
        let mut wide = [0; 16];
        wide[..Self::BYTES].copy_from_slice(bytes);
        Self(u128::from_le_bytes(wide))
    }
}

/// `Break` if a search has ended before its last candidate.
pub(super) type Searched = io::Result<ControlFlow<()>>;

/// Keys that wait for their file.
struct FullBatch {
    keys: RecentKeys,
    first_row: u64,
    seal: SealMark,
    /// The state at the seal. A start can use it once the keys are in their file.
    snapshot: Option<IndexSnapshot>,
}

type FileJob = JoinHandle<io::Result<SortedFile>>;

/// The keys of all rows of an index. `files`, `unwritten` and `recent` cover consecutive rows, the oldest first.
pub(super) struct KeyTable {
    settings: FileSettings,
    files: Vec<Arc<SortedFile>>,
    unwritten: VecDeque<Arc<FullBatch>>,
    recent: RecentKeys,
    /// The first row whose keys belong into `recent`.
    recent_from: u64,
    /// The thread that writes the first of `unwritten`.
    writing: Option<FileJob>,
    /// The thread that merges files, and the position of the first of these in `files`.
    merging: Option<(FileJob, usize)>,
    /// Number of seals until the next write, and until the next merge, after a failure.
    write_pause: u32,
    merge_pause: u32,
    is_cancelled: Arc<AtomicBool>,
}

impl KeyTable {
    /// Creates a table without keys.
    pub(super) fn new(rows_path: &Path) -> Self {
        Self::with_settings(FileSettings { rows_path: rows_path.to_owned(), resident_bytes_max: RESIDENT_BYTES_MAX })
    }

    fn with_settings(settings: FileSettings) -> Self {
        Self {
            settings,
            files: Vec::new(),
            unwritten: VecDeque::new(),
            recent: RecentKeys::default(),
            recent_from: 0,
            writing: None,
            merging: None,
            write_pause: 0,
            merge_pause: 0,
            is_cancelled: Arc::default(),
        }
    }

    /// Forgets all keys, and opens the files that cover the rows from the first one up to a valid seal. Deletes the
    /// other files.
    pub(super) fn reopen(&mut self, is_valid: impl Fn(&SealMark) -> bool) {
        *self = Self::with_settings(self.settings.clone());
        for (first_row, path) in sorted_file::list(&self.settings.rows_path) {
            let file = (first_row == self.recent_from).then(|| SortedFile::open(&path, &self.settings).ok()).flatten();
            match file.filter(|file| file.first_row() == first_row && is_valid(file.seal())) {
                Some(file) => {
                    self.recent_from = file.seal().end;
                    self.files.push(file.into());
                }
                None => drop(fs::remove_file(path)),
            }
        }
    }

    /// Returns the number of rows whose keys are in files, or on their way there.
    pub(super) fn covered_rows(&self) -> u64 {
        self.recent_from
    }

    /// Returns the number of keys after [`Self::covered_rows`].
    pub(super) fn recent_len(&self) -> usize {
        self.recent.len()
    }

    /// Adds a key of the newest row, unless a file has it.
    #[inline]
    pub(super) fn add(&mut self, hash: KeyHash, position: u64) {
        if position >= self.recent_from {
            self.recent.add(Posting::new(hash, position));
        }
    }

    /// Visits the positions before `end` that may have a key, the newest first.
    pub(super) fn search(&self, hash: KeyHash, end: u64, visit: &mut dyn FnMut(u64) -> Searched) -> Searched {
        for position in self.in_memory().flat_map(|keys| keys.positions(hash)).filter(|position| *position < end) {
            if visit(position)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        for file in self.files.iter().rev() {
            if file.search(hash, end, visit)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Returns filters that together have all filtered keys so far, or `None` if one of them is not in memory.
    pub(super) fn filters(&self) -> Option<Vec<Arc<BloomFilter>>> {
        let of_files = self.files.iter().map(|file| file.filter().cloned());
        self.in_memory().filter_map(RecentKeys::filter).cloned().map(Some).chain(of_files).collect()
    }

    fn in_memory(&self) -> impl Iterator<Item = &RecentKeys> {
        std::iter::once(&self.recent).chain(self.unwritten.iter().rev().map(|batch| &batch.keys))
    }

    /// Queues the recent keys for a file that ends with this seal.
    pub(super) fn end_batch(&mut self, seal: SealMark, snapshot: Option<IndexSnapshot>) {
        let keys = std::mem::take(&mut self.recent);
        let first_row = std::mem::replace(&mut self.recent_from, seal.end);
        self.unwritten.push_back(FullBatch { keys, first_row, seal, snapshot }.into());
    }

    /// Takes the files that other threads have finished, and starts the next ones. Call it after each seal.
    pub(super) fn advance(&mut self) {
        // Waiting for the disk bounds the memory while a start reads all rows.
        let is_behind = self.unwritten.len() > 2;
        if let Some(job) = self.writing.take_if(|job| is_behind || job.is_finished())
            && let Some(file) = finish(job, &mut self.write_pause)
        {
            self.unwritten.pop_front();
            self.files.push(file);
        }
        if let Some((job, first)) = self.merging.take_if(|(job, _)| job.is_finished())
            && let Some(file) = finish(job, &mut self.merge_pause)
        {
            let merged: Vec<_> = self.files.splice(first..first + MERGED_FILES, [file]).collect();
            // Closing a large deleted file takes long.
            spawn(move || drop(merged));
        }
        self.write_pause = self.write_pause.saturating_sub(1);
        if self.writing.is_none() && self.write_pause == 0 {
            self.writing = self.start_write();
        }
        self.merge_pause = self.merge_pause.saturating_sub(1);
        if self.merging.is_none() && self.merge_pause == 0 {
            self.merging = self.start_merge();
        }
    }

    fn start_write(&self) -> Option<FileJob> {
        let batch = self.unwritten.front()?.clone();
        let settings = self.settings.clone();
        spawn(move || {
            // A start does not read these rows again, so they must survive a power failure.
            durable::sync(&settings.rows_path)?;
            let file = SortedFile::write(&settings, batch.first_row, &batch.seal, batch.keys.sorted())?;
            if let Some(Err(error)) = batch.snapshot.as_ref().map(|snapshot| snapshot.write(&settings.rows_path)) {
                warn!(%error, "could not write a snapshot of the index; the next start takes longer");
            }
            Ok(file)
        })
    }

    fn start_merge(&self) -> Option<(FileJob, usize)> {
        let are_alike = |files: &[Arc<SortedFile>]| files.iter().all(|file| file.merges() == files[0].merges());
        let first = self.files.windows(MERGED_FILES).position(are_alike)?;
        let files = self.files[first..][..MERGED_FILES].to_vec();
        let is_cancelled = self.is_cancelled.clone();
        let settings = self.settings.clone();
        Some((spawn(move || SortedFile::merge(&settings, &files, &is_cancelled))?, first))
    }
}

impl Drop for KeyTable {
    /// Waits for the threads, because the next owner of the index deletes unfinished files.
    fn drop(&mut self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
        if let Some(job) = self.writing.take() {
            drop(job.join());
        }
        if let Some((job, _)) = self.merging.take() {
            drop(job.join());
        }
    }
}

fn spawn<T: Send + 'static>(job: impl FnOnce() -> T + Send + 'static) -> Option<JoinHandle<T>> {
    std::thread::Builder::new().name("index keys".to_owned()).spawn(job).ok()
}

/// Waits for a thread. If it has failed, the keys stay where they are, and a pause begins.
fn finish(job: FileJob, pause: &mut u32) -> Option<Arc<SortedFile>> {
    let file = job.join().ok()?.inspect_err(|error| {
        warn!(%error, "could not write a file of the index's keys; retrying later");
        *pause = RETRY_SEALS;
    });
    file.ok().map(Arc::new)
}

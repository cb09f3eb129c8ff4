//! A file with the sorted keys of consecutive rows of the index. It never changes.
//!
//! A *posting* is the hash of a key with the position of its row. A *seal* is a row that ends a batch of blocks.
//!
//! The first page has the [`FileHead`]. Then follow the postings, the *directory* with the first posting of each of
//! their pages, and the Bloom filter. A small file has the last two in memory, so a search reads one page at most. A
//! large one has nothing in memory: a search for a new key reads one page of its filter.

use std::cmp::Reverse;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde::{Deserialize, Serialize};

use super::bloom::{self, LINE_BYTES};
use super::pages::{CONTENT_BYTES, PageWriter, READ_PAGES, read_item, read_items, read_pages};
use super::{BloomFilter, KeyHash, Posting, Searched};
use crate::store::index::rows::SealMark;
use crate::store::index::side_files::{NewFile, path_of, suffixes};
use crate::store::redb::Lock;

const PAGE_POSTINGS: usize = CONTENT_BYTES / Posting::BYTES;

#[derive(Serialize, Deserialize)]
struct FileHead {
    first_row: u64,
    seal: SealMark,
    /// Number of merges that the keys have been through.
    merges: u8,
    postings: usize,
    /// Number of the postings that are in the Bloom filter.
    filtered: u64,
}

impl FileHead {
    fn path_beside(&self, rows_path: &Path) -> PathBuf {
        path_of(rows_path, &format!("keys-{}-{}", self.first_row, self.seal.end))
    }

    /// Returns the number of pages with postings, which is the length of the directory.
    fn pages(&self) -> usize {
        self.postings.div_ceil(PAGE_POSTINGS)
    }

    fn directory_page(&self) -> usize {
        1 + self.pages()
    }

    fn filter_page(&self) -> usize {
        self.directory_page() + self.pages().div_ceil(PAGE_POSTINGS)
    }

    fn filter_lines(&self) -> usize {
        bloom::lines_for(self.filtered)
    }
}

pub(super) struct SortedFile {
    file: Lock,
    head: FileHead,
    /// `None` for a large file.
    resident: Option<Resident>,
}

/// The parts of a file that are also in memory.
struct Resident {
    directory: Vec<Posting>,
    filter: Arc<BloomFilter>,
}

impl Resident {
    fn read(file: &Lock, head: &FileHead) -> io::Result<Self> {
        let mut directory = Vec::with_capacity(head.pages());
        read_items(file, head.directory_page(), head.pages(), |_, bytes| directory.push(Posting::from_bytes(bytes)))?;
        let mut filter = BloomFilter::with_room_for(head.filtered);
        read_items(file, head.filter_page(), head.filter_lines(), |number, bytes| filter.set_line(number, bytes))?;
        Ok(Self { directory, filter: filter.into() })
    }
}

/// The location of an index, and the largest directory and filter that one of its files may keep in memory.
#[derive(Clone)]
pub(super) struct FileSettings {
    pub(super) rows_path: PathBuf,
    pub(super) resident_bytes_max: usize,
}

/// Returns the files of an index by their first row. A merged file comes before those that it replaces.
pub(super) fn list(rows_path: &Path) -> impl Iterator<Item = (u64, PathBuf)> + use<> {
    let with_rows = |suffix: &String| {
        let (first, end) = suffix.strip_prefix("keys-")?.trim_end_matches(".new").split_once('-')?;
        let first: u64 = first.parse().ok()?;
        let end: u64 = end.parse().ok()?;
        // An unfinished file gets a first row that no file can have, so the caller deletes it.
        Some((if suffix.ends_with(".new") { u64::MAX } else { first }, Reverse(end), path_of(rows_path, suffix)))
    };
    let mut files: Vec<_> = suffixes(rows_path).iter().filter_map(with_rows).collect();
    files.sort();
    files.into_iter().map(|(first, _, path)| (first, path))
}

impl SortedFile {
    pub(super) fn open(path: &Path, settings: &FileSettings) -> io::Result<Self> {
        let file = Lock(File::open(path)?);
        let head: FileHead = rmp_serde::from_slice(&read_pages(&file, 0..1)?).map_err(io::Error::other)?;
        let bytes =
            (head.pages() * size_of::<Posting>()).saturating_add(head.filter_lines().saturating_mul(LINE_BYTES));
        let resident = (bytes <= settings.resident_bytes_max).then(|| Resident::read(&file, &head)).transpose()?;
        Ok(Self { file, head, resident })
    }

    /// Writes the sorted postings of the rows from `first_row` up to a seal.
    pub(super) fn write(
        settings: &FileSettings,
        first_row: u64,
        seal: &SealMark,
        sorted: Vec<Posting>,
    ) -> io::Result<Self> {
        let filtered = sorted.iter().filter(|posting| posting.hash().is_filtered()).count() as u64;
        let head = FileHead { first_row, seal: seal.clone(), merges: 0, postings: sorted.len(), filtered };
        Self::create(settings, head, |number| Ok(sorted[number]))
    }

    /// Replaces files with consecutive rows by one. They stay readable while they are open.
    pub(super) fn merge(settings: &FileSettings, files: &[Arc<Self>], is_cancelled: &AtomicBool) -> io::Result<Self> {
        let head = FileHead {
            first_row: files[0].first_row(),
            seal: files[files.len() - 1].seal().clone(),
            merges: files[0].merges() + 1,
            postings: files.iter().map(|file| file.head.postings).sum(),
            filtered: files.iter().map(|file| file.head.filtered).sum(),
        };
        let mut readers: Vec<_> = files.iter().map(|file| PostingReader { file, read: 0, ahead: Vec::new() }).collect();
        let mut next = readers.iter_mut().map(PostingReader::next).collect::<io::Result<Vec<_>>>()?;
        let merged = Self::create(settings, head, |_| {
            if is_cancelled.load(Ordering::Relaxed) {
                return Err(ErrorKind::Interrupted.into());
            }
            let least = (0..next.len()).min_by_key(|number| next[*number]).unwrap_or_default();
            Ok(std::mem::replace(&mut next[least], readers[least].next()?))
        })?;
        // If a file cannot be deleted now, the next start deletes it.
        for file in files {
            drop(fs::remove_file(file.head.path_beside(&settings.rows_path)));
        }
        Ok(merged)
    }

    /// Writes postings, directory and filter side by side, so that a file of any size needs little memory.
    fn create(
        settings: &FileSettings,
        head: FileHead,
        mut next: impl FnMut(usize) -> io::Result<Posting>,
    ) -> io::Result<Self> {
        let path = head.path_beside(&settings.rows_path);
        // An estimate: the filter needs less than 4 bytes for each key.
        let mut file = NewFile::create(&path, (head.postings * Posting::BYTES) as u64 + 4 * head.filtered)?;
        let mut first_page = PageWriter::starting_at(0);
        first_page.push(&mut file, &rmp_serde::to_vec(&head).map_err(io::Error::other)?)?;

        let mut postings = PageWriter::starting_at(1);
        let mut directory = PageWriter::starting_at(head.directory_page());
        let mut filter = PageWriter::starting_at(head.filter_page());
        let lines = head.filter_lines();
        let mut written_lines = 0;
        let mut line = [0; LINE_BYTES];

        for number in 0..head.postings {
            let posting = next(number)?;
            postings.push(&mut file, &posting.to_bytes())?;
            if number.is_multiple_of(PAGE_POSTINGS) {
                directory.push(&mut file, &posting.to_bytes())?;
            }
            if posting.hash().is_filtered() {
                // The postings are sorted by hash, so all earlier lines of the filter are complete.
                while written_lines < bloom::line_of(posting.hash(), lines) {
                    filter.push(&mut file, &std::mem::replace(&mut line, [0; LINE_BYTES]))?;
                    written_lines += 1;
                }
                bloom::add_to_line(&mut line, posting.hash());
            }
        }

        for _ in written_lines..lines {
            filter.push(&mut file, &std::mem::replace(&mut line, [0; LINE_BYTES]))?;
        }
        [first_page, postings, directory, filter].iter_mut().try_for_each(|pages| pages.flush(&mut file))?;
        file.finish()?;
        Self::open(&path, settings)
    }

    pub(super) fn first_row(&self) -> u64 {
        self.head.first_row
    }

    pub(super) fn seal(&self) -> &SealMark {
        &self.head.seal
    }

    pub(super) fn merges(&self) -> u8 {
        self.head.merges
    }

    /// Returns the Bloom filter, if it is in memory.
    pub(super) fn filter(&self) -> Option<&Arc<BloomFilter>> {
        Some(&self.resident.as_ref()?.filter)
    }

    /// Returns false if the file certainly lacks a filtered key.
    fn may_have(&self, hash: KeyHash) -> io::Result<bool> {
        if let Some(filter) = self.filter() {
            return Ok(filter.may_have(hash));
        }
        let line = read_item(&self.file, self.head.filter_page(), bloom::line_of(hash, self.head.filter_lines()))?;
        Ok(bloom::line_may_have(&line, hash))
    }

    /// Returns the number of pages that begin below a posting.
    fn pages_before(&self, end: Posting) -> io::Result<usize> {
        if let Some(resident) = &self.resident {
            return Ok(resident.directory.partition_point(|first| *first < end));
        }
        let mut low = 0;
        let mut high = self.head.pages();
        while low < high {
            let middle = low.midpoint(high);
            match Posting::from_bytes(&read_item(&self.file, self.head.directory_page(), middle)?) < end {
                true => low = middle + 1,
                false => high = middle,
            }
        }
        Ok(low)
    }

    /// Visits the positions before `end` with a hash, the newest first.
    pub(super) fn search(&self, hash: KeyHash, end: u64, visit: &mut dyn FnMut(u64) -> Searched) -> Searched {
        if end <= self.first_row() || hash.is_filtered() && !self.may_have(hash)? {
            return Ok(ControlFlow::Continue(()));
        }
        let end = Posting::new(hash, end);
        for page in (0..self.pages_before(end)?).rev() {
            for posting in self.postings_of(page, 1)?.into_iter().rev().skip_while(|posting| *posting >= end) {
                if posting.hash() != hash {
                    return Ok(ControlFlow::Continue(()));
                }
                if visit(posting.position())?.is_break() {
                    return Ok(ControlFlow::Break(()));
                }
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Reads the postings of up to `count` pages.
    fn postings_of(&self, first_page: usize, count: usize) -> io::Result<Vec<Posting>> {
        let count = self.head.postings.saturating_sub(first_page * PAGE_POSTINGS).min(count * PAGE_POSTINGS);
        let mut postings = Vec::with_capacity(count);
        read_items(&self.file, 1 + first_page, count, |_, bytes| postings.push(Posting::from_bytes(bytes)))?;
        Ok(postings)
    }
}

/// Reads all postings of a file in their order.
struct PostingReader<'a> {
    file: &'a SortedFile,
    /// Number of pages so far.
    read: usize,
    /// The rest of these pages, the last posting first.
    ahead: Vec<Posting>,
}

impl PostingReader<'_> {
    /// Returns the next posting. After the last one, the result is greater than any.
    #[inline]
    fn next(&mut self) -> io::Result<Posting> {
        if self.ahead.is_empty() {
            self.ahead = self.file.postings_of(self.read, READ_PAGES)?;
            self.ahead.reverse();
            self.read += READ_PAGES;
        }
        Ok(self.ahead.pop().unwrap_or(Posting(u128::MAX)))
    }
}

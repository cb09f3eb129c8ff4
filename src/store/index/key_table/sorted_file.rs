//! A file with the sorted keys of consecutive rows of the index. It never changes.
//!
//! A *posting* is the hash of a key with the position of its row. A *seal* is a row that ends a batch of blocks.
//!
//! All pages have one size, and end with a checksum. The first has the [`FileHead`]. Then follow the postings, the first
//! posting of each of their pages, and the Bloom filter. The last two are also in memory, so a search reads one page.

use std::cmp::Reverse;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::ops::{ControlFlow, Range};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use redb::StorageBackend as _;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::bloom::LINE_BYTES;
use super::{BloomFilter, KeyHash, Posting, Searched};
use crate::store::index::rows::SealMark;
use crate::store::index::side_files::{NewFile, path_of, suffixes};
use crate::store::redb::Lock;

/// The version of the format and of the hashes. It seeds the checksums, so a file of another version is made again.
const FORMAT: u64 = 1;

const PAGE_BYTES: usize = 4096;
const CONTENT_BYTES: usize = PAGE_BYTES - 4;
const PAGE_POSTINGS: usize = CONTENT_BYTES / Posting::BYTES;

/// Number of consecutive pages that are read at once.
const READ_PAGES: usize = 32;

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
}

pub(super) struct SortedFile {
    file: Lock,
    head: FileHead,
    first_by_page: Vec<Posting>,
    filter: Arc<BloomFilter>,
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
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let file = Lock(File::open(path)?);
        let head: FileHead = rmp_serde::from_slice(&read_pages(&file, 0..1)?).map_err(io::Error::other)?;
        let pages = head.postings.div_ceil(PAGE_POSTINGS);
        let mut first_by_page = Vec::new();
        let end = read_items(&file, 1 + pages, pages, |_, bytes| first_by_page.push(Posting::from_bytes(bytes)))?;
        let mut filter = BloomFilter::with_room_for(head.filtered);
        read_items::<LINE_BYTES>(&file, end, filter.len(), |number, bytes| filter.set_line(number, bytes))?;
        Ok(Self { file, head, first_by_page, filter: filter.into() })
    }

    /// Writes the sorted postings of the rows from `first_row` up to a seal.
    pub(super) fn write(rows_path: &Path, first_row: u64, seal: &SealMark, sorted: Vec<Posting>) -> io::Result<Self> {
        let filtered = sorted.iter().filter(|posting| posting.hash().is_filtered()).count() as u64;
        let head = FileHead { first_row, seal: seal.clone(), merges: 0, postings: sorted.len(), filtered };
        Self::create(rows_path, head, |number| Ok(sorted[number]))
    }

    /// Replaces files with consecutive rows by one. They stay readable while they are open.
    pub(super) fn merge(rows_path: &Path, files: &[Arc<Self>], is_cancelled: &AtomicBool) -> io::Result<Self> {
        let head = FileHead {
            first_row: files[0].first_row(),
            seal: files[files.len() - 1].seal().clone(),
            merges: files[0].merges() + 1,
            postings: files.iter().map(|file| file.head.postings).sum(),
            filtered: files.iter().map(|file| file.head.filtered).sum(),
        };
        let mut readers: Vec<_> = files.iter().map(|file| PostingReader { file, read: 0, ahead: Vec::new() }).collect();
        let mut next = readers.iter_mut().map(PostingReader::next).collect::<io::Result<Vec<_>>>()?;
        let merged = Self::create(rows_path, head, |_| {
            if is_cancelled.load(Ordering::Relaxed) {
                return Err(ErrorKind::Interrupted.into());
            }
            let least = (0..next.len()).min_by_key(|number| next[*number]).unwrap_or_default();
            Ok(std::mem::replace(&mut next[least], readers[least].next()?))
        })?;
        // If a file cannot be deleted now, the next start deletes it.
        files.iter().for_each(|file| drop(fs::remove_file(file.head.path_beside(rows_path))));
        Ok(merged)
    }

    fn create(
        rows_path: &Path,
        head: FileHead,
        mut next: impl FnMut(usize) -> io::Result<Posting>,
    ) -> io::Result<Self> {
        let path = head.path_beside(rows_path);
        // An estimate: the filter needs less than 4 bytes for each key.
        let bytes = (head.postings * Posting::BYTES) as u64 + 4 * head.filtered;
        let mut pages = PageWriter { file: NewFile::create(&path, bytes)?, page: Vec::new(), number: 0 };
        pages.push(&rmp_serde::to_vec(&head).map_err(io::Error::other)?)?;
        pages.end_page()?;
        let filter = BloomFilter::with_room_for(head.filtered);
        let mut first_by_page = Vec::new();
        for number in 0..head.postings {
            let posting = next(number)?;
            if number.is_multiple_of(PAGE_POSTINGS) {
                first_by_page.push(posting);
            }
            if posting.hash().is_filtered() {
                filter.add(posting.hash());
            }
            pages.push(&posting.to_bytes())?;
        }
        pages.end_page()?;
        first_by_page.iter().try_for_each(|posting| pages.push(&posting.to_bytes()))?;
        pages.end_page()?;
        (0..filter.len()).try_for_each(|number| pages.push(filter.line(number).as_flattened()))?;
        pages.end_page()?;
        pages.file.finish()?;
        Ok(Self { file: Lock(File::open(path)?), head, first_by_page, filter: filter.into() })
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

    pub(super) fn filter(&self) -> &Arc<BloomFilter> {
        &self.filter
    }

    /// Visits the positions before `end` with a hash, the newest first.
    pub(super) fn search(&self, hash: KeyHash, end: u64, visit: &mut dyn FnMut(u64) -> Searched) -> Searched {
        if end <= self.first_row() || hash.is_filtered() && !self.filter.may_have(hash) {
            return Ok(ControlFlow::Continue(()));
        }
        let end = Posting::new(hash, end);
        for page in (0..self.first_by_page.partition_point(|first| *first < end)).rev() {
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

struct PageWriter {
    file: NewFile,
    page: Vec<u8>,
    number: usize,
}

impl PageWriter {
    /// Appends an item. It begins a page if the current one has no room for it.
    #[inline]
    fn push(&mut self, item: &[u8]) -> io::Result<()> {
        if self.page.len() + item.len() > CONTENT_BYTES {
            self.end_page()?;
        }
        self.page.extend_from_slice(item);
        Ok(())
    }

    fn end_page(&mut self) -> io::Result<()> {
        if !self.page.is_empty() {
            self.page.resize(CONTENT_BYTES, 0);
            self.page.extend(checksum(self.number, &self.page));
            self.file.append(&self.page)?;
            self.page.clear();
            self.number += 1;
        }
        Ok(())
    }
}

/// Passes `count` items of `N` bytes to `take`, with their numbers. Returns the page after them.
fn read_items<const N: usize>(
    file: &Lock,
    first_page: usize,
    count: usize,
    mut take: impl FnMut(usize, &[u8; N]),
) -> io::Result<usize> {
    let end = first_page + count.div_ceil(CONTENT_BYTES / N);
    let mut numbers = 0..count;
    for first in (first_page..end).step_by(READ_PAGES) {
        for page in read_pages(file, first..end.min(first + READ_PAGES))?.chunks(PAGE_BYTES) {
            let items = page[..CONTENT_BYTES].as_chunks().0;
            items.iter().zip(&mut numbers).for_each(|(item, number)| take(number, item));
        }
    }
    Ok(end)
}

fn read_pages(file: &Lock, pages: Range<usize>) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; pages.len() * PAGE_BYTES];
    file.read(pages.start as u64 * PAGE_BYTES as u64, &mut bytes)?;
    let is_intact = |(number, page): (usize, &[u8])| checksum(number, &page[..CONTENT_BYTES]) == page[CONTENT_BYTES..];
    match pages.zip(bytes.chunks(PAGE_BYTES)).all(is_intact) {
        true => Ok(bytes),
        false => Err(io::Error::new(ErrorKind::InvalidData, "a file of its keys is damaged")),
    }
}

fn checksum(page: usize, content: &[u8]) -> [u8; 4] {
    (xxh3_64_with_seed(content, FORMAT << 56 | page as u64) as u32).to_le_bytes()
}

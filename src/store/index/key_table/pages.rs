//! The pages of a file of keys. All have one size, contain items of one kind, and end with a checksum.

use std::io::{self, ErrorKind};
use std::ops::Range;

use redb::StorageBackend as _;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::store::index::side_files::{NewFile, PORTION_BYTES};
use crate::store::redb::Lock;

/// The version of the format and of the hashes. It seeds the checksums, so a file of another version is made again.
const FORMAT: u64 = 1;

const PAGE_BYTES: usize = 4096;
pub(super) const CONTENT_BYTES: usize = PAGE_BYTES - 4;

/// Number of consecutive pages that are read at once.
pub(super) const READ_PAGES: usize = 32;

/// Writes consecutive pages of a file.
pub(super) struct PageWriter {
    /// The number of the first page in `portion`.
    first: usize,
    /// Complete pages, and the content of the next one.
    portion: Vec<u8>,
}

impl PageWriter {
    pub(super) fn starting_at(page: usize) -> Self {
        Self { first: page, portion: Vec::new() }
    }

    /// Appends an item. It begins a page if the current one has no room for it.
    #[inline]
    pub(super) fn push(&mut self, file: &mut NewFile, item: &[u8]) -> io::Result<()> {
        if self.portion.len() % PAGE_BYTES + item.len() > CONTENT_BYTES {
            self.end_page();
            if self.portion.len() >= PORTION_BYTES {
                self.flush(file)?;
            }
        }
        self.portion.extend_from_slice(item);
        Ok(())
    }

    /// Ends the current page, and writes all pages.
    pub(super) fn flush(&mut self, file: &mut NewFile) -> io::Result<()> {
        self.end_page();
        file.write_at(self.first as u64 * PAGE_BYTES as u64, &self.portion)?;
        self.first += self.portion.len() / PAGE_BYTES;
        self.portion.clear();
        Ok(())
    }

    fn end_page(&mut self) {
        let complete = self.portion.len() / PAGE_BYTES;
        let start = complete * PAGE_BYTES;
        if self.portion.len() > start {
            self.portion.resize(start + CONTENT_BYTES, 0);
            self.portion.extend(checksum(self.first + complete, &self.portion[start..]));
        }
    }
}

/// Reads one of the items of `N` bytes that begin at a page.
pub(super) fn read_item<const N: usize>(file: &Lock, first_page: usize, number: usize) -> io::Result<[u8; N]> {
    let page = first_page + number / (CONTENT_BYTES / N);
    Ok(read_pages(file, page..page + 1)?.as_chunks().0[number % (CONTENT_BYTES / N)])
}

/// Passes `count` items of `N` bytes to `take`, with their numbers.
pub(super) fn read_items<const N: usize>(
    file: &Lock,
    first_page: usize,
    count: usize,
    mut take: impl FnMut(usize, &[u8; N]),
) -> io::Result<()> {
    let end = first_page + count.div_ceil(CONTENT_BYTES / N);
    let mut numbers = 0..count;
    for first in (first_page..end).step_by(READ_PAGES) {
        for page in read_pages(file, first..end.min(first + READ_PAGES))?.chunks(PAGE_BYTES) {
            let items = page[..CONTENT_BYTES].as_chunks().0;
            for (item, number) in items.iter().zip(&mut numbers) {
                take(number, item);
            }
        }
    }
    Ok(())
}

pub(super) fn read_pages(file: &Lock, pages: Range<usize>) -> io::Result<Vec<u8>> {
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

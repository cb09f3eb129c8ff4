//! The format of the blocks file: a page with a header, then batches of blocks.
//!
//! Each batch begins on a new page, so that synced pages are never written again. A [`RecordFrame`] precedes each
//! record. The rest of a batch's last page is filled with zeros.

use std::io;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use ::redb::StorageBackend;

use super::frame::{FRAME_ALIGNMENT, FRAME_BYTES, RecordFrame};
use super::mark::KeyedHasher;
use super::wal::{PAGE, WalPlace};
use crate::store::record::{self, BlocksFileEnd, BlocksHeader, Kind};
use crate::store::{StoreError, Stream};
use crate::types::Hash;

/// The record kind of the header. It has no kind of its own, and shares that of the write-ahead log's header.
const HEADER_KIND: Kind = Kind::WalHeader;

/// Size of the chunks in which a batch is written.
const CHUNK_BYTES: usize = 1 << 20;

/// Bytes that are read at once, unless a block is larger.
pub(super) const WINDOW_BYTES: usize = 256 << 10;

/// Handle of the file, which several threads can read and append to. The database stores its committed length.
#[derive(Clone, Debug)]
pub(super) struct BlocksFile {
    name: Arc<str>,
    file: Arc<dyn StorageBackend>,
    hasher: KeyedHasher,
}

/// The store that a blocks file belongs to.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum OwningStore {
    /// The store with this identity.
    Store(Hash),
    /// No store: the file was never completely created.
    Nobody,
    /// Unknown, because the header is damaged.
    Unknown,
}

impl BlocksFile {
    pub(super) fn new(name: &str, file: Box<dyn StorageBackend>, store: Hash) -> Self {
        Self { name: name.into(), file: file.into(), hasher: KeyedHasher::Highway(store) }
    }

    /// Creates an empty blocks file.
    pub(super) fn create(name: &str, place: &dyn WalPlace, store: Hash) -> io::Result<Self> {
        let created = Self::new(name, place.create()?, store);
        created.write_header(store)?;
        Ok(created)
    }

    pub(super) fn write_header(&self, store: Hash) -> io::Result<()> {
        let header = record::encode(BlocksHeader::KEY, HEADER_KIND, &BlocksHeader { store });
        let mut page = Vec::with_capacity(PAGE);
        page.extend_from_slice(&(header.len() as u64).to_le_bytes());
        page.extend_from_slice(&header);
        page.resize(PAGE, 0);
        self.write_at(0, &page)?;
        self.sync()
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    pub(super) fn length(&self) -> io::Result<u64> {
        Ok(self.file.len()?)
    }

    pub(super) fn owner(&self) -> io::Result<OwningStore> {
        let mut page = vec![0; PAGE];
        let length = self.length()?;
        if length >= PAGE as u64 {
            self.file.read(0, &mut page)?;
            let header = page.split_first_chunk().and_then(|(length, rest)| {
                let header = rest.get(..usize::try_from(u64::from_le_bytes(*length)).ok()?)?;
                record::decode::<BlocksHeader>(BlocksHeader::KEY, HEADER_KIND, header).ok()
            });
            if let Some(BlocksHeader { store }) = header {
                return Ok(OwningStore::Store(store));
            }
        }
        // The header is synced before the first block is written.
        Ok(if length <= PAGE as u64 { OwningStore::Nobody } else { OwningStore::Unknown })
    }

    /// Appends blocks after `committed`, the end that the database has, and syncs them. Each block is given as its
    /// height and its record. Returns the new end, which the database must store.
    ///
    /// Until then the blocks are not committed, and can be appended again.
    pub(super) fn append<'a>(
        &self,
        committed: BlocksFileEnd,
        blocks: impl Iterator<Item = (u64, &'a [u8])>,
    ) -> Result<BlocksFileEnd, StoreError> {
        let failed = |error: io::Error| StoreError::NotWritten(format!("{}: {error}", self.name));
        let mut height = committed.height;
        let mut last_block_at = committed.last;
        // `part` buffers the bytes that will be written at the position `at`. The first page is the header.
        let mut at = committed.end.max(PAGE as u64);
        let mut chunk = Vec::new();

        for (next_height, record) in blocks {
            if next_height != height + 1 {
                return Err(StoreError::missing(Stream::Chain.key(height + 1)));
            }
            height = next_height;
            last_block_at = at + chunk.len() as u64;
            self.encode_framed(last_block_at, height, record, &mut chunk);
            if chunk.len() >= CHUNK_BYTES {
                let pages = chunk.len() / PAGE * PAGE;
                self.write_at(at, &chunk[..pages]).map_err(failed)?;
                chunk.drain(..pages);
                at += pages as u64;
            }
        }
        if height == committed.height {
            return Ok(committed);
        }

        // Overwrite the rest of the page, because a killed process may have left a frame there.
        chunk.resize(chunk.len().next_multiple_of(PAGE), 0);
        self.write_at(at, &chunk).map_err(failed)?;
        self.sync().map_err(failed)?;
        Ok(BlocksFileEnd { height, last: last_block_at, end: at + chunk.len() as u64 })
    }

    /// Adds a record with its frame and padding to `part`.
    fn encode_framed(&self, at: u64, height: u64, record: &[u8], chunk: &mut Vec<u8>) {
        let frame = RecordFrame::of(at, height, record);
        let end = chunk.len() as u64 + framed_size(record);
        chunk.extend_from_slice(&frame.bytes(&self.hasher));
        chunk.extend_from_slice(record);
        chunk.resize(usize::try_from(end).unwrap_or(chunk.len()), 0);
    }

    /// Overwrites the bytes at a position with a block, and syncs them.
    pub(super) fn replace(&self, at: u64, height: u64, record: &[u8]) -> io::Result<()> {
        let mut chunk = Vec::new();
        self.encode_framed(at, height, record, &mut chunk);
        self.file.write(at, &chunk)?;
        self.sync()
    }

    /// Reads bytes of the file. Replaces pages that the disk cannot read by zeros, so that the blocks on other pages
    /// can be read.
    fn read(&self, at: u64, out: &mut [u8]) -> io::Result<()> {
        let Err(error) = self.file.read(at, out) else { return Ok(()) };
        let mut rest = out;
        let mut at = at;
        let mut has_read_a_page = false;
        while !rest.is_empty() {
            let page_end = (at + 1).next_multiple_of(PAGE as u64);
            let length = usize::try_from(page_end - at).unwrap_or(PAGE).min(rest.len());
            let (page, remaining) = std::mem::take(&mut rest).split_at_mut(length);
            match self.file.read(at, page) {
                Ok(()) => has_read_a_page = true,
                Err(_) => page.fill(0),
            }
            rest = remaining;
            at = page_end;
        }
        has_read_a_page.ok_or_else(|| error.into())
    }

    fn write_at(&self, at: u64, bytes: &[u8]) -> io::Result<()> {
        let end = at + bytes.len() as u64;
        if self.file.len()? < end {
            self.file.set_len(end)?;
        }
        Ok(self.file.write(at, bytes)?)
    }

    fn sync(&self) -> io::Result<()> {
        Ok(self.file.sync_data()?)
    }

    /// Returns a reader of the file up to the byte `end`.
    pub(super) fn window(&self, end: u64) -> Window<'_> {
        Window { file: self, end, start: 0, bytes: Vec::new() }
    }
}

/// Returns the bytes that a record needs in the file, including its frame and padding.
pub(super) fn framed_size(record: &[u8]) -> u64 {
    (FRAME_BYTES as u64 + record.len() as u64).next_multiple_of(FRAME_ALIGNMENT)
}

/// A reader that keeps the last part of the file in memory.
pub(super) struct Window<'a> {
    file: &'a BlocksFile,
    end: u64,
    start: u64,
    bytes: Vec<u8>,
}

impl Window<'_> {
    /// Returns these bytes of the file, or `None` if they exceed its end.
    pub(super) fn get(&mut self, range: Range<u64>) -> io::Result<Option<&[u8]>> {
        if range.end > self.end {
            return Ok(None);
        }
        let cached = self.start..self.start + self.bytes.len() as u64;
        if range.start < cached.start || range.end > cached.end {
            let end = range.end.max(range.start.saturating_add(WINDOW_BYTES as u64)).min(self.end);
            let length = usize::try_from(end - range.start).map_err(io::Error::other)?;
            let mut bytes = std::mem::take(&mut self.bytes);
            bytes.resize(length, 0);
            self.file.read(range.start, &mut bytes)?;
            self.start = range.start;
            self.bytes = bytes;
        }
        let within = |at: u64| usize::try_from(at - self.start).unwrap_or(usize::MAX);
        Ok(self.bytes.get(within(range.start)..within(range.end)))
    }

    /// Returns the first frame that begins in `range` and has one of these heights.
    pub(super) fn find_frame(
        &mut self,
        range: Range<u64>,
        heights: &RangeInclusive<u64>,
    ) -> io::Result<Option<RecordFrame>> {
        let hasher = self.file.hasher;
        let mut at = range.start.next_multiple_of(FRAME_ALIGNMENT);
        while at < range.end {
            let Some(bytes) = self.get(at..at + FRAME_BYTES as u64)? else { return Ok(None) };
            if let Some(frame) = RecordFrame::parse(&hasher, at, bytes, heights) {
                return Ok(Some(frame));
            }
            at += FRAME_ALIGNMENT;
        }
        Ok(None)
    }

    /// Returns the corrected frame at a position if exactly one of its bytes is damaged.
    pub(super) fn restore_frame(&mut self, at: u64, height: u64) -> io::Result<Option<RecordFrame>> {
        let hasher = self.file.hasher;
        let bytes = self.get(at..at + FRAME_BYTES as u64)?;
        Ok(bytes.and_then(|bytes| RecordFrame::restore_frame(&hasher, at, bytes, height)))
    }
}

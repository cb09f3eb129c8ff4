//! The range of the ids in each *span* of consecutive blocks, and the file in which these outlive a start.
//!
//! Ids begin with their time, so the ids of neighbouring blocks lie close together. A search for an id skips the spans
//! whose range cannot contain it. Within a span, `block_ids.rs` picks out the blocks to read.
//!
//! The file has a record for each span, in their order. Each checksum also covers the records before it, and each record
//! has the hash of its last block. So the file fits a chain if its last record does. It can be deleted at any time.

mod block_ids;

use std::fs;
use std::io::{self, Seek as _, SeekFrom, Write as _};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use xxhash_rust::xxh3::xxh3_64_with_seed;

use self::block_ids::BlockIds;
use crate::ledger::Block;
use crate::platform::permissions::private_file_options;
use crate::types::{Hash, Height, TransferId};

/// Number of blocks in a span.
const SPAN_BLOCKS: u64 = 256;

/// The version of the file. It seeds the first checksum, so a file of another version is made again.
const FORMAT: u64 = 1;

const CONTENT_BYTES: usize = 8 + 2 * 16 + 32;
const RECORD_BYTES: usize = CONTENT_BYTES + 8;

/// The ids in the first blocks of a span.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IdSpan {
    /// The last block whose ids are known, or else the block before the span.
    pub(crate) known: Height,
    /// The hash of the last known block.
    pub(crate) tip: Hash,
    /// The smallest and the largest id other than 0. Without any, `least` is above `most`.
    least: TransferId,
    most: TransferId,
}

/// Returns the number of the span with a block.
pub(crate) fn span_of(height: Height) -> usize {
    usize::try_from(height.0.saturating_sub(1) / SPAN_BLOCKS).expect("the spans of a chain fit into memory")
}

/// Returns the last block of a span.
pub(crate) fn last_of(number: usize) -> Height {
    Height((number as u64 + 1) * SPAN_BLOCKS)
}

impl IdSpan {
    fn unknown(number: usize) -> Self {
        Self { known: Height(number as u64 * SPAN_BLOCKS), tip: Hash::ZERO, least: u128::MAX.into(), most: 0.into() }
    }

    fn encode(&self) -> Vec<u8> {
        [&self.known.0.to_le_bytes()[..], &self.least.to_bytes(), &self.most.to_bytes(), self.tip.as_bytes()].concat()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (known, bytes) = bytes.split_first_chunk()?;
        let (least, bytes) = bytes.split_first_chunk()?;
        let (most, tip) = bytes.split_first_chunk()?;
        Some(Self {
            known: Height(u64::from_le_bytes(*known)),
            tip: Hash::from_bytes(tip.try_into().ok()?),
            least: u128::from_be_bytes(*least).into(),
            most: u128::from_be_bytes(*most).into(),
        })
    }
}

/// A summary of the ids in a chain.
#[derive(Default)]
pub(crate) struct IdRanges {
    /// The spans, by their numbers.
    spans: Vec<IdSpan>,
    pub(crate) blocks: BlockIds,
}

impl IdRanges {
    pub(crate) fn span(&self, number: usize) -> IdSpan {
        self.spans.get(number).copied().unwrap_or(IdSpan::unknown(number))
    }

    fn span_mut(&mut self, number: usize) -> &mut IdSpan {
        self.spans.extend((self.spans.len()..=number).map(IdSpan::unknown));
        &mut self.spans[number]
    }

    /// Adds the ids of a block. They count for its span only if it is the next block there.
    pub(crate) fn learn(&mut self, block: &Block) {
        self.blocks.learn(block);

        let span = self.span_mut(span_of(block.height()));
        if block.height() != span.known.next() {
            return;
        }
        span.known = block.height();
        span.tip = block.hash();
        if let Some((least, most)) = block.id_range() {
            span.least = span.least.min(least);
            span.most = span.most.max(most);
        }
    }

    /// Takes the first spans of the chain from the file, where these know more.
    pub(crate) fn adopt(&mut self, stored: &[IdSpan]) {
        for (number, stored) in stored.iter().enumerate() {
            let span = self.span_mut(number);
            if stored.known > span.known {
                *span = *stored;
            }
        }
    }

    /// Returns the first block of a span that may contain this id.
    pub(crate) fn start_for(&self, number: usize, id: TransferId) -> Height {
        let span = self.span(number);
        let may_be_known = id == 0.into() || (span.least..=span.most).contains(&id);
        if may_be_known { IdSpan::unknown(number).known.next() } else { span.known.next() }
    }
}

/// The ranges of a node's chain. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct SharedIdRanges(Arc<Mutex<IdRanges>>);

impl SharedIdRanges {
    pub(crate) fn lock(&self) -> MutexGuard<'_, IdRanges> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The file with the spans. Its functions block.
pub(crate) struct IdRangesFile {
    path: PathBuf,
    /// The checksum of each valid record.
    checksums: Vec<u64>,
}

impl IdRangesFile {
    /// Reads the spans up to the first damaged record, without those that reach above the block at `height`.
    pub(crate) fn open(path: PathBuf, height: Height) -> (Self, Vec<IdSpan>) {
        let bytes = fs::read(&path).unwrap_or_default();
        let mut file = Self { path, checksums: Vec::new() };
        let mut spans = Vec::new();
        for (number, record) in bytes.as_chunks::<RECORD_BYTES>().0.iter().enumerate() {
            let (content, stored_checksum) = record.split_at(CONTENT_BYTES);
            let checksum = file.next_checksum(content);
            let is_intact = checksum.to_le_bytes() == stored_checksum;
            let fits = |span: &IdSpan| is_intact && span.known <= height && span_of(span.known) == number;
            let Some(span) = IdSpan::decode(content).filter(fits) else { break };
            file.checksums.push(checksum);
            spans.push(span);
        }
        (file, spans)
    }

    fn next_checksum(&self, content: &[u8]) -> u64 {
        xxh3_64_with_seed(content, self.checksums.last().copied().unwrap_or(FORMAT))
    }

    /// Replaces the records from the span `first` on. Nothing is synced, because lost records are computed again.
    pub(crate) fn write(&mut self, first: usize, spans: &[IdSpan]) -> io::Result<()> {
        self.checksums.truncate(first);
        let mut records = Vec::new();
        for content in spans.iter().map(IdSpan::encode) {
            let checksum = self.next_checksum(&content);
            self.checksums.push(checksum);
            records.extend(content.into_iter().chain(checksum.to_le_bytes()));
        }
        let mut file = private_file_options().write(true).create(true).truncate(false).open(&self.path)?;
        let start = file.seek(SeekFrom::Start((first * RECORD_BYTES) as u64))?;
        file.write_all(&records)?;
        file.set_len(start + records.len() as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::{Action, Operation, Run};
    use crate::types::Seq;

    pub(super) fn block(height: u64, ids: &[u128]) -> Block {
        let action = Action::Open { account: "A".parse().unwrap() };
        let operations = ids.iter().map(|id| Operation { id: (*id).into(), action }).collect();
        let run = Run { origin: "A".parse().unwrap(), first: Seq(1), operations };
        Block::new(Height(height), Hash::ZERO, Hash::ZERO, vec![run]).unwrap()
    }

    #[test]
    fn known_blocks_are_read_again_only_for_an_id_in_the_range_of_their_span() {
        let mut ranges = IdRanges::default();
        assert_eq!(ranges.start_for(1, 20.into()), Height(257));
        for block in [block(257, &[30, 0, 10]), block(258, &[0]), block(257, &[5]), block(260, &[40])] {
            ranges.learn(&block);
        }
        let starts = [0, 5, 9, 10, 30, 31, 40].map(|id| ranges.start_for(1, id.into()).0);
        assert_eq!(starts, [257, 259, 259, 257, 257, 259, 259]);
    }

    #[test]
    fn the_file_returns_the_spans_before_its_first_damage_and_none_above_the_chain() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("ids");
        let mut ranges = IdRanges::default();
        for height in 1..=300 {
            ranges.learn(&block(height, &[height.into()]));
        }
        let (mut file, _) = IdRangesFile::open(path.clone(), Height(0));
        file.write(0, &ranges.spans).unwrap();
        for height in 301..=600 {
            ranges.learn(&block(height, &[height.into()]));
        }
        file.write(1, &ranges.spans[1..]).unwrap();
        let read = |height| IdRangesFile::open(path.clone(), Height(height)).1;
        assert_eq!(read(600), ranges.spans);
        assert_eq!(read(599), ranges.spans[..2]);
        let whole = fs::read(&path).unwrap();
        for offset in 0..whole.len() {
            let mut bytes = whole.clone();
            bytes[offset] ^= 1;
            fs::write(&path, bytes).unwrap();
            assert_eq!(read(600), ranges.spans[..offset / RECORD_BYTES]);
        }
    }
}

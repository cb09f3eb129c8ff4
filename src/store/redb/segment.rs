//! Records of the write-ahead log that are not in the database yet. They are kept in memory, and merged with the
//! database for readers. *Folding* moves them into the database, one half of the log at a time.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_bytes::{ByteBuf, Bytes};

use super::super::check::CheckedStore;
use super::super::record::HEADER_BYTES;
use super::super::{Append, StoreError, Stream, Write, field};
use super::blocks::SettledBlocks;
use super::database::Snapshot;
use super::mark::MARK_BYTES;
use crate::types::codec::{self, DecodeError};

/// A record of the write-ahead log: the changes of one write, which has passed all checks.
///
/// `voted` lists the blocks that this node has voted for in the same half of the log. Their bytes are already there, at
/// the end of the vote, and are not written again.
#[derive(Serialize)]
struct WalRecord<'a> {
    /// For each record: the number of its stream, its id, and its bytes.
    appends: Vec<(u8, u64, &'a Bytes)>,
    /// For each trimmed stream: its number, and the first id that stays.
    trims: Vec<(u8, u64)>,
    fields: Vec<(&'a str, Option<&'a Bytes>)>,
    /// For each block: its height, the header of its record, and its length.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    voted: Vec<(u64, &'a Bytes, usize)>,
}

/// A [`WalRecord`] that was read from the log.
#[derive(Deserialize)]
struct StoredWalRecord {
    appends: Vec<(u8, u64, ByteBuf)>,
    trims: Vec<(u8, u64)>,
    fields: Vec<(String, Option<ByteBuf>)>,
    #[serde(default)]
    voted: Vec<(u64, ByteBuf, usize)>,
}

const fn stream_number(stream: Stream) -> u8 {
    match stream {
        Stream::Chain => 0,
        Stream::Log => 1,
        Stream::Refused => 2,
        Stream::State => 3,
    }
}

fn stream_by_number(number: u8) -> Result<Stream, String> {
    let stream = Stream::ALL.into_iter().find(|stream| stream_number(*stream) == number);
    stream.ok_or_else(|| format!("no stream has the number {number}"))
}

/// The combined changes of consecutive writes.
#[derive(Clone, Debug, Default)]
pub(super) struct Segment {
    /// The number of the last record.
    pub(super) last: u64,
    pub(super) appends: BTreeMap<(Stream, u64), Vec<u8>>,
    /// For each stream, the first id that is not trimmed.
    pub(super) trims: BTreeMap<Stream, u64>,
    pub(super) fields: BTreeMap<String, Option<Vec<u8>>>,
}

impl Segment {
    pub(super) fn is_empty(&self) -> bool {
        self.fields.is_empty() && self.appends.is_empty() && self.trims.is_empty()
    }

    /// Encodes the next write after this segment. Leaves room for its header (the mark) at the start of `record`.
    pub(super) fn encode(&self, write: &Write, record: &mut Vec<u8>) {
        let vote = self.vote();
        let is_voted = |append: &&Append| {
            let block = append.bytes.get(HEADER_BYTES..).filter(|block| !block.is_empty());
            append.stream == Stream::Chain && block.is_some_and(|block| vote.ends_with(block))
        };
        let (voted, appends): (Vec<_>, Vec<_>) = write.appends.iter().partition(is_voted);
        let appends = appends.iter().map(|append| (stream_number(append.stream), append.id, Bytes::new(&append.bytes)));
        let voted = voted.iter().map(|Append { id, bytes, .. }| {
            let (header, block) = bytes.split_at(HEADER_BYTES);
            (*id, Bytes::new(header), block.len())
        });
        let change = WalRecord {
            appends: appends.collect(),
            trims: write.trims.iter().map(|(stream, first_kept)| (stream_number(*stream), *first_kept)).collect(),
            fields: write
                .fields
                .iter()
                .map(|(name, value)| (name.as_str(), value.as_deref().map(Bytes::new)))
                .collect(),
            voted: voted.collect(),
        };
        record.clear();
        record.resize(MARK_BYTES, 0);
        codec::encode_into(record, &change);
    }

    /// Returns the record of the last vote, or nothing if this segment has none.
    fn vote(&self) -> &[u8] {
        self.fields.get(field::SLOT).and_then(Option::as_deref).unwrap_or_default()
    }

    /// Adds the write of record `number`.
    pub(super) fn add(&mut self, number: u64, write: &Write) {
        self.last = number;
        for Append { stream, id, bytes, .. } in &write.appends {
            self.appends.insert((*stream, *id), bytes.clone());
        }
        for (stream, first_kept) in &write.trims {
            self.trim(*stream, *first_kept);
        }
        self.fields.extend(write.fields.iter().map(|(name, value)| (name.clone(), value.clone())));
    }

    /// Adds record `number`, which was read from the log.
    pub(super) fn add_record(&mut self, number: u64, bytes: &[u8]) -> Result<(), String> {
        let change: StoredWalRecord = codec::decode(bytes).map_err(|error: DecodeError| error.to_string())?;
        self.last = number;
        for (stream, id, bytes) in change.appends {
            self.appends.insert((stream_by_number(stream)?, id), bytes.into_vec());
        }
        for (id, header, length) in change.voted {
            let vote = self.vote();
            let begins = vote.len().checked_sub(length).ok_or_else(|| format!("no vote contains block {id}"))?;
            self.appends.insert((Stream::Chain, id), [&header, &vote[begins..]].concat());
        }
        for (stream, first_kept) in change.trims {
            self.trim(stream_by_number(stream)?, first_kept);
        }
        self.fields.extend(change.fields.into_iter().map(|(name, value)| (name, value.map(ByteBuf::into_vec))));
        Ok(())
    }

    fn trim(&mut self, stream: Stream, first_kept: u64) {
        let trimmed: Vec<_> = self.appends.range((stream, 0)..(stream, first_kept)).map(|(key, _)| *key).collect();
        for key in &trimmed {
            self.appends.remove(key);
        }
        let trim = self.trims.entry(stream).or_default();
        *trim = first_kept.max(*trim);
    }

    /// Returns the records of a stream with ids in `from..=to`, in order.
    pub(super) fn records(&self, stream: Stream, from: u64, to: u64) -> impl DoubleEndedIterator<Item = (u64, &[u8])> {
        // `range` panics if its beginning is above its end.
        let ids = (from <= to).then(|| self.appends.range((stream, from)..=(stream, to)));
        ids.into_iter().flatten().map(|((_, id), bytes)| (*id, bytes.as_slice()))
    }
}

/// The segments that are not folded yet, oldest first.
#[derive(Clone, Copy)]
pub(super) struct UnfoldedSegments<'a>(pub(super) [Option<&'a Segment>; 2]);

impl<'a> UnfoldedSegments<'a> {
    pub(super) fn segments(self) -> impl DoubleEndedIterator<Item = &'a Segment> {
        self.0.into_iter().flatten()
    }

    /// Returns the first id of a stream that is not trimmed.
    pub(super) fn first_kept(self, stream: Stream) -> u64 {
        self.segments().filter_map(|segment| segment.trims.get(&stream).copied()).max().unwrap_or_default()
    }
}

/// The complete content of a store: database, blocks file and log.
pub(super) struct MergedView<'a> {
    pub(super) unfolded: UnfoldedSegments<'a>,
    pub(super) blocks: Option<&'a SettledBlocks>,
    pub(super) database: &'a Snapshot<'a>,
    /// False if the database has only the genesis, which a search for blocks would load in vain.
    pub(super) has_blocks_in_database: bool,
}

impl MergedView<'_> {
    /// Returns the records of a stream with ids in `from..=to`, in order, and stops after the one that exceeds
    /// `bytes_max`.
    pub(super) fn read(
        &self,
        stream: Stream,
        from: u64,
        to: u64,
        bytes_max: usize,
    ) -> Result<Vec<(u64, Vec<u8>)>, StoreError> {
        let mut found = Vec::<(u64, Vec<u8>)>::new();
        let mut total = 0;
        let mut take = |id, bytes: &[u8]| {
            // While a segment is being folded, its records can be in the database and in the log.
            if found.last().is_none_or(|(last, _)| id > *last) {
                total += bytes.len();
                found.push((id, bytes.to_vec()));
            }
            total <= bytes_max
        };
        let from = from.max(self.unfolded.first_kept(stream));
        if self.read_folded(stream, from, to, &mut take)? {
            let mut unfolded = self.unfolded.segments().flat_map(|segment| segment.records(stream, from, to));
            unfolded.all(|(id, bytes)| take(id, bytes));
        }
        Ok(found)
    }

    /// Calls `each` for the folded records, in order, until it returns false. Returns its last result.
    fn read_folded(
        &self,
        stream: Stream,
        from: u64,
        to: u64,
        each: &mut dyn FnMut(u64, &[u8]) -> bool,
    ) -> Result<bool, StoreError> {
        let in_database = |from, to, each: &mut dyn FnMut(u64, &[u8]) -> bool| {
            let mut more = true;
            let records = self.database.records(stream, from, to, |id, bytes| {
                more = each(id, bytes);
                more
            });
            records.map(|()| more)
        };
        let (Stream::Chain, Some(blocks)) = (stream, self.blocks) else { return in_database(from, to, each) };
        let settled = self.database.blocks_file_end()?;
        // The database contains the genesis, and perhaps blocks from an older program.
        Ok(in_database(from, 0, each)?
            && blocks.read(&settled, from, to, &mut *each)?
            && (!self.has_blocks_in_database || in_database(from.max(settled.height + 1), to, each)?))
    }

    fn last_folded_id(&self, stream: Stream) -> Result<Option<u64>, StoreError> {
        if stream == Stream::Chain
            && !self.has_blocks_in_database
            && let height @ 1.. = self.database.blocks_file_end()?.height
        {
            return Ok(Some(height));
        }
        self.database.last_id(stream)
    }
}

impl CheckedStore for MergedView<'_> {
    fn field(&self, name: &str) -> Result<Option<Vec<u8>>, StoreError> {
        match self.unfolded.segments().rev().find_map(|segment| segment.fields.get(name)) {
            Some(value) => Ok(value.clone()),
            None => self.database.field(name),
        }
    }

    fn record(&self, stream: Stream, id: u64) -> Result<Option<Vec<u8>>, StoreError> {
        if id < self.unfolded.first_kept(stream) {
            return Ok(None);
        }
        match self.unfolded.segments().find_map(|segment| segment.appends.get(&(stream, id))) {
            Some(bytes) => Ok(Some(bytes.clone())),
            None if stream == Stream::Chain => Ok(self.read(stream, id, id, 0)?.pop().map(|(_, bytes)| bytes)),
            None => self.database.record(stream, id),
        }
    }

    fn first_id(&self, stream: Stream) -> Result<Option<u64>, StoreError> {
        let from = self.unfolded.first_kept(stream);
        let unfolded = self.unfolded.segments().find_map(|segment| segment.records(stream, from, u64::MAX).next());
        let folded = self.database.first_id(stream, from)?;
        Ok(folded.or(unfolded.map(|(id, _)| id)))
    }

    fn last_id(&self, stream: Stream) -> Result<Option<u64>, StoreError> {
        let from = self.unfolded.first_kept(stream);
        match self.unfolded.segments().rev().find_map(|segment| segment.records(stream, from, u64::MAX).next_back()) {
            Some((id, _)) => Ok(Some(id)),
            None => Ok(self.last_folded_id(stream)?.filter(|id| *id >= from)),
        }
    }
}

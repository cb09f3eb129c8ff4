//! Changes of the database in one transaction.
//!
//! The database has *fields* (values by name), *streams* (records by number, such as the chain), and the state of the
//! write-ahead log. Blocks after the genesis belong in a separate *blocks file*, whose committed end is stored here.
//! Older programs kept all blocks in the database. Those move to the file in portions, the oldest first.

use std::collections::BTreeMap;

use ::redb::{ReadableTable as _, StorageError, Table, TableError, WriteTransaction};

use super::blocks_file::BlocksFile;
use super::database::{FIELDS, WAL, failed, table};
use super::segment::Segment;
use crate::store::record::{self, BlocksFileEnd, Kind, WalState};
use crate::store::{StoreError, Stream};

/// The open tables of one write transaction.
pub(super) struct Tables<'a> {
    /// Name of the database in error messages.
    name: &'a str,
    fields: Table<'a, &'static str, &'static [u8]>,
    /// The [`WalState`] and the [`BlocksFileEnd`].
    wal: Table<'a, &'static str, &'static [u8]>,
    streams: BTreeMap<Stream, Table<'a, u64, &'static [u8]>>,
}

impl<'a> Tables<'a> {
    pub(super) fn open(name: &'a str, transaction: &'a WriteTransaction) -> Result<Self, StoreError> {
        let failed = |error: TableError| failed(name, error.into(), StoreError::NotWritten);
        let fields = transaction.open_table(FIELDS).map_err(failed)?;
        let wal = transaction.open_table(WAL).map_err(failed)?;
        let mut streams = BTreeMap::new();
        for stream in Stream::ALL {
            streams.insert(stream, transaction.open_table(table(stream)).map_err(failed)?);
        }
        Ok(Self { name, fields, wal, streams })
    }

    fn failed(&self) -> impl Fn(StorageError) -> StoreError + use<'a> {
        let name = self.name;
        move |error| failed(name, error.into(), StoreError::NotWritten)
    }

    fn stream(&mut self, stream: Stream) -> &mut Table<'a, u64, &'static [u8]> {
        self.streams.get_mut(&stream).expect("open() opened all of them")
    }

    pub(super) fn set_wal_state(&mut self, state: &WalState) -> Result<(), StoreError> {
        let has_blocks_file = self.wal.get(BlocksFileEnd::KEY).map_err(self.failed())?.is_some();
        self.wal.insert(WalState::KEY, state.encode(has_blocks_file).as_slice()).map(drop).map_err(self.failed())
    }

    fn blocks_file_end(&self) -> Result<BlocksFileEnd, StoreError> {
        let bytes = self.wal.get(BlocksFileEnd::KEY).map_err(self.failed())?;
        bytes.map_or(Ok(BlocksFileEnd::default()), |bytes| {
            record::decode(BlocksFileEnd::KEY, Kind::WalState, bytes.value())
        })
    }

    /// Stores the length of the blocks file. Call `set_wal_state` afterwards: its format tells older programs that this
    /// file exists.
    fn set_blocks_file_end(&mut self, file_end: &BlocksFileEnd) -> Result<(), StoreError> {
        let bytes = record::encode(BlocksFileEnd::KEY, Kind::WalState, file_end);
        self.wal.insert(BlocksFileEnd::KEY, bytes.as_slice()).map(drop).map_err(self.failed())
    }

    pub(super) fn set_field(&mut self, name: &str, value: Option<&[u8]>) -> Result<(), StoreError> {
        let failed = self.failed();
        match value {
            Some(bytes) => self.fields.insert(name, bytes).map(drop).map_err(failed),
            None => self.fields.remove(name).map(drop).map_err(failed),
        }
    }

    pub(super) fn append(&mut self, stream: Stream, id: u64, bytes: &[u8]) -> Result<(), StoreError> {
        let failed = self.failed();
        self.stream(stream).insert(id, bytes).map(drop).map_err(failed)
    }

    fn trim(&mut self, stream: Stream, first_kept: u64) -> Result<(), StoreError> {
        let failed = self.failed();
        self.stream(stream).retain_in(..first_kept, |_, _| false).map_err(failed)
    }

    /// Applies a segment: the changes of consecutive writes. Its blocks go to the blocks file, if there is one.
    pub(super) fn fold(&mut self, segment: &Segment, blocks: Option<&BlocksFile>) -> Result<(), StoreError> {
        segment.trims.iter().try_for_each(|(stream, first_kept)| self.trim(*stream, *first_kept))?;
        let file_end = match blocks {
            Some(file) => self.append_to_blocks_file(segment, file)?,
            None => self.blocks_file_end()?,
        };
        for ((stream, id), bytes) in &segment.appends {
            // The id of a block is its height. The genesis, block 0, stays in the database.
            let is_in_blocks_file = *stream == Stream::Chain && *id != 0 && *id <= file_end.height;
            if !is_in_blocks_file {
                self.append(*stream, *id, bytes)?;
            }
        }
        segment.fields.iter().try_for_each(|(name, value)| self.set_field(name, value.as_deref()))
    }

    /// Appends the blocks of a segment to the file, if they come next. Returns the end of the file afterwards.
    fn append_to_blocks_file(&mut self, segment: &Segment, file: &BlocksFile) -> Result<BlocksFileEnd, StoreError> {
        let file_end = self.blocks_file_end()?;
        if self.last_block()? > file_end.height {
            // The file must have no gap. New blocks go to the database until those of an older program have moved.
            return Ok(file_end);
        }
        let new_end = file.append(file_end, segment.records(Stream::Chain, file_end.height + 1, u64::MAX))?;
        if new_end != file_end {
            self.set_blocks_file_end(&new_end)?;
        }
        Ok(new_end)
    }

    /// Returns the height of the last block in the database.
    fn last_block(&mut self) -> Result<u64, StoreError> {
        let failed = self.failed();
        let last = self.stream(Stream::Chain).last().map_err(failed)?;
        Ok(last.map_or(0, |(id, _)| id.value()))
    }

    /// Stores the new end of the blocks file, and removes the blocks up to there from the database.
    ///
    /// Returns true if the move should go on: the file has grown, and the database has further blocks.
    pub(super) fn remove_moved_blocks(&mut self, new_end: &BlocksFileEnd) -> Result<bool, StoreError> {
        if *new_end == self.blocks_file_end()? {
            return Ok(false);
        }
        self.set_blocks_file_end(new_end)?;
        let failed = self.failed();
        self.stream(Stream::Chain).retain_in(1..=new_end.height, |_, _| false).map_err(failed)?;
        Ok(self.last_block()? > new_end.height)
    }
}

//! Changes of the database in one transaction.

use std::collections::BTreeMap;

use ::redb::{ReadableTable as _, StorageError, Table, TableError, WriteTransaction};

use super::blocks_file::BlocksFile;
use super::database::{FIELDS, WAL, failed, table};
use super::segment::Segment;
use crate::store::record::{self, BlocksFileEnd, Kind, WalState};
use crate::store::{StoreError, Stream};

/// The open tables of one write transaction.
pub(super) struct Tables<'a> {
    name: &'a str,
    fields: Table<'a, &'static str, &'static [u8]>,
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
    fn set_blocks_file_end(&mut self, settled: &BlocksFileEnd) -> Result<(), StoreError> {
        let bytes = record::encode(BlocksFileEnd::KEY, Kind::WalState, settled);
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
        self.stream(stream).retain_in::<u64, _>(..first_kept, |_, _| false).map_err(failed)
    }

    /// Applies a segment: the changes of consecutive writes. Its blocks go to the blocks file, if there is one.
    pub(super) fn fold(&mut self, segment: &Segment, blocks: Option<&BlocksFile>) -> Result<(), StoreError> {
        segment.trims.iter().try_for_each(|(stream, first_kept)| self.trim(*stream, *first_kept))?;
        let settled = match blocks {
            Some(file) => self.append_to_blocks_file(segment, file)?,
            None => self.blocks_file_end()?,
        };
        for ((stream, id), bytes) in &segment.appends {
            // The genesis stays in the database.
            if *stream != Stream::Chain || *id == 0 || *id > settled.height {
                self.append(*stream, *id, bytes)?;
            }
        }
        segment.fields.iter().try_for_each(|(name, value)| self.set_field(name, value.as_deref()))
    }

    fn append_to_blocks_file(&mut self, segment: &Segment, file: &BlocksFile) -> Result<BlocksFileEnd, StoreError> {
        let settled = self.blocks_file_end()?;
        if self.last_block()? > settled.height {
            // Blocks from an older program have to move first.
            return Ok(settled);
        }
        let appended = file.append(settled, segment.records(Stream::Chain, settled.height + 1, u64::MAX))?;
        if appended != settled {
            self.set_blocks_file_end(&appended)?;
        }
        Ok(appended)
    }

    /// Returns the height of the last block in the database.
    fn last_block(&mut self) -> Result<u64, StoreError> {
        let failed = self.failed();
        let last = self.stream(Stream::Chain).last().map_err(failed)?;
        Ok(last.map_or(0, |(id, _)| id.value()))
    }

    /// Removes the blocks that were moved to the blocks file. Returns true if others are left.
    pub(super) fn remove_moved_blocks(&mut self, appended: &BlocksFileEnd) -> Result<bool, StoreError> {
        if *appended == self.blocks_file_end()? {
            return Ok(false);
        }
        self.set_blocks_file_end(appended)?;
        let failed = self.failed();
        self.stream(Stream::Chain).retain_in::<u64, _>(1..=appended.height, |_, _| false).map_err(failed)?;
        Ok(self.last_block()? > appended.height)
    }
}

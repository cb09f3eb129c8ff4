//! The write-ahead log of an embedded store. It has one record for each write.
//!
//! The file has a fixed size and is overwritten in turn, so a write only needs one sync of existing pages. The first
//! page contains the [`WalHeader`]. Then follow two halves. Records fill whole pages, and are written from the
//! beginning of a half. While one half is filled, the records of the other one are *folded*: moved into the database.
//!
//! Records have consecutive numbers for ever. All records that are not in the database must be in the log, up to the
//! highest number that appears in the file. If one is missing, the log is damaged.
//!
//! A *seal* follows each synced record, and proves that the record was complete. The next record overwrites it. The
//! seal is synced with that record, or by [`Wal::sync_seal`] in a quiet moment. So even damage to the last record is
//! detected, unless the power fails first: a damaged record without a seal counts as an incomplete write.
//!
//! Records and seals begin with a [`RecordMark`].

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};

use ::redb::{BackendError, StorageBackend};

use super::super::record::WalHeader;
use super::mark::{KeyedHasher, MARK_BYTES, RecordMark};
use crate::types::Hash;

/// Unit of writing in bytes. A synced page is not overwritten before its record is in the database.
pub(super) const PAGE: usize = 4096;

/// Number of pages in each half of a log: 16 MiB.
pub(super) const HALF_PAGES: u64 = 4096;

/// Number of pages that are read at once.
const CHUNK_PAGES: u64 = 256;

/// Location of a write-ahead log, or of another file of the store.
pub trait WalPlace: Send {
    /// Opens the file. Returns `None` if there is none.
    ///
    /// # Errors
    /// Errors of the system.
    fn open(&self) -> io::Result<Option<Box<dyn StorageBackend>>>;

    /// Creates an empty file that survives a power failure.
    ///
    /// # Errors
    /// Errors of the system.
    fn create(&self) -> io::Result<Box<dyn StorageBackend>>;

    /// Deletes the file, unless another file has replaced it.
    ///
    /// # Errors
    /// Errors of the system.
    fn remove(&self) -> io::Result<()>;

    /// Returns true if the file that was opened or created last still exists under its name.
    fn is_in_place(&self) -> bool {
        true
    }

    /// Returns the location of the blocks file. If there is none, blocks stay in the database.
    fn blocks(&self) -> Option<Box<dyn WalPlace>> {
        None
    }
}

/// Errors when a log is opened.
#[derive(Debug)]
pub(super) enum WalError {
    /// An error of the system.
    Io(io::Error),
    /// The file does not contain what was written.
    Damaged(String),
}

impl From<io::Error> for WalError {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

impl From<BackendError> for WalError {
    fn from(error: BackendError) -> Self {
        Self::Io(error.into())
    }
}

/// Errors when a record is appended.
#[derive(Debug)]
pub(super) enum AppendError {
    /// The record is not in the log.
    NotWritten(io::Error),
    /// The record may be in the log.
    Unknown(io::Error),
}

/// Returns the number of pages that a record needs.
fn pages(record: &[u8]) -> u64 {
    record.len().div_ceil(PAGE) as u64
}

/// A log that is being written.
#[derive(Debug)]
pub(super) struct Wal {
    file: Box<dyn StorageBackend>,
    header: WalHeader,
    hasher: KeyedHasher,
    /// The half that is being written, 0 or 1.
    half: u64,
    /// The page of this half at which the next record begins.
    next_page: u64,
    /// True if the last seal is not synced.
    has_unsynced_seal: bool,
}

impl Wal {
    /// Creates a log in `file` and syncs it. The caller must sync the directory.
    pub(super) fn create(file: Box<dyn StorageBackend>, header: WalHeader) -> io::Result<Self> {
        let record = header.encode();
        let mut page = Vec::with_capacity(PAGE);
        page.extend_from_slice(&(record.len() as u64).to_le_bytes());
        page.extend_from_slice(&record);
        page.resize(PAGE, 0);
        let pages = 1 + 2 * header.half_pages;
        file.set_len(PAGE as u64 * pages)?;
        // Write each page now, because the first write to a page makes the system allocate it, which is slow. Write
        // them one by one: the system may keep a large write as one unit in its cache, and treat all of it as changed
        // whenever a part changes.
        for number in 1..pages {
            file.write(number * PAGE as u64, &[0; PAGE])?;
        }
        file.write(0, &page)?;
        file.sync_data()?;
        let hasher = KeyedHasher::Highway(header.store);
        Ok(Self { file, header, hasher, half: 0, next_page: 0, has_unsynced_seal: false })
    }

    /// Opens the log in `file`. Returns it with all records from number `from` on, without gaps.
    ///
    /// The log is then written from its beginning, so these records must be folded first.
    pub(super) fn open(
        file: Box<dyn StorageBackend>,
        store: Hash,
        from: u64,
    ) -> Result<(Self, Vec<Vec<u8>>), WalError> {
        let (hasher, header) = read_header(&*file)?;
        if header.store != store {
            return Err(WalError::Damaged("it is the log of another store. Put the correct file back".to_owned()));
        }
        let wal = Self { file, header, hasher, half: 0, next_page: 0, has_unsynced_seal: false };
        let (mut records, last) = wal.scan(from)?;
        let mut found = Vec::new();
        for number in from..=last {
            let Some(content) = records.remove(&number) else {
                return Err(WalError::Damaged(format!(
                    "write {number} is missing or damaged, although the later write {last} was begun"
                )));
            };
            found.push(content);
        }
        Ok((wal, found))
    }

    /// Returns all complete records from number `from` on, and the highest number that appears in a record or seal.
    fn scan(&self, from: u64) -> io::Result<(BTreeMap<u64, Vec<u8>>, u64)> {
        let end = 1 + 2 * self.header.half_pages;
        let mut records = BTreeMap::new();
        let mut last = from.saturating_sub(1);
        let mut chunk = Vec::new();
        for first in (1..end).step_by(usize::try_from(CHUNK_PAGES).unwrap_or(1)) {
            let count = CHUNK_PAGES.min(end - first);
            chunk.resize(usize::try_from(count).unwrap_or(0) * PAGE, 0);
            self.file.read(first * PAGE as u64, &mut chunk)?;

            for (page, bytes) in (first..).zip(chunk.chunks(PAGE)) {
                let Some(mark) = RecordMark::parse(bytes).filter(|mark| mark.number >= from) else { continue };
                // A mark without a length is a seal.
                match mark.length() {
                    None if mark.matches_content(&self.hasher, None) => last = last.max(mark.number),
                    None => {}
                    Some(length) => {
                        let content = self.content(page, length)?;
                        if let Some(content) =
                            content.filter(|content| mark.matches_content(&self.hasher, Some(content)))
                        {
                            last = last.max(mark.number);
                            records.insert(mark.number, content);
                        }
                    }
                }
            }
        }
        Ok((records, last))
    }

    /// Returns the content of the record that begins on a page, or `None` if its length exceeds the half.
    fn content(&self, page: u64, length: u64) -> io::Result<Option<Vec<u8>>> {
        let halves_up_to_page = if page <= self.header.half_pages { 1 } else { 2 };
        let half_end = 1 + halves_up_to_page * self.header.half_pages;
        let start = page * PAGE as u64 + MARK_BYTES as u64;
        let fits = length <= half_end * PAGE as u64 - start;
        if !fits {
            return Ok(None);
        }
        let Ok(length) = usize::try_from(length) else { return Ok(None) };

        let mut content = vec![0; length];
        self.file.read(start, &mut content)?;
        Ok(Some(content))
    }

    /// Returns true if a record and its seal fit in an empty half.
    pub(super) fn can_hold(&self, record: &[u8]) -> bool {
        pages(record) < self.header.half_pages
    }

    /// Returns true if a record and its seal fit in the rest of this half.
    pub(super) fn has_room(&self, record: &[u8]) -> bool {
        self.next_page + pages(record) < self.header.half_pages
    }

    /// Returns true if more than a third of this half is written.
    pub(super) fn is_third_full(&self) -> bool {
        self.next_page > self.header.half_pages / 3
    }

    /// Returns true if the file has its original length.
    pub(super) fn has_full_length(&self) -> bool {
        let length = PAGE as u64 * (1 + 2 * self.header.half_pages);
        self.file.len().is_ok_and(|found| found == length)
    }

    /// Returns true if the log has an old format, which is only read.
    pub(super) fn has_old_format(&self) -> bool {
        matches!(self.hasher, KeyedHasher::Blake3(_))
    }

    /// Continues in the other half. All records of that half must be in the database.
    pub(super) fn switch(&mut self) {
        self.half = 1 - self.half;
        self.next_page = 0;
    }

    /// Appends record `number` and syncs it. `record` contains the room for the mark, and the content.
    ///
    /// After an error, append the record again under the same number. It gets the same position.
    pub(super) fn append(&mut self, number: u64, record: &mut Vec<u8>) -> Result<(), AppendError> {
        let (mark, content) = record.split_at_mut(MARK_BYTES);
        mark.copy_from_slice(&RecordMark::of(&self.hasher, number, Some(content)).bytes());
        record.resize(record.len().next_multiple_of(PAGE), 0);
        let first = 1 + self.half * self.header.half_pages + self.next_page;
        let pages = pages(record);
        self.file.write(first * PAGE as u64, record).map_err(io::Error::from).map_err(|error| match error.kind() {
            // The record is incomplete in these cases.
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => AppendError::NotWritten(error),
            _ => AppendError::Unknown(error),
        })?;
        self.file.sync_data().map_err(|error| AppendError::Unknown(error.into()))?;
        self.next_page += pages;
        let seal = RecordMark::of(&self.hasher, number, None).bytes();
        // An error is no problem: the seal only helps to detect later damage.
        self.has_unsynced_seal = self.file.write((first + pages) * PAGE as u64, &seal).is_ok();
        Ok(())
    }

    /// Syncs the seal of the last record, if necessary.
    pub(super) fn sync_seal(&mut self) {
        if std::mem::take(&mut self.has_unsynced_seal) {
            // If this fails, the next write also fails and reports it.
            let _ = self.file.sync_data();
        }
    }
}

/// Returns the store that the log in `file` belongs to, or `None` if the log was never completely created.
pub(super) fn owner(file: &dyn StorageBackend) -> io::Result<Option<Hash>> {
    match read_header(file) {
        Ok((_, header)) => Ok(Some(header.store)),
        Err(WalError::Damaged(_)) => Ok(None),
        Err(WalError::Io(error)) => Err(error),
    }
}

fn read_header(file: &dyn StorageBackend) -> Result<(KeyedHasher, WalHeader), WalError> {
    let damaged = |what: &str| WalError::Damaged(what.to_owned());
    let length = file.len()?;
    let mut page = vec![0; PAGE];
    if length < PAGE as u64 {
        return Err(damaged("its first page is missing"));
    }
    file.read(0, &mut page)?;
    let (record_bytes, rest) = page.split_first_chunk().expect("a page is longer than a number");
    let record = usize::try_from(u64::from_le_bytes(*record_bytes)).ok().and_then(|bytes| rest.get(..bytes));
    let record = record.ok_or_else(|| damaged("its first page is invalid"))?;
    let (format, header) = WalHeader::decode(record).map_err(|error| damaged(&format!("its first page: {error}")))?;
    let expected = header.half_pages.checked_mul(2).and_then(|pages| (pages + 1).checked_mul(PAGE as u64));
    if expected != Some(length) {
        return Err(damaged("its length does not match its first page"));
    }
    let hasher = if format == 1 { KeyedHasher::Blake3 } else { KeyedHasher::Highway };
    Ok((hasher(header.store), header))
}

//! The database of an embedded store.
//!
//! It has one table for each stream of numbered records, one for the named fields, and one for the state of the store's
//! other files: the write-ahead log and the blocks file.
//!
//! redb writes copy-on-write and syncs on commit, so each change is atomic. This module handles two of its properties:
//!
//! - After an IO error, an open database only returns errors. It is closed, and the next call opens it again.
//! - A damaged file can cause a panic. It is caught and returned as an error.

use std::cell::Cell;
use std::io::ErrorKind;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use ::redb::{
    Builder, CompactionError, CompactionMode, Database, DatabaseError, Durability, ReadOnlyTable, ReadTransaction,
    ReadableDatabase, ReadableTable, StorageError, TableDefinition, TableError,
};

use super::super::record::{self, BlocksFileEnd, Kind, WalState};
use super::super::{StoreError, Stream, VisitField};
use super::file::{LockedFile, WritePriority};
use super::tables::Tables;
use super::wal::{HALF_PAGES, PAGE};

pub(super) const FIELDS: TableDefinition<'static, &str, &[u8]> = TableDefinition::new("fields");

/// State of the other files: the [`WalState`], and [`BlocksFileEnd`] if there is a blocks file.
pub(super) const WAL: TableDefinition<'static, &str, &[u8]> = TableDefinition::new("wal");

/// Cache of the database. The default of redb would grow to a gigabyte for each node.
pub(super) const CACHE_BYTES: usize = 32 << 20;

// Half of the write-ahead log may be folded at once, and redb writes pages twice unless they fit into half of its cache.
const _: () = assert!(HALF_PAGES * PAGE as u64 <= CACHE_BYTES as u64 / 2);

pub(super) const fn table(stream: Stream) -> TableDefinition<'static, u64, &'static [u8]> {
    TableDefinition::new(stream.name())
}

thread_local! {
    static CONTAINED: Cell<bool> = const { Cell::new(false) };
}

/// Returns true while this thread runs code whose panics are caught. A panic hook that ends the process must ignore
/// them.
pub fn panics_are_contained() -> bool {
    CONTAINED.get()
}

/// Opens a database, for the first time or after a failure.
pub(super) type Opener = Box<dyn Fn(&Builder) -> Result<Database, DatabaseError> + Send>;

/// A database that is opened again after a failure.
pub(super) struct DatabaseHandle {
    name: Arc<str>,
    opener: Opener,
    cache_bytes: usize,
    /// True if the next opening verifies the whole file.
    verifies: bool,
    /// `None` after a failure, until the next call opens it again.
    database: Option<Arc<Database>>,
    /// The file of the database, if it is in a file.
    file: Option<LockedFile>,
    /// The priority of writes to the file.
    pub(super) priority: WritePriority,
}

/// An open database. Clones can be used by other threads.
#[derive(Clone)]
pub(super) struct OpenDatabase {
    name: Arc<str>,
    database: Arc<Database>,
}

impl DatabaseHandle {
    /// Opens a database with a cache of `cache_bytes`. `name` is used in error messages.
    pub(super) fn open(
        name: &str,
        opener: Opener,
        cache_bytes: usize,
        priority: WritePriority,
    ) -> Result<Self, StoreError> {
        let name = name.into();
        let mut handle = Self { name, opener, cache_bytes, verifies: true, database: None, file: None, priority };
        handle.database = Some(handle.open_database()?);
        Ok(handle)
    }

    /// Sets the function that opens the database after a failure.
    pub(super) fn reopen_with(&mut self, opener: Opener) {
        self.opener = opener;
    }

    /// Skips the verification when the database is opened again after an IO error. A failed commit leaves the pages of
    /// the last one untouched.
    pub(super) fn verified_once(mut self) -> Self {
        self.verifies = false;
        self
    }

    /// Sets the file of the database, so that [`missing`](Self::missing) can check it.
    pub(super) fn set_file(&mut self, file: LockedFile) {
        self.file = Some(file);
    }

    /// Returns an error message if the file was deleted, moved or replaced.
    pub(super) fn missing(&self) -> Option<String> {
        use ErrorKind::{NotADirectory, NotFound, StaleNetworkFileHandle};
        let error = self.file.as_ref()?.check_in_place().err()?;
        // Other errors do not mean that the file is gone.
        let is_gone = matches!(error.kind(), NotFound | NotADirectory | StaleNetworkFileHandle);
        is_gone.then(|| format!("{}: {error}", self.name))
    }

    fn open_database(&self) -> Result<Arc<Database>, StoreError> {
        let mut builder = Builder::new();
        // By default redb skips the check after a clean shutdown, but a store must verify its data.
        builder.set_cache_size(self.cache_bytes).set_check_integrity_on_open(self.verifies);
        let opened = catch_panic(|| (self.opener)(&builder)).map_err(|panic| corrupt(&self.name, panic))?;
        opened.map(Arc::new).map_err(|error| match error {
            DatabaseError::Storage(StorageError::Io(error)) if error.kind() == ErrorKind::InvalidData => {
                corrupt(&self.name, error.to_string())
            }
            DatabaseError::Storage(StorageError::Corrupted(_)) | DatabaseError::RepairAborted => {
                corrupt(&self.name, error.to_string())
            }
            error => StoreError::Open { path: self.name.to_string(), what: error.to_string() },
        })
    }

    /// Returns true if the next call has to reopen the database. Other threads must release their handles before that.
    pub(super) fn is_closed(&self) -> bool {
        self.database.is_none()
    }

    /// Closes the database after a failure.
    pub(super) fn close(&mut self) {
        let database = self.database.take();
        // Closing also writes, and may fail with the error that was already reported.
        let _ = catch_panic(|| drop(database));
    }

    /// Returns the open database. Opens it first if necessary, and converts a failure to do so with `to_error`.
    pub(super) fn handle(&mut self, to_error: fn(String) -> StoreError) -> Result<OpenDatabase, StoreError> {
        let database = match &self.database {
            Some(database) => database.clone(),
            None => self.open_database().map_err(|error| match error {
                // The database was open before, so this error may be transient.
                StoreError::Open { path, what } => to_error(format!("{path}: {what}")),
                error => error,
            })?,
        };
        self.database = Some(database.clone());
        Ok(OpenDatabase { name: self.name.clone(), database })
    }

    /// Removes free space from the file, unless another thread uses the database.
    pub(super) fn compact(&mut self) -> Result<(), StoreError> {
        let Some(database) = self.database.as_mut().and_then(Arc::get_mut) else { return Ok(()) };
        let compacted = catch_panic(|| database.compact(CompactionMode::Balanced));
        let error = match compacted {
            Ok(Ok(_)) => return Ok(()),
            Ok(Err(CompactionError::Storage(error))) => failed(&self.name, error.into(), StoreError::NotWritten),
            Ok(Err(error)) => StoreError::NotWritten(format!("{}: {error}", self.name)),
            Err(panic) => corrupt(&self.name, panic),
        };
        self.close();
        Err(error)
    }

    /// Runs `action` on the open database. Closes the database after an error, because redb may not recover.
    pub(super) fn run<T>(
        &mut self,
        to_error: fn(String) -> StoreError,
        action: impl FnOnce(&OpenDatabase) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let open = self.handle(to_error)?;
        let result = open.catch_panics(action);
        drop(open);
        let is_damaged = matches!(result, Err(StoreError::Corrupt { .. }));
        self.verifies |= is_damaged;
        if is_damaged || result.as_ref().is_err_and(StoreError::may_be_retried) {
            self.close();
        }
        result
    }
}

impl Drop for DatabaseHandle {
    fn drop(&mut self) {
        self.close();
    }
}

impl OpenDatabase {
    /// Runs `action`. Converts a panic to [`StoreError::Corrupt`].
    pub(super) fn catch_panics<T>(&self, action: impl FnOnce(&Self) -> Result<T, StoreError>) -> Result<T, StoreError> {
        catch_panic(|| action(self)).unwrap_or_else(|panic| Err(corrupt(&self.name, panic)))
    }

    /// Drops this handle. This closes the database if no other handle is left.
    pub(super) fn release(self) {
        let _ = catch_panic(|| drop(self));
    }

    /// Runs `change` in one transaction, and commits it durably.
    pub(super) fn change<T>(
        &self,
        change: impl FnOnce(&mut Tables<'_>) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let failed = |error| failed(&self.name, error, StoreError::NotWritten);
        let mut transaction = self.database.begin_write().map_err(|error| failed(error.into()))?;
        transaction.set_durability(Durability::Immediate).map_err(|error| failed(error.into()))?;
        // Without the second sync of a two-phase commit, redb takes a damaged last commit for an incomplete one, and
        // opens the previous state. The store would silently lose a durable write (R13).
        transaction.set_two_phase_commit(true);
        // Otherwise redb reads the whole file after a kill, to find the free pages.
        transaction.set_quick_repair(true);
        let value = change(&mut Tables::open(&self.name, &transaction)?)?;
        transaction.commit().map_err(|error| self::failed(&self.name, error.into(), StoreError::Unknown))?;
        Ok(value)
    }

    /// Returns the present content for reading.
    pub(super) fn snapshot(&self) -> Result<Snapshot<'_>, StoreError> {
        let transaction = self.database.begin_read();
        let transaction = transaction.map_err(|error| failed(&self.name, error.into(), StoreError::Unread))?;
        Ok(Snapshot { name: &self.name, transaction })
    }
}

/// A consistent state of the database for reading.
pub(super) struct Snapshot<'a> {
    name: &'a str,
    transaction: ReadTransaction,
}

impl Snapshot<'_> {
    fn failed(&self, error: impl Into<::redb::Error>) -> StoreError {
        failed(self.name, error.into(), StoreError::Unread)
    }

    fn table<K: ::redb::Key + 'static, V: ::redb::Value + 'static>(
        &self,
        definition: TableDefinition<'_, K, V>,
    ) -> Result<Option<ReadOnlyTable<K, V>>, StoreError> {
        match self.transaction.open_table(definition) {
            Ok(table) => Ok(Some(table)),
            Err(TableError::TableDoesNotExist(_)) => Ok(None),
            Err(error) => Err(self.failed(error)),
        }
    }

    /// Returns the state of the write-ahead log, or `None` if the store never had one.
    pub(super) fn wal_state(&self) -> Result<Option<WalState>, StoreError> {
        let Some(table) = self.table(WAL)? else { return Ok(None) };
        let Some(bytes) = table.get(WalState::KEY).map_err(|error| self.failed(error))? else { return Ok(None) };
        WalState::decode(bytes.value()).map(Some)
    }

    /// Returns the recorded end of the blocks file.
    pub(super) fn blocks_file_end(&self) -> Result<BlocksFileEnd, StoreError> {
        let Some(table) = self.table(WAL)? else { return Ok(BlocksFileEnd::default()) };
        let bytes = table.get(BlocksFileEnd::KEY).map_err(|error| self.failed(error))?;
        bytes.map_or(Ok(BlocksFileEnd::default()), |bytes| {
            record::decode(BlocksFileEnd::KEY, Kind::WalState, bytes.value())
        })
    }

    /// Calls `each` for all fields.
    pub(super) fn fields(&self, each: &mut VisitField<'_>) -> Result<(), StoreError> {
        let Some(table) = self.table(FIELDS)? else { return Ok(()) };
        for entry in table.iter().map_err(|error| self.failed(error))? {
            let (name, bytes) = entry.map_err(|error| self.failed(error))?;
            each(name.value(), bytes.value())?;
        }
        Ok(())
    }

    /// Calls `each` for the records of a stream with ids in `from..=to`, in order, until it returns false.
    pub(super) fn records(
        &self,
        stream: Stream,
        from: u64,
        to: u64,
        mut each: impl FnMut(u64, &[u8]) -> bool,
    ) -> Result<(), StoreError> {
        // Opening a table loads its root page. That of the chain has the genesis, which can have many megabytes.
        if from > to {
            return Ok(());
        }
        let Some(table) = self.table(table(stream))? else { return Ok(()) };
        for entry in table.range(from..=to).map_err(|error| self.failed(error))? {
            let (id, bytes) = entry.map_err(|error| self.failed(error))?;
            if !each(id.value(), bytes.value()) {
                break;
            }
        }
        Ok(())
    }

    pub(super) fn field(&self, name: &str) -> Result<Option<Vec<u8>>, StoreError> {
        let Some(table) = self.table(FIELDS)? else { return Ok(None) };
        let value = table.get(name).map_err(|error| self.failed(error))?;
        Ok(value.map(|bytes| bytes.value().to_vec()))
    }

    pub(super) fn record(&self, stream: Stream, id: u64) -> Result<Option<Vec<u8>>, StoreError> {
        let Some(table) = self.table(table(stream))? else { return Ok(None) };
        let value = table.get(id).map_err(|error| self.failed(error))?;
        Ok(value.map(|bytes| bytes.value().to_vec()))
    }

    /// Returns the first id of a stream that is at least `from`.
    pub(super) fn first_id(&self, stream: Stream, from: u64) -> Result<Option<u64>, StoreError> {
        let mut first = None;
        self.records(stream, from, u64::MAX, |id, _| {
            first = Some(id);
            false
        })?;
        Ok(first)
    }

    /// Returns the last id of a stream. For the chain, this includes the blocks in the blocks file.
    pub(super) fn last_id(&self, stream: Stream) -> Result<Option<u64>, StoreError> {
        let Some(table) = self.table(table(stream))? else { return Ok(None) };
        let last = table.last().map_err(|error| self.failed(error))?.map(|(id, _)| id.value());
        if stream != Stream::Chain {
            return Ok(last);
        }
        Ok(last.max(Some(self.blocks_file_end()?.height).filter(|height| *height > 0)))
    }
}

/// Converts an error of redb. IO errors may be transient, and are converted with `transient`. All others mean damage.
pub(super) fn failed(name: &str, error: ::redb::Error, transient: fn(String) -> StoreError) -> StoreError {
    use ::redb::Error::{Backend, DatabaseClosed, Io, LockPoisoned, PreviousIo};
    match error {
        Io(_) | PreviousIo | DatabaseClosed | Backend(_) | LockPoisoned(_) => transient(format!("{name}: {error}")),
        error => corrupt(name, error.to_string()),
    }
}

fn corrupt(name: &str, what: impl Into<String>) -> StoreError {
    StoreError::corrupt(name, what)
}

/// Runs `action`. Returns the message of a panic as an error.
fn catch_panic<T>(action: impl FnOnce() -> T) -> Result<T, String> {
    let outer = CONTAINED.replace(true);
    let result = catch_unwind(AssertUnwindSafe(action));
    CONTAINED.set(outer);
    result.map_err(|panic| {
        let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
        let text = text.or_else(|| panic.downcast_ref::<String>().cloned());
        format!("the file is corrupt ({})", text.unwrap_or_default())
    })
}

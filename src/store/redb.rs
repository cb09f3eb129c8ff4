//! The embedded store.
//!
//! - [`RedbStore::open`] opens or creates the files. The rest of the program uses them as a [`Store`].
//! - `RedbStore::inspect` reads existing files, and never changes them.
//! - [`RedbStore::on_backends`] and [`WalPlace`] let tests replace the files.
//! - [`panics_are_contained`] tells a panic hook that the store will return a panic of redb as an error.
//!
//! It has up to three files:
//!
//! - the *database* with genesis, log, refusals, checkpoints and fields. It is locked while the store is open.
//! - the *blocks file* with all settled blocks.
//! - the *write-ahead log*, which exists while a process writes, and after a process was killed.
//!
//! A write appends one record to the write-ahead log and syncs it. Records that are only in the log are also kept in
//! memory, and are read from there. The log has two halves. When one is full, a background thread *folds* it: it moves
//! the blocks into the blocks file, and everything else into the database. Meanwhile the store fills the other half.
//! When the store is closed, it folds the rest and deletes the log. So the database stays small, and each start can
//! verify all of it.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;

use ::redb::{Builder, StorageBackend};
use tracing::{info, warn};

use self::blocks::SettledBlocks;
use self::database::{CACHE_BYTES, DatabaseHandle};
use self::file::WritePriority;
use self::open::{DatabaseFile, absolute_path, cannot_open, full_name};
use self::overlay::OverlayPlace;
use self::places::WalFile;
use self::scrub::Scrub;
use self::segment::{MergedView, Segment, UnfoldedSegments};
use self::wal::{AppendError, Wal, WalError};
use super::check::{CheckedStore as _, WriteCheck, check_write, encode_epoch, next_epoch};
use super::record::{WalHeader, WalState};
use super::{DamagedBlocks, Store, StoreError, Stream, VisitField, Write, field};
use crate::types::{Epoch, Hash};

pub(super) mod archive;
mod blocks;
mod blocks_file;
mod database;
mod file;
mod folding;
mod frame;
mod mark;
mod mending;
mod moving;
mod open;
mod overlay;
mod places;
mod scrub;
mod segment;
mod tables;
mod verification;
mod wal;

pub use database::panics_are_contained;
pub(crate) use file::Lock;
pub(crate) use places::beside;
pub use wal::WalPlace;

/// An embedded store.
pub struct RedbStore {
    /// The path of the database for messages.
    name: String,
    /// The path of the database, or `None` if it is not in a file.
    path: Option<PathBuf>,
    database: DatabaseHandle,
    /// The database's record of the log: the store it belongs to, whether it is in use, and the last folded
    /// record.
    state: WalState,
    /// The blocks file. If it is `None`, the blocks stay in the database.
    blocks: Option<SettledBlocks>,
    /// True if the database contains blocks of an old version, which still have to move into the blocks file.
    is_moving_blocks: bool,
    /// True if the database may contain blocks besides the genesis.
    has_blocks_in_database: bool,
    /// Progress of the background check that looks for damage in settled blocks.
    scrub: Scrub,
    /// The location of the write-ahead log and the blocks file.
    place: Box<dyn WalPlace>,
    half_pages: u64,
    /// The write-ahead log. Created by the first write.
    wal: Option<Wal>,
    /// The number of the last record in the log.
    last_record: u64,
    /// Records in the half of the log that is being written.
    current: Segment,
    /// Records in the other half, until they are folded.
    frozen: Option<Arc<Segment>>,
    /// The thread that folds `frozen`.
    folding: Option<JoinHandle<Result<(), StoreError>>>,
    /// True if a full half is folded at once by a thread. Otherwise the store folds it when the other half is full.
    folds_in_background: bool,
    /// Buffer for the record that is being written.
    record: Vec<u8>,
}

impl RedbStore {
    /// Opens the store, or creates it with its directories.
    ///
    /// # Errors
    /// [`StoreError::Locked`], [`StoreError::Open`] or [`StoreError::Corrupt`], with the path.
    pub fn open(path: impl Into<PathBuf>) -> Result<Self, StoreError> {
        let path = absolute_path(&path.into());
        open::open_or_create(&path, |database| {
            let place = WalFile::beside(&path, database.priority.clone());
            let folds_in_background = true;
            let mut store =
                Self::from_database(full_name(&path), database, Box::new(place), wal::HALF_PAGES, folds_in_background)?;
            store.path = Some(path.clone());
            Ok(store)
        })
    }

    /// Opens an existing store for reading. That needs no write access, because the log of a killed node is folded in
    /// memory. Other readers can open the store meanwhile, but its node cannot.
    ///
    /// # Errors
    /// Like [`RedbStore::open`].
    pub(crate) fn inspect(path: &Path) -> Result<Self, StoreError> {
        let name = full_name(path);
        let missing = || cannot_open(&name, &std::io::Error::from(ErrorKind::NotFound));
        let database = open::inspect::<Self>(path)?.ok_or_else(missing)?;
        let folds_in_background = false;
        Self::from_database(name, database, Box::new(OverlayPlace::wal_of(path)), wal::HALF_PAGES, folds_in_background)
    }

    /// Opens a store that is not in files, for example to test disk failures.
    ///
    /// `database` returns the storage of the database each time it is opened. Each half of the log has `half_pages`
    /// pages of 4 KiB. No background thread is used, so the same calls always have the same effects.
    ///
    /// # Errors
    /// Like [`RedbStore::open`].
    pub fn on_backends<B: StorageBackend>(
        name: impl Into<String>,
        database: impl Fn() -> B + Send + 'static,
        wal: impl WalPlace + 'static,
        half_pages: u64,
    ) -> Result<Self, StoreError> {
        let name = name.into();
        let opener = Box::new(move |builder: &Builder| builder.create_with_backend(database()));
        let database = DatabaseHandle::open(&name, opener, CACHE_BYTES, WritePriority::default())?;
        let folds_in_background = false;
        Self::from_database(name, database, Box::new(wal), half_pages, folds_in_background)
    }

    fn from_database(
        name: String,
        mut database: DatabaseHandle,
        place: Box<dyn WalPlace>,
        half_pages: u64,
        folds_in_background: bool,
    ) -> Result<Self, StoreError> {
        let state = Self::load_or_create_wal_state(&name, &mut database)?;

        let (settled, has_blocks_in_database) = database.run(StoreError::Unread, |open| {
            let snapshot = open.snapshot()?;
            let settled = snapshot.blocks_file_end()?;
            Ok((settled, snapshot.first_id(Stream::Chain, settled.height + 1)?.is_some()))
        })?;
        let blocks =
            place.blocks().map(|place| SettledBlocks::open(&name, place, state.store, &settled)).transpose()?;
        if blocks.is_none() && settled.height > 0 {
            return Err(StoreError::corrupt(name, "its settled blocks are in another file, which was not specified"));
        }

        let mut store = Self {
            name,
            path: None,
            database,
            last_record: state.folded,
            state,
            is_moving_blocks: has_blocks_in_database && blocks.is_some(),
            has_blocks_in_database: has_blocks_in_database || blocks.is_none(),
            blocks,
            scrub: Scrub::default(),
            place,
            half_pages,
            wal: None,
            current: Segment::default(),
            frozen: None,
            folding: None,
            folds_in_background,
            record: Vec::new(),
        };
        store.open_wal()?;
        Ok(store)
    }

    /// Returns the state of the write-ahead log. A new store gets its identity here.
    fn load_or_create_wal_state(name: &str, database: &mut DatabaseHandle) -> Result<WalState, StoreError> {
        if let Some(state) = database.run(StoreError::Unread, |open| open.snapshot()?.wal_state())? {
            return Ok(state);
        }

        let store = random_identity().map_err(|error| cannot_open(name, &error))?;
        let state = WalState { store, open: false, folded: 0 };
        // Store the identity before the log exists, so that each log belongs to a known store.
        database
            .run(StoreError::NotWritten, |open| open.change(|tables| tables.set_wal_state(&state)))
            .map_err(|error| if error.may_be_retried() { cannot_open(name, &error) } else { error })?;
        Ok(state)
    }

    /// Folds the log of a process that was killed.
    fn open_wal(&mut self) -> Result<(), StoreError> {
        let key = self.wal_name();
        let cannot_open = |error: std::io::Error| cannot_open(&key, &error);
        let Some(file) = self.place.open().map_err(cannot_open)? else {
            let missing = format!(
                "it is missing, and it contains the writes that are not yet in {}. The store needs both files",
                self.name
            );
            return if self.state.open { Err(StoreError::corrupt(key, missing)) } else { Ok(()) };
        };

        if !self.state.open {
            match wal::owner(&*file).map_err(cannot_open)? {
                Some(owner) if owner == self.state.store => {}
                Some(_) => return Err(StoreError::corrupt(key, self.foreign_wal_message())),
                // The log was never completely created.
                None => return Ok(()),
            }
        }

        // If the store was closed, but its log was not deleted, all records of the log should be in the database.
        // Otherwise the database is older than the log.
        let (wal, records) = Wal::open(file, self.state.store, self.state.folded + 1).map_err(|error| match error {
            WalError::Io(error) => cannot_open(error),
            WalError::Damaged(what) => StoreError::corrupt(&key, what),
        })?;

        if !records.is_empty() {
            // When the store was closed, the outcome of the last write may have been unknown. That write can contain a
            // block without its bytes, which are in the vote. The database has the vote by now.
            let vote = self.database.run(StoreError::Unread, |open| open.snapshot()?.field(field::SLOT))?;
            self.current.fields.insert(field::SLOT.to_owned(), vote);
        }
        for (number, bytes) in (self.state.folded + 1..).zip(records) {
            let added = self.current.add_record(number, &bytes);
            added.map_err(|what| StoreError::corrupt(&key, format!("write {number}: {what}")))?;
            self.last_record = number;
        }

        let has_old_format = wal.has_old_format();
        // If the database does not know of this log, the next write creates a new one.
        self.wal = self.state.open.then_some(wal);
        if has_old_format { self.close() } else { self.fold_all() }
    }

    fn foreign_wal_message(&self) -> String {
        format!(
            "it is the log of another store, not of {}. Move it back, because that store is incomplete without it",
            self.name
        )
    }

    /// Creates the log, unless it exists.
    fn ensure_wal(&mut self) -> Result<(), StoreError> {
        // Do not create a second log if the database then returns an error: it may have stored that the log exists. A
        // process that is killed while it creates the log again would leave none.
        if self.wal.is_none() {
            let header = WalHeader { store: self.state.store, half_pages: self.half_pages };
            let wal = self.place.create().and_then(|file| Wal::create(file, header));
            let wal = wal.map_err(|error| StoreError::NotWritten(format!("{}: {error}", self.wal_name())))?;
            self.wal = Some(wal);
        }
        if !self.state.open {
            let state = WalState { open: true, ..self.state.clone() };
            self.database.run(StoreError::NotWritten, |open| open.change(|tables| tables.set_wal_state(&state)))?;
            self.state = state;
        }
        Ok(())
    }

    fn wal_name(&self) -> String {
        format!("{}.wal", self.name)
    }

    /// Runs `action` on the present content of the store: database, blocks file and log.
    fn with_view<T>(
        &mut self,
        to_error: fn(String) -> StoreError,
        action: impl FnOnce(&MergedView<'_>) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        if self.database.is_closed() {
            // The database can only be opened again when the folding thread has closed it.
            self.finish_folding();
        }
        let unfolded = UnfoldedSegments([self.frozen.as_deref(), Some(&self.current)]);
        let blocks = self.blocks.as_ref();
        let has_blocks_in_database = self.has_blocks_in_database;
        self.database.run(to_error, |open| {
            action(&MergedView { unfolded, blocks, database: &open.snapshot()?, has_blocks_in_database })
        })
    }

    /// Appends a write that has passed all checks.
    fn append(&mut self, write: &Write) -> Result<(), StoreError> {
        self.ensure_wal()?;
        let mut record = std::mem::take(&mut self.record);
        let appended = self.append_with_buffer(write, &mut record);
        self.record = record;
        appended
    }

    /// Encodes a write into `record`, and appends it to the log. Switches to the other half if this one is full. A
    /// write that is too large for a half bypasses the log, and is folded directly.
    fn append_with_buffer(&mut self, write: &Write, record: &mut Vec<u8>) -> Result<(), StoreError> {
        self.current.encode(write, record);
        if !self.wal.as_ref().is_some_and(|wal| wal.has_room(record)) {
            // The other half is empty, so the record cannot refer to a vote in it.
            Segment::default().encode(write, record);
            if !self.wal.as_ref().is_some_and(|wal| wal.can_hold(record)) {
                self.fold_all()?;
                return self.fold_write(write);
            }
            self.switch_half()?;
        } else if self.folding.as_ref().is_some_and(JoinHandle::is_finished) {
            self.finish_folding();
        } else if self.wal.as_ref().is_some_and(Wal::is_third_full) {
            // Fold at full speed from now on. Otherwise writes would have to wait for the room.
            self.database.priority.set_low(false);
        }

        let number = self.last_record + 1;
        let name = self.wal_name();
        let Some(wal) = &mut self.wal else { return Err(StoreError::NotWritten(name)) };
        wal.append(number, record).map_err(|error| match error {
            AppendError::NotWritten(error) => StoreError::NotWritten(format!("{name}: {error}")),
            AppendError::Unknown(error) => StoreError::Unknown(format!("{name}: {error}")),
        })?;
        self.last_record = number;
        self.current.add(number, write);
        Ok(())
    }
}

impl DatabaseFile for RedbStore {
    const CACHE_BYTES: usize = CACHE_BYTES;
    const EMPTY: &str = "the file is empty. If the node never ran, delete the file";

    fn database(&mut self) -> &mut DatabaseHandle {
        &mut self.database
    }
}

impl Drop for RedbStore {
    fn drop(&mut self) {
        // If this fails, the next process folds the log. A store gets its path once it is open. Until then, the error
        // goes to the caller of `open`, which retries many times on a full disk.
        if let Err(error) = self.close()
            && self.path.is_some()
        {
            warn!(store = self.describe(), %error, "the write-ahead log was not merged; keep it with the store");
        }
        self.finish_folding();
    }
}

impl Store for RedbStore {
    fn take_epoch(&mut self, token: u64) -> Result<Epoch, StoreError> {
        self.fold_all()?;
        let epoch = self.with_view(StoreError::NotWritten, |view| next_epoch(view, token))?;
        self.database.run(StoreError::NotWritten, |open| {
            open.change(|tables| tables.set_field(field::EPOCH, Some(&encode_epoch(epoch))))
        })?;
        if let Some(blocks) = &self.blocks {
            blocks.allow_repairs();
        }
        if self.is_moving_blocks {
            info!(store = self.name, "moving settled blocks into a separate file while the store is idle");
        }
        Ok(epoch)
    }

    fn check_epoch(&mut self, _: Epoch) -> Result<(), StoreError> {
        // No other process can take a locked file. The node calls this regularly, so it is a good time for background
        // work.
        if let Some(wal) = &mut self.wal {
            wal.sync_seal();
        }
        self.scrub.refill_budget();
        Ok(())
    }

    fn fields(&mut self) -> Result<BTreeMap<String, Vec<u8>>, StoreError> {
        let mut fields = BTreeMap::new();
        self.for_each_field(&mut |name, bytes| {
            fields.insert(name.to_owned(), bytes.to_vec());
            Ok(())
        })?;
        Ok(fields)
    }

    fn for_each_field(&mut self, each: &mut VisitField<'_>) -> Result<(), StoreError> {
        self.with_view(StoreError::Unread, |view| {
            let changes = view.unfolded.segments().flat_map(|segment| &segment.fields);
            let changed: BTreeMap<_, _> = changes.map(|(name, value)| (name.as_str(), value.as_deref())).collect();
            view.database
                .fields(&mut |name, bytes| if changed.contains_key(name) { Ok(()) } else { each(name, bytes) })?;
            changed.into_iter().try_for_each(|(name, value)| value.map_or(Ok(()), |bytes| each(name, bytes)))
        })
    }

    fn read_field(&mut self, name: &str) -> Result<Option<Vec<u8>>, StoreError> {
        self.with_view(StoreError::Unread, |view| view.field(name))
    }

    fn read(
        &mut self,
        stream: Stream,
        from: u64,
        to: u64,
        bytes_max: usize,
    ) -> Result<Vec<(u64, Vec<u8>)>, StoreError> {
        let damaged = self.damaged_blocks();
        self.with_view(StoreError::Unread, |view| match view.read(stream, from, to, bytes_max) {
            // A damaged block does not affect the database, so do not close the database.
            Err(error) if damaged.height_of(&error).is_some() => Ok(Err(error)),
            read => read.map(Ok),
        })?
    }

    fn write(&mut self, write: &Write) -> Result<(), StoreError> {
        let verdict = self.with_view(StoreError::NotWritten, |view| check_write(view, write))?;
        match verdict {
            WriteCheck::Done => Ok(()),
            WriteCheck::Apply => self.append(write),
        }
    }

    fn missing(&mut self) -> Option<String> {
        let log = self.wal_name();
        let missing = self.database.missing().or_else(|| {
            let settled =
                self.with_view(StoreError::Unread, |view| view.database.blocks_file_end()).unwrap_or_default();
            self.blocks.as_ref().and_then(|blocks| blocks.missing(&settled))
        });
        missing.or_else(|| self.renew_lost_wal().err().map(|error| format!("{log}: {error}")))
    }

    fn tidy(&mut self) -> Result<bool, StoreError> {
        if self.folding.as_ref().is_some_and(|folding| !folding.is_finished()) {
            // Leave the disk to the folding thread.
            return Ok(false);
        }
        self.finish_folding();
        if let Some(copy) = self.damaged_blocks().take_copy() {
            self.replace_damaged(&copy)?;
        }
        if self.is_moving_blocks { self.move_blocks() } else { self.scrub_blocks() }
    }

    fn damaged_blocks(&self) -> DamagedBlocks {
        self.blocks.as_ref().map_or_default(SettledBlocks::damaged)
    }

    fn index_place(&self) -> Result<PathBuf, &'static str> {
        let path =
            self.path.as_deref().ok_or("this node has no index, because its store is not a file. Ask another node")?;
        Ok(beside(path, ".index"))
    }

    fn describe(&self) -> String {
        format!("redb:{}", self.name)
    }
}

/// Returns a random identity for a new store.
fn random_identity() -> std::io::Result<Hash> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(std::io::Error::other)?;
    Ok(Hash::from_bytes(bytes))
}

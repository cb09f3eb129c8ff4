//! Opens or creates databases in files.

use std::io;
use std::path::{Path, PathBuf};

use super::super::StoreError;
use super::database::{DatabaseHandle, Opener};
use super::file::{LockError, LockedFile, WritePriority};
use super::overlay::Overlay;
use crate::store::durable::{create_private_parent, sync_name};

/// A store or archive that consists of a database file.
pub(super) trait DatabaseFile: Sized {
    /// Size of the database's cache.
    const CACHE_BYTES: usize;
    /// Error message if the file is empty.
    const EMPTY: &str;

    fn database(&mut self) -> &mut DatabaseHandle;
}

/// Returns the absolute path. Relative paths are useless in messages, and lead elsewhere if the process changes its
/// directory.
pub(super) fn absolute_path(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}

pub(super) fn full_name(path: &Path) -> String {
    absolute_path(path).display().to_string()
}

/// Opens a database file, or creates it with its directories.
///
/// `build` creates the store from the database. For a new database, this happens before the file has its final name.
pub(super) fn open_or_create<T: DatabaseFile>(
    path: &Path,
    build: impl Fn(DatabaseHandle) -> Result<T, StoreError>,
) -> Result<T, StoreError> {
    let path = &absolute_path(path);
    loop {
        if let Some(opened) = open(path, &build)? {
            return Ok(opened);
        }
        // Files are only created here. If a file vanishes while a node is running, its data is lost, and a new file
        // must not replace it. `None` means that another process has just created the file.
        if let Some(created) = create(path, &build)? {
            return Ok(created);
        }
    }
}

/// Opens an existing database file. Returns `None` if there is none.
fn open<T: DatabaseFile>(
    path: &Path,
    build: impl Fn(DatabaseHandle) -> Result<T, StoreError>,
) -> Result<Option<T>, StoreError> {
    let Some(file) = lock::<T>(path)? else { return Ok(None) };
    build(open_database(&full_name(path), file, T::CACHE_BYTES)?).map(Some)
}

/// Opens and verifies an existing database without ever writing to its file. Returns `None` if there is none.
pub(super) fn inspect<T: DatabaseFile>(path: &Path) -> Result<Option<DatabaseHandle>, StoreError> {
    let name = full_name(path);
    let Some(file) = Overlay::open(path).map_err(|error| lock_failure(&name, error))? else { return Ok(None) };
    if file.is_empty() {
        return Err(StoreError::corrupt(name, T::EMPTY));
    }

    let opener: Opener = Box::new(move |builder| builder.create_with_backend(file.clone()));
    DatabaseHandle::open(&name, opener, T::CACHE_BYTES, WritePriority::default()).map(Some)
}

/// Locks an existing database file. Returns `None` if there is none.
pub(super) fn lock<T: DatabaseFile>(path: &Path) -> Result<Option<LockedFile>, StoreError> {
    let name = full_name(path);
    match LockedFile::open(path).map_err(|error| lock_failure(&name, error))? {
        Some(file) if file.check_in_place().is_err() => Err(StoreError::corrupt(name, T::EMPTY)),
        file => Ok(file),
    }
}

/// Opens and verifies the database in a locked file.
pub(super) fn open_database(name: &str, file: LockedFile, cache_bytes: usize) -> Result<DatabaseHandle, StoreError> {
    let mut database = DatabaseHandle::open(name, opener(file.clone()), cache_bytes, file.priority())?;
    database.set_file(file);
    Ok(database)
}

/// Creates a file with a new database. Returns `None` if another process was faster.
fn create<T: DatabaseFile>(
    path: &Path,
    build: impl Fn(DatabaseHandle) -> Result<T, StoreError>,
) -> Result<Option<T>, StoreError> {
    let name = full_name(path);
    let cannot_open = |error: io::Error| cannot_open(&name, &error);
    create_private_parent(path).map_err(cannot_open)?;
    let file = LockedFile::create_temporary(path).map_err(|error| lock_failure(&name, error))?;
    let backend = file.clone();
    let priority = file.priority();
    let create: Opener = Box::new(move |builder| builder.create_with_backend(backend.clone()));
    let database = DatabaseHandle::open(&name, create, T::CACHE_BYTES, priority)?;
    // Report an error before the file has its final name. Ignore the error if another process has created the file.
    let store = build(database);
    if store.is_err() && !path.exists() {
        return store.map(Some);
    }
    let Some(file) = file.persist(path).map_err(cannot_open)? else { return Ok(None) };
    let mut store = store?;
    sync_name(path).map_err(cannot_open)?;
    store.database().set_file(file.clone());
    store.database().reopen_with(opener(file));
    Ok(Some(store))
}

/// Returns a function that opens the database in an existing file.
fn opener(file: LockedFile) -> Opener {
    Box::new(move |builder| {
        file.check_in_place()?;
        builder.create_with_backend(file.clone())
    })
}

fn lock_failure(name: &str, error: LockError) -> StoreError {
    match error {
        LockError::InUse => StoreError::Locked { path: name.to_owned() },
        LockError::Io(error) => cannot_open(name, &error),
    }
}

pub(super) fn cannot_open(name: &str, error: &dyn std::error::Error) -> StoreError {
    StoreError::Open { path: name.to_owned(), what: error.to_string() }
}

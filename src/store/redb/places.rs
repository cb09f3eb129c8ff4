//! Paths of the write-ahead log and the blocks file. The lock on the database file protects them.

use std::cell::RefCell;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use ::redb::StorageBackend;

use super::file::{Lock, LockedFile, WritePriority, to_io};
use super::wal::WalPlace;
use crate::platform::files::FileId;
use crate::platform::permissions::private_file_options;
use crate::store::durable::sync_name;

/// The file of the write-ahead log.
#[derive(Debug)]
pub(super) struct WalFile {
    path: PathBuf,
    last_opened: LastOpened,
    blocks: BlocksPlace,
}

/// The blocks file.
#[derive(Clone, Debug)]
struct BlocksPlace {
    path: PathBuf,
    last_opened: LastOpened,
    /// The write priority, which the database shares.
    priority: WritePriority,
}

/// The file that this process has opened or created last. Another file may have its name by now.
#[derive(Clone, Debug, Default)]
struct LastOpened(RefCell<Option<FileId>>);

impl LastOpened {
    fn is_at(&self, path: &Path) -> bool {
        match (FileId::at(path), *self.0.borrow()) {
            (Ok(found), Some(last_opened)) => found == last_opened,
            (Ok(_), None) => false,
            (Err(error), _) => error.kind() != ErrorKind::NotFound,
        }
    }
}

/// Returns the path of a file whose name is the name of the database with an additional extension.
pub(crate) fn beside(database: &Path, extension: &str) -> PathBuf {
    let mut name = database.file_name().unwrap_or_default().to_owned();
    name.push(extension);
    database.with_file_name(name)
}

impl WalFile {
    pub(super) fn beside(database: &Path, priority: WritePriority) -> Self {
        let blocks = BlocksPlace { path: beside(database, ".blocks"), last_opened: LastOpened::default(), priority };
        Self { path: beside(database, ".wal"), last_opened: LastOpened::default(), blocks }
    }

    fn remember(&self, file: File) -> io::Result<Box<dyn StorageBackend>> {
        self.last_opened.0.replace(Some(FileId::of(&file)?));
        Ok(Box::new(Lock(file)))
    }
}

impl BlocksPlace {
    fn remember(&self, file: LockedFile) -> io::Result<Box<dyn StorageBackend>> {
        self.last_opened.0.replace(Some(file.id()?));
        Ok(Box::new(file.with_priority(&self.priority)))
    }
}

impl WalPlace for WalFile {
    fn open(&self) -> io::Result<Option<Box<dyn StorageBackend>>> {
        match File::options().read(true).write(true).open(&self.path) {
            Ok(file) => self.remember(file).map(Some),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn create(&self) -> io::Result<Box<dyn StorageBackend>> {
        // An operator may have put the log of another store here.
        if self.path.exists() && !self.is_in_place() {
            let what = "this store's write-ahead log was replaced by another file. Move that file away";
            return Err(io::Error::new(ErrorKind::AlreadyExists, what));
        }
        let file = private_file_options().read(true).write(true).create(true).truncate(true).open(&self.path)?;
        // Remember the file before a possible error. Otherwise the next attempt would reject it as a foreign file.
        let backend = self.remember(file)?;
        sync_name(&self.path)?;
        Ok(backend)
    }

    fn remove(&self) -> io::Result<()> {
        if self.is_in_place() { fs::remove_file(&self.path) } else { Ok(()) }
    }

    fn is_in_place(&self) -> bool {
        self.last_opened.is_at(&self.path)
    }

    fn blocks(&self) -> Option<Box<dyn WalPlace>> {
        Some(Box::new(self.blocks.clone()))
    }
}

impl WalPlace for BlocksPlace {
    fn open(&self) -> io::Result<Option<Box<dyn StorageBackend>>> {
        let file = LockedFile::open(&self.path).map_err(to_io)?;
        file.map(|file| self.remember(file)).transpose()
    }

    fn create(&self) -> io::Result<Box<dyn StorageBackend>> {
        // The file may contain the blocks of another store.
        if self.path.exists() && !self.is_in_place() {
            let what = "this store's file of settled blocks was replaced by another file. Move that file away";
            return Err(io::Error::new(ErrorKind::AlreadyExists, what));
        }
        let backend = self.remember(LockedFile::create(&self.path).map_err(to_io)?)?;
        sync_name(&self.path)?;
        Ok(backend)
    }

    fn remove(&self) -> io::Result<()> {
        fs::remove_file(&self.path)
    }

    fn is_in_place(&self) -> bool {
        self.last_opened.is_at(&self.path)
    }
}

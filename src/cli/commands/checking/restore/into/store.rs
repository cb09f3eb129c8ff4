//! The directory in which head office gets its restored store.
//!
//! A store consists of `NODE.redb` and of files whose names begin so. `NODE.redb` is the first to leave the directory,
//! and the last to enter it, so that the directory has either a whole store or none.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use crate::cli::CommandFailure;
use crate::cli::init::{cannot_use, create_store_directory, files_in};
use crate::ledger::Change;
use crate::platform::users::SystemUser;
use crate::store::durable::{create_private_parent, sync_name};
use crate::store::survivor::Survivor;
use crate::store::{RedbStore, StoreError};
use crate::types::{Hash, Height, NodeId};

const STAGING: &str = "restore.unfinished";

/// The content of a directory that a restore may replace.
#[derive(Clone, Copy)]
pub(super) enum StoreContent {
    Missing,
    /// A store without blocks and entries, which the node creates when it is started on a new disk.
    Empty,
    /// An earlier restore that has admitted and paid nothing. `height` is that of its restore block.
    UnusedRestore {
        cluster: Hash,
        height: Height,
        /// The hash of the block before the restore block.
        parent: Hash,
    },
}

pub(super) struct StoreDirectory<'a> {
    path: &'a Path,
    node: NodeId,
}

impl<'a> StoreDirectory<'a> {
    pub(super) fn new(path: &'a Path, node: NodeId) -> Self {
        Self { path, node }
    }

    fn database_name(&self) -> String {
        format!("{}.redb", self.node)
    }

    /// Returns the content of the directory. Fails if its store is in use, or may have anything that would be lost.
    pub(super) fn content(&self) -> Result<StoreContent, CommandFailure> {
        let database = self.path.join(self.database_name());
        if !database.try_exists().map_err(cannot_use(&database))? {
            return Ok(StoreContent::Missing);
        }

        let node = self.node;
        let shown = self.path.display();
        let message = match replaceable_content(&database) {
            Ok(Some(content)) => return Ok(content),
            Err(StoreError::Unused) => return Ok(StoreContent::Empty),
            Ok(None) => format!(
                "{shown} has a store that has been used, so nothing was restored. If it is the current store of \
                 {node}, start the node, and run paxbank doctor. If it is an outdated copy, move it away, and keep it."
            ),
            Err(StoreError::Locked { .. }) => {
                format!("{node} is running with the store in {shown}, so nothing was restored. Stop the node first.")
            }
            Err(error) => format!(
                "{shown} has a store that cannot be read, so nothing was restored. To replace it, move it away, and \
                 keep it. The error was: {error}"
            ),
        };
        Err(CommandFailure::usage(message))
    }

    /// Creates an empty staging directory, which is deleted with the returned value.
    pub(super) fn stage(&self, user: Option<SystemUser>) -> Result<TempDir, CommandFailure> {
        let stage = || {
            create_store_directory(self.path, user)?;
            // A killed run has left its directory.
            match fs::remove_dir_all(self.path.join(STAGING)) {
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                removed => removed?,
            }
            tempfile::Builder::new().prefix(STAGING).rand_bytes(0).tempdir_in(self.path)
        };
        stage().map_err(cannot_use(self.path))
    }

    /// Moves the staged store of the bank `cluster` into place. Returns the directory that has the previous store,
    /// unless that was empty.
    pub(super) fn install(
        &self,
        staging: TempDir,
        previous: StoreContent,
        cluster: Hash,
    ) -> Result<Option<PathBuf>, CommandFailure> {
        let old_files = self.store_files(self.path)?;
        let new_files = self.store_files(staging.path())?;
        let is_kept = !old_files.is_empty() && !matches!(previous, StoreContent::Empty);
        let aside = match is_kept {
            true => self.path.join(format!("{}.before-{}", self.node, cluster.short())),
            false => staging.path().join("empty"),
        };

        move_files(old_files.iter(), &aside).map_err(cannot_use(&aside))?;
        move_files(new_files.iter().rev(), self.path).map_err(cannot_use(self.path))?;
        staging.close().map_err(cannot_use(self.path))?;
        Ok(is_kept.then_some(aside))
    }

    /// Lists the files of the node's store in a directory, beginning with the database.
    fn store_files(&self, directory: &Path) -> Result<Vec<PathBuf>, CommandFailure> {
        let database = self.database_name();
        let is_of_store =
            |file: &PathBuf| file.file_name().is_some_and(|name| name.to_string_lossy().starts_with(&database));
        Ok(files_in(directory)?.into_iter().filter(is_of_store).collect())
    }
}

/// Reads a store. Returns `None` if it has been used.
fn replaceable_content(database: &Path) -> Result<Option<StoreContent>, StoreError> {
    let mut store = Survivor::open(Box::new(RedbStore::inspect(database)?))?;
    if !store.log.entries.is_empty() {
        return Ok(None);
    }

    let mut content = Some(StoreContent::Empty);
    while let Some(block) = store.next_block()? {
        content = match block.change() {
            Some(Change::Restore(_)) => Some(StoreContent::UnusedRestore {
                cluster: block.hash(),
                height: block.height(),
                parent: block.parent(),
            }),
            // `upgrade` can be run again, and a node may have raised the level by itself.
            Some(Change::Level(_)) => content,
            _ => None,
        };
    }
    Ok(content)
}

/// Moves files into a directory, each durably before the next.
fn move_files<'a>(files: impl Iterator<Item = &'a PathBuf>, directory: &Path) -> io::Result<()> {
    for file in files {
        let moved = directory.join(file.file_name().unwrap_or_default());
        create_private_parent(&moved)?;
        fs::rename(file, &moved)?;
        sync_name(&moved)?;
        sync_name(file)?;
    }
    Ok(())
}

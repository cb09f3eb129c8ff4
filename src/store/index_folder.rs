//! The default place of the index, for a store that has no directory: a Redis without an archive, or one in memory.
//!
//! Each running node locks one folder in `paxbank-UID`, in the system's directory for temporary files. The folder of a
//! Redis is kept, so that the next start need not read the whole chain. Each start deletes the folders that no process
//! has locked, except for a few recent ones. So the files of killed nodes are bounded.

use std::cmp::Reverse;
use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use xxhash_rust::xxh3::xxh3_64;

use super::durable::is_at;
use crate::platform::files::open_directory_lock;
use crate::platform::permissions::{create_private_directory, is_private_directory};
use crate::platform::process::user_id;
use crate::types::{Hash, NodeId};

/// Largest number of folders that are kept for nodes that are not running.
const KEPT_MAX: usize = 8;

/// Largest number of running nodes that have the same name, bank and store address.
const NAMESAKES_MAX: u32 = 1_000;

/// Beginning of the names of folders that are useless once their process has ended.
const TRANSIENT: &str = "in.memory-";

/// A folder for the index of one node. No other process uses or deletes it until this value is dropped.
#[derive(Debug)]
pub(crate) struct IndexFolder {
    path: PathBuf,
    _lock: File,
}

impl IndexFolder {
    /// Returns the directory that holds the folders of this user.
    pub(crate) fn parent() -> PathBuf {
        std::env::temp_dir().join(format!("paxbank-{}", user_id()))
    }

    /// Locks a folder in `parent` for a node, and deletes unused ones. `store` is the address of a store that outlives
    /// the process.
    pub(crate) fn claim(parent: &Path, node: NodeId, bank: Hash, store: Option<&str>) -> io::Result<Self> {
        // Any user could have created a directory of this name before.
        create_private_directory(parent)?;
        if !is_private_directory(&fs::symlink_metadata(parent)?, user_id()) {
            return Err(io::Error::other("it must be a directory that only this user can access"));
        }

        let name = match store {
            Some(store) => format!("{node}-{}-{:08x}", bank.short(), xxh3_64(store.as_bytes()) >> 32),
            None => format!("{TRANSIENT}{node}"),
        };
        for number in 1..=NAMESAKES_MAX {
            let path = parent.join(format!("{name}-{number}"));
            fs::create_dir_all(&path)?;
            if let Some(lock) = try_lock(&path)? {
                delete_unused(parent);
                return Ok(Self { path, _lock: lock });
            }
        }
        Err(io::Error::other("too many nodes of this name are running"))
    }

    /// Returns the path of the main file of the index.
    pub(crate) fn index(&self) -> PathBuf {
        self.path.join("index")
    }
}

impl Drop for IndexFolder {
    fn drop(&mut self) {
        if is_transient(&self.path) {
            drop(fs::remove_dir_all(&self.path));
        }
    }
}

fn is_transient(folder: &Path) -> bool {
    folder.file_name().is_some_and(|name| name.to_string_lossy().starts_with(TRANSIENT))
}

/// Locks a folder. Returns `None` if another node has locked or just deleted it.
fn try_lock(folder: &Path) -> io::Result<Option<File>> {
    let (lock, path) = match open_directory_lock(folder) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        opened => opened?,
    };
    match lock.try_lock() {
        Ok(()) => Ok(is_at(&lock, &path).then_some(lock)),
        Err(TryLockError::WouldBlock) => Ok(None),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

/// Deletes the folders that are not locked, except for the [`KEPT_MAX`] lasting ones that were written last.
fn delete_unused(parent: &Path) {
    let written = |folder: &Path| fs::metadata(folder.join("index")).and_then(|file| file.modified()).ok();
    let mut folders: Vec<_> = fs::read_dir(parent).into_iter().flatten().flatten().map(|entry| entry.path()).collect();
    folders.sort_by_cached_key(|folder| Reverse(written(folder)));
    let mut kept = 0;
    for folder in folders {
        let Ok(Some(_lock)) = try_lock(&folder) else { continue };
        if kept < KEPT_MAX && !is_transient(&folder) {
            kept += 1;
        } else {
            drop(fs::remove_dir_all(&folder));
        }
    }
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use super::*;

    fn claim(parent: &Path, store: Option<&str>) -> io::Result<IndexFolder> {
        IndexFolder::claim(parent, "A".parse().unwrap(), Hash::ZERO, store)
    }

    fn count(parent: &Path) -> usize {
        fs::read_dir(parent).unwrap().count()
    }

    #[test]
    fn running_nodes_share_no_folder_and_lose_none() {
        let directory = tempfile::tempdir().unwrap();
        let parent = directory.path().join("user");
        let stores = [None, Some("redis://one")].repeat(2 * KEPT_MAX);
        let running: Vec<_> = stores.iter().map(|store| claim(&parent, *store).unwrap()).collect();
        assert_eq!(count(&parent), running.len());
    }

    #[test]
    fn the_folders_of_nodes_that_have_ended_are_bounded() {
        let directory = tempfile::tempdir().unwrap();
        let parent = directory.path().join("user");
        for number in 0..3 * KEPT_MAX {
            fs::write(claim(&parent, Some(&format!("redis://{number}"))).unwrap().index(), "rows").unwrap();
            // A killed node leaves its folder behind.
            fs::create_dir(parent.join(format!("{TRANSIENT}B-{number}"))).unwrap();
        }
        drop(claim(&parent, None).unwrap());
        // A program that another test starts holds a copy of each lock for a moment.
        assert!((KEPT_MAX..2 * KEPT_MAX).contains(&count(&parent)), "{}", count(&parent));
    }

    #[test]
    fn a_directory_that_others_can_enter_or_redirect_is_not_used() {
        let directory = tempfile::tempdir().unwrap();
        let [open, private, link] = ["open", "private", "link"].map(|name| directory.path().join(name));
        fs::create_dir(&open).unwrap();
        fs::set_permissions(&open, fs::Permissions::from_mode(0o777)).unwrap();
        claim(&private, None).unwrap();
        symlink(&private, &link).unwrap();
        assert!(claim(&open, None).is_err() && claim(&link, None).is_err());
    }
}

//! A disk that is slow, full or fails when a test says so. A preloaded library simulates these faults for a
//! redis-server or paxbank.

use std::path::{Path, PathBuf};
use std::time::Duration;

use tempfile::TempDir;

use super::preload::compile;

pub struct FaultyDisk {
    directory: TempDir,
}

impl FaultyDisk {
    /// Creates a disk without faults.
    pub fn new() -> Self {
        Self { directory: compile("disk") }
    }

    /// Returns the environment variables for a server on this disk.
    pub fn environment(&self) -> Vec<(String, String)> {
        let text = |path: PathBuf| path.to_str().unwrap().to_owned();
        let library = text(self.directory.path().join("disk.so"));
        let faults = text(self.directory.path().to_owned());
        vec![("LD_PRELOAD".to_owned(), library), ("DISK_FAULTS".to_owned(), faults)]
    }

    /// Makes every sync fail.
    pub fn fails_to_sync(&self) {
        self.set("sync-fails", "");
    }

    /// Sets the duration of a sync.
    pub fn syncs_in(&self, time: Duration) {
        self.set("sync-takes", &time.as_millis().to_string());
    }

    /// Makes the disk full. Half of the next write still fits.
    pub fn is_full(&self) {
        self.set("full", "");
    }

    /// Sets the free space that the disk reports.
    pub fn has_left(&self, bytes: u64) {
        self.set("free", &bytes.to_string());
    }

    /// Kills a process at its first sync after this file has appeared.
    pub fn kills_after(&self, file: &Path) {
        std::os::unix::fs::symlink(file, self.directory.path().join("fatal")).unwrap();
    }

    /// Starts to record which files are synced.
    pub fn notes_syncs(&self) {
        self.set("synced", "");
    }

    /// Returns the files and directories that were synced, with `fsync`.
    pub fn synced(&self) -> Vec<PathBuf> {
        let recorded = std::fs::read_to_string(self.directory.path().join("synced")).unwrap();
        recorded.lines().map(PathBuf::from).collect()
    }

    /// Ends all faults.
    pub fn works(&self) {
        for fault in ["sync-fails", "sync-takes", "full", "free"] {
            drop(std::fs::remove_file(self.directory.path().join(fault)));
        }
    }

    fn set(&self, fault: &str, text: &str) {
        // The rename makes the file appear with its complete content.
        let new = self.directory.path().join("new");
        std::fs::write(&new, text).unwrap();
        std::fs::rename(new, self.directory.path().join(fault)).unwrap();
    }
}

//! Free disk space.

use std::path::Path;

use crate::platform::files::disk_bytes;
pub(crate) use crate::platform::files::free_bytes;

/// Free bytes below which a node and `paxbank doctor` warn on any disk. A busy node writes more in a day.
pub(crate) const LITTLE_ROOM: u64 = 1 << 30;

/// Free bytes below which `paxbank doctor` reports a problem.
pub(crate) const HARDLY_ANY_ROOM: u64 = 100 << 20;

/// A disk is filling up when less than one in this number of its bytes is free.
const FREE_ONE_IN: u64 = 5;

/// A store is far from filling a disk that has room for this many more of its size, however full that disk is.
const STORES_OF_ROOM: u64 = 100;

/// The data that a node keeps in a directory whose disk it watches.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum DiskUse {
    #[default]
    Store,
    /// The index of a store that has no directory. Each node has a folder of its own in the directory.
    Index,
}

impl DiskUse {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Store => "store",
            Self::Index => "index",
        }
    }

    /// Returns the advice for a disk that is filling up.
    pub(crate) fn advice(self) -> &'static str {
        match self {
            Self::Store => "free some space, or the node will stop approving and settling",
            Self::Index => "free some space or move TMPDIR, or payments with a reference will fail here",
        }
    }

    /// Like [`little_room_in`], for this kind of directory.
    pub(crate) fn little_room_in(self, directory: &Path) -> u64 {
        match self {
            Self::Store => little_room_in(directory),
            Self::Index => {
                let folders = std::fs::read_dir(directory).into_iter().flatten().flatten();
                folders.map(|folder| little_room_in(&folder.path())).max().unwrap_or(LITTLE_ROOM)
            }
        }
    }
}

/// Returns the free bytes below which the disk of a store's directory is filling up. That is a fifth of the disk, so that
/// there is time to get a larger one.
pub(crate) fn little_room_in(directory: &Path) -> u64 {
    let files = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let store_bytes = files.filter_map(|file| file.metadata().ok()).map(|metadata| metadata.len()).sum();
    little_room(disk_bytes(directory).unwrap_or(0), store_bytes)
}

fn little_room(disk_bytes: u64, store_bytes: u64) -> u64 {
    (disk_bytes / FREE_ONE_IN).min(store_bytes.saturating_mul(STORES_OF_ROOM)).max(LITTLE_ROOM)
}

/// Returns true if less than a fifth of a limited memory is left.
pub(crate) fn is_nearly_full(used: u64, max: u64) -> bool {
    max.saturating_sub(used) < max / FREE_ONE_IN
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fifth_of_a_disk_is_little_unless_the_store_is_far_smaller() {
        assert_eq!(little_room(60 << 30, 40 << 30), 12 << 30);
        assert_eq!(little_room(60 << 30, 1 << 20), LITTLE_ROOM);
        assert_eq!(little_room(2 << 30, 1 << 30), LITTLE_ROOM);
        assert_eq!([79, 80, 81, 200].map(|used| is_nearly_full(used, 100)), [false, false, true, true]);
    }
}

//! Warnings in the node's status when the disk or the memory of its store fills up.

use std::ops::Range;

use tokio::sync::watch;

use crate::store::room::{DiskUse, HARDLY_ANY_ROOM, LITTLE_ROOM};

/// The measures of the room for a store. Each is `None` if nothing measures it.
#[derive(Clone, Default)]
pub(crate) struct Room {
    pub(crate) disk_use: DiskUse,
    /// The number of free bytes on its disk.
    pub(crate) free: Option<watch::Receiver<Option<u64>>>,
    /// The number of free bytes below which the disk is filling up.
    pub(crate) little: Option<watch::Receiver<u64>>,
    /// The store's own warning about its memory.
    pub(crate) memory: Option<watch::Receiver<Option<String>>>,
}

impl Room {
    /// Returns advice if little space is left.
    pub(super) fn low_space_warning(&self) -> Option<String> {
        let little = self.little.as_ref().map_or(LITTLE_ROOM, |little| *little.borrow());
        self.advice(HARDLY_ANY_ROOM..little)
    }

    /// Returns advice if little memory is left.
    pub(super) fn low_memory_warning(&self) -> Option<String> {
        self.memory.as_ref().and_then(|warning| warning.borrow().clone())
    }

    /// Returns advice if hardly any space is left.
    pub(super) fn critical_space_warning(&self) -> Option<String> {
        self.advice(0..HARDLY_ANY_ROOM)
    }

    /// Returns the warning if the number of free bytes is in this range.
    fn advice(&self, bytes: Range<u64>) -> Option<String> {
        let left = self.free.as_ref().and_then(|room| *room.borrow()).filter(|left| bytes.contains(left))?;
        let data = self.disk_use.name();
        let advice = self.disk_use.advice();
        Some(format!("the disk of its {data} is filling up, with {} MiB left: {advice}", left >> 20))
    }
}

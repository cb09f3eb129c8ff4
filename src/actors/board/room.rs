//! Warnings in the node's status when the disk of its store fills up.

use std::ops::Range;

use tokio::sync::watch;

use crate::store::room::{HARDLY_ANY_ROOM, LITTLE_ROOM};

/// The number of free bytes on that disk, or `None` if nothing measures it.
#[derive(Default)]
pub(super) struct Room(pub(super) Option<watch::Receiver<Option<u64>>>);

impl Room {
    /// Returns advice if little space is left.
    pub(super) fn low_space_warning(&self) -> Option<String> {
        self.advice(HARDLY_ANY_ROOM..LITTLE_ROOM)
    }

    /// Returns advice if hardly any space is left.
    pub(super) fn critical_space_warning(&self) -> Option<String> {
        self.advice(0..HARDLY_ANY_ROOM)
    }

    /// Returns the warning if the number of free bytes is in this range.
    fn advice(&self, bytes: Range<u64>) -> Option<String> {
        let left = self.0.as_ref().and_then(|room| *room.borrow()).filter(|left| bytes.contains(left))?;
        let advice = "make room there, or the node will approve and settle nothing";
        Some(format!("the disk of its store is filling up, with {} MiB left: {advice}", left >> 20))
    }
}

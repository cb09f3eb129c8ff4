//! Watches the free space on the disk of a node's store. The disk may not respond, so this runs on a separate thread.

use std::path::PathBuf;
use std::time::Duration;

use tokio::sync::watch;
use tracing::{debug, warn};

use crate::store::room::{LITTLE_ROOM, free_bytes};

const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Returns the free bytes, which are updated until the receiver is dropped.
pub(super) fn watch_free_space(disk: PathBuf) -> watch::Receiver<Option<u64>> {
    let (sender, room) = watch::channel(None);
    let poll = move || {
        while !sender.is_closed() {
            let before = *sender.borrow();
            let now = free_bytes(&disk);
            let is_low = |free: Option<u64>| free.is_some_and(|free| free < LITTLE_ROOM);
            if is_low(now) && !is_low(before) {
                warn!(free = now, "{} fills up: free some space there, or this node will stop", disk.display());
            }
            sender.send_replace(now);
            std::thread::park_timeout(CHECK_INTERVAL);
        }
    };
    if let Err(error) = std::thread::Builder::new().name("room".to_owned()).spawn(poll) {
        debug!(%error, "cannot start the thread that watches the disk");
    }
    room
}

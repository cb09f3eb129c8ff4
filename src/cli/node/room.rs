//! Watches the free space on the disk of a node's store or index. The disk may not respond, so this runs on a separate
//! thread.

use std::path::PathBuf;
use std::time::Duration;

use tokio::sync::watch;
use tracing::debug;

use crate::actors::shared::lasting::LastingWarning;
use crate::store::room::{DiskUse, free_bytes};

const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The free bytes on a disk, and the number below which it is filling up.
pub(super) struct WatchedDisk {
    pub(super) free: watch::Receiver<Option<u64>>,
    pub(super) little: watch::Receiver<u64>,
}

/// Returns the figures of a disk, which are updated until they are dropped.
pub(super) fn watch_free_space(disk: PathBuf, disk_use: DiskUse) -> WatchedDisk {
    let (sender, free) = watch::channel(None);
    let (little_sender, little) = watch::channel(0);
    let poll = move || {
        let mut warning = LastingWarning::default();
        while !sender.is_closed() {
            let now = free_bytes(&disk);
            let little = disk_use.little_room_in(&disk);
            let shown = disk.display();
            match now {
                Some(free) if free < little => {
                    warning.raise(format_args!("{shown} is filling up: {} ({free} bytes are free)", disk_use.advice()));
                }
                Some(_) => warning.clear(format_args!("{shown} has enough free space again")),
                None => {}
            }
            little_sender.send_replace(little);
            sender.send_replace(now);
            std::thread::park_timeout(CHECK_INTERVAL);
        }
    };
    if let Err(error) = std::thread::Builder::new().name("room".to_owned()).spawn(poll) {
        debug!(%error, "cannot start the thread that watches the disk");
    }
    WatchedDisk { free, little }
}

//! Keeps the time of a site outside of its Ledger: in a file for the next start, and for the rest of the process (D7).

use std::path::{Path, PathBuf};
use std::sync::mpsc;

use actix::{Context, Handler, Message as ActixMessage};
use tracing::debug;

use super::Board;
use crate::ledger::home::SavedTime;
use crate::store::durable;
use crate::types::{Height, NodeId, Seq, codec};
use crate::wire::clock::set_process_time;

/// The time after which the file is renewed if the site has got new entries, in milliseconds. After a restart, it must
/// date none before these. A start without a connection takes about as long.
const BUSY_SAVE_INTERVAL_MS: u64 = 4_000;

/// The time of a site, as its Ledger knows it.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct TimeKnown {
    pub(crate) now_ms: u64,
    /// True at a shop, whose time is not that of its machine.
    pub(crate) is_from_voters: bool,
    pub(crate) saved: SavedTime,
    /// The ends of the chain and of the log.
    pub(crate) position: (Height, Seq),
    /// A peer, and the time that it has just reported for its own clock.
    pub(crate) peer_clock: Option<(NodeId, u64)>,
}

#[derive(Default)]
pub(crate) struct TimeKeeper {
    /// The content of the file, and the position at which it was written.
    pub(crate) saved: SavedTime,
    position: (Height, Seq),
    /// The thread that writes the file, so that the Board never waits for a disk.
    writer: Option<mpsc::Sender<SavedTime>>,
    sets_process_time: bool,
}

fn save(path: &Path, time: &SavedTime) -> std::io::Result<()> {
    let mut bytes = Vec::new();
    codec::encode_into(&mut bytes, time);
    durable::replace(path, &bytes, 0o600)
}

impl TimeKeeper {
    /// Reads the file, unless it is missing or damaged. `sets_process_time` is for the only node of a process.
    pub(crate) fn new(path: Option<PathBuf>, sets_process_time: bool) -> Self {
        if sets_process_time {
            // The node may have got a vote since its last start.
            set_process_time(None);
        }
        let Some(path) = path else { return Self { sets_process_time, ..Self::default() } };
        let saved = std::fs::read(&path).ok().and_then(|bytes| codec::decode(&bytes).ok()).unwrap_or_default();
        let (writer, versions) = mpsc::channel();
        let write = move || {
            while let Ok(first) = versions.recv() {
                if let Err(error) = save(&path, &versions.try_iter().last().unwrap_or(first)) {
                    debug!(%error, "the time of the bank is not saved");
                }
            }
        };
        let thread = std::thread::Builder::new().name("time".to_owned()).spawn(write);
        Self { saved, writer: thread.ok().map(|_| writer), sets_process_time, ..Self::default() }
    }
}

impl Board {
    #[must_use]
    pub(crate) fn with_time_keeper(self, time: TimeKeeper) -> Self {
        Self { time, ..self }
    }
}

impl Handler<TimeKnown> for Board {
    type Result = ();

    fn handle(&mut self, time: TimeKnown, _: &mut Context<Self>) {
        let TimeKnown { now_ms, is_from_voters, saved, position, peer_clock } = time;
        self.record_clocks(now_ms, peer_clock);

        let keeper = &mut self.time;
        if keeper.sets_process_time && is_from_voters {
            set_process_time(Some(now_ms));
        }

        let age_ms = saved.floor_ms.unwrap_or(0).abs_diff(keeper.saved.floor_ms.unwrap_or(0));
        let interval_ms = if position == keeper.position { SavedTime::INTERVAL_MS } else { BUSY_SAVE_INTERVAL_MS };
        if age_ms >= interval_ms || saved.guesses != keeper.saved.guesses {
            if let Some(writer) = &keeper.writer {
                drop(writer.send(saved.clone()));
            }
            keeper.saved = saved;
            keeper.position = position;
        }
    }
}

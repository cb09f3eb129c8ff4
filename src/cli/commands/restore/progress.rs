//! Reports how far the work on a long chain has come.

use std::time::Duration;

use tokio::task::yield_now;
use tokio::time::Instant;

use crate::ledger::Block;
use crate::types::Height;

const REPORT_INTERVAL: Duration = Duration::from_secs(2);

/// Interval at which the task lets its caller notice a signal.
const YIELD_INTERVAL: Duration = Duration::from_millis(50);

/// The progress of one pass over a chain.
pub(in crate::cli) struct ChainProgress {
    /// The last block, if it is known.
    last: Option<Height>,
    entries: usize,
    reported: Option<Instant>,
    yielded: Instant,
}

impl ChainProgress {
    pub(in crate::cli) fn new(last: Option<Height>) -> Self {
        Self { last, entries: 0, reported: None, yielded: Instant::now() }
    }

    /// Counts a block, and yields to other tasks now and then. Returns a progress text for the first block, and then
    /// every few seconds.
    pub(in crate::cli) async fn count(&mut self, block: &Block) -> Option<String> {
        self.entries += block.entry_count();
        let now = Instant::now();
        if now >= self.yielded + YIELD_INTERVAL {
            self.yielded = now;
            yield_now().await;
        }
        if self.reported.is_some_and(|reported| now < reported + REPORT_INTERVAL) {
            return None;
        }
        self.reported = Some(now);
        let of = self.last.filter(|last| *last >= block.height()).map(|last| format!(" of {last}"));
        Some(format!("block {}{}, {} entries so far", block.height(), of.unwrap_or_default(), self.entries))
    }
}

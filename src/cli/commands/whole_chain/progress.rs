//! Reports how far the work on a long chain has come, and how long the rest will take.

use std::time::Duration;

use tokio::task::yield_now;
use tokio::time::Instant;

use crate::ledger::Block;
use crate::types::Height;

/// Bounds of the time between two reports. It doubles each time, so that the log of a nightly job stays short.
const REPORT_INTERVAL_MIN: Duration = Duration::from_secs(2);
const REPORT_INTERVAL_MAX: Duration = Duration::from_secs(16);

/// Interval at which the task lets its caller notice a signal.
const YIELD_INTERVAL: Duration = Duration::from_millis(50);

/// The progress of one pass over a chain, from its first block on.
pub(in crate::cli) struct ChainProgress {
    /// The last block, if it is known.
    last: Option<Height>,
    entries: usize,
    began: Instant,
    next_report: Instant,
    yielded: Instant,
}

impl ChainProgress {
    /// Returns a progress whose first report is about the first block.
    pub(in crate::cli) fn new(last: Option<Height>) -> Self {
        let now = Instant::now();
        Self { last, entries: 0, began: now, next_report: now, yielded: now }
    }

    /// Returns a progress that reports nothing about short work.
    pub(in crate::cli) fn if_long(last: Option<Height>) -> Self {
        Self { next_report: Instant::now() + REPORT_INTERVAL_MIN, ..Self::new(last) }
    }

    /// Like [`Self::note`], and yields to other tasks now and then.
    pub(in crate::cli) async fn count(&mut self, block: &Block) -> Option<String> {
        let now = Instant::now();
        if now >= self.yielded + YIELD_INTERVAL {
            self.yielded = now;
            yield_now().await;
        }
        self.note(block)
    }

    /// Counts a block. Returns a progress text every few seconds.
    pub(in crate::cli) fn note(&mut self, block: &Block) -> Option<String> {
        self.entries += block.entry_count();
        let now = Instant::now();
        if now < self.next_report {
            return None;
        }
        let elapsed = now - self.began;
        self.next_report = now + elapsed.clamp(REPORT_INTERVAL_MIN, REPORT_INTERVAL_MAX);
        let height = block.height();
        let entries = self.entries;
        let Some(last) = self.last.filter(|last| *last >= height) else {
            return Some(format!("block {height}, {entries} entries so far"));
        };
        let text = format!("block {height} of {last}, {entries} entries so far");
        if elapsed < REPORT_INTERVAL_MIN {
            return Some(text);
        }
        let seconds_left = elapsed.as_millis() * u128::from(last.0 - height.0) / u128::from(height.0.max(1)) / 1_000;
        Some(format!("{text}, about {} left", rounded_up(seconds_left)))
    }
}

fn rounded_up(seconds: u128) -> String {
    match seconds {
        0..100 => format!("{} s", seconds + 1),
        100..6_000 => format!("{} min", seconds.div_ceil(60)),
        _ => format!("{} h", seconds.div_ceil(3_600)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::Change;
    use crate::types::Hash;

    #[tokio::test(start_paused = true)]
    async fn long_work_reports_the_time_that_is_left_and_short_work_nothing() {
        let mut progress = ChainProgress::if_long(Some(Height(100)));
        let mut reports = Vec::new();
        for height in 1..=100 {
            tokio::time::advance(Duration::from_millis(1_500)).await;
            let block = Block::of_change(Height(height), Hash::ZERO, Hash::ZERO, Change::Level(2)).unwrap();
            reports.extend(progress.note(&block));
        }
        assert_eq!(reports[0], "block 2 of 100, 0 entries so far, about 3 min left");
        assert_eq!(reports.last().unwrap(), "block 93 of 100, 0 entries so far, about 11 s left");
        assert_eq!(reports.len(), 11);
    }
}

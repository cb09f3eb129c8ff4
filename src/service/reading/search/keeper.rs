//! Keeps the ranges of ids complete, so that no search has to read the whole chain.
//!
//! The Board adds each new block. The keeper takes the older ranges from their file, and reads the blocks of those that
//! are still missing from the store: after an upgrade, or if the file is lost or does not fit the chain.

use std::path::PathBuf;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};
use tracing::debug;

use crate::service::Service;
use crate::store::id_ranges::{IdRangesFile, IdSpan, last_of, span_of};
use crate::types::Height;
use crate::wire::client::Failure;

/// Time between two rounds. A start after a kill reads the blocks of that time again.
const INTERVAL: Duration = Duration::from_secs(10);

/// Length of the pause after a read, as a multiple of the duration of the read. Payments go first.
const PAUSE_FACTOR: u32 = 3;

/// Number of spans in one round, so that a restart loses little of a long computation.
const ROUND_SPANS: usize = 1_024;

impl Service {
    /// Completes the ranges of ids for ever, and keeps them in the file at `path`.
    pub(crate) async fn keep_id_ranges(self, path: Option<PathBuf>) {
        let (mut file, mut known) = loop {
            match self.load_id_ranges(path.clone()).await {
                Ok(loaded) => break loaded,
                Err(_) => sleep(INTERVAL).await,
            }
        };

        // The first height that the file lacks.
        let mut unsaved = known.next();
        loop {
            let round_end = last_of(span_of(known) + ROUND_SPANS);
            if let Err(failure) = self.complete_id_ranges(&mut known, round_end).await {
                debug!(failure.message, "the ranges of ids are not complete");
            }

            if known >= unsaved
                && let Some(mut open) = file.take()
            {
                let first = span_of(unsaved);
                let spans: Vec<_> = (first..=span_of(known)).map(|number| self.id_span(number)).collect();
                let written = off_thread(move || (open.write(first, &spans), open)).await;
                if let Some((Ok(()), _)) = written {
                    unsaved = known.next();
                }
                file = written.map(|(_, open)| open);
            }

            if known < round_end {
                sleep(INTERVAL).await;
            }
        }
    }

    fn id_span(&self, number: usize) -> IdSpan {
        self.searches.ranges.lock().span(number)
    }

    /// Adopts the stored ranges if they are of this chain. Returns their file, and the height up to which they reach.
    async fn load_id_ranges(&self, path: Option<PathBuf>) -> Result<(Option<IdRangesFile>, Height), Failure> {
        let Some(path) = path else { return Ok((None, Height(0))) };
        let height = self.head().await?.height;
        let Some((file, spans)) = off_thread(move || IdRangesFile::open(path, height)).await else {
            return Ok((None, Height(0)));
        };
        let Some(last) = spans.last() else { return Ok((Some(file), Height(0))) };
        if self.blocks(last.known, last.known).await?.first().is_none_or(|block| block.hash() != last.tip) {
            return Ok((Some(file), Height(0)));
        }
        self.searches.ranges.lock().adopt(&spans);
        Ok((Some(file), last.known))
    }

    /// Advances `known`, the height up to which all ranges are complete, towards `end` or the end of the chain.
    async fn complete_id_ranges(&self, known: &mut Height, end: Height) -> Result<(), Failure> {
        let end = end.min(self.head().await?.height);
        while *known < end {
            let number = span_of(known.next());
            let last = end.min(last_of(number));
            *known = self.id_span(number).known;
            if *known < last {
                let began = Instant::now();
                for block in &self.blocks(known.next(), last).await? {
                    self.searches.ranges.lock().learn(block);
                }
                sleep(began.elapsed() * PAUSE_FACTOR).await;
            }
        }
        Ok(())
    }
}

/// Runs work that waits for the disk on a thread of its own. Returns `None` if the system has no thread for it.
async fn off_thread<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    let (reply_to, result) = oneshot::channel();
    std::thread::Builder::new().name("id ranges".to_owned()).spawn(move || drop(reply_to.send(work()))).ok()?;
    result.await.ok()
}

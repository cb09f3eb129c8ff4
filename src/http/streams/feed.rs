//! Data that all streams share: the height of the node's chain, and its last blocks as events. A hundred streams cause
//! no more requests to the node than one.

use std::collections::VecDeque;
use std::time::Duration;

use actix_web::web::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::events::event;
use crate::client::{Client, FromNode, Gaps, locked};
use crate::http::Watched;
use crate::http::callers::clients::HttpCaller;
use crate::http::reading::chain::{entry_count, limit_entries};
use crate::http::requests::answer::Problem;
use crate::node::monitor::Monitor;
use crate::output::json::BlockJson;
use crate::types::Height;
use crate::wire::client::Status;
use crate::wire::offload::offload;

/// Interval between two reads of the chain's height.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Timeout of a read for a stream.
pub(super) const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// Approximate size of the cached blocks, for streams that are slightly behind.
pub(crate) const KEPT_BYTES: usize = 16 << 20;

/// An event with its number.
pub(in crate::http) type Numbered = (u64, Bytes);

pub(in crate::http) struct BlockFeed {
    monitor: Watched,
    end: SharedRead<Result<ChainEnd, String>>,
    recent: Mutex<RecentBlocks>,
}

/// The end of the node's chain, at some moment.
#[derive(Clone)]
struct ChainEnd {
    height: u64,
    gaps: Option<FromNode<Gaps>>,
}

/// The last read of a value, and the time at which it began. Any caller can complete the read, so no caller waits for
/// another whose thread may be busy.
struct SharedRead<T>(std::sync::Mutex<Option<(Instant, Shared<BoxFuture<'static, T>>)>>);

impl<T: Clone> SharedRead<T> {
    fn new() -> Self {
        Self(std::sync::Mutex::new(None))
    }

    /// Returns the last read if it began within [`POLL_INTERVAL`], and otherwise a new one from `read`.
    fn recent_or(&self, read: impl FnOnce() -> BoxFuture<'static, T>) -> Shared<BoxFuture<'static, T>> {
        let mut last = locked(&self.0);
        last.take_if(|(began, _)| began.elapsed() >= POLL_INTERVAL);
        last.get_or_insert_with(|| (Instant::now(), read().shared())).1.clone()
    }
}

/// Cached blocks, in height order without gaps.
#[derive(Default)]
struct RecentBlocks {
    blocks: VecDeque<Numbered>,
    bytes: usize,
}

impl RecentBlocks {
    fn last(&self) -> u64 {
        self.blocks.back().map_or(0, |(height, _)| *height)
    }

    /// Returns the cached blocks after the height `last`, or `None` if the next one is not among them.
    fn after(&self, last: u64) -> Option<Vec<Numbered>> {
        let skipped = usize::try_from((last + 1).checked_sub(self.blocks.front()?.0)?).ok()?;
        let found: Vec<_> = self.blocks.iter().skip(skipped).cloned().collect();
        (!found.is_empty()).then_some(found)
    }

    /// Appends blocks, and drops the oldest ones above the limit. After a gap, the cache begins anew.
    fn add(&mut self, found: &[Numbered]) {
        if found.first().is_some_and(|(first, _)| *first != self.last() + 1) {
            *self = Self::default();
        }
        self.bytes += found.iter().map(|(_, event)| event.len()).sum::<usize>();
        self.blocks.extend(found.iter().cloned());
        while self.bytes > KEPT_BYTES && self.blocks.len() > 1 {
            self.bytes -= self.blocks.pop_front().map_or(0, |(_, event)| event.len());
        }
    }
}

impl BlockFeed {
    pub(in crate::http) fn new(monitor: Watched) -> Self {
        Self { monitor, end: SharedRead::new(), recent: Mutex::default() }
    }

    /// Returns the height of the node's chain. It may be outdated by [`POLL_INTERVAL`].
    pub(in crate::http) async fn height(&self) -> Result<u64, Problem> {
        Ok(self.end().await?.height)
    }

    /// Returns why the node's chain may lack blocks. That may be outdated by [`POLL_INTERVAL`].
    pub(in crate::http) async fn gaps(&self) -> Option<FromNode<Gaps>> {
        self.end().await.ok()?.gaps
    }

    /// Returns the status of the node as it is now.
    pub(in crate::http) async fn present_status(&self) -> Option<Status> {
        (self.monitor)().status().await.ok()
    }

    async fn end(&self) -> Result<ChainEnd, Problem> {
        self.end.recent_or(|| read_end((self.monitor)()).boxed()).await.map_err(Problem::busy)
    }

    /// Returns the next blocks after `last`, or none if the chain ends there.
    ///
    /// The blocks may have been read for another caller. The stream has to check that `caller` may read them.
    pub(in crate::http) async fn blocks(&self, caller: &HttpCaller, last: u64) -> Result<Vec<Numbered>, Problem> {
        if self.height().await? <= last {
            return Ok(Vec::new());
        }
        let mut recent = self.recent.lock().await;
        if let Some(found) = recent.after(last) {
            return Ok(found);
        }
        if last < recent.last() {
            // This stream reads old blocks, and the others must not wait for that.
            drop(recent);
            return read(caller, last).await;
        }
        let found = read(caller, last).await?;
        recent.add(&found);
        Ok(found)
    }
}

async fn read_end(monitor: Monitor) -> Result<ChainEnd, String> {
    let status = monitor.status().await.map_err(|error| error.to_string())?;
    let gaps = Gaps::of_chain(&status).map(|told| FromNode { node: status.node, told });
    Ok(ChainEnd { height: status.height.0, gaps })
}

async fn read(caller: &HttpCaller, last: u64) -> Result<Vec<Numbered>, Problem> {
    let client = Client::clone(&*caller.client().await?);
    let mut pages = client.chain(None, Height(last + 1), None, READ_TIMEOUT);
    let blocks = limit_entries(pages.next().await?.unwrap_or_default());
    let units = client.known_units();
    let numbered = move |block: &std::sync::Arc<crate::ledger::Block>| {
        (block.height().0, event("block", block.height().0, &BlockJson::new(block, &units)))
    };
    Ok(offload(entry_count(&blocks), move || blocks.iter().map(numbered).collect::<Vec<_>>()).await)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_caller_that_stalls_during_a_shared_read_delays_no_other() {
        let shared = SharedRead::new();
        let (answer, answered) = tokio::sync::oneshot::channel();
        let mut stalled = shared.recent_or(|| answered.map(Result::unwrap).boxed());
        assert_eq!((&mut stalled).now_or_never(), None);

        answer.send(1).unwrap();
        let read_again = || shared.recent_or(|| async { 2 }.boxed()).now_or_never();
        assert_eq!(read_again(), Some(1));
        tokio::time::advance(POLL_INTERVAL).await;
        assert_eq!(read_again(), Some(2));
    }

    #[test]
    fn blocks_are_kept_without_a_gap_and_within_their_bytes() {
        let blocks = |heights: std::ops::Range<u64>| -> Vec<Numbered> {
            heights.map(|height| (height, Bytes::from(vec![0; KEPT_BYTES / 4]))).collect()
        };
        let heights = |found: Option<Vec<Numbered>>| found.map(|found| found.iter().map(|block| block.0).collect());
        let mut recent = RecentBlocks::default();
        assert_eq!((recent.last(), recent.after(0)), (0, None));
        recent.add(&blocks(5..8));
        assert_eq!(
            [4, 6, 7, 3, 9].map(|last| heights(recent.after(last))),
            [Some(vec![5, 6, 7]), Some(vec![7]), None, None, None]
        );
        recent.add(&blocks(8..10));
        assert_eq!(heights(recent.after(5)), Some(vec![6, 7, 8, 9]), "the first made room");
        recent.add(&blocks(20..21));
        assert_eq!((heights(recent.after(8)), heights(recent.after(19))), (None, Some(vec![20])));
    }
}

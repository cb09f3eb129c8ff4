//! Data that all streams share: the height of the node's chain, and its last blocks as events. A hundred streams cause
//! no more requests to the node than one.

use std::collections::VecDeque;
use std::time::Duration;

use actix_web::web::Bytes;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::events::event;
use crate::client::{FromNode, Gaps};
use crate::http::Watched;
use crate::http::callers::clients::HttpCaller;
use crate::http::reading::chain::limit_entries;
use crate::http::requests::answer::Problem;
use crate::output::json::BlockJson;
use crate::types::Height;
use crate::wire::client::Status;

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
    end: Mutex<Option<ChainEnd>>,
    recent: Mutex<RecentBlocks>,
}

/// The end of the node's chain, at some moment.
#[derive(Clone)]
struct ChainEnd {
    read_at: Instant,
    height: u64,
    gaps: Option<FromNode<Gaps>>,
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
        Self { monitor, end: Mutex::default(), recent: Mutex::default() }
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
        let mut end = self.end.lock().await;
        if let Some(end) = end.as_ref().filter(|end| end.read_at.elapsed() < POLL_INTERVAL) {
            return Ok(end.clone());
        }
        let status = (self.monitor)().status().await.map_err(|error| Problem::busy(error.to_string()))?;
        let gaps = Gaps::of_chain(&status).map(|told| FromNode { node: status.node, told });
        Ok(end.insert(ChainEnd { read_at: Instant::now(), height: status.height.0, gaps }).clone())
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

async fn read(caller: &HttpCaller, last: u64) -> Result<Vec<Numbered>, Problem> {
    let mut pages = caller.client().await?.chain(None, Height(last + 1), None, READ_TIMEOUT);
    let blocks = limit_entries(pages.next().await?.unwrap_or_default());
    let numbered = |block: &std::sync::Arc<crate::ledger::Block>| {
        (block.height().0, event("block", block.height().0, &BlockJson::from(&**block)))
    };
    Ok(blocks.iter().map(numbered).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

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

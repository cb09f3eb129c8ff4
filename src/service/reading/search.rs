//! Searches the chain for an id.
//!
//! The node knows the range of ids in each span of blocks, and a search skips the spans that cannot contain the id.
//! `keeper.rs` completes these ranges, and saves them for the next start. Among the newest blocks, a search reads only
//! those that have the id.

mod keeper;

use std::sync::{Arc, Mutex};

use tokio::sync::Semaphore;

use crate::client::locked;
use crate::ledger::payment_entries::entries_around;
use crate::ledger::{Approval, Block, Entry, Found, Verdict};
use crate::service::callers::caller::Reads;
use crate::service::{Service, failure};
use crate::store::id_ranges::{SharedIdRanges, last_of, span_of};
use crate::types::{Height, Seq, TransferId};
use crate::wire::client::{Failure, FailureCode};

/// Limit of concurrent searches, because each one keeps the store busy.
const SEARCHES_MAX: usize = 2;

/// Number of entries in the largest block that stays in memory after a lookup.
const KEPT_ENTRIES_MAX: usize = 10_000;

/// The uses of an id that a client asks for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::service) enum TraceScope {
    All,
    /// Approved holds. Without `in_chain`, only those that this home remembers.
    Holds {
        in_chain: bool,
    },
}

/// State that all searches of a node share.
pub struct ChainSearches {
    permits: Semaphore,
    pub(crate) ranges: SharedIdRanges,
    last_block: Mutex<Option<Arc<Block>>>,
}

impl Default for ChainSearches {
    fn default() -> Self {
        Self { permits: Semaphore::new(SEARCHES_MAX), ranges: SharedIdRanges::default(), last_block: Mutex::default() }
    }
}

impl Service {
    /// Searches the chain from `height` down, until a span contains the id.
    pub(in crate::service) async fn search(
        &self,
        id: TransferId,
        height: Height,
        reads: &Reads,
    ) -> Result<Vec<Found>, Failure> {
        let Ok(_permit) = self.searches.permits.try_acquire() else {
            return Err(failure(FailureCode::Busy, "Other searches of the chain are in progress. Try again."));
        };
        for number in (0..=span_of(height)).rev() {
            let mut found = Vec::new();
            let visible = |block: &Block| found.extend(traces_in(block, id).filter_map(|one| reads.visible_part(one)));
            self.visit_span(id, number, height, visible).await?;
            if !found.is_empty() {
                return Ok(found);
            }
        }
        Ok(Vec::new())
    }

    /// Visits the blocks that may contain an id, from `height` down, until the end of the span in which `is_found`
    /// returns true. Waits for other searches, because an order needs the result.
    pub(in crate::service) async fn search_until(
        &self,
        id: TransferId,
        height: Height,
        mut is_found: impl FnMut(&Block) -> bool,
    ) -> Result<(), Failure> {
        let _permit = self.searches.permits.acquire().await;
        for number in (0..=span_of(height)).rev() {
            let mut has_found = false;
            self.visit_span(id, number, height, |block| has_found |= is_found(block)).await?;
            if has_found {
                break;
            }
        }
        Ok(())
    }

    /// Reads the block of a known entry, and keeps it for the next lookup. The requests that a client retries after a
    /// lost connection were made together, so most of them are in one block.
    pub(super) async fn block_of_entry(&self, height: Height) -> Result<Option<Arc<Block>>, Failure> {
        let kept = locked(&self.searches.last_block).clone();
        if kept.as_ref().is_some_and(|block| block.height() == height) {
            return Ok(kept);
        }

        let block = self.blocks(height, height).await?.pop();
        *locked(&self.searches.last_block) = block.clone().filter(|block| block.entry_count() <= KEPT_ENTRIES_MAX);
        Ok(block)
    }

    /// Visits the blocks of a span that may contain an id, up to `height`.
    async fn visit_span(
        &self,
        id: TransferId,
        number: usize,
        height: Height,
        mut visit: impl FnMut(&Block),
    ) -> Result<(), Failure> {
        let mut from = self.searches.ranges.lock().start_for(number, id);
        let last = height.min(last_of(number));

        let next_to_read = |from| self.searches.ranges.lock().blocks.next_to_read(id, from, last);
        while let Some(heights) = next_to_read(from) {
            let blocks = self.blocks(*heights.start(), *heights.end()).await?;
            let Some(newest) = blocks.last() else { break };
            from = newest.height().next();
            for block in &blocks {
                self.searches.ranges.lock().learn(block);
                visit(block);
            }
        }
        Ok(())
    }
}

/// Returns the entries of a block with this id.
pub(super) fn traces_in(block: &Block, id: TransferId) -> impl Iterator<Item = Found> {
    let height = Some(block.height());
    let entries = block.entries().filter(move |(entry, ..)| entry.operation.id == id);
    entries.map(move |(Entry { origin, seq, operation }, time_ms, details)| {
        let run = block.runs().iter().find(|run| run.origin == origin);
        let operation_at =
            |seq: Seq| run?.operations.get(usize::try_from(seq.0.checked_sub(run?.first.0)?).ok()?).copied();
        let mut found = Found::new(id, &operation.action, Verdict::Approved(Approval { origin, seq, height }));
        found.parts = entries_around(seq, operation_at, block.extras_of(origin));
        found.described(time_ms, details)
    })
}

//! Searches the chain for an id.
//!
//! Ids begin with their time, so the ids of neighbouring blocks lie close together. Searches remember the range of ids
//! in each span of blocks that they have read, and skip the spans that cannot contain the id. After the first search,
//! a search for a new id reads only the blocks that were added since.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::Semaphore;

use super::caller::Reads;
use super::{Service, failure};
use crate::ledger::payment_parts::parts_around;
use crate::ledger::{Approval, Block, Entry, Found, Verdict};
use crate::types::{Height, Seq, TransferId};
use crate::wire::client::{Failure, FailureCode};

/// Limit of concurrent searches, because each one keeps the store busy.
const SEARCHES_MAX: usize = 2;

/// Number of blocks in a span.
const SPAN_BLOCKS: u64 = 256;

/// The uses of an id that a client asks for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum TraceScope {
    All,
    /// Approved holds. Without `in_chain`, only those that this home remembers.
    Holds {
        in_chain: bool,
    },
}

/// State that all searches of a node share.
pub struct ChainSearches {
    permits: Semaphore,
    by_first_height: Mutex<BTreeMap<Height, IdSpan>>,
}

/// The ids in the blocks of a span that searches have read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct IdSpan {
    first: Height,
    /// The first block that no search has read.
    unread: Height,
    /// The smallest and the largest id.
    ids: Option<(TransferId, TransferId)>,
}

impl IdSpan {
    fn new(first: Height) -> Self {
        Self { first, unread: first, ids: None }
    }

    /// Returns the first block of the span that may contain this id.
    fn start_for(&self, id: TransferId) -> Height {
        if self.ids.is_some_and(|(least, most)| (least..=most).contains(&id)) { self.first } else { self.unread }
    }

    fn add(&mut self, height: Height, ids: impl Iterator<Item = TransferId>) {
        for id in ids {
            self.ids = Some(self.ids.map_or((id, id), |(least, most)| (least.min(id), most.max(id))));
        }
        self.unread = self.unread.max(height.next());
    }
}

impl Default for ChainSearches {
    fn default() -> Self {
        Self { permits: Semaphore::new(SEARCHES_MAX), by_first_height: Mutex::default() }
    }
}

impl ChainSearches {
    fn spans(&self) -> MutexGuard<'_, BTreeMap<Height, IdSpan>> {
        self.by_first_height.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Service {
    /// Searches the chain from `height` down, until a span contains the id.
    pub(super) async fn search(&self, id: TransferId, height: Height, reads: &Reads) -> Result<Vec<Found>, Failure> {
        let Ok(_permit) = self.searches.permits.try_acquire() else {
            return Err(failure(FailureCode::Busy, "other searches of the chain are in progress; ask again"));
        };
        for number in (0..height.0.div_ceil(SPAN_BLOCKS)).rev() {
            let first = Height(number * SPAN_BLOCKS + 1);
            let last = height.min(Height(first.0 + SPAN_BLOCKS - 1));
            let found = self.search_span(id, first, last).await?;
            let found: Vec<_> = found.into_iter().filter_map(|found| reads.visible_part(found)).collect();
            if !found.is_empty() {
                return Ok(found);
            }
        }
        Ok(Vec::new())
    }

    async fn search_span(&self, id: TransferId, first: Height, last: Height) -> Result<Vec<Found>, Failure> {
        let mut span = self.searches.spans().get(&first).copied().unwrap_or(IdSpan::new(first));
        let mut from = span.start_for(id);
        let mut found = Vec::new();
        while from <= last {
            let blocks = self.blocks(from, last).await?;
            let Some(newest) = blocks.last() else { break };
            from = newest.height().next();
            for block in &blocks {
                span.add(block.height(), block.entries().map(|(entry, ..)| entry.operation.id));
                found.extend(traces_in(block, id));
            }
            // If this replaces the span of a search that has read further, the next one reads these blocks again.
            self.searches.spans().insert(first, span);
        }
        Ok(found)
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
        found.parts = parts_around(seq, operation_at, block.extras_of(origin));
        found.described(time_ms, details)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_are_read_again_only_for_an_id_in_the_range_of_their_span() {
        let mut span = IdSpan::new(Height(257));
        assert_eq!(span.start_for(20.into()), Height(257));
        span.add(Height(257), [30, 10].map(TransferId::from).into_iter());
        span.add(Height(258), std::iter::empty());
        span.add(Height(257), std::iter::empty());
        let starts = [9, 10, 20, 30, 31].map(|id| span.start_for(id.into()).0);
        assert_eq!(starts, [259, 257, 257, 257, 259]);
    }
}

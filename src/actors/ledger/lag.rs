//! Decides whether a node is *far behind*: it lacks blocks that a voter announced some seconds ago, and at its recent
//! rate it will not catch up within a till's budget (A10). A busy node lacks only fresh blocks, so it never counts.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use tokio::time::Instant;

use crate::ledger::home::BUDGET_MS;
use crate::types::{Height, NodeId};

/// The time after which an announced block is overdue.
const OVERDUE_AFTER: Duration = Duration::from_secs(3);

const SAMPLE_INTERVAL: Duration = Duration::from_millis(200);

/// The recent heights of a node and of its voters.
#[derive(Default)]
pub(super) struct Lag {
    /// The height in the last heartbeat of each connected voter.
    by_voter: BTreeMap<NodeId, Height>,
    /// The oldest sample comes first, and only that one can be overdue.
    samples: VecDeque<LagSample>,
}

struct LagSample {
    at: Instant,
    announced: Height,
    applied: Height,
}

impl Lag {
    pub(super) fn hear(&mut self, voter: NodeId, height: Height) {
        self.by_voter.insert(voter, height);
    }

    /// Forgets a voter whose link is down. It may be the only node that has its last block.
    pub(super) fn forget(&mut self, voter: NodeId) {
        self.by_voter.remove(&voter);
    }

    pub(super) fn hears_a_voter(&self) -> bool {
        !self.by_voter.is_empty()
    }

    /// Records the node's height, and returns true if the node is far behind. Call this at least once a second.
    pub(super) fn update(&mut self, applied: Height, now: Instant) -> bool {
        let announced = self.by_voter.values().max().copied().unwrap_or_default();
        self.add_sample(LagSample { at: now, announced, applied });

        let is_overdue = |old: &&LagSample| now - old.at >= OVERDUE_AFTER && old.announced > applied;
        let Some(old) = self.samples.front().filter(is_overdue) else { return false };

        // Allow for a block that is arriving right now.
        let progress = u128::from(applied.0.saturating_sub(old.applied.0));
        let expected = 1 + progress * u128::from(BUDGET_MS) / (now - old.at).as_millis();
        u128::from(announced.0.saturating_sub(applied.0)) > expected
    }

    fn add_sample(&mut self, sample: LagSample) {
        let now = sample.at;

        // The process has stood still, which says nothing about its connection.
        if self.samples.back().is_some_and(|last| now - last.at >= OVERDUE_AFTER) {
            self.samples.clear();
        }

        if self.samples.back().is_none_or(|last| now - last.at >= SAMPLE_INTERVAL) {
            self.samples.push_back(sample);
        }
        while self.samples.get(1).is_some_and(|second| now - second.at >= OVERDUE_AFTER) {
            self.samples.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the seconds at which a node is far behind. `heights` gives the announced and the applied height.
    fn far_behind_at(seconds: impl IntoIterator<Item = u64>, heights: fn(u64) -> (u64, u64)) -> Vec<u64> {
        let mut lag = Lag::default();
        let start = Instant::now();
        let is_far_behind = |second: &u64| {
            let (announced, applied) = heights(*second);
            lag.hear("A".parse().unwrap(), Height(announced));
            lag.update(Height(applied), start + Duration::from_secs(*second))
        };
        seconds.into_iter().filter(is_far_behind).collect()
    }

    #[test]
    fn a_backlog_counts_from_its_third_second_until_its_end_is_within_the_budget() {
        assert_eq!(far_behind_at(0..11, |second| (100, 10 * second)), [3, 4, 5, 6, 7]);
    }

    #[test]
    fn a_busy_node_that_lacks_thousands_of_fresh_blocks_is_not_far_behind() {
        assert!(far_behind_at(0..60, |second| (1_000 * (second + 2), 1_000 * second)).is_empty());
    }

    #[test]
    fn neither_one_late_block_nor_a_pause_of_the_process_counts() {
        assert!(far_behind_at(0..10, |_| (8, 7)).is_empty());
        assert!(far_behind_at([0, 20, 21], |_| (100, 7)).is_empty());
    }
}

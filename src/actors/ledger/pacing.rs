//! Settlements of a home whose peers are far away, so that each round trip is noticeable.
//!
//! - Clients that were just answered soon send the next request. The next block waits for these requests, which
//!   would otherwise have to wait for that block and for another one.
//! - Payments to other homes are settled at once, and not when they have aged, so that the payees can spend the
//!   money earlier.
//! - Money for a payment that waits at another site joins this node's collection in progress, and not the next one.

use std::time::Duration;

use tokio::time::Instant;

use crate::actors::shared::distance::Distances;
use crate::ledger::Voters;

/// The next block waits for clients for this fraction of a round trip.
const CLIENT_WAIT_DIVISOR: u32 = 8;

/// The distances to the peers, and the timing of settlements that follows from them.
#[derive(Default)]
pub(super) struct SettlementPacing {
    pub(super) distances: Distances,
    /// Clients that were answered, and may send another request.
    expected: Option<Expected>,
    /// Time of the last settlement of entries that had not aged.
    last_early_settlement: Option<Instant>,
}

/// The requests for which the next block waits.
struct Expected {
    /// Number of waiting requests when all clients have sent another one.
    waiting: usize,
    until: Instant,
}

impl SettlementPacing {
    pub(super) fn among(voters: Voters) -> Self {
        Self { distances: Distances::among(voters), ..Self::default() }
    }

    /// Returns true if a round trip to some peer is noticeable.
    pub(super) fn has_far_peers(&self) -> bool {
        !self.distances.all_answer_within().is_zero()
    }

    /// Records that `count` clients were answered while `waiting` requests were open.
    pub(super) fn expect_next_requests(&mut self, count: usize, waiting: usize) {
        let patience = self.distances.majority_answers_within() / CLIENT_WAIT_DIVISOR;
        let expected = Expected { waiting: waiting + count, until: Instant::now() + patience };
        self.expected = (count > 0 && !patience.is_zero()).then_some(expected);
    }

    /// Returns how much longer the next block waits for clients, or `None` if it need not wait.
    pub(super) fn remaining_wait(&self, waiting: usize) -> Option<Duration> {
        let expected = self.expected.as_ref().filter(|expected| waiting < expected.waiting)?;
        Some(expected.until.saturating_duration_since(Instant::now())).filter(|left| !left.is_zero())
    }

    /// Returns the time after which an entry is settled, at most `age`. With near peers it is `age`. With far ones,
    /// entries are settled at once, but only once in the time that all peers take to answer.
    pub(super) fn settles_after(&self, age: Duration) -> Duration {
        let answers_within = self.distances.all_answer_within();
        if answers_within.is_zero() {
            return age;
        }
        let next = self.last_early_settlement.map(|at| (at + answers_within).saturating_duration_since(Instant::now()));
        next.unwrap_or_default().min(age)
    }

    /// Records that a settlement begins, here or at a peer, so that `settles_after` delays the next one.
    pub(super) fn record_settlement(&mut self) {
        self.last_early_settlement = Some(Instant::now());
    }
}

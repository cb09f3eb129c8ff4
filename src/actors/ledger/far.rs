//! Settlements of a home whose peers are far away, so that each round trip is noticeable.
//!
//! - Clients that were just answered soon send the next request. The next block waits for these requests, which
//!   would otherwise have to wait for that block and for another one.
//! - Payments to other homes are settled at once, and not when they have aged, so that the payees can spend the
//!   money earlier.
//! - Money for a payment that waits at another site joins this node's collection in progress, and not the next one.

use std::time::Duration;

use actix::{AsyncContext as _, Context};
use tokio::time::Instant;

use super::{LedgerActor, VIEWS_MAX};
use crate::actors::distance::Distances;
use crate::actors::message::Examine;
use crate::ledger::{BLOCKS_AHEAD_MAX, Voters};
use crate::paxos::Prepare;

/// The next block waits for clients for this fraction of a round trip.
const CLIENT_WAIT_DIVISOR: u32 = 8;

#[derive(Default)]
pub(super) struct Far {
    pub(super) distances: Distances,
    /// Clients that were answered, and may send another request.
    expected: Option<Expected>,
    /// A request for a settlement waits for these clients.
    is_waiting: bool,
    /// Time of the last settlement of entries that had not aged.
    early: Option<Instant>,
    /// The PREPARE of this node's own collection, while it waits for the logs of the peers.
    pub(super) own_prepare: Option<Prepare>,
}

struct Expected {
    /// Number of waiting requests when all clients have sent another one.
    waiting: usize,
    until: Instant,
}

impl Far {
    pub(super) fn among(voters: Voters) -> Self {
        Self { distances: Distances::among(voters), ..Self::default() }
    }

    /// Records that `count` clients were answered while `waiting` requests were open.
    pub(super) fn answered(&mut self, count: usize, waiting: usize) {
        let patience = self.distances.majority_answers_within() / CLIENT_WAIT_DIVISOR;
        let expected = Expected { waiting: waiting + count, until: Instant::now() + patience };
        self.expected = (count > 0 && !patience.is_zero()).then_some(expected);
    }

    /// Returns how much longer the next block waits for clients, or `None` if it need not wait.
    fn remaining_wait(&self, waiting: usize) -> Option<Duration> {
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
        let next = self.early.map(|early| (early + answers_within).saturating_duration_since(Instant::now()));
        next.unwrap_or_default().min(age)
    }

    /// Records that a settlement begins, here or at a peer, so that `settles_after` delays the next one.
    pub(super) fn settles(&mut self) {
        self.early = Some(Instant::now());
    }
}

impl LedgerActor {
    /// Answers the PREPARE of this node's own collection again, because the log has grown (S6). The second PROMISE
    /// replaces the first one, which is a whole round trip older than the block.
    pub(super) fn renew_own_promise(&mut self) {
        // Other proposers need room for their views.
        let has_room = self.views_held < VIEWS_MAX / 2;
        let is_far = !self.far.distances.all_answer_within().is_zero();
        if let Some(prepare) = self.far.own_prepare.filter(|_| is_far && has_room) {
            self.examine(Examine::Prepare(self.me, prepare));
        }
    }

    /// Requests a settlement of this home's own entries, as soon as clients have sent their next requests. Returns true
    /// if that is now.
    pub(super) fn settle_own(&mut self, ctx: &mut Context<Self>) -> bool {
        let left = self.far.remaining_wait(self.core.waiting_len());
        match left {
            Some(left) => self.wait_for_clients(left, ctx),
            None => self.request_settlement(None),
        }
        left.is_none()
    }

    fn wait_for_clients(&mut self, left: Duration, ctx: &mut Context<Self>) {
        self.far.is_waiting = true;
        ctx.run_later(left, |actor, ctx| {
            // Further clients may have been answered in the meantime.
            match actor.far.remaining_wait(actor.core.waiting_len()).filter(|_| actor.far.is_waiting) {
                Some(left) => actor.wait_for_clients(left, ctx),
                None => actor.settle_held(),
            }
        });
    }

    /// Sends a request for a settlement that waited for clients, if it need not wait longer.
    pub(super) fn settle_held(&mut self) {
        if !self.far.is_waiting || self.far.remaining_wait(self.core.waiting_len()).is_some() {
            return;
        }
        self.far.is_waiting = false;
        if self.blocks_held <= BLOCKS_AHEAD_MAX {
            self.request_settlement(None);
        } else {
            self.deferred_settlement.get_or_insert_default();
        }
    }
}

//! Keeps the signal up to date that tells the requests of tills whether waiting for other sites is useful (A10).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use actix::Context;
use tokio::time::Instant;

use super::LedgerActor;
use super::lag::Lag;
use crate::paxos::roles::{Distance, LinkChanged};
use crate::types::{Height, NodeId};
use crate::wire::reach::{Reach, ReachSignal, Readiness};

/// The signal, and the facts for it that the core lacks.
#[derive(Default)]
pub(super) struct ReachTracker {
    signal: Arc<ReachSignal>,
    serves_early_reads: bool,
    ready_since: Option<Instant>,
    round_trip: Duration,
    lag: Lag,
}

/// The HTTP server of a demo outlives its node.
impl Drop for ReachTracker {
    fn drop(&mut self) {
        self.signal.publish(Reach::default());
    }
}

impl LedgerActor {
    /// Sets the signal to publish. With `serves_early_reads`, tills may read before the node is ready.
    pub(crate) fn publishing(mut self, signal: Arc<ReachSignal>, serves_early_reads: bool) -> Self {
        self.reach.signal = signal;
        self.reach.serves_early_reads = serves_early_reads;
        self
    }

    /// Handles the height in a peer's heartbeat. A shop is ignored, because a false height would decline customers.
    pub(super) fn on_announced(&mut self, peer: NodeId, height: Height, ctx: &mut Context<Self>) {
        if self.core.bank().voters().include(peer) {
            self.reach.lag.hear(peer, height);
            self.update_reach(ctx);
        }
    }

    pub(super) fn on_link_changed(&mut self, link: LinkChanged, ctx: &mut Context<Self>) {
        if !link.up {
            self.reach.lag.forget(link.peer);
        }

        // A shop reaches most nodes through the voters, so it relies on `Reachable` instead of its own links.
        if !self.settlements.is_shop {
            self.set_reachable(&[(link.peer, link.up)], ctx);
        }
        if link.up {
            self.allowances.greet(&self.core, link.peer);
        }
    }

    pub(super) fn on_distance(&mut self, distance: Distance, ctx: &mut Context<Self>) {
        let distances = &mut self.settlements.pacing.distances;
        distances.learn(distance);

        self.reach.round_trip = distances.all_answer_within();
        self.core.set_peer_timeout(self.reach.round_trip.as_millis().try_into().unwrap_or(u64::MAX));
        self.update_reach(ctx);
    }

    /// Computes the signal again, and ends the waits that have become useless.
    pub(super) fn update_reach(&mut self, ctx: &mut Context<Self>) {
        let height = self.core.bank().height();
        let is_far_behind = self.reach.lag.update(height, Instant::now());
        if is_far_behind != self.reach.signal.now().is_far_behind {
            self.call_core(|core| core.set_far_behind(is_far_behind), ctx);
        }

        // A shop that is over its limits gets no blocks of its own, but its questions are still answered.
        let is_only_held = self.core.waits_for_own_limits() && self.reach.lag.hears_a_voter();
        let reach = Reach {
            readiness: self.readiness(),
            expects_blocks: self.core.expects_blocks(),
            is_far_behind,
            unreachable: if is_only_held { BTreeSet::new() } else { self.core.unlinked_sites().clone() },
            round_trip: self.reach.round_trip,
            height,
        };
        self.reach.signal.publish(reach);
    }

    fn readiness(&mut self) -> Readiness {
        if self.core.is_ready() {
            Readiness::ReadySince(*self.reach.ready_since.get_or_insert_with(Instant::now))
        } else if self.core.is_starting() && self.reach.serves_early_reads {
            Readiness::Starting
        } else {
            Readiness::Unavailable
        }
    }
}

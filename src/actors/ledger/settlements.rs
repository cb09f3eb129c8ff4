//! Decides when the Ledger asks for a settlement.
//!
//! A request that a payment needs is sent at once, unless applied blocks are still being written. Three timers cover the
//! other cases:
//!
//! - The *age timer* settles entries that nobody waits for. It runs while the log has entries, and ends when the oldest
//!   one reaches the maximum age, or earlier if the node's peers are far away.
//! - The *beat timer* runs only at a shop, and ends well before the age timer. The shop then asks a voter to collect its
//!   log on the next *beat*, a round that settles the logs of many shops together (D9). So a shop's age timer finds
//!   unsettled entries only if that beat has failed, or if the maximum age is too short for a beat.
//! - The *client timer* delays a request briefly, so that the clients that were just answered can send their next
//!   payments into the same round. `pacing.rs` decides how long that is worth waiting.

use std::sync::Arc;
use std::time::Duration;

use actix::{AsyncContext as _, Context, Handler, Recipient};
use tokio::time::Instant;

use super::LedgerActor;
use super::pacing::SettlementPacing;
use crate::actors::message::RoleMessage;
use crate::actors::narration;
use crate::actors::shared::neighbours::Neighbours;
use crate::actors::shared::round_cause::{ReportSettling, RoundCause, Settling};
use crate::ledger::home::Demand;
use crate::ledger::{ArrivalNumber, BLOCKS_AHEAD_MAX, Home};
use crate::paxos::liaison::{BEAT, gather_meanwhile};
use crate::types::{NodeId, Seq};

/// Time for the request of a shop, and for the round that follows the beat.
pub(crate) const BEAT_MARGIN: Duration = Duration::from_millis(200);

/// The requests for a settlement that are not sent yet, and their timing.
pub(super) struct Settlements {
    neighbours: Arc<dyn Neighbours>,
    /// True at a shop whose Liaison has the voters settle (D1).
    pub(super) is_shop: bool,
    pub(super) pacing: SettlementPacing,
    /// A request that waits for applied blocks to become durable.
    deferred: Option<DeferredSettlement>,
    /// True while the client timer holds a request back.
    is_waiting_for_clients: bool,
    /// Maximum age of an unsettled entry. With `None`, only a lack of money or the size of the log starts a settlement.
    age_max: Option<Duration>,
    is_age_timer_running: bool,
    oldest: Option<OldestEntry>,
    /// The last entry for which the beat timer was started.
    beat_timer_for: Option<Seq>,
    /// The network, which records the cause of each round with its messages.
    observer: Option<Recipient<Settling>>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct DeferredSettlement {
    /// The last request that needs the logs of all nodes. Without one, only this home's entries are to be settled.
    all_logs_for: Option<ArrivalNumber>,
}

/// The first entry of the log.
#[derive(Clone, Copy)]
struct OldestEntry {
    seq: Seq,
    /// The time since which the entry is the first, and no settlement was requested for it.
    since: Instant,
}

/// The age timer that the actor has to start for the first entry of the log.
struct AgeTimer {
    seq: Seq,
    delay: Duration,
}

impl Settlements {
    pub(super) fn new(neighbours: Arc<dyn Neighbours>, pacing: SettlementPacing, age_max: Option<Duration>) -> Self {
        Self {
            neighbours,
            is_shop: false,
            pacing,
            deferred: None,
            is_waiting_for_clients: false,
            age_max,
            is_age_timer_running: false,
            oldest: None,
            beat_timer_for: None,
            observer: None,
        }
    }

    /// Asks the Proposer for a settlement, or at a shop the Liaison.
    pub(super) fn request(&self, home: &Home, all_logs_for: Option<ArrivalNumber>) {
        let demand = if self.is_shop { home.demand(all_logs_for) } else { None };
        if narration::is_on() && demand.is_none() && all_logs_for.is_some() {
            narration::ledger::announce_round(home);
        }
        if demand.is_none() {
            self.report(Some(RoundCause::of(home, all_logs_for)));
        }

        self.neighbours.send(demand.map_or(RoleMessage::Settle(all_logs_for), RoleMessage::Delegate));
    }

    /// Gets the newest entries of the node `me` on their way, although its settlement has not ended (S13). At a voter,
    /// that settlement may be waiting for slow shops (D11).
    pub(super) fn offer_again(&self, me: NodeId, home: &Home) {
        if !self.is_shop {
            self.neighbours.send(gather_meanwhile(me, None));
        } else if home.demand(None).is_some() {
            self.neighbours.send(RoleMessage::Delegate(Demand::OfferAgain));
        }
    }

    /// Reports the cause of a settlement that begins, or with `None` the end of a settlement.
    pub(super) fn report(&self, cause: Option<RoundCause>) {
        if let Some(observer) = &self.observer {
            observer.do_send(Settling(cause));
        }
    }

    /// Keeps a request until Persistence confirms a write. Two requests merge into the one that asks for more.
    pub(super) fn defer(&mut self, all_logs_for: Option<ArrivalNumber>) {
        self.deferred = self.deferred.max(Some(DeferredSettlement { all_logs_for }));
    }

    /// Sends the request that waited for clients, if it need not wait longer.
    pub(super) fn request_if_clients_are_back(&mut self, home: &Home, unwritten_blocks: usize) {
        if !self.is_waiting_for_clients || self.pacing.remaining_wait(home.waiting_len()).is_some() {
            return;
        }

        self.is_waiting_for_clients = false;
        if unwritten_blocks <= BLOCKS_AHEAD_MAX {
            self.request(home, None);
        } else {
            self.defer(None);
        }
    }

    /// Returns how much longer a request waits for clients, or `None` if none has to.
    fn remaining_wait(&self, home: &Home) -> Option<Duration> {
        if self.is_waiting_for_clients { self.pacing.remaining_wait(home.waiting_len()) } else { None }
    }

    /// Notes the first entry of the log, and returns a timer for it unless one is running.
    fn start_age_timer(&mut self, home: &Home) -> Option<AgeTimer> {
        let age_max = self.age_max?;
        if home.log().len() == 0 {
            return None;
        }

        let seq = home.log_first();
        self.oldest.take_if(|oldest| oldest.seq != seq);
        let since = self.oldest.get_or_insert_with(|| OldestEntry { seq, since: Instant::now() }).since;

        if std::mem::replace(&mut self.is_age_timer_running, true) {
            return None;
        }

        let left = age_max.saturating_sub(since.elapsed());
        let delay = if self.age_for_beat().is_some() { left } else { self.pacing.settles_after(left) };
        Some(AgeTimer { seq, delay })
    }

    /// Returns the age at which this node asks for the beat, if it is a shop whose entries can wait for one.
    fn age_for_beat(&self) -> Option<Duration> {
        if self.is_shop { self.age_max.and_then(age_for_beat) } else { None }
    }

    /// Returns true if the entry `seq`, whose timer has ended, is still unsettled. Otherwise later entries get a timer
    /// for the rest of their time.
    fn end_age_timer(&mut self, home: &Home, seq: Seq) -> bool {
        self.is_age_timer_running = false;
        self.pacing.record_settlement();
        self.oldest.take_if(|oldest| oldest.seq == seq).is_some() && home.log_first() == seq
    }
}

impl Handler<ReportSettling> for LedgerActor {
    type Result = ();

    fn handle(&mut self, ReportSettling(observer): ReportSettling, _: &mut Context<Self>) {
        self.settlements.observer = Some(observer);
    }
}

impl LedgerActor {
    /// Requests a settlement of this home's own entries, as soon as clients have sent their next requests. Returns true
    /// if that is now.
    pub(super) fn request_own_settlement(&mut self, ctx: &mut Context<Self>) -> bool {
        let left = self.settlements.pacing.remaining_wait(self.core.waiting_len());
        match left {
            Some(left) => self.run_client_timer(left, ctx),
            None => self.settlements.request(&self.core, None),
        }
        left.is_none()
    }

    /// Starts the client timer, which sends the request for a settlement when it ends.
    fn run_client_timer(&mut self, left: Duration, ctx: &mut Context<Self>) {
        self.settlements.is_waiting_for_clients = true;
        ctx.run_later(left, |actor, ctx| {
            // Further clients may have been answered in the meantime.
            match actor.settlements.remaining_wait(&actor.core) {
                Some(left) => actor.run_client_timer(left, ctx),
                None => actor.settlements.request_if_clients_are_back(&actor.core, actor.outbox.held().blocks),
            }
        });
    }

    /// Sends a request for a settlement that had to wait for unwritten blocks, unless these have settled everything.
    pub(super) fn send_deferred_settlement(&mut self, ctx: &mut Context<Self>) {
        let Some(DeferredSettlement { all_logs_for }) = self.settlements.deferred.take() else { return };
        self.update_time();
        match self.core.end_needless_settlement(all_logs_for) {
            Some(effects) => self.enqueue(effects, ctx),
            None => self.settlements.request(&self.core, all_logs_for),
        }
    }

    /// Starts the beat timer at a shop, once for each entry that becomes the first of its log.
    pub(super) fn run_beat_timer(&mut self, ctx: &mut Context<Self>) {
        let Some(age) = self.settlements.age_for_beat() else { return };
        if self.core.log().len() == 0 {
            return;
        }

        let seq = self.core.log_first();
        if self.settlements.beat_timer_for.replace(seq) == Some(seq) {
            return;
        }
        ctx.run_later(age, move |actor, _| {
            if actor.core.log_first() == seq && actor.core.demand(None).is_some() {
                actor.neighbours.send(RoleMessage::Delegate(Demand::Routine));
            }
        });
    }

    /// Starts the age timer, if the log has entries and the timer is not running.
    pub(super) fn run_age_timer(&mut self, ctx: &mut Context<Self>) {
        let Some(AgeTimer { seq, delay }) = self.settlements.start_age_timer(&self.core) else { return };
        ctx.run_later(delay, move |actor, ctx| {
            let is_due = actor.settlements.end_age_timer(&actor.core, seq);
            let effects = if is_due { actor.core.settle_log() } else { Vec::new() };
            actor.enqueue(effects, ctx);
        });
    }
}

/// Returns the age at which a shop asks for the next beat, or `None` if its entries cannot wait for one.
fn age_for_beat(age_max: Duration) -> Option<Duration> {
    age_max.checked_sub(BEAT + BEAT_MARGIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn d9_age_and_beat_together_stay_below_the_maximum_age() {
        assert_eq!(age_for_beat(Duration::from_secs(2)), Some(Duration::from_millis(100)));
        assert_eq!(age_for_beat(Duration::from_secs(1)), None);
    }
}

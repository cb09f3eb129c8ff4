//! The Proposer runs the rounds of Paxos that put approved payments into blocks, which is called *settling*.
//!
//! Each node approves payments locally, and keeps them in its *log* until they are settled. When the Ledger actor asks
//! for a settlement, a round takes three steps:
//!
//! 1. The Proposer sends PREPARE. Each PROMISE carries the log of its sender, so this phase is called a *collection*.
//! 2. The Ledger composes a block from the logs, and the Proposer sends that block in an ACCEPT.
//! 3. Once a block is chosen, the Proposer reports the outcome. Only then may the Ledger refuse a payment for
//!    insufficient funds, because another node's log could have contained a credit.
//!
//! The *core*, [`crate::paxos::Proposer`], makes the decisions without I/O or clocks. This actor sends its messages,
//! and chooses the duration of its timers. It writes nothing, because this node's Acceptor makes each ballot durable as
//! a promise before anything is proposed under it.
//!
//! The core upholds rules R2 to R6 and R9 of `docs/internals/protocol.md`.

mod patience;
mod silent_peers;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, ActorContext, AsyncContext, Context, Handler, SpawnHandle};
use tracing::{debug, info, info_span};

use super::message::{ROLE_MAILBOX, Stop};
use super::shared::counts::{CountWith, Counts};
use super::shared::distance::Distances;
use super::shared::neighbours::Neighbours;
use crate::ledger::{Composition, Value};
use crate::paxos::proposer::{NO_REQUEST, SLOW_SHOPS_TICK};
use crate::paxos::roles::{RoleStep, ToProposer};
use crate::paxos::{Message, Proposer, ProposerAction, ProposerTimer};
use crate::types::entropy::Entropy;
use crate::types::{Ballot, CollectionNumber};
use patience::RefusalDelay;
use silent_peers::SilentPeers;

/// Timeouts of a proposer. They are longer if peers are measured to be far away.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProposerTiming {
    /// Time to wait for an answer before the same message is sent again.
    pub repeat: Duration,
    /// Time to wait for the remaining connected voters after a majority has answered. With `None`, the proposer waits
    /// for as long as they are connected (R9).
    ///
    /// Peers that were too slow are asked again before a request is refused.
    pub grace: Option<Duration>,
    /// Time to wait for another proposer's block at the first attempt. It doubles with each attempt, and jitter
    /// shortens it by up to half.
    pub wait_min: Duration,
    /// The longest time to wait for another proposer's block.
    pub wait_max: Duration,
}

/// Assumed response time of a peer that has not been measured yet. It is TCP's initial timeout (RFC 6298).
const DEFAULT_ROUND_TRIP: Duration = Duration::from_secs(1);

/// Number of round trips that another proposer needs for a block: PREPARE, ACCEPT, COMMIT, and one as a margin.
const ROUND_TRIPS_PER_BLOCK: u32 = 4;

/// Number of times that the delay before a repeated message doubles.
const REPEAT_DOUBLINGS_MAX: u32 = 3;

/// The actor that collects the nodes' logs and proposes blocks.
pub struct ProposerActor {
    core: Proposer,
    /// The other actors of this node. Messages for peers go through them, too.
    neighbours: Arc<dyn Neighbours>,
    /// Keeps the Ledger from refusing a recent payment while the log of a connected peer is missing.
    refusal_delay: RefusalDelay,
    metrics: Option<Arc<Counts>>,

    timing: ProposerTiming,
    timers: BTreeMap<TimerKind, SpawnHandle>,
    /// The measured response times of the peers, which lengthen the timeouts.
    distances: Distances,
    silent_peers: SilentPeers,
    /// The source of the jitter that keeps competing proposers apart.
    entropy: Entropy,
}

/// The kinds of timers. At most one of each kind is running.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum TimerKind {
    /// Sends an unanswered PREPARE or ACCEPT again.
    Repeat,
    /// Ends the wait for the remaining logs after a majority has promised.
    Grace,
    /// Ends the wait for another proposer's block.
    Wait,
    /// Checks for missing logs of *shops*, which are nodes without a vote, and may have slow connections.
    SlowShops,
}

impl ProposerActor {
    pub(crate) fn new(
        core: Proposer,
        neighbours: Arc<dyn Neighbours>,
        timing: ProposerTiming,
        entropy: Entropy,
    ) -> Self {
        let distances = Distances::among(core.voters());
        Self {
            core,
            neighbours,
            refusal_delay: RefusalDelay::default(),
            metrics: None,
            timing,
            timers: BTreeMap::new(),
            distances,
            silent_peers: SilentPeers::default(),
            entropy,
        }
    }
}

impl Actor for ProposerActor {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        ctx.set_mailbox_capacity(ROLE_MAILBOX);
    }
}

impl Handler<ToProposer> for ProposerActor {
    type Result = ();

    fn handle(&mut self, message: ToProposer, ctx: &mut Context<Self>) {
        self.observe(&message);

        let reports_rival = matches!(message, ToProposer::Nack(..) | ToProposer::Overtaken(..));
        let ballot_before = self.core.ballot();
        let actions = self.core.handle(message);
        if reports_rival {
            self.count_ballot_if_lost(ballot_before);
        }

        self.perform(actions, 0, ctx);
    }
}

/// The node supplies the counters of its metrics.
impl Handler<CountWith> for ProposerActor {
    type Result = ();

    fn handle(&mut self, CountWith(metrics): CountWith, _: &mut Context<Self>) {
        self.metrics = Some(metrics);
    }
}

impl Handler<Stop> for ProposerActor {
    type Result = ();

    fn handle(&mut self, _: Stop, ctx: &mut Context<Self>) {
        ctx.stop();
    }
}

// ---- Messages to and from the core

impl ProposerActor {
    /// Logs a message on its way to the core, and records the times that the core cannot measure.
    fn observe(&mut self, message: &ToProposer) {
        match message {
            ToProposer::Distance(distance) => {
                self.distances.learn(*distance);
                self.silent_peers.hear(distance.peer);
            }
            ToProposer::Promise(from, _) => self.silent_peers.hear(*from),
            ToProposer::Settle(last_request) => {
                self.refusal_delay.on_settlement_request(last_request.unwrap_or(NO_REQUEST));
            }
            ToProposer::Composed(_, Composition { value: Value::Adopted(block), .. }) => {
                info!(height = %block.height(), "finishing a block that another proposer left");
            }
            ToProposer::Nack(from, nack) => {
                debug!(%from, kind = ?nack.kind, "NACK");
                self.silent_peers.hear(*from);
            }
            _ => {}
        }
    }

    /// Performs the core's actions, each of which is a message to send or a timer to start.
    ///
    /// `repeats` is the number of times in a row that the messages have been repeated, and is 0 for new messages. It
    /// lengthens the delay before the next repetition.
    fn perform(&mut self, actions: Vec<ProposerAction>, repeats: u32, ctx: &mut Context<Self>) {
        let height = self.core.height().next();
        let _span = self.core.ballot().map(|ballot| info_span!("round", %ballot, %height).entered());

        for mut action in actions {
            log_action(&action);

            match &mut action {
                ProposerAction::Send(_, Message::Prepare(prepare)) => self.record_prepare(prepare.collection, ctx),
                // If a connected peer's log is missing, the Ledger may refuse only payments that have waited long.
                ProposerAction::Done(outcome) => *outcome = self.refusal_delay.restrict(outcome.clone()),
                ProposerAction::Halt(_) => ctx.stop(),
                _ => {}
            }

            match action.into_step() {
                RoleStep::Send(message) => self.neighbours.send(message),
                RoleStep::Own(timer) => self.start_timer(timer, repeats, ctx),
            }
        }

        self.update_slow_shops_timer(ctx);
    }

    /// Notices the first PREPARE of a collection, with which a new round begins.
    fn record_prepare(&mut self, collection: CollectionNumber, ctx: &mut Context<Self>) {
        let is_new_round = self.refusal_delay.begin_collection(collection);
        if !is_new_round {
            return;
        }

        if let Some(metrics) = &self.metrics {
            metrics.round();
        }

        // A straggler timeout that is still running belongs to the previous collection.
        self.cancel_timer(TimerKind::Grace, ctx);
    }

    fn count_ballot_if_lost(&self, ballot_before: Option<Ballot>) {
        let is_lost = ballot_before.is_some() && ballot_before != self.core.ballot();
        if is_lost && let Some(metrics) = &self.metrics {
            metrics.ballot_lost();
        }
    }
}

// ---- Timers

impl ProposerActor {
    /// Starts a timer for the core, and cancels the running timer of the same kind.
    fn start_timer(&mut self, timer: ProposerTimer, repeats: u32, ctx: &mut Context<Self>) {
        let (kind, delay) = match timer {
            ProposerTimer::Repeat => (TimerKind::Repeat, self.repeat_delay(repeats)),
            ProposerTimer::Grace => {
                let Some(grace_min) = self.timing.grace else { return };
                (TimerKind::Grace, self.grace_period(grace_min))
            }
            ProposerTimer::Wait { attempt } => (TimerKind::Wait, self.draw_backoff(attempt)),
        };

        let handle = ctx.run_later(delay, move |actor, ctx| actor.on_timeout(timer, repeats, ctx));
        if let Some(previous) = self.timers.insert(kind, handle) {
            ctx.cancel_future(previous);
        }
    }

    fn cancel_timer(&mut self, kind: TimerKind, ctx: &mut Context<Self>) {
        if let Some(handle) = self.timers.remove(&kind) {
            ctx.cancel_future(handle);
        }
    }

    fn on_timeout(&mut self, timer: ProposerTimer, earlier_repeats: u32, ctx: &mut Context<Self>) {
        // Look for missing logs first, because the core stops waiting for them when it handles the timer.
        if timer == ProposerTimer::Grace && !self.core.awaited().is_empty() {
            self.refusal_delay.mark_incomplete();
            self.silent_peers.miss_grace();
        }

        let actions = self.core.on_timer(timer);
        let repeats = if timer == ProposerTimer::Repeat { earlier_repeats + 1 } else { 0 };
        self.perform(actions, repeats, ctx);
    }

    /// Keeps a timer running for as long as any request waits for the log of a slow shop (D10).
    fn update_slow_shops_timer(&mut self, ctx: &mut Context<Self>) {
        if !self.core.has_postponed_requests() {
            return self.cancel_timer(TimerKind::SlowShops, ctx);
        }

        self.timers.entry(TimerKind::SlowShops).or_insert_with(|| {
            ctx.run_later(SLOW_SHOPS_TICK, |actor, ctx| {
                actor.timers.remove(&TimerKind::SlowShops);
                let actions = actor.core.on_slow_shops_tick();
                actor.perform(actions, 0, ctx);
            })
        });
    }

    /// Returns the time until a message is repeated. It doubles, because further copies of a large block would only
    /// congest a slow connection.
    fn repeat_delay(&self, repeats: u32) -> Duration {
        let first_delay = self.timing.repeat.max(self.distances.majority_answers_within());
        first_delay * (1 << repeats.min(REPEAT_DOUBLINGS_MAX))
    }

    /// Returns the time to wait for the remaining logs after a majority has promised.
    fn grace_period(&mut self, grace_min: Duration) -> Duration {
        // Any missing log may contain the funds that a request needs, so even the slowest peer gets its usual time.
        let needed_peers = if self.core.has_waiting_requests() { self.core.awaited() } else { Vec::new() };
        let missing_peers = self.silent_peers.begin_grace(needed_peers);
        let response_times = missing_peers.iter().map(|peer| self.distances.of(*peer).unwrap_or(DEFAULT_ROUND_TRIP));
        response_times.fold(grace_min, Duration::max)
    }

    /// Returns the time to wait for another proposer's block. It is random, because two proposers with equal delays
    /// could outbid each other for ever.
    fn draw_backoff(&mut self, attempt: u32) -> Duration {
        let block_time = self.distances.majority_answers_within() * ROUND_TRIPS_PER_BLOCK;
        let shortest = self.timing.wait_min.max(block_time);
        let longest = self.timing.wait_max.max(2 * block_time);

        let backoff = shortest.saturating_mul(1 << attempt.min(16)).min(longest);
        self.entropy.upper_half(backoff)
    }
}

fn log_action(action: &ProposerAction) {
    match action {
        ProposerAction::Send(to, Message::Prepare(prepare)) => {
            debug!(%to, collection = prepare.collection.0, "PREPARE");
        }
        // Another node is proposing, and gets this node's log for its next block.
        ProposerAction::Offer(prepare) => {
            debug!(to = %prepare.ballot.node, height = %prepare.height, "offering the log");
        }
        ProposerAction::Proposed(_, block) => {
            debug!(hash = block.hash().short(), entries = block.entry_count(), "proposing a block");
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests;

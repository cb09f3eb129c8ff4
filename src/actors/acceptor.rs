//! The Acceptor answers the two requests of Paxos: PREPARE with a promise, and ACCEPT with a vote.
//!
//! Each instance of Paxos chooses one block of the chain, and the block's number is its *height*. A request takes three
//! steps:
//!
//! 1. The Ledger actor *examines* the request, because only the Ledger knows the chain. It adds this node's height, and
//!    either the payments that are in no block yet (for PREPARE) or whether the proposed block is valid (for ACCEPT).
//! 2. The *core*, [`crate::paxos::Acceptor`], decides. It does no I/O, and returns what to write and what to send.
//! 3. The answer waits in the outbox until the Persistence actor has made the promise or the vote durable.
//!
//! If no block follows a vote in time, the proposer may have crashed, so the actor asks this node's Proposer to finish
//! the round.
//!
//! The core upholds rules R1, R3, R5, R6 and R13 of `docs/internals/protocol.md`.

use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, ActorContext, AsyncContext, Context, Handler, Recipient, SpawnHandle};
use tracing::{debug, info_span};

use super::message::{Durable, Examine, ROLE_MAILBOX, RoleMessage, Stop};
use super::shared::distance::Distances;
use super::shared::lasting::LastingWarning;
use super::shared::neighbours::Neighbours;
use super::shared::outbox::Outbox;
use crate::ledger::Voters;
use crate::ledger::effect::Effect;
use crate::paxos::proposer::NO_REQUEST;
use crate::paxos::roles::{RoleStep, ToAcceptor};
use crate::paxos::{Accepted, Acceptor, AcceptorAction, Message};
use crate::types::{Ballot, Height};

/// Maximum number of actions that wait for the store. It is small, because a PROMISE may carry thousands of payments.
const HELD_MAX: usize = 32;

/// Number of round trips in which a block should follow a vote. This covers the other votes, the COMMIT that announces
/// the result, and a margin for a distant proposer.
const ROUND_TRIPS_PER_OUTCOME: u32 = 4;

/// The actor that makes this node's promises and casts its votes.
pub struct AcceptorActor {
    core: Acceptor,
    /// The other actors of this node. Messages for peers go through them, too.
    neighbours: Arc<dyn Neighbours>,
    /// Actions that wait until the records before them are durable.
    outbox: Outbox<AcceptorAction>,
    /// The measured response times of the peers.
    distances: Distances,

    /// The shortest time to wait for a block after a vote.
    vote_timeout_min: Duration,
    /// The timer of the latest vote. Earlier votes need none, because each vote replaces the previous one.
    vote_timer: Option<SpawnHandle>,
    /// The height of the vote that no block has followed in time.
    overdue: Option<Height>,
    cannot_settle: LastingWarning,
}

impl AcceptorActor {
    /// Creates the actor. Persistence confirms its writes to `own_address`.
    pub(crate) fn new(
        core: Acceptor,
        neighbours: Arc<dyn Neighbours>,
        own_address: Recipient<Durable>,
        vote_timeout_min: Duration,
    ) -> Self {
        let outbox = Outbox::new(neighbours.clone(), own_address);
        Self {
            core,
            neighbours,
            outbox,
            distances: Distances::default(),
            vote_timeout_min,
            vote_timer: None,
            overdue: None,
            cannot_settle: LastingWarning::default(),
        }
    }

    /// Sets the nodes that count towards a majority.
    pub(crate) fn among(self, voters: Voters) -> Self {
        Self { core: self.core.among(voters), distances: Distances::among(voters), ..self }
    }
}

impl Actor for AcceptorActor {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        ctx.set_mailbox_capacity(ROLE_MAILBOX);

        // The store may contain a vote from before the restart, which needs its timer again.
        let effects = self.core.start();
        self.enqueue(effects, ctx);
    }
}

impl Handler<ToAcceptor> for AcceptorActor {
    type Result = ();

    fn handle(&mut self, message: ToAcceptor, ctx: &mut Context<Self>) {
        match message {
            ToAcceptor::Request(request) => self.ask_ledger_to_examine(request),
            ToAcceptor::Distance(distance) => {
                self.distances.learn(distance);
                self.core.on_distance(distance);
            }

            // Requests that the Ledger has examined, and events such as a new block.
            message => {
                let effects = self.core.handle(message);
                self.enqueue(effects, ctx);
            }
        }
    }
}

/// Persistence confirms a write.
impl Handler<Durable> for AcceptorActor {
    type Result = ();

    fn handle(&mut self, durable: Durable, ctx: &mut Context<Self>) {
        let released = self.outbox.on_durable(durable);
        self.perform(released, ctx);
    }
}

impl Handler<Stop> for AcceptorActor {
    type Result = ();

    fn handle(&mut self, _: Stop, ctx: &mut Context<Self>) {
        ctx.stop();
    }
}

impl AcceptorActor {
    /// Passes a PREPARE or ACCEPT to the Ledger, which sends it back as `ToAcceptor::Examined`.
    fn ask_ledger_to_examine(&self, request: Examine) {
        // Dropping a request is safe, because proposers repeat unanswered requests.
        if self.outbox.len() >= HELD_MAX {
            return;
        }

        // The Learner keeps the proposed block, so that the COMMIT only needs to carry its hash.
        if let Examine::Accept(proposer, accept) = &request {
            self.neighbours.send(RoleMessage::AskedFor(*proposer, accept.block.clone()));
        }

        self.neighbours.send(RoleMessage::Examine(request));
    }

    /// Sends the core's records to Persistence, and performs each action once the records before it are durable.
    fn enqueue(&mut self, effects: Vec<Effect<AcceptorAction>>, ctx: &mut Context<Self>) {
        let released = self.outbox.push(effects);
        self.perform(released, ctx);
    }

    /// Performs actions that the outbox has released. Each is a message to send, or a vote that needs a timer.
    fn perform(&mut self, actions: Vec<AcceptorAction>, ctx: &mut Context<Self>) {
        for action in actions {
            if let AcceptorAction::Send(to, Message::Accepted(Accepted { ballot, height, hash })) = &action {
                info_span!("round", %ballot, %height).in_scope(|| debug!(hash = hash.short(), %to, "voted"));
            }

            match action.into_step() {
                RoleStep::Send(message) => self.neighbours.send(message),
                RoleStep::Own((ballot, height)) => self.start_vote_timer(ballot, height, ctx),
            }
        }
    }

    fn start_vote_timer(&mut self, ballot: Ballot, height: Height, ctx: &mut Context<Self>) {
        if self.overdue.is_some_and(|overdue| overdue < height) {
            self.end_overdue_vote();
        }

        let round_trip = self.distances.majority_answers_within();
        let timeout = self.vote_timeout_min.max(round_trip * ROUND_TRIPS_PER_OUTCOME);

        let timer = ctx.run_later(timeout, move |actor, ctx| actor.on_vote_timeout(ballot, height, ctx));
        if let Some(previous) = self.vote_timer.replace(timer) {
            ctx.cancel_future(previous);
        }
    }

    /// Asks the Proposer for a round if no block has followed this vote, and checks again later.
    fn on_vote_timeout(&mut self, ballot: Ballot, height: Height, ctx: &mut Context<Self>) {
        if !self.core.unresolved(ballot, height) {
            return self.end_overdue_vote();
        }

        // One round usually finishes the work of a proposer that has crashed, so only a second timeout is a problem.
        debug!(%ballot, %height, "the outcome of a vote is unknown; starting a round to learn it");
        if self.overdue.replace(height) == Some(height) {
            self.cannot_settle.raise(format_args!(
                "block {height} cannot be settled, because too few voters are reachable and can write; retrying"
            ));
        }

        // `Some` forces a round with PREPARE, which finds the other nodes' votes. No client's request waits for it.
        self.neighbours.send(RoleMessage::Settle(Some(NO_REQUEST)));
        self.start_vote_timer(ballot, height, ctx);
    }

    fn end_overdue_vote(&mut self) {
        if let Some(height) = self.overdue.take() {
            self.cannot_settle.clear(format_args!("block {height} is settled now"));
        }
    }
}

#[cfg(test)]
mod tests;

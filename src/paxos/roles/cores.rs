//! Connects the cores of the roles with their mail: the function that handles each message, and the message that each
//! action sends.
//!
//! A *core* has the rules of a role, without I/O: it takes a message, and returns actions for its actor to perform. The
//! cores have no clocks, so their actors use the `Distance` (answer time) of peers for timers.
//!
//! Each core of Paxos checks its invariants after each message, in release builds too, because a node that stops does
//! less harm than one that votes wrongly. No message of a peer may be able to break an invariant, which
//! `tests/hostile/cores.rs` checks.

use super::{Examined, HelloHeard, LinkChanged, RoleMessage, ToAcceptor, ToLearner, ToProposer, ToReconcile};
use crate::ledger::Change;
use crate::ledger::effect::Effect;
use crate::paxos::reconcile::{Reconcile, ReconcileAction, ReconcileTimer};
use crate::paxos::{
    Acceptor, AcceptorAction, BlocksRequest, Learner, LearnerAction, Message, Proposer, ProposerAction, ProposerTimer,
};
use crate::types::{Ballot, Height, NodeId};

/// An action of a core, as its caller performs it.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "most steps are messages, and none is stored")]
#[cfg_attr(test, derive(PartialEq))]
pub enum RoleStep<T> {
    /// A message for other roles.
    Send(RoleMessage),
    /// Work that stays with the role, such as a timer to start.
    Own(T),
}

impl Acceptor {
    /// Handles a message.
    ///
    /// Ignores [`ToAcceptor::Request`]: a promise needs this node's log, and a vote needs a check of the block. So the
    /// caller passes a PREPARE or ACCEPT to the Ledger first, which returns it as [`ToAcceptor::Examined`].
    pub fn handle(&mut self, message: ToAcceptor) -> Vec<Effect<AcceptorAction>> {
        let before = self.progress();
        let effects = self.dispatch(message);
        self.assert_invariants(before, &effects);
        effects
    }

    fn dispatch(&mut self, message: ToAcceptor) -> Vec<Effect<AcceptorAction>> {
        match message {
            ToAcceptor::Examined(Examined::Prepare(from, prepare, view)) => {
                return self.on_prepare(from, prepare, view);
            }
            ToAcceptor::Examined(Examined::Accept(from, accept, verdict)) => {
                return self.on_accept(from, accept, verdict);
            }
            ToAcceptor::Applied(height) => return self.on_applied(height),
            // The node halts if the peer has seen a promise or a vote that this store has lost (R13).
            ToAcceptor::Witness(peer, known) => return self.witness(peer, known.promised, known.accepted),
            ToAcceptor::Idle(idle) => self.on_idle(idle.ballot),
            ToAcceptor::Admitted => self.admit(),
            ToAcceptor::Distance(distance) => self.on_distance(distance),
            ToAcceptor::Request(_) => {}
        }
        Vec::new()
    }
}

impl AcceptorAction {
    /// Returns the message to send, or the ballot and height of a vote. The caller starts a timer for that vote, and
    /// asks for a round if its outcome stays unknown.
    pub fn into_step(self) -> RoleStep<(Ballot, Height)> {
        RoleStep::Send(match self {
            Self::Send(to, message) => RoleMessage::Transmit(to, message),
            Self::Overtaken(ballot, height) => RoleMessage::Overtaken(ballot, height),
            Self::Gap(height) => RoleMessage::Gap(height),
            // The node's height has changed, so the Ledger examines the request again, as if it had just arrived.
            Self::AskAgain(from, message) => RoleMessage::Delivered(from, message),
            Self::Watch(ballot, height) => return RoleStep::Own((ballot, height)),
        })
    }
}

impl Learner {
    /// Handles a message.
    pub fn handle(&mut self, message: ToLearner) -> Vec<LearnerAction> {
        let before = self.progress();
        let actions = self.dispatch(message);
        self.assert_invariants(before, &actions);
        actions
    }

    fn dispatch(&mut self, message: ToLearner) -> Vec<LearnerAction> {
        match message {
            ToLearner::Proposed(ballot, block) => {
                self.on_proposed(ballot, block);
                Vec::new()
            }
            ToLearner::AskedFor(proposer, block) => self.on_asked_for(proposer, block),
            ToLearner::Accepted(from, vote) => self.on_accepted(from, vote),
            ToLearner::Commit(from, commit) => self.on_commit(from, commit),
            ToLearner::Fetched(blocks) => self.on_fetched(blocks),
            ToLearner::CompareTip(peer, height, tip) => self.compare(peer, height, tip),
            ToLearner::SiteAdded(site) => {
                self.add_site(site);
                Vec::new()
            }
            ToLearner::Applied(block) => self.on_applied(&block),
        }
    }
}

impl LearnerAction {
    /// Returns the message to send.
    pub fn into_message(self) -> RoleMessage {
        match self {
            Self::Send(to, message) => RoleMessage::Transmit(to, message),
            Self::Apply(block, urgency) => RoleMessage::Apply(block, urgency),
            Self::Gap(height) => RoleMessage::Gap(height),
            Self::Halt(reason) => RoleMessage::Halt(reason),
        }
    }
}

impl Proposer {
    /// Handles a message.
    pub fn handle(&mut self, message: ToProposer) -> Vec<ProposerAction> {
        let before = self.progress();
        let actions = self.dispatch(message);
        self.assert_invariants(before);
        actions
    }

    fn dispatch(&mut self, message: ToProposer) -> Vec<ProposerAction> {
        match message {
            ToProposer::Settle(last) => self.on_settle(last),
            ToProposer::GiveUpOffer => self.on_offer_given_up(),
            ToProposer::Gather { ticket, shop, givers } => self.on_gather(ticket, shop, givers),
            ToProposer::Promise(from, promise) => self.on_promise(from, promise),
            ToProposer::Composed(collection, composition) => self.on_composed(collection, composition),
            ToProposer::EntriesDurable(collection) => self.on_entries_durable(collection),
            ToProposer::Nack(from, nack) => self.on_nack(from, nack),
            ToProposer::Idle(idle) => self.on_idle(idle),
            ToProposer::Overtaken(ballot, height) => self.on_overtaken(ballot, height),
            ToProposer::Chosen(height, hash) => self.on_chosen(height, hash),
            ToProposer::LinkChanged(LinkChanged { peer, up, votes }) => self.on_link(peer, up, votes),
            ToProposer::SiteAdded(site) => {
                self.add_site(site);
                Vec::new()
            }
            ToProposer::Distance(distance) => {
                self.on_distance(distance);
                Vec::new()
            }
        }
    }
}

impl ProposerAction {
    /// Returns the message to send, or the timer to start.
    pub fn into_step(self) -> RoleStep<ProposerTimer> {
        RoleStep::Send(match self {
            Self::Send(to, message) => RoleMessage::Transmit(to, message),
            Self::Compose(collection, logs) => RoleMessage::Compose { collection, logs },
            // This node's Acceptor gets the PREPARE as if from the owner of the ballot, and so sends its log there.
            Self::Offer(prepare) => RoleMessage::Delivered(prepare.ballot.node, Message::Prepare(prepare)),
            Self::Proposed(ballot, block) => RoleMessage::Proposed(ballot, block),
            Self::Done(outcome) => RoleMessage::CollectionDone(outcome),
            // A round for a shop has ended. It needed only some logs, so `None`: no refusal may rest on it (R9).
            Self::Gathered(ticket, height) => RoleMessage::CollectedFor(ticket, height, None),
            Self::Gap(height) => RoleMessage::Gap(height),
            Self::Halt(reason) => RoleMessage::Halt(reason),
            Self::Start(timer) => return RoleStep::Own(timer),
        })
    }
}

impl Reconcile {
    /// Handles a message.
    pub fn handle(&mut self, message: ToReconcile) -> Vec<Effect<ReconcileAction>> {
        match message {
            ToReconcile::HelloHeard(HelloHeard { peer, knows, height, members, .. }) => {
                self.on_hello_after(peer, knows, height, members)
            }
            ToReconcile::LinkChanged(LinkChanged { peer, up, .. }) => self.on_link(peer, up),

            ToReconcile::Gap(height) => self.on_gap(height),
            ToReconcile::ReconcileRequest(from) => self.on_request(from),
            ToReconcile::ReconcileAck(from, ack) => self.on_ack(from, &ack),
            ToReconcile::BlocksRequest(from, request) => self.on_blocks_request(from, request),
            ToReconcile::BlocksResponse(from, response) => self.on_blocks(from, response),
            ToReconcile::Arriving(from) => {
                self.on_bytes(from);
                Vec::new()
            }

            ToReconcile::Learned(height) => {
                self.on_learned(height);
                Vec::new()
            }
            ToReconcile::Applied(block) => {
                let mut effects = self.on_applied(block.height(), block.hash());
                let admits_this_store =
                    matches!(block.change(), Some(Change::Replace(new)) if new.incarnation == self.incarnation());
                if admits_this_store {
                    effects.extend(self.on_named(block.height()));
                }
                effects
            }

            ToReconcile::SiteAdded(site) => {
                self.add_site(site);
                Vec::new()
            }
            ToReconcile::Distance(_) => Vec::new(),
        }
    }
}

/// Work of the reconciliation that needs a store or a clock.
#[derive(Debug)]
pub enum ReconcileTask {
    /// Reads blocks from the store, and sends them to this peer.
    Serve(NodeId, BlocksRequest),
    /// Starts a timer.
    Start(ReconcileTimer),
}

impl ReconcileAction {
    /// Returns the message to send, or the task to perform.
    pub fn into_step(self) -> RoleStep<ReconcileTask> {
        RoleStep::Send(match self {
            Self::Send(to, message) => RoleMessage::Transmit(to, message),
            Self::Deliver(blocks) => RoleMessage::Fetched(blocks),
            Self::Compare(peer, height, tip) => RoleMessage::CompareTip(peer, height, tip),
            Self::Admitted => RoleMessage::Admitted,
            Self::Ready => RoleMessage::Ready,
            Self::Serve(to, request) => return RoleStep::Own(ReconcileTask::Serve(to, request)),
            Self::Start(timer) => return RoleStep::Own(ReconcileTask::Start(timer)),
        })
    }
}

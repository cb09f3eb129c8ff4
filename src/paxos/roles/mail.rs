//! The mailbox of each role: all messages that it receives from other roles and from peers.
//!
//! A variant has the name of the [`RoleMessage`](super::RoleMessage) or [`Message`] that it comes from, and is
//! documented there. `route.rs` converts them.

use std::collections::BTreeSet;
use std::sync::Arc;

use actix::Message as ActixMessage;

use super::{Distance, Examine, Examined, HelloHeard, LinkChanged};
use crate::ledger::effect::{HaltReason, Urgency};
use crate::ledger::home::Demand;
use crate::ledger::{AllowanceNotice, ArrivalNumber, Block, Composition, Lack, Logs, Ticket};
use crate::paxos::liaison::{Pull, RelayedSite, ShopMessage};
use crate::paxos::message::Clocks;
use crate::paxos::{
    Accepted, BlocksRequest, BlocksResponse, CollectionOutcome, Commit, EntryFailed, Idle, KnownOfYou, Message, Nack,
    Promise, ReconcileAck,
};
use crate::types::{Ballot, CollectionNumber, Hash, Height, NodeId};

/// A message with its receiver.
#[derive(Debug)]
pub enum Mail {
    Acceptor(ToAcceptor),
    Learner(ToLearner),
    Proposer(ToProposer),
    Ledger(ToLedger),
    Reconcile(ToReconcile),
    /// Dropped by a node that has no liaison.
    Liaison(ToLiaison),
    /// For the link to this peer.
    Link(NodeId, ToLink),
    /// For the links to all peers.
    Links(ToLink),
    Root(ToRoot),
}

/// A message for the Acceptor.
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub enum ToAcceptor {
    /// A PREPARE or ACCEPT, as it has arrived.
    Request(Examine),
    Examined(Examined),
    Idle(Idle),
    Applied(Height),
    Witness(NodeId, KnownOfYou),
    Admitted,
    Distance(Distance),
}

/// A message for the Learner.
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub enum ToLearner {
    Proposed(Ballot, Arc<Block>),
    AskedFor(NodeId, Arc<Block>),
    Accepted(NodeId, Accepted),
    Commit(NodeId, Commit),
    Fetched(Vec<Arc<Block>>),
    CompareTip(NodeId, Height, Hash),
    SiteAdded(NodeId),
    Applied(Arc<Block>),
}

/// A message for the Proposer.
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub enum ToProposer {
    Settle(Option<ArrivalNumber>),
    GiveUpOffer,
    Promise(NodeId, Promise),
    Composed(CollectionNumber, Composition),
    EntriesDurable(CollectionNumber),
    Nack(NodeId, Nack),
    Idle(Idle),
    Overtaken(Ballot, Option<Height>),
    Chosen(Height, Hash),
    Gather { ticket: Ticket, shop: NodeId, givers: BTreeSet<NodeId> },
    SiteAdded(NodeId),
    LinkChanged(LinkChanged),
    Distance(Distance),
}

/// A message for the Ledger. Requests of clients and readers have their own types.
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub enum ToLedger {
    Examine(Examine),
    /// The named node has sent a PROMISE, which goes to the Proposer.
    PromiseFrom(NodeId),
    /// The named node has this height, according to its HELLO.
    Announced(NodeId, Height),
    Compose(CollectionNumber, Logs),
    CollectionDone(CollectionOutcome),
    Apply(Arc<Block>, Urgency),
    EntryFailed(EntryFailed),
    DelegationDone(CollectionOutcome),
    Reachable(Vec<(NodeId, bool)>),
    CollectFor(Ticket),
    StopCollectingFor(Ticket),
    /// The PULL of this shop, which a voter has passed on.
    Pull(NodeId, Vec<Lack>),
    Limited(NodeId),
    Unlimited(NodeId),
    LimitedPull(Pull),
    Allowance(AllowanceNotice),
    Witness(NodeId, KnownOfYou),
    Admitted,
    Ready,
    Distance(Distance),
    LinkChanged(LinkChanged),
}

/// A message for the ReconcileActor.
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub enum ToReconcile {
    HelloHeard(HelloHeard),
    LinkChanged(LinkChanged),
    Gap(Height),
    ReconcileRequest(NodeId),
    ReconcileAck(NodeId, ReconcileAck),
    BlocksRequest(NodeId, BlocksRequest),
    BlocksResponse(NodeId, BlocksResponse),
    Arriving(NodeId),
    SiteAdded(NodeId),
    Learned(Height),
    Applied(Arc<Block>),
    Distance(Distance),
}

/// A message for the Liaison.
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub enum ToLiaison {
    Delivered(NodeId, ShopMessage),
    Delegate(Demand),
    DelegatePull(NodeId, Vec<Lack>),
    CollectedFor(Ticket, Height, Option<BTreeSet<NodeId>>),
    Prepare(NodeId),
    /// The acceptor has promised this ballot of another node.
    Promised(Ballot),
    Idle,
    Chosen(Height),
    SiteAdded(NodeId),
    Admitted,
    HelloHeard(HelloHeard),
    LinkChanged(LinkChanged),
    Distance(Distance),
}

/// A message for a PeerLink. Those of the network have their own types.
#[derive(Clone, Debug, ActixMessage)]
#[rtype(result = "()")]
pub enum ToLink {
    Transmit(Message),
    TransmitShop(ShopMessage),
    Applied(Arc<Block>),
    Admitted,
    Lacks(Vec<Lack>),
    Clocks(Arc<Clocks>),
}

/// A message for the root of the node, which reports events and stops the roles.
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub enum ToRoot {
    Halt(HaltReason),
    Relayed(Vec<RelayedSite>),
    Admitted,
    Ready,
    LinkChanged(LinkChanged),
    HelloHeard(HelloHeard),
    Applied(Arc<Block>),
}

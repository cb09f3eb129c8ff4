//! Everything that one role of a node can tell others. `route.rs` says who receives each message.
//!
//! A *collection* is the first phase of Paxos, which gathers the unsettled logs for a block. A *shop* is a site without
//! a vote; it *delegates* its settlements to a voter.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use actix::Message as ActixMessage;

use crate::ledger::effect::{HaltReason, Urgency, WaitsFor};
use crate::ledger::home::Demand;
use crate::ledger::{ArrivalNumber, Block, Composition, Lack, Logs, Ticket};
use crate::paxos::liaison::{Pull, RelayedSite, ShopMessage};
use crate::paxos::message::Clocks;
use crate::paxos::{Accept, BlockVerdict, CollectionOutcome, KnownOfYou, Message, Prepare, PrepareView};
use crate::types::{Ballot, CollectionNumber, Hash, Height, Incarnation, NodeId};

/// A message from one role of a node to others.
#[derive(Clone, Debug, PartialEq, Eq, ActixMessage)]
#[rtype(result = "()")]
#[non_exhaustive]
pub enum RoleMessage {
    // ---- From any role
    /// A message to send to the named node, which can be the sender's own.
    Transmit(NodeId, Message),
    /// A message that has arrived from the named node.
    Delivered(NodeId, Message),
    /// The sender's node lacks blocks up to this height.
    Gap(Height),
    /// The node must stop for good.
    Halt(HaltReason),

    // ---- From the Acceptor
    /// A PREPARE or ACCEPT that the Ledger must see first.
    Examine(Examine),
    /// A block for which this proposer asks for a vote. The COMMIT does not have to repeat it.
    AskedFor(NodeId, Arc<Block>),
    /// Another proposer has this higher ballot. Contains the height of the promise, or `None` if the other proposer
    /// asked for a height that this node already has.
    Overtaken(Ballot, Option<Height>),

    // ---- From the Proposer
    /// A request for the block that contains these logs.
    Compose {
        /// The collection that the logs belong to.
        collection: CollectionNumber,
        /// The collected logs.
        logs: Logs,
    },
    /// A block that is about to be proposed under this ballot.
    Proposed(Ballot, Arc<Block>),
    /// A collection has ended.
    CollectionDone(CollectionOutcome),

    // ---- From the Learner
    /// A chosen block to apply. It can be written later if nothing on this node waits for it.
    Apply(Arc<Block>, Urgency),

    // ---- From the Ledger
    /// The answer to [`Self::Examine`].
    Examined(Examined),
    /// A request for a settlement. The Acceptor also sends it if the outcome of its vote is unknown.
    ///
    /// The number is the last request that waits for the settlement. With `None`, only the entries of this node have to
    /// be settled.
    Settle(Option<ArrivalNumber>),
    /// The Ledger no longer waits for the proposer to which its log may be offered (S13).
    GiveUpOffer,
    /// The answer to [`Self::Compose`].
    Composed {
        /// Number of the collection.
        collection: CollectionNumber,
        /// The block to propose, and what was left out.
        composition: Composition,
    },
    /// The own entries in the block of this collection are durable. Only now may peers see the block (R7).
    EntriesDurable(CollectionNumber),
    /// The chosen block with this height and hash is applied in memory, so the next one can be composed.
    Chosen(Height, Hash),
    /// A block is applied and durable.
    Applied(Arc<Block>),
    /// Accounts that are short of money that this peer has. A HELLO tells the peer at once.
    Lacks(NodeId, Vec<Lack>),
    /// The wall clocks that this node knows. Every HELLO contains them from now on.
    Clocks(Clocks),

    // ---- From the ReconcileActor
    /// Blocks that a peer has sent.
    Fetched(Vec<Arc<Block>>),
    /// Height and hash of the last block of this peer.
    CompareTip(NodeId, Height, Hash),
    /// The node votes from now on.
    Admitted,
    /// The node serves clients from now on.
    Ready,

    // ---- From a PeerLink
    /// The link was established or lost.
    LinkChanged(LinkChanged),
    /// The peer has sent a HELLO.
    HelloHeard(HelloHeard),
    /// The state of the node that this peer has seen (R13).
    Witness(NodeId, KnownOfYou),
    /// The answer time of the peer was measured.
    Distance(Distance),
    /// A long message of this peer is arriving.
    Arriving(NodeId),

    // ---- In a bank with shops
    /// Like [`Self::Transmit`].
    #[doc(hidden)]
    TransmitShop(NodeId, ShopMessage),
    /// Like [`Self::Delivered`].
    #[doc(hidden)]
    DeliveredShop(NodeId, ShopMessage),
    /// Like [`Self::Settle`], at a shop.
    #[doc(hidden)]
    Delegate(Demand),
    /// Like [`Self::Lacks`], at a shop.
    #[doc(hidden)]
    DelegatePull(NodeId, Vec<Lack>),
    /// The answer to [`Self::Delegate`].
    #[doc(hidden)]
    DelegationDone(CollectionOutcome),
    /// For each of these sites, whether its money can reach this shop.
    #[doc(hidden)]
    Reachable(Vec<(NodeId, bool)>),
    /// News of the voters about other sites.
    #[doc(hidden)]
    Relayed(Vec<RelayedSite>),
    /// A shop waits for a collection of all logs.
    #[doc(hidden)]
    CollectFor(Ticket),
    /// The shop waits no longer.
    #[doc(hidden)]
    StopCollectingFor(Ticket),
    /// A shop waits for a collection of its own log, and of the sites that it has asked for money.
    #[doc(hidden)]
    Gather { ticket: Ticket, shop: NodeId, givers: BTreeSet<NodeId> },
    /// The answer to [`Self::CollectFor`], with the nodes that were not heard, or to [`Self::Gather`].
    #[doc(hidden)]
    CollectedFor(Ticket, Height, Option<BTreeSet<NodeId>>),
    /// A chosen block has added a site, and this process goes on (V6). Sent before [`Self::Chosen`].
    #[doc(hidden)]
    SiteAdded(NodeId),
    /// This peer has shown the certificate of a limited site. Sent before any of its messages.
    #[doc(hidden)]
    Limited(NodeId),
    /// This peer has shown the certificate of a full node.
    #[doc(hidden)]
    Unlimited(NodeId),
    /// The PULL of a limited site, which its limits may forbid (T3).
    #[doc(hidden)]
    LimitedPull(Pull),
}

impl RoleMessage {
    /// Returns true if a full mailbox drops this message. Nodes repeat what matters, and a flood of their messages must
    /// not fill this node's memory.
    pub(crate) fn may_be_dropped(&self) -> bool {
        matches!(
            self,
            Self::Transmit(..)
                | Self::Delivered(..)
                | Self::TransmitShop(..)
                | Self::DeliveredShop(..)
                | Self::LimitedPull(_)
        )
    }
}

/// A proposer's request to the acceptor. The Ledger gets it first, and adds its view.
#[derive(Clone, Debug, PartialEq, Eq, ActixMessage)]
#[rtype(result = "()")]
pub enum Examine {
    /// PREPARE from the named node.
    Prepare(NodeId, Prepare),
    /// ACCEPT from the named node.
    Accept(NodeId, Accept),
}

/// An [`Examine`] with the Ledger's view added, for the acceptor.
#[derive(Clone, Debug, PartialEq, Eq, Hash, ActixMessage)]
#[rtype(result = "()")]
pub enum Examined {
    /// PREPARE with the ledger's height, state and log.
    Prepare(NodeId, Prepare, PrepareView),
    /// ACCEPT with the result of the block check.
    Accept(NodeId, Accept, BlockVerdict),
}

impl Examined {
    /// Returns the writes that must be durable before the acceptor gets this answer.
    #[doc(hidden)]
    pub fn waits_for(&self) -> WaitsFor {
        match self {
            Self::Prepare(_, prepare, view) => view.waits_for(prepare),
            Self::Accept(.., verdict) => verdict.waits_for(),
        }
    }
}

/// The state of the link to a peer, after it was established or lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ActixMessage)]
#[rtype(result = "()")]
pub struct LinkChanged {
    /// The peer.
    pub peer: NodeId,
    /// True if the peer can be reached.
    pub up: bool,
    /// True if the peer votes.
    pub votes: bool,
}

/// The content of a peer's HELLO.
#[derive(Clone, Debug, PartialEq, Eq, ActixMessage)]
#[rtype(result = "()")]
pub struct HelloHeard {
    /// The peer.
    pub peer: NodeId,
    /// This node's incarnation, as the peer knows it.
    pub knows: Option<Incarnation>,
    /// Height of the peer's chain.
    pub height: Height,
    /// Address at which the peer serves clients.
    pub client_address: Option<String>,
    /// The newest protocol version that the peer supports.
    pub newest: u32,
    /// Height of the last change of the bank's nodes that the peer knows.
    pub members: Height,
}

/// The time within which a peer answers, including the way back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ActixMessage)]
#[rtype(result = "()")]
pub struct Distance {
    /// The peer.
    pub peer: NodeId,
    /// Zero for a near peer. `None` if nothing was measured on this connection yet.
    pub answers_within: Option<Duration>,
}

impl From<Examine> for RoleMessage {
    fn from(request: Examine) -> Self {
        Self::Examine(request)
    }
}

impl From<Examined> for RoleMessage {
    fn from(answer: Examined) -> Self {
        Self::Examined(answer)
    }
}

impl From<LinkChanged> for RoleMessage {
    fn from(link: LinkChanged) -> Self {
        Self::LinkChanged(link)
    }
}

impl From<HelloHeard> for RoleMessage {
    fn from(hello: HelloHeard) -> Self {
        Self::HelloHeard(hello)
    }
}

impl From<Distance> for RoleMessage {
    fn from(distance: Distance) -> Self {
        Self::Distance(distance)
    }
}

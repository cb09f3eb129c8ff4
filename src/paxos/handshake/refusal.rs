//! The reasons why a link refuses a peer, in words for the operators of both nodes.

use crate::ledger::level::program_for;
use crate::types::{Hash, Incarnation, NodeId};

/// The reason why a peer or its message is refused. Both sides log it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LinkRefusal {
    /// The peer needs a later version of the protocol.
    #[error("{peer} uses protocol version {theirs}, but this node uses {ours}. Run the same release on all nodes")]
    Version {
        /// The peer.
        peer: NodeId,
        /// Its version.
        theirs: u32,
        /// This node's.
        ours: u32,
    },
    /// The peer speaks only versions of the protocol that this program has dropped.
    #[error(
        "{peer} runs a version of paxbank that is too old for this bank. Stop {peer}, and start the same version as \
         on the other nodes, with its present store"
    )]
    TooOld {
        /// The peer.
        peer: NodeId,
    },
    /// The peer's program cannot read the chain.
    #[error(
        "{peer} runs a version that is too old for the chain's format level {level}. Upgrade {peer} to paxbank {} or \
         later",
        program_for(*.level)
    )]
    Level {
        /// The peer.
        peer: NodeId,
        /// The format level of the chain.
        level: u8,
    },
    /// The peer belongs to another bank.
    #[error(
        "{peer} belongs to bank {}, but this node belongs to {}. Compare --genesis, --opening and --peer on both nodes",
        .theirs.short(),
        .ours.short()
    )]
    Cluster {
        /// The peer.
        peer: NodeId,
        /// Its cluster id.
        theirs: Hash,
        /// This node's.
        ours: Hash,
    },
    /// Another node answers where the peer was expected.
    #[error("{expected} was expected at this address, but {found} is there; compare the addresses of the peers")]
    Node {
        /// The expected node.
        expected: NodeId,
        /// The node that answers.
        found: NodeId,
    },
    /// The peer looks for another node here.
    #[error("{peer} expects {wanted} at the address of {own}; compare the addresses of the peers")]
    Receiver {
        /// The peer.
        peer: NodeId,
        /// The node that it expects.
        wanted: NodeId,
        /// This node.
        own: NodeId,
    },
    /// The peer's process is older than one that was heard before.
    #[error(
        "{peer} has epoch {found}, but epoch {known} was already seen: it is an older process, or its store was rolled \
         back"
    )]
    Epoch {
        /// The peer.
        peer: NodeId,
        /// The epoch of this process.
        found: u64,
        /// The newest known epoch.
        known: u64,
    },
    /// The peer introduces itself with another store than before.
    #[error("{peer} has a new or replaced store: its incarnation is {found}, but the bank knows {known}")]
    Incarnation {
        /// The peer.
        peer: NodeId,
        /// The store of this process.
        found: Incarnation,
        /// The known store.
        known: Incarnation,
    },
    /// The peer was removed from the bank, and has come back with another store (R18).
    #[error("{peer} was removed from the bank, and cannot rejoin under its name")]
    Removed {
        /// The peer.
        peer: NodeId,
    },
    /// This node has a new store, and waits until the other nodes admit it.
    #[error("{own} has a new store, and waits to be admitted")]
    Outside {
        /// This node.
        own: NodeId,
    },
    /// A message that no honest node of this cluster sends.
    #[error("{peer} sent a {message} with {what}")]
    Message {
        /// The peer.
        peer: NodeId,
        /// The kind of message.
        message: &'static str,
        /// Its fault.
        what: &'static str,
    },
}

//! The [`Record`]s that the actors of a node write, and their [`Urgency`].

// Effects are what the core asks the rest of the node to do. They are values, so that tests can check their order.
//
// - `Effect`: a `Record` to write, an action of a role, or a `HaltReason`.
// - `ReleaseQueue`: holds each action back until the records before it are durable.
// - `Urgency` and `WaitsFor`: how soon a record must be written, and for which writes an action waits.

mod queue;

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::checkpoint::Checkpoint;
use super::outcome::RefusedRequest;
use crate::ledger::chain::bank::{BlockFault, EntryFault};
use crate::ledger::chain::block::Block;
use crate::ledger::entries::entry::Operation;
use crate::ledger::entries::extras::Extras;
use crate::types::{AccountId, Ballot, Hash, Height, Incarnation, NodeId, Seq, TransferId};
pub(crate) use queue::Write;
#[doc(hidden)]
pub use queue::{ReleaseQueue, Released};

/// An effect. The order matters: effects after a `Persist` happen when its record is durable (R3).
#[must_use = "an effect that is dropped is a promise broken or a client left waiting"]
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[doc(hidden)]
pub enum Effect<A> {
    /// Writes a record durably.
    Persist(Record),
    /// Does something else, for example sends a message.
    Act(A),
    /// Stops the node for good, without waiting for writes. Effects that still wait for a write never happen (R13).
    Halt(HaltReason),
}

/// The writes that an action has to wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[doc(hidden)]
pub enum WaitsFor {
    /// No writes. The action only depends on data that is durable elsewhere, or reports nothing.
    Nothing,
    /// All writes except those of ordinary blocks, which are chosen, and so durable at a majority (R3).
    Log,
    /// All writes.
    All,
}

/// Urgency of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Urgency {
    /// A client or node waits for the write.
    Now,
    /// A client waits for the write, but more records for it will arrive shortly.
    Soon,
    /// Nothing waits for the write. It can be combined with the next urgent one, or done by itself a little later.
    Later,
}

/// A record to write durably. The store receives all records of a node in one order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Record {
    /// Entries of this node's own log (R7).
    Log {
        /// Seq of the first operation.
        first: Seq,
        /// The operations in the order of their seqs.
        operations: Vec<Operation>,
    },
    /// Details of the entries in the previous record.
    Extras {
        /// Seq of the first of these entries.
        first: Seq,
        /// The details.
        extras: Extras,
    },
    /// The next block of the chain. The same write advances the watermarks, removes settled entries from the log, and
    /// removes a vote of that height or below (R8).
    Block(Arc<Block>),
    /// A promise not to vote under a lower ballot (R3).
    Promise(Ballot),
    /// A vote. The same write raises the promise to its ballot (R3).
    Accepted(Slot),
    /// Pieces of a checkpoint. They are not urgent: the previous checkpoint counts until the last piece is written. Pieces
    /// with another height begin a new checkpoint, and so do pieces after a complete one.
    Checkpoint {
        /// At least one piece, in order.
        pieces: Vec<Checkpoint>,
        /// True if these are the last pieces.
        complete: bool,
    },
    /// Refusals to remember (R10).
    Refused {
        /// Number of this record. The numbers are consecutive, from 1.
        number: u64,
        /// The refusals.
        refusals: Vec<RefusedRequest>,
    },
    /// Removes old records of refusals.
    RefusedTrim {
        /// The first record to keep.
        first_live: u64,
    },
    /// The horizon of an account: the largest id whose outcome was forgotten (R10).
    Horizon {
        /// The account, or `None` for all debit accounts that do not exist.
        owner: Option<AccountId>,
        /// The id.
        id: TransferId,
    },
    /// Data from the HELLO of a peer (R11).
    Peer {
        /// The peer.
        node: NodeId,
        /// The incarnation of its store.
        incarnation: Incarnation,
        /// The newest version of the peer protocol that its program speaks.
        newest: u32,
    },
    /// Allows this node to vote and approve (R11).
    Admitted,
}

impl Record {
    /// Returns the number of requests that wait for this record: one for each entry and refusal.
    #[doc(hidden)]
    pub fn requests(&self) -> usize {
        match self {
            Self::Log { operations, .. } => operations.len(),
            Self::Refused { refusals, .. } => refusals.len(),
            _ => 0,
        }
    }

    /// Returns true if a PROMISE may leave before this record is durable (R3).
    ///
    /// Other sites conclude from a PROMISE that this one obeys the blocks below it, also after a crash. So a block that
    /// restricts its approvals is written first.
    fn may_be_overtaken(&self) -> bool {
        match self {
            Self::Block(block) => !block.restricts_sites(),
            Self::Checkpoint { .. } => true,
            _ => false,
        }
    }
}

/// A vote of this node's acceptor.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Slot {
    /// The ballot of the proposal.
    pub ballot: Ballot,
    /// The block. Its height is also that of the vote.
    pub block: Arc<Block>,
}

/// Reasons to stop a node for good, because continuing could lose money or create a second history.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum HaltReason {
    /// A chosen block does not continue this node's chain (R5).
    Diverged(BlockFault),
    /// A peer has another block at a height that is applied here (R5).
    OtherBlock {
        /// The height.
        height: Height,
        /// The hash of this node's block.
        ours: Hash,
        /// The hash of the peer's block.
        theirs: Hash,
        /// The peer.
        peer: NodeId,
    },
    /// A majority has rejected this node's proposal as invalid (R5).
    InvalidForMajority(Height),
    /// An entry that this node has approved is invalid on a peer's state (R5).
    OwnEntryFailed {
        /// The seq of the entry.
        seq: Seq,
        /// The reason why it is invalid.
        fault: EntryFault,
    },
    /// A chosen block contains an entry of this node that is not in its log (R13).
    ForeignOwnEntry(Seq),
    /// A peer has seen data of this node that its store does not have (R13).
    WentBack {
        /// The peer.
        peer: NodeId,
        /// Data that the peer has seen, as text.
        known: String,
        /// Data in the store, as text.
        held: String,
    },
    /// A peer has heard another process of this node with the same epoch or a later one (R13).
    Overtaken {
        /// The peer.
        peer: NodeId,
        /// The epoch of the other process.
        known: u64,
        /// The epoch of this process.
        own: u64,
    },
    /// A peer knows this node with another incarnation, so the store was lost or replaced (R11).
    LostDisk {
        /// The peer.
        peer: NodeId,
        /// The incarnation that the peer knows.
        known: Incarnation,
        /// The incarnation of this store.
        own: Incarnation,
        /// True if no block is settled yet. Then only approvals can be lost.
        nothing_settled: bool,
    },
    /// The node was removed from the bank (R18), and this store cannot get the block that says so.
    Removed,
    /// The store has failed permanently (R13), or a restore has ended it (B8).
    Store(String),
}

impl fmt::Display for HaltReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Diverged(fault) => {
                write!(f, "a chosen block does not continue this node's chain: {fault}. Compare the nodes' chains")
            }
            Self::OtherBlock { height, ours, theirs, peer } => write!(
                f,
                "the chains have diverged into two histories: at height {height}, {peer} has block {theirs}, but this \
                 node has {ours}. Compare the chains of the nodes"
            ),
            Self::InvalidForMajority(height) => {
                write!(f, "a majority refuses this node's block {height} as invalid, so their states differ")
            }
            Self::OwnEntryFailed { seq, fault } => {
                write!(f, "a peer cannot apply this node's entry {seq} ({fault}), so their states differ")
            }
            Self::ForeignOwnEntry(seq) => write!(
                f,
                "the store was rolled back or replaced: entry {seq} of this node differs between its log and a settled \
                 block. Put the newest store back. If it is gone, start the node with a new, empty store, and admit it"
            ),
            Self::WentBack { peer, known, held } => write!(
                f,
                "the store was rolled back: {peer} has seen {known} of this node, but the store has only {held}. Put \
                 the newest store back. If it is gone, start the node with a new, empty store, and admit it"
            ),
            Self::Overtaken { peer, known, own } => write!(
                f,
                "another process has taken this store, or the store was rolled back: {peer} has seen epoch {known} of \
                 this node, but this process has {own}. If no other process of this node is running, put the newest \
                 store back. If the node has run on an older copy meanwhile, the newest store may be rejected at \
                 first, so start it up to {} times. If it is gone, start the node with a new, empty store, and admit \
                 it",
                (known + 1).saturating_sub(*own).max(1)
            ),
            Self::LostDisk { peer, known, own, nothing_settled } => {
                write!(
                    f,
                    "{peer} knows this node with another store (incarnation {known}, but this store has {own}), so the \
                     store was lost, or this is the wrong one. Check its directory or address, and that no other \
                     process of this node is running. "
                )?;

                if *nothing_settled {
                    write!(
                        f,
                        "No block is settled yet, as far as {peer} has reported: if no approval is worth keeping, stop \
                         all nodes, wipe their stores and start afresh"
                    )
                } else {
                    f.write_str(
                        "If the right store is gone, start the node with a new, empty store, and admit it. If another \
                         machine runs this node now, leave this one off",
                    )
                }
            }
            Self::Removed => f.write_str(
                "this node was removed from the bank, and cannot rejoin under its name. Stop this node, or add its \
                 server under another name",
            ),
            Self::Store(error) => write!(f, "the store failed: {error}"),
        }
    }
}

//! Actions that a ledger asks its caller to perform, and the writes that each of them waits for.
//!
//! A *collection* gets the unsettled logs of all nodes for the next block. A *ticket* is the return address of an
//! answer.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{ArrivalNumber, BLOCKS_AHEAD_MAX, Lack};
use crate::ledger::chain::block::Block;
use crate::ledger::node::effect::WaitsFor;
use crate::ledger::requests::answers::Answers;
use crate::ledger::requests::leg::Leg;
use crate::ledger::requests::request::Ticket;
use crate::types::{Hash, Height, NodeId};

/// An action that a [`Home`](super::Home) asks its caller to perform.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum HomeAction {
    /// Answers requests of the batch with this number, by their index in it.
    Reply(u64, Answers),
    /// Asks the proposer for a new collection. Its end must be reported to
    /// [`Home::collection_done`](super::Home::collection_done).
    ///
    /// `Some` asks for the logs of all nodes, and has the number of the last request that has arrived. With `None`, no
    /// request waits for logs of other nodes, and settling the entries of this node is enough.
    Settle(Option<ArrivalNumber>),
    /// Asks to get this node's newest entries into a block without waiting for the end of the settlement in progress,
    /// because a customer waits for them (S13). This action has no answer.
    OfferAgain,
    /// Reports that this home no longer waits for the settlement in progress, because a customer waits and its proposer
    /// may hang (S13). The next [`Self::Settle`] replaces that settlement. This action has no answer.
    GiveUpSettlement,
    /// Asks a node for funds of accounts that have too little here and a balance there.
    Pull(NodeId, Vec<Lack>),
    /// Asks the service to search for the legs of a pending order again. The result must be reported to
    /// [`Home::end_search`](super::Home::end_search).
    Search(ArrivalNumber, Vec<Leg>),
    /// Reports the end of a collection that began after [`Home::collect`](super::Home::collect) was called. Its blocks
    /// are applied.
    Collected {
        /// The caller of [`Home::collect`](super::Home::collect).
        ticket: Ticket,
        /// Height of the chain after the collection.
        height: Height,
        /// Nodes whose logs were not collected.
        not_heard: BTreeSet<NodeId>,
    },
    /// Reports a chosen block, which is applied in memory, to the proposer and to clients that wait for a settlement.
    ///
    /// A majority of the nodes has the block on disk, so this does not wait for the disk of this node (R3).
    Chosen {
        /// Its height.
        height: Height,
        /// Its hash.
        hash: Hash,
        /// Answers to the clients whose entries the block settles, by batch.
        settled: Vec<(u64, Answers)>,
    },
    /// Reports to the other roles that a block is applied and durable.
    Applied {
        /// The block.
        block: Arc<Block>,
    },
}

impl HomeAction {
    /// Returns the writes that must be durable before this action. `blocks_unwritten` is the number of chosen blocks
    /// that this node has not written yet.
    pub fn waits_for(&self, blocks_unwritten: usize) -> WaitsFor {
        match self {
            // A chosen block is durable at a majority (R3).
            Self::Chosen { .. } => WaitsFor::Nothing,
            // The message reports nothing from this node's disk, and must arrive before the request for logs (S5).
            Self::Pull(..) => WaitsFor::Nothing,
            // The log leaves in a PROMISE, which waits until it is durable (R7).
            Self::OfferAgain => WaitsFor::Nothing,
            // The message reports nothing from this node's disk, and must arrive before the next request.
            Self::GiveUpSettlement => WaitsFor::Nothing,
            // The search stays inside this node.
            Self::Search(..) => WaitsFor::Nothing,
            // The collection cannot end without a PROMISE from this node's acceptor. That PROMISE contains the log, and
            // waits until the log is durable (R7, R9).
            Self::Settle(_) if blocks_unwritten <= BLOCKS_AHEAD_MAX => WaitsFor::Nothing,
            Self::Settle(_) | Self::Reply(..) | Self::Collected { .. } | Self::Applied { .. } => WaitsFor::All,
        }
    }
}

/// Returns the writes that must be durable before peers see a block with entries of this node's log (R7).
///
/// If too many chosen blocks are unwritten, these count as well. Otherwise blocks of other nodes could fill the memory
/// while the disk hangs (R3).
pub fn own_entries_wait_for(blocks_unwritten: usize) -> WaitsFor {
    if blocks_unwritten <= BLOCKS_AHEAD_MAX { WaitsFor::Log } else { WaitsFor::All }
}

//! Decides when requests may be refused although the logs do not fit into one block (R9).
//!
//! A request is refused for lack of money only after a *collection*, which puts the logs of all nodes into a block. If
//! entries were left out of that block, they may bring the money.

use std::collections::{BTreeSet, VecDeque};

use super::CollectionOutcome;
use crate::ledger::ArrivalNumber;
use crate::types::NodeId;

/// The last consecutive collections whose blocks had no room for all entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Overflows {
    /// The last request that had arrived at the beginning of each collection.
    last_requests: VecDeque<ArrivalNumber>,
    /// The nodes whose logs were in all of these collections.
    heard: BTreeSet<NodeId>,
}

impl Overflows {
    /// Adds a collection with the logs of `heard`, in a cluster of `nodes`. Returns the outcome for the ledger.
    ///
    /// One such collection allows no refusal, because the next block will contain the remaining entries. But some homes
    /// always have more entries than fit. After enough collections, full blocks have settled everything that was in
    /// full logs at the beginning. Then requests that have waited since the first collection can be refused. Nodes
    /// whose entries were left out count as not heard.
    pub(super) fn add_collection(
        &mut self,
        done: CollectionOutcome,
        heard: BTreeSet<NodeId>,
        nodes: usize,
    ) -> CollectionOutcome {
        if !heard.is_subset(&self.heard) {
            self.last_requests.clear();
        }
        self.heard = heard;
        self.last_requests.push_back(done.began);
        let has_settled_full_logs = self.last_requests.len() > 2 * nodes;
        match has_settled_full_logs {
            true => CollectionOutcome { began: self.last_requests.pop_front().unwrap_or_default(), ..done },
            false => CollectionOutcome { not_heard: None, ..done },
        }
    }
}

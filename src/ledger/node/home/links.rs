//! Tracks the other sites that a node can hear now.
//!
//! A *collection* gets the unsettled logs of all nodes for the next block. It cannot hear a peer without a link, nor a
//! limited site whose entries wait because its daily limits are used up.

use std::collections::{BTreeMap, BTreeSet};

use super::{ArrivalNumber, LocalBank};
use crate::types::NodeId;

/// The peers that no collection of this node can hear. All others count as linked.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Links {
    /// The peers to which this node has no connection. A shop counts a peer as connected if a voter relays to it.
    unlinked: BTreeSet<NodeId>,
    /// The peers whose entries wait for their limits (T7).
    waiting: BTreeSet<NodeId>,
    /// The union of `unlinked` and `waiting`.
    unheard: BTreeSet<NodeId>,
    /// For each peer, the last order that had arrived before its last response in a collection.
    responses: BTreeMap<NodeId, ArrivalNumber>,
    /// True while the node lacks more blocks than it can fetch within a till's budget.
    pub(super) is_far_behind: bool,
    /// The time in milliseconds within which all peers answer, or 0 if none is far.
    pub(super) peer_timeout_ms: u64,
}

impl Links {
    pub(super) fn has_link(&self, peer: NodeId) -> bool {
        !self.unlinked.contains(&peer)
    }

    pub(super) fn unlinked(&self) -> &BTreeSet<NodeId> {
        &self.unlinked
    }

    /// Returns the peers that no collection of this node can hear now.
    pub(super) fn unheard(&self) -> &BTreeSet<NodeId> {
        &self.unheard
    }

    pub(super) fn set_waiting(&mut self, waiting: BTreeSet<NodeId>) {
        self.unheard = &self.unlinked | &waiting;
        self.waiting = waiting;
    }

    /// Records the state of a link. Returns true if it has changed.
    pub(super) fn set_link(&mut self, peer: NodeId, is_up: bool) -> bool {
        let has_changed = if is_up { self.unlinked.remove(&peer) } else { self.unlinked.insert(peer) };
        if has_changed {
            self.unheard = &self.unlinked | &self.waiting;
        }
        has_changed
    }

    pub(super) fn note_response(&mut self, peer: NodeId, last_order: ArrivalNumber) {
        self.responses.insert(peer, last_order);
    }

    /// Returns true if a peer has responded after this order had arrived, and can still be heard.
    pub(super) fn has_responded_since(&self, peer: NodeId, order: ArrivalNumber) -> bool {
        !self.unheard.contains(&peer) && self.responses.get(&peer).is_some_and(|last_order| *last_order >= order)
    }

    /// Returns true if this node cannot reach a majority of the voters, so that it cannot complete a settlement.
    pub(super) fn is_cut_off(&self, local: &LocalBank) -> bool {
        let linked = local.bank.nodes().filter(|node| !self.unheard.contains(node) && local.voters.include(*node));
        linked.count() < local.voters.majority()
    }

    /// Returns true if a new block can arrive in time for a till (A10).
    pub(super) fn expects_blocks(&self, local: &LocalBank) -> bool {
        !self.is_far_behind && !self.is_cut_off(local)
    }

    /// Returns true if no settlement of this node can include another site now.
    pub(super) fn is_out_of_reach(&self, local: &LocalBank, site: NodeId) -> bool {
        site != local.me && (self.unheard.contains(&site) || self.is_cut_off(local))
    }
}

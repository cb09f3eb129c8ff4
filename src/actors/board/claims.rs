//! The heights that shops claim for their chains, where these are longer than the bank's (B10).
//!
//! A stolen shop can claim anything, so a claim only causes warnings.

use std::collections::{BTreeMap, BTreeSet};

use super::Board;
use crate::ledger::voters::SITES_MAX;
use crate::types::{Height, NodeId};

/// The chain of a node that has connected.
#[derive(Clone, Copy)]
pub(crate) enum ChainClaim {
    /// The node belongs to a lost bank, and has this number of blocks above the fork.
    Lost { blocks: u64 },
    /// The node has the genesis of another ledger.
    Foreign,
    /// The node belongs to this bank. `has_diverged` is true if it knows this node with another store, and knows of a
    /// later change of the members. Its chain then differs from this node's, however long that grows.
    Current { height: Height, has_diverged: bool },
}

/// The latest claim of each node.
#[derive(Default)]
pub(super) struct Claims(BTreeMap<NodeId, ChainClaim>);

impl Claims {
    pub(super) fn record(&mut self, node: NodeId, claim: ChainClaim) {
        // The number is bounded, because without TLS anybody can connect under any name.
        if self.0.len() < 2 * SITES_MAX || self.0.contains_key(&node) {
            self.0.insert(node, claim);
        }
    }

    /// Returns the number of blocks that a node of the lost bank has above the fork, if it has told its height.
    pub(super) fn lost_blocks(&self, node: NodeId) -> Option<u64> {
        match self.0.get(&node)? {
            ChainClaim::Lost { blocks } => Some(*blocks),
            ChainClaim::Foreign | ChainClaim::Current { .. } => None,
        }
    }
}

impl Board {
    /// Returns the nodes that are no members, and whose last connection had the genesis of another ledger.
    pub(super) fn foreign_nodes(&self) -> BTreeSet<NodeId> {
        let foreign = self.claims.0.iter().filter(|(_, claim)| matches!(claim, ChainClaim::Foreign));
        foreign.map(|(node, _)| *node).filter(|node| !self.status.homes.contains_key(node)).collect()
    }

    /// Returns the heights of the shops that have blocks which this node lacks, although only it can decide a block.
    pub(super) fn longer_chains(&self) -> BTreeMap<NodeId, Height> {
        if !self.is_only_voter() {
            return BTreeMap::new();
        }

        let longer = |(shop, claim): (&NodeId, &ChainClaim)| {
            let ChainClaim::Current { height, has_diverged } = *claim else { return None };
            let is_longer = has_diverged || height > self.status.height;
            (is_longer && !self.status.heirs.contains_key(shop)).then_some((*shop, height))
        };
        self.claims.0.iter().filter_map(longer).collect()
    }
}

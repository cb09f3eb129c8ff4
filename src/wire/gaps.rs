//! The parts of the bank that a list, a statement or a report may lack (A7).

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::status::{State, Status};
use crate::types::{NodeId, nodes_text};

/// The reasons why an answer may lack entries that were approved a while ago.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Gaps {
    /// Sites to which the answering node has no link. Their entries may be missing.
    pub not_heard: BTreeSet<NodeId>,
    /// The node reaches no majority, so no block settles its own entries either.
    pub is_cut_off: bool,
    /// The node knows that it lacks blocks, or has not caught up since its start.
    pub is_behind: bool,
}

impl Gaps {
    /// Returns the gaps in the answers of a node, or `None` if it has all its links and all blocks that it knows of.
    pub fn of(status: &Status) -> Option<Self> {
        let Status { node, state, peers_up, homes, heirs, behind, .. } = status;
        let is_missing = |site: &NodeId| site != node && !peers_up.contains(site) && !heirs.contains_key(site);
        let not_heard: BTreeSet<_> = homes.keys().copied().filter(is_missing).collect();
        let is_cut_off = !not_heard.is_empty() && !status.are_a_majority(peers_up.iter().chain([node]));
        let gaps = Self { not_heard, is_cut_off, is_behind: *behind > 0 || *state != State::Ready };
        (gaps != Self::default()).then_some(gaps)
    }

    /// Like [`Gaps::of`], for an answer about the time from `from_ms` on. A site that has stopped since with everything
    /// settled is no gap. One that stopped before may have started without a line (V10).
    pub fn since(status: &Status, from_ms: u64) -> Option<Self> {
        let mut gaps = Self::of(status)?;
        gaps.not_heard
            .retain(|site| !status.last_heard(*site).is_some_and(|last| last.is_closed && last.at_ms >= from_ms));
        (gaps != Self::default()).then_some(gaps)
    }

    /// Returns a sentence for people about the answer of this node.
    pub fn text(&self, node: NodeId) -> String {
        let sites = nodes_text(&self.not_heard);
        match self {
            Self { is_cut_off: true, .. } => {
                format!("node {node} is cut off: entries of {sites} may be missing, and its own are not settled")
            }
            _ if sites.is_empty() => format!("node {node} is behind: the newest entries of all sites may be missing"),
            Self { is_behind: true, .. } => {
                format!("node {node} is behind, and has no link to {sites}: entries of all sites may be missing")
            }
            _ => format!("node {node} has no link to {sites}: entries made there may be missing"),
        }
    }
}

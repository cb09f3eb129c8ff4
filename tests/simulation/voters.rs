//! Computes the members and voters of the bank at each height from the chain, independently of the code under test.

use std::collections::{BTreeMap, BTreeSet};

use paxos_banking::ledger::{Block, Change};
use paxos_banking::types::{Height, NodeId};

use crate::record::Record;

/// Changes of the nodes and of the voters, by the heights of their blocks.
#[derive(Default)]
pub struct Changes(BTreeMap<Height, MemberChange>);

enum MemberChange {
    Joined(NodeId),
    Left(NodeId),
    Named(BTreeSet<NodeId>),
}

impl Changes {
    pub fn add(&mut self, block: &Block) {
        let change = match block.change() {
            Some(Change::Add(addition)) => MemberChange::Joined(addition.node),
            Some(Change::Remove(removal)) => MemberChange::Left(removal.node),
            Some(Change::Voters(election)) => MemberChange::Named(election.voters.clone()),
            _ => return,
        };
        self.0.insert(block.height(), change);
    }

    /// Returns the number of blocks that have named voters.
    pub fn elections(&self) -> u64 {
        self.0.values().filter(|change| matches!(change, MemberChange::Named(_))).count() as u64
    }
}

/// Returns all nodes according to the blocks below this height, and the voters among them.
///
/// These are the nodes that a block has named last. Without such a block all nodes vote, except for the last one that
/// joined if their number is even.
fn electorate(record: &Record, height: Height) -> (BTreeSet<NodeId>, BTreeSet<NodeId>) {
    let mut nodes = record.genesis.nodes().clone();
    let (mut voteless, mut named) = (None, None);
    for (_, change) in record.changes.0.range(..height) {
        match change {
            MemberChange::Joined(node) => {
                nodes.insert(*node);
                voteless = nodes.len().is_multiple_of(2).then_some(*node);
            }
            MemberChange::Left(node) => {
                nodes.remove(node);
                voteless = None;
            }
            MemberChange::Named(voters) => named = Some(voters),
        }
    }
    let votes = |node: &NodeId| named.map_or(voteless != Some(*node), |named| named.contains(node));
    let voters = nodes.iter().copied().filter(votes).collect();
    (nodes, voters)
}

/// Returns all nodes according to the blocks below this height.
pub fn nodes(record: &Record, height: Height) -> BTreeSet<NodeId> {
    electorate(record, height).0
}

/// Returns true if these nodes can choose the block of this height.
pub fn are_a_majority<'a>(record: &Record, height: Height, nodes: impl IntoIterator<Item = &'a NodeId>) -> bool {
    let (_, voters) = electorate(record, height);
    2 * nodes.into_iter().filter(|node| voters.contains(*node)).count() > voters.len()
}

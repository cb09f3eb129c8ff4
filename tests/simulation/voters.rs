//! Computes the members and voters of the bank at each height from the chain, independently of the code under test.

use std::collections::BTreeSet;

use paxos_banking::ledger::{Block, Change};
use paxos_banking::types::{Height, NodeId};

use crate::record::Record;

/// Nodes that joined or left, each with the height of its block.
#[derive(Default)]
pub struct Changes(Vec<(Height, MemberChange)>);

#[derive(Clone, Copy)]
enum MemberChange {
    Joined(NodeId),
    Left(NodeId),
}

impl Changes {
    pub fn add(&mut self, block: &Block) {
        let change = match block.change() {
            Some(Change::Add(addition)) => MemberChange::Joined(addition.node),
            Some(Change::Remove(removal)) => MemberChange::Left(removal.node),
            _ => return,
        };
        self.0.push((block.height(), change));
    }
}

/// Returns all nodes according to the blocks below this height, and the node without a vote. If the number of nodes is
/// even, the last one that joined has no vote.
fn electorate(record: &Record, height: Height) -> (BTreeSet<NodeId>, Option<NodeId>) {
    let mut nodes = record.genesis.nodes().clone();
    let mut voteless = None;
    for (_, change) in record.changes.0.iter().take_while(|(at, _)| *at < height) {
        voteless = match change {
            MemberChange::Joined(node) => {
                nodes.insert(*node);
                nodes.len().is_multiple_of(2).then_some(*node)
            }
            MemberChange::Left(node) => {
                nodes.remove(node);
                None
            }
        };
    }
    (nodes, voteless)
}

/// Returns all nodes according to the blocks below this height.
pub fn nodes(record: &Record, height: Height) -> BTreeSet<NodeId> {
    electorate(record, height).0
}

/// Returns true if these nodes can choose the block of this height.
pub fn are_a_majority<'a>(record: &Record, height: Height, nodes: impl IntoIterator<Item = &'a NodeId>) -> bool {
    let (mut voters, voteless) = electorate(record, height);
    voters.retain(|node| voteless != Some(*node));
    2 * nodes.into_iter().filter(|node| voters.contains(*node)).count() > voters.len()
}

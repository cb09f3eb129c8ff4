//! The nodes that vote on blocks, and the size of a majority.
//!
//! A block can *name* the voters. A *shop* is a site without a vote.

use std::collections::BTreeSet;

use crate::types::NodeId;

/// The most nodes that a bank may begin with, and have while its voters are not named.
pub const NODES_MAX: usize = 15;

/// The most nodes of a bank with named voters (V9).
pub const SITES_MAX: usize = 256;

/// The most nodes of such a bank together with those that have left. The index numbers them with two bytes.
pub const NODES_EVER_MAX: usize = 4_096;

/// Like [`SITES_MAX`] and [`NODES_EVER_MAX`], for a chain of format level 5.
pub(crate) const FIFTH_LEVEL_SITES_MAX: usize = 64;

pub(crate) const FIFTH_LEVEL_NODES_EVER_MAX: usize = 255;

/// The largest number of voters that a block can name (V1).
pub const VOTERS_MAX: usize = 7;

/// The voters of a height, and the number of votes that decides it: more than half (R1).
///
/// The voters are those that the chain has named (V1). Otherwise they are all nodes of the bank, or all but one (R17).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Voters {
    /// The number of votes that decides a height.
    enough: usize,
    /// The one node without a vote, while the voters are not named.
    voteless: Option<NodeId>,
    /// The voters, if a block has named them.
    named: Option<[Option<NodeId>; VOTERS_MAX]>,
}

impl Voters {
    /// Creates voters of which `enough` decide. All nodes have a vote except for `voteless`.
    pub fn new(enough: usize, voteless: Option<NodeId>) -> Self {
        Self { enough, voteless, named: None }
    }

    /// Creates the voters that a block has named. Takes the first [`VOTERS_MAX`] of them.
    pub fn named(voters: &BTreeSet<NodeId>) -> Self {
        let mut names = voters.iter().copied();
        Self { enough: voters.len() / 2 + 1, voteless: None, named: Some(std::array::from_fn(|_| names.next())) }
    }

    /// Returns true if a block has named the voters.
    pub fn is_named(self) -> bool {
        self.named.is_some()
    }

    /// Returns true if a block has named the voters, and this node is none of them. A shop may be off for any time.
    pub fn is_shop(self, node: NodeId) -> bool {
        self.named.is_some_and(|voters| !voters.contains(&Some(node)))
    }

    /// Returns true if this node alone is a majority, so that no other node need have what it settles.
    pub fn is_alone(self, node: NodeId) -> bool {
        self.enough == 1 && !self.is_shop(node)
    }

    /// Returns the voters of a bank with this number of nodes.
    pub fn among(nodes: usize, voteless: Option<NodeId>) -> Self {
        Self::new((nodes - usize::from(voteless.is_some())) / 2 + 1, voteless)
    }

    /// Returns the number of votes that decides a height.
    pub fn majority(self) -> usize {
        self.enough
    }

    /// Returns true if the votes of these two nodes decide a height, which takes a cluster of at most three voters.
    pub(crate) fn are_deciding_pair(self, one: NodeId, other: NodeId) -> bool {
        self.enough == 2 && one != other && self.include(one) && self.include(other)
    }

    /// Returns true if a node of the bank has a vote.
    pub fn include(self, node: NodeId) -> bool {
        self.voteless != Some(node) && !self.is_shop(node)
    }

    /// Returns how many of these nodes have a vote.
    pub fn count<'a>(self, nodes: impl IntoIterator<Item = &'a NodeId>) -> usize {
        nodes.into_iter().filter(|node| self.include(**node)).count()
    }

    /// Returns true if these nodes are a majority.
    pub fn are_enough<'a>(self, nodes: impl IntoIterator<Item = &'a NodeId>) -> bool {
        self.count(nodes) >= self.enough
    }
}

/// Creates voters where every node has a vote, from the size of a majority.
impl From<usize> for Voters {
    fn from(majority: usize) -> Self {
        Self::new(majority, None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_than_half_of_those_with_a_vote_are_enough() {
        let [a, b, c, d] = ["A", "B", "C", "D"].map(|name| name.parse().unwrap());
        let voters = Voters::among(4, Some(d));
        assert!(voters.are_enough(&[a, b]) && voters.are_enough(&[a, b, c]) && !voters.are_enough(&[a, d]));
        assert!(!Voters::among(4, None).are_enough(&[a, b]) && Voters::among(4, None).are_enough(&[a, b, d]));
        let named = Voters::named(&[b, c, d].into());
        assert!(named.are_enough(&[c, d]) && !named.are_enough(&[a, b]) && named.is_shop(a) && !voters.is_shop(d));
    }
}

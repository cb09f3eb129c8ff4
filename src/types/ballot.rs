//! Numbers of the protocol: heights, seqs, ballots, and the identities of stores and processes.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::NodeId;

/// The number of a block. The genesis has the height 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Height(pub u64);

impl Height {
    /// Returns the height of the next block.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl fmt::Display for Height {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

/// The number of an entry in the log of its origin. It begins at 1, without gaps. As a watermark (the last
/// settled entry of a log), 0 means no entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Seq(pub u64);

impl Seq {
    /// Returns the next seq.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }

    /// Returns the seq `count` entries later.
    #[must_use]
    pub const fn plus(self, count: u64) -> Self {
        Self(self.0 + count)
    }
}

impl fmt::Display for Seq {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

/// Identifies a proposer's collection of logs, and so one PREPARE, for ever. The upper half identifies the process, and
/// the lower half counts its collections from 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct CollectionNumber(pub u64);

impl CollectionNumber {
    /// The number in a PROMISE that answers no PREPARE. No collection has it.
    #[doc(hidden)]
    pub const UNASKED: Self = Self(0);

    /// Returns the number before the first collection of a process.
    #[must_use]
    pub(crate) const fn before_all_of(epoch: Epoch) -> Self {
        Self(epoch.number << 32)
    }

    /// Returns the number of the next collection.
    #[must_use]
    #[doc(hidden)]
    pub const fn next(self) -> Self {
        Self(self.0.wrapping_add(1))
    }
}

/// A proposal number, ordered by round and then by node. It counts over all heights (Lamport, *Paxos Made Simple*,
/// 2.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Ballot {
    /// The larger round wins.
    pub round: u64,
    /// The proposer that owns this ballot.
    pub node: NodeId,
}

impl Ballot {
    /// Returns the lowest ballot of `node` above `other`, or its first ballot if `other` is `None`.
    #[must_use]
    pub fn above(other: Option<Self>, node: NodeId) -> Self {
        Self { round: other.map_or(0, |ballot| ballot.round) + 1, node }
    }
}

impl fmt::Display for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.round, self.node)
    }
}

/// A random number that identifies a store. If a node shows another one, it has lost its disk (R11).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Incarnation(pub u64);

impl fmt::Display for Incarnation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// Identifies the process that owns a store. The token distinguishes two processes that took the same number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Epoch {
    /// Each process that takes over the store raises it.
    pub number: u64,
    /// Random, generated when the process starts.
    pub token: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ballots_order_by_round_before_node() {
        let ballot = |round, node: &str| Ballot { round, node: node.parse().unwrap() };
        assert!(ballot(1, "B") < ballot(2, "A"));
        assert!(ballot(1, "A") < ballot(1, "B"));
        assert_eq!(Ballot::above(Some(ballot(7, "C")), "A".parse().unwrap()), ballot(8, "A"));
        assert!(None < Some(ballot(0, "A")), "a ballot is above no ballot");
    }
}

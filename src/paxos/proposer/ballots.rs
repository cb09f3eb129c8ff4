//! The ballots that a proposer knows: its own, and those of its rivals (R3, R6).

use crate::types::{Ballot, Height, NodeId};

/// The ballots of one process. None of them is stored, and a restart begins above the promise of the node's acceptor.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Ballots {
    /// The last ballot of this process, until it is outbid.
    pub(super) own: Option<Ballot>,
    /// The ballot that a majority has promised to this process.
    pub(super) majority_promised: Option<Ballot>,
    /// The last ballot and height that a block was sent for.
    pub(super) proposed: Option<(Ballot, Height)>,

    /// The highest known ballot of any proposer. A new ballot must exceed it.
    pub(super) highest_seen: Option<Ballot>,
    /// The proposer that has the ballot, if it is another node.
    pub(super) leader: Option<Leader>,
    /// Number of times in a row that this proposer was outbid.
    pub(super) times_outbid: u64,
}

/// Another proposer, whose ballot this node's acceptor has promised last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Leader {
    pub(super) ballot: Ballot,
    /// The height for which its round is in progress. `None` once a block is chosen at that height.
    pub(super) open_round_at: Option<Height>,
}

impl Ballots {
    /// Returns this proposer's ballot, unless a block for this height was already sent under it (R6).
    pub(super) fn usable_at(&self, height: Height) -> Option<Ballot> {
        self.own.filter(|ballot| self.proposed != Some((*ballot, height)))
    }

    /// Returns the ballot for a new collection of node `me`: the current one if it is usable, or else a higher one.
    pub(super) fn claim(&mut self, me: NodeId, height: Height) -> Ballot {
        let ballot = self.usable_at(height).unwrap_or_else(|| {
            // If all proposers raised the round by one, their names would decide each time who wins. So a proposer
            // skips more rounds the more often it was outbid in a row.
            let next = Ballot::above(self.highest_seen, me);
            Ballot { round: next.round + self.times_outbid.saturating_sub(1), ..next }
        });

        self.highest_seen = self.highest_seen.max(Some(ballot));
        self.own = Some(ballot);
        self.leader = None;
        ballot
    }

    /// Records that a block is about to be sent.
    pub(super) fn record_proposal(&mut self, ballot: Ballot, height: Height) {
        // R6: never send a second block for a ballot and height. `usable_at` ensures this, but money depends on it.
        let is_first = self.proposed < Some((ballot, height));
        assert!(is_first, "a block was already sent for ballot {ballot}, height {height}");

        self.proposed = Some((ballot, height));
    }
}

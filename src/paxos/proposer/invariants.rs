//! The invariants of a proposer, which all builds check after each message.

use super::{Phase, Proposer};
use crate::types::{Ballot, Height};

/// The values of a proposer that only rise.
#[derive(Clone, Copy)]
pub(in crate::paxos) struct ProposerProgress {
    height: Height,
    highest_seen: Option<Ballot>,
    proposed: Option<(Ballot, Height)>,
}

impl Proposer {
    pub(in crate::paxos) fn progress(&self) -> ProposerProgress {
        ProposerProgress {
            height: self.height,
            highest_seen: self.ballots.highest_seen,
            proposed: self.ballots.proposed,
        }
    }

    /// Panics if the step from `before` has broken an invariant.
    pub(in crate::paxos) fn assert_invariants(&self, before: ProposerProgress) {
        assert!(self.height >= before.height, "invariant R2: the proposer's height fell from {}", before.height);
        assert!(
            self.ballots.highest_seen >= before.highest_seen,
            "invariant R3: {:?} is forgotten",
            before.highest_seen
        );
        assert!(
            self.ballots.proposed >= before.proposed,
            "invariant R6: the proposal {:?} is forgotten",
            before.proposed
        );

        if let Some(ballot) = self.ballots.own {
            assert_eq!(ballot.node, self.me, "invariant R3: the ballot belongs to another node");
        }
        if let Some((_, height, _)) = self.in_progress() {
            assert_eq!(height, self.height.next(), "invariant R6: the round is not for the next height");
        }

        if let Phase::Composing(collection) = &self.phase
            && collection.has_sent_prepare
        {
            let promised = collection.promises.keys();
            assert!(self.voters.are_enough(promised.clone()), "invariant R4: only {promised:?} have promised");
            let has_own = collection.promises.contains_key(&self.me) || collection.excluded.contains(&self.me);
            assert!(has_own, "invariant R3: a block is composed before this node's own promise");
        }
    }
}

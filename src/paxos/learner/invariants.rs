//! The invariants of a learner, which all builds check after each message.

use super::{Learner, LearnerAction};
use crate::types::Height;

/// The values of a learner that only rise.
#[derive(Clone, Copy)]
pub(in crate::paxos) struct LearnerProgress {
    height: Height,
    handed: Height,
}

impl Learner {
    pub(in crate::paxos) fn progress(&self) -> LearnerProgress {
        LearnerProgress { height: self.height, handed: self.handed }
    }

    /// Panics if the step from `before`, which has these actions, has broken an invariant.
    pub(in crate::paxos) fn assert_invariants(&self, before: LearnerProgress, actions: &[LearnerAction]) {
        assert!(self.height >= before.height, "invariant R5: the learner's height fell from {}", before.height);
        let mut handed = before.handed.max(self.height);
        for action in actions {
            if let LearnerAction::Apply(block, _) = action {
                assert_eq!(block.height(), handed.next(), "invariant R5: a block is skipped or repeated");
                handed = block.height();
            }
        }
        assert_eq!(handed, self.handed, "invariant R5: a block counts as handed to the ledger, and was not");
        for proposal in self.proposals.iter().filter(|proposal| proposal.chosen) {
            let voters = &proposal.voters;
            assert!(self.voters.are_enough(voters), "invariant R6: a block is chosen by the votes of {voters:?}");
        }
    }
}

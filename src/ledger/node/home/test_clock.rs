//! Supports the test clock of a demo, whose nodes all read one clock that its user can move forward.

use std::collections::BTreeMap;

use super::Home;
use crate::ledger::OverdueReason;
use crate::types::{AccountId, NodeId, Seq};

/// A sweep or a refill that was tried, and has failed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BlockedChore {
    pub(crate) account: AccountId,
    pub(crate) is_refill: bool,
    pub(crate) reason: OverdueReason,
}

/// How far a home has got with the work that a jump of the clock has made due.
#[derive(Debug)]
pub(crate) struct DueProgress {
    /// True if the home reaches a quorum.
    pub(crate) can_settle: bool,
    /// True if it can end a hold, or has not yet tried each sweep and refill.
    pub(crate) is_busy: bool,
    /// The end of its log.
    pub(crate) last_seq: Seq,
    pub(crate) blocked: Vec<BlockedChore>,
    /// The last entry of each node in its chain.
    watermarks: BTreeMap<NodeId, Seq>,
}

impl DueProgress {
    /// Returns true if the home's chain has this entry of a node.
    pub(crate) fn has_settled(&self, node: NodeId, seq: Seq) -> bool {
        self.watermarks.get(&node).copied().unwrap_or_default() >= seq
    }
}

impl Home {
    /// Assumes from now on that all nodes read the wall clock of this home, and that it is right.
    pub(crate) fn share_clock(&mut self) {
        self.clock.share();
    }

    /// Makes the sweeps and refills that have failed due again, because their causes may be fixed by now.
    pub(crate) fn retry_blocked_work(&mut self) {
        self.agenda.retry_hindered();
    }

    /// Makes the next call of [`Self::pass_deadlines`] look for sweeps and refills.
    pub(crate) fn hurry_due_work(&mut self) {
        self.agenda.hurry(self.clock.now());
    }

    /// Returns the progress of the work that was due at `since_ms`.
    pub(crate) fn due_progress(&self, since_ms: u64) -> DueProgress {
        let can_settle = self.is_deciding() && !self.links.is_cut_off(&self.local);
        let ends_holds = self.next_hold_end().is_some_and(|end| end <= self.clock.now());
        let is_unfinished = self.agenda.awaits_collection() || self.agenda.has_untried(since_ms, self.bank_ms());
        let has_chores = can_settle && !self.is_draining() && is_unfinished;

        DueProgress {
            can_settle,
            is_busy: ends_holds || has_chores,
            last_seq: self.last_seq(),
            blocked: self.agenda.blocked(&self.local),
            watermarks: self.local.bank.watermarks().clone(),
        }
    }
}

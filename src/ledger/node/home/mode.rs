//! Operating modes of a node: when it decides requests, when it only settles its log, and when it does nothing.
//!
//! A *site* is a node at which an account or one of its remote parts can be spent.

use super::{Home, HomeAction, Step};
use crate::ledger::node::effect::Effect;
use crate::ledger::{Answer, Ticket};

/// Operating mode of a node's ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Mode {
    /// The node applies blocks. It decides requests if `is_ready` is set.
    Serving {
        /// The node has caught up with the chain.
        is_ready: bool,
        /// The node decides no new requests, because its store was deleted or moved: approvals would be lost when it
        /// stops.
        is_paused: bool,
        /// The node moves the money of its remote parts to other sites and requests none, because an operator wants to
        /// stop it.
        is_draining: bool,
    },
    /// A block has added or removed other nodes, or has named the voters. The node neither decides nor settles anything
    /// until it is restarted (R17, V2).
    Outdated {
        /// The node still applies chosen blocks, because only sites without a vote were added. So a node that catches
        /// up need not restart for each of them.
        applies: bool,
    },
    /// The node has stopped for good, because its state is damaged or contradicts other nodes (R13).
    Halted,
}

impl Mode {
    #[inline]
    pub(super) fn is_ready(self) -> bool {
        matches!(self, Self::Serving { is_ready: true, .. })
    }

    /// Returns true if the node knows the unsettled balances of its accounts, as it does from its start. A node that
    /// has taken over the accounts of another knows them only after its restart (R18).
    #[inline]
    pub(super) fn knows_own_balances(self) -> bool {
        matches!(self, Self::Serving { .. })
    }

    #[inline]
    pub(super) fn is_draining(self) -> bool {
        matches!(self, Self::Serving { is_draining: true, .. })
    }
}

impl Home {
    /// Lets the node decide requests, once it has caught up with the chain.
    pub fn set_ready(&mut self) {
        if let Mode::Serving { is_ready, .. } = &mut self.local.mode {
            *is_ready = true;
        }
    }

    /// Like [`Home::set_ready`], and also makes the entries and starts the settlement that had to wait until the node
    /// is ready.
    pub(crate) fn begin_serving(&mut self) -> Vec<Effect<HomeAction>> {
        self.set_ready();
        let mut step = Step { settle: self.local.missing_level().is_some(), ..Step::default() };
        self.repay_debts(&mut step);
        self.finish(step)
    }

    /// Stops deciding new requests, answers the pending ones with `NotReady`, and starts a settlement of the log.
    ///
    /// Call it again until the log is empty. Retries of decided requests still get their outcome (R10).
    pub fn pause(&mut self) -> Vec<Effect<HomeAction>> {
        self.set_paused(true);
        self.drop_pending()
    }

    /// Decides new requests again after [`Home::pause`].
    pub fn resume(&mut self) {
        self.set_paused(false);
    }

    fn set_paused(&mut self, value: bool) {
        if let Mode::Serving { is_paused, .. } = &mut self.local.mode {
            *is_paused = value;
        }
    }

    pub(super) fn set_draining(&mut self, value: bool) {
        if let Mode::Serving { is_draining, .. } = &mut self.local.mode {
            *is_draining = value;
        }
    }

    pub(super) fn is_halted(&self) -> bool {
        self.local.mode == Mode::Halted
    }

    /// Returns true if the node has caught up. New requests also need [`Home::is_paused`] to be false.
    pub(crate) fn is_ready(&self) -> bool {
        self.local.mode.is_ready()
    }

    /// Returns true if the node will decide requests once it has caught up.
    pub(crate) fn is_starting(&self) -> bool {
        matches!(self.local.mode, Mode::Serving { is_ready: false, .. })
    }

    /// Returns true if only requests that were decided before get an outcome: the node is paused, or leaves the bank.
    pub(crate) fn is_paused(&self) -> bool {
        matches!(self.local.mode, Mode::Serving { is_paused: true, .. }) || self.is_leaving()
    }

    /// Returns true if the node may make new entries.
    pub(super) fn is_deciding(&self) -> bool {
        self.is_ready() && !self.is_paused()
    }

    /// Returns true if the node moves the money of its remote parts to other sites.
    pub fn is_draining(&self) -> bool {
        self.local.mode.is_draining()
    }

    /// Returns true if this node alone is a majority, so that no other node has a copy of what it settles.
    pub fn is_alone(&self) -> bool {
        self.local.voters.is_alone(self.local.me)
    }

    /// Answers a new request with `NotReady` while the node is paused.
    pub(super) fn reply_paused(&self, step: &mut Step, ticket: Ticket) {
        if self.membership.may_have_left() {
            // The next settlement shows whether the block that removes this node was chosen.
            step.settle = true;
            step.settle_all = true;
        }
        step.actions.reply(ticket, Answer::NotReady);
    }

    /// Answers all pending requests with `NotReady`, and starts a settlement if the log has entries.
    pub(super) fn drop_pending(&mut self) -> Vec<Effect<HomeAction>> {
        let mut step = Step { settle: self.local.book.len() > 0, ..Step::default() };
        step.actions.reply_all(&self.pending.remove_all(self.pending.numbers()), &Answer::NotReady);
        self.finish(step)
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{answer, approved, block, home, reply, request, submit, ticket};
    use super::*;
    use crate::ledger::Opening;
    use crate::ledger::requests::request::Wait;

    #[test]
    fn a_paused_home_decides_nothing_new_but_answers_retries_and_settles_its_log() {
        let mut home = home();
        assert_eq!(answer(&submit(&mut home, request(1, "B", 10))), Some(approved(1, None)));
        let _ = home.submit([(ticket(7), request(2, "B", 500))]);
        let _ = home.collection_done(0, None);
        assert_eq!(home.pause(), [reply(7, Answer::NotReady)], "a settlement is under way");
        assert_eq!(home.parked_len(), 0);
        assert_eq!(answer(&submit(&mut home, request(3, "B", 1))), Some(Answer::NotReady));
        let opening = Opening { id: 4.into(), account: "alice@A".parse().unwrap(), wait: Wait::Local };
        assert_eq!(answer(&home.open(ticket(0), opening)), Some(Answer::NotReady));
        assert_eq!(answer(&submit(&mut home, request(1, "B", 10))), Some(approved(1, None)), "R10");
        let _ = home.collection_done(0, None);
        assert_eq!(home.pause(), [Effect::Act(HomeAction::Settle(None))]);
        let settled = block(&home, None);
        let _ = home.apply(&settled);
        let _ = home.collection_done(0, None);
        assert_eq!(home.pause(), [], "nothing is left to settle");
        home.resume();
        assert_eq!(answer(&submit(&mut home, request(3, "B", 1))), Some(approved(2, None)));
    }
}

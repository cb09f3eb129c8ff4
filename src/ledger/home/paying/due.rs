//! The ends of a wait. A home refuses what it has not decided by its deadline, even if it reaches no other node. An order
//! with a short patience is decided by the money that is here when that ends, or when the line goes down (A2).

use super::pending::PendingOrder;
use crate::ledger::cause::{Cause, Deadline, Grounds};
use crate::ledger::effect::Effect;
use crate::ledger::home::{Home, HomeAction, Step};
use crate::ledger::{Reason, Request, Split};
use crate::types::{AccountId, NodeId};

impl Home {
    /// Returns the time of the next deadline, end of a patience or of a hold, or request for money that is owed.
    pub fn next_deadline(&self) -> Option<Deadline> {
        self.pending.next_deadline().into_iter().chain(self.next_end()).chain(self.next_debt_request()).min()
    }

    /// Ends the waits that are over, ends holds, and asks for money that is owed.
    pub fn pass_deadlines(&mut self) -> Vec<Effect<HomeAction>> {
        let mut step = Step::default();
        if !self.is_halted() {
            self.end_holds(&mut step);
            self.refuse_late(&mut step);
            while let Some(number) = self.pending.pop_impatient(self.clock.now()) {
                if self.is_ready() {
                    self.attempt_again(&mut step, number, None);
                }
            }
            self.request_owed_funds(&mut step);
        }
        self.finish(step)
    }

    /// Records that the link with a peer is up or down. Without a call of this function, all links count as up.
    pub fn set_link(&mut self, peer: NodeId, is_up: bool) -> Vec<Effect<HomeAction>> {
        let mut step = Step::default();
        if self.sites.set_link(peer, is_up) && !is_up && self.is_ready() && self.is_cut_off() {
            self.decide_pending(&mut step, None);
        }
        self.finish(step)
    }

    /// Returns true if this node and the peers that it has a link with are no majority, so that no settlement can end.
    pub(in crate::ledger::home) fn is_cut_off(&self) -> bool {
        let linked =
            self.bank.nodes().filter(|node| !self.sites.unheard().contains(node) && self.voters.include(*node));
        linked.count() < self.voters.majority()
    }

    /// Returns true if no settlement of this node can include another site now.
    pub(in crate::ledger::home) fn is_out_of_reach(&self, site: NodeId) -> bool {
        site != self.me && (self.sites.unheard().contains(&site) || self.is_cut_off())
    }

    /// Applies the deadline of a copy that this node does not accept otherwise.
    pub fn bring_deadline(&mut self, request: &Request, until: Deadline) {
        if let Some((number, _)) = self.pending.find(request.from, request.id) {
            self.pending.tighten_deadline(number, until);
        }
    }

    pub(in crate::ledger::home) fn refuse_late(&mut self, step: &mut Step) {
        while let Some(PendingOrder { order, waiters, .. }) = self.pending.pop_overdue(self.clock.now()) {
            let grounds = self.grounds_for(&order.legs[0].payment.request, Cause::TooLate);
            self.refuse_order(step, (&order.legs, &waiters), (0, grounds), &Split::default());
        }
    }

    /// Returns the grounds of a refusal that does not depend on the balances at other nodes.
    pub(in crate::ledger::home) fn grounds_for(&self, request: &Request, cause: Cause) -> Grounds {
        Grounds { reason: self.legacy_reason(request.from), cause: Some(cause) }
    }

    /// Returns the reason that clients of version 0.1.0 show, because they do not know any [`Cause`].
    pub(in crate::ledger::home) fn legacy_reason(&self, account: AccountId) -> Reason {
        Reason::InsufficientFunds {
            height: self.bank.height(),
            spendable: self.spendable(account).unwrap_or_default(),
            not_heard: self.bank.nodes().filter(|node| *node != self.me).collect(),
        }
    }
}

#[cfg(test)]
#[path = "due_tests.rs"]
mod tests;

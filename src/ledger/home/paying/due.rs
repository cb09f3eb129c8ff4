//! Ends the waits of pending orders when their time is over.
//!
//! A home refuses what it has not decided by its deadline, even if it reaches no other node. Some orders also have a
//! shorter *patience*: when that ends, or when the line goes down, they are decided by the money that is here (A2).

use super::pending::PendingOrder;
use crate::ledger::effect::Effect;
use crate::ledger::home::{Home, HomeAction, Step};
use crate::ledger::{Answer, Cause, Deadline, Request, Split};
use crate::types::{FurtherUnit, NodeId};

impl Home {
    /// Returns the time of the next deadline, end of a patience or of a hold, request for money that is owed, or turn
    /// of the sweeps and refills.
    pub fn next_deadline(&self) -> Option<Deadline> {
        let times =
            [self.pending.next_deadline(), self.next_hold_end(), self.next_debt_request(), self.next_due_turn()];
        times.into_iter().flatten().min()
    }

    /// Ends the waits that are over, ends holds, asks for money that is owed, and sweeps and refills accounts.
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
            self.take_due_turn(&mut step);
        }
        self.finish(step)
    }

    /// Records that the link with a peer is up or down. Without a call of this function, all links count as up.
    pub fn set_link(&mut self, peer: NodeId, is_up: bool) -> Vec<Effect<HomeAction>> {
        let mut step = Step::default();
        if self.links.set_link(peer, is_up) && !is_up && self.is_ready() && self.links.is_cut_off(&self.local) {
            self.decide_pending(&mut step, None);
        }
        self.finish(step)
    }

    /// Gives a pending request the deadline of a copy of it, if that is earlier. The copy itself is not accepted.
    pub fn bring_deadline(&mut self, request: &Request, until: Deadline) {
        if let Some((number, _)) = self.pending.find(request.from, request.id) {
            self.pending.tighten_deadline(number, until);
        }
    }

    pub(in crate::ledger::home) fn refuse_late(&mut self, step: &mut Step) {
        while let Some(PendingOrder { order, waiters, .. }) = self.pending.pop_overdue(self.clock.now()) {
            let grounds = self.local.grounds_for(&order.legs[0].payment.request, Cause::TooLate);
            self.refuse_order(step, &order.legs, &waiters, 0, grounds, &Split::default());
        }
    }

    /// Answers "busy" to the pending requests out of accounts of a new unit, which leaves them undecided (U5).
    ///
    /// Their amounts and the rights of their clients were checked in the bank's own unit. A retry is checked in the new
    /// one.
    pub(in crate::ledger::home) fn return_pending_of(&mut self, step: &mut Step, further: FurtherUnit) {
        let of_unit = self.pending.numbers_with(|part| further.covers(part.request.from));
        step.actions.reply_all(&self.pending.remove_all(of_unit), &Answer::Busy);
    }
}

#[cfg(test)]
#[path = "due_tests.rs"]
mod tests;
#[cfg(test)]
#[path = "units_tests.rs"]
mod units;

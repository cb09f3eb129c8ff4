//! Ends the waits of orders and their clients: by a collection, by the client itself, or by time.
//!
//! A home refuses an order that it has not decided by its deadline, even if it reaches no other node. Some orders also
//! have shorter time limits, which `patience.rs` describes. When those end, or when the site is offline or far behind,
//! the orders are decided with the money at this site (A2, A10).
//!
//! A *collection* gets the unsettled logs of all nodes for the next block. To *drain* a node (a *site*) is to move the
//! money of its shared accounts to other nodes.

use std::collections::BTreeSet;

use super::conclude::CompleteCollection;
use super::pending::PendingOrder;
use crate::ledger::node::effect::Effect;
use crate::ledger::node::home::schedules::Timing;
use crate::ledger::node::home::{ArrivalNumber, Home, HomeAction, Step};
use crate::ledger::refusal::Refusal;
use crate::ledger::{Answer, Deadline, Request, Split, Ticket};
use crate::types::{FurtherUnit, NodeId, Seq};

/// Delay in milliseconds from which a deadline that is noticed late shows that the node has stalled.
const STALL_MS_MIN: u64 = 1_000;

impl Home {
    /// Ends a collection that began at `began`. All blocks that it settled are applied.
    ///
    /// `not_heard` is `None` if the collection was incomplete, because it left out entries or finished another
    /// proposer's block instead. No order is refused for lack of funds then (R9).
    pub fn collection_done(
        &mut self,
        began: ArrivalNumber,
        not_heard: Option<&BTreeSet<NodeId>>,
    ) -> Vec<Effect<HomeAction>> {
        if self.is_halted() {
            return Vec::new();
        }

        self.pending.end_settlement();
        let for_orders = not_heard.filter(|not_heard| !self.has_missed_shops(not_heard));
        if not_heard.is_some() {
            // A complete collection would have finished any block that this node has voted for. So a block that removes
            // this node cannot have been chosen.
            self.membership.cancel_leaving_at(self.local.bank.height().next());
        }

        let mut step = Step::default();
        self.decide_pending(&mut step, for_orders.map(|not_heard| CompleteCollection { began, not_heard }));
        if let Some(not_heard) = for_orders {
            let timing =
                Timing { local: &self.local, limited: &self.limited, clock: &self.clock, voters_ms: self.bank_ms() };
            self.agenda.note_collection(timing, began, not_heard);
        }
        if let Some(not_heard) = not_heard {
            self.answer_collection_waiters(&mut step, began, not_heard);
        }

        // Orders that still wait need another settlement.
        step.settle_all |= self.agenda.awaits_collection();
        let watermark = self.local.bank.watermark(self.local.me);
        step.settle |=
            self.local.raise_needs_settlement() || self.pending.needs_settlement(watermark) || step.settle_all;
        self.finish(step)
    }

    /// Answers the clients that asked for a collection before this one began, and continues a drain that they wait for.
    fn answer_collection_waiters(&mut self, step: &mut Step, began: ArrivalNumber, not_heard: &BTreeSet<NodeId>) {
        let waiting: Vec<_> = self.pending.take_collected(began).collect();
        let tries = waiting.iter().filter_map(|ticket| self.membership.count_drain_attempt(*ticket)).max();
        let has_sent_funds = tries.is_some_and(|tries| self.send_all_funds(step, tries, not_heard));

        for ticket in waiting {
            // The next collection settles what this site gave, and may bring more that was on its way.
            if has_sent_funds && self.membership.waits_for_drain(ticket) {
                self.pending.wait_for_collection(ticket);
                continue;
            }

            self.membership.finish_drain(ticket);
            step.actions.push(HomeAction::Collected {
                ticket,
                height: self.local.bank.height(),
                not_heard: not_heard.clone(),
            });
        }
    }

    /// Ends a settlement that had to wait for blocks, if these settled the whole log. Returns `None` if it is still
    /// necessary.
    pub fn end_needless_settlement(&mut self, number: Option<ArrivalNumber>) -> Option<Vec<Effect<HomeAction>>> {
        (number.is_none() && self.local.book.len() == 0).then(|| self.collection_done(0, None))
    }

    /// Starts a collection for a client. Its answer comes after all blocks of the collection are applied.
    pub fn collect(&mut self, ticket: Ticket) -> Vec<Effect<HomeAction>> {
        if self.is_halted() {
            return Vec::new();
        }
        self.pending.wait_for_collection(ticket);
        self.finish(Step { settle: true, ..Step::default() })
    }

    /// Removes a client that waits for a collection.
    pub fn stop_collecting(&mut self, ticket: Ticket) {
        self.pending.stop_waiting_for_collection(ticket);
        self.membership.drop_requested_change(ticket);
        if self.membership.abandon_drain(ticket) {
            self.set_draining(false);
        }
    }

    /// Answers the clients of these batches now: approved, settled or not, or pending. Their requests stay pending, and
    /// the same id leads to them or to their outcome (R10).
    pub fn stop_waiting(&mut self, batches: &BTreeSet<u64>) -> Vec<Effect<HomeAction>> {
        let clients = self.pending.remove_clients(batches, self.local.bank.watermark(self.local.me)).into_iter();
        let answer =
            |approved: Option<Seq>| approved.map_or(Answer::Pending, |seq| Answer::Approved(self.approval(seq)));
        let answers: Vec<_> = clients.map(|(ticket, approved)| (ticket, answer(approved))).collect();

        let mut step = Step::default();
        for (batch, answers) in self.pending.with_facts(answers.into_iter()) {
            step.actions.push(HomeAction::Reply(batch, answers));
        }
        self.finish(step)
    }

    /// Returns true if a batch that was just submitted has a request that waits for funds.
    pub(crate) fn waits_for_funds(&self, batch: u64) -> bool {
        self.pending.has_waited_for_decision(batch)
    }
}

/// Deadlines and patience.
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
            self.repay_and_expire_holds(&mut step);

            // Refuse late orders first, so that the attempts below cannot approve them (R10).
            self.refuse_late(&mut step);
            while let Some(number) = self.pending.start_next_stage(self.clock.now()) {
                if self.is_ready() {
                    self.attempt_again(&mut step, number, None);
                }
            }

            self.end_overdue_move_waits(&mut step);
            self.hedge_funds_requests(&mut step);
            self.request_owed_funds(&mut step);
            self.take_due_turn(&mut step);
        }
        self.finish(step)
    }

    /// Records that the link with a peer is up or down. Without a call of this function, all links count as up.
    pub fn set_link(&mut self, peer: NodeId, is_up: bool) -> Vec<Effect<HomeAction>> {
        let mut step = Step::default();
        if self.links.set_link(peer, is_up) && !is_up && self.is_ready() {
            self.decide_pending(&mut step, None);
        }
        self.finish(step)
    }

    /// Records whether this node lacks so many blocks that no new one can reach it in time for a till (A10).
    pub(crate) fn set_far_behind(&mut self, is_far_behind: bool) -> Vec<Effect<HomeAction>> {
        let was_far_behind = std::mem::replace(&mut self.links.is_far_behind, is_far_behind);
        if was_far_behind || !is_far_behind || !self.is_ready() {
            return Vec::new();
        }

        let mut step = Step::default();
        self.decide_pending(&mut step, None);
        self.finish(step)
    }

    /// Returns false while this site is offline or far behind.
    pub(crate) fn expects_blocks(&self) -> bool {
        self.links.expects_blocks(&self.local)
    }

    /// Returns the sites to which this node has no connection. While a shop's entries wait for its limits, it counts
    /// all sites among them (T7).
    pub(crate) fn unlinked_sites(&self) -> &BTreeSet<NodeId> {
        self.links.unlinked()
    }

    pub(crate) fn waits_for_own_limits(&self) -> bool {
        self.limited.has_backlog(self.local.me)
    }

    /// Records that a peer has responded while the present orders wait, so that their refusals do not name it (A2).
    pub(crate) fn note_response(&mut self, peer: NodeId) {
        if peer != self.local.me {
            self.links.note_response(peer, self.pending.last_number());
        }
    }

    /// Shortens the deadline of a pending request to that of a retry, if it is earlier. The retry itself is not
    /// submitted.
    pub fn bring_deadline(&mut self, request: &Request, until: Deadline) {
        if let Some((number, _)) = self.pending.find(request.from, request.id) {
            self.pending.tighten_deadline(number, until);
        }
    }

    /// Refuses the pending orders whose deadlines have passed.
    pub(in crate::ledger::node::home) fn refuse_late(&mut self, step: &mut Step) {
        while let Some(pending) = self.pending.pop_overdue(self.clock.now()) {
            if self.is_stale(&pending.order.legs) {
                self.search_pending_again(step, pending);
                continue;
            }
            let PendingOrder { order, mut waiters, deadline, .. } = pending;

            // A copy that has waited until the deadline gets a new refusal, which callers must tell from a repeated one.
            let is_given_up = deadline == Deadline::PASSED;
            for waiter in &mut waiters {
                waiter.has_joined &= is_given_up;
            }

            // An order that has waited for funds all the time, or that a client has given up, needs no new try (R22).
            let has_stalled = !is_given_up && self.clock.now().0 - deadline.0 >= STALL_MS_MIN;
            let facts = Split { came_late: has_stalled, ..Split::default() };
            let grounds = self.local.grounds(order.legs[0].payment.request.from, Refusal::TooLate);
            self.refuse_order(step, &order.legs, &waiters, 0, grounds, &facts);
        }
    }

    /// Answers "busy" to the pending requests out of accounts of a new unit, which leaves them undecided (U5).
    ///
    /// Their amounts and the rights of their clients were checked in the bank's own unit. A retry is checked in the new
    /// one.
    pub(in crate::ledger::node::home) fn reject_pending_in_unit(&mut self, step: &mut Step, further: FurtherUnit) {
        let of_unit = self.pending.numbers_with(|share| further.covers(share.request.from));
        step.actions.reply_all(&self.pending.remove_all(of_unit), &Answer::Busy);
    }
}

#[cfg(test)]
mod tests;

//! Collections and the clients that wait for them, and clients that stop waiting.
//!
//! A *collection* gets the unsettled logs of all nodes for the next block. To *drain* a node (a *site*) is to move the
//! money of its shared accounts to other nodes.

use std::collections::BTreeSet;

use super::conclude::CompleteCollection;
use crate::ledger::effect::Effect;
use crate::ledger::home::{ArrivalNumber, Home, HomeAction, Step};
use crate::ledger::{Answer, Ticket};
use crate::types::{NodeId, Seq};

impl Home {
    /// Ends a collection that began at `began`. All blocks that it settled are applied.
    ///
    /// No refusal may rest on it if `not_heard` is `None`, because entries were left out, or another proposer's block
    /// was finished instead (R9).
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
            // The acceptor of this node has not voted for the block that removes the node, or the collection would have
            // finished that block. So no other node has it.
            self.membership.cancel_leaving_at(self.local.bank.height().next());
        }
        let mut step = Step::default();
        self.decide_pending(&mut step, for_orders.map(|not_heard| CompleteCollection { began, not_heard }));
        if let Some(not_heard) = for_orders {
            self.agenda.note_collection(began, not_heard, self.clock.now());
        }
        if let Some(not_heard) = not_heard {
            let waiting: Vec<_> = self.pending.take_collected(began).collect();
            let tries = waiting.iter().filter_map(|ticket| self.membership.count_drain_attempt(*ticket)).max();
            let has_sent_funds = tries.is_some_and(|tries| self.send_all_funds(&mut step, tries, not_heard));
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
        step.settle_all |= self.agenda.awaits_collection();
        step.settle |= self.local.raise_needs_settlement() || self.pending.needs_settlement() || step.settle_all;
        self.finish(step)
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
}

#[cfg(test)]
#[path = "waiting_tests.rs"]
mod tests;

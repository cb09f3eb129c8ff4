//! Collections and the clients that wait for them; clients that stop waiting; and pages of the unsettled log.
//!
//! A *collection* gets the unsettled logs of all nodes for the next block. To *drain* a node (a *site*) is to move the
//! money of its shared accounts to other nodes.

use std::collections::BTreeSet;

use crate::ledger::effect::Effect;
use crate::ledger::home::{ArrivalNumber, Home, HomeAction, Step};
use crate::ledger::request::{Answer, Ticket};
use crate::ledger::{Details, Entry, Extras, Operation};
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
            self.membership.cancel_leaving_at(self.bank.height().next());
        }
        let mut step = Step::default();
        self.decide_pending(&mut step, for_orders.map(|not_heard| (began, not_heard)));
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
                    height: self.bank.height(),
                    not_heard: not_heard.clone(),
                });
            }
        }
        step.settle |= self.raise_needs_settlement() || self.pending.needs_settlement();
        self.finish(step)
    }

    /// Ends a settlement that had to wait for blocks, if these settled the whole log. Returns `None` if it is still
    /// necessary.
    pub fn late_wish_is_over(&mut self, number: Option<ArrivalNumber>) -> Option<Vec<Effect<HomeAction>>> {
        (number.is_none() && self.book.len() == 0).then(|| self.collection_done(0, None))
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
        let clients = self.pending.remove_clients(batches, self.bank.watermark(self.me)).into_iter();
        let answer =
            |approved: Option<Seq>| approved.map_or(Answer::Pending, |seq| Answer::Approved(self.approval(seq)));
        let answers: Vec<_> = clients.map(|(ticket, approved)| (ticket, answer(approved))).collect();
        let mut step = Step::default();
        for (batch, answers) in self.pending.with_facts(answers.into_iter()) {
            step.actions.push(HomeAction::Reply(batch, answers));
        }
        self.finish(step)
    }

    /// Returns the number of requests that wait for a decision or a settlement.
    pub fn waiting_len(&self) -> usize {
        self.pending.undecided_len() + self.pending.settlement_waiters_len()
    }

    /// Returns the number of outcomes in memory.
    pub fn remembered_len(&self) -> usize {
        self.memory.len()
    }

    /// Returns the number of unsettled entries before this one.
    fn unsettled_before(&self, seq: Seq) -> usize {
        usize::try_from(seq.0.saturating_sub(self.log_first().0)).unwrap_or(usize::MAX).min(self.book.len())
    }

    /// Returns the times and details of the entries that [`Home::log_from`] returns.
    pub fn extras_from(&self, from: Seq, count: usize) -> Extras {
        let skipped = self.unsettled_before(from);
        self.book.extras().of(self.log_first(), skipped..self.book.len().min(skipped.saturating_add(count)))
    }

    /// Returns the time and the details of an unsettled entry. Those of settled entries are in the chain.
    pub(super) fn time_and_details_of(&self, seq: Seq) -> (Option<u64>, Option<&Details>) {
        match seq < self.log_first() {
            true => (None, None),
            false => (self.book.extras().time_ms(self.unsettled_before(seq)), self.book.extras().details(seq)),
        }
    }

    /// Returns the unsettled entries with their details.
    pub(in crate::ledger::home) fn log_with_details(&self) -> impl Iterator<Item = (&Operation, Option<&Details>)> {
        let seqs = (self.log_first().0..).map(Seq);
        self.book.log().zip(seqs).map(|(operation, seq)| (operation, self.book.extras().details(seq)))
    }

    /// Returns up to `count` unsettled entries from `from` on.
    pub fn log_from(&self, from: Seq, count: usize) -> Vec<Entry> {
        let (first, skipped) = (self.log_first(), self.unsettled_before(from));
        let entry =
            |(seq, operation): (u64, &Operation)| Entry { origin: self.me, seq: Seq(seq), operation: *operation };
        (first.0 + skipped as u64..).zip(self.book.log().skip(skipped).take(count)).map(entry).collect()
    }
}

#[cfg(test)]
#[path = "waiting_tests.rs"]
mod tests;

//! Has the service search for an order again, if the home cannot rely on the first search (C18).
//!
//! For example, a till repeats an order with a new card's number just before its site learns that this card replaces a
//! lost one. The service has then searched only the new card's payments, so "nothing found" does not prove that the
//! order is new. An overdraft for an empty card takes the same way, because only the index has its last debit (A16).
//!
//! The order is pending during the second search, so it keeps its ids and its references, and a copy or a cancellation
//! finds it (R10, R20). It is not attempted meanwhile, and afterwards takes all steps of `paying.rs` again.

use super::Waiter;
use super::pending::PendingOrder;
use crate::ledger::node::effect::Effect;
use crate::ledger::node::home::{ArrivalNumber, Home, HomeAction, Step};
use crate::ledger::{Answer, Deadline, Leg, SearchStamp};

impl Home {
    /// Returns the stamp for an order whose searches begin now.
    pub(crate) fn search_stamp(&self) -> SearchStamp {
        self.lineage_changes.stamp()
    }

    /// Decides the order of a [`HomeAction::Search`] with the legs that the search has completed. Without legs, the
    /// search has failed, and the clients are asked to retry.
    pub fn end_search(&mut self, number: ArrivalNumber, searched: Option<Vec<Leg>>) -> Vec<Effect<HomeAction>> {
        // The order may have been cancelled, or paid by another site.
        if self.is_halted() || self.pending.get(number).is_none() {
            return Vec::new();
        }

        let mut step = Step::default();
        self.repay_and_expire_holds(&mut step);
        let Some(PendingOrder { waiters, deadline, .. }) = self.pending.remove(number) else {
            return self.finish(step);
        };

        // A lineage may change for as long as thousands of cards are merged. Only a waiting client gets a further search.
        match searched.filter(|legs| !waiters.is_empty() || !self.is_stale(legs)) {
            Some(legs) => {
                self.repetitions.begin_return();
                self.check_and_attempt(&mut step, &with_deadline(legs, deadline), &waiters);
                self.repetitions.end_arrival();
            }
            None => step.actions.reply_all(&waiters, &Answer::Busy),
        }
        self.finish(step)
    }

    /// Returns true if the searches for an order may have missed a change in the lineage of one of its cards.
    #[inline]
    pub(super) fn is_stale(&self, legs: &[Leg]) -> bool {
        legs.iter().any(|leg| leg.shares().any(|share| self.lineage_changes.is_stale(&share.request, leg.searched)))
    }

    /// Keeps an order pending without time limits, and asks for its search. Even an order that is late must wait for the
    /// result, because a refusal would tell its client that nothing was paid.
    pub(super) fn search_again(&mut self, step: &mut Step, legs: Vec<Leg>, waiters: &[Waiter]) {
        if legs[0].payment.until == Deadline::AT_ONCE || self.pending.undecided_len() >= self.limits.waiting_max {
            return step.actions.reply_all(waiters, &Answer::Busy);
        }

        let number = self.pending.insert_for_search(legs.clone());
        for waiter in waiters {
            self.pending.add_waiter(number, *waiter);
        }
        step.actions.push(HomeAction::Search(number, legs));
    }

    /// Like [`Home::search_again`], for an order that was just removed from the pending ones.
    pub(super) fn search_pending_again(&mut self, step: &mut Step, pending: PendingOrder) {
        let PendingOrder { order, waiters, deadline, .. } = pending;
        self.search_again(step, with_deadline(order.legs.into_owned(), deadline), &waiters);
    }
}

/// Returns the legs with the deadline of their pending order, which a copy may have shortened.
fn with_deadline(mut legs: Vec<Leg>, deadline: Deadline) -> Vec<Leg> {
    for share in legs.iter_mut().flat_map(Leg::shares_mut) {
        share.until = share.until.min(deadline);
    }
    legs
}

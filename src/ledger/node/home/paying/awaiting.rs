//! Lets an order wait for a move from one other site, instead of collecting the logs of all nodes (S13).
//!
//! A *collection* gets those logs, and only a refusal needs one (R9). The wait ends with the approval, or else the
//! order goes on like any other. `parts/awaited.rs` has an example, and the rules for both sites.

use super::attempt::coverage::Coverage;
use super::bill::Need;
use super::patience::move_wait_end;
use super::pending::PendingOrder;
use crate::ledger::node::home::parts::AwaitedMove;
use crate::ledger::node::home::{ArrivalNumber, Home, HomeAction, Step};

impl Home {
    /// Sets the time in milliseconds within which all peers answer. It is 0 if none is far.
    #[doc(hidden)]
    pub fn set_peer_timeout(&mut self, ms: u64) {
        self.links.peer_timeout_ms = ms;
    }

    /// Asks one site for the money of a pending order, and for its settlement. Returns false if the order needs a
    /// collection instead.
    pub(super) fn await_move(&mut self, step: &mut Step, number: ArrivalNumber, needs: &[Need]) -> bool {
        let Some(pending) = self.pending.get(number) else { return false };
        let Some(awaited) = self.move_to_await(pending, needs) else { return false };

        // The giver may hang, so an order that another site could fund hedges as early as any other (S5).
        let now = self.clock.now();
        let mut until = move_wait_end(now, self.links.peer_timeout_ms, &pending.stages, pending.deadline);
        if self.has_other_giver(pending, &awaited) {
            until = until.min(pending.hedge_at);
        }
        if until <= now {
            return false;
        }

        for lack in &awaited.lacks {
            step.funds_requests.insert(awaited.giver, *lack);
        }
        if awaited.lacks.iter().any(|lack| self.local.is_unopened_part(lack.to)) {
            self.settle_for_awaited_move(step);
        }
        self.pending.await_move(number, awaited, until);
        true
    }

    fn move_to_await(&self, pending: &PendingOrder, needs: &[Need]) -> Option<AwaitedMove> {
        // Between near voters, a collection costs next to nothing. A shop may not have noticed a slow connection yet.
        let is_far = self.links.peer_timeout_ms > 0 || self.local.is_shop();
        if !is_far || !self.may_request_funds() || !self.links.expects_blocks(&self.local) {
            return None;
        }

        // Orders that compete for the same money ask for their sum, with the priority of the smallest id (S6).
        if needs.iter().any(|need| self.pending.needs_of(need.account).nth(1).is_some()) {
            return None;
        }

        let awaited = AwaitedMove::find(&self.local, &self.links, needs)?;
        match self.judge().coverage(&pending.order) {
            Coverage::Full => Some(awaited),
            // A voter's final collection can bring the move too, but a shop would ask for a gathering before it (D1).
            Coverage::Partial if self.local.is_shop() => Some(awaited),
            Coverage::Partial | Coverage::Short | Coverage::Unknown => None,
        }
    }

    /// Returns true if any payer of an order has money at another connected site than the giver.
    fn has_other_giver(&self, pending: &PendingOrder, awaited: &AwaitedMove) -> bool {
        let payers = pending.order.shares().map(|(_, share)| share.request.from);
        let mut sites = payers.flat_map(|payer| self.local.other_sites_with_money(payer));
        sites.any(|site| site != awaited.giver && !self.links.is_out_of_reach(&self.local, site))
    }

    /// Settles this node's log at once, because it has the opening or the move for which a customer waits.
    pub(in crate::ledger::node::home) fn settle_for_awaited_move(&mut self, step: &mut Step) {
        self.pending.note_urgent_entry(self.local.last_seq());
        step.settle = true;
        step.offers_again = true;
    }

    /// Returns true if an order awaits a move that will not bring what it needs now, for example because a block has
    /// left the giver too little.
    pub(super) fn awaits_move_in_vain(&self, number: ArrivalNumber, needs: &[Need]) -> bool {
        let awaited = self.pending.get(number).and_then(PendingOrder::awaited_move);
        awaited.is_some_and(|awaited| !awaited.covers(&self.local, &self.links, needs))
    }

    /// Ends the waits whose moves are overdue. The request may be lost, or the giver may hang.
    pub(super) fn end_overdue_move_waits(&mut self, step: &mut Step) {
        while let Some(number) = self.pending.first_overdue_move(self.clock.now()) {
            // The opening may have been offered to a proposer that hangs, so the collection does not wait for it.
            if self.pending.is_settling() && !self.pending.needs_collection() {
                self.pending.end_settlement();
                step.actions.push(HomeAction::GiveUpSettlement);
            }
            self.collect_for(step, number);
        }
    }

    /// Lets a pending order ask for its money and for the logs of the other nodes (S5).
    pub(super) fn collect_for(&mut self, step: &mut Step, number: ArrivalNumber) {
        self.pending.stop_awaiting_move(number);

        let accounts: Vec<_> = self.pending.accounts_needed_by(number).collect();
        for account in accounts {
            self.request_funds_at_once(step, account);
        }
        step.settle = true;
    }
}

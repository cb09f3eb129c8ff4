//! The work that a home does without a request: it ends holds, repays debts, forwards the money of replaced accounts,
//! and claims payments for refunds.
//!
//! Other modules decide on the entries, one at a time. This file appends each entry before it asks for the next,
//! because an entry can cause others. For example, the money of a released hold repays a debt at once.
//!
//! - A *part* is the money of an account at one site. It has a *debt* if it has borrowed from the site's *float*, an
//!   account that lends to customers while the site is offline.
//! - A replaced account, such as a lost card, *forwards* its money to its *successor*.
//! - A *claim* locks another site's sale, so that only one site refunds it.

use super::advances::DebtCover;
use super::holds::ENDED_AT_ONCE;
use super::references::{ClaimChange, ClaimOwner};
use super::successors::{FORWARDING_ENTRIES_MAX, Succession, funded_parts};
use super::{ArrivalNumber, Home, HomeAction, Step, holds};
use crate::ledger::kind::TransferKind;
use crate::ledger::node::effect::Effect;
use crate::ledger::{AccountOrder, Deadline, Details, Operation};
use crate::types::{AccountId, Amount};

/// Holds.
impl Home {
    /// Repays debts and ends holds whose time is over, before anything else is decided. If there are too many holds,
    /// the rest ends in the next step.
    pub(super) fn repay_and_expire_holds(&mut self, step: &mut Step) {
        if !self.is_deciding() {
            return;
        }
        self.repay_debts(step);

        for _ in 0..ENDED_AT_ONCE {
            let Some(release) = self.holds.next_release(&self.local, &self.clock) else { return };
            // Only a settlement makes room in the log.
            if !holds::has_room_for_ends(&self.local) {
                step.settle = true;
                return;
            }
            self.append_own(step, release);
        }
    }

    /// Returns when the next hold ends, if this home can end it then.
    pub(super) fn next_hold_end(&self) -> Option<Deadline> {
        let may_end = self.is_deciding() && holds::has_room_for_ends(&self.local);
        may_end.then(|| self.holds.next_end(&self.clock)).flatten()
    }
}

/// Debts.
impl Home {
    /// Takes one step in adding up the debts that are within overdrafts. Returns true if the sums are complete.
    pub(crate) fn survey_debts(&mut self) -> bool {
        self.debt_survey.take_step(&self.local, &self.floats)
    }

    /// Repays the floats out of the spendable money of indebted parts, as far as the log has room (A6).
    pub(super) fn repay_debts(&mut self, step: &mut Step) {
        if !self.repayments.is_due(&self.local) || !self.is_deciding() {
            return;
        }
        while let Some(repayment) = self.repayments.next_repayment(&self.local, &self.limited) {
            let part = repayment.action.account();
            self.append_own(step, repayment);
            // The part may owe several floats, or more than one entry of a limited site may pay.
            self.repayments.note_credit(&self.local, part);
        }
    }

    /// Repays with the money that the last entry has paid in or released.
    #[cold]
    pub(super) fn repay_after(&mut self, step: &mut Step, operation: &Operation, details: Option<&Details>) {
        let (from, to, _) = operation.triplet();
        self.repayments.note_credit(&self.local, to);

        // Skip repayments, because the loop in `repay_debts` continues by itself. Skip advances, because the payment
        // that follows needs their money.
        if !TransferKind::of(details).changes_debt() {
            // The payer gains spendable money if the entry has ended a hold.
            self.repayments.note_credit(&self.local, from);
            self.repay_debts(step);
        }
    }

    /// Sends money to the indebted parts of an account, so that their sites can repay.
    pub(super) fn cover_debts(&mut self, step: &mut Step, mut cover: DebtCover) {
        while let Some(payment) = cover.next_payment(&self.local, &self.limited) {
            self.append_own(step, payment);
            step.settle = true;
        }
    }
}

/// Replaced accounts.
impl Home {
    /// Records a replacement with a transfer of 0 from the old account to its successor. From this entry the index
    /// learns that payments of the old account can be refunded to the successor (C4, C5).
    pub(super) fn record_replacement(&mut self, step: &mut Step, order: &AccountOrder) {
        if let Some(succession) = order.successor().and_then(|_| Succession::of(&self.local, order.account())) {
            self.append_own(step, succession.transfer(&self.local, order.account(), Amount::ZERO));
        }
    }

    /// Retries the forwarding that could not be finished, because connections and allowances also change between
    /// blocks.
    pub(crate) fn retry_forwarding(&mut self) -> Vec<Effect<HomeAction>> {
        self.forwarding.retry();
        self.finish(Step::default())
    }

    /// Moves the money of the replaced accounts that have changed.
    pub(super) fn forward_due(&mut self, step: &mut Step) {
        if !self.forwarding.is_due() || !self.is_deciding() {
            return;
        }

        let before = self.local.last_seq();
        self.repay_debts(step);
        while let Some(old) = self.forwarding.pop_due() {
            if let Some(succession) = Succession::of(&self.local, old) {
                self.forward(step, succession);
            }
            self.forwarding.note_examined(&self.local, old);
        }

        step.settle |= self.local.last_seq() > before;
    }

    /// Uses the money of a replaced account for its debts, and gives the rest to the successor, which pays the debts
    /// that remain (C2, C3).
    fn forward(&mut self, step: &mut Step, succession: Succession) {
        for part in funded_parts(&self.local, succession.old) {
            self.cover_debts(step, succession.cover_by_old(&self.local, &self.links, part));
            self.forward_part(step, succession, part);
        }
        self.pass_renewal(step, succession);

        if let Some(left) = succession.left_for_debts(&self.local) {
            for part in funded_parts(&self.local, succession.new) {
                self.cover_debts(step, succession.cover_by_new(&self.local, &self.links, part, left));
            }
        }
    }

    /// Renews the successor after a top-up of the old account, unless the forwarded money has done that (C16).
    fn pass_renewal(&mut self, step: &mut Step, succession: Succession) {
        let Some(renewed_ms) = self.forwarding.renewed_ms(succession.old) else { return };
        let Some(entry) = succession.bare_renewal(&self.local, renewed_ms, self.clock.date_ms()) else { return };

        let part = entry.action.account();
        if self.local.has_room_for(FORWARDING_ENTRIES_MAX)
            && (self.local.usable_place(part).is_some() || self.open_part(step, self.clock.id_of_now(), part))
        {
            self.append_own(step, entry);
        }
    }

    /// Gives the free money of a part to the successor, as far as the limits allow, or else to a voter (T6).
    fn forward_part(&mut self, step: &mut Step, succession: Succession, part: AccountId) {
        let amount = self.local.spendable(part).unwrap_or_default();
        if amount == Amount::ZERO || !self.local.has_room_for(FORWARDING_ENTRIES_MAX) {
            return;
        }

        let portion = self.limited.admit_forwarding(&self.local, &self.links, succession.old, succession.new, amount);
        if portion == Amount::ZERO {
            return self.give_to_a_voter(step, part, amount);
        }

        if let Some(here) = succession.part_to_open(&self.local, &self.links) {
            self.open_part(step, self.clock.id_of_now(), here);
        }

        // Each pack needs its own entry. If the log is full, the rest is forwarded after the next block.
        let renewed_ms = self.forwarding.renewed_ms(succession.old);
        let mut left = portion;
        while self.local.has_room()
            && let Some(entry) = succession.next_transfer(&self.local, part, left, renewed_ms, self.clock.date_ms())
        {
            let (.., amount) = entry.action.triplet();
            left = left.saturating_sub(amount);
            self.append_own(step, entry);
        }
    }
}

/// Claims of payments that other sites have decided.
impl Home {
    /// Takes the next step with the claim of a pending order (C7).
    pub(super) fn update_claim(&mut self, step: &mut Step, number: ArrivalNumber) {
        match self.claims.advance(&self.local, &self.clock, &mut self.pending, number) {
            Some(ClaimChange::Begin(holds)) => {
                let ids = holds.into_iter().map(|hold| (hold.action.account(), self.append_own(step, hold))).collect();
                self.claims.begin(&self.local, number, ids);
            }
            Some(ClaimChange::End) => self.end_claim(step, ClaimOwner::Order(number)),
            None => {}
        }
    }

    /// Ends the claims whose orders are no longer pending.
    pub(super) fn end_claims(&mut self, step: &mut Step) {
        if !self.claims.is_empty() && self.is_deciding() {
            for owner in self.claims.abandoned(&self.pending) {
                self.end_claim(step, owner);
            }
        }
    }

    fn end_claim(&mut self, step: &mut Step, owner: ClaimOwner) {
        for release in self.claims.end(&self.local, owner) {
            self.append_own(step, release);
        }
        step.settle = true;
    }
}

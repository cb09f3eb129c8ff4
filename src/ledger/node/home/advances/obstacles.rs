//! Explains why a leg gets no advance, and what would change that (A8). Changes nothing.
//!
//! A *leg* is one payment, hold, charge, release or refund. A *float* is the account out of which a site lends.

use super::{Floats, LocalFunds, backing_of, funds_elsewhere, usable_payers};
use crate::ledger::node::home::LocalBank;
use crate::ledger::{AdvanceAdvice, AdvanceAlso, Leg, Obstacle};
use crate::types::{Amount, sum};

impl Floats {
    /// Returns why a leg gets no advance. Returns `None` if no advance could help, because the payers' `total` at all
    /// sites is too small.
    pub(in crate::ledger::node::home) fn obstacle_to_advance(
        &self,
        local: &LocalBank,
        leg: &Leg,
        is_in_group: bool,
        total: Amount,
    ) -> Option<Obstacle> {
        let payers = || usable_payers(local, leg);
        let lender = match self.lender_for(local, leg, payers()) {
            _ if total < least_of(leg) => return None,
            Ok(_) if is_in_group => return Some(Obstacle::NotASale),
            Ok(lender) => lender,
            Err(obstacle) => return Some(obstacle),
        };

        let missing = missing_here(local, leg);
        let credit = |payer| self.credit_of(local, payer, lender, LocalFunds::now(local, payer));
        if sum(payers().map(credit)) >= missing {
            return (local.spendable(lender.float) < Some(missing)).then_some(Obstacle::FloatEmpty);
        }

        let has_packs_elsewhere =
            |payer| local.has_packs(payer) && local.other_sites_with_money(payer).next().is_some();
        Some(match self.also.packs {
            false if payers().any(has_packs_elsewhere) => Obstacle::Packs,
            true if lacks_valid_credits(local, leg) => Obstacle::PacksExpired,
            _ => Obstacle::AdvanceLimit,
        })
    }

    /// Returns the way to an advance for a leg that has met this `obstacle`, or `None` if the obstacle says it all.
    pub(in crate::ledger::node::home) fn advice(
        &self,
        local: &LocalBank,
        leg: &Leg,
        is_in_group: bool,
        total: Amount,
        obstacle: Obstacle,
    ) -> Option<AdvanceAdvice> {
        let payers = || usable_payers(local, leg);
        let lending_to_all = Self { also: AdvanceAlso::ALL, ..self.clone() };
        let float = self.float_of(local, leg.payment.request.from).map(|float| float.account());

        // No setting removes the first two obstacles, so the advice names none for them.
        let mut advice = AdvanceAdvice::default();
        if is_in_group || !lending_to_all.is_eligible(local, leg, payers(), float) {
            advice.remaining = Some(Obstacle::NotASale);
        } else if lacks_valid_credits(local, leg) {
            advice.remaining = Some(Obstacle::PacksExpired);
        } else {
            advice.remaining = lending_to_all.obstacle_to_advance(local, leg, is_in_group, total);

            let holds = leg.payment.details.begins_hold();
            let needed = self.also.union(AdvanceAlso { holds, packs: self.needs_packs(local, leg, total) });
            if needed != self.also {
                advice.also = needed;
            }
        }

        (!advice.also.is_empty() || advice.remaining.is_some_and(|remaining| remaining != obstacle)).then_some(advice)
    }

    /// Returns true if a leg's pack accounts could borrow, and its other payers can borrow too little or nothing.
    fn needs_packs(&self, local: &LocalBank, leg: &Leg, total: Amount) -> bool {
        let backing = |has_packs| {
            let payers = usable_payers(local, leg).filter(|payer| local.has_packs(*payer) == has_packs);
            sum(payers.map(|payer| backing_of(local, payer, LocalFunds::now(local, payer))))
        };

        // If the setting must change for a hold anyway, one restart should also serve the customer's later holds.
        let lacks_holds = leg.payment.details.begins_hold() && !self.also.holds;
        let others_exceed_limit = self.obstacle_to_advance(local, leg, false, total) == Some(Obstacle::Packs);
        let others_have_too_little = backing(false) < missing_here(local, leg);

        backing(true) > Amount::ZERO && (lacks_holds || others_exceed_limit || others_have_too_little)
    }
}

/// Returns the smallest amount for which a leg is approved.
fn least_of(leg: &Leg) -> Amount {
    if leg.may_pay_less() { Amount::new(1) } else { leg.payment.request.amount }
}

/// Returns the smallest amount that the payers of a leg would have to borrow.
fn missing_here(local: &LocalBank, leg: &Leg) -> Amount {
    least_of(leg).saturating_sub(sum(usable_payers(local, leg).map(|payer| local.spendable_after_debts(payer))))
}

/// Returns true if the payers' funds at other sites would cover a leg, but too many of them have expired (P8).
fn lacks_valid_credits(local: &LocalBank, leg: &Leg) -> bool {
    let missing = missing_here(local, leg);
    let payers = || usable_payers(local, leg).map(|payer| (payer, LocalFunds::now(local, payer)));
    let backing = sum(payers().map(|(payer, funds)| backing_of(local, payer, funds)));
    backing < missing && missing <= sum(payers().map(|(payer, funds)| funds_elsewhere(local, payer, funds)))
}

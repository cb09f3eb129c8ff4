//! Refunds of another shop's sales (C7). The seller refunds alone, also while it is cut off. So any other site first
//! *claims* the payment:
//!
//! 1. It appends a hold of 0 for the seller's account. No site whose chain has that hold refunds the payment.
//! 2. After the block with the hold, a collection hears the seller. The chain then has all refunds of the seller, and
//!    the seller's disk has the hold (R3).
//! 3. It decides the refund, and releases the hold with a later entry.

use std::collections::{BTreeMap, BTreeSet};

use super::Reserved;
use crate::ledger::home::paying::AdmittedOrder;
use crate::ledger::home::paying::attempt::Waited;
use crate::ledger::home::paying::rules::Objection;
use crate::ledger::home::{ArrivalNumber, Home, Step};
use crate::ledger::past::Described;
use crate::ledger::{Action, Cause, Details, Grounds, HoldId, LEVEL_SIXTH, Operation, Reason};
use crate::types::{AccountId, Amount, NodeId, Seq, TransferId};

/// The time until the end of the hold, in milliseconds. Its order ends it much earlier.
const CLAIMED_FOR_MS: u64 = 3_600_000;

/// A number that no pending order has.
const NO_ORDER: ArrivalNumber = 0;

/// The claims of this site, by their orders.
pub(super) type Claims = BTreeMap<ArrivalNumber, RefundClaim>;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct RefundClaim {
    holds: Vec<HoldId>,
    stage: ClaimStage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum ClaimStage {
    /// The holds end with this entry of the log.
    Appended(Seq),
    /// Collections from this number on have begun after the block with the holds.
    Settled(ArrivalNumber),
    /// Such a collection has heard the sellers.
    Confirmed,
}

/// A payment that an order gives back.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct RefundedSale {
    id: TransferId,
    payee: AccountId,
    refunder: AccountId,
}

impl RefundedSale {
    fn of(refund: &Described) -> Option<Self> {
        refund.refund_key().map(|key| Self { id: key.payment, payee: key.payee, refunder: refund.request.from })
    }

    /// Returns the note by which a hold names this payment.
    fn note(self) -> Box<str> {
        format!("refund of {}", self.id).into()
    }
}

impl Home {
    /// Returns true if no other site can refund the payments that an order refunds, and false if the order must wait.
    ///
    /// # Errors
    /// The leg whose payment another site has refunded meanwhile, or that depends on a site which does not answer.
    pub(in crate::ledger::home) fn check_claims(
        &self,
        order: &AdmittedOrder<'_>,
        waited: Waited<'_>,
    ) -> Result<bool, (usize, Objection)> {
        // The fast path.
        if order.legs.iter().all(|leg| leg.payment.details.refund_of.is_none()) {
            return Ok(true);
        }
        let own = waited.number.and_then(|number| self.references.claims.get(&number));
        let is_confirmed = own.is_some_and(|claim| claim.stage == ClaimStage::Confirmed && self.is_intact(claim));
        let (mut is_clear, mut own_refunds) = (true, Reserved::default());
        for (leg, refund) in order.parts() {
            let Some(sale) = RefundedSale::of(refund) else { continue };
            if !self.references.site_refunds.of(sale.payee, sale.id).is_empty() {
                let left = self.left_after(refund, &own_refunds).map_err(|objection| (leg, objection))?;
                if left < Some(refund.request.amount) {
                    return Err((leg, Objection::Refused(self.grounds_for(&refund.request, Cause::RefundTooLarge))));
                }
                own_refunds.reserve(refund);
            }
            let seller = self.bank.home_of(sale.payee);
            if refund.details.paid_to.is_some() && self.level() < LEVEL_SIXTH {
                return Err((leg, self.refer_to(seller, sale)));
            }
            let rivals = self.rival_claims(sale).map(|(from, _)| self.bank.home_of(from));
            for site in rivals.chain((seller != self.me && !is_confirmed).then_some(seller)) {
                let is_silent = waited.not_heard.is_some_and(|not_heard| not_heard.contains(&site));
                // A site with a link may have been too slow for one collection.
                if waited.is_impatient || self.is_out_of_reach(site) || is_silent && !order.is_alone() {
                    return Err((leg, self.refer_to(site, sale)));
                }
                is_clear = false;
            }
        }
        Ok(is_clear)
    }

    /// Returns the refusal that names the site which can refund a payment.
    fn refer_to(&self, site: NodeId, sale: RefundedSale) -> Objection {
        let spendable = self.spendable(sale.refunder).unwrap_or_default();
        let reason = Reason::InsufficientFunds { height: self.bank.height(), spendable, not_heard: [site].into() };
        Objection::Refused(Grounds { reason, cause: Some(Cause::RefundElsewhere) })
    }

    /// Returns the settled claims of other sites to a payment.
    fn rival_claims(&self, sale: RefundedSale) -> impl Iterator<Item = HoldId> {
        let others = self.bank.marks().claims().filter(|((from, _), _)| !self.is_home_of(*from));
        others.filter(move |(_, held)| held.to == sale.payee && held.note == Some(sale.note())).map(|(id, _)| id)
    }

    /// Returns false if a client or a jump of the clock has ended a hold of the claim.
    fn is_intact(&self, claim: &RefundClaim) -> bool {
        claim.holds.iter().all(|id| self.open_hold(*id).is_some())
    }

    /// Takes the next step with the claim of a pending order. Of two sites that claim at once, the later by name yields.
    pub(in crate::ledger::home) fn update_claim(&mut self, step: &mut Step, number: ArrivalNumber) {
        let parts = self.pending.get(number).into_iter().flat_map(|pending| pending.order.parts());
        let sales = parts.filter_map(|(_, part)| RefundedSale::of(part));
        let sales: BTreeSet<_> = sales.filter(|sale| !self.is_home_of(sale.payee)).collect();
        let rivals = sales.iter().flat_map(|sale| self.rival_claims(*sale));
        let first_rival = rivals.map(|(from, _)| self.bank.home_of(from)).min();
        match self.references.claims.get_mut(&number) {
            _ if sales.is_empty() => {}
            None if first_rival.is_none() => self.claim(step, number, &sales),
            Some(_) if first_rival.is_some_and(|rival| rival < self.me) => self.end_claim(step, number),
            Some(RefundClaim { stage, .. }) => {
                if matches!(*stage, ClaimStage::Appended(last) if last <= self.bank.watermark(self.me)) {
                    *stage = ClaimStage::Settled(self.pending.draw_number());
                }
            }
            None => {}
        }
    }

    fn claim(&mut self, step: &mut Step, number: ArrivalNumber, sales: &BTreeSet<RefundedSale>) {
        let can_hold = sales.iter().all(|sale| self.spendable(sale.refunder).is_some());
        if !can_hold || !self.has_room_for(sales.len()) || !self.is_ready() {
            return;
        }
        let (mut holds, until_ms) = (Vec::new(), self.clock.wall_ms() + CLAIMED_FOR_MS);
        for sale @ &RefundedSale { payee: to, refunder: from, .. } in sales {
            let id = self.generated_id(self.id_of_now(), self.last_seq().next());
            let operation = Operation { id, action: Action::Hold { from, to, amount: Amount::ZERO } };
            let details = Details { note: Some(sale.note()), paid_to: Some(to.into()), ..Details::default() };
            self.append_entry(step, (&operation, Some(&details.held_until(until_ms))), self.find_accounts(from, to));
            holds.push((from, id));
        }
        self.references.claims.insert(number, RefundClaim { holds, stage: ClaimStage::Appended(self.last_seq()) });
    }

    /// Confirms the claims that were settled when a collection `began`, if it has heard their sellers.
    pub(in crate::ledger::home) fn confirm_claims(&mut self, began: ArrivalNumber, not_heard: &BTreeSet<NodeId>) {
        let seller = |id: &HoldId| self.holds.open().hold(*id).map(|held| self.bank.home_of(held.to));
        for RefundClaim { holds, stage } in self.references.claims.values_mut() {
            let has_heard = holds.iter().filter_map(seller).all(|seller| !not_heard.contains(&seller));
            if has_heard && matches!(*stage, ClaimStage::Settled(first) if first <= began) {
                *stage = ClaimStage::Confirmed;
            }
        }
    }

    /// Takes over the claims of an earlier process or store, or of a site that has left, in order to end them.
    pub(in crate::ledger::home) fn adopt_claims(&mut self) {
        let holds: Vec<_> = self.holds.open().claims().map(|(id, _)| id).collect();
        if !holds.is_empty() {
            self.references.claims.insert(NO_ORDER, RefundClaim { holds, stage: ClaimStage::Confirmed });
        }
    }

    /// Ends the claims whose orders are no longer pending.
    pub(in crate::ledger::home) fn end_claims(&mut self, step: &mut Step) {
        if !self.references.claims.is_empty() && self.is_ready() && !self.is_paused() {
            let over = self.references.claims.keys().copied().filter(|number| self.pending.get(*number).is_none());
            over.collect::<Vec<_>>().into_iter().for_each(|number| self.end_claim(step, number));
        }
    }

    fn end_claim(&mut self, step: &mut Step, number: ArrivalNumber) {
        let Some(claim) = self.references.claims.get(&number) else { return };
        let open: Vec<_> = claim.holds.iter().filter_map(|id| Some((*id, self.open_hold(*id)?.to))).collect();
        if self.has_room_for(open.len()) {
            self.references.claims.remove(&number);
            open.into_iter().for_each(|(id, to)| self.release(step, id, to));
        }
        step.settle = true;
    }
}

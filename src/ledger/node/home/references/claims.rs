//! Keeps two sites from refunding the same sale (C7).
//!
//! For example, 7 are left of a sale at C, and A, B and C each try to refund 5 at the same time. Each site sees enough
//! in its own chain, so without a lock the customer would get 15. The shop that made the sale (the *seller*) refunds
//! without asking anybody, even while it is offline. Any other site must first *claim* the payment:
//!
//! 1. It appends a hold of 0 for the seller's account. No site whose chain has that hold refunds the payment.
//! 2. After the block with the hold, it waits for a collection of the logs that hears the seller. The chain then has
//!    all refunds of the seller, and the seller's disk has the hold (R3).
//! 3. It decides the refund, and releases the hold with a later entry.
//!
//! So one of the three refunds is approved, and the others are refused as too large.

use std::collections::{BTreeMap, BTreeSet};

use super::Reserved;
use super::refunds::Refunds;
use crate::ledger::node::home::own_entry::OwnEntry;
use crate::ledger::node::home::paying::AdmittedOrder;
use crate::ledger::node::home::paying::attempt::Waited;
use crate::ledger::node::home::paying::patience::Stage;
use crate::ledger::node::home::paying::pending::PendingOrders;
use crate::ledger::node::home::paying::rules::Objection;
use crate::ledger::node::home::{ArrivalNumber, Clock, Links, LocalBank};
use crate::ledger::refusal::Refusal;
use crate::ledger::{Action, Answer, Described, Details, HoldId, LEVEL_WITH_REFUNDS_ELSEWHERE};
use crate::types::{AccountId, Amount, NodeId, Seq, TransferId};

/// The lifetime of a claim's hold, in milliseconds. Normally the hold is released much earlier, when its order is
/// decided.
const CLAIMED_FOR_MS: u64 = 3_600_000;

/// The claims of this site.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::ledger::node::home) struct Claims {
    by_owner: BTreeMap<ClaimOwner, RefundClaim>,
}

/// The maker of a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(in crate::ledger::node::home) enum ClaimOwner {
    /// An earlier process or store of this site, or a site that has left.
    Predecessor,
    Order(ArrivalNumber),
}

/// The effect of claims on an order.
pub(in crate::ledger::node::home) enum ClaimVerdict {
    /// No other site can refund the payments that the order refunds.
    Clear,
    /// The order must wait for its own claim, or for the end of another site's claim.
    Waits,
    /// Another site has refunded the payment of this leg meanwhile, or the leg depends on a site that does not answer.
    Fails { leg: usize, objection: Objection },
}

/// A change of an order's claim that needs entries.
pub(in crate::ledger::node::home) enum ClaimChange {
    /// The claim begins with these holds.
    Begin(Vec<OwnEntry>),
    /// The claim yields to that of another site.
    End,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct RefundClaim {
    holds: Vec<HoldId>,
    stage: ClaimStage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum ClaimStage {
    /// The holds are in the log, and the last one has this seq.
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

    /// Returns the hold of 0 that claims this payment.
    fn hold(self, until_ms: u64) -> OwnEntry {
        let details = Details { note: Some(self.note()), paid_to: Some(self.payee.into()), ..Details::default() };
        let action = Action::Hold { from: self.refunder, to: self.payee, amount: Amount::ZERO };
        OwnEntry::new(action).with_details(details.held_until(until_ms))
    }
}

impl Claims {
    /// Checks whether another site can refund the payments that an order refunds.
    pub(in crate::ledger::node::home) fn check(
        &self,
        local: &LocalBank,
        links: &Links,
        refunds: &Refunds<'_>,
        order: &AdmittedOrder<'_>,
        waited: Waited<'_>,
    ) -> ClaimVerdict {
        // The fast path: the order has no refund.
        if order.legs.iter().all(|leg| !leg.payment.details.is_refund()) {
            return ClaimVerdict::Clear;
        }

        let own = waited.number.and_then(|number| self.by_owner.get(&ClaimOwner::Order(number)));
        let is_confirmed = own.is_some_and(|claim| claim.stage == ClaimStage::Confirmed && is_intact(local, claim));
        let mut is_clear = true;
        let mut own_refunds = Reserved::default();

        for (leg, refund) in order.shares() {
            let Some(sale) = RefundedSale::of(refund) else { continue };
            if let Err(objection) = check_refunds_elsewhere(local, refunds, refund, sale, &mut own_refunds) {
                return ClaimVerdict::Fails { leg, objection };
            }

            let seller = local.bank.home_of(sale.payee);
            if refund.details.is_for_other_shop() && local.level() < LEVEL_WITH_REFUNDS_ELSEWHERE {
                return ClaimVerdict::Fails { leg, objection: refund_elsewhere(local, seller, sale) };
            }

            // The refund waits for each site with a rival claim, and for the seller until the own claim is confirmed.
            let rivals = rival_claims(local, sale).map(|(from, _)| local.bank.home_of(from));
            for site in rivals.chain((seller != local.me && !is_confirmed).then_some(seller)) {
                let is_silent = waited.not_heard.is_some_and(|not_heard| not_heard.contains(&site));
                // An order that is decided alone keeps waiting for a connected site, which may just have been too slow
                // for one collection.
                if waited.stage == Stage::Over || links.is_out_of_reach(local, site) || is_silent && !order.is_alone() {
                    return ClaimVerdict::Fails { leg, objection: refund_elsewhere(local, site, sale) };
                }
                is_clear = false;
            }
        }

        if is_clear { ClaimVerdict::Clear } else { ClaimVerdict::Waits }
    }

    /// Begins, advances or ends the claim of a pending order. If two sites claim a payment at once, the site with the
    /// greater name yields.
    pub(in crate::ledger::node::home) fn advance(
        &mut self,
        local: &LocalBank,
        clock: &Clock,
        pending: &mut PendingOrders,
        number: ArrivalNumber,
    ) -> Option<ClaimChange> {
        let sales = pending.get(number)?.order.shares().filter_map(|(_, share)| RefundedSale::of(share));
        let sales: BTreeSet<_> = sales.filter(|sale| !local.is_home_of(sale.payee)).collect();
        if sales.is_empty() {
            return None;
        }

        let rivals = sales.iter().flat_map(|sale| rival_claims(local, *sale));
        let first_rival = rivals.map(|(from, _)| local.bank.home_of(from)).min();
        let Some(RefundClaim { stage, .. }) = self.by_owner.get_mut(&ClaimOwner::Order(number)) else {
            let can_hold = sales.iter().all(|sale| local.spendable(sale.refunder).is_some());
            let can_begin = first_rival.is_none() && can_hold && local.has_room_for(sales.len());
            let holds = sales.iter().map(|sale| sale.hold(clock.wall_ms() + CLAIMED_FOR_MS));
            return (can_begin && local.mode.is_ready()).then(|| ClaimChange::Begin(holds.collect()));
        };

        if first_rival.is_some_and(|rival| rival < local.me) {
            return Some(ClaimChange::End);
        }
        if matches!(*stage, ClaimStage::Appended(last) if last <= local.bank.watermark(local.me)) {
            *stage = ClaimStage::Settled(pending.allocate_number());
        }
        None
    }

    /// Records the claim of an order, whose holds are the last entries of the log.
    pub(in crate::ledger::node::home) fn begin(
        &mut self,
        local: &LocalBank,
        number: ArrivalNumber,
        holds: Vec<HoldId>,
    ) {
        let claim = RefundClaim { holds, stage: ClaimStage::Appended(local.last_seq()) };
        self.by_owner.insert(ClaimOwner::Order(number), claim);
    }

    /// Confirms the claims that were settled when a collection `began`, if it has heard their sellers.
    pub(in crate::ledger::node::home) fn confirm(
        &mut self,
        local: &LocalBank,
        began: ArrivalNumber,
        not_heard: &BTreeSet<NodeId>,
    ) {
        let seller = |id: &HoldId| local.encumbrances.hold(*id).map(|held| local.bank.home_of(held.to));
        for RefundClaim { holds, stage } in self.by_owner.values_mut() {
            let has_heard = holds.iter().filter_map(seller).all(|seller| !not_heard.contains(&seller));
            if has_heard && matches!(*stage, ClaimStage::Settled(first) if first <= began) {
                *stage = ClaimStage::Confirmed;
            }
        }
    }

    /// Takes over the claims of an earlier process or store, or of a site that has left, in order to end them.
    pub(in crate::ledger::node::home) fn adopt(&mut self, local: &LocalBank) {
        let holds: Vec<_> = local.encumbrances.claims().map(|(id, _)| id).collect();
        if !holds.is_empty() {
            self.by_owner.insert(ClaimOwner::Predecessor, RefundClaim { holds, stage: ClaimStage::Confirmed });
        }
    }

    #[inline]
    pub(in crate::ledger::node::home) fn is_empty(&self) -> bool {
        self.by_owner.is_empty()
    }

    /// Returns the owners of the claims that no pending order needs.
    pub(in crate::ledger::node::home) fn abandoned(&self, pending: &PendingOrders) -> Vec<ClaimOwner> {
        let is_pending =
            |owner: &ClaimOwner| matches!(owner, ClaimOwner::Order(number) if pending.get(*number).is_some());
        self.by_owner.keys().copied().filter(|owner| !is_pending(owner)).collect()
    }

    /// Removes a claim, and returns the entries that release its holds. Does nothing if the log has no room for them.
    pub(in crate::ledger::node::home) fn end(&mut self, local: &LocalBank, owner: ClaimOwner) -> Vec<OwnEntry> {
        let holds = self.by_owner.get(&owner).into_iter().flat_map(|claim| &claim.holds);
        let releases: Vec<_> = holds.filter_map(|id| Some(OwnEntry::release(*id, local.open_hold(*id)?.to))).collect();
        if !local.has_room_for(releases.len()) {
            return Vec::new();
        }
        self.by_owner.remove(&owner);
        releases
    }
}

/// Checks a refund against those that involve other sites, which may have arrived since its order was admitted (C6).
/// `own_refunds` accumulates the order's refunds that were checked so far.
fn check_refunds_elsewhere(
    local: &LocalBank,
    refunds: &Refunds<'_>,
    refund: &Described,
    sale: RefundedSale,
    own_refunds: &mut Reserved,
) -> Result<(), Objection> {
    if refunds.is_made_elsewhere(refund) {
        return Err(Objection::NotNow(Answer::Conflict));
    }
    if !refunds.has_site_refunds(sale.payee, sale.id) {
        return Ok(());
    }

    if refunds.left_after_own_refunds(refund, own_refunds)? < Some(refund.request.amount) {
        return Err(Objection::Refused(local.grounds(refund.request.from, Refusal::RefundTooLarge { left: None })));
    }
    own_refunds.reserve(refund);
    Ok(())
}

/// Returns the refusal that names the site which can refund a payment.
fn refund_elsewhere(local: &LocalBank, site: NodeId, sale: RefundedSale) -> Objection {
    Objection::Refused(local.grounds(sale.refunder, Refusal::RefundElsewhere { site }))
}

/// Returns the settled claims of other sites to a payment.
fn rival_claims(local: &LocalBank, sale: RefundedSale) -> impl Iterator<Item = HoldId> {
    let others = local.bank.marks().claims().filter(|((from, _), _)| !local.is_home_of(*from));
    others.filter(move |(_, held)| held.to == sale.payee && held.note == Some(sale.note())).map(|(id, _)| id)
}

/// Returns false if a client or a jump of the clock has ended a hold of the claim.
fn is_intact(local: &LocalBank, claim: &RefundClaim) -> bool {
    claim.holds.iter().all(|id| local.open_hold(*id).is_some())
}

//! Ends a hold for all its payers, although the request lists only some of them (Q9).
//!
//! For example, Ann and Bob hold 50 each for an inn, which lists only Ann in its charge. A charge of 20 takes 20 from
//! her, and releases his 50. A charge of 70 makes Bob a payer too. From then on it is an ordinary leg with two payers,
//! and so is its retry. But a later charge that lists only Bob is no retry, although he has an entry of the first one.
//!
//! A *leg* is one payment, hold, charge, release or refund. A *holder* is a payer that has had money in the hold. The
//! leg brings the payers of its hold, because the home may need its chain to find them.

use std::borrow::Cow;

use super::Waiter;
use crate::ledger::hold_end::{HoldEnd, HoldLookup, HoldPayer, SharedHold, UnlistedPayer, payers_around};
use crate::ledger::node::home::{Home, Step};
use crate::ledger::refusal::Refusal;
use crate::ledger::{Answer, Described, HoldId, Leg, Request, Split};
use crate::types::{AccountId, Amount, PAYERS_MAX, Seq, TransferId, sum};

/// An entry that one payer has made for an earlier request.
#[derive(Clone, Copy)]
struct EarlierEntry {
    id: TransferId,
    seq: Seq,
    amount: Amount,
}

impl Home {
    /// Returns the payers of the holds with this id that name one of the `listed` payers. The hold may have ended.
    pub(crate) fn payers_of_hold(&self, id: TransferId, listed: &[AccountId]) -> HoldLookup {
        // A leg that this home cannot decide needs no search.
        if !self.is_ready() || !listed.iter().all(|payer| self.local.is_home_of(*payer)) {
            return HoldLookup::Known(Vec::new());
        }

        let in_chain = || {
            let heights = listed.iter().filter_map(|payer| self.settled_at.height_of(self.seq_of((*payer, id))?));
            HoldLookup::InChain(heights.collect())
        };
        let mut payers: Vec<HoldPayer> = Vec::new();
        for &account in listed {
            if payers.iter().any(|payer| payer.account == account) {
                continue;
            }

            let hold = (account, id);
            let in_memory = self.holds.lists.payers(hold).unwrap_or_else(|| self.payers_in_log(hold));
            if in_memory.is_empty()
                && let Some(held) = self.local.open_hold(hold)
            {
                // The hold is older than this process, and only its block shows whether similar ones belong to it.
                if self.holds.similar_to(id, held).any(|other| !listed.contains(&other)) {
                    return in_chain();
                }
                payers.push(HoldPayer { account, held: held.amount });
            }
            payers.extend(in_memory);
        }
        if payers.is_empty() { in_chain() } else { HoldLookup::Known(payers) }
    }

    fn seq_of(&self, (payer, id): HoldId) -> Option<Seq> {
        let (_, outcome) = self.memory.find_own(self.local.bank.balances(), (id, payer))?;
        outcome.seq()
    }

    fn payers_in_log(&self, hold: HoldId) -> Vec<HoldPayer> {
        let operation_at = |seq| self.local.unsettled_entry(seq).copied();
        self.seq_of(hold).map_or_default(|seq| payers_around(seq, operation_at, self.local.book.extras()))
    }

    /// Adds the payers that the legs of an order need of their holds. Returns `None` if it has answered the order.
    #[inline]
    pub(super) fn with_whole_holds<'a>(
        &self,
        step: &mut Step,
        legs: &'a [Leg],
        waiters: &[Waiter],
    ) -> Option<Cow<'a, [Leg]>> {
        // The fast path of nearly all orders.
        if legs.iter().all(|leg| matches!(leg.hold_end, HoldEnd::AsListed)) {
            return Some(legs.into());
        }

        if legs.iter().any(|leg| self.has_missed_payers(leg)) {
            step.actions.reply_all(waiters, &Answer::Busy);
            return None;
        }
        if let Some(position) = legs.iter().position(|leg| self.is_charged_by_others(leg)) {
            self.refuse_as_not_held(step, legs, waiters, position);
            return None;
        }
        Some(legs.iter().map(|leg| self.with_needed_payers(leg)).collect())
    }

    /// Returns true if a hold with further payers was made after its leg was prepared. The next attempt brings them.
    fn has_missed_payers(&self, leg: &Leg) -> bool {
        let (HoldEnd::NotFound, Some(id)) = (&leg.hold_end, leg.payment.details.from_hold) else { return false };
        let listed: Vec<_> = leg.shares().map(|share| share.request.from).collect();
        let HoldLookup::Known(payers) = self.payers_of_hold(id, &listed) else { return false };
        payers.iter().any(|payer| !listed.contains(&payer.account))
    }

    /// Returns true if the id or the reference of a charge leads to an earlier charge that began with other payers.
    ///
    /// Entries do not say whether their payers were listed. But listed holders pay first, and a charge that lists no
    /// holder marks the entries of its listed payers with the hold.
    fn is_charged_by_others(&self, leg: &Leg) -> bool {
        let Described { request, details, .. } = &leg.payment;
        let Some(hold) = leg.hold_end.shared() else { return false };
        if request.amount == Amount::ZERO {
            return false;
        }

        let own = leg.shares().filter_map(|share| self.earlier_entry(share, request.id)).min_by_key(|entry| entry.seq);
        let Some(own) = own else { return false };

        let is_marked = |account: AccountId, held: Amount| {
            let known = self.memory.find_own(self.local.bank.balances(), (own.id, account));
            let approved = known.filter(|(_, outcome)| outcome.seq().is_some());
            held == Amount::ZERO && approved.is_some_and(|(content, _)| content.ended_hold() == details.from_hold)
        };
        if hold.listed.iter().any(|payer| is_marked(payer.account, payer.held)) {
            return false;
        }

        let has_paid_first = |payer: &UnlistedPayer| {
            self.earlier_entry(&payer.share, own.id).is_some_and(|entry| {
                // A payer that leaves money in the hold needs no later one, so those would be separate charges.
                let is_same_charge = entry.id == own.id && (entry.amount == payer.held || own.amount == Amount::ZERO);
                is_same_charge && entry.seq < own.seq && entry.amount > Amount::ZERO
            })
        };
        hold.unlisted.iter().any(|payer| {
            is_marked(payer.share.request.from, payer.held) || hold.lists_holder() && has_paid_first(payer)
        })
    }

    /// Returns the entry that a payer has made under this id, or else under the reference of the request.
    fn earlier_entry(&self, share: &Described, id: TransferId) -> Option<EarlierEntry> {
        let by_id = || {
            let (content, outcome) = self.memory.find_own(self.local.bank.balances(), (id, share.request.from))?;
            Some(EarlierEntry { id, seq: outcome.seq()?, amount: content.amount() })
        };
        by_id().or_else(|| {
            let used = self.references.earlier_use(&self.local, share).ok()??;
            Some(EarlierEntry { id: used.id, seq: used.seq, amount: used.amount })
        })
    }

    /// Refuses an order because of the leg at this position. The refusal is not stored, because the payer's id may
    /// belong to the earlier charge, from whose entries every copy gets the same answer.
    fn refuse_as_not_held(&self, step: &mut Step, legs: &[Leg], waiters: &[Waiter], position: usize) {
        for waiter in waiters {
            let refusal = if waiter.leg == position { Refusal::NotHeld } else { Refusal::Together };
            let grounds = self.local.grounds(legs[waiter.leg].payment.request.from, refusal).without_balance();
            let facts = self.facts_of_refused_leg(legs, *waiter, &grounds, Split::default());
            step.actions.reply_refused(waiter.ticket, grounds);
            step.actions.describe(waiter.ticket, facts);
        }
    }

    /// Returns a leg with the holders that pay the rest of its price. `bill.rs` releases those that remain unlisted.
    fn with_needed_payers(&self, leg: &Leg) -> Leg {
        let Described { request: Request { id, amount: price, .. }, ref details, .. } = leg.payment;
        let (Some(hold), Some(hold_id)) = (leg.hold_end.shared(), details.from_hold) else { return leg.clone() };
        let open_amount =
            |share: &Described| self.local.open_hold((share.request.from, hold_id)).map(|held| held.amount);

        // For a retry, the entries of its first attempt stand for the money in the hold.
        let paid = |share: &Described| self.earlier_entry(share, id).map(|entry| entry.amount);
        let is_retry = leg.shares().any(|share| paid(share).is_some());
        let mut rest = price.saturating_sub(sum(leg.shares().filter_map(|share| paid(share).or(open_amount(share)))));
        let mut has_holder = hold.lists_holder();

        let mut whole = leg.clone();
        let mut unlisted = Vec::new();
        for payer in &hold.unlisted {
            let open = open_amount(&payer.share);
            let is_needed = (rest > Amount::ZERO || !has_holder) && whole.others.len() + 1 < PAYERS_MAX;

            // A release uses its reference only for holders, so its listed payers need not show that it is a retry.
            let is_available = !payer.has_own_leg && (open.is_some() || price == Amount::ZERO);
            if !(is_needed && payer.may_pay && payer.held > Amount::ZERO && (is_available || is_retry)) {
                unlisted.push(payer.clone());
                continue;
            }

            // The deadline of the leg may have changed since it was prepared (R20).
            whole.others.push(Described { until: leg.payment.until, ..payer.share.clone() });
            whole.tells_balance &= payer.may_read;

            // A retry may name the successor of the payee, and is then recognized by this copy (C12).
            if let Some(first) = &mut whole.first_attempt {
                let request = Request { to: first.payment.request.to, ..payer.share.request };
                first.others.push(Described { request, ..payer.share.clone() });
            }

            rest = rest.saturating_sub(open.unwrap_or_default());
            has_holder |= open.is_some();
        }

        whole.hold_end = HoldEnd::Shared(SharedHold { listed: hold.listed.clone(), unlisted }.into());
        whole
    }
}

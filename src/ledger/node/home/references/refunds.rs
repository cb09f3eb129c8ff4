//! Finds out how much of a payment is left to refund (R15), and divides a refund among several payers (L16).
//!
//! For example, B sells for 10, refunds 6, and must then refuse a refund of 5. The sale may be in the log, in a block
//! that the index has not reached, or in the index. Missing it would refuse a valid refund, and counting it twice would
//! allow 20. So the index answers up to its height, and the home's memory only above that height (A4).

use super::{References, Reserved};
use crate::ledger::node::home::LocalBank;
use crate::ledger::node::home::own_entry::is_of_home;
use crate::ledger::node::home::paying::bill::name_closed_payee;
use crate::ledger::node::home::paying::rules::Objection;
use crate::ledger::node::home::schedules::{expired_account_grounds, with_reversed_mark};
use crate::ledger::node::home::successors::judged_payee;
use crate::ledger::refusal::Refusal;
use crate::ledger::requests::split::refund_entry_id;
use crate::ledger::{Action, Answer, Described, Details, Entry, Leg, Memory, Operation, Paid, Request, SettledAt};
use crate::types::{AccountId, Amount, Height, Seq, TransferId, sum};

/// The records from which a home tells how much of a payment is left to refund.
#[derive(Clone, Copy)]
pub(in crate::ledger::node::home) struct Refunds<'a> {
    local: &'a LocalBank,
    references: &'a References,
    /// The refunds of pending orders.
    reserved: &'a Reserved,
    memory: &'a Memory,
    settled_at: &'a SettledAt,
}

impl<'a> Refunds<'a> {
    #[inline]
    pub(in crate::ledger::node::home) fn new(
        local: &'a LocalBank,
        references: &'a References,
        reserved: &'a Reserved,
        memory: &'a Memory,
        settled_at: &'a SettledAt,
    ) -> Self {
        Self { local, references, reserved, memory, settled_at }
    }

    /// Returns true if a refund of this payment has involved two sites (C6).
    pub(super) fn has_site_refunds(&self, payee: AccountId, payment: TransferId) -> bool {
        !self.references.site_refunds.of(payee, payment).is_empty()
    }

    /// Returns true if another account has lately refunded the same payment under the reference of this refund (C7).
    pub(super) fn is_made_elsewhere(&self, refund: &Described) -> bool {
        let (Some(key), Some(reference)) = (refund.refund_key(), refund.reference_key()) else { return false };
        let mut others = self.references.site_refunds.of(key.payee, key.payment).iter();
        others.any(|other| {
            other.reference_key.as_deref() == Some(&*reference)
                && other.used.from.whole() != refund.request.from.whole()
        })
    }

    /// Checks that a refund does not exceed its payment, together with all approved ones, those of its own order, and
    /// the pending ones.
    pub(in crate::ledger::node::home) fn check_refund(
        &self,
        refund: &Described,
        own_refunds: &Reserved,
    ) -> Result<(), Objection> {
        let refused = |refusal| Objection::Refused(self.local.grounds(refund.request.from, refusal));
        let left = self.left_after_own_refunds(refund, own_refunds)?.ok_or_else(|| refused(Refusal::UnknownPayment))?;
        let left =
            left.checked_sub(refund.request.amount).ok_or_else(|| refused(Refusal::RefundTooLarge { left: None }))?;

        // A refund that only pending refunds stand in the way of gets `Busy`, because these may still be refused.
        if self.reserved.reserved_for_same_payment(refund) > left {
            Err(Objection::NotNow(Answer::Busy))
        } else {
            Ok(())
        }
    }

    /// Divides a refund among the payers of a payment. Starting with the last payer, each gets up to what it has not
    /// got back yet (L16). The entries all debit one account, so each needs an id of its own.
    pub(in crate::ledger::node::home) fn divide_refund(
        &self,
        leg: &Leg,
        own_refunds: &Reserved,
    ) -> Result<Vec<Described>, Objection> {
        let whole = leg.payment.request;
        let mut entries = Vec::new();
        let mut left = whole.amount;
        let mut refusal = Refusal::UnknownPayment;
        let mut closed = None;

        for refund in leg.shares().rev() {
            let Some(refundable) = self.left_after_own_refunds(refund, own_refunds)? else { continue };
            refusal = Refusal::RefundTooLarge { left: None };
            let amount = refundable.min(left);
            left = left.checked_sub(amount).unwrap_or_default();
            if amount == Amount::ZERO {
                continue;
            }

            // A partial refund skips a closed or expired account, and gives its share to nobody else.
            let payee = judged_payee(self.local, refund.request.to, true);
            if leg.manner.is_up_to && self.local.takes_no_money(payee, amount, self.local.wall_ms) {
                closed = Some(refund.request);
                continue;
            }

            let request = Request { id: refund_entry_id(whole.id, entries.len()), amount, ..refund.request };
            // Only the first entry has the reference, because an account can use a reference only once.
            let reference = if entries.is_empty() { refund.details.reference.clone() } else { None };
            entries.push(Described {
                request,
                details: Details { reference, ..refund.details.clone() },
                ..refund.clone()
            });
        }

        match closed {
            _ if left > Amount::ZERO => Err(Objection::Refused(self.local.grounds(whole.from, refusal))),
            Some(closed) if entries.is_empty() && self.local.has_expired(closed.to) => {
                Err(Objection::Refused(expired_account_grounds(self.local, closed.to)))
            }
            Some(closed) if entries.is_empty() => {
                let grounds = self.local.grounds(whole.from, Refusal::Closed { account: None });
                Err(Objection::Refused(name_closed_payee(self.local, &closed, grounds)))
            }
            _ => Ok(entries),
        }
    }

    /// Returns what the payers that a refund names can still get back, or `None` if this home cannot tell now.
    pub(in crate::ledger::node::home) fn left_for(&self, leg: &Leg) -> Option<Amount> {
        leg.shares().try_fold(Amount::ZERO, |left, refund| {
            Some(sum(self.left_to_refund(refund).ok()?.into_iter().chain([left])))
        })
    }

    /// Returns the details for an entry of a leg, if that entry refunds a payment that has changed packs (P5).
    #[inline]
    pub(in crate::ledger::node::home) fn with_pack_mark(
        &self,
        leg: &Leg,
        action: &Action,
        details: &Details,
    ) -> Option<Details> {
        if !details.is_refund() || !self.local.has_pack_accounts() {
            return None;
        }

        let (_, to, _) = action.triplet();
        let refund = leg.shares().find(|share| share.request.to == to && share.details.replaces == details.replaces)?;
        with_reversed_mark(self.local, action, details, self.find_refundable(refund)?.pack_mark?)
    }

    /// Like [`Self::left_to_refund`], after the earlier refunds of the same order.
    pub(super) fn left_after_own_refunds(
        &self,
        refund: &Described,
        own_refunds: &Reserved,
    ) -> Result<Option<Amount>, Objection> {
        let left = self.left_to_refund(refund).map_err(Objection::NotNow)?;
        Ok(left.map(|left| left.checked_sub(own_refunds.reserved_for_same_payment(refund)).unwrap_or_default()))
    }

    /// Returns the amount that can still be refunded of the payment that a refund names, or `None` if there is none.
    fn left_to_refund(&self, refund: &Described) -> Result<Option<Amount>, Answer> {
        self.references.left_to_refund(&self.local.bank, refund, self.find_refundable(refund))
    }

    /// Returns the payments that a refund names: those in the index, and those that this home has approved since.
    fn find_refundable(&self, Described { request, details, past, .. }: &Described) -> Option<Paid> {
        let id = details.refund_of?;
        let payer = self.local.bank.whole_of(details.refunded_payer(request.to));
        let indexed = past.paid.filter(|paid| self.local.bank.whole_of(paid.by) == payer);

        let own = self.local.usable_parts(payer).filter(|(part, _)| self.local.is_home_of(*part));
        let payee = details.refunded_payee(request.from);

        let none = Paid { by: payer, amount: Amount::ZERO, refunded: Amount::ZERO, by_this: false, pack_mark: None };
        let mut paid = indexed.unwrap_or(none);
        for (seq, amount) in own.filter_map(|(part, _)| self.paid_above(past.reached, id, part, payee)) {
            paid.amount = sum([paid.amount, amount]);
            paid.pack_mark = paid.pack_mark.or(self.references.pack_marks.get(&seq).copied());
        }
        (indexed.is_some() || paid.amount > Amount::ZERO).then_some(paid)
    }

    /// Returns the seq and the amount of the payment `id` from `payer` to `payee`, if it is unsettled or in a block
    /// above `height`. Entries that the home has made by itself cannot be refunded, and do not count.
    fn paid_above(&self, height: Height, id: TransferId, payer: AccountId, payee: AccountId) -> Option<(Seq, Amount)> {
        let (content, outcome) = self.memory.find_own(self.local.bank.balances(), (id, payer))?;
        let seq = outcome.seq()?;
        let action = content.action(payer);
        let Action::Transfer { to, amount, .. } = action else { return None };

        let is_above = seq >= self.local.log_first() || self.settled_at.height_of(seq) > Some(height);
        let entry = Entry { origin: self.local.me, seq, operation: Operation { id, action } };
        (is_above && to == payee && !is_of_home(&entry)).then_some((seq, amount))
    }
}

//! The amounts of refunds (R15): those to several payers (L16), and those of payments that the index does not have yet
//! (A4).

use super::Reserved;
use crate::ledger::answers::RepeatedEntry;
use crate::ledger::home::Home;
use crate::ledger::home::parts::is_of_home;
use crate::ledger::home::paying::rules::Objection;
use crate::ledger::past::{Described, Paid};
use crate::ledger::split::{PaymentPart, refund_part_id};
use crate::ledger::{AccountState, Action, Answer, Cause, Details, Entry, Leg, Operation, Request};
use crate::types::{AccountId, Amount, Height, TransferId, sum};

impl Home {
    /// Checks that a refund does not exceed its payment, together with all approved ones, those of its own order, and
    /// the pending ones.
    pub(in crate::ledger::home) fn check_refund(
        &self,
        refund: &Described,
        own_refunds: &Reserved,
    ) -> Result<(), Objection> {
        let refused = |cause| Objection::Refused(self.grounds_for(&refund.request, cause));
        let left = self.left_after(refund, own_refunds)?.ok_or_else(|| refused(Cause::UnknownPayment))?;
        let left = left.checked_sub(refund.request.amount).ok_or_else(|| refused(Cause::RefundTooLarge))?;
        // Pending refunds may still be refused.
        if self.pending.reserved().refunded_like(refund) > left { Err(Objection::NotNow(Answer::Busy)) } else { Ok(()) }
    }

    /// Returns the entries of a refund to several payers: for each, from the last on, as much as it has not got back yet.
    /// All come out of one account, so each has an id of its own.
    pub(in crate::ledger::home) fn divide_refund(
        &self,
        leg: &Leg,
        own_refunds: &Reserved,
    ) -> Result<Vec<Described>, Objection> {
        let whole = leg.payment.request;
        let (mut entries, mut left, mut cause, mut closed) = (Vec::new(), whole.amount, Cause::UnknownPayment, None);
        for refund in leg.parts().rev() {
            let Some(refundable) = self.left_after(refund, own_refunds)? else { continue };
            cause = Cause::RefundTooLarge;
            let amount = refundable.min(left);
            left = left.checked_sub(amount).unwrap_or_default();
            if amount == Amount::ZERO {
                continue;
            }
            // The part of a closed account goes to nobody else.
            if leg.manner.pays_part && self.state_of(refund.request.to) == AccountState::Closed {
                closed = Some(refund.request);
                continue;
            }
            let request = Request { id: refund_part_id(whole.id, entries.len()), amount, ..refund.request };
            // An account uses a reference once.
            let reference = refund.details.reference.clone().filter(|_| entries.is_empty());
            entries.push(Described {
                request,
                details: Details { reference, ..refund.details.clone() },
                ..refund.clone()
            });
        }
        match closed {
            _ if left > Amount::ZERO => Err(Objection::Refused(self.grounds_for(&whole, cause))),
            Some(closed) if entries.is_empty() => {
                Err(Objection::Refused(self.naming_closed_payee(&closed, self.grounds_for(&whole, Cause::Closed))))
            }
            _ => Ok(entries),
        }
    }

    /// Like [`Home::left_to_refund`], after the earlier refunds of the same order.
    pub(super) fn left_after(&self, refund: &Described, own_refunds: &Reserved) -> Result<Option<Amount>, Objection> {
        let left = self.left_to_refund(refund).map_err(Objection::NotNow)?;
        Ok(left.map(|left| left.checked_sub(own_refunds.refunded_like(refund)).unwrap_or_default()))
    }

    /// Returns the entries of an approved leg that can be refunded. A simple leg needs no `entries`.
    pub(in crate::ledger::home) fn refundable_entries(
        &self,
        leg: &Leg,
        entries: Vec<PaymentPart>,
    ) -> Vec<RepeatedEntry> {
        let Described { request: Request { id, from, to, amount, .. }, ref details, .. } = leg.payment;
        if details.is_hold(amount) {
            return Vec::new();
        }
        let parts = entries.into_iter().chain(leg.is_simple().then(|| PaymentPart::new(from, to, amount)));
        let entry = |part| RepeatedEntry { id, part, recent_refunds: self.recent_refunds(id, part) };
        parts.filter(|part| part.amount > Amount::ZERO).map(entry).collect()
    }

    /// Returns the payments that a refund names: those in the index, and those that this home has approved since.
    pub(super) fn find_refundable(&self, Described { request, details, past, .. }: &Described) -> Option<Paid> {
        let (id, payer) = (details.refund_of?, self.bank.whole_of(details.refunded_payer(request.to)));
        let indexed = past.paid.filter(|paid| self.bank.whole_of(paid.by) == payer);
        let own = self.usable_parts(payer).filter(|(part, _)| self.is_home_of(*part));
        let recent =
            sum(own.filter_map(|(part, _)| {
                self.paid_above(past.reached, (id, part), details.refunded_payee(request.from))
            }));
        let none = Paid { by: payer, amount: Amount::ZERO, refunded: Amount::ZERO, by_this: false };
        let paid = indexed.or((recent > Amount::ZERO).then_some(none))?;
        Some(Paid { amount: sum([paid.amount, recent]), ..paid })
    }

    /// Returns the amount that a client has paid to `payee` under this identity, unless a block up to `height` has it.
    fn paid_above(&self, height: Height, (id, payer): (TransferId, AccountId), payee: AccountId) -> Option<Amount> {
        let (content, outcome) = self.memory.find_own(self.bank.balances(), (id, payer))?;
        let (seq, action) = (outcome.seq()?, content.action(payer));
        let Action::Transfer { to, amount, .. } = action else { return None };
        let is_above = seq >= self.log_first() || self.settled_at.height_of(seq) > Some(height);
        let entry = Entry { origin: self.me, seq, operation: Operation { id, action } };
        (is_above && to == payee && !is_of_home(&entry)).then_some(amount)
    }
}

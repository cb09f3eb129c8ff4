//! Refunds of a payment that had several payers (L16). The last payer gets its money back first.
//!
//! The entries are a group of ordinary refunds. All come out of one account, so each needs an id of its own.

use super::purse::sum;
use super::rules::Judgement;
use super::together::GroupFault;
use super::{Described, Home, Step, UpTo};
use crate::ledger::split::refund_part_id;
use crate::ledger::{Answer, Cause, Details, PaymentPart, Request, Ticket};
use crate::types::Amount;

impl Home {
    /// Returns the entries of the refund that was made under the id or the reference of this one.
    ///
    /// Of a refund that only the index has, the home knows the first entry. The client looks up the others.
    pub(super) fn find_earlier_refund(&self, up_to: &UpTo) -> Result<Vec<PaymentPart>, Answer> {
        let Request { id, from, amount, .. } = up_to.payment.request;
        let is_known = self.memory.find_own(self.bank.balances(), (id, from)).is_some();
        let used = self.earlier_use(&up_to.payment).filter(|_| !is_known);
        let ids = (0..up_to.payments().count()).map(|index| refund_part_id(used.map_or(id, |used| used.id), index));
        let parts: Vec<_> = ids.map_while(|id| self.approved_part(id, from)).collect();
        match used {
            Some(used) if parts.is_empty() && used.amount <= amount => {
                Ok(vec![PaymentPart::new(used.from, used.to, used.amount)])
            }
            _ if parts.is_empty() || sum(parts.iter().map(|part| part.amount)) == amount => Ok(parts),
            _ => Err(Answer::Conflict),
        }
    }

    /// Decides a new refund to several payers.
    pub(super) fn refund_parts(&mut self, step: &mut Step, ticket: Ticket, up_to: &UpTo) {
        let parts = match self.divide_refund(up_to) {
            Ok(parts) => parts,
            Err(judgement) => return self.reject_up_to(step, ticket, &up_to.payment.request, judgement),
        };
        for part in &parts {
            self.open_payee(step, &part.request);
        }
        let group: Vec<_> = parts.iter().map(|part| (ticket, part)).collect();
        let judgement = match self.try_together(&group) {
            Ok(()) => {
                let parts = parts.into_iter().map(|part| (part.request, part.details)).collect();
                return self.approve_parts(step, ticket, up_to, parts);
            }
            Err(GroupFault::Refused(_, grounds)) => Judgement::Refused(grounds),
            Err(GroupFault::NotNow(answer)) => Judgement::NotNow(answer),
            Err(GroupFault::Elsewhere) if self.is_draining() => Judgement::NotNow(Answer::NotReady),
            Err(GroupFault::Elsewhere) => {
                self.request_group_funds(step, &group);
                Judgement::Lacks
            }
        };
        self.reject_up_to(step, ticket, &up_to.payment.request, judgement);
    }

    /// Returns the entries of a refund: for each payer, from the last on, as much as it has not got back yet.
    fn divide_refund(&self, up_to: &UpTo) -> Result<Vec<Described>, Judgement> {
        let whole = up_to.payment.request;
        let (mut parts, mut left, mut cause) = (Vec::new(), whole.amount, Cause::UnknownPayment);
        for refund in up_to.payments().rev() {
            let Some(refundable) = self.left_to_refund(refund).map_err(Judgement::NotNow)? else { continue };
            cause = Cause::RefundTooLarge;
            let amount = refundable.min(left);
            if amount == Amount::ZERO {
                continue;
            }
            left = left.checked_sub(amount).unwrap_or_default();
            let mut part = refund.clone();
            part.request = Request { id: refund_part_id(whole.id, parts.len()), amount, ..refund.request };
            // An account uses a reference once.
            part.details = Details { reference: part.details.reference.filter(|_| parts.is_empty()), ..part.details };
            part.past.not_heard.clone_from(&up_to.payment.past.not_heard);
            parts.push(part);
        }
        if left == Amount::ZERO { Ok(parts) } else { Err(Judgement::Refused(self.grounds_for(&whole, cause))) }
    }
}

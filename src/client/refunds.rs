//! Payments that were made before under the same reference: the sites that made them, and their refunds.

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::iter;

use super::{Client, ClientError, Outcome, Payer, Payment, Receipt, Referred};
use crate::ledger::Cause;
use crate::types::TransferId;

/// The time for finding the refunds of one payment. The payment itself is decided.
const WITHIN: Duration = Duration::from_secs(2);

/// The number of searches in progress at once.
const SEARCHES_MAX: usize = 16;

impl Referred {
    /// Returns true if the whole amount is refunded.
    pub(super) fn is_refunded(&self) -> bool {
        self.refunded.is_some_and(|refunded| refunded >= self.amount)
    }

    /// Returns true if `other` is a payment of the same order out of another part of the account (S11).
    fn is_paid_again_by(&self, other: &Self) -> bool {
        let order = |payment: &Self| (payment.from.purse(), payment.to, payment.amount);
        other.from != self.from && order(other) == order(self)
    }
}

impl Client {
    /// Adds the payer and the refunds of earlier payments to their receipts. Another site may have made the payment
    /// (S10), and an order that was paid and refunded is not paid now.
    pub(super) async fn describe_earlier(&self, payments: &[Payment], receipts: &mut [Result<Receipt, ClientError>]) {
        let earlier = payments.iter().zip(receipts).filter_map(|(payment, receipt)| {
            let receipt = receipt.as_mut().ok().filter(|receipt| receipt.was_paid_before())?;
            Some((payment, receipt))
        });
        let describe = async |(payment, receipt): (&Payment, &mut Receipt)| {
            let (Some(id), Outcome::Approved(approval)) = (receipt.id, &mut receipt.outcome) else { return };
            let Some((paid, all)) = self.find_earlier(payment, id, approval.height.is_some()).await else { return };
            receipt.refunded = paid.refunded;
            if paid.from != payment.from {
                approval.origin = self.directory.serving_node(paid.from.home());
                receipt.payer = Some(paid.from);
            }
            // If two sites have paid the order and one payment is refunded, the other one still pays it.
            if paid.is_refunded()
                && let Some(other) = all.iter().find(|other| paid.is_paid_again_by(other) && !other.is_refunded())
                && let Some(found) = self.find_approval(other.id, Payer::Part(other.from)).await
            {
                let cause = Some(Cause::PaidBefore(other.id));
                *receipt = Receipt { cause, refunded: other.refunded, paid: receipt.paid, ..found };
            }
        };
        iter(earlier).for_each_concurrent(SEARCHES_MAX, describe).await;
    }

    /// Finds the payment `id`, which has the same account, payee and reference as `payment`. Also returns all payments
    /// with that reference.
    async fn find_earlier(
        &self,
        payment: &Payment,
        id: TransferId,
        is_settled: bool,
    ) -> Option<(Referred, Vec<Referred>)> {
        let reference = payment.details.reference.as_deref()?;
        // The home of the payee decides about refunds, so it knows them first. The site that has answered knows the
        // payment in any case, and only a settled one can be another site's.
        for node in [payment.to.home()].into_iter().chain(is_settled.then(|| payment.from.home())) {
            let found =
                self.referred_at(Some(node), reference, WITHIN).await.map(|heard| heard.told).unwrap_or_default();
            let is_same = |paid: &Referred| {
                paid.id == id && (paid.from == payment.from || is_settled && paid.from.purse() == payment.from.purse())
            };
            let paid = found.iter().filter(|paid| is_same(paid)).min_by_key(|paid| paid.from != payment.from).cloned();
            if let Some(paid) = paid {
                return Some((paid, found));
            }
        }
        None
    }
}

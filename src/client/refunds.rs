//! Payments that were made before under the same reference: the sites that made them, and their refunds.

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::iter;

use super::{Client, ClientError, Outcome, Payment, Receipt, Referred};
use crate::types::TransferId;

/// The time for finding the refunds of one payment. The payment itself is decided.
const WITHIN: Duration = Duration::from_secs(2);

/// The number of searches in progress at once.
const SEARCHES_MAX: usize = 16;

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
            let Some(paid) = self.find_earlier(payment, id, approval.height.is_some()).await else { return };
            receipt.refunded = paid.refunded;
            if paid.from != payment.from {
                approval.origin = self.directory.serving_node(paid.from.home());
                receipt.payer = Some(paid.from);
            }
        };
        iter(earlier).for_each_concurrent(SEARCHES_MAX, describe).await;
    }

    /// Finds the payment `id`, which has the same account, payee and reference as `payment`.
    async fn find_earlier(&self, payment: &Payment, id: TransferId, is_settled: bool) -> Option<Referred> {
        let reference = payment.details.reference.as_deref()?;
        // The home of the payee decides about refunds, so it knows them first. The site that has answered knows the
        // payment in any case, and only a settled one can be another site's.
        for node in [payment.to.home()].into_iter().chain(is_settled.then(|| payment.from.home())) {
            let found = self.referred_at(Some(node), reference, WITHIN).await.map(|heard| heard.told);
            let is_same = |paid: &Referred| {
                paid.id == id && (paid.from == payment.from || is_settled && paid.from.purse() == payment.from.purse())
            };
            if let Some(paid) = found.into_iter().flatten().filter(is_same).min_by_key(|paid| paid.from != payment.from)
            {
                return Some(paid);
            }
        }
        None
    }
}

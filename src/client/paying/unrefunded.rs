//! Finds the repeated payments of a batch that have no refunds, with one call for each site.
//!
//! Nearly all payments of a repeated file are of this kind. Only the others need a search of their own in `refunds.rs`.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;

use super::checked_leg::CheckedLeg;
use crate::client::{Client, ClientError, Receipt, Transfer};
use crate::types::{Amount, NodeId};
use crate::wire::client::{CallBody, DESCRIBED_MAX, ReplyBody};

impl Client {
    /// Completes the receipts of earlier payments of which the payee's home knows no refund.
    pub(super) async fn mark_unrefunded(
        &self,
        legs: &[CheckedLeg],
        results: &mut [Result<Receipt, ClientError>],
        within: Duration,
    ) {
        let mut by_site: BTreeMap<NodeId, Vec<(Transfer, &mut Receipt)>> = BTreeMap::new();
        for (leg, result) in legs.iter().zip(results) {
            let payment = &leg.payment;
            if let Ok(receipt) = result
                && let Some(id) = receipt.id.filter(|_| receipt.was_paid_before())
                && payment.details.reference_kind.is_payment()
                && leg.others.is_empty()
                && !leg.is_refund()
            {
                let earlier = Transfer(id, payment.from, payment.to, payment.amount);
                by_site.entry(payment.to.home()).or_default().push((earlier, receipt));
            }
        }

        let calls = by_site.iter_mut().map(|(site, earlier)| self.mark_at(*site, earlier, within));
        join_all(calls.collect::<Vec<_>>()).await;
    }

    async fn mark_at(&self, site: NodeId, earlier: &mut [(Transfer, &mut Receipt)], within: Duration) {
        for chunk in earlier.chunks_mut(DESCRIBED_MAX) {
            let payments = chunk.iter().map(|(payment, _)| *payment).collect();
            let reply = self.try_once(site, Instant::now() + within, CallBody::Unrefunded { payments }).await;
            let Ok(ReplyBody::Unrefunded(answers)) = reply else { return };

            for ((_, receipt), _) in chunk.iter_mut().zip(answers).filter(|(_, is_unrefunded)| *is_unrefunded) {
                receipt.set_refunded(Some(Amount::ZERO));
            }
        }
    }
}

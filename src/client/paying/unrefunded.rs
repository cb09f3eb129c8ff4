//! Finds the repeated payments that have no refunds, with one call for each site.
//!
//! For example, a program retries a batch of 400 payments from A to B, of which one was refunded. Each receipt must say
//! how much is kept, but 400 searches would use up the deadline if B hangs. So the client asks B which of the payments
//! have no refunds, and asks A instead if B does not respond. Only the remaining payment needs a search of its own in
//! `refunds.rs`.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;

use super::checked_leg::CheckedLeg;
use super::refunds::SEARCHES_MAX;
use crate::client::{Client, ClientError, Receipt, Transfer};
use crate::types::{Amount, NodeId};
use crate::wire::client::{CallBody, DESCRIBED_MAX, ReplyBody};

/// The sites that may have an unsettled refund of a payment.
type RefundingSites = [Option<NodeId>; 2];

impl Client {
    /// Completes the receipts of earlier payments of which the refunding sites know no refund.
    pub(super) async fn mark_unrefunded(
        &self,
        legs: &[CheckedLeg],
        results: &mut [Result<Receipt, ClientError>],
        within: Duration,
    ) {
        // The first round finds out which payees' homes hang, and the second asks the deciding sites in their place.
        for is_fallback in [false, true] {
            self.mark_in_one_round(legs, results, within, is_fallback).await;
        }
    }

    async fn mark_in_one_round(
        &self,
        legs: &[CheckedLeg],
        results: &mut [Result<Receipt, ClientError>],
        within: Duration,
        is_fallback: bool,
    ) {
        let mut by_site: BTreeMap<RefundingSites, Vec<(Transfer, &mut Receipt)>> = BTreeMap::new();
        for (leg, result) in legs.iter().zip(results) {
            let payment = &leg.payment;
            if let Ok(receipt) = result
                && let Some(id) = receipt.id
                && is_worth_asking(receipt, legs.len(), is_fallback)
                && leg.can_be_refunded()
                && leg.others.is_empty()
                && self.attempt.is_unresponsive(payment.to.home()) == is_fallback
            {
                let earlier = Transfer(id, payment.from, payment.to, payment.amount);
                let sites = if is_fallback {
                    [Some(payment.from.home()), None]
                } else if receipt.lacks_refunds {
                    [Some(payment.to.home()), leg.other_refunding_site()]
                } else {
                    [Some(payment.to.home()), None]
                };
                by_site.entry(sites).or_default().push((earlier, receipt));
            }
        }

        let calls = by_site.iter_mut().map(|(sites, earlier)| self.mark_at(*sites, earlier, within, is_fallback));
        join_all(calls.collect::<Vec<_>>()).await;
    }

    async fn mark_at(
        &self,
        sites: RefundingSites,
        earlier: &mut [(Transfer, &mut Receipt)],
        within: Duration,
        is_fallback: bool,
    ) {
        for chunk in earlier.chunks_mut(DESCRIBED_MAX) {
            let mut unrefunded: Vec<_> = chunk.iter_mut().collect();
            for site in sites.into_iter().flatten() {
                let payments = unrefunded.iter().map(|(payment, _)| *payment).collect();
                let reply = self.try_once(site, Instant::now() + within, CallBody::Unrefunded { payments }).await;
                let Ok(ReplyBody::Unrefunded(answers)) = reply else { return };

                let mut answers = answers.into_iter();
                unrefunded.retain(|_| answers.next() == Some(true));
            }

            for (_, receipt) in unrefunded {
                receipt.set_refunded(Some(Amount::ZERO));
                receipt.kept_may_be_outdated &= is_fallback;
            }
        }
    }
}

/// Returns true if the answer "no refunds" would complete a receipt in an order with this many legs.
fn is_worth_asking(receipt: &Receipt, legs: usize, is_fallback: bool) -> bool {
    // A few searches by reference take no longer than this question. For a known id, the deciding site has answered it.
    match receipt.was_paid_before() {
        true => legs > SEARCHES_MAX,
        false => receipt.kept_may_be_outdated && receipt.refunded.is_none() && !receipt.lacks_refunds && !is_fallback,
    }
}

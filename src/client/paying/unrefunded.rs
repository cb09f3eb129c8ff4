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

/// The entries of an earlier payment, one for each payer, and its receipt.
type EarlierPayment<'a> = (Vec<Transfer>, &'a mut Receipt);

/// The two rounds of questions.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Round {
    /// Asks the homes of the payees, and finds out which of them hang.
    Payees,
    /// Asks the deciding sites in place of the homes that hang. They may lack unsettled refunds.
    Fallback,
}

impl Client {
    /// Completes the receipts of earlier payments of which the refunding sites know no refund.
    pub(super) async fn mark_unrefunded(
        &self,
        legs: &[CheckedLeg],
        results: &mut [Result<Receipt, ClientError>],
        within: Duration,
    ) {
        for round in [Round::Payees, Round::Fallback] {
            self.mark_in_one_round(legs, results, within, round).await;
        }
    }

    async fn mark_in_one_round(
        &self,
        legs: &[CheckedLeg],
        results: &mut [Result<Receipt, ClientError>],
        within: Duration,
        round: Round,
    ) {
        let mut by_site: BTreeMap<RefundingSites, Vec<EarlierPayment<'_>>> = BTreeMap::new();
        for (leg, result) in legs.iter().zip(results) {
            if let Ok(receipt) = result
                && let Some(id) = receipt.id
                && is_worth_asking(receipt, legs.len(), round)
                && leg.can_be_refunded()
                && (leg.others.is_empty() || leg.details.ends_hold() && !receipt.parts.is_empty())
                && self.attempt.is_unresponsive(leg.to.home()) == (round == Round::Fallback)
            {
                let earlier = match leg.others.is_empty() {
                    true => vec![Transfer(id, leg.from, leg.to, leg.amount)],
                    false => receipt.parts.iter().map(|part| Transfer(id, part.from, part.to, part.amount)).collect(),
                };
                let sites = match round {
                    Round::Payees if receipt.lacks_refunds => [Some(leg.to.home()), leg.other_refunding_site()],
                    Round::Payees => [Some(leg.to.home()), None],
                    Round::Fallback => [Some(leg.from.home()), None],
                };
                by_site.entry(sites).or_default().push((earlier, receipt));
            }
        }

        let calls = by_site.iter_mut().map(|(sites, earlier)| self.mark_at(*sites, earlier, within, round));
        join_all(calls.collect::<Vec<_>>()).await;
    }

    async fn mark_at(&self, sites: RefundingSites, earlier: &mut [EarlierPayment<'_>], within: Duration, round: Round) {
        let entries_max = earlier.iter().map(|(entries, _)| entries.len()).max().unwrap_or(1);
        for chunk in earlier.chunks_mut((DESCRIBED_MAX / entries_max).max(1)) {
            let mut unrefunded: Vec<_> = chunk.iter_mut().collect();
            for site in sites.into_iter().flatten() {
                let payments = unrefunded.iter().flat_map(|(entries, _)| entries).copied().collect();
                let reply = self.try_once(site, Instant::now() + within, CallBody::Unrefunded { payments }).await;
                let Ok(ReplyBody::Unrefunded(answers)) = reply else { return };

                // `count` consumes all answers about a payment, which `all` would not.
                let mut answers = answers.into_iter();
                unrefunded.retain(|(entries, _)| {
                    answers.by_ref().take(entries.len()).filter(|is_unrefunded| *is_unrefunded).count() == entries.len()
                });
            }

            for (_, receipt) in unrefunded {
                receipt.set_refunded(Some(Amount::ZERO));
                receipt.kept_may_be_outdated &= round == Round::Fallback;
            }
        }
    }
}

/// Returns true if the answer "no refunds" would complete a receipt in an order with this many legs.
fn is_worth_asking(receipt: &Receipt, legs: usize, round: Round) -> bool {
    // A few searches by reference take no longer than this question. For a known id, the deciding site has answered it.
    match receipt.was_paid_before() {
        true => legs > SEARCHES_MAX,
        false => {
            receipt.kept_may_be_outdated
                && receipt.refunded.is_none()
                && !receipt.lacks_refunds
                && round == Round::Payees
        }
    }
}

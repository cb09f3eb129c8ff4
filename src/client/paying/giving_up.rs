//! Gives up on an order whose result is unknown.
//!
//! The order is sent once more, with a deadline that has passed. A site recognizes a retry before it judges the
//! deadline, so it returns the earlier approval or refuses, and never pays.

use futures_util::future::BoxFuture;
use tokio::time::Instant;

use super::cancelling::LOOKUP_WITHIN;
use super::checked_leg::CheckedLeg;
use super::delivery::{Delivery, Intent};
use super::sending::LegResult;
use crate::client::{Client, ClientError, Metadata, NodeError, Outcome, Receipt, Unknown, Why};
use crate::types::NodeId;
use crate::wire::client::ReferOptions;

impl Client {
    /// Ends the earlier attempts of these legs, and returns their results.
    pub(super) fn give_up<'a>(&'a self, legs: &'a [CheckedLeg], delivery: Delivery) -> BoxFuture<'a, Vec<LegResult>> {
        Box::pin(async move {
            // Nothing is stored now, so a site that would reject the metadata can still give its final answer.
            let mut legs = legs.to_vec();
            for leg in &mut legs {
                leg.details.metadata = Metadata::default();
            }
            let legs = legs.as_slice();

            let too_late = Delivery { until: Instant::now(), ..delivery };
            let mut results = self.dispatch_late(legs, too_late).await;
            // An overdue copy asks only about its id.
            if delivery.intent == Intent::GiveUp {
                self.ask_by_reference(legs, &mut results, too_late).await;
            }

            // All legs of a group have one outcome.
            let order_len = if delivery.together { legs.len().max(1) } else { 1 };
            for (legs, results) in legs.chunks(order_len).zip(results.chunks_mut(order_len)) {
                if let Some(at) = legs.iter().position(CheckedLeg::is_order_at_site)
                    && is_refusal(&results[at])
                    && self.may_be_paid_elsewhere(&legs[at]).await
                {
                    for (leg, result) in legs.iter().zip(results) {
                        let why = Why::Deadline { within: LOOKUP_WITHIN, last: None };
                        *result = Ok(Outcome::Unknown(Unknown { id: leg.id, why }).into());
                    }
                }
            }
            results
        })
    }

    /// Sends legs whose deadline has passed. If a site rejects a generated id for its time, sends them once more with ids
    /// from that site's clock, which is safe because giving up never pays.
    async fn dispatch_late(&self, legs: &[CheckedLeg], too_late: Delivery) -> Vec<LegResult> {
        let mut results = self.dispatch(legs, too_late).await;
        let is_rejected = |at: usize| !legs[at].is_id_given && matches!(results[at], Err(ClientError::NotReady(_)));
        if self.attempt.is_out_of_time() || !(0..legs.len()).any(is_rejected) {
            return results;
        }

        // The other legs of a batch keep their answers, because their new ids could be rejected in turn.
        let resent: Vec<_> = (0..legs.len()).filter(|at| too_late.together || is_rejected(*at)).collect();
        let renew = |&at: &usize| match legs[at].is_id_given {
            true => legs[at].clone(),
            false => self.with_new_id(&legs[at], rejecting_site(&results[at])),
        };
        let renewed: Vec<_> = resent.iter().map(renew).collect();

        for (at, result) in resent.into_iter().zip(self.dispatch(&renewed, too_late).await) {
            results[at] = result;
        }
        results
    }

    /// Gives a leg an id from the clock of `site`, or else of the site that the leg names.
    fn with_new_id(&self, leg: &CheckedLeg, site: Option<NodeId>) -> CheckedLeg {
        let site = site.unwrap_or(leg.from.home());
        CheckedLeg { is_id_given: false, ..leg.with_id(self.generate_id(Some(site))) }
    }

    /// Asks again under new ids for the legs whose own ids have paid nothing. Such an id keeps its answer even if
    /// another id has paid the reference since.
    async fn ask_by_reference(&self, legs: &[CheckedLeg], results: &mut [LegResult], too_late: Delivery) {
        // In a group, one leg may have the id, and another the reference.
        let has_both = |legs: &[CheckedLeg]| {
            legs.iter().any(|leg| leg.is_id_given) && legs.iter().any(|leg| leg.details.reference.is_some())
        };
        let is_group_in_doubt = too_late.together && has_both(legs);
        let is_unpaid = |result: &LegResult| is_refusal(result) || matches!(result, Err(ClientError::Conflict(_)));
        let is_in_doubt = |at: &usize| is_unpaid(&results[*at]) && (is_group_in_doubt || has_both(&legs[*at..=*at]));
        let in_doubt: Vec<_> = (0..legs.len()).filter(is_in_doubt).collect();

        let renewed: Vec<_> = in_doubt.iter().map(|&at| self.with_new_id(&legs[at], None)).collect();
        for (at, mut result) in in_doubt.into_iter().zip(self.dispatch_late(&renewed, too_late).await) {
            if let Ok(Receipt { outcome: Outcome::Unknown(unknown), .. }) = &mut result {
                unknown.id = legs[at].id;
            }
            // Keep the first refusal, which has the more exact reason.
            if !is_refusal(&result) || results[at].is_err() {
                results[at] = result;
            }
        }
    }

    /// Returns true if the home or a stand-in may have a payment of this leg that the refusing site lacks (S10).
    async fn may_be_paid_elsewhere(&self, leg: &CheckedLeg) -> bool {
        let reference = leg.details.reference.as_deref().unwrap_or_default();
        let options = ReferOptions::of_payers(leg.payers());
        let Ok(findings) = self.search_reference(None, reference, &options, LOOKUP_WITHIN).await else { return true };

        let named = leg.payers().flat_map(|payer| [payer.home(), payer.whole().home()]);
        let mut deciders = named.chain(self.directory.central_nodes());
        findings.found.iter().any(|paid| options.payers.contains(&paid.from.whole()))
            || deciders.any(|site| findings.not_heard.contains_key(&site))
    }
}

/// Returns the site that has not accepted a leg. That may be the payer's home, even if the leg names another site (S10).
fn rejecting_site(result: &LegResult) -> Option<NodeId> {
    let Err(ClientError::NotReady(error)) = result else { return None };
    let NodeError::Failed { node, .. } = **error else { return None };
    Some(node)
}

fn is_refusal(result: &LegResult) -> bool {
    matches!(result, Ok(Receipt { outcome: Outcome::Refused(_), .. }))
}

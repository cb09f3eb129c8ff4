//! Describes approvals. That of a repeated order must also say what has happened since, because a caller would otherwise
//! deliver a refunded sale, or rely on a hold that has ended.
//!
//! The description is the last step of every leg. It is the same whether the site has remembered the id, has recognized
//! the reference, or `forgotten.rs` has found the entries in the chain.

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::iter;

use super::checked_leg::CheckedLeg;
use super::forgotten::not_heard;
use super::refunds::SEARCHES_MAX;
use super::sending::LegResult;
use crate::client::{Client, Receipt};

impl Client {
    /// Adds the amounts to each approval, and to a repeated one its refunds or the state of its hold. Each leg must name
    /// the site that has decided it.
    pub(super) async fn describe_approvals(&self, legs: &[CheckedLeg], results: &mut [LegResult], together: bool) {
        // The fast path: first answers need no further questions.
        let is_first_answer =
            |result: &LegResult| result.as_ref().is_ok_and(|receipt| !receipt.is_repeated && !receipt.lacks_refunds);
        if !results.iter().all(is_first_answer) {
            self.add_refunds(legs, results, together).await;
            self.add_hold_states(legs, results, together).await;
        }

        for (leg, result) in legs.iter().zip(results) {
            if let Ok(receipt) = result {
                receipt.add_amounts(leg);
            }
        }
    }

    /// Adds the state of each repeated hold. If no node can tell it, the result is unknown, because callers take a hold
    /// without a state for a new one.
    fn add_hold_states<'a>(
        &'a self,
        legs: &'a [CheckedLeg],
        results: &'a mut [LegResult],
        together: bool,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let mut searches = Vec::new();
            for (leg, result) in legs.iter().zip(&mut *results) {
                if let Ok(receipt) = result
                    && is_repeated_hold(leg, receipt)
                {
                    searches.push(self.add_hold_state(leg, receipt));
                }
            }
            iter(searches).buffer_unordered(SEARCHES_MAX).count().await;

            // All legs of a group have one outcome.
            let order_len = if together { legs.len().max(1) } else { 1 };
            for (legs, results) in legs.chunks(order_len).zip(results.chunks_mut(order_len)) {
                let Some(site) = legs.iter().zip(&*results).find_map(|(leg, result)| {
                    let receipt = result.as_ref().ok()?;
                    let lacks_state = is_repeated_hold(leg, receipt) && receipt.hold_state.is_none();
                    lacks_state.then(|| self.directory.serving_node(receipt.payer.unwrap_or(leg.from).home()))
                }) else {
                    continue;
                };
                for (leg, result) in legs.iter().zip(results) {
                    *result = Ok(Receipt { not_heard: [site].into(), ..not_heard(leg.id, None) });
                }
            }
        })
    }
}

fn is_repeated_hold(leg: &CheckedLeg, receipt: &Receipt) -> bool {
    let is_repeated = receipt.is_repeated || receipt.was_paid_before();
    leg.details.begins_hold() && receipt.is_approved() && is_repeated
}

//! Repeats a *void*, which is a refund without an amount, if another refund has outdated its amount (Q3).
//!
//! For example, the void of a sale of 100 is planned with that amount. Another refund then returns 30, and an earlier
//! attempt of the void the other 70. The site answers the void with a conflict, which would tell the cashier that
//! nothing was refunded. So the client plans again, finds the earlier attempt, and reports its 70.
//!
//! Refunds only grow, so an outdated amount is too large, and the site refuses it for good (R15). A second id is sent
//! only after such a refusal or a conflict, and has the same reference. So no void is made twice.

use futures_util::future::BoxFuture;
use tokio::time::sleep;

use crate::client::paying::sending::LegResult;
use crate::client::{CheckedLeg, Client, ClientError, Delivery, NodeError, OrderError, Refusal};
use crate::types::{Amount, sum};
use crate::wire::client::FailureCode;

impl CheckedLeg {
    /// Returns true if the amount is what seemed to be left of a payment.
    pub(in crate::client) fn is_void(&self) -> bool {
        self.planned.as_ref().is_some_and(|planned| planned.void.is_some())
    }

    /// Returns true if the leg repeats an earlier refund, which its site must accept only if that was a void.
    pub(in crate::client) fn repeats_as_void(&self) -> bool {
        self.planned.as_ref().is_some_and(|planned| planned.doubts_first_try)
    }

    /// Returns true if this result of a void may be due to its amount.
    pub(crate) fn may_be_outdated(&self, result: &LegResult) -> bool {
        self.is_void()
            && match result {
                Ok(receipt) => {
                    matches!(receipt.refusal(), Some(Refusal::RefundTooLarge { left }) if left != Some(Amount::ZERO))
                }
                Err(error) => matches!(error, ClientError::Conflict(_)),
            }
    }
}

impl Client {
    /// Sends legs of which some are voids.
    pub(in crate::client) fn send_with_voids<'a>(
        &'a self,
        legs: &'a [CheckedLeg],
        delivery: Delivery,
    ) -> BoxFuture<'a, Vec<LegResult>> {
        Box::pin(async move {
            let mut legs = legs.to_vec();
            let order_len = if delivery.together { legs.len() } else { 1 };
            for order in legs.chunks_mut(order_len) {
                deduct_earlier_refunds(order);
            }
            let mut results = self.dispatch(&legs, delivery).await;
            for (legs, results) in legs.chunks_mut(order_len).zip(results.chunks_mut(order_len)) {
                if legs.iter().all(|leg| !leg.is_id_given) {
                    self.repeat_while_outdated(legs, results, delivery).await;
                }
            }
            results
        })
    }

    /// Returns true if a new id can help a void whose result [may be due to its amount](CheckedLeg::may_be_outdated).
    pub(crate) fn can_renew_void<'a>(
        &'a self,
        leg: &'a CheckedLeg,
        result: &'a LegResult,
        delivery: Delivery,
    ) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            // While the reference is unused, a conflict can only be about the id.
            let key = crate::client::Details { reference: leg.details.reference.clone(), ..Default::default() };
            if result.is_ok() || !matches!(self.find_use(leg.from, &key, delivery.left()).await, Ok(Some(_))) {
                return true;
            }

            // Another attempt of this void may have used the reference just now. The plan then follows that attempt.
            match self.plan_again(std::slice::from_ref(leg), std::slice::from_ref(result), delivery).await {
                Ok(legs) => !legs[0].is_void(),
                // Without an answer, the conflict is not known to be final.
                Err(OrderError::Client(error)) => error.is_unanswered(),
                Err(error) => matches!(error, OrderError::NotAllHeard(_)),
            }
        })
    }

    /// Plans a single leg or a group again, and sends each changed plan under new ids.
    async fn repeat_while_outdated(&self, legs: &mut [CheckedLeg], results: &mut [LegResult], delivery: Delivery) {
        let mut delays = self.delays();
        while let Some(at) = legs.iter().zip(&*results).position(|(leg, result)| leg.may_be_outdated(result)) {
            if delivery.left().is_zero() {
                let why = "Nothing was refunded, because other refunds of the payment are in progress. Try again.";
                let error = NodeError::undecided(legs[at].from.home(), FailureCode::NotReady, why);
                return results.fill(Err(ClientError::NotReady(error)));
            }

            let is_changed = match self.plan_again(legs, results, delivery).await {
                Ok(next) => {
                    let is_changed = next.iter().zip(&*legs).any(|(next, last)| {
                        (next.id, next.from, next.to, next.amount, &next.details)
                            != (last.id, last.from, last.to, last.amount, &last.details)
                    });
                    // After a conflict, the same plan shows that the reference belongs to another request.
                    if !is_changed && results[at].is_err() {
                        return;
                    }
                    legs.clone_from_slice(&next);
                    is_changed
                }
                Err(OrderError::Client(_) | OrderError::NotAllHeard(_)) => false,
                Err(_) => return,
            };

            if is_changed {
                for leg in legs.iter_mut() {
                    leg.id = self.new_id_for(leg.from);
                }
                results.clone_from_slice(&self.dispatch(legs, delivery).await);
            } else {
                sleep(delays.next().unwrap_or_default().min(delivery.left())).await;
            }
        }
    }

    /// Returns the legs with a new plan for each void, and with their old ids.
    async fn plan_again(
        &self,
        legs: &[CheckedLeg],
        results: &[LegResult],
        delivery: Delivery,
    ) -> Result<Vec<CheckedLeg>, OrderError> {
        let mut legs = legs.to_vec();
        for (leg, result) in legs.iter_mut().zip(results) {
            let Some(mut short) = leg.planned.as_ref().and_then(|planned| planned.void.clone()) else { continue };
            short.details.order_key = leg.details.order_key;
            self.look_up(self.known_till().as_ref(), &mut short, delivery).await;
            let next = short.check(|_| leg.id)?;
            if delivery.together {
                // The group has chosen the site of all its legs.
                leg.amount = next.amount;
                leg.planned = next.planned;
            } else {
                *leg = next;
            }
            // The site may know a refund that no search shows yet.
            if let Ok(receipt) = result
                && let Some(Refusal::RefundTooLarge { left: Some(left) }) = receipt.refusal()
                && leg.is_void()
            {
                leg.amount = leg.amount.min(left);
            }
        }
        deduct_earlier_refunds(&mut legs);
        Ok(legs)
    }
}

/// Lowers each void of a group by what the legs before it refund of the same payment.
fn deduct_earlier_refunds(legs: &mut [CheckedLeg]) {
    for at in 1..legs.len() {
        let (earlier, [leg, ..]) = legs.split_at_mut(at) else { continue };
        let sale = |leg: &CheckedLeg| (leg.details.refund_of, leg.from.whole());
        let refunded = sum(earlier.iter().filter(|other| sale(other) == sale(leg)).map(|other| other.amount));
        match &mut leg.planned {
            Some(planned) if planned.void.is_some() && refunded >= leg.amount => planned.void = None,
            Some(planned) if planned.void.is_some() => leg.amount = leg.amount.saturating_sub(refunded),
            _ => {}
        }
    }
}

//! Charges a hold in steps (L19).
//!
//! A *step* is a group of two legs: an ordinary charge, and a hold of the *rest*, which is the old hold's amount less
//! the charge. A *leg* is one payment, hold, charge, release or refund.

use futures_util::future::BoxFuture;

use super::checked_leg::CheckedLeg;
use super::delivery::Delivery;
use super::keys::reference_for;
use super::leg::{LegKind, OneLeg, OrderError};
use super::receipt::missing_result;
use super::sending::LegResult;
use crate::client::{Client, ClientError, Details, Outcome, Receipt, Refusal};
use crate::ledger::ReferenceKind;
use crate::types::{Amount, Hasher, TransferId};

/// The terms of the hold that a step charges. They come from its entries, which also exist after it has ended, so that a
/// retry is the same group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ChargedHold {
    pub(in crate::client) amount: Amount,
    pub(in crate::client) until_ms: u64,
    pub(in crate::client) note: Option<Box<str>>,
}

impl OneLeg {
    /// Turns a charge that names only its hold into a step.
    pub(crate) fn keep_rest(&mut self) {
        if !self.kind.is_hold() && self.details.ends_hold() && self.lookup.is_some() {
            self.kind = LegKind::Step;
        } else {
            self.record_fault(Err(OrderError::Excluded("`keep` applies only to `charge_hold`.".to_owned())));
        }
    }

    pub(super) fn check_step(&self) -> Result<(), OrderError> {
        if self.details.reference.is_none() {
            return Err(OrderError::InvalidStep("a reference, so that it can be repeated after a lost disk"));
        }
        if self.amount == Amount::ZERO {
            return Err(OrderError::InvalidStep("an amount above 0"));
        }
        Ok(())
    }
}

impl Client {
    /// Sends the charge of a step together with the hold of its rest, and returns the result of the charge.
    pub(super) fn charge_step<'a>(&'a self, step: &'a CheckedLeg, delivery: Delivery) -> BoxFuture<'a, LegResult> {
        Box::pin(async move {
            let charge = CheckedLeg { kind: LegKind::Transfer, charged_hold: None, ..step.clone() };
            let Some(rest) = rest_leg(step) else {
                let mut results = self.decide_legs(&[charge], delivery).await;
                return results.pop().unwrap_or_else(|| Ok(missing_result(step.id)));
            };

            let group = [charge, rest];
            let mut results = self.decide_legs(&group, delivery.together(true)).await.into_iter();
            let mut next_result = || results.next().unwrap_or_else(|| Ok(missing_result(step.id)));
            let charged = next_result()?;
            result_of_step(step.id, charged, &group[1], next_result())
        })
    }
}

/// Returns the hold of the money that a step leaves, or `None` if it leaves nothing.
fn rest_leg(step: &CheckedLeg) -> Option<CheckedLeg> {
    let hold = step.charged_hold.as_deref()?;
    let amount = hold.amount.checked_sub(step.amount).filter(|rest| *rest > Amount::ZERO)?;

    // The rest has a reference, so that both legs recognize a retry under a new id (L7). It differs from the step's,
    // which the first hold may have used.
    let reference = step.details.reference.as_deref().map(|text| reference_for(text, "rest").into());
    let details = Details { reference, note: hold.note.clone(), ..Details::default() };
    let details = details.held_until(hold.until_ms).naming(ReferenceKind::Hold);

    Some(CheckedLeg { kind: LegKind::Hold, id: rest_id(step.id), amount, details, charged_hold: None, ..step.clone() })
}

/// Returns the id of the rest that goes with a charge. A repeated request has the same one, in any process.
pub(crate) fn rest_id(charge: TransferId) -> TransferId {
    charge.derive(Hasher::new("paxbank rest 1").bytes(&charge.to_bytes()))
}

/// Combines the results of the two legs of the step with this id.
fn result_of_step(id: TransferId, charged: Receipt, rest: &CheckedLeg, held: LegResult) -> LegResult {
    // The charge has the result, unless it was approved, or refused only because the rest was.
    if !charged.is_approved() && charged.refusal() != Some(Refusal::Together) {
        return Ok(charged);
    }

    let mut held = match held {
        Err(ClientError::Conflict(_)) => return Err(ClientError::Conflict(id)),
        held => held?,
    };
    match &mut held.outcome {
        // A retry by reference has a new id, so only the receipt has that of the rest.
        Outcome::Approved(_) if charged.is_approved() => {
            Ok(Receipt { rest_hold: held.id.or(Some(rest.id)), rest_held: Some(rest.amount), ..charged })
        }
        Outcome::Refused(_) if !charged.is_approved() => Ok(held),
        // Only one of the legs was made, so the id belongs to another request, such as a final charge.
        Outcome::Approved(_) | Outcome::Refused(_) => Err(ClientError::Conflict(id)),
        Outcome::Unknown(unknown) => {
            unknown.id = id;
            Ok(held)
        }
    }
}

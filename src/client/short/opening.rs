//! Payments that open their payees first (Q5).

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::iter;

use super::LEGS_AT_ONCE;
use crate::client::paying::cancelling::has_expired;
use crate::client::paying::keys::reference_for;
use crate::client::paying::payments::interrupted;
use crate::client::{CheckedLeg, Client, ClientError, Delivery, Details, Outcome, Payment, Receipt};
use crate::ledger::{Cause, Opening, Reason, Wait};
use crate::types::Hasher;

/// Number of digits of the hash that stands for the payer in the reference of an opening.
const PAYER_DIGITS: usize = 16;

type LegResult = Result<Receipt, ClientError>;

impl Client {
    /// Opens the payees, and sends the legs. A leg whose payee is not opened has the result of the opening.
    pub(in crate::client) fn open_and_send<'a>(
        &'a self,
        legs: &'a [CheckedLeg],
        delivery: Delivery,
    ) -> BoxFuture<'a, Vec<LegResult>> {
        Box::pin(async move {
            let open = |index: usize| self.open_payee(&legs[index], delivery);
            let failures: Vec<_> = iter(0..legs.len()).map(open).buffered(LEGS_AT_ONCE).collect().await;
            let mut results = Vec::new();
            let failure_of_group = failures.iter().flatten().next().filter(|_| delivery.together).cloned();
            if failure_of_group.is_none() {
                let opened = legs.iter().zip(&failures).filter(|(_, failure)| failure.is_none());
                let opened: Vec<_> = opened.map(|(leg, _)| CheckedLeg { opens_payee: false, ..leg.clone() }).collect();
                results = self.send_legs(&opened, delivery).await;
            }
            let mut results = results.into_iter();
            let result_of = |(leg, failure): (&CheckedLeg, Option<LegResult>)| match (failure, &failure_of_group) {
                (Some(failure), _) => for_leg(leg, failure, None),
                (None, Some(failure)) => for_leg(leg, failure.clone(), Some(Cause::Together)),
                (None, None) => results.next().unwrap_or_else(|| Ok(interrupted(leg.id()))),
            };
            legs.iter().zip(failures).map(result_of).collect()
        })
    }

    /// Opens the payee of a leg that asks for it. Returns the result if the leg must not be sent.
    async fn open_payee(&self, leg: &CheckedLeg, delivery: Delivery) -> Option<LegResult> {
        if !leg.opens_payee {
            return None;
        }
        let Payment { id, from, to, ref details, .. } = leg.payment;
        // Ids and references belong to the payer. With those of another one, the opening is no retry.
        let mut hasher = Hasher::new("paxbank opening payer 1");
        from.whole().hash_into(&mut hasher);
        let payer = hasher.finish().to_string();
        let reference = details.reference.as_deref().map(|reference| reference_for(reference, &payer[..PAYER_DIGITS]));
        let id = id.derive(Hasher::new("paxbank opening 1").text(&payer).bytes(&id.to_bytes()));
        let account = to.whole();
        // Other sites know an account only with its block (A3).
        let wait = if account.home() == from.home() { Wait::Local } else { Wait::Settled };
        let opening = Opening { id, account, wait };
        let result = self.open_account(opening, reference.as_deref(), delivery.left() / 2).await;
        let goes_on = match &result {
            // Below format level 6, an opening has no reference by which a retry is known (K5).
            Ok(Receipt { outcome: Outcome::Refused(Reason::AccountExists { .. }), .. }) => {
                let key = Details { reference: details.reference.clone(), ..Details::default() };
                key.reference.is_some() && self.find_use(from, &key, delivery.left()).await.is_some()
            }
            Ok(receipt) => receipt.is_approved() || has_expired(receipt),
            Err(_) => false,
        };
        (!goes_on).then_some(result)
    }
}

/// Turns the result of an opening into that of a leg. `cause` replaces that of a refusal.
fn for_leg(leg: &CheckedLeg, opening: LegResult, cause: Option<Cause>) -> LegResult {
    let mut receipt = match opening {
        Err(ClientError::Conflict(_)) => Err(ClientError::Conflict(leg.id())),
        result => result,
    }?;
    match &mut receipt.outcome {
        Outcome::Unknown(unknown) => unknown.id = leg.id(),
        _ => receipt.cause = cause.or(receipt.cause.take()),
    }
    Ok(receipt)
}

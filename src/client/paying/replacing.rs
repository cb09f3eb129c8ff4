//! Replaces a hold by another one, to extend, raise or lower it (L10).
//!
//! The site that keeps the old hold gets a group of two legs: the release, and the new hold.

use std::time::Duration;

use futures_util::future::BoxFuture;

use super::checked_leg::CheckedLeg;
use super::delivery::Delivery;
use super::holds::{LOOKUP_WITHIN, default_end, is_approved_hold};
use super::leg::LegKind;
use super::receipt::missing_result;
use crate::client::{Client, ClientError, Details, Receipt, Refusal};
use crate::ledger::{Manner, Price, ReferenceKind};
use crate::types::{AccountId, Amount, Hasher, TransferId};

impl Client {
    /// Sends the release of `old` and the new hold to the site of the hold's payers.
    pub(super) fn replace_hold<'a>(
        &'a self,
        old: TransferId,
        hold: &'a CheckedLeg,
        delivery: Delivery,
    ) -> BoxFuture<'a, Result<Receipt, ClientError>> {
        Box::pin(async move {
            let group = [release_leg(old, hold), hold.clone()];
            let mut receipts = self.decide_legs(&group, Delivery { together: true, ..delivery }).await;
            // The receipts are taken from the end: first the new hold's, then the release's.
            let mut pop_receipt = || receipts.pop().unwrap_or_else(|| Ok(missing_result(hold.id)));
            let held = pop_receipt()?;
            let released = pop_receipt();
            let was_never_released = released.as_ref().is_ok_and(|one| one.refusal() == Some(Refusal::Expired));

            match held {
                // The hold was refused only because the release was, so the release has the real cause.
                receipt if receipt.refusal() == Some(Refusal::Together) => released,
                // The chain has the hold without the release, so the id was used for a hold that replaced none.
                receipt if receipt.is_approved() && was_never_released => Err(ClientError::Conflict(hold.id)),
                receipt => Ok(receipt),
            }
        })
    }

    /// Completes the details of a hold that replaces `old`. It keeps the old end time and note unless it has its own.
    pub(in crate::client) async fn details_instead_of(
        &self,
        old: TransferId,
        hold: &CheckedLeg,
        within: Duration,
    ) -> Result<Details, ClientError> {
        let to = hold.to;
        let details = hold.details.clone();
        let mut old_details = Details::default();
        // Only the payers that have money in the old hold know it.
        for payer in hold.payers() {
            old_details = self.details_of_hold(old, payer.whole(), to, within).await?;
            if old_details.begins_hold() {
                break;
            }
        }
        // The site refuses a replacement for a hold that does not exist, whatever its end time is.
        let until_ms = details.until_ms.or(old_details.until_ms).unwrap_or_else(|| default_end(self.now_ms()));
        Ok(Details { note: details.note.or(old_details.note), ..details }.held_until(until_ms))
    }

    /// Returns the end time and the note of a hold that may have ended, or no details if there is no such hold.
    async fn details_of_hold(
        &self,
        id: TransferId,
        from: AccountId,
        to: AccountId,
        within: Duration,
    ) -> Result<Details, ClientError> {
        let within = (within / 4).min(LOOKUP_WITHIN);
        let open = self.open_hold(id, &[from, to], within).await.ok().flatten();
        let open =
            open.map(|hold| (hold.from, Details { note: hold.note, ..Details::default() }.held_until(hold.until_ms)));
        if let Some((_, details)) = open.clone().filter(|(payer, _)| payer.whole() == from) {
            return Ok(details);
        }

        let findings = self.find_from(id, from, within).await?;
        let approved = findings.found.into_iter().find(is_approved_hold);
        let first_error = findings.not_heard.into_values().min_by_key(|error| error.is_lost_store());
        match (approved, first_error) {
            // A site that was not heard may have the hold.
            (None, Some(error)) => Err(ClientError::of(error)),
            // The payer's list also has the holds of the cards that it has replaced (C13).
            (None, None) => Ok(open.map_or_default(|(_, details)| details)),
            (Some(found), _) => Ok(found.details.unwrap_or_default()),
        }
    }
}

/// Returns the leg that releases `old` before `hold` replaces it. A release is a payment of zero out of a hold.
fn release_leg(old: TransferId, hold: &CheckedLeg) -> CheckedLeg {
    let CheckedLeg { id, ref details, .. } = *hold;
    // The release repeats the hold's reference, so that both legs recognize a retry under a new id (L7). On a hold, a
    // reference of the kind `Payment` is only a text, and identifies no retry (K2).
    let reference = if details.reference_kind.is_payment() { None } else { details.reference.clone() };
    let release_details = Details { reference, ..Details::default() }.naming(ReferenceKind::Release);
    let manner = Manner { is_up_to: false, ..hold.manner };
    CheckedLeg {
        kind: LegKind::Transfer,
        id: release_id(id),
        amount: Amount::ZERO,
        details: release_details.out_of(old),
        price: Price::Fixed,
        manner,
        ..hold.clone()
    }
}

/// Returns the id of the release that goes with a new hold. A repeated request has the same one, in any process.
fn release_id(hold: TransferId) -> TransferId {
    hold.derive(Hasher::new("paxbank release 1").bytes(&hold.to_bytes()))
}

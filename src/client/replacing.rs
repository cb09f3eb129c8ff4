//! Replaces a hold by another one, to extend, raise or lower it (L10).
//!
//! A *site* is a node at which an account can pay. The site that keeps the old hold gets a group of two requests: the
//! release, and the new hold.

use std::time::Duration;

use tokio::time::Instant;

use super::deciding::SiteRequestKind;
use super::holds::{LOOKUP_WITHIN, default_end, is_approved_hold};
use super::payments::interrupted;
use super::{Client, ClientError, Details, Payment, Receipt, moment_after};
use crate::ledger::{Cause, Wait};
use crate::types::{AccountId, Amount, Hasher, TransferId};
use crate::wire::wall_clock_ms;

impl Client {
    /// Ends the hold `old` and makes a new one for the same payee, in one step. If the new hold is refused, the old one
    /// stays. The new hold can use the money of the old one.
    ///
    /// Without an end time, `hold` gets the end time and the note of the old hold. A repeated request gets its first
    /// answer. With an access file, the client needs the rights to make the new hold and to release the old one.
    ///
    /// # Errors
    /// As [`Client::charge`].
    pub async fn hold_instead(
        &self,
        old: TransferId,
        hold: &Payment,
        wait: Wait,
        deadline: Duration,
    ) -> Result<Receipt, ClientError> {
        let (mut hold, until) = (hold.clone(), moment_after(Instant::now(), deadline));
        let left = || until.saturating_duration_since(Instant::now());
        if hold.details.until_ms.is_none() {
            hold.details = self.details_instead_of(old, (hold.from, hold.to), hold.details.clone(), left()).await?;
        }
        let request = self.site_request(SiteRequestKind::EndOfHold(old), &hold);
        let replace = |from, left| self.replace_hold(old, Payment { from, ..hold }, wait, left);
        self.decide_at_one_site(request, left(), replace).await
    }

    /// Sends the release of `old` and the new hold to the site of the hold's payer.
    async fn replace_hold(
        &self,
        old: TransferId,
        hold: Payment,
        wait: Wait,
        deadline: Duration,
    ) -> Result<Receipt, ClientError> {
        let Payment { id, from, to, .. } = hold;
        let release = Payment::new(release_id(id), from, to, Amount::ZERO).out_of(old);
        let mut receipts = self.pay_together(&[release, hold], wait, deadline).await?;
        let mut next = || receipts.pop().unwrap_or_else(|| Ok(interrupted(id)));
        let receipt = match next()? {
            // The release has the real cause.
            Receipt { cause: Some(Cause::Together), .. } => next()?,
            receipt => receipt,
        };
        Ok(receipt.by(from))
    }

    /// Completes the details of a hold that replaces `old`. It keeps the old end time and note unless it has its own.
    pub(crate) async fn details_instead_of(
        &self,
        old: TransferId,
        (from, to): (AccountId, AccountId),
        details: Details,
        within: Duration,
    ) -> Result<Details, ClientError> {
        let Details { until_ms, note, .. } = self.details_of_hold(old, (from.purse(), to), within).await?;
        // The site refuses a replacement for a hold that does not exist, whatever its end time is.
        let until_ms = details.until_ms.or(until_ms).unwrap_or_else(|| default_end(wall_clock_ms()));
        Ok(Details { note: details.note.or(note), ..details }.held_until(until_ms))
    }

    /// Returns the end time and the note of a hold that may have ended, or no details if there is no such hold.
    async fn details_of_hold(
        &self,
        id: TransferId,
        (from, to): (AccountId, AccountId),
        within: Duration,
    ) -> Result<Details, ClientError> {
        let within = (within / 4).min(LOOKUP_WITHIN);
        let open = self.open_hold(id, &[from, to], within).await.ok().flatten();
        if let Some(hold) = open.filter(|hold| hold.from.purse() == from) {
            return Ok(Details { note: hold.note, ..Details::default() }.held_until(hold.until_ms));
        }
        let findings = self.find_from(id, from, within).await?;
        match (findings.found.into_iter().find(is_approved_hold), findings.not_heard.into_values().next()) {
            (None, Some(error)) => Err(ClientError::of(error)),
            (found, _) => Ok(found.and_then(|found| found.details).unwrap_or_default()),
        }
    }
}

/// Returns the id of the release that goes with a new hold. A repeated request has the same one, in any process.
fn release_id(hold: TransferId) -> TransferId {
    let hash = Hasher::new("paxbank release 1").bytes(&hold.to_bytes()).finish();
    let random = hash.as_bytes().first_chunk().map_or(0, |bytes| u128::from_be_bytes(*bytes));
    TransferId::from_parts(hold.unix_ms(), random)
}

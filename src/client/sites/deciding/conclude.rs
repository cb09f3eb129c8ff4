//! The step after the answer: a refusal counts only if no other site may have approved the request.
//!
//! A *part* is the money of an account at one site. The *survey* has what the sites remember of the id. A *suspect* is
//! a part whose site may have made the request without saying so. *Patience* is the time limit for one question.

use std::time::Duration;

use super::{SiteRequest, SiteRequestKind};
use crate::client::paying::cancelling::has_expired;
use crate::client::sites::survey::Survey;
use crate::client::{Client, ClientError, Outcome, Receipt, Unknown, Why};
use crate::ledger::{Cause, Reason};
use crate::types::{AccountId, TransferId};

impl Client {
    /// Returns the outcome of a request, given the result from the site of `part`.
    pub(in crate::client) async fn conclude(
        &self,
        request: SiteRequest,
        survey: &Survey,
        part: AccountId,
        result: Result<Receipt, ClientError>,
        patience: Duration,
    ) -> Result<Receipt, ClientError> {
        // A hold goes to the site that it names, at each try.
        let Some(id) = request.sent_id.filter(|_| request.kind != SiteRequestKind::Hold) else { return result };
        let is_doubtful = match &result {
            Ok(receipt) => may_be_contradicted(receipt, part),
            Err(error) => {
                let is_unreached = !error.may_have_been_sent() && survey.known(id, part).is_none();
                is_unreached && matches!(request.kind, SiteRequestKind::EndOfHold(_))
            }
        };
        if !is_doubtful {
            return result;
        }
        let mut suspects = self.suspects(request, survey, patience).await;
        if let Some(first) = self.settled_outcome(request, &suspects, survey, patience).await {
            return first;
        }
        // After an answer the other silent sites count, and without one the site of the hold.
        let is_relevant = |suspect: AccountId| if result.is_err() { suspect == part } else { suspect != part };
        suspects.retain(|suspect| survey.known(id, *suspect).is_none() && is_relevant(*suspect));
        if suspects.is_empty() { result } else { Ok(self.unknown_at(id, &suspects, survey, patience)) }
    }

    /// Returns the outcome of an id that the silent sites of these parts may have.
    pub(in crate::client) fn unknown_at(
        &self,
        id: TransferId,
        parts: &[AccountId],
        survey: &Survey,
        within: Duration,
    ) -> Receipt {
        let last = parts.first().and_then(|part| survey.error(part.home()).node_error());
        let not_heard = parts.iter().map(|part| self.directory.serving_node(part.home())).collect();
        Receipt { not_heard, ..Outcome::Unknown(Unknown { id, why: Why::Deadline { within, last } }).into() }
    }
}

/// Returns true if the site of `part` says "never" to a request that another site may have approved.
fn may_be_contradicted(receipt: &Receipt, part: AccountId) -> bool {
    match (&receipt.outcome, &receipt.cause) {
        // The hold is at this site.
        (_, Some(Cause::MoreThanHeld)) => false,
        (_, Some(Cause::Cancelled | Cause::NotHeld)) => true,
        // A site other than the home only gets a request that no further site can have.
        (Outcome::Refused(Reason::InsufficientFunds { .. }), _) => !part.is_remote_part(),
        // All sites refuse a malformed request, and one for an account that does not exist.
        _ => has_expired(receipt),
    }
}

//! Sends the rows of a file for `paxbank run`.
//!
//! `run` checks a whole file before it sends anything, and derives the ids from its run id. Its rows therefore arrive
//! as checked legs, and it looks up forgotten ids itself.

use super::checked_leg::CheckedLeg;
use super::delivery::Delivery;
use super::sending::LegResult;
use super::transfers::AccountRequest;
use crate::client::{Client, OrderError};

/// Rows that are sent as one batch or group.
pub(crate) struct PreparedRows<'a> {
    legs: &'a [CheckedLeg],
    delivery: Delivery,
    client: Client,
}

impl Client {
    pub(crate) fn prepare_rows<'a>(&self, legs: &'a [CheckedLeg], delivery: Delivery) -> PreparedRows<'a> {
        PreparedRows { legs, delivery, client: self.for_order_without_lookups(delivery.until) }
    }

    /// Repeats a change of an account at the site that approved it before its store was lost (R19).
    pub(crate) async fn repeat_change(&self, request: AccountRequest<'_>, delivery: Delivery) -> LegResult {
        match request.state {
            Some(_) => self.try_change(request, Some(request.account), delivery).await,
            None => self.send_account_request(request, delivery.wait, delivery.left()).await,
        }
    }
}

impl PreparedRows<'_> {
    /// Checks that one site can pay all rows together.
    pub(crate) async fn check_together(&self) -> Result<(), OrderError> {
        self.client.check_group(self.legs, self.delivery.left()).await
    }

    /// Returns a result for each row.
    pub(crate) async fn send(&self) -> Vec<LegResult> {
        match self.client.attempt.repeated_ms {
            // A lost approval has no choice of site (R19).
            Some(_) => self.client.deliver(self.legs, self.delivery).await,
            None => self.client.send_legs(self.legs, self.delivery).await,
        }
    }
}

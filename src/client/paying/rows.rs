//! Sends the rows of a file for `paxbank run`.
//!
//! `run` checks a whole file before it sends anything, so its rows arrive as checked legs. It also decides what becomes
//! of a row whose id has expired.

use std::time::Duration;

use super::checked_leg::CheckedLeg;
use super::delivery::Delivery;
use super::forgotten::IdResolver;
use super::sending::LegResult;
use super::transfers::AccountRequest;
use crate::client::{Client, OrderError, ReadLevel, millis};
use crate::ledger::{Approval, Verdict, Wait, WholeBalance};
use crate::types::{AccountId, NodeId, TransferId};
use crate::wire::client::{CallBody, ReplyBody};

/// Rows that are sent as one batch or group.
pub(crate) struct PreparedRows<'a> {
    legs: &'a [CheckedLeg],
    delivery: Delivery,
    client: Client,
}

impl Client {
    pub(crate) fn prepare_rows<'a>(&self, legs: &'a [CheckedLeg], delivery: Delivery) -> PreparedRows<'a> {
        PreparedRows { legs, delivery, client: self.for_order(delivery.until) }
    }

    /// Returns the answer to a row whose id has expired, after a search for that id alone.
    pub(crate) async fn look_up_row(&self, leg: &CheckedLeg, within: Duration) -> LegResult {
        let delivery = Delivery { resolver: IdResolver::Client, ..Delivery::new(Wait::Local, within) };
        let mut receipt = self.for_order(delivery.until).find_entries(leg, leg.id, delivery).await?;
        receipt.add_amounts(leg);
        Ok(receipt)
    }

    /// Returns a balance as a site knows it, or `None` if the site cannot tell.
    pub(crate) async fn balance_at_site(
        &self,
        site: NodeId,
        account: AccountId,
        read: ReadLevel,
        within: Duration,
    ) -> Option<WholeBalance> {
        let ask = |left| CallBody::WholeBalance { account, read, seen: self.seen(), within_ms: millis(left) };
        let (_, reply) = self.ask_with_attempt_limit(Some(site), false, within, within, ask).await.ok()?;
        if let ReplyBody::WholeBalance { balance, .. } = reply { Some(balance) } else { None }
    }

    /// Returns the approval of an id, if a site reports that its chain or its log has one.
    pub(crate) async fn approval_at(&self, site: NodeId, id: TransferId, within: Duration) -> Option<Approval> {
        let reply = self.ask(Some(site), false, within, |_| CallBody::Trace { id }).await;
        let Ok((_, ReplyBody::Traces { traces, .. })) = reply else { return None };
        traces
            .iter()
            .find_map(|found| if let Verdict::Approved(approval) = found.verdict { Some(approval) } else { None })
    }

    /// Repeats a change of an account at the site that approved it before its store was lost (R19).
    pub(crate) async fn repeat_change(&self, request: AccountRequest<'_>, delivery: Delivery) -> LegResult {
        match request.state {
            Some(_) => self.try_change(request, Some(request.account), delivery).await,
            None => self.send_account_request(request, delivery).await,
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

//! Bars an id at the only site that was asked to pay it. The other sites are only searched, and only briefly.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::client::paying::receipt::missing_result;
use crate::client::paying::transfers::Cancelling;
use crate::client::{Client, ClientError, Delivery, Outcome, Payer, Receipt, Unknown, Why, moment_after};
use crate::ledger::{Verdict, Wait};
use crate::types::{AccountId, TransferId};

/// The time limit for the other sites after the named one has refused. They must not delay its answer for long.
const OTHER_SITES_WITHIN: Duration = Duration::from_secs(2);

impl Client {
    /// Bars an id at the site of `part`.
    pub(super) async fn bar_at_site(
        &self,
        id: TransferId,
        part: AccountId,
        deadline: Duration,
    ) -> Result<Receipt, ClientError> {
        let until = moment_after(Instant::now(), deadline);
        let mut results = self
            .orders(&[Cancelling { id, account: part }], Delivery::new(Wait::Local, deadline).without_deadline())
            .await;
        let receipt = match results.pop().unwrap_or_else(|| Ok(missing_result(id))) {
            Ok(receipt) => receipt.for_request(id).by(part),
            Err(error) => return self.find_approval(id, Payer::Part(part)).await.ok_or(error),
        };

        let mut receipts = BTreeMap::from([(part, receipt)]);
        self.resolve_cancellations(id, Payer::Part(part), until, &mut receipts).await;
        let receipt = receipts.remove(&part).unwrap_or_else(|| missing_result(id));

        if !part.is_remote_part() || !matches!(receipt.outcome, Outcome::Refused(_)) {
            return Ok(receipt);
        }
        Ok(self.find_order_elsewhere(id, part).await.unwrap_or(receipt))
    }

    /// Bars an id of a client whose orders only the site of `part` takes (T4). The other sites would deny the
    /// cancellation, as they deny the payment.
    pub(super) async fn bar_at_bound_site(
        &self,
        id: TransferId,
        part: AccountId,
        deadline: Duration,
    ) -> Result<Receipt, ClientError> {
        let receipt = self.bar_at_site(id, part, deadline).await?;
        if receipt.refusal().is_none() {
            return Ok(receipt);
        }

        // Another client may have sent the id to another site.
        let payer = Payer::Account(part.whole());
        let findings = self.search_id(id, payer, OTHER_SITES_WITHIN).await?;
        let is_pending =
            findings.found.iter().any(|found| payer.includes(found.from) && found.verdict == Verdict::Pending);
        Ok(match findings.approval_of(payer) {
            Some(approval) => approval,
            None if is_pending => {
                Outcome::Unknown(Unknown { id, why: Why::Deadline { within: deadline, last: None } }).into()
            }
            None => receipt,
        })
    }

    /// Finds the approval of a payment with a reference that another part has made in place of `remote_part` (S10).
    async fn find_order_elsewhere(&self, id: TransferId, remote_part: AccountId) -> Option<Receipt> {
        let account = Payer::Account(remote_part.whole());
        let mut findings = self.search_id(id, account, OTHER_SITES_WITHIN).await.ok()?;
        findings.found.retain(|found| Payer::Part(remote_part).is_replaced_in(found));
        findings.approval_of(account)
    }
}

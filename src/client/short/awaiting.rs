//! Holds a refund back until its deciding site knows the sale (Q3).
//!
//! The search may find a sale in the log of another site. The deciding site would refuse the refund for good with
//! `unknown_payment`, which tells the caller that there is nothing to refund.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::sale::Sale;
use crate::client::{Client, ClientError, Delivery, OrderError, Payer, ReadLevel, millis};
use crate::ledger::home::PATIENCE_MS;
use crate::types::{Height, NodeId};
use crate::wire::client::{CallBody, ReferOptions};
use crate::wire::reach::Awaited;

impl Client {
    /// Waits until `site` knows a sale that another site has approved, and asks it to settle meanwhile.
    ///
    /// The wait takes three quarters of the remaining time at most. A till's wait ends with its budget (A10), and that of
    /// any other locally approved refund after [`PATIENCE_MS`].
    ///
    /// # Errors
    /// [`OrderError::NotAllHeard`] if no block brings the sale in time. A site that approves locally waits only briefly,
    /// and not at all while it is offline.
    pub(super) async fn await_sale(
        &self,
        sale: &Sale,
        site: NodeId,
        is_alone: bool,
        delivery: Delivery,
    ) -> Result<(), OrderError> {
        // The refund itself needs the rest of the time.
        let within = delivery.left() * 3 / 4;
        let until = match self.attempt.budget_at(site) {
            Some(budget) => budget.end().min(Instant::now() + within),
            None if is_alone => Instant::now() + within.min(Duration::from_millis(PATIENCE_MS)),
            None => Instant::now() + within,
        };
        let mut delays = self.delays();

        while !self.knows_sale(site, sale, delivery.left() / 2).await? {
            let is_offline = self.is_offline(site).await;
            let left = until.saturating_duration_since(Instant::now());
            if left.is_zero() || is_offline && is_alone {
                let missing = if is_offline && !is_alone { site } else { sale.site() };
                return Err(OrderError::NotAllHeard([self.directory.serving_node(missing)].into()));
            }

            // A fresh read starts a settlement. If the client may not read the payee, the seller starts one soon.
            if !is_offline {
                let account = sale.payee.whole();
                let within_ms = millis(left);
                let read = CallBody::WholeBalance { account, read: ReadLevel::Fresh, seen: Height(0), within_ms };
                drop(self.try_once(site, delivery.until, read).await);

                // The answers of a limited site lose the sales of other sites (T4), so it judges the refund by itself.
                if !self.directory.believes(site) || self.knows_sale(site, sale, delivery.left() / 2).await? {
                    break;
                }
            }
            sleep(delays.next().unwrap_or_default().min(until.saturating_duration_since(Instant::now()))).await;
        }
        Ok(())
    }

    /// Returns true if a site has a sale in its chain, or cannot tell this client. It then judges the refund by itself.
    async fn knows_sale(&self, site: NodeId, sale: &Sale, within: Duration) -> Result<bool, ClientError> {
        let payer = sale.payers[0];
        let is_known = match sale.reference.as_deref() {
            Some(reference) => {
                let findings =
                    self.search_reference(Some(site), reference, &ReferOptions::of_payers([payer]), within).await;
                findings.map(|findings| findings.found.iter().any(|entry| entry.id == sale.id))
            }
            None => {
                let findings = self.search_id_at(Some(site), sale.id, Payer::Part(payer), within).await;
                findings.map(|findings| findings.approval_of(payer.whole().into()).is_some())
            }
        };
        if matches!(is_known, Err(ClientError::Failed(_))) { Ok(true) } else { is_known }
    }

    async fn is_offline(&self, site: NodeId) -> bool {
        if let Some(budget) = self.attempt.budget_at(site) {
            return !budget.allows(Awaited::Block);
        }
        self.survey_of([site].into_iter()).await.is_outvoted(site, self.directory.homes().len())
    }
}

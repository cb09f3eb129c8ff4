//! Finds the refunds that need a settlement, because their payments may be in the log of another site (R15, A4).

use std::time::Duration;

use super::preparing::{AwaitedSettlement, SETTLED_WITHIN};
use super::{Service, WITHIN_MAX, stopped};
use crate::actors::message::Recall;
use crate::ledger::home::PATIENCE_MS;
use crate::ledger::{Deadline, Described, Found, Leg, Verdict};
use crate::wire::client::Failure;

impl Service {
    /// Returns the settlement to wait for, if neither the index nor this node has the payment of a refund.
    pub(super) async fn settlement_for_refunds(&self, legs: &[Leg]) -> Result<Option<AwaitedSettlement>, Failure> {
        let Some(until) = self.first_deadline_of_unknown(legs).await? else { return Ok(None) };
        let left = Duration::from_millis(until.0.saturating_sub(self.ports.steady.now().0));
        if legs.iter().any(|leg| leg.manner.is_alone) {
            // The Ledger refuses for good, by what it knows (A2).
            let within = Duration::from_millis(PATIENCE_MS).min(left / 2);
            return Ok((!self.is_cut_off().await?).then_some(AwaitedSettlement { within, optional_from: Deadline(0) }));
        }
        let within = match until {
            Deadline::NEVER => SETTLED_WITHIN,
            _ => left.min(WITHIN_MAX) + Duration::from_millis(1),
        };
        // The Ledger refuses for good because of the deadline (R10).
        Ok(Some(AwaitedSettlement { within, optional_from: until }))
    }

    /// Returns the first deadline of the refunds whose payments this node does not know, or `None` if there are none.
    async fn first_deadline_of_unknown(&self, legs: &[Leg]) -> Result<Option<Deadline>, Failure> {
        // A refund to several payers also names those that paid nothing. The entries of a payment share a block (L16).
        let is_missing = |leg: &&Leg| {
            leg.payment.details.refund_of.is_some() && leg.parts().all(|refund| refund.past.paid.is_none())
        };
        let missing: Vec<_> = legs.iter().filter(is_missing).collect();
        if missing.is_empty() {
            return Ok(None);
        }
        let own_payment = |Described { request, details, .. }: &Described| {
            Some((details.refund_of?, request.to.whole().at(self.node).unwrap_or(request.to)))
        };
        let ids = missing.iter().flat_map(|leg| leg.parts()).filter_map(own_payment).collect();
        let (_, found) = self.ports.recall.send(Recall(ids)).await.map_err(|_| stopped())?;
        let mut found = found.into_iter();
        let is_unknown = |leg: &&Leg| {
            let is_paid =
                |found: &Found| matches!(found.verdict, Verdict::Approved(_)) && found.to == leg.payment.request.from;
            found.by_ref().take(leg.parts().count()).flatten().filter(is_paid).count() == 0
        };
        Ok(missing.into_iter().filter(is_unknown).map(|leg| leg.payment.until).min())
    }

    /// Returns true if this node and the peers that it has a link with are no majority.
    pub(super) async fn is_cut_off(&self) -> Result<bool, Failure> {
        let status = self.status().await?;
        Ok(!status.are_a_majority(status.peers_up.iter().chain([&status.node])))
    }
}

//! Starts a settlement for refunds whose payments may be in the log of another site (R15, A4).

use std::time::Duration;

use super::orders::SETTLED_WITHIN;
use super::up_to::GATHER_WITHIN;
use super::{Service, WITHIN_MAX, stopped};
use crate::actors::message::Recall;
use crate::ledger::{Deadline, Described, Found, Verdict};
use crate::types::{Height, PAYERS_MAX};
use crate::wire::client::Failure;

impl Service {
    /// Starts a settlement if neither the index nor this node has the payment of a refund. Returns the height after it,
    /// or `None` if the Ledger can decide without one.
    pub(super) async fn settle_for_refunds(
        &self,
        payments: &[Described],
        is_alone: bool,
    ) -> Result<Option<Height>, Failure> {
        let Some(until) = self.first_deadline_of_unknown(payments).await? else { return Ok(None) };
        if is_alone && self.is_cut_off().await {
            return Ok(None);
        }
        let left = Duration::from_millis(until.0.saturating_sub(self.ports.steady.now().0));
        let within = match until {
            _ if is_alone => GATHER_WITHIN.min(left / 2),
            Deadline::NEVER => SETTLED_WITHIN,
            _ => left.min(WITHIN_MAX) + Duration::from_millis(1),
        };
        match self.collect(within).await {
            Ok(collected) => Ok(Some(collected.height)),
            // The Ledger refuses for good, by what it knows (A2) or because of the deadline (R10).
            Err(_) if is_alone || until <= self.ports.steady.now() => Ok(None),
            Err(failure) => Err(failure),
        }
    }

    /// Returns the first deadline of the refunds whose payments this node does not know, or `None` if there are none.
    async fn first_deadline_of_unknown(&self, payments: &[Described]) -> Result<Option<Deadline>, Failure> {
        // A refund to several payers also names those that paid nothing. The parts of a payment share a block (L16).
        let has_part =
            |id| payments.iter().take(PAYERS_MAX).any(|part| part.request.id == id && part.past.paid.is_some());
        let missing = payments.iter().filter(|refund| refund.past.paid.is_none() && !has_part(refund.request.id));
        let missing: Vec<_> = missing.filter_map(|refund| Some((refund, refund.details.refund_of?))).collect();
        if missing.is_empty() {
            return Ok(None);
        }
        let own_part = |refund: &Described| refund.request.to.purse().at(self.node).unwrap_or(refund.request.to);
        let ids = missing.iter().map(|(refund, payment)| (*payment, own_part(refund))).collect();
        let (_, found) = self.ports.recall.send(Recall(ids)).await.map_err(|_| stopped())?;
        let is_paid_here = |index: usize, refund: &Described| {
            let is_paid =
                |found: &Found| matches!(found.verdict, Verdict::Approved(_)) && found.to == refund.request.from;
            found.get(index).and_then(Option::as_ref).is_some_and(is_paid)
        };
        let unknown = missing.iter().enumerate().filter(|(index, (refund, _))| !is_paid_here(*index, refund));
        Ok(unknown.map(|(_, (refund, _))| refund.until).min())
    }
}

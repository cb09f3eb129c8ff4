//! Orders: payments that have a reference and name a site. `deciding.rs` has the rule for the site that makes them.

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::iter;
use tokio::time::Instant;

use super::deciding::{Route, SiteRequestKind};
use super::payments::interrupted;
use super::{Client, ClientError, Outcome, Payment, Receipt, moment_after};
use crate::ledger::{Reason, Wait};
use crate::types::AccountId;

/// Number of orders of a batch for which the sites are asked further questions at once.
const INQUIRIES_MAX: usize = 16;

impl Client {
    /// Makes payments of which some are orders. The sites are surveyed once for all of them.
    pub(super) async fn pay_at_deciding_sites(
        &self,
        payments: &[Payment],
        wait: Wait,
        deadline: Duration,
    ) -> Vec<Result<Receipt, ClientError>> {
        let (until, patience) = (moment_after(Instant::now(), deadline), self.patience(deadline));
        let left = || until.saturating_duration_since(Instant::now());
        let order =
            |payment: &Payment| payment.is_order_at_site().then(|| self.site_request(SiteRequestKind::Order, payment));
        let orders: Vec<_> = payments.iter().map(order).collect();
        let survey = &self.survey_for(&orders.iter().flatten().copied().collect::<Vec<_>>(), patience).await;
        let orders = &orders;
        // Thousands of orders may need further questions. Those that come late do without.
        let patience_until = |end: Instant| patience.min(end.saturating_duration_since(Instant::now()));
        let routed_by = Instant::now() + patience.max(left() / 2);
        let route = |index: usize| async move {
            match orders[index] {
                Some(order) => self.route(order, survey, patience_until(routed_by)).await,
                None => Route::To(payments[index].from),
            }
        };
        let routes: Vec<_> = iter(0..payments.len()).map(route).buffered(INQUIRIES_MAX).collect().await;
        let mut routed = Vec::new();
        for (payment, route) in payments.iter().zip(&routes) {
            if let Route::To(part) = route {
                routed.push(Payment { from: *part, ..payment.clone() });
            }
        }
        let mut results = self.payments(&routed, wait, (left(), true)).await.into_iter();
        let concluded_by = Instant::now() + patience;
        let conclude = move |(index, route): (usize, Route)| {
            let payment = &payments[index];
            let (part, result) = match route {
                Route::To(part) => (Some(part), results.next().unwrap_or_else(|| Ok(interrupted(payment.id)))),
                Route::Ended(result) => (None, *result),
            };
            async move {
                let (Some(order), Some(part)) = (orders[index], part) else { return result };
                let result = self.or_as_named(payment, (part, result), wait, left()).await;
                self.conclude(order, survey, (part, result), patience_until(concluded_by)).await
            }
        };
        iter(routes.into_iter().enumerate()).map(conclude).buffered(INQUIRIES_MAX).collect().await
    }

    /// Adds the payer to the result of an order. If the account in the name of its share does not exist, sends the
    /// order as it is: that name is then an ordinary account of its node (S1).
    async fn or_as_named(
        &self,
        order: &Payment,
        (part, result): (AccountId, Result<Receipt, ClientError>),
        wait: Wait,
        deadline: Duration,
    ) -> Result<Receipt, ClientError> {
        let mut receipt = result?;
        receipt.payer.get_or_insert(part);
        if let Outcome::Refused(Reason::UnknownAccount { account, .. }) = receipt.outcome
            && account == order.from.purse()
            && part != order.from
        {
            let as_named = self.payments(std::slice::from_ref(order), wait, (deadline, true)).await.pop();
            return as_named.filter(|result| !matches!(result, Err(ClientError::NoNode(_)))).unwrap_or(Ok(receipt));
        }
        Ok(receipt)
    }
}

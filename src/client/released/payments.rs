//! The calls that [`Client::send`] has replaced. Each builds the legs of an order, and has no rules of its own.

use std::time::Duration;

use super::BalancingPayment;
use crate::client::paying::checked_leg::{CheckedLeg, SiteChoice};
use crate::client::paying::delivery::Delivery;
use crate::client::paying::forgotten::IdResolver;
use crate::client::paying::leg::LegKind;
use crate::client::paying::payments::interrupted;
use crate::client::{Client, ClientError, NodeError, OrderError, Outcome, Payment, Receipt, Transfer};
use crate::ledger::{Request, Wait};
use crate::types::TransferId;

#[doc(hidden)]
impl Client {
    /// Like [`Client::transfers`], for one transfer.
    #[deprecated(since = "0.9.0", note = "use `Client::send` with `Order::pay`")]
    pub async fn transfer(&self, request: Request, deadline: Duration) -> Result<Outcome, ClientError> {
        let Request { id, from, to, amount, wait } = request;
        let mut outcomes = self.transfers(&[Transfer(id, from, to, amount)], wait, deadline).await;
        outcomes.pop().unwrap_or_else(|| Ok(interrupted(id).outcome))
    }

    /// Makes transfers without details. Their homes may still decide them after the deadline.
    #[deprecated(since = "0.9.0", note = "use `Client::send` with `Order::batch`")]
    pub async fn transfers(
        &self,
        transfers: &[Transfer],
        wait: Wait,
        deadline: Duration,
    ) -> Vec<Result<Outcome, ClientError>> {
        self.submit_transfers(transfers, wait, deadline).await
    }

    /// Sends one leg.
    #[deprecated(since = "0.9.0", note = "use `Client::send` with `Order::pay`")]
    pub async fn pay(&self, payment: &Payment, wait: Wait, deadline: Duration) -> Result<Receipt, ClientError> {
        self.send_leg(&leg_of(payment), Delivery::new(wait, deadline)).await
    }

    /// Sends a batch.
    #[deprecated(since = "0.9.0", note = "use `Client::send` with `Order::batch`")]
    pub async fn pay_all(
        &self,
        payments: &[Payment],
        wait: Wait,
        deadline: Duration,
    ) -> Vec<Result<Receipt, ClientError>> {
        let delivery = Delivery::new(wait, deadline);
        self.for_order(delivery.until, IdResolver::CallerByAction).send_legs(&legs_of(payments), delivery).await
    }

    /// Sends a group to the site that it names, also if it has a reference.
    #[deprecated(since = "0.9.0", note = "use `Client::send` with `Order::group`")]
    pub async fn pay_together(
        &self,
        payments: &[Payment],
        wait: Wait,
        deadline: Duration,
    ) -> Result<Vec<Result<Receipt, ClientError>>, ClientError> {
        let legs = legs_of(payments);
        if let Err(OrderError::Homes(_, other)) = self.check_group(&legs, deadline).await {
            let why = "payments that are made together must come from accounts with the same home".to_owned();
            return Err(ClientError::of(NodeError::Garbled { node: other.home(), why }.into()));
        }
        let delivery = Delivery { together: true, ..Delivery::new(wait, deadline) };
        Ok(self.for_order(delivery.until, IdResolver::CallerByAction).deliver(&legs, delivery).await)
    }

    /// Sends one leg up to a price.
    #[deprecated(since = "0.9.0", note = "use `Client::send` with `Order::pay(..).up_to()`")]
    pub async fn pay_up_to(&self, payment: &Payment, wait: Wait, deadline: Duration) -> Result<Receipt, ClientError> {
        self.pay_balancing(&BalancingPayment::from(payment.clone()).up_to(), wait, deadline).await
    }

    /// Sends one leg that the site of its payer decides alone.
    #[deprecated(since = "0.9.0", note = "use `Client::send` with `Order::pay(..).at(site).alone()`")]
    pub async fn pay_alone(&self, payment: &Payment, wait: Wait, deadline: Duration) -> Result<Receipt, ClientError> {
        self.pay_balancing(&BalancingPayment::from(payment.clone()).alone(), wait, deadline).await
    }

    /// Sends one leg up to a price, which the site of its payer decides alone.
    #[deprecated(since = "0.9.0", note = "use `Client::send` with `Order::pay(..).up_to().at(site).alone()`")]
    pub async fn pay_up_to_alone(
        &self,
        payment: &Payment,
        wait: Wait,
        deadline: Duration,
    ) -> Result<Receipt, ClientError> {
        self.pay_balancing(&BalancingPayment::from(payment.clone()).up_to().alone(), wait, deadline).await
    }

    /// Sends one leg with any options. A payment of 0 with a reference records that reference.
    #[deprecated(since = "0.9.0", note = "use `Client::send` with an `Order`")]
    pub async fn pay_balancing(
        &self,
        BalancingPayment(leg): &BalancingPayment,
        wait: Wait,
        deadline: Duration,
    ) -> Result<Receipt, ClientError> {
        let is_record = leg.for_call().has_form_of_record() && !leg.manner.is_alone;
        let leg = CheckedLeg { kind: if is_record { LegKind::Record } else { leg.kind }, ..leg.clone() };
        self.send_leg(&leg, Delivery::new(wait, deadline)).await
    }

    /// Sends the charge or the release of a hold.
    #[deprecated(since = "0.9.0", note = "use `Client::send` with `Order::charge` or `Order::release`")]
    pub async fn charge(&self, payment: &Payment, wait: Wait, deadline: Duration) -> Result<Receipt, ClientError> {
        self.send_leg(&payment.clone().into(), Delivery::new(wait, deadline)).await
    }

    /// Sends a hold.
    #[deprecated(since = "0.9.0", note = "use `Client::send` with `Order::hold`")]
    pub async fn hold(&self, hold: &Payment, wait: Wait, deadline: Duration) -> Result<Receipt, ClientError> {
        self.send_leg(&hold.clone().into(), Delivery::new(wait, deadline)).await
    }

    /// Sends a hold that replaces the hold `old`. Without an end time, it gets the end time and the note of that one.
    #[deprecated(since = "0.9.0", note = "use `Client::send` with `Order::hold(..).instead_of(old)`")]
    pub async fn hold_instead(
        &self,
        old: TransferId,
        hold: &Payment,
        wait: Wait,
        deadline: Duration,
    ) -> Result<Receipt, ClientError> {
        let mut leg = CheckedLeg::from(hold.clone());
        let delivery = Delivery::new(wait, deadline);
        if !hold.details.begins_hold() {
            leg.payment.details = self.details_instead_of(old, &leg, delivery.left()).await?;
        }
        self.send_leg(&CheckedLeg { kind: LegKind::ReplaceHold(old), ..leg }, delivery).await
    }
}

impl Client {
    async fn send_leg(&self, leg: &CheckedLeg, delivery: Delivery) -> Result<Receipt, ClientError> {
        let client = self.for_order(delivery.until, IdResolver::CallerByAction);
        let result = client.send_legs(std::slice::from_ref(leg), delivery).await.pop();
        result.unwrap_or_else(|| Ok(interrupted(leg.id())))
    }
}

/// Returns the leg of a payment. Only [`Client::hold`] and [`Client::charge`] look for the site of a hold.
fn leg_of(payment: &Payment) -> CheckedLeg {
    let site_choice = if payment.details.is_invoice() { SiteChoice::Open } else { SiteChoice::Pinned };
    CheckedLeg { site_choice, ..payment.clone().into() }
}

fn legs_of(payments: &[Payment]) -> Vec<CheckedLeg> {
    payments.iter().map(leg_of).collect()
}

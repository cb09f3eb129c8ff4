//! Sends balancing payments, whose amounts the home chooses, and payments that a site decides alone.

use std::slice::{from_mut, from_ref};
use std::time::Duration;

use tokio::time::Instant;

use super::cancelling::has_expired;
use super::deciding::SiteRequestKind;
use super::error::{Unknown, Why};
use super::payments::interrupted;
use super::{BalancingPayment, Client, ClientError, Findings, Outcome, Payment, Receipt, Transfer, moment_after};
use crate::ledger::home::sum;
use crate::ledger::split::refund_part_id;
use crate::ledger::{Action, Found, PaymentPart, Verdict, Wait};
use crate::types::{AccountId, Amount, TransferId};

impl Client {
    /// Pays as much as the payer has, up to the amount of `payment`, its *price*. [`Receipt::paid`] is the amount of an
    /// approved payment, and [`Receipt::rest`] what is left of the price. An account without money is refused.
    ///
    /// Held money does not count. Money at other sites counts if it arrives within 1.5 seconds. A repetition with the
    /// same id or reference returns the first payment and its amount, even if the payer has more money by then.
    /// Otherwise like [`Client::pay`].
    ///
    /// # Errors
    /// As [`Client::transfer`]. [`ClientError::Failed`] if the payment has other details than a reference and a note,
    /// and [`ClientError::WrongPlace`] if the home runs 0.3.0 or older.
    pub async fn pay_up_to(&self, payment: &Payment, wait: Wait, deadline: Duration) -> Result<Receipt, ClientError> {
        self.pay_balancing(&BalancingPayment::from(payment.clone()).up_to(), wait, deadline).await
    }

    /// Has the site of the payer decide a payment, whatever its reference: the site of a share ([`AccountId::at`]), or
    /// else the account's own node. Send every retry to the same site.
    ///
    /// If the site has too little, it asks the others for 1.5 seconds at most, and not at all if it knows that it is cut
    /// off. Then it refuses for good, with [`Cause::CutOff`]. Sites that are cut off from each other may both pay a
    /// reference. Otherwise like [`Client::pay`].
    ///
    /// The payee of a top-up or a refund can be the customer's share at the same site. She can spend the money there at
    /// once. A site that is cut off refunds the payments that it has approved, and those in its chain.
    ///
    /// [`AccountId::at`]: crate::types::AccountId::at
    /// [`Cause::CutOff`]: crate::ledger::Cause::CutOff
    ///
    /// # Errors
    /// As [`Client::transfer`]. [`ClientError::Failed`] if the payment is a hold or comes out of one, and
    /// [`ClientError::WrongPlace`] if the site runs 0.4.0 or older.
    pub async fn pay_alone(&self, payment: &Payment, wait: Wait, deadline: Duration) -> Result<Receipt, ClientError> {
        self.pay_balancing(&BalancingPayment::from(payment.clone()).alone(), wait, deadline).await
    }

    /// Like [`Client::pay_up_to`], decided by the site of the payer as in [`Client::pay_alone`].
    ///
    /// # Errors
    /// As [`Client::pay_alone`], and [`ClientError::Failed`] for a refund.
    pub async fn pay_up_to_alone(
        &self,
        payment: &Payment,
        wait: Wait,
        deadline: Duration,
    ) -> Result<Receipt, ClientError> {
        self.pay_balancing(&BalancingPayment::from(payment.clone()).up_to().alone(), wait, deadline).await
    }

    /// Makes a payment whose amounts the payer's home chooses.
    ///
    /// [`Receipt::paid`] is the sum if that may be less than the amount, and [`Receipt::parts`] has the amount of each
    /// of several payers. A retry with the same id or reference returns the same, whatever the accounts have by then.
    /// [`Receipt::out_of_reach`] is the money at sites that did not answer. Otherwise like [`Client::pay_up_to`].
    ///
    /// # Errors
    /// As [`Client::transfer`]. [`ClientError::WrongPlace`] if the home runs 0.4.0 or older.
    pub async fn pay_balancing(
        &self,
        order: &BalancingPayment,
        wait: Wait,
        deadline: Duration,
    ) -> Result<Receipt, ClientError> {
        if !order.is_order_at_site() {
            return self.pay_at_named_site(order, wait, deadline).await.map(|receipt| with_amounts(order, receipt));
        }
        let kind = if order.is_simple() && !order.may_pay_less() {
            SiteRequestKind::Order
        } else {
            SiteRequestKind::OrderUpTo
        };
        let request = |Transfer(_, from, ..)| self.site_request(kind, &Payment { from, ..order.payment.clone() });
        let requests: Vec<_> = order.transfers().map(request).collect();
        let pay = |part: AccountId, left| async move {
            let at_site = order.clone().at(part.home()).unwrap_or_else(|_| order.clone());
            let receipt = self.pay_at_named_site(&at_site, wait, left).await?;
            Ok(Receipt { payer: receipt.payer.or(Some(at_site.payment.from)), ..receipt })
        };
        let receipt = self.decide_as_one(&requests, deadline, pay).await?;
        Ok(with_amounts(order, self.complete_parts(order, receipt, deadline).await?))
    }

    /// Sends a payment, a hold or a charge as a user has asked for it.
    #[cfg(feature = "cli")]
    pub(crate) async fn send_as(
        &self,
        order: &BalancingPayment,
        wait: Wait,
        deadline: Duration,
    ) -> Result<Receipt, ClientError> {
        match order.is_ordinary() {
            true => self.send(&order.payment, wait, deadline).await,
            false => self.pay_balancing(order, wait, deadline).await,
        }
    }

    /// Like [`Client::pay_balancing`], without a deadline for the home. The outcome is [`Why::Expired`] if the home has
    /// forgotten the id, unless the caller knows that the payment `is_made`.
    #[cfg(feature = "cli")]
    pub(crate) async fn pay_balancing_without_deadline(
        &self,
        order: &BalancingPayment,
        is_made: bool,
        within: Duration,
    ) -> Result<Receipt, ClientError> {
        let mut receipt = self.ask_home(order, (within, false)).await?;
        if is_made && has_expired(&receipt) {
            receipt = self.find_in_chain(order, order.id(), within).await?;
        }
        Ok(with_amounts(order, receipt))
    }

    /// Has the home of the debit accounts decide, and waits as asked.
    async fn pay_at_named_site(
        &self,
        order: &BalancingPayment,
        wait: Wait,
        deadline: Duration,
    ) -> Result<Receipt, ClientError> {
        let until = moment_after(Instant::now(), deadline);
        let left = || until.saturating_duration_since(Instant::now());
        let mut receipt = self.ask_home(order, (deadline, true)).await?;
        if (order.may_pay_less() || !order.is_simple()) && has_expired(&receipt) {
            receipt = Receipt { payer: receipt.payer, ..self.find_in_chain(order, order.id(), left()).await? };
        }
        let amount = receipt.paid.unwrap_or(order.payment.amount);
        if let Outcome::Approved(approval) = &mut receipt.outcome
            && wait == Wait::Settled
            && approval.height.is_none()
        {
            // A retry at the same site waits for the block. For one payer, it is an ordinary payment of the paid amount.
            let mut repeated = match order.is_simple() && amount > Amount::ZERO {
                true => self.payments(&[Payment { amount, ..order.payment.clone() }], wait, (left(), true)).await,
                false => self.orders(&[order], wait, (left(), true)).await,
            };
            if let Some(Ok(Receipt { outcome: Outcome::Approved(settled), .. })) = repeated.pop() {
                *approval = settled;
            }
        }
        Ok(receipt)
    }

    /// Returns the answer of the home, with what the client can find out about an earlier payment.
    async fn ask_home(&self, order: &BalancingPayment, time_limit: (Duration, bool)) -> Result<Receipt, ClientError> {
        let mut result =
            self.orders(&[order], Wait::Local, time_limit).await.pop().unwrap_or_else(|| Ok(interrupted(order.id())));
        match (order.others.is_empty(), order.may_pay_less()) {
            (true, true) => self.describe_earlier_up_to(&order.payment, &mut result).await,
            (true, false) => self.describe_earlier(from_ref(&order.payment), from_mut(&mut result)).await,
            (false, _) => self.describe_earlier_parts(&order.payment, &mut result).await,
        }
        self.complete_parts(order, result?, time_limit.0).await
    }

    /// Looks up the parts of an approved payment with several payers, if its receipt lacks some.
    async fn complete_parts(
        &self,
        order: &BalancingPayment,
        receipt: Receipt,
        within: Duration,
    ) -> Result<Receipt, ClientError> {
        let is_short = order.is_refund() && sum(receipt.parts.iter().map(|part| part.amount)) < order.payment.amount;
        let Some(id) = receipt.id.filter(|_| !order.others.is_empty() && (receipt.parts.is_empty() || is_short)) else {
            return Ok(receipt);
        };
        let found = self.find_in_chain(order, id, within).await?;
        Ok(if found.is_approved() { Receipt { paid: found.paid, parts: found.parts, ..receipt } } else { found })
    }

    /// Searches the chain for a balancing payment, whose id its home has forgotten.
    ///
    /// The outcome is never [`Why::Expired`]. Callers would search again, for a payment of the whole price, and take
    /// the payment of a part for a conflict.
    async fn find_in_chain(
        &self,
        order: &BalancingPayment,
        id: TransferId,
        within: Duration,
    ) -> Result<Receipt, ClientError> {
        let Payment { from, amount, .. } = order.payment;
        let unknown = |last| Receipt::from(Outcome::Unknown(Unknown { id, why: Why::Deadline { within, last } }));
        let ids_from_ms = self.ids_from_ms(from.home()).await;
        let mut entries = Vec::new();
        // The entries of a refund have one payer, and an id each.
        for index in 0..if order.is_refund() { order.transfers().count() } else { 1 } {
            let findings = match self.find_forgotten(refund_part_id(id, index), from, within).await {
                Ok(findings) => findings,
                Err(error) => return Ok(unknown(error.node_error())),
            };
            let found = approved_entries(order, &findings);
            if found.is_empty() && !self.is_absent(&findings, from) {
                return Ok(unknown(findings.not_heard.into_values().next()));
            }
            let is_over = found.is_empty();
            entries.extend(found);
            if is_over || sum(entries.iter().map(|found| found.amount)) >= amount {
                break;
            }
        }
        let Some(&Verdict::Approved(approval)) = entries.first().map(|found| &found.verdict) else {
            return Ok(Receipt { ids_from_ms, ..self.never_executed() });
        };
        let is_asked = |found: &Found| {
            matches!(found.action(), Action::Transfer { .. })
                && order.transfers().any(|Transfer(_, _, to, _)| to == found.to)
        };
        let paid = sum(entries.iter().map(|found| found.amount));
        if !entries.iter().all(is_asked) || paid > amount || paid < amount && !order.may_pay_less() {
            return Err(ClientError::Conflict(id));
        }
        let parts = entries.iter().map(|found| PaymentPart::new(found.from, found.to, found.amount));
        let parts = parts.filter(|_| !order.others.is_empty()).collect();
        let refunded = entries.iter().filter_map(|found| found.refunded).reduce(|one, other| sum([one, other]));
        Ok(Receipt { paid: Some(paid), parts, refunded, ..Receipt::from(Outcome::Approved(approval)).for_request(id) })
    }
}

/// Returns the approvals of an id for the debit accounts of a payment, in their order. Another site than the named one
/// may have paid a reference.
fn approved_entries(order: &BalancingPayment, findings: &Findings) -> Vec<Found> {
    let mut payers: Vec<_> = order.transfers().map(|Transfer(_, from, ..)| from).collect();
    payers.dedup();
    let is_order = order.payment.details.is_invoice();
    let approval_of = |payer: AccountId| {
        let approved = findings.found.iter().filter(|found| matches!(found.verdict, Verdict::Approved(_)));
        let own = approved.filter(|found| found.from == payer || is_order && found.from.purse() == payer.purse());
        own.min_by_key(|found| found.from != payer).cloned()
    };
    payers.into_iter().filter_map(approval_of).collect()
}

/// Adds the paid sum to an approval if it may be less than the amount, and the rest of a fixed price.
fn with_amounts(order: &BalancingPayment, receipt: Receipt) -> Receipt {
    let amount = order.payment.amount;
    let paid = (receipt.is_approved() && order.may_pay_less()).then(|| receipt.paid.unwrap_or(amount));
    let rest = paid.filter(|_| order.price.is_fixed()).and_then(|paid| amount.checked_sub(paid));
    Receipt { paid, rest, ..receipt }
}

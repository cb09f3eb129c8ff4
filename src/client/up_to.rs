//! Payments of as much as the payer has, up to a price, and payments that a site decides alone.

use std::slice::{from_mut, from_ref};
use std::time::Duration;

use tokio::time::Instant;

use super::cancelling::has_expired;
use super::deciding::SiteRequestKind;
use super::error::{Unknown, Why};
use super::payments::interrupted;
use super::transfers::{DescribedTransfer, UpToPrice};
use super::{Client, ClientError, Outcome, Payment, Receipt, Transfer, moment_after};
use crate::ledger::{Action, Manner, Verdict, Wait};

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
        self.pay_briefly(payment, Manner::UP_TO, wait, deadline).await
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
        self.pay_briefly(payment, Manner { pays_part: false, is_alone: true }, wait, deadline).await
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
        self.pay_briefly(payment, Manner { pays_part: true, is_alone: true }, wait, deadline).await
    }

    /// Sends a payment, a hold or a charge in the manner that a user has chosen.
    #[cfg(feature = "cli")]
    pub(crate) async fn send_as(
        &self,
        (payment, manner): (&Payment, Manner),
        wait: Wait,
        deadline: Duration,
    ) -> Result<Receipt, ClientError> {
        match manner == Manner::default() {
            true => self.send(payment, wait, deadline).await,
            false => self.pay_briefly(payment, manner, wait, deadline).await,
        }
    }

    /// Makes a payment whose site waits only briefly for money.
    async fn pay_briefly(
        &self,
        payment: &Payment,
        manner: Manner,
        wait: Wait,
        deadline: Duration,
    ) -> Result<Receipt, ClientError> {
        let pay = |part, left| async move {
            self.pay_briefly_at(&Payment { from: part, ..payment.clone() }, manner, wait, left).await
        };
        let receipt = match payment.is_order_at_site() && !manner.is_alone {
            true => {
                let order = self.site_request(SiteRequestKind::OrderUpTo, payment);
                let pay_order = |part, left| async move {
                    pay(part, left).await.map(|receipt| Receipt { payer: receipt.payer.or(Some(part)), ..receipt })
                };
                self.decide_at_one_site(order, deadline, pay_order).await?
            }
            false => pay(payment.from, deadline).await?,
        };
        Ok(Receipt { rest: receipt.paid.and_then(|paid| payment.amount.checked_sub(paid)), ..receipt })
    }

    /// Sends such a payment to the home of its debit account.
    async fn pay_briefly_at(
        &self,
        payment: &Payment,
        manner: Manner,
        wait: Wait,
        deadline: Duration,
    ) -> Result<Receipt, ClientError> {
        let until = moment_after(Instant::now(), deadline);
        let left = || until.saturating_duration_since(Instant::now());
        let Payment { id, from, to, amount: price, .. } = *payment;
        let order = UpToPrice(DescribedTransfer(Transfer(id, from, to, price), &payment.details), manner);
        let mut result =
            self.orders(&[order], Wait::Local, (left(), true)).await.pop().unwrap_or_else(|| Ok(interrupted(id)));
        match manner.pays_part {
            true => self.describe_earlier_up_to(payment, &mut result).await,
            false => self.describe_earlier(from_ref(payment), from_mut(&mut result)).await,
        }
        let mut receipt = result?;
        if manner.pays_part && has_expired(&receipt) {
            receipt = Receipt { payer: receipt.payer, ..self.resolve_up_to(payment, left()).await? };
        }
        let Outcome::Approved(approval) = &mut receipt.outcome else { return Ok(receipt) };
        let paid = receipt.paid.unwrap_or(price);
        if wait == Wait::Settled && approval.height.is_none() {
            // With its amount, the payment is an ordinary one, whose repetition waits for the block. It must go to the
            // same site.
            let repeated =
                self.payments(&[Payment { amount: paid, ..payment.clone() }], wait, (left(), true)).await.pop();
            if let Some(Ok(Receipt { outcome: Outcome::Approved(settled), .. })) = repeated {
                *approval = settled;
            }
        }
        Ok(Receipt { paid: manner.pays_part.then_some(paid), ..receipt })
    }

    /// Searches the chain for a payment up to a price, whose id its home has forgotten.
    ///
    /// The outcome is never [`Why::Expired`]. Callers would search again, for a payment of the whole price, and take
    /// the payment of a part for a conflict.
    async fn resolve_up_to(&self, payment: &Payment, within: Duration) -> Result<Receipt, ClientError> {
        let Payment { id, from, to: payee, amount: price, .. } = *payment;
        let unknown = |last| Receipt::from(Outcome::Unknown(Unknown { id, why: Why::Deadline { within, last } }));
        let ids_from_ms = self.ids_from_ms(from.home()).await;
        let findings = match self.find_forgotten(id, from, within).await {
            Ok(findings) => findings,
            Err(error) => return Ok(unknown(error.node_error())),
        };
        if let Some(found) = findings.of(from)
            && let Verdict::Approved(approval) = found.verdict
        {
            let receipt = Receipt::from(Outcome::Approved(approval)).for_request(id);
            return match found.action() {
                Action::Transfer { to, amount, .. } if to == payee && amount <= price => {
                    Ok(Receipt { paid: Some(amount), refunded: found.refunded, ..receipt })
                }
                _ => Err(ClientError::Conflict(id)),
            };
        }
        if self.is_absent(&findings, from) {
            return Ok(Receipt { ids_from_ms, ..self.never_executed() });
        }
        Ok(unknown(findings.not_heard.into_values().next()))
    }
}

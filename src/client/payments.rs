//! Payments with a deadline that their home enforces, and groups of payments.

use std::time::Duration;

use super::error::{ClientError, NodeError, Outcome, Unknown, Why};
use super::transfers::{DescribedTransfer, NewAccount, Together};
use super::{Client, Receipt};
use crate::ledger::{Action, Details, Opening, Wait};
use crate::types::{AccountId, Amount, NodeId, TransferId};
use crate::wire::client::Transfer;

/// A payment.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Payment {
    /// Id of the payment. Retries use the same id, so the payment is executed at most once.
    pub id: TransferId,
    /// The debited account.
    pub from: AccountId,
    /// The credited account.
    pub to: AccountId,
    /// The amount in the smallest unit.
    pub amount: Amount,
    /// Reference, note and other details.
    pub details: Details,
}

impl Payment {
    /// Returns a payment of `amount` without details.
    pub fn new(id: TransferId, from: AccountId, to: AccountId, amount: Amount) -> Self {
        Self { id, from, to, amount, details: Details::default() }
    }

    /// Replaces the details of the payment.
    ///
    /// Each debit account can use a reference once. A second payment with the same reference gets the outcome of the
    /// first, or [`ClientError::Conflict`] if payee or amount differ.
    #[must_use]
    pub fn with(self, details: Details) -> Self {
        Self { details, ..self }
    }

    /// Returns a refund of `amount`, from the payee of this payment to its payer. All refunds together cannot exceed
    /// the payment.
    #[must_use]
    pub fn refund(&self, id: TransferId, amount: Amount) -> Self {
        let details = Details { refund_of: Some(self.id), ..Details::default() };
        Self { id, from: self.to, to: self.from, amount, details }
    }

    /// Turns the payment into a hold until `until_ms`, in milliseconds since 1970. The money is reserved for the payee,
    /// and not paid yet.
    #[must_use]
    pub fn held_until(self, until_ms: u64) -> Self {
        Self { details: self.details.held_until(until_ms), ..self }
    }

    /// Takes the money of the payment from a hold, which ends then.
    ///
    /// The payer must be the account that [`Client::holds`] reports, and the payee that of the hold. The amount is at
    /// most that of the hold, and the rest is free at once. With the amount 0, the hold is released.
    #[must_use]
    pub fn out_of(self, hold: TransferId) -> Self {
        Self { details: self.details.out_of(hold), ..self }
    }

    /// Returns true if the payment has a reference and names a site, which need not be the one that makes it (S10).
    pub(crate) fn is_order_at_site(&self) -> bool {
        self.details.is_invoice() && self.from.is_share()
    }

    /// Returns what the payment asks for: a transfer, a hold, or the release of a hold.
    pub(crate) fn action(&self) -> Action {
        let Self { from, to, amount, .. } = *self;
        let from = if self.is_order_at_site() { from.purse() } else { from };
        match self.details.is_hold(amount) {
            true => Action::Hold { from, to, amount },
            false => Action::Transfer { from, to, amount },
        }
    }

    fn transfer(&self) -> Transfer {
        Transfer(self.id, self.from, self.to, self.amount)
    }
}

impl Client {
    /// Makes a payment by the deadline, or never.
    ///
    /// The home of the debit account refuses the payment for good if it has not decided by the deadline, even if it is
    /// disconnected from the other nodes. The client may wait some seconds longer than the deadline for this answer.
    ///
    /// The outcome is only unknown if the home stopped responding after the request was sent, or if it has forgotten an
    /// id that was sent before. [`Client::cancel`] then leads to a definite outcome. Homes that run 0.1.0 ignore the
    /// deadline. With them, this call behaves like [`Client::transfer`].
    ///
    /// A payment with a reference out of a share ([`AccountId::at`]) is made by the home of the account, or, if that
    /// cannot decide now, by the first site by name that can. [`Receipt::payer`] names the part that decided. Sites
    /// that are cut off from each other may both pay the reference: see [`Findings::duplicate_of`](super::Findings).
    ///
    /// A retry of such a payment gets the answer of the site that has its id. Retry it out of [`Receipt::payer`] if
    /// that is a share: then no other site pays it while that one is silent. While a site that may have the id is
    /// silent, a refusal of the home is an unknown outcome, and [`Receipt::not_heard`] names the site. Any id may be a
    /// retry, unless this client has generated it, and has not sent it before.
    ///
    /// # Errors
    /// As [`Client::transfer`].
    pub async fn pay(&self, payment: &Payment, wait: Wait, deadline: Duration) -> Result<Receipt, ClientError> {
        let mut receipts = self.pay_all(std::slice::from_ref(payment), wait, deadline).await;
        receipts.pop().unwrap_or_else(|| Ok(interrupted(payment.id)))
    }

    /// Makes many payments like [`Client::pay`]. The results have the order of `payments`.
    pub async fn pay_all(
        &self,
        payments: &[Payment],
        wait: Wait,
        deadline: Duration,
    ) -> Vec<Result<Receipt, ClientError>> {
        if payments.iter().any(Payment::is_order_at_site) {
            return Box::pin(self.pay_at_deciding_sites(payments, wait, deadline)).await;
        }
        self.payments(payments, wait, (deadline, true)).await
    }

    /// Makes all of these payments, or none. They are at most 1,000, out of accounts of one home.
    ///
    /// Each payment can spend the money that the payments before it bring. If one is refused, all are.
    ///
    /// The site of a share pays out of it, also with a reference. Then another site can pay that reference, too, until
    /// the group is settled. [`Client::pay`] avoids that.
    ///
    /// # Errors
    /// [`ClientError::UnknownNode`] if the accounts have several homes. For each payment as [`Client::pay`].
    pub async fn pay_together(
        &self,
        payments: &[Payment],
        wait: Wait,
        deadline: Duration,
    ) -> Result<Vec<Result<Receipt, ClientError>>, ClientError> {
        let payers: Vec<_> = payments.iter().map(|payment| payment.from).collect();
        if let Some([_, other]) = self.find_two_homes(&payers, deadline).await {
            let why = "payments that are made together must come from accounts with the same home".to_owned();
            return Err(ClientError::of(NodeError::Garbled { node: other.home(), why }.into()));
        }
        // Requests for a node that has left the bank wait until its heir has taken over the accounts (R18).
        let has_left = |home: &NodeId| self.directory.serving_node(*home) != *home;
        let Some(home) = payers.iter().map(|payer| payer.home()).max_by_key(has_left) else { return Ok(Vec::new()) };
        let described = payments.iter().map(|payment| DescribedTransfer(payment.transfer(), &payment.details));
        let together: Vec<_> = described.map(|described| Together(described, home)).collect();
        let mut receipts = self.orders(&together, wait, (deadline, true)).await;
        self.describe_earlier_group(payments, &mut receipts).await;
        self.describe_passed_ends(payments, &mut receipts).await;
        Ok(receipts)
    }

    /// Makes many payments like [`Client::pay_all`], but without a deadline for the homes. They may decide later.
    /// The site of a share pays out of it, also with a reference.
    #[cfg(feature = "cli")]
    pub(crate) async fn pay_without_deadline(
        &self,
        payments: &[Payment],
        wait: Wait,
        deadline: Duration,
    ) -> Vec<Result<Receipt, ClientError>> {
        self.payments(payments, wait, (deadline, false)).await
    }

    /// Sends each payment to the home of its debit account.
    pub(super) async fn payments(
        &self,
        payments: &[Payment],
        wait: Wait,
        time_limit: (Duration, bool),
    ) -> Vec<Result<Receipt, ClientError>> {
        if payments.iter().all(|payment| payment.details.is_empty()) {
            let transfers: Vec<_> = payments.iter().map(Payment::transfer).collect();
            return self.orders(&transfers, wait, time_limit).await;
        }
        let described: Vec<_> =
            payments.iter().map(|payment| DescribedTransfer(payment.transfer(), &payment.details)).collect();
        let mut receipts = self.orders(&described, wait, time_limit).await;
        self.describe_earlier(payments, &mut receipts).await;
        self.describe_passed_ends(payments, &mut receipts).await;
        receipts
    }

    /// Makes transfers like [`Client::transfers`]. The results include the causes of refusals.
    pub(crate) async fn receipts(
        &self,
        transfers: &[Transfer],
        wait: Wait,
        deadline: Duration,
    ) -> Vec<Result<Receipt, ClientError>> {
        self.orders(transfers, wait, (deadline, false)).await
    }

    /// Opens an account like [`Client::open`]. The result includes the cause of a refusal.
    pub(crate) async fn open_account(&self, opening: Opening, deadline: Duration) -> Result<Receipt, ClientError> {
        let Opening { id, account, wait } = opening;
        let mut receipts = self.orders(&[NewAccount(id, account)], wait, (deadline, false)).await;
        receipts.pop().unwrap_or_else(|| Ok(interrupted(id)))
    }
}

/// Returns the receipt for a request that was not sent.
pub(super) fn interrupted(id: TransferId) -> Receipt {
    Outcome::Unknown(Unknown { id, why: Why::Interrupted }).into()
}

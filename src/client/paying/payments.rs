//! [`Payment`], the request for one entry, and the opening of accounts.
//!
//! A *part* is the money of an account at one site. A *leg* is one payment, hold, charge, release or refund, with its
//! options.

use std::time::Duration;

use super::transfers::AccountRequest;
use crate::client::error::{ClientError, Outcome, Unknown, Why};
use crate::client::{Client, Receipt};
use crate::ledger::{Details, Wait};
use crate::types::{AccountId, Amount, TransferId};

/// A payment out of one part of an account. It is the core of each leg.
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

    /// Takes the money of the payment from a hold, which ends then.
    ///
    /// The payer must be the account that [`Client::holds`] reports, and the payee that of the hold. The amount is at
    /// most that of the hold, and the rest is free at once. With the amount 0, the hold is released.
    #[must_use]
    pub fn out_of(self, hold: TransferId) -> Self {
        Self { details: self.details.out_of(hold), ..self }
    }
}

impl Client {
    /// Sends an opening or a change of state to the site of its account.
    ///
    /// The home can use a new account at once, unless its name begins with a word and a hyphen that are new to the
    /// bank. Other nodes can once it is settled.
    pub(in crate::client) async fn send_account_request(
        &self,
        request: AccountRequest<'_>,
        wait: Wait,
        deadline: Duration,
    ) -> Result<Receipt, ClientError> {
        let result = self.orders(&[request], wait, deadline, false).await.pop();
        result.unwrap_or_else(|| Ok(interrupted(request.id))).map(Receipt::of_account_order)
    }
}

/// Returns the receipt for a request that was not sent.
pub(in crate::client) fn interrupted(id: TransferId) -> Receipt {
    Outcome::Unknown(Unknown { id, why: Why::Interrupted }).into()
}

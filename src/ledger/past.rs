//! A request with its details, and the earlier payments that the index has found for it (R15).

use crate::ledger::cause::Deadline;
use crate::ledger::details::Details;
use crate::ledger::request::Request;
use crate::types::{AccountId, Amount, Height, Seq, TransferId};

/// The payment for which a reference was used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Used {
    /// The id of the payment.
    pub id: TransferId,
    /// The debit account: the account that used the reference, or one of its remote parts.
    pub from: AccountId,
    /// The credit account.
    pub to: AccountId,
    /// The amount.
    pub amount: Amount,
    /// The entry at the home of the debit account.
    pub seq: Seq,
    /// The height of its block, if it is settled.
    pub height: Option<Height>,
}

impl Used {
    /// Returns true if a request with the same reference asks for this payment, and not for another one.
    pub(super) fn is_for(&self, request: &Request) -> bool {
        (self.to, self.amount) == (request.to, request.amount)
    }
}

/// The payments of one account with the id that is to be refunded, as the chain holds them. Several sites may have
/// approved the same id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Paid {
    /// The account that paid.
    pub by: AccountId,
    /// The sum of the payments.
    pub amount: Amount,
    /// The sum that was given back.
    pub refunded: Amount,
    /// True if the request itself is one of the refunds, by its id.
    pub by_this: bool,
}

/// The earlier payments that matter for a request, as the index knows them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Past {
    /// The height of the index.
    pub reached: Height,
    /// The payment for which the debit account used the reference, or else another of its parts.
    pub used: Option<Used>,
    /// The payments to refund, if the credit account made them.
    pub paid: Option<Paid>,
}

/// A transfer or a hold with details.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Described {
    /// The request.
    pub request: Request,
    /// The deadline for the decision.
    pub until: Deadline,
    /// The details.
    pub details: Details,
    /// The earlier payments from the index.
    pub past: Past,
}

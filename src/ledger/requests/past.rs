//! A request with its details, and the earlier payments that the index has found for it (R15).
//!
//! A *reference* is a name that the caller gives to a payment, such as an invoice number. The *index* finds settled
//! entries by such keys. A *seq* is the number of an entry in the log of its home.

use crate::ledger::entries::details::Details;
use crate::ledger::entries::entry::Operation;
use crate::ledger::entries::kind::RequestKind;
use crate::ledger::entries::schedule::PackMark;
use crate::ledger::requests::deadline::Deadline;
use crate::ledger::requests::request::Request;
use crate::types::{AccountId, Amount, Height, Seq, TransferId, sum};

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
    /// The sum of all entries of the payment, which may have several payers. `amount` if the others are unknown.
    pub total: Amount,
    /// The payment that the entry refunds.
    pub refund_of: Option<TransferId>,
    /// The money that the entry spends.
    pub source: Source,
}

impl Used {
    /// Returns the use by an unsettled entry.
    pub fn new(seq: Seq, operation: &Operation, details: &Details) -> Self {
        let (from, to, amount) = operation.triplet();
        let refund_of = details.refunded_payment(amount);
        let source = Source::of(details, amount);
        Self { id: operation.id, from, to, amount, seq, height: None, total: amount, refund_of, source }
    }

    /// Returns the same use with the total of its payment, given id, payee and amount of the entries around it.
    pub(in crate::ledger) fn among(self, entries: impl Iterator<Item = (TransferId, AccountId, Amount)>) -> Self {
        let own = entries.filter(|(id, to, _)| (*id, *to) == (self.id, self.to));
        Self { total: sum(own.map(|(.., amount)| amount)), ..self }
    }
}

/// The money that a payment spends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Source {
    /// The free money of its payers.
    Balance,
    /// The money of the hold with this id.
    Hold(TransferId),
    /// Either. Indexes up to release 0.6.0 do not say which.
    Unrecorded,
}

impl Source {
    /// Returns the source of an entry of this amount. A release spends nothing, and has its hold in its key (K1).
    pub(crate) fn of(details: &Details, amount: Amount) -> Self {
        match RequestKind::of(details, amount) {
            RequestKind::Charge(hold) => Self::Hold(hold),
            RequestKind::Payment | RequestKind::Refund | RequestKind::Hold | RequestKind::Release(_) => Self::Balance,
        }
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
    /// The effect of the payments on packs.
    pub pack_mark: Option<PackMark>,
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

//! Requests of clients, and the answers of a home.

use serde::{Deserialize, Serialize};

use super::grounds::{Grounds, codec};
use super::refusal::Refusal;
use super::split::PaymentPart;
use crate::ledger::entries::details::Details;
use crate::ledger::entries::entry::Action;
use crate::types::{AccountId, Amount, Height, NodeId, Seq, TransferId};

/// The event that a client waits for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Wait {
    /// The entry is durable at its home.
    #[default]
    Local,
    /// A block with the entry is durable at a majority of the nodes, and the home has applied it.
    Settled,
}

/// A transfer that a client requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Request {
    /// The client's id, the same in all retries. Together with the debit account it identifies the request (R10).
    pub id: TransferId,
    /// The debit account. Its home decides.
    pub from: AccountId,
    /// The credit account.
    pub to: AccountId,
    /// The amount, in the smallest unit.
    pub amount: Amount,
    /// The event that the client waits for.
    pub wait: Wait,
}

impl Request {
    /// Returns the action that the request asks for.
    #[inline]
    pub(in crate::ledger) fn action(&self, details: Option<&Details>) -> Action {
        let Self { from, to, amount, .. } = *self;
        match details {
            Some(details) if details.is_hold(amount) => Action::Hold { from, to, amount },
            _ => Action::Transfer { from, to, amount },
        }
    }
}

/// The opening of an account that a client requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Opening {
    /// The client's id, the same in all retries. Together with the account it identifies the request (R10).
    pub id: TransferId,
    /// The new account. Its home decides.
    pub account: AccountId,
    /// The event that the client waits for.
    pub wait: Wait,
}

/// The return address of an answer. The core returns it unchanged: `batch` and `index` are numbers of the sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket {
    /// The number of the batch of requests.
    pub batch: u64,
    /// The position in that batch.
    pub index: u32,
}

/// The entry of an approved request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Approval {
    /// The home that approved it.
    pub origin: NodeId,
    /// Its seq there.
    pub seq: Seq,
    /// The height of its block, if the home has applied that block and still knows its height.
    pub height: Option<Height>,
}

/// The answer of a home to a [`Request`] or an opening.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// Approved. The event that the client waits for has happened.
    Approved(Approval),
    /// Refused for good.
    Refused(Grounds),
    /// The id was used before with another content. This is an error of the client.
    Conflict,
    /// The id is older than those that the bank remembers of this account. The request will not be executed; the chain
    /// shows whether it was (R10).
    Expired,
    /// Nothing is decided, because too many requests are waiting. Ask again later.
    Busy,
    /// Nothing is decided, because the node has not caught up yet. Ask again later.
    NotReady,
    /// Nothing is decided yet, and the client has stopped waiting. The same id leads to the request or to its outcome.
    Pending,
}

impl Answer {
    /// Returns why the request was refused, or `None` for any other answer.
    pub fn refusal(&self) -> Option<&Refusal> {
        if let Self::Refused(grounds) = self { Some(grounds.refusal()) } else { None }
    }
}

/// The outcome of an id for one account.
///
/// The opening of an account has this account twice, and the amount 0.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Found {
    /// The id.
    pub id: TransferId,
    /// The debit account, or the opened account.
    pub from: AccountId,
    /// The credit account, or the opened account.
    pub to: AccountId,
    /// The amount, or 0 for an opening.
    pub amount: Amount,
    /// The decision.
    #[serde(flatten, with = "codec::verdict")]
    pub verdict: Verdict,
    /// The time of the approval, in milliseconds since 1970 by the clock of the home.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_ms: Option<u64>,
    /// The details of the entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub details: Option<Details>,
    /// The refunded amount of a settled payment, if the node has an index.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refunded: Option<Amount>,
    /// True if the id was used for a hold.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_hold: bool,
    /// All entries of the approved payment or hold, if it has several payers, or is a refund to them. `amount` and
    /// `refunded` are those of this account's first entry.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub parts: Vec<PaymentPart>,
    /// True if `parts` lacks entries that the client may not read.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_hidden_payers: bool,
    /// The state of this account's part of a hold, if the call has asked for it, and the node can prove it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hold_state: Option<crate::ledger::HoldState>,
}

impl Found {
    /// Returns the outcome of an id that was used for this action.
    pub(crate) fn new(id: TransferId, action: &Action, verdict: Verdict) -> Self {
        let (from, to, amount) = action.triplet();
        Self { is_hold: matches!(action, Action::Hold { .. }), ..Self::of_triplet(id, from, to, amount, verdict) }
    }

    /// Returns an outcome without anything more about the decision. For tests that play a node.
    #[doc(hidden)]
    pub fn of_triplet(id: TransferId, from: AccountId, to: AccountId, amount: Amount, verdict: Verdict) -> Self {
        Self {
            id,
            from,
            to,
            amount,
            verdict,
            time_ms: None,
            details: None,
            refunded: None,
            is_hold: false,
            parts: Vec::new(),
            has_hidden_payers: false,
            hold_state: None,
        }
    }

    /// Returns the action that the id was used for.
    #[doc(hidden)]
    pub fn action(&self) -> Action {
        let Self { from, to, amount, is_hold, .. } = *self;
        match &self.verdict {
            Verdict::Refused(grounds) => grounds.action(from, to, amount, is_hold),
            _ if is_hold => Action::Hold { from, to, amount },
            Verdict::Approved(_) => Action::of_triplet_without_hold(from, to, amount),
            Verdict::Pending => Action::of_triplet(from, to, amount),
        }
    }

    /// Returns the account if the id was used to open one.
    pub(crate) fn opens(&self) -> Option<AccountId> {
        if let Action::Open { account } = self.action() { Some(account) } else { None }
    }

    /// Returns why the request was refused, or `None` if it is approved or pending.
    pub fn refusal(&self) -> Option<Refusal> {
        if let Verdict::Refused(grounds) = &self.verdict { Some(grounds.refusal().clone()) } else { None }
    }

    /// Returns the same outcome with the time and the details of an approval.
    #[must_use]
    #[doc(hidden)]
    pub fn described(self, time_ms: Option<u64>, details: Option<&Details>) -> Self {
        Self { time_ms, details: details.cloned(), ..self }
    }

    /// Returns the same refusal for clients that may not know the balance of the payer.
    pub(crate) fn withheld(mut self) -> Self {
        let mut grounds = Grounds::new(Refusal::Withheld, Height(0));
        if matches!(self.action(), Action::Transfer { from, to, .. } if from == to) {
            grounds = grounds.without_payee();
        }
        self.verdict = Verdict::Refused(grounds);
        self
    }

    /// Returns true if the entry only names a payer, and others have paid (L15).
    pub(crate) fn only_names_payer(&self) -> bool {
        !self.parts.is_empty() && self.parts.iter().all(|part| part.from != self.from)
    }

    /// Returns the approval of an entry that has its details, so that no block has to be read for them.
    pub(crate) fn approval_with_details(&self) -> Option<Approval> {
        match self.verdict {
            Verdict::Approved(approval) if self.details.is_some() => Some(approval),
            _ => None,
        }
    }

    /// Returns true if the id is refused, and its home does not know any request with it. It was cancelled before, or
    /// is forgotten.
    #[doc(hidden)]
    pub fn was_never_seen(&self) -> bool {
        matches!(self.refusal(), Some(Refusal::Cancelled | Refusal::Expired)) && self.opens().is_some()
    }
}

/// The decision about a request.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// Approved, and durable.
    Approved(Approval),
    /// Refused for good.
    Refused(#[serde(serialize_with = "codec::verdict::serialize_reason")] Grounds),
    /// Pending at its home until a settlement decides.
    Pending,
}

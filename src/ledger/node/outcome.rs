//! The uses and the outcomes of ids, as the memory of a home has them.
//!
//! The *horizon* of an account is the largest id that the home has forgotten for it.

use serde::{Deserialize, Serialize};

use crate::ledger::entries::details::Details;
use crate::ledger::entries::entry::{AccountState, Action};
use crate::ledger::requests::grounds::Grounds;
use crate::ledger::requests::grounds::codec::{Cause, Reason};
use crate::ledger::requests::payment_entries::is_same_payee;
use crate::ledger::requests::request::Request;
use crate::types::{AccountId, Amount, Seq, TransferId};

/// A request that was refused for good.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "RefusalRecord", into = "RefusalRecord")]
pub struct RefusedRequest {
    /// The client's id.
    pub id: TransferId,
    /// The refused action. If an id was cancelled before any request used it, this is the opening of its account.
    pub action: Action,
    /// The hold that the request named.
    pub from_hold: Option<TransferId>,
    /// Why it was refused.
    pub grounds: Grounds,
}

impl RefusedRequest {
    pub(in crate::ledger) fn content(&self) -> Content {
        Content::new(&self.action, self.from_hold)
    }
}

/// The stored form of a [`RefusedRequest`].
#[derive(Serialize, Deserialize)]
struct RefusalRecord {
    id: TransferId,
    from: AccountId,
    to: AccountId,
    amount: Amount,
    reason: Reason,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    cause: Option<Cause>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_hold: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    from_hold: Option<TransferId>,
}

impl From<RefusedRequest> for RefusalRecord {
    fn from(RefusedRequest { id, action, from_hold, grounds }: RefusedRequest) -> Self {
        let (from, to, amount) = action.triplet();
        let is_hold = matches!(action, Action::Hold { .. });
        Self { id, from, to, amount, reason: Reason::of(&grounds), cause: Cause::of(&grounds), is_hold, from_hold }
    }
}

impl From<RefusalRecord> for RefusedRequest {
    fn from(record: RefusalRecord) -> Self {
        let RefusalRecord { id, from, to, amount, reason, cause, is_hold, from_hold } = record;
        let grounds = reason.decode(cause);
        let action = match grounds.action(from, to, amount, is_hold) {
            // A change of an end or a refill is a transfer of 0, which has the parts of a release.
            Action::Hold { .. } if !is_hold && from_hold.is_none() => Action::Transfer { from, to, amount },
            action => action,
        };
        Self { id, action, from_hold, grounds }
    }
}

/// The content of a request. Two requests with the same id are the same only if their contents are.
///
/// It lacks the account that the request debits or opens, because the memory finds contents by that account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Content {
    kind: ActionKind,
    to: AccountId,
    amount: Amount,
    from_hold: Option<TransferId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum ActionKind {
    Transfer,
    Open,
    Hold,
    Set(AccountState),
}

impl Content {
    /// Returns the content of a request for this action, which ends the hold `from_hold`.
    pub fn new(action: &Action, from_hold: Option<TransferId>) -> Self {
        let (_, to, amount) = action.triplet();
        let kind = match action {
            Action::Transfer { .. } => ActionKind::Transfer,
            Action::Open { .. } => ActionKind::Open,
            Action::Hold { .. } => ActionKind::Hold,
            Action::Set { state, .. } => ActionKind::Set(*state),
        };
        Self { kind, to, amount, from_hold }
    }

    /// Returns the content of a transfer that names no hold.
    pub fn transfer(to: AccountId, amount: Amount) -> Self {
        Self { kind: ActionKind::Transfer, to, amount, from_hold: None }
    }

    pub(in crate::ledger) fn of_request(request: &Request, details: Option<&Details>) -> Self {
        Self::new(&request.action(details), details.and_then(|details| details.from_hold))
    }

    /// Returns the action with this content that debits or opens `account`.
    pub(in crate::ledger) fn action(self, account: AccountId) -> Action {
        let Self { kind, to, amount, .. } = self;
        match kind {
            ActionKind::Transfer => Action::Transfer { from: account, to, amount },
            ActionKind::Open => Action::Open { account },
            ActionKind::Hold => Action::Hold { from: account, to, amount },
            ActionKind::Set(state) => Action::Set { account, state },
        }
    }

    /// Returns true if this `request` of `payer` has this content. A request that names no hold only asks for the outcome.
    pub(in crate::ledger) fn fits(self, payer: AccountId, request: Self) -> bool {
        is_same_payee(payer, self.to, request.to)
            && request == Self { to: request.to, from_hold: request.from_hold.and(self.from_hold), ..self }
    }

    #[must_use]
    pub(in crate::ledger) fn with_hold(self, from_hold: Option<TransferId>) -> Self {
        Self { from_hold, ..self }
    }

    /// Returns the credit account, or the account that is opened.
    pub fn to(self) -> AccountId {
        self.to
    }

    pub(in crate::ledger) fn amount(self) -> Amount {
        self.amount
    }

    pub(in crate::ledger) fn ended_hold(self) -> Option<TransferId> {
        self.from_hold
    }

    /// Returns true if the request reserves money.
    pub(in crate::ledger) fn makes_hold(self) -> bool {
        self.kind == ActionKind::Hold && self.amount > Amount::ZERO
    }

    /// Returns true if the request neither makes nor ends a hold.
    pub(in crate::ledger) fn is_plain(self) -> bool {
        self.kind != ActionKind::Hold && self.from_hold.is_none()
    }
}

/// The decision about a request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Outcome {
    /// Approved, as this entry of the home.
    Approved(Seq),
    /// Refused on these grounds. The stored record with this number holds the refusal.
    Refused(Grounds, u64),
}

impl Outcome {
    /// Returns true if every request with this id gets this outcome, whatever its content.
    pub(in crate::ledger) fn fits_any_content(&self) -> bool {
        matches!(self, Self::Refused(grounds, _) if grounds.fits_any_content())
    }

    /// Returns the entry of an approval.
    pub(in crate::ledger) fn seq(&self) -> Option<Seq> {
        match self {
            Self::Approved(seq) => Some(*seq),
            Self::Refused(..) => None,
        }
    }

    /// Returns the number of the stored record of a refusal.
    pub(in crate::ledger) fn record(&self) -> Option<u64> {
        match self {
            Self::Approved(_) => None,
            Self::Refused(_, number) => Some(*number),
        }
    }
}

/// The result of looking up an id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lookup {
    /// Never seen.
    New,
    /// Decided before, with the same content.
    Decided(Outcome),
    /// Decided before, with other content.
    Conflict,
    /// Unknown, and at or below the horizon: it may have been decided and forgotten.
    Expired,
}

//! Decides what a caller must do after an answer over HTTP (R22).
//!
//! A reason or an error can be made only from a [`Code`], which pairs the name with its usual step. The matches that
//! choose those steps have no wildcards, so a new refusal or error does not compile until it has one.
//! [`OutcomeJson::state_next_step`] then adjusts the usual step to the request, and to the node that answers.
//!
//! A step describes one attempt. Only the caller knows whether an earlier attempt is still in doubt.

#![deny(clippy::wildcard_enum_match_arm)]

use serde::Serialize;

use super::{OutcomeCode, OutcomeJson};
use crate::client::{ClientError, NodeError, OrderError, Receipt, Refusal, Why};
use crate::ledger::Obstacle;
use crate::wire::client::FailureCode;

/// The action that an answer requires of its caller.
///
/// - `final`: the answer stands.
/// - `repeat`: send the same request with the same id, to the next address if you have one.
/// - `new_id`: only the id or the timing failed. You may try again with the same reference and a new id.
/// - `other_node`: this node is offline or behind, or cannot reach the home of an unknown account. Ask each other
///   address once, and keep this answer unless one is better.
/// - `person`: retrying cannot help until somebody acts. The order may be paid, so park it and carry on.
///
/// Only `approved` and `refused` end a doubt. While an earlier attempt is in doubt, read any other `final` as `person`,
/// and any other `new_id` as `repeat`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub(crate) enum NextStep {
    Final,
    Repeat,
    NewId,
    OtherNode,
    Person,
}

/// The purpose of a request, as far as it changes the step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// A payment, hold, charge, release or refund.
    Order,
    /// An order in a batch.
    Row,
    /// An order that its caller has given up or cancelled, or that the refusal of another attempt has ended.
    GivingUp,
    /// A search by id.
    Lookup(Vantage),
    /// An opening, or a change of an expiry date or a refill.
    AccountChange(Vantage),
    /// A freeze, closing, reopening or replacement.
    StateChange(Vantage),
}

/// The position of the answering node, for one caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Vantage {
    /// The node reaches a quorum, and has all blocks that it knows of.
    Connected,
    /// The node is offline or behind, so another one may know more.
    CutOff,
    /// The caller is a till of this site, and must not leave it even while it is offline.
    OwnSite,
}

impl NextStep {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Final => "final",
            Self::Repeat => "repeat",
            Self::NewId => "new_id",
            Self::OtherNode => "other_node",
            Self::Person => "person",
        }
    }

    /// Returns the step of an answer that depends on what the node has heard from the others, such as a read.
    pub(crate) fn seen_from(self, vantage: Vantage) -> Self {
        match vantage {
            Vantage::Connected | Vantage::OwnSite => self,
            Vantage::CutOff => Self::OtherNode,
        }
    }

    /// Returns the step of a failure that leaves its order in doubt.
    fn in_doubt(self) -> Self {
        match self {
            Self::Final | Self::Person => Self::Person,
            Self::Repeat | Self::NewId | Self::OtherNode => Self::Repeat,
        }
    }

    /// Returns the step of a refusal that its caller only wanted to learn. Nothing is left to try again.
    fn without_new_try(self) -> Self {
        if self == Self::NewId { Self::Final } else { self }
    }
}

/// The stable name of a refusal or a failure, with its usual step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Code<'a> {
    name: &'a str,
    step: NextStep,
}

/// The codes that no node reports, because the server or a search by id produces them.
impl Code<'static> {
    pub(crate) const USAGE: Self = Code::new("usage", NextStep::Final);
    pub(crate) const KEY: Self = Code::new("key", NextStep::Final);
    pub(crate) const UNTIL: Self = Code::new("until", NextStep::Final);
    pub(crate) const CONFLICT: Self = Code::new("conflict", NextStep::Final);
    pub(crate) const UNKNOWN_NODE: Self = Code::new("unknown_node", NextStep::Final);
    pub(crate) const NOT_SETTLED: Self = Code::new("not_settled", NextStep::Final);

    pub(crate) const PENDING: Self = Code::new("pending", NextStep::Repeat);
    pub(crate) const NOT_SEEN: Self = Code::new("not_seen", NextStep::Repeat);
    pub(crate) const NOT_ALL_HEARD: Self = Code::new("not_all_heard", NextStep::Repeat);

    pub(crate) const CLOCK: Self = Code::new("clock", NextStep::NewId);

    /// A request to give up differs from the order that has its reference or id.
    pub(crate) const OTHER_ORDER: Self = Code::new("conflict", NextStep::Person);
    /// Several accounts have used the id that is looked up or cancelled.
    pub(crate) const SEVERAL_PAYERS: Self = Code::new("several", NextStep::Person);
    /// The state of the cluster does not allow a change of its members or its format.
    pub(crate) const NOT_POSSIBLE: Self = Code::new("not_ready", NextStep::Person);
    pub(crate) const UNAUTHORIZED: Self = Code::new("unauthorized", NextStep::Person);
    pub(crate) const HOST: Self = Code::new("host", NextStep::Person);
    pub(crate) const ORIGIN: Self = Code::new("origin", NextStep::Person);
    pub(crate) const PATH: Self = Code::new("path", NextStep::Person);
    pub(crate) const METHOD: Self = Code::new("method", NextStep::Person);
    pub(crate) const UNKNOWN_BLOCK: Self = Code::new("unknown_block", NextStep::Person);
    pub(crate) const OTHER_BANK: Self = Code::new("other_bank", NextStep::Person);
}

impl<'a> Code<'a> {
    const fn new(name: &'a str, step: NextStep) -> Self {
        Self { name, step }
    }

    /// Returns the code of a line that `paxbank run` reports to its operator. Commands print no step.
    pub(crate) fn of_line(name: &'a str) -> Self {
        Self::new(name, NextStep::Person)
    }

    pub(crate) fn name(self) -> &'a str {
        self.name
    }

    pub(crate) fn step(self) -> NextStep {
        self.step
    }

    /// Returns the code of the refusal in a receipt.
    ///
    /// A new id helps after `too_late` only if the site says that the order came late. Otherwise another process may have
    /// given it up. A hold whose expiry date has passed would be refused again.
    pub(super) fn of_refusal(refusal: &'a Refusal, receipt: &Receipt) -> Self {
        let needs_only_time = receipt.came_late && receipt.site_clock_ms.is_none();
        if *refusal == Refusal::TooLate && needs_only_time {
            return Self::new(refusal.code(), NextStep::NewId);
        }
        refusal.into()
    }
}

impl<'a> From<&'a Refusal> for Code<'a> {
    fn from(refusal: &'a Refusal) -> Self {
        let step = match refusal {
            Refusal::Expired => NextStep::NewId,
            Refusal::InsufficientFunds { .. }
            | Refusal::CutOff { .. }
            | Refusal::Closed { .. }
            | Refusal::AccountExpired { .. }
            | Refusal::UnknownAccount { .. }
            | Refusal::AccountExists { .. }
            | Refusal::NameOfShare { .. }
            | Refusal::NameTaken { .. }
            | Refusal::Replaced { .. }
            | Refusal::NotOpen { .. }
            | Refusal::ReplacementLimit { .. }
            | Refusal::RefundElsewhere { .. }
            | Refusal::RefundTooLarge { .. }
            | Refusal::NotHome { .. }
            | Refusal::Frozen
            | Refusal::TooLate
            | Refusal::Cancelled
            | Refusal::UnknownPayment
            | Refusal::NotHeld
            | Refusal::MoreThanHeld
            | Refusal::NotFrozen
            | Refusal::NotEmpty
            | Refusal::HasDebtsOrHolds
            | Refusal::NoExpiryRule
            | Refusal::HasPacks
            | Refusal::NoRefill
            | Refusal::OtherHome
            | Refusal::OtherUnit
            | Refusal::OverLimit
            | Refusal::SiteLimit
            | Refusal::Together
            | Refusal::Withheld
            | Refusal::AmountZero
            | Refusal::SameAccount
            | Refusal::Other { .. } => NextStep::Final,
        };
        Self::new(refusal.code(), step)
    }
}

impl From<&Why> for Code<'static> {
    fn from(why: &Why) -> Self {
        let step = match why {
            Why::Deadline { .. } | Why::Interrupted => NextStep::Repeat,
            // The client resolves any other forgotten id, so a lost store may have approved this one (R19).
            Why::Expired => NextStep::Person,
        };
        Self::new(why.code(), step)
    }
}

impl From<FailureCode> for Code<'static> {
    fn from(failure: FailureCode) -> Self {
        use FailureCode::{BadCall, Busy, NotHome, NotReady, Stopped, Store, TimedOut, UnknownAccount, Version};
        let step = match failure {
            Busy | NotReady | TimedOut | Stopped | Store => NextStep::Repeat,
            BadCall | Version => NextStep::Person,
            UnknownAccount | NotHome => NextStep::Final,
        };
        Self::new(failure.name(), step)
    }
}

impl From<&NodeError> for Code<'static> {
    fn from(error: &NodeError) -> Self {
        let step = match error {
            NodeError::Failed { failure, .. } => return failure.code.into(),
            NodeError::UnknownNode { .. } => return Self::UNKNOWN_NODE,
            NodeError::Version { .. } => NextStep::Person,
            NodeError::Unreachable { .. }
            | NodeError::Nobody { .. }
            | NodeError::NoAddress { .. }
            | NodeError::WrongNode { .. }
            | NodeError::WrongCluster { .. }
            | NodeError::Broken { .. }
            | NodeError::Garbled { .. }
            | NodeError::Silent { .. } => NextStep::Repeat,
        };
        Self::new(error.code(), step)
    }
}

impl From<&ClientError> for Code<'static> {
    fn from(error: &ClientError) -> Self {
        match error {
            ClientError::NoAddress => Self::USAGE,
            ClientError::Conflict(_) => Self::CONFLICT,
            ClientError::UnknownNode(_) => Self::UNKNOWN_NODE,
            ClientError::NoNode(_) => Self::new(error.code(), NextStep::Repeat),
            ClientError::NotReady(_) if error.is_id_ahead() => Self::new(error.code(), NextStep::NewId),
            ClientError::NotReady(last)
            | ClientError::WrongPlace(last)
            | ClientError::Failed(last)
            | ClientError::Late(last) => Self::from(&**last),
        }
    }
}

impl From<&OrderError> for Code<'static> {
    fn from(error: &OrderError) -> Self {
        match error {
            OrderError::Client(error) => error.into(),
            OrderError::NotAllHeard(_) => Self::NOT_ALL_HEARD,
            OrderError::MayBeLost => (&Why::Expired).into(),
            OrderError::Excluded(_)
            | OrderError::Details(_)
            | OrderError::Site(_)
            | OrderError::NoSite
            | OrderError::Homes(..)
            | OrderError::GroupTooLarge
            | OrderError::Name(_)
            | OrderError::NoReference
            | OrderError::InvalidStep(_)
            | OrderError::UnknownPayment(_)
            | OrderError::SeveralPayments(_)
            | OrderError::WholeBatch(_)
            | OrderError::NotRefundable { .. }
            | OrderError::RefundedElsewhere(..)
            | OrderError::SoldElsewhere(..)
            | OrderError::HiddenPayers
            | OrderError::UnknownHold
            | OrderError::SeveralHolds
            | OrderError::NothingToGiveUp
            | OrderError::Metadata(_) => Self::new(error.code(), NextStep::Final),
        }
    }
}

impl OutcomeJson {
    /// Sets the field `next_step`.
    pub(crate) fn state_next_step(&mut self, purpose: Purpose) {
        self.next_step = Some(self.step_for(purpose));
        for other in &mut self.others {
            other.state_next_step(purpose);
        }
    }

    fn step_for(&self, purpose: Purpose) -> NextStep {
        let usual = self.reason.as_ref().map_or(NextStep::Final, |reason| reason.usual_step);
        match self.outcome {
            OutcomeCode::Approved => self.step_of_approval(purpose),
            OutcomeCode::Refused => self.step_of_refusal(usual, purpose),
            OutcomeCode::Unknown => usual.in_doubt(),
            // Callers skip a row that is `final`, but an earlier run may have paid this one before its site left.
            OutcomeCode::NotSent if purpose == Purpose::Row && self.has_code(Code::UNKNOWN_NODE) => NextStep::Person,
            OutcomeCode::NotSent => usual,
        }
    }

    fn step_of_approval(&self, purpose: Purpose) -> NextStep {
        match purpose {
            // A site that has missed the reopening keeps the account frozen.
            Purpose::StateChange(vantage) if self.reach.is_incomplete() => NextStep::Repeat.seen_from(vantage),
            // The other sites go on paying until a block tells them of the freeze.
            Purpose::StateChange(vantage) if self.height.is_none() => NextStep::Final.seen_from(vantage),
            Purpose::Lookup(vantage) => NextStep::Final.seen_from(vantage),
            Purpose::Order | Purpose::Row | Purpose::GivingUp | Purpose::AccountChange(_) | Purpose::StateChange(_) => {
                NextStep::Final
            }
        }
    }

    fn step_of_refusal(&self, usual: NextStep, purpose: Purpose) -> NextStep {
        let may_be_new = self.reason.as_ref().is_some_and(|reason| reason.obstacle == Some(Obstacle::MayBeNew));
        match purpose {
            Purpose::GivingUp => usual.without_new_try(),
            Purpose::Lookup(vantage) => usual.without_new_try().seen_from(vantage),
            Purpose::AccountChange(vantage) | Purpose::StateChange(vantage) if may_be_new => usual.seen_from(vantage),
            // A site's refusal of a payment is never tried at another one, because the customer may have paid otherwise.
            Purpose::Order | Purpose::Row | Purpose::AccountChange(_) | Purpose::StateChange(_) => usual,
        }
    }

    /// Records that a void was refused only because its id is bound to an amount that another refund has lowered.
    pub(crate) fn mark_outdated_void(&mut self) {
        if let Some(reason) = &mut self.reason {
            reason.usual_step = NextStep::NewId;
        }
    }

    /// Gives all rows of a group the most cautious step among the rows that caused its result.
    pub(crate) fn share_next_step(group: &mut [Box<Self>]) {
        let causes = || group.iter().filter(|row| !row.has_code(&Refusal::Together));
        let by_caution = [NextStep::Person, NextStep::Repeat, NextStep::Final, NextStep::NewId];
        let shared = by_caution.into_iter().find(|step| causes().any(|row| row.next_step == Some(*step)));

        for row in group {
            row.next_step = Some(shared.unwrap_or(NextStep::Final));
        }
    }
}

#[cfg(test)]
#[cfg(feature = "http")]
mod tests;

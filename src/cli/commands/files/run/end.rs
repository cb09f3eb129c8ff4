//! The result of a line of `paxbank run`: how it has ended, and how that is printed.

use std::fmt::Display;

use serde_json::Value;

use super::lines::TransferLine;
use crate::cli::commands::money::transfer::sentence;
use crate::client::{CheckedLeg, ClientError, NodeError, Outcome, Receipt, Refusal, Transfer, Unknown, Why};
use crate::input::triplets::Triplet;
use crate::ledger::{Approval, Grounds};
use crate::output::json::{self, Code, OutcomeCode, ReasonJson};
use crate::output::render::{request_text_of, transfer_text};
use crate::types::text::followed_by;
use crate::types::{AccountId, Amount, NodeId, TransferId, Unit, UnitTable};
use crate::wire::client::FailureCode;

/// The answer of the client library about a line.
pub(super) type Reply = Result<Receipt, ClientError>;

/// Result of a line, as far as this run knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum End {
    /// The line was sent, and has no answer yet. If the run is interrupted, its outcome stays unknown.
    UnderWay,
    Approved(Approval),
    /// The account has used the reference before, for a payment of the same amount to the same account. The receipt has
    /// the id of that payment, and its refunds.
    PaidBefore(Box<Receipt>),
    Refused(Grounds),
    /// An approval or refusal that needs its whole receipt: the bank has chosen the line's amounts or its site, or the
    /// payment was refunded since.
    Decided(Box<Receipt>),
    /// The home may have received the line, and may approve or refuse it now or later.
    Unknown(UndecidedReason),
    /// The home does not have the line, or will never pay it.
    NotSent(UndecidedReason),
    /// The run did not send the line.
    HeldBack(HeldBackReason),
}

/// Reason why a line is not decided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct UndecidedReason {
    /// Reason code for programs.
    code: &'static str,
    /// Explanation for people.
    why: String,
    /// True if the home decides nothing at all at the moment. Otherwise only this line waits there, for money.
    is_home_down: bool,
}

/// Reason why a line was not sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HeldBackReason {
    /// The home decided nothing in time for an earlier line.
    Home(NodeId),
    /// An earlier line debits or credits this account, and is not decided. Sending this line first could change
    /// the result of either.
    Account(AccountId),
    /// The line needs the money of an earlier one, which this site has approved but not settled.
    Unsettled(NodeId),
    /// The line would empty its payers, but one of them has funds at this site, which is unreachable.
    OutOfReach(NodeId),
    /// The line would empty its payers, but this site is unreachable, and may have loaded them or lent to them.
    Unreachable(NodeId),
    /// The line would empty a card, but this site still has money of a card that it has replaced.
    NotForwarded(NodeId),
    /// An earlier row of its series was refused, or is a conflict.
    FailedSeries,
    /// An earlier row of its series may still be paid.
    UndecidedSeries,
    /// The run ended before the turn of the line.
    Interrupt,
}

impl UndecidedReason {
    /// Returns true if the id or the reference was used for another payment, so that this line will not be paid.
    pub(super) fn is_conflict(&self) -> bool {
        self.code == CONFLICT
    }

    /// Returns true if only this line is not paid. Its home goes on, and no balance depends on the line.
    pub(super) fn is_final(&self) -> bool {
        self.is_conflict() || self.code == NOT_ALLOWED
    }
}

const CONFLICT: &str = "conflict";

/// Error code of a home that will never accept such a call, mostly because this client lacks a right.
const NOT_ALLOWED: &str = FailureCode::BadCall.name();

impl HeldBackReason {
    /// Returns true if the line's own site has responded, but its pay-out might have been incomplete.
    pub(super) fn is_about_pay_out(self) -> bool {
        matches!(self, Self::OutOfReach(_) | Self::Unreachable(_) | Self::NotForwarded(_))
    }

    pub(super) fn why(self) -> String {
        match self {
            Self::Home(home) => format!("its home site {home} did not decide an earlier line in time"),
            Self::Account(account) => format!("an earlier line that moves money of {account} is not decided"),
            Self::Unsettled(site) => {
                format!("it needs the money of an earlier line, which has not arrived from {site}")
            }
            Self::OutOfReach(site) => format!("its payer has funds at {site}, which is unreachable"),
            Self::Unreachable(site) => format!("{site} is unreachable, and may have loaded its payer or lent to it"),
            Self::NotForwarded(site) => format!("the funds of its payer's earlier card have not arrived from {site}"),
            Self::FailedSeries => "an earlier row with the same payer and payee has failed".to_owned(),
            Self::UndecidedSeries => "an earlier row with the same payer and payee is not decided".to_owned(),
            Self::Interrupt => "the run was interrupted".to_owned(),
        }
    }
}

impl End {
    /// Returns the result of a line whose reference was used before, if that payment cannot be compared with the line.
    pub(super) fn uncompared(why: impl Display) -> Self {
        let why = format!("its reference was used before, but that payment cannot be compared with it now: {why}");
        Self::NotSent(UndecidedReason { code: "not_sent", why, is_home_down: false })
    }

    /// Converts the answer of the client library about a line.
    pub(super) fn of_line(line: &TransferLine, result: Reply) -> Self {
        let needs_receipt = |receipt: &Receipt| {
            // All other refusals name the payer as the line has it.
            let names_site = matches!(
                receipt.refusal(),
                None | Some(Refusal::InsufficientFunds { .. } | Refusal::UnknownAccount { .. })
            );
            let is_paid_elsewhere = names_site && receipt.payer.is_some_and(|one| one != line.triplet.from);
            let is_refunded = receipt.refunded > Some(Amount::ZERO);
            line.balancing.is_some() || !receipt.was_paid_before() && (is_paid_elsewhere || is_refunded)
        };
        match result {
            Ok(receipt) if !matches!(receipt.outcome, Outcome::Unknown(_)) && needs_receipt(&receipt) => {
                Self::Decided(receipt.into())
            }
            result => Self::of(result),
        }
    }

    /// Converts the answer of the client library.
    pub(super) fn of(result: Reply) -> Self {
        let undecided = |code, why: String, is_home_down| UndecidedReason { code, why, is_home_down };
        if let Ok(receipt @ Receipt { paid_before: Some(_), .. }) = result {
            return Self::PaidBefore(receipt.into());
        }
        match result.map(|receipt| receipt.outcome) {
            Ok(Outcome::Approved(approval)) => Self::Approved(approval),
            Ok(Outcome::Refused(grounds)) => Self::Refused(grounds),
            Ok(Outcome::Unknown(Unknown { why, .. })) => {
                Self::Unknown(undecided(why.code(), why.to_string(), !waits_for_money(&why)))
            }
            Err(error) => {
                let has_answered = matches!(error, ClientError::Conflict(_)) || error.has_code(FailureCode::BadCall);
                Self::NotSent(undecided(error.code(), error.to_string(), !has_answered))
            }
        }
    }

    /// Returns the result of a line that is not paid because its account has used the id or the reference for another
    /// payment.
    pub(super) fn conflict(why: String) -> Self {
        Self::NotSent(UndecidedReason { code: CONFLICT, why, is_home_down: false })
    }

    pub(super) fn is_conflict(&self) -> bool {
        matches!(self, Self::NotSent(undecided) if undecided.is_conflict())
    }

    /// Returns the result of a line that its home may have received in an earlier call.
    ///
    /// `NotSent` becomes `Unknown`: a home that accepted nothing now may have decided the earlier call.
    pub(super) fn after_another_call(self) -> Self {
        match self {
            Self::NotSent(undecided) if !undecided.is_conflict() => Self::Unknown(undecided),
            end => end,
        }
    }

    pub(super) fn is_refused(&self) -> bool {
        matches!(self, Self::Refused(_)) || matches!(self, Self::Decided(receipt) if !receipt.is_approved())
    }

    pub(super) fn is_paid(&self) -> bool {
        matches!(self, Self::Approved(_) | Self::PaidBefore(_) | Self::Decided(_)) && !self.is_refused()
    }

    /// Returns the id of the earlier payment, if the line was paid before.
    pub(super) fn earlier_id(&self) -> Option<TransferId> {
        if let Self::PaidBefore(receipt) | Self::Decided(receipt) = self { receipt.paid_before } else { None }
    }

    /// Returns true for a refusal, a conflict, and a row that one of those holds back.
    pub(super) fn has_failed(&self) -> bool {
        self.is_refused() || self.is_conflict() || matches!(self, Self::HeldBack(HeldBackReason::FailedSeries))
    }

    pub(super) fn is_decided(&self) -> bool {
        match self {
            Self::Approved(_) | Self::PaidBefore(..) | Self::Refused(_) | Self::Decided(_) => true,
            Self::NotSent(undecided) => undecided.is_final(),
            Self::HeldBack(reason) => *reason == HeldBackReason::FailedSeries,
            Self::UnderWay | Self::Unknown(_) => false,
        }
    }

    /// Returns true if the line is undecided because its home decides nothing at the moment.
    pub(super) fn is_home_down(&self) -> bool {
        matches!(self, Self::Unknown(reason) | Self::NotSent(reason) if reason.is_home_down)
    }

    /// Formats the result for people.
    pub(super) fn text(&self, transfer: Transfer, order: Option<&CheckedLeg>) -> String {
        let Transfer(id, from, to, amount) = transfer;
        let text = match self {
            Self::UnderWay => format!("unknown: {} Its id is {id}", Why::Interrupted),
            Self::Approved(_) | Self::PaidBefore(_) | Self::Refused(_) | Self::Decided(_) => {
                sentence(&self.outcome(transfer, order))
            }
            Self::Unknown(undecided) => format!("unknown: {}", followed_by(&undecided.why, &format!("Its id is {id}"))),
            Self::NotSent(undecided) => format!("not sent: {}", undecided.why),
            Self::HeldBack(held) => format!("not sent: {}", held.why()),
        };
        format!("{:<16}  {text}", request_text(Triplet { from, to, amount }, order))
    }

    /// Formats the result for programs.
    pub(super) fn json(&self, transfer: Transfer, order: Option<&CheckedLeg>) -> Value {
        let outcome = self.outcome(transfer, order);
        let mut json = json::value(&outcome);
        // Scripts write lines into new files, which count in the unit.
        let unit = Unit::of(transfer.1);
        if !unit.is_none()
            && let Some(amount) = outcome.amount
        {
            json["amount_in_unit"] = unit.digits(amount).to_string().into();
        }
        json
    }

    fn outcome(&self, Transfer(id, from, to, amount): Transfer, order: Option<&CheckedLeg>) -> json::OutcomeJson {
        let undecided = |kind, code, why: String| {
            json::OutcomeJson::without_entry(id, kind, ReasonJson::new(Code::of_line(code), Some(why)))
        };
        let of = |receipt: &Receipt| json::OutcomeJson::of(id, receipt, from, &UnitTable::current());
        let outcome = match self {
            Self::UnderWay => undecided(OutcomeCode::Unknown, Why::Interrupted.code(), Why::Interrupted.to_string()),
            Self::Approved(approval) => of(&Outcome::Approved(*approval).into()),
            Self::PaidBefore(receipt) | Self::Decided(receipt) => of(receipt),
            Self::Refused(grounds) => of(&Outcome::Refused(grounds.clone()).into()),
            Self::Unknown(reason) => undecided(OutcomeCode::Unknown, reason.code, reason.why.clone()),
            Self::NotSent(reason) => undecided(OutcomeCode::NotSent, reason.code, reason.why.clone()),
            Self::HeldBack(held) => {
                undecided(OutcomeCode::NotSent, "not_sent", format!("It was not sent, because {}.", held.why()))
            }
        };
        let amount = outcome.amount.unwrap_or(amount);
        let from = if let Self::Decided(receipt) = self { receipt.payer.unwrap_or(from) } else { from };
        let outcome = outcome.moving(from, to, amount, &UnitTable::current());
        match order {
            Some(leg) => outcome.of_leg(leg),
            None => outcome,
        }
    }
}

/// Formats the request of a line for people.
pub(super) fn request_text(Triplet { from, to, amount }: Triplet, order: Option<&CheckedLeg>) -> String {
    order.map_or_else(|| transfer_text(from, to, amount), |order| request_text_of(order, &order.action()))
}

pub(super) fn has_expired(reply: &Reply) -> bool {
    matches!(reply, Ok(Receipt { outcome: Outcome::Unknown(Unknown { why: Why::Expired, .. }), .. }))
}

/// Returns true if a site has turned a line away, which it does at once only for the time in its id.
pub(super) fn is_turned_away(reply: &Reply) -> bool {
    matches!(reply, Err(ClientError::NotReady(error)) if error.has_code(FailureCode::NotReady))
}

/// Returns true if a site has not accepted a line that it was to decide at once.
pub(super) fn is_deferred(reply: &Reply) -> bool {
    let error = match reply {
        Ok(Receipt { outcome: Outcome::Unknown(Unknown { why: Why::Deadline { last, .. }, .. }), .. }) => last.as_ref(),
        Err(ClientError::NotReady(error)) => Some(error),
        _ => None,
    };
    error.is_some_and(|error| error.has_code(FailureCode::Busy))
}

/// Returns true if the home answers, but needs a settlement to decide.
fn waits_for_money(why: &Why) -> bool {
    let Why::Deadline { last: Some(error), .. } = why else { return false };
    matches!(&**error, NodeError::Failed { failure, .. } if failure.code == FailureCode::TimedOut)
}

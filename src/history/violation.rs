//! Rules that a history can violate, and the texts that describe a violation.
//!
//! A *history* has the requests of clients, and the answers that they got. A *story* is its part about one request.

use std::fmt;

use super::{Content, Executed, FinalDecision, RequestIdentity, Story};
use crate::ledger::Action;
use crate::output::render::{action_text_of, refusal_text};
use crate::types::{AccountId, Unit};

/// A rule that was violated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// A request has two outcomes.
    OneOutcome,
    /// An approved request is missing, occurs twice, or is another entry than reported.
    ApprovedOnce,
    /// A refused request was executed.
    RefusedNever,
    /// A request was executed more than once.
    AtMostOnce,
    /// A request was reported as settled by a block that does not contain it.
    ToldHeight,
    /// An expired request was executed.
    ExpiredNever,
    /// A request was executed although every attempt was turned away.
    TurnedAwayNever,
    /// An entry was never requested.
    AskedFor,
    /// A conflict was reported, but the id had no other use.
    TrueConflict,
    /// An answer ignores an earlier approval.
    CountsBefore,
    /// An answer contains an amount that could never be spent.
    Spendable,
    /// The reason of a refusal is wrong.
    TrueReason,
    /// The entries of a home are not in the order of their approvals.
    RealTimeOrder,
    /// A balance was never correct.
    TrueBalance,
    /// An answer has a smaller height than the client had already seen.
    GoesBack,
}

impl Rule {
    /// Returns the rule's name for programs.
    pub fn code(self) -> &'static str {
        match self {
            Self::OneOutcome => "one_outcome",
            Self::ApprovedOnce => "approved_once",
            Self::RefusedNever => "refused_never",
            Self::AtMostOnce => "at_most_once",
            Self::ToldHeight => "told_height",
            Self::ExpiredNever => "expired_never",
            Self::TurnedAwayNever => "turned_away_never",
            Self::AskedFor => "asked_for",
            Self::TrueConflict => "true_conflict",
            Self::CountsBefore => "counts_before",
            Self::Spendable => "spendable",
            Self::TrueReason => "true_reason",
            Self::RealTimeOrder => "real_time_order",
            Self::TrueBalance => "true_balance",
            Self::GoesBack => "goes_back",
        }
    }

    /// Returns the rules in docs/internals/protocol.md that it belongs to.
    pub fn cites(self) -> &'static str {
        match self {
            Self::ApprovedOnce => "R7, R10",
            Self::RealTimeOrder => "R7",
            Self::CountsBefore | Self::Spendable => "R9",
            Self::TrueBalance => "R12",
            Self::GoesBack => "R3",
            _ => "R10",
        }
    }
}

/// A contradiction between answers and data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The violated rule.
    pub rule: Rule,
    /// The request in question, if there is one.
    pub about: Option<RequestIdentity>,
    /// A description.
    pub what: String,
}

impl Violation {
    pub(super) fn of(rule: Rule, identity: RequestIdentity, what: String) -> Self {
        Self { rule, about: Some(identity), what }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { rule, about, what } = self;
        write!(f, "{} ({}): ", rule.cites(), rule.code())?;
        if let Some((account, id)) = about {
            write!(f, "id {id} of {account}: ")?;
        }
        f.write_str(what)
    }
}

/// Returns the content as text, such as `A→B 20` or `open x@A`.
pub(super) fn content_text(from: AccountId, (to, amount): Content) -> String {
    action_text_of(&Action::of_triplet(from, to, amount))
}

pub(super) fn action_content(action: &Action) -> (AccountId, Content) {
    let (from, to, amount) = action.triplet();
    (from, (to, amount))
}

/// Describes an outcome and its content.
pub(super) fn outcome_text(outcome: &FinalDecision, (to, amount): Content) -> String {
    let asked = format!("{amount} to {to}");
    match outcome {
        FinalDecision::Approved(origin, seq) => format!("{asked} was approved as {origin}:{seq}"),
        FinalDecision::Refused(grounds) => format!("{asked} was refused ({})", refusal_text(grounds, Unit::current())),
    }
}

/// Describes all facts about a request.
pub(super) fn story_text(from: AccountId, story: &Story) -> String {
    let asked = story.asked.first().map_or_else(String::new, |(_, content)| content_text(from, *content));
    let outcome_text = match &story.outcome {
        Some((outcome, content, answered)) => format!("{}, heard at {answered}", outcome_text(outcome, *content)),
        None => "no outcome was heard".to_owned(),
    };
    format!("{asked}, asked for {} times, first at {}: {outcome_text}", story.asked.len(), story.first_asked())
}

/// Describes an entry that a request has become.
pub(super) fn executed_text(from: AccountId, (origin, seq, content, height): &Executed) -> String {
    let settled = height.map_or("not settled".to_owned(), |height| format!("settled at height {height}"));
    format!("{origin}:{seq} {}, {settled}", content_text(from, *content))
}

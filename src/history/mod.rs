//! Checks the answers that clients got against the chain and the logs of the nodes. No IO.
//!
//! - [`History`] collects requests and answers with their times. [`read`] reads a file of them as [`HistoryLine`]s.
//! - [`Chain`] has the settled state at each height. It is a part of the [`Evidence`].
//! - [`Witness::judge`] compares a history with the evidence, and returns each [`Violation`] of a [`Rule`].
//!
//! docs/internals/client-history.md describes the file format.
//!
//! Times come from one monotonic clock, and only their order counts. The time of a call is read before it is sent, and
//! the time of a return after its answer has arrived. So if one call returned before another one began, it really was
//! first.

mod chain;
mod evidence;
mod line;
mod moments;
pub(crate) mod recorded;
mod violation;
mod witness;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

pub use chain::{Chain, ChainState};
pub use evidence::{Evidence, Executed, Exempt, Judged};
pub use line::{HistoryLine, LineError, Op, Told, read};
pub use recorded::{balance_line, outcome_line, receipt_line};
pub use violation::{Rule, Violation};
pub use witness::Witness;

use crate::ledger::refusal::Refusal;
use crate::ledger::{Action, Grounds, Request};
use crate::types::{AccountId, Amount, Height, NodeId, Seq, TransferId};
use crate::wire::client::Balance;

/// Identity of a request (R10): the id, and the account that is debited or opened.
pub type RequestIdentity = (AccountId, TransferId);

/// Content of a request: the credit account and the amount. An opening credits its own account with 0.
pub type Content = (AccountId, Amount);

/// Returns the identity of a request.
pub fn identity(request: &Request) -> RequestIdentity {
    (request.from, request.id)
}

/// Returns the content of a request.
pub fn content(request: &Request) -> Content {
    (request.to, request.amount)
}

/// Final decision about a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FinalDecision {
    /// Approved as this entry.
    Approved(NodeId, Seq),
    /// Refused for a reason that depends on the state. Refusals of malformed requests are not outcomes.
    Refused(Grounds),
}

/// All facts about one identity.
#[derive(Clone, Debug, Default)]
pub struct Story {
    /// The time and content of each request.
    pub asked: Vec<(u64, Content)>,
    /// The outcome, the content that it belongs to, and the time at which a client first got it.
    pub outcome: Option<(FinalDecision, Content, u64)>,
    /// Each height at which the request was reported as settled, with the time of the first such report. More than one
    /// height is a violation.
    pub heights: BTreeMap<Height, u64>,
    /// The time of the first answer `expired`, and the number of requests until then.
    pub expired: Option<(u64, usize)>,
    /// The contents that were answered with a conflict.
    pub conflicts: Vec<Content>,
    /// Number of answers that say that nothing was decided.
    pub turned_away: usize,
}

impl Story {
    /// Returns the time of the first request.
    pub fn first_asked(&self) -> u64 {
        self.asked.iter().map(|(when, _)| *when).min().unwrap_or(u64::MAX)
    }

    /// Returns true if the identity was also used with another content.
    pub fn has_other_content(&self, content: Content) -> bool {
        self.asked.iter().any(|(_, other)| *other != content)
    }
}

/// A balance that a node has returned.
#[derive(Clone, Debug)]
pub struct BalanceRead {
    /// The time of the query.
    pub called: u64,
    /// The time of the answer.
    pub returned: u64,
    /// True if the node had to collect all logs first.
    pub fresh: bool,
    /// The greatest height that the client had seen, which the query contained.
    pub seen: Height,
    /// The node that answered.
    pub node: NodeId,
    /// The answer.
    pub balance: Balance,
}

/// Requests of clients, and the answers to them.
#[derive(Default)]
pub struct History {
    /// All requests by identity.
    pub stories: BTreeMap<RequestIdentity, Story>,
    /// All balances that nodes have returned.
    pub reads: Vec<BalanceRead>,
    /// True if no other client ever used this bank. Then each entry must belong to a request in the history.
    pub complete: bool,
    /// Contradictions between answers that were found while they were added.
    pub violations: Vec<Violation>,
}

impl History {
    fn story(&mut self, identity: RequestIdentity) -> &mut Story {
        self.stories.entry(identity).or_default()
    }

    /// Adds a request that a client is about to send.
    pub fn asked(&mut self, identity: RequestIdentity, content: Content, when: u64) {
        self.story(identity).asked.push((when, content));
    }

    /// Adds an outcome. Returns true if it was already known (R10).
    ///
    /// # Errors
    /// If the same identity already has another outcome or content.
    pub fn decided(
        &mut self,
        identity: RequestIdentity,
        content: Content,
        outcome: FinalDecision,
        when: u64,
    ) -> Result<bool, Violation> {
        let story = self.story(identity);
        match &mut story.outcome {
            None => {
                story.outcome = Some((outcome, content, when));
                Ok(false)
            }
            Some((before, earlier_content, first_answered))
                if (&*before, &*earlier_content) == (&outcome, &content) =>
            {
                *first_answered = when.min(*first_answered);
                Ok(true)
            }
            Some((before, earlier_content, _)) => {
                let before = violation::outcome_text(before, *earlier_content);
                let now = violation::outcome_text(&outcome, content);
                Err(Violation::of(Rule::OneOutcome, identity, format!("{before}, and {now}")))
            }
        }
    }

    /// Adds the height at which a client was told that the request is settled.
    pub fn settled_at(&mut self, identity: RequestIdentity, height: Height, when: u64) {
        let first_answered = self.story(identity).heights.entry(height).or_insert(when);
        *first_answered = when.min(*first_answered);
    }

    /// Adds an answer `expired`.
    pub fn expired(&mut self, identity: RequestIdentity, when: u64) {
        let story = self.story(identity);
        story.expired.get_or_insert((when, story.asked.len()));
    }

    /// Adds an answer that reports a conflict.
    pub fn conflict(&mut self, identity: RequestIdentity, content: Content) {
        self.story(identity).conflicts.push(content);
    }

    /// Adds an answer that says that nothing was decided.
    pub fn turned_away(&mut self, identity: RequestIdentity) {
        self.story(identity).turned_away += 1;
    }

    /// Checks the refusal of a malformed request, such as one with the amount 0. Such a refusal is not an outcome.
    ///
    /// # Errors
    /// If the reason does not apply to the request.
    pub fn refused_by_form(identity: RequestIdentity, content: Content, refusal: &Refusal) -> Result<(), Violation> {
        let (from, _) = identity;
        let (to, amount) = content;
        let opens = matches!(Action::of_triplet(from, to, amount), Action::Open { .. });
        let is_correct = match refusal {
            Refusal::AmountZero => amount == Amount::ZERO,
            Refusal::SameAccount => from == to && !opens,
            // This includes `NotHome`: after a node has left the bank, another one is the home of its accounts.
            _ => true,
        };
        let what = || format!("{} is refused as {}", violation::content_text(from, content), refusal.code());
        is_correct.ok_or_else(|| Violation::of(Rule::TrueReason, identity, what()))
    }
}

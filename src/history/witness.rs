//! Compares all answers in a history with the chain and the logs. The order of requests and answers in real time
//! counts, too.
//!
//! A *story* is all that clients sent and received for one request. A node is *doubled* while two processes run as that
//! node, and *destroyed* if it has lost its store; both excuse some answers. The *identity* of a request is its debit
//! account and its id, and its *content* is its credit account and its amount. The checks have the numbers of their
//! rules in `docs/internals/protocol.md`.

mod funds;

use std::cell::Cell;
use std::collections::BTreeMap;

use super::evidence::{Evidence, Executed, Exempt, Judged};
use super::moments::{EntryTimes, TimeIndex};
use super::violation::{action_content, content_text, executed_text, story_text};
use super::{FinalDecision, History, RequestIdentity, Rule, Story, Violation};
use crate::ledger::home::is_of_home;
use crate::ledger::{Action, Entry, Operation};
use crate::types::{AccountId, Amount, Height, NodeId, Seq};

/// Result of one check.
type CheckResult = Result<(), Violation>;

/// A history with the data to compare, indexed for the checks below.
pub struct Witness<'a> {
    history: &'a History,
    evidence: Evidence<'a>,
    exempt: &'a Exempt,
    /// The entries in the chain and the logs, by request. More than one for a request is a violation.
    executed: BTreeMap<RequestIdentity, Vec<Executed>>,
    /// Entries whose requests are in the history, ordered by home and seq.
    entries: Vec<EntryTimes>,
    moments: TimeIndex,
    /// Accounts that a client knew to be open: the height of the opening, and the time at which the client learned of
    /// it.
    opened: BTreeMap<AccountId, (Height, u64)>,
    /// Number of answers that the evidence can neither confirm nor refute.
    open: Cell<u64>,
}

/// Returns true for the end of a hold, which a home can also append without a request.
fn is_end_of_hold(action: &Action) -> bool {
    matches!(action, Action::Hold { amount: Amount::ZERO, .. })
}

impl<'a> Witness<'a> {
    /// Prepares the check of a finished history.
    pub fn new(history: &'a History, mut evidence: Evidence<'a>, exempt: &'a Exempt) -> Self {
        let chain = evidence.chain;

        // The log of a node that is behind also contains settled entries.
        for (home, log) in &mut evidence.logs {
            log.retain(|entry| entry.seq > chain.tip().watermark(*home));
        }

        let unsettled = evidence.logs.values().flatten().map(|entry| (None, *entry));
        let all = chain.entries().map(|(height, entry)| (Some(height), entry)).chain(unsettled);
        let mut executed = BTreeMap::<RequestIdentity, Vec<Executed>>::new();
        let mut entries = Vec::new();
        for (height, entry) in all {
            let (account, content) = action_content(&entry.operation.action);
            let identity = (account, entry.operation.id);
            executed.entry(identity).or_default().push((entry.origin, entry.seq, content, height));
            if let Some(story) = history.stories.get(&identity) {
                let approval = FinalDecision::Approved(entry.origin, entry.seq);
                let confirmed =
                    story.outcome.as_ref().filter(|(outcome, ..)| *outcome == approval).map(|(.., answered)| *answered);
                entries.push(EntryTimes { entry, height, requested: story.first_asked(), confirmed });
            }
        }

        entries.sort_by_key(|moment| (moment.entry.origin, moment.entry.seq));
        let moments = TimeIndex::new(&entries);

        // An opening credits its own account with 0.
        let opened = history.stories.iter().filter_map(|((account, _), story)| match &story.outcome {
            Some((FinalDecision::Approved(..), (to, Amount::ZERO), _)) if to == account => {
                story.heights.iter().next().map(|(height, answered)| (*account, (*height, *answered)))
            }
            _ => None,
        });
        let opened = opened.collect();

        Self { history, evidence, exempt, executed, entries, moments, opened, open: Cell::new(0) }
    }

    /// Returns all entries that a request has become.
    pub fn executed(&self, identity: &RequestIdentity) -> &[Executed] {
        self.executed.get(identity).map_or(&[], Vec::as_slice)
    }

    /// Checks all rules.
    pub fn judge(&self) -> Judged {
        let mut violations = self.history.violations.clone();
        violations.extend(self.r10_every_entry_was_requested());
        for (identity, story) in &self.history.stories {
            let results = [
                self.r10_exactly_once(identity, story),
                self.r10_settled_at_the_reported_height(identity, story),
                self.r10_expired_requests_are_not_executed(identity, story),
                self.r10_turned_away_requests_are_not_executed(identity, story),
                self.r10_conflicts_have_another_content(identity, story),
                self.refusal_is_correct(identity, story),
            ];
            violations.extend(results.into_iter().filter_map(Result::err));
        }
        violations.extend(self.r7_entries_are_in_real_time_order());
        violations.extend(self.history.reads.iter().filter_map(|read| self.balance_is_correct(read).err()));
        Judged { violations, open: self.open.get() }
    }

    fn violation(&self, rule: Rule, identity: &RequestIdentity, story: &Story) -> CheckResult {
        let there: Vec<_> = self.executed(identity).iter().map(|entry| executed_text(identity.0, entry)).collect();
        let there = if there.is_empty() { "not there".to_owned() } else { there.join(" and ") };
        let what = format!("{}; in chain and logs it is {there}", story_text(identity.0, story));
        Err(Violation::of(rule, *identity, what))
    }

    /// Counts an answer that cannot be checked.
    fn count_unchecked(&self) {
        self.open.set(self.open.get() + 1);
    }

    /// Checks that each entry was requested with the same content (R10).
    fn r10_every_entry_was_requested(&self) -> Vec<Violation> {
        if !self.history.complete {
            return Vec::new();
        }
        let not_asked = |(identity, executions): (&RequestIdentity, &Vec<Executed>)| {
            let asked = self.history.stories.get(identity).map_or(&[][..], |story| &story.asked);
            let is_unrequested = |(origin, seq, content, _): &&Executed| {
                let action = Action::of_triplet(identity.0, content.0, content.1);
                let entry = Entry { origin: *origin, seq: *seq, operation: Operation { id: identity.1, action } };
                !asked.iter().any(|(_, requested_content)| requested_content == content)
                    && !self.evidence.chain.tip().is_within_an_account(&action)
                    && !is_end_of_hold(&action)
                    // Advances and repayments.
                    && !is_of_home(&entry)
            };
            let unexplained = executions.iter().find(is_unrequested)?;
            let what = format!("nobody asked for it; it is {}", executed_text(identity.0, unexplained));
            Some(Violation::of(Rule::AskedFor, *identity, what))
        };
        self.executed.iter().filter_map(not_asked).collect()
    }

    /// Checks that each approved request exists exactly once, as the reported entry; each refused one never; and each
    /// one without a known outcome at most once (R7, R10). A home with a lost store may lack unsettled entries.
    fn r10_exactly_once(&self, identity: &RequestIdentity, story: &Story) -> CheckResult {
        let executions = self.executed(identity);
        let destroyed = self.exempt.destroyed.contains(&identity.0.home());
        if executions.len() > 1 {
            return self.violation(Rule::AtMostOnce, identity, story);
        }
        match (&story.outcome, executions) {
            (Some((FinalDecision::Approved(origin, seq), requested_content, _)), [(found, at, content, _)]) => {
                let is_as_reported = (found, at, content) == (origin, seq, requested_content);
                // The entry was lost with the store, and the client may have repeated the request.
                let is_gone = destroyed && self.evidence.chain.entry(*origin, *seq).is_none();
                if is_as_reported || is_gone { Ok(()) } else { self.violation(Rule::ApprovedOnce, identity, story) }
            }
            (Some((FinalDecision::Approved(origin, seq), ..)), _) => {
                // The chain has all entries up to a home's highest settled seq, except those lost with a store (R16).
                let settled = self.evidence.chain.entry(*origin, *seq).is_some();
                if !settled && destroyed {
                    return Ok(());
                }
                if !settled && self.evidence.not_heard.contains(origin) {
                    self.count_unchecked();
                    return Ok(());
                }
                self.violation(Rule::ApprovedOnce, identity, story)
            }
            (Some((FinalDecision::Refused(_), ..)), [_, ..]) if !destroyed => {
                self.violation(Rule::RefusedNever, identity, story)
            }
            _ => Ok(()),
        }
    }

    /// Checks that each request is settled at the reported height (R10).
    ///
    /// If a majority have lost their stores, the last block may be gone: a home reports it as settled before any node
    /// has applied it.
    fn r10_settled_at_the_reported_height(&self, identity: &RequestIdentity, story: &Story) -> CheckResult {
        let found = self.executed(identity).first().and_then(|(.., height)| *height);
        let home = identity.0.home();
        let nodes = self.evidence.chain.tip().watermarks().len();
        let has_majority = 2 * self.exempt.destroyed.len() < nodes;
        let excused = self.evidence.not_heard.contains(&home) || !has_majority;
        let is_excused = |reported: &Height| *reported > self.evidence.chain.height() && excused;
        let is_wrong = |reported: &&Height| found != Some(**reported) && !(found.is_none() && is_excused(reported));
        match story.heights.keys().find(is_wrong) {
            Some(reported) => {
                let what = format!("reported as settled at height {reported}; it is at {found:?}");
                Err(Violation::of(Rule::ToldHeight, *identity, what))
            }
            None => Ok(()),
        }
    }

    /// Checks that a request was not executed if its only attempt was answered `expired` (R10).
    fn r10_expired_requests_are_not_executed(&self, identity: &RequestIdentity, story: &Story) -> CheckResult {
        match story.expired {
            Some((_, 1)) if story.asked.len() == 1 && !self.executed(identity).is_empty() => {
                self.violation(Rule::ExpiredNever, identity, story)
            }
            _ => Ok(()),
        }
    }

    /// Checks that a request was not executed if all answers were `busy` or `not ready` (R10).
    fn r10_turned_away_requests_are_not_executed(&self, identity: &RequestIdentity, story: &Story) -> CheckResult {
        let always = !story.asked.is_empty() && story.turned_away == story.asked.len();
        if always && !self.executed(identity).is_empty() {
            return self.violation(Rule::TurnedAwayNever, identity, story);
        }
        Ok(())
    }

    /// Checks that each conflict has another request with the same identity and other content (R10).
    fn r10_conflicts_have_another_content(&self, identity: &RequestIdentity, story: &Story) -> CheckResult {
        if !self.history.complete {
            return Ok(());
        }

        match story.conflicts.iter().find(|content| !story.has_other_content(**content)) {
            Some(content) => {
                let text = content_text(identity.0, *content);
                let what = format!("{text} is a conflict, but nobody used its id for anything else");
                Err(Violation::of(Rule::TrueConflict, *identity, what))
            }
            None => Ok(()),
        }
    }

    /// Checks the order of a home's entries: a request after a known approval must have a higher seq (R7).
    fn r7_entries_are_in_real_time_order(&self) -> Vec<Violation> {
        let mut violations = Vec::new();
        // For each home: the latest request among the entries so far, which have smaller seqs than the current one.
        let mut latest: BTreeMap<NodeId, (u64, Seq)> = BTreeMap::new();
        for EntryTimes { entry: Entry { origin, seq, .. }, requested, confirmed, .. } in &self.entries {
            if let (Some(confirmed), Some((after, earlier))) = (confirmed, latest.get(origin))
                && confirmed < after
            {
                let what = format!(
                    "{origin}:{seq} was confirmed at {confirmed}, before {origin}:{earlier} was requested at {after}"
                );
                violations.push(Violation { rule: Rule::RealTimeOrder, about: None, what });
            }
            let latest = latest.entry(*origin).or_insert((*requested, *seq));
            if *requested > latest.0 {
                *latest = (*requested, *seq);
            }
        }
        violations
    }
}

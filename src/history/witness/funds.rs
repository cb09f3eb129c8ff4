//! Checks the answers that depend on the money of an account: refusals and balances.

use super::{CheckResult, Witness};
use crate::history::chain::balance_after;
use crate::history::violation::story_text;
use crate::history::{BalanceRead, FinalDecision, RequestIdentity, Rule, Story, Violation};
use crate::ledger::refusal::Refusal;
use crate::ledger::{Action, Entry};
use crate::types::{AccountId, Amount, Height, NodeId};

/// Whether an answer can be correct.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Possible {
    Yes,
    No,
    /// Unknown, because it depends on the log of a node that could not be read.
    Open,
}

impl Witness<'_> {
    /// Checks the reason of a refusal.
    pub(super) fn refusal_is_correct(&self, identity: &RequestIdentity, story: &Story) -> CheckResult {
        let Some((FinalDecision::Refused(grounds), (_, amount), answered)) = &story.outcome else { return Ok(()) };
        let account = identity.0;
        let asked = story.first_asked();
        let height = grounds.height().unwrap_or_default();

        let possible = match grounds.refusal() {
            Refusal::InsufficientFunds { spendable, not_heard } => {
                // The older of two processes may have contributed an outdated log.
                let doubled = |origin| self.exempt.was_doubled(origin, asked, *answered);
                let counted = |origin: NodeId| !not_heard.contains(&origin) && !doubled(origin);
                self.r9_includes_earlier_approvals(account, asked, height, counted)
                    .map_err(|what| Violation::of(Rule::CountsBefore, *identity, self.with_story(identity, &what)))?;

                let possible = self.could_spend(account, height, *spendable, asked, *answered);
                if *spendable < *amount && possible != Possible::No {
                    possible
                } else if *spendable < *amount && self.is_shared(account) {
                    // The refusal adds up amounts of several homes, which it got at different times.
                    Possible::Open
                } else {
                    let what = format!(
                        "{spendable} was never the spendable amount at height {height}, or it covers the transfer"
                    );
                    return Err(Violation::of(Rule::Spendable, *identity, self.with_story(identity, &what)));
                }
            }
            Refusal::UnknownAccount { account: unknown } => match self.evidence.chain.at(height) {
                Some(bank) if bank.balance(*unknown).is_some() => Possible::No,
                _ if self.opened.get(unknown).is_some_and(|(at, answered)| *at > height && *answered < asked) => {
                    let what = format!("the opening of {unknown} was already reported as settled");
                    return Err(Violation::of(Rule::CountsBefore, *identity, self.with_story(identity, &what)));
                }
                Some(_) => Possible::Yes,
                None => self.judge_missing_data(account.home()),
            },
            Refusal::AccountExists { account } => self.was_opened(*account),
            // The other refusals in a history are those of malformed requests, which `refused_by_form` checks.
            _ => Possible::Yes,
        };

        match possible {
            Possible::No => self.violation(Rule::TrueReason, identity, story),
            Possible::Open => {
                self.count_unchecked();
                Ok(())
            }
            Possible::Yes => Ok(()),
        }
    }

    fn with_story(&self, identity: &RequestIdentity, what: &str) -> String {
        let story = self.history.stories.get(identity).map(|story| story_text(identity.0, story));
        format!("{}; {what}", story.unwrap_or_default())
    }

    /// Judges an answer that needs data beyond the known chain and logs. It can only be correct if the node could not
    /// be read.
    fn judge_missing_data(&self, node: NodeId) -> Possible {
        if self.evidence.not_heard.contains(&node) { Possible::Open } else { Possible::No }
    }

    fn was_opened(&self, account: AccountId) -> Possible {
        let home = account.home();
        let opens = |entry: &Entry| matches!(entry.operation.action, Action::Open { account: new } if new == account);
        let in_log = self.evidence.logs.get(&home).into_iter().flatten().any(opens);
        if self.evidence.chain.tip().balance(account).is_some() || in_log || self.exempt.destroyed.contains(&home) {
            return Possible::Yes;
        }
        self.judge_missing_data(home)
    }

    /// Checks that an answer at `height` includes all credits of `account` of which a client knew before `asked` (R9).
    /// Only considers origins for which `counted` returns true.
    fn r9_includes_earlier_approvals(
        &self,
        account: AccountId,
        asked: u64,
        height: Height,
        counted: impl Fn(NodeId) -> bool,
    ) -> Result<(), String> {
        let counted = |origin: NodeId| origin != account.home() && counted(origin);
        match self.moments.missing_credit(account, asked, height, counted) {
            Some((origin, seq)) => {
                Err(format!("at height {height} it does not count {origin}:{seq}, which was approved before"))
            }
            None => Ok(()),
        }
    }

    /// Returns true if other nodes can spend money of the same account. A refused first visit opens no part (S4).
    fn is_shared(&self, account: AccountId) -> bool {
        let bank = self.evidence.chain.tip();
        bank.parts_of(account).any(|(part, _)| part != account)
    }

    /// Returns whether `account` could spend exactly `amount` at `height`, at any moment between call and return.
    /// Entries that a client knew before the call are included, and entries that were requested after the return are
    /// not.
    fn could_spend(&self, account: AccountId, height: Height, amount: Amount, called: u64, returned: u64) -> Possible {
        let home = account.home();
        let chain = self.evidence.chain;
        let Some(bank) = chain.at(height) else { return self.judge_missing_data(home) };

        let holds = |entry: &Entry| matches!(entry.operation.action, Action::Hold { from, .. } if from == account);
        // The entries do not show how much money was held at each moment.
        if chain.has_held(account) || self.evidence.logs.get(&home).into_iter().flatten().any(holds) {
            return Possible::Open;
        }
        // The unsettled entries were lost with the store.
        if self.exempt.destroyed.contains(&home) {
            return Possible::Yes;
        }

        let settled = bank.watermark(home);
        let least = self.moments.last_confirmed_before(home, called).max(settled);
        let too_late = self.moments.first_requested_after(home, returned);
        let in_log = self.evidence.logs.get(&home).into_iter().flatten().copied();

        // Replay the home's entries after that block. The answer is possible if the balance equals `amount` at some
        // point from entry `least` on, and before entry `too_late`.
        let mut sum = bank.balance(account);
        let mut reached = settled;
        let mut entries = chain.entries_of(home, settled).chain(in_log);
        loop {
            if reached >= least && sum == Some(amount) {
                return Possible::Yes;
            }
            match entries.next() {
                Some(entry) if too_late.is_none_or(|late| entry.seq < late) => {
                    reached = entry.seq;
                    // The home uses an account from its opening on (A3).
                    let is_opened = entry.operation.action == Action::Open { account };
                    sum = sum.or(is_opened.then_some(Amount::ZERO)).and_then(|sum| balance_after(sum, account, &entry));
                }
                Some(_) => return Possible::No,
                // Later entries may be in a log that could not be read.
                None => return self.judge_missing_data(home),
            }
        }
    }

    /// Checks a balance. The settled amount must be that of its height, and the spendable amount must have been correct
    /// at some moment of the query. A fresh read must include earlier approvals, like a refusal (R9). No height may be
    /// below the one that the client had seen.
    pub(super) fn balance_is_correct(&self, read: &BalanceRead) -> CheckResult {
        let BalanceRead { called, returned, fresh, seen, node, balance } = read;
        let account = balance.account;
        let wrong_balance = |rule, why: String| {
            let settled = balance.settled;
            let height = balance.height;
            let spendable = balance.spendable.map_or_default(|spendable| format!("can spend {spendable}; "));
            let reported =
                format!("{node} reported between {called} and {returned}: {account} {spendable}settled {settled}");
            Err(Violation { rule, about: None, what: format!("{reported} at height {height}; {why}") })
        };

        if balance.height < *seen {
            return wrong_balance(Rule::GoesBack, format!("the client had seen height {seen}"));
        }
        let Some(bank) = self.evidence.chain.at(balance.height) else {
            if self.judge_missing_data(*node) == Possible::No {
                return wrong_balance(Rule::TrueBalance, format!("the chain ends at {}", self.evidence.chain.height()));
            }
            self.count_unchecked();
            return Ok(());
        };

        // Only the home reports `spendable`.
        // An account that only its home's log has opened has nothing settled (A3).
        if bank.balance(account).or(balance.spendable.map(|_| Amount::ZERO)) != Some(balance.settled) {
            return wrong_balance(
                Rule::TrueBalance,
                format!("the settled balance at that height is {:?}", bank.balance(account)),
            );
        }

        // The older of two processes returns outdated data until it notices the other.
        let doubled = self.exempt.was_doubled(account.home(), *called, *returned);
        if !doubled && let Some(amount) = balance.spendable {
            match self.could_spend(account, balance.height, amount, *called, *returned) {
                Possible::No => {
                    return wrong_balance(
                        Rule::TrueBalance,
                        "that was never the spendable amount during the query".to_owned(),
                    );
                }
                Possible::Open => self.count_unchecked(),
                Possible::Yes => {}
            }
        }

        let counted = |origin: NodeId| {
            let exempt = self.exempt.destroyed.contains(&origin) || balance.not_heard.contains(&origin);
            !exempt && !self.exempt.was_doubled(origin, *called, *returned)
        };
        if *fresh && let Err(why) = self.r9_includes_earlier_approvals(account, *called, balance.height, counted) {
            return wrong_balance(Rule::CountsBefore, why);
        }
        Ok(())
    }
}

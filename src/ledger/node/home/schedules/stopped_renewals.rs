//! Tracks the sites that may still renew accounts by a rule that no longer renews them (G5).
//!
//! An offline site follows the old rule. Only a collection that began after the change proves both that the site has
//! the new rule, and that its earlier top-ups are settled. A restart forgets these collections.

use std::collections::BTreeSet;

use super::chores::HEAR_AGAIN_MS_MAX;
use crate::ledger::node::home::{ArrivalNumber, Links, LocalBank};
use crate::ledger::{Bank, ExpiryRule};
use crate::types::{AccountId, NodeId};

/// The pause after the first attempt to hear the sites, in milliseconds. It doubles with each attempt.
const HEAR_AGAIN_MS_MIN: u64 = 1_000;

/// The sites that no collection has heard since a rule stopped renewing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::ledger::node::home) struct StoppedRenewals {
    unheard: BTreeSet<NodeId>,
    /// Collections count if they began at this number or later.
    since: ArrivalNumber,
    /// The time of the steady clock from which the home asks for another collection.
    next_attempt_ms: u64,
    pause_ms: u64,
}

impl StoppedRenewals {
    /// Returns true if a rule that the bank has just got takes accounts from a rule that renews.
    pub(in crate::ledger::node::home) fn begin_with(bank: &Bank, new: &ExpiryRule) -> bool {
        // The last of the longest rules is the new one, and the one before it has covered these accounts so far.
        let mut rules: Vec<_> = bank.expiry_history().filter(|rule| new.prefix.starts_with(&*rule.prefix)).collect();
        rules.sort_by_key(|rule| rule.prefix.len());
        !new.renew && rules.iter().rev().nth(1).is_some_and(|earlier| earlier.renew)
    }

    /// Starts to wait for all other sites.
    pub(in crate::ledger::node::home) fn new(local: &LocalBank, since: ArrivalNumber) -> Self {
        Self { unheard: local.bank.nodes().filter(|site| *site != local.me).collect(), since, ..Self::default() }
    }

    /// Returns the state of a process that has not seen the rules change.
    pub(in crate::ledger::node::home) fn at_start(local: &LocalBank, since: impl FnOnce() -> ArrivalNumber) -> Self {
        let has_stopped = |rule: &ExpiryRule| !rule.renew && was_renewed(&local.bank, &rule.prefix);
        if !local.bank.expiry_rules().iter().any(has_stopped) {
            return Self::default();
        }

        // Hundreds of shops may start each morning, so they ask for collections only when an account has expired.
        Self { next_attempt_ms: if local.is_shop() { u64::MAX } else { 0 }, ..Self::new(local, since()) }
    }

    pub(super) fn unheard(&self) -> &BTreeSet<NodeId> {
        &self.unheard
    }

    /// Returns true if some site may have an unsettled renewal of this account by an earlier rule.
    pub(super) fn affect(&self, bank: &Bank, account: AccountId) -> bool {
        !self.unheard.is_empty() && was_renewed(bank, account.name())
    }

    pub(super) fn note_collection(&mut self, began: ArrivalNumber, not_heard: &BTreeSet<NodeId>) {
        if began >= self.since {
            self.unheard.retain(|site| not_heard.contains(site));
        }
    }

    /// Returns true if the home should ask for a collection now. A site must be heard while it is connected, because it
    /// may be offline again when an account expires.
    ///
    /// The pauses between the attempts double, up to ten minutes.
    pub(super) fn begin_attempt(&mut self, links: &Links, now_ms: u64) -> bool {
        if now_ms < self.next_attempt_ms || self.unheard.is_subset(links.unheard()) {
            return false;
        }

        self.pause_ms = (2 * self.pause_ms).clamp(HEAR_AGAIN_MS_MIN, HEAR_AGAIN_MS_MAX);
        self.next_attempt_ms = now_ms.saturating_add(self.pause_ms);
        true
    }

    pub(super) fn end_pause(&mut self) {
        self.next_attempt_ms = 0;
    }
}

/// Returns true if a present or replaced rule renews the accounts with this name.
fn was_renewed(bank: &Bank, name: &str) -> bool {
    bank.expiry_history().any(|rule| rule.renew && name.starts_with(&*rule.prefix))
}

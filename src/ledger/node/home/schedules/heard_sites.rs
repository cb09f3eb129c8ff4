//! Tracks up to which time the approvals of each other site are settled (G3).
//!
//! Any site may have renewed an account while it was offline, so the sweep of such an account waits until every site is
//! *heard* since the account's end. The sites need not be online at the same time. A restart forgets what was heard.

use std::collections::{BTreeMap, BTreeSet};

use crate::ledger::Block;
use crate::ledger::node::home::LocalBank;
use crate::types::NodeId;

/// How far the clock of a healthy site may differ from the voters' time.
pub(super) const CLOCK_ERROR_MAX_MS: u64 = 60_000;

/// For each site, a time of the voters before which the chain has all its approvals.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::ledger::node::home) struct HeardSites(BTreeMap<NodeId, u64>);

impl HeardSites {
    /// Records a collection that began after `began_ms`, and has settled the whole logs of all sites but `not_heard`.
    pub(super) fn note_collection(&mut self, local: &LocalBank, not_heard: &BTreeSet<NodeId>, began_ms: u64) {
        for site in local.bank.nodes().filter(|site| !not_heard.contains(site)) {
            self.note(site, began_ms);
        }
    }

    /// Records the last entry of each site in a block. A log is settled in order, so this also hears a site that is too
    /// busy for any block to hold its whole log.
    pub(super) fn note_block(&mut self, block: &Block, voters_ms: u64) {
        for run in block.runs() {
            let last_ms = block.extras_of(run.origin).times_ms().take(run.operations.len()).last().flatten();

            // A clock that is far ahead proves nothing, because it may have been corrected before the next entry.
            if let Some(last_ms) = last_ms.filter(|ms| *ms <= voters_ms.saturating_add(CLOCK_ERROR_MAX_MS)) {
                self.note(run.origin, last_ms.min(voters_ms));
            }
        }
    }

    fn note(&mut self, site: NodeId, ms: u64) {
        let heard_ms = self.0.entry(site).or_default();
        *heard_ms = ms.max(*heard_ms);
    }

    /// Returns the other sites that may have unsettled approvals from before `since_ms`.
    pub(in crate::ledger::node::home) fn missing(
        &self,
        local: &LocalBank,
        since_ms: u64,
    ) -> impl Iterator<Item = NodeId> {
        local.bank.nodes().filter(move |site| *site != local.me && self.0.get(site) < Some(&since_ms))
    }
}

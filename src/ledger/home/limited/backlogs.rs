//! The sites whose entries wait, as every node knows them (T7).
//!
//! Only a proposer sees that entries wait, so voters pass that on. Such news may be late or repeated: each node's own
//! chain shows when a backlog has ended.

use crate::ledger::home::Home;
use crate::ledger::{Backlog, Backlogs};
use crate::types::{Height, NodeId, Seq};

impl Home {
    pub(crate) fn backlogs(&self) -> &Backlogs {
        &self.limited.backlogs
    }

    /// Returns true if entries of a site wait for its limits. No collection hears it then, although it has a link.
    pub(in crate::ledger::home) fn has_backlog(&self, site: NodeId) -> bool {
        self.limited.backlogs.contains_key(&site)
    }

    /// Records that the limits of a site keep its entries up to `last_seq` out of the chain.
    pub(super) fn record_backlog(&mut self, site: NodeId, last_seq: Seq) {
        self.add_backlogs(&[(site, Backlog { store_since: self.store_since(site), last_seq })].into());
    }

    /// Adds the backlogs that a voter or an earlier process of this node knows.
    pub(crate) fn add_backlogs(&mut self, backlogs: &Backlogs) {
        for (site, backlog) in backlogs {
            let known = self.limited.backlogs.entry(*site).or_insert(*backlog);
            *known = (*backlog).max(*known);
        }
        self.drop_ended_backlogs();
    }

    /// Forgets the backlogs that are settled, or were given up with their site or its store.
    pub(crate) fn drop_ended_backlogs(&mut self) {
        // The fast path: nothing waits.
        if self.limited.backlogs.is_empty() {
            return;
        }
        let mut backlogs = std::mem::take(&mut self.limited.backlogs);
        backlogs.retain(|site, backlog| {
            self.bank.has_node(*site)
                && backlog.store_since >= self.store_since(*site)
                && backlog.last_seq > self.bank.watermark(*site)
        });
        self.limited.cut_logs.retain(|site, _| backlogs.contains_key(site));
        self.sites.set_waiting(backlogs.keys().copied().filter(|site| *site != self.me).collect());
        self.limited.backlogs = backlogs;
    }

    fn store_since(&self, site: NodeId) -> Height {
        self.bank.members().nodes().get(&site).map_or(Height(0), |member| member.since)
    }
}

//! Tracks the limited sites whose entries wait, because their daily limits are used up (T7). The waiting entries of a
//! site are its *backlog*.
//!
//! Only the proposer that cuts a log sees the backlog, so voters report it to the other nodes. Late or repeated reports
//! are harmless, because each node sees in its own chain when a backlog has ended.

use super::LimitedSites;
use crate::ledger::node::home::{Links, LocalBank};
use crate::ledger::{Backlog, Backlogs};
use crate::types::{Height, NodeId, Seq};

impl LimitedSites {
    pub(in crate::ledger::node::home) fn backlogs(&self) -> &Backlogs {
        &self.backlogs
    }

    /// Returns true if entries of a site wait for its limits. No collection hears it then, although it has a link.
    pub(in crate::ledger::node::home) fn has_backlog(&self, site: NodeId) -> bool {
        self.backlogs.contains_key(&site)
    }

    /// Records that the limits of a site keep its entries up to `last_seq` out of the chain.
    pub(super) fn record_backlog(&mut self, local: &LocalBank, links: &mut Links, site: NodeId, last_seq: Seq) {
        self.add_backlogs(local, links, &[(site, Backlog { store_since: store_since(local, site), last_seq })].into());
    }

    /// Adds the backlogs that a voter or an earlier process of this node knows.
    pub(in crate::ledger::node::home) fn add_backlogs(
        &mut self,
        local: &LocalBank,
        links: &mut Links,
        backlogs: &Backlogs,
    ) {
        for (site, backlog) in backlogs {
            let known = self.backlogs.entry(*site).or_insert(*backlog);
            *known = (*backlog).max(*known);
        }
        self.drop_ended_backlogs(local, links);
    }

    /// Forgets the backlogs that are settled, or were given up with their site or its store.
    pub(in crate::ledger::node::home) fn drop_ended_backlogs(&mut self, local: &LocalBank, links: &mut Links) {
        // The fast path: nothing waits.
        if self.backlogs.is_empty() {
            return;
        }

        let mut backlogs = std::mem::take(&mut self.backlogs);
        backlogs.retain(|site, backlog| {
            local.bank.has_node(*site)
                && backlog.store_since >= store_since(local, *site)
                && backlog.last_seq > local.bank.watermark(*site)
        });

        self.cut_logs.retain(|site, _| backlogs.contains_key(site));
        links.set_waiting(backlogs.keys().copied().filter(|site| *site != local.me).collect());
        self.backlogs = backlogs;
    }
}

/// Returns the height since which a site has its current store.
fn store_since(local: &LocalBank, site: NodeId) -> Height {
    local.bank.members().nodes().get(&site).map_or(Height(0), |member| member.since)
}

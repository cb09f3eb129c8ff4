//! Remembers which sites are limited (T8).
//!
//! The chain does not say so, and a section of the access file can be deleted while its shop is still a member. Money
//! would then follow the cards that the shop's thief has named. So a site stays limited, also after a restart, until it
//! shows the certificate of a full node.
//!
//! A restore loses that memory, and its access file may be older than a shop. So the voters *presume* that each shop is
//! limited until they have seen its certificate again.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::LimitedSites;
use crate::ledger::node::home::LocalBank;
use crate::types::NodeId;

impl LimitedSites {
    /// Returns the sites that must stay limited after a restart.
    pub(in crate::ledger::node::home) fn remembered(&self) -> &BTreeSet<NodeId> {
        &self.remembered
    }

    /// Adds the limited sites that the access file, a voter or an earlier process knows. A certificate overrules them.
    pub(in crate::ledger::node::home) fn remember(&mut self, local: &LocalBank, sites: &BTreeSet<NodeId>) {
        let is_full_node = |site: &NodeId| self.full_nodes.contains(site) || (*site == local.me && self.own.is_none());
        let sites: Vec<_> = sites.iter().copied().filter(|site| !is_full_node(site)).collect();

        self.remembered.extend(sites);
        self.update_listed(local);
    }

    /// Counts the shops that have not returned since a restore as limited. A shop shows its certificate when it is
    /// admitted again, so later starts need not presume anything about it.
    pub(in crate::ledger::node::home) fn presume_after_restore(&mut self, local: &LocalBank) {
        // A shop never sees the certificate of another shop, so it could not correct the presumption.
        if !local.is_shop() {
            self.presumed = local.bank.members().shops_away_since_restore().collect();
            self.update_listed(local);
        }
    }

    /// Records that a peer has shown the certificate of a full node.
    pub(in crate::ledger::node::home) fn trust_site(&mut self, local: &LocalBank, site: NodeId) {
        self.full_nodes.insert(site);
        self.remembered.remove(&site);
        self.presumed.remove(&site);
        self.update_listed(local);
    }

    /// Returns the limited members that have no section in the access file.
    pub(super) fn without_section(&self, local: &LocalBank) -> BTreeSet<NodeId> {
        self.remembered.difference(&self.sections).copied().filter(|site| local.bank.has_node(*site)).collect()
    }

    /// Returns the limited members that this node names to a peer. The peer's own access file may already lack a section
    /// that this node still has. A limited peer follows no other shop's replacements, and so needs no full list.
    pub(super) fn limited_to_name(&self, local: &LocalBank, peer: NodeId) -> BTreeSet<NodeId> {
        if local.is_shop() {
            BTreeSet::new()
        } else if self.certified.contains(&peer) {
            self.without_section(local)
        } else {
            self.remembered.iter().copied().filter(|site| local.bank.has_node(*site)).collect()
        }
    }

    fn update_listed(&mut self, local: &LocalBank) {
        let sites = self.sections.union(&self.remembered).chain(&self.presumed).copied();
        self.listed = Arc::new(sites.filter(|site| local.voters.is_shop(*site)).collect());

        for budget in self.budgets.values_mut().chain(&mut self.own) {
            budget.limited_sites = self.listed.clone();
        }
    }
}

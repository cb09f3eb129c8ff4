//! Limited sites: shops whose keys may be stolen. Voters settle only what their limits allow (T3).
//!
//! - `budget.rs` counts the allowances of a site, and `screen.rs` cuts its log. The rest of the log *waits*.
//! - `backlogs.rs` knows at every node whose entries wait.
//! - `own.rs` keeps an honest site within its limits.
//! - `replacements.rs` counts the money that follows the cards which a limited site has replaced.
//!
//! Each voter counts in its memory. No block depends on that, so voters with different limits still have one chain.

mod backlogs;
mod budget;
mod own;
mod replacements;
mod screen;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use self::budget::Budget;
use self::screen::{WaitReason, screen};
use super::{Home, LACKS_MAX, Lack};
use crate::ledger::{
    AllowanceNotice, Backlogs, Block, BlockFault, Candidate, Composition, LogOffer, Logs, SiteAllowance, SiteLimits,
};
use crate::types::{NodeId, Seq};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct LimitedSites {
    /// The peers that have shown the certificate of a limited site.
    shown: BTreeSet<NodeId>,
    /// The sites with a section in the access file, and the members of the bank that have had one.
    listed: Arc<BTreeSet<NodeId>>,
    /// The allowances of the sites with a section. Only voters have them.
    budgets: BTreeMap<NodeId, Budget>,
    backlogs: Backlogs,
    cut_logs: BTreeMap<NodeId, CutLog>,
    /// The time of the steady clock up to which the budgets are refilled.
    refilled_ms: Option<u64>,
    /// False from a start or an outage until a block arrives that was not fetched.
    has_caught_up: bool,
    /// The limits of this node, if it is a limited site, and their use by the chain.
    own: Option<Budget>,
    /// The result of [`Home::forwarders`], cached until the next block.
    forwarders: Option<u64>,
    /// The [`AllowanceNotice::last_seq`] that this node was told last.
    last_seq: Option<Seq>,
}

impl LimitedSites {
    /// Returns the allowances of a site, if the node `me` counts them.
    fn budget_of(&mut self, site: NodeId, me: NodeId) -> Option<&mut Budget> {
        if site == me { self.own.as_mut() } else { self.budgets.get_mut(&site) }
    }
}

/// The last log of a site, of which this proposer has not taken all.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct CutLog {
    log: LogOffer,
    obstacle: WaitReason,
    /// False once a further entry fits.
    is_held: bool,
}

impl Home {
    /// Treats a peer, or this node, as a limited site until the process ends (T1).
    pub(crate) fn limit_site(&mut self, site: NodeId) {
        match site == self.me {
            true => self.limited.own = Some(Budget::default()),
            false => drop(self.limited.shown.insert(site)),
        }
    }

    /// Returns true if a peer has the certificate of a limited site, or limits.
    pub(super) fn may_be_limited(&self, site: NodeId) -> bool {
        self.limited.shown.contains(&site) || self.limited.budgets.contains_key(&site)
    }

    /// Sets the limits of the access file.
    pub(crate) fn set_site_limits(&mut self, by_site: &BTreeMap<NodeId, SiteLimits>) {
        let LimitedSites { listed, budgets, own, .. } = &mut self.limited;
        // Deleting the section of a stolen site must not let money follow its replacements.
        let sites = listed.iter().filter(|site| self.bank.has_node(**site)).chain(by_site.keys());
        *listed = Arc::new(sites.copied().filter(|site| self.voters.is_site(*site)).collect());
        budgets.retain(|site, _| by_site.contains_key(site));
        for (site, limits) in by_site.iter().filter(|(site, _)| self.voters.is_site(**site)) {
            if !self.voters.is_site(self.me) {
                budgets.entry(*site).or_default().limits = limits.clone();
            }
        }
        if let Some(own) = own {
            own.limits = by_site.get(&self.me).cloned().unwrap_or_default();
        }
        budgets.values_mut().chain(own).for_each(|budget| budget.limited_sites = listed.clone());
        self.read_site_limits();
    }

    /// Reads the limits in the present units of the bank.
    pub(super) fn read_site_limits(&mut self) {
        let budgets = self.limited.budgets.values_mut().chain(&mut self.limited.own);
        budgets.for_each(|budget| budget.read_limits(self.bank.units()));
    }

    /// Counts the next block, before it is applied. A voter that returns after days must not hold honest shops back, so
    /// blocks that it fetches then do not count.
    pub(crate) fn count_for_limits(&mut self, block: &Block, is_fetched: bool) {
        if block.height() != self.bank.height().next() {
            return;
        }
        self.limited.forwarders = None;
        self.limited.has_caught_up |= !is_fetched;
        if !self.limited.has_caught_up {
            return;
        }
        self.count_forwarding(block);
        for run in block.runs() {
            let Some(budget) = self.limited.budget_of(run.origin, self.me) else { continue };
            let extras = block.extras_of(run.origin);
            budget.entries.take(run.operations.len() as u64);
            for entry in run.entries() {
                budget.take_money(&self.bank, &entry.operation, extras.details(entry.seq));
            }
        }
    }

    /// Refills the allowances, and finds the sites whose next entry fits by now.
    pub(crate) fn refill_allowances(&mut self) {
        let now_ms = self.clock.now().0;
        self.limited.has_caught_up &= self.limited.budgets.is_empty() || !self.is_cut_off();
        let LimitedSites { budgets, own, cut_logs, refilled_ms, .. } = &mut self.limited;
        let elapsed_ms = now_ms - refilled_ms.replace(now_ms).unwrap_or(now_ms);
        budgets.values_mut().chain(own).for_each(|budget| budget.refill(elapsed_ms));
        cut_logs.retain(|site, cut| cut.log.last() > Some(self.bank.watermark(*site)));
        for (site, cut) in cut_logs.iter_mut().filter(|(_, cut)| cut.is_held) {
            let budget = budgets.get(site).cloned().unwrap_or_default();
            cut.is_held = screen(&self.bank, *site, budget, &cut.log).0.operations.is_empty();
        }
    }

    /// Composes the block to propose from these logs, as far as the limits of their sites allow.
    pub fn compose(&mut self, logs: &Logs) -> Composition {
        let (mut logs, mut cut) = (logs.clone(), Vec::new());
        match &mut logs {
            Logs::Collected(candidates) => {
                for (site, candidate) in candidates {
                    if let Some(log) = self.allowed_log(*site, &candidate.log, &mut cut) {
                        *candidate = Arc::new(Candidate { accepted: None, log });
                    }
                }
            }
            Logs::Offered(offers) => {
                for (site, offer) in offers {
                    if let Some(log) = self.allowed_log(*site, offer, &mut cut) {
                        *offer = Arc::new(log);
                    }
                }
            }
        }
        let mut composition = self.compose_from(&logs);
        // These sites count as not heard. `rejected` would stop them, and `left_out` would delay all refusals (R9).
        composition.excluded.extend(cut.into_iter().map(|origin| (origin, BlockFault::UnknownOrigin { origin })));
        composition
    }

    /// Returns the part of a log that may be settled, or `None` if the site is not limited. Adds the site to `cut` if
    /// it has further entries.
    fn allowed_log(&mut self, site: NodeId, log: &LogOffer, cut: &mut Vec<NodeId>) -> Option<LogOffer> {
        self.limited.shown.get(&site)?;
        let budget = self.limited.budgets.get(&site).cloned().unwrap_or_default();
        let (allowed, obstacle) = screen(&self.bank, site, budget, log);
        cut.extend((obstacle.is_some() || log.truncated).then_some(site));
        match obstacle.filter(|_| self.bank.has_node(site) && !self.voters.is_site(self.me)) {
            Some(obstacle) => {
                self.limited.cut_logs.insert(site, CutLog { log: log.clone(), obstacle, is_held: true });
                self.record_backlog(site, log.last().unwrap_or_default());
            }
            None => drop(self.limited.cut_logs.remove(&site)),
        }
        Some(allowed)
    }

    /// Returns the requests for money that a limited site may make.
    pub(crate) fn allowed_lacks(&mut self, site: NodeId, mut lacks: Vec<Lack>) -> Vec<Lack> {
        let is_held = self.is_held(site);
        let Some(budget) = self.limited.budgets.get_mut(&site).filter(|_| !is_held) else { return Vec::new() };
        lacks.truncate(LACKS_MAX);
        lacks.retain(|lack| self.bank.home_of(lack.to) == site && budget.allows(&self.bank, site, lack.from));
        // Other requests make the receiver open a part for a payee (A4). Each counts as an entry.
        lacks
            .retain(|lack| lack.from.whole() == lack.to.whole() || budget.entries.left() > 0 && budget.entries.take(1));
        lacks
    }

    /// Returns the linked peers that get ALLOWANCE from this voter: limited sites, and all while any entries wait (T7).
    pub(crate) fn peers_to_notify(&self) -> BTreeSet<NodeId> {
        let has_news = |peer: &NodeId| self.limited.shown.contains(peer) || !self.limited.backlogs.is_empty();
        let linked = self.bank.nodes().filter(|peer| *peer != self.me && self.sites.has_link(*peer));
        linked.filter(|peer| has_news(peer) && !self.voters.is_site(self.me)).collect()
    }

    fn is_held(&self, site: NodeId) -> bool {
        self.limited.cut_logs.get(&site).is_some_and(|cut| cut.is_held)
    }

    /// Returns the sites whose next entry has to wait.
    pub(crate) fn held_sites(&self) -> BTreeSet<NodeId> {
        self.limited.cut_logs.keys().copied().filter(|site| self.is_held(*site)).collect()
    }

    pub(crate) fn allowance_notice(&self, site: NodeId) -> AllowanceNotice {
        let left = self.limited.budgets.get(&site).map_or(0, |budget| budget.entries.left());
        let daily_percent = self.limited.budgets.get(&site).map_or(0, Budget::daily_percent);
        let last_seq = Seq(self.bank.watermark(site).0.saturating_add(left));
        AllowanceNotice {
            is_held: self.is_held(site),
            last_seq,
            daily_percent,
            backlogs: self.limited.backlogs.clone(),
        }
    }

    /// Returns the allowances of all limited sites of the bank, and of former ones for which money waits.
    pub(crate) fn site_allowances(&self) -> BTreeMap<NodeId, SiteAllowance> {
        let sites = self.bank.nodes().filter(|site| self.may_be_limited(*site) || self.has_backlog(*site));
        let mut by_site: BTreeMap<_, _> = sites.map(|site| (site, self.site_allowance(site))).collect();
        for (site, accounts) in self.unforwarded() {
            by_site.entry(site).or_default().unforwarded = accounts;
        }
        by_site
    }

    pub(crate) fn site_allowance(&self, site: NodeId) -> SiteAllowance {
        let budget = self.limited.budgets.get(&site);
        let last = self.limited.backlogs.get(&site).map(|backlog| backlog.last_seq).unwrap_or_default();
        let waiting = last.0.saturating_sub(self.bank.watermark(site).0);
        let reason = self.limited.cut_logs.get(&site).map(|cut| cut.obstacle.to_string());
        SiteAllowance {
            waiting,
            reason,
            ..budget.map(|budget| budget.allowance(self.bank.units())).unwrap_or_default()
        }
    }
}

//! Limited sites: shops whose keys may be stolen. Voters settle only what their limits allow (T3).
//!
//! The *allowances* of a site are what is left of its daily limits: a number of entries, and an amount of money.
//!
//! - `budget.rs` counts the allowances of a site, and `screen.rs` cuts its log. The rest of the log *waits*.
//! - `backlogs.rs` knows at every node whose entries wait.
//! - `known.rs` remembers which sites are limited.
//! - `own.rs` keeps an honest site within its limits.
//! - `replacements.rs` counts the money that follows the cards which a limited site has replaced.
//!
//! Each voter counts in its memory. No block depends on that, so voters with different limits still have one chain.

mod backlogs;
mod budget;
mod known;
mod own;
mod replacements;
mod screen;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::successors::ForwardQueue;
use super::{LACKS_MAX, Lack, Links, LocalBank};
use crate::ledger::{AllowanceNotice, Backlogs, Block, Candidate, Deadline, LogOffer, Logs, SiteAllowance, SiteLimits};
use crate::types::{NodeId, Seq};
use budget::Budget;
use screen::{WaitReason, screen};

/// The limits of sites, their use, and the entries that wait for them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct LimitedSites {
    /// The peers that have shown the certificate of a limited site.
    certified: BTreeSet<NodeId>,
    /// The peers whose latest certificate was that of a full node.
    full_nodes: BTreeSet<NodeId>,
    /// The sites with a section in the access file.
    sections: BTreeSet<NodeId>,
    /// The sites that were known to be limited, and have not shown the certificate of a full node since.
    remembered: BTreeSet<NodeId>,
    /// The shops that may have been limited before a restore. Unlike `remembered`, they are neither saved nor passed on.
    presumed: BTreeSet<NodeId>,
    /// The shops among `sections`, `remembered` and `presumed`.
    listed: Arc<BTreeSet<NodeId>>,
    /// The allowances of the sites with a section. Only voters have them.
    budgets: BTreeMap<NodeId, Budget>,
    backlogs: Backlogs,
    cut_logs: BTreeMap<NodeId, CutLog>,
    /// The time of the steady clock up to which the budgets are refilled.
    refilled_ms: Option<u64>,
    /// False after a start or an outage, until a block arrives live instead of being fetched to catch up.
    has_caught_up: bool,
    /// The limits of this node, if it is a limited site, and their use by the chain.
    own: Option<Budget>,
    /// The result of [`Self::forwarders`], cached until the next block.
    forwarders: Option<u64>,
    /// The [`AllowanceNotice::last_seq`] that this node was told last.
    last_seq: Option<Seq>,
}

/// The logs out of which a block may be composed.
pub(super) struct AllowedLogs {
    pub(super) logs: Logs,
    /// The limited sites that have further entries.
    pub(super) cut: Vec<NodeId>,
}

/// The latest log of a site that this proposer had to cut short because of the site's limits.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct CutLog {
    log: LogOffer,
    obstacle: WaitReason,
    /// True while even the first waiting entry does not fit into the allowances.
    is_held: bool,
}

impl LimitedSites {
    /// Treats a peer, or this node, as a limited site until the process ends (T1).
    pub(super) fn limit_site(&mut self, local: &LocalBank, site: NodeId) {
        match site == local.me {
            true => self.own = Some(Budget::default()),
            false => drop(self.certified.insert(site)),
        }

        self.full_nodes.remove(&site);
        self.remember(local, &[site].into());
    }

    /// Returns true if a peer has shown the certificate of a limited site, or has limits in the access file.
    pub(super) fn may_be_limited(&self, site: NodeId) -> bool {
        self.certified.contains(&site) || self.budgets.contains_key(&site)
    }

    /// Returns the allowances of a site, if the node `me` counts them.
    fn budget_of(&mut self, site: NodeId, me: NodeId) -> Option<&mut Budget> {
        if site == me { self.own.as_mut() } else { self.budgets.get_mut(&site) }
    }

    /// Sets the limits of the access file.
    pub(super) fn set_site_limits(&mut self, local: &LocalBank, by_site: &BTreeMap<NodeId, SiteLimits>) {
        let Self { budgets, own, .. } = self;
        budgets.retain(|site, _| by_site.contains_key(site));
        for (site, limits) in by_site.iter().filter(|(site, _)| local.voters.is_shop(**site)) {
            if !local.is_shop() {
                budgets.entry(*site).or_default().limits = limits.clone();
            }
        }
        if let Some(own) = own {
            own.limits = by_site.get(&local.me).cloned().unwrap_or_default();
        }

        self.sections = by_site.keys().copied().collect();
        self.remember(local, &self.sections.clone());
        self.resolve_site_limits(local);
    }

    /// Converts the configured limits to amounts in the bank's current units.
    pub(super) fn resolve_site_limits(&mut self, local: &LocalBank) {
        for budget in self.budgets.values_mut().chain(&mut self.own) {
            budget.read_limits(local.bank.units());
        }
    }

    /// Charges the entries of the next block to the allowances of their sites. Call this before the block is applied.
    /// Blocks that are fetched to catch up do not count, because days of sales would exhaust an honest shop's
    /// allowance.
    pub(super) fn count_for_limits(&mut self, local: &LocalBank, block: &Block, is_fetched: bool) {
        if block.height() != local.bank.height().next() {
            return;
        }

        self.forwarders = None;
        self.has_caught_up |= !is_fetched;
        if !self.has_caught_up {
            return;
        }

        self.count_forwarding(local, block);
        for run in block.runs() {
            let Some(budget) = self.budget_of(run.origin, local.me) else { continue };
            let extras = block.extras_of(run.origin);
            budget.entries.take(run.operations.len() as u64);
            for entry in run.entries() {
                budget.take_money(&local.bank, &entry.operation, extras.details(entry.seq));
            }
        }
    }

    /// Refills the allowances, and releases the sites whose next entry now fits. `wall_ms` is the time by which sweeps
    /// are judged to be due.
    pub(super) fn refill_allowances(&mut self, local: &LocalBank, links: &Links, now: Deadline, wall_ms: u64) {
        let now_ms = now.0;
        self.has_caught_up &= self.budgets.is_empty() || !links.is_cut_off(local);

        let Self { budgets, own, cut_logs, refilled_ms, .. } = self;
        let elapsed_ms = now_ms - refilled_ms.replace(now_ms).unwrap_or(now_ms);
        for budget in budgets.values_mut().chain(own) {
            budget.refill(elapsed_ms);
            budget.wall_ms = wall_ms;
        }

        // Forget the logs that are settled by now, and check the others against the refilled allowances.
        cut_logs.retain(|site, cut| cut.log.last() > Some(local.bank.watermark(*site)));
        for (site, cut) in cut_logs.iter_mut().filter(|(_, cut)| cut.is_held) {
            let budget = budgets.get(site).cloned().unwrap_or_default();
            cut.is_held = screen(&local.bank, *site, budget, &cut.log).0.operations.is_empty();
        }
    }

    /// Returns these logs as far as the limits of their sites allow, and the sites that have further entries.
    pub(super) fn cut_to_limits(&mut self, local: &LocalBank, links: &mut Links, logs: &Logs) -> AllowedLogs {
        let mut logs = logs.clone();
        let mut cut = Vec::new();
        match &mut logs {
            Logs::Collected(candidates) => {
                for (site, candidate) in candidates {
                    if let Some(log) = self.allowed_log(local, links, *site, &candidate.log, &mut cut) {
                        *candidate = Arc::new(Candidate { accepted: None, log });
                    }
                }
            }
            Logs::Offered(offers) => {
                for (site, offer) in offers {
                    if let Some(log) = self.allowed_log(local, links, *site, offer, &mut cut) {
                        *offer = Arc::new(log);
                    }
                }
            }
        }
        AllowedLogs { logs, cut }
    }

    /// Returns the part of a log that may be settled, or `None` if the site is not limited. Adds the site to `cut` if
    /// it has further entries.
    fn allowed_log(
        &mut self,
        local: &LocalBank,
        links: &mut Links,
        site: NodeId,
        log: &LogOffer,
        cut: &mut Vec<NodeId>,
    ) -> Option<LogOffer> {
        if !self.certified.contains(&site) {
            return None;
        }

        let budget = self.budgets.get(&site).cloned().unwrap_or_default();
        let (allowed, obstacle) = screen(&local.bank, site, budget, log);
        cut.extend((obstacle.is_some() || log.truncated).then_some(site));

        if let Some(obstacle) = obstacle
            && local.bank.has_node(site)
            && !local.is_shop()
        {
            self.cut_logs.insert(site, CutLog { log: log.clone(), obstacle, is_held: true });
            self.record_backlog(local, links, site, log.last().unwrap_or_default());
        } else {
            self.cut_logs.remove(&site);
        }
        Some(allowed)
    }

    /// Returns the requests for money that a limited site may make.
    pub(super) fn allowed_lacks(&mut self, local: &LocalBank, site: NodeId, mut lacks: Vec<Lack>) -> Vec<Lack> {
        if self.is_held(site) {
            return Vec::new();
        }
        let Some(budget) = self.budgets.get_mut(&site) else { return Vec::new() };

        lacks.truncate(LACKS_MAX);
        lacks.retain(|lack| local.bank.home_of(lack.to) == site && budget.allows(&local.bank, site, lack.from));
        // Each request to open a payee's part counts as an entry (A4).
        lacks.retain(|lack| lack.part_to_open().is_none() || (budget.entries.left() > 0 && budget.entries.take(1)));
        lacks
    }

    /// Returns the linked peers that get ALLOWANCE from this voter: limited sites, and all while any entries wait (T7)
    /// or a limited member has no section (T8).
    pub(super) fn peers_to_notify(&self, local: &LocalBank, links: &Links) -> BTreeSet<NodeId> {
        let concerns_all = !self.backlogs.is_empty() || !self.without_section(local).is_empty();
        let has_news = |peer: &NodeId| concerns_all || self.certified.contains(peer);
        let linked = local.bank.nodes().filter(|peer| *peer != local.me && links.has_link(*peer));
        linked.filter(|peer| has_news(peer) && !local.is_shop()).collect()
    }

    fn is_held(&self, site: NodeId) -> bool {
        self.cut_logs.get(&site).is_some_and(|cut| cut.is_held)
    }

    /// Returns the sites whose next entry has to wait.
    pub(super) fn held_sites(&self) -> BTreeSet<NodeId> {
        self.cut_logs.keys().copied().filter(|site| self.is_held(*site)).collect()
    }

    /// Returns the ALLOWANCE message that this voter sends to a site.
    pub(super) fn allowance_notice(&self, local: &LocalBank, site: NodeId) -> AllowanceNotice {
        let left = self.budgets.get(&site).map_or(0, |budget| budget.entries.left());
        let daily_percent = self.budgets.get(&site).map_or(0, Budget::daily_percent);
        let last_seq = Seq(local.bank.watermark(site).0.saturating_add(left));
        AllowanceNotice {
            is_held: self.is_held(site),
            last_seq,
            daily_percent,
            backlogs: self.backlogs.clone(),
            limited: self.limited_to_name(local, site),
        }
    }

    /// Returns the allowances of all limited sites of the bank, and of former ones for which money waits.
    pub(super) fn site_allowances(
        &self,
        local: &LocalBank,
        forwarding: &ForwardQueue,
    ) -> BTreeMap<NodeId, SiteAllowance> {
        let sites = local.bank.nodes().filter(|site| !self.trusts(local, *site) || self.has_backlog(*site));
        let mut by_site: BTreeMap<_, _> = sites.map(|site| (site, self.site_allowance(local, site))).collect();
        for (site, accounts) in self.unforwarded(local, forwarding) {
            by_site.entry(site).or_default().unforwarded = accounts;
        }
        by_site
    }

    /// Returns the use of a site's limits, and its waiting entries, for the status.
    pub(super) fn site_allowance(&self, local: &LocalBank, site: NodeId) -> SiteAllowance {
        let budget = self.budgets.get(&site);
        let last = self.backlogs.get(&site).map_or_default(|backlog| backlog.last_seq);
        let waiting = last.0.saturating_sub(local.bank.watermark(site).0);
        let reason = self.cut_logs.get(&site).map(|cut| cut.obstacle.to_string());
        SiteAllowance {
            waiting,
            reason,
            low_cash: budget.and_then(|budget| budget.low_cash(local, site)),
            ..budget.map_or_default(|budget| budget.allowance(local.bank.units()))
        }
    }
}

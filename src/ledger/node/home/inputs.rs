//! The inputs of a home besides orders and blocks: the time, the node's settings, and news about limited sites.
//!
//! Each input goes to the field of [`Home`] that owns it. None makes an entry or an answer.
//!
//! An *allowance* is what a limited site may still spend. Its *backlog* is the entries that wait for more allowance. A
//! [`Lack`] is the request of a site for money from other sites.

use std::collections::{BTreeMap, BTreeSet};

use super::clock::SavedTime;
use super::{Home, Lack, Untimely};
use crate::ledger::{AdvanceAlso, AllowanceNotice, Backlogs, Block, Deadline, Float, Overdraft, SiteLimits};
use crate::types::NodeId;

/// The time.
impl Home {
    /// Sets the time of the steady clock. Call this before each decision, and before a block is applied that may bring
    /// money for pending requests.
    pub fn set_now(&mut self, now: Deadline) {
        self.clock.set_now(now);
    }

    /// Sets the time of the wall clock, which entries get as their time. The home then accepts new ids up to
    /// [`IDS_AHEAD_MAX`](super::IDS_AHEAD_MAX) after that time. Without a call of this function it accepts all.
    ///
    /// A site without a vote takes the time from the voters instead, once it has heard their clocks.
    pub fn keep_time(&mut self, wall_ms: u64) {
        self.clock.set_machine_ms(wall_ms);
        self.local.wall_ms = self.clock.date_ms();
        self.holds.start_quiet_period(self.clock.now());
    }

    /// Gives a site the facts about the time that its earlier process has saved (D7).
    pub(crate) fn resume_time(&mut self, saved: SavedTime) {
        self.clock.resume_time(&self.local, saved);
        self.local.wall_ms = self.clock.date_ms();
    }

    /// Takes over the clocks that another node knows.
    pub fn hear_clocks(&mut self, sender: NodeId, reported: &BTreeMap<NodeId, u64>) {
        self.clock.hear(&self.local, sender, reported);
        self.local.wall_ms = self.clock.date_ms();
    }

    /// Returns and removes the reason why the last id was rejected because of its time.
    pub fn take_untimely(&mut self) -> Option<Untimely> {
        self.clock.take_untimely()
    }
}

/// Settings.
impl Home {
    /// Sets the floats out of which this node advances money, one for each unit.
    pub fn set_floats(&mut self, floats: Vec<Float>) {
        self.floats.configure(floats);
    }

    /// Sets the orders that get advances besides the sales of ordinary accounts.
    pub(crate) fn set_advance_also(&mut self, also: AdvanceAlso) {
        self.floats.also = also;
    }

    /// Sets the accounts that may borrow without having the funds (A15).
    pub(crate) fn set_overdrafts(&mut self, overdrafts: Vec<Overdraft>) {
        self.floats.overdrafts = overdrafts;
    }

    /// Sets the names of the accounts whose money stays at this shop, besides its floats.
    pub(crate) fn set_kept_names(&mut self, names: BTreeSet<String>) {
        self.drain.set_kept_names(names);
    }

    /// Sets the limits of the access file.
    pub(crate) fn set_site_limits(&mut self, by_site: &BTreeMap<NodeId, SiteLimits>) {
        self.limited.set_site_limits(&self.local, by_site);
    }
}

/// Limited sites.
impl Home {
    /// Treats a peer, or this node, as a limited site until the process ends (T1).
    pub(crate) fn limit_site(&mut self, site: NodeId) {
        self.limited.limit_site(&self.local, site);
    }

    /// Records that a peer has shown the certificate of a full node (T8).
    pub(crate) fn trust_site(&mut self, site: NodeId) {
        self.limited.trust_site(&self.local, site);
    }

    /// Adds the limited sites that an earlier process of this node knew (T8).
    pub(crate) fn remember_limited(&mut self, sites: &BTreeSet<NodeId>) {
        self.limited.remember(&self.local, sites);
    }

    /// Counts the shops that have not returned since a restore as limited, until they show their certificates (T8).
    pub(crate) fn presume_limited_after_restore(&mut self) {
        self.limited.presume_after_restore(&self.local);
    }

    /// Counts the next block for the allowances, before it is applied.
    pub(crate) fn count_for_limits(&mut self, block: &Block, is_fetched: bool) {
        self.limited.count_for_limits(&self.local, block, is_fetched);
    }

    /// Counts the requests for money of a limited site, and returns those that it may make.
    pub(crate) fn allowed_lacks(&mut self, site: NodeId, lacks: Vec<Lack>) -> Vec<Lack> {
        self.limited.allowed_lacks(&self.local, site, lacks)
    }

    /// Refills the allowances, and finds the sites whose next entry fits by now.
    pub(crate) fn refill_allowances(&mut self) {
        let now_ms = self.bank_ms().max(self.clock.wall_ms());
        self.limited.refill_allowances(&self.local, &self.links, self.clock.now(), now_ms);
    }

    /// Records what a voter has said about the allowances of this site, and about entries that wait.
    pub(crate) fn hear_allowance(&mut self, notice: &AllowanceNotice) {
        self.limited.hear_allowance(&self.local, &mut self.links, notice);
    }

    /// Adds the backlogs that an earlier process of this node knew.
    pub(crate) fn add_backlogs(&mut self, backlogs: &Backlogs) {
        self.limited.add_backlogs(&self.local, &mut self.links, backlogs);
    }

    /// Forgets the backlogs that are settled, or were given up with their site or its store.
    pub(crate) fn drop_ended_backlogs(&mut self) {
        self.limited.drop_ended_backlogs(&self.local, &mut self.links);
    }
}

//! The parts of the bank that a list, a statement or a report may lack (A7).
//!
//! A node answers from its own chain. That lacks the unsettled entries of sites that it cannot reach, those of
//! *limited sites* that wait until the limits of their site allow them, and sales that a shop has yet to replay after a
//! restore (B8).

use std::collections::BTreeSet;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::remarks::waiting_text;
use super::status::{State, Status};
use super::wall_clock_ms;
use crate::types::{NodeId, nodes_text, unresponsive_text};

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

/// The offset of every time zone is a multiple of this time.
const ZONE_STEP_MS: u64 = HOUR_MS / 4;

/// The reasons why an answer may lack entries that were approved a while ago.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Gaps {
    /// Sites whose entries may be missing: those to which the answering node has no link, those in `waiting`, and
    /// shops that still have to replay sales that a restore has lost.
    pub not_heard: BTreeSet<NodeId>,
    /// Limited sites whose entries wait for their limits. The answering node may be one of them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub waiting: BTreeSet<NodeId>,
    /// The shops that have sales to replay. The answering node may be one of them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) replaying: BTreeSet<NodeId>,
    /// The connected sites that did not respond in time to a till's read or a settlement. Only a client finds these.
    #[serde(skip)]
    pub(crate) slow: BTreeSet<NodeId>,
    /// The connected sites that a till's read has not asked, because its site is offline or its time was over.
    #[serde(skip)]
    pub(crate) unasked: BTreeSet<NodeId>,
    /// The absent shops that had stopped with everything settled, and that `--closed` would therefore accept.
    #[serde(skip)]
    pub(crate) closed: BTreeSet<NodeId>,
    /// The node reaches no majority, so no block settles its own entries either.
    pub is_cut_off: bool,
    /// The node knows that it lacks blocks, or has not caught up since its start.
    pub is_behind: bool,
}

impl Gaps {
    /// Returns the gaps in the answers of a node, or `None` if it hears all sites, and has all blocks that it knows of.
    #[doc(hidden)]
    pub fn of(status: &Status) -> Option<Self> {
        let Status { node, state, peers_up, behind, .. } = status;
        let unlinked = status.unlinked_sites();
        let waiting = status.waiting_sites();
        let replaying = status.access.as_ref().map_or_default(|access| access.replaying.clone());
        let is_cut_off = !unlinked.is_empty() && !status.are_a_majority(peers_up.iter().chain([node]));
        let is_behind = *behind > 0 || *state != State::Ready;
        let not_heard = unlinked.iter().chain(&waiting).chain(&replaying).copied().collect();
        let gaps = Self { not_heard, waiting, replaying, is_cut_off, is_behind, ..Self::default() };
        (gaps != Self::default()).then_some(gaps)
    }

    /// Like [`Gaps::of`], for an answer about the time from `from_ms` until now. A site that has stopped in that time
    /// with everything settled is no gap, if it did so today (V10).
    #[doc(hidden)]
    pub fn since(status: &Status, from_ms: u64) -> Option<Self> {
        Self::during(status, &(from_ms..u64::MAX))
    }

    /// Like [`Gaps::of`], for an answer about a period. An absent site is no gap if its entries of that period are
    /// known to be settled.
    pub(crate) fn during(status: &Status, period_ms: &Range<u64>) -> Option<Self> {
        Self::of(status)?.limited_to(&status.sites_unsettled_in(period_ms))
    }

    /// Removes the absent sites other than these. Returns `None` if no gap is left.
    pub(crate) fn limited_to(mut self, unsettled: &BTreeSet<NodeId>) -> Option<Self> {
        self.not_heard.retain(|site| [&self.waiting, &self.replaying, unsettled].iter().any(|set| set.contains(site)));
        self.is_cut_off &= !unsettled.is_empty();
        (self != Self::default()).then_some(self)
    }

    /// Like [`Gaps::of`], for an answer about the chain alone. That lacks nothing while other sites are merely off.
    pub(crate) fn of_chain(status: &Status) -> Option<Self> {
        Self::of(status).filter(|gaps| gaps.is_cut_off || gaps.is_behind)
    }

    /// Returns a sentence for people about the answer of this node.
    #[doc(hidden)]
    pub fn text(&self, node: NodeId) -> String {
        let mut clauses = Vec::new();
        let explained = [&self.waiting, &self.replaying, &self.slow, &self.unasked];
        let unlinked = explained.into_iter().fold(self.not_heard.clone(), |rest, sites| &rest - sites);
        if !unlinked.is_empty() || self.is_behind || self.not_heard.is_empty() {
            clauses.push(self.text_about_links(node, &unlinked));
        }
        if !self.slow.is_empty() {
            clauses.push(format!("{}, so the newest entries made there may be missing", unresponsive_text(&self.slow)));
        }
        if !self.unasked.is_empty() {
            let sites = nodes_text(&self.unasked);
            clauses.push(format!("node {node} has not asked {sites}, so the newest entries made there may be missing"));
        }
        if !self.waiting.is_empty() {
            clauses.push(format!("{}, and are not settled", waiting_text(&self.waiting)));
        }
        if !self.replaying.is_empty() {
            clauses
                .push(format!("sales of {} that a restore has lost are not replayed yet", nodes_text(&self.replaying)));
        }
        if !self.closed.is_empty() {
            let sites = self.closed.iter().map(|site| site.as_str()).collect::<Vec<_>>().join(",");
            clauses.push(format!(
                "{} stopped with everything settled, so add --closed {sites} if nothing was sold there since",
                nodes_text(&self.closed)
            ));
        }
        clauses.join("; ")
    }

    fn text_about_links(&self, node: NodeId, unlinked: &BTreeSet<NodeId>) -> String {
        let sites = nodes_text(unlinked);
        match self {
            Self { is_cut_off: true, .. } if sites.is_empty() => {
                format!("node {node} is offline, so the entries that are not settled yet are missing")
            }
            Self { is_cut_off: true, .. } => {
                format!("node {node} is offline, so entries of {sites} may be missing, and its own are not settled")
            }
            _ if sites.is_empty() => {
                format!("node {node} is behind, so the newest entries of all sites may be missing")
            }
            Self { is_behind: true, .. } => {
                format!("node {node} is behind and cannot reach {sites}, so entries of all sites may be missing")
            }
            _ => format!("node {node} cannot reach {sites}, so entries made there may be missing"),
        }
    }
}

impl Status {
    /// Returns true if a site has stopped with everything settled, and has not been seen since (V10).
    pub(crate) fn is_closed(&self, site: NodeId) -> bool {
        self.last_heard(site).is_some_and(|last| last.is_closed)
    }

    /// Returns the sites, including this node, that may have entries of a period which the node's chain lacks.
    pub(crate) fn sites_unsettled_in(&self, period_ms: &Range<u64>) -> BTreeSet<NodeId> {
        // A shop that has stopped before the period's last day may have opened again without a connection (V10).
        let last_day_ms = start_of_last_day(period_ms, self.clock_ms.unwrap_or_else(wall_clock_ms));
        let settled_before_ms = |site| self.levels.as_ref()?.settled_before_ms.get(&site).copied();
        let is_settled = |site| {
            let needed_ms = if self.is_closed(site) { last_day_ms } else { period_ms.end };
            settled_before_ms(site) >= Some(needed_ms) || site == self.node && self.log == Some(0)
        };
        self.homes.keys().copied().filter(|site| !self.heirs.contains_key(site) && !is_settled(*site)).collect()
    }
}

/// Returns the start of a period's last day, or of today if the period has not ended.
///
/// A query has no time zone, but a period of whole days begins and ends at the caller's midnight. If its two edges
/// disagree, the later start counts, so that a doubt leads to a warning. If neither can be a midnight, days are in UTC.
fn start_of_last_day(period_ms: &Range<u64>, now_ms: u64) -> u64 {
    let Range { start, end } = *period_ms;
    let last_ms = end.saturating_sub(1).min(now_ms);
    let start_of_day = |midnight_ms: u64| {
        let time_of_day_ms = (last_ms % DAY_MS + DAY_MS - midnight_ms % DAY_MS) % DAY_MS;
        last_ms.saturating_sub(time_of_day_ms)
    };

    // If summer time ends within the period, days that are counted from its start would leave a last day of one hour.
    let has_extra_hour = end.saturating_sub(start) % DAY_MS == HOUR_MS;
    let edges = (!has_extra_hour).then_some(start).into_iter().chain([end]);
    let midnights = edges.filter(|edge_ms| edge_ms.is_multiple_of(ZONE_STEP_MS));
    midnights.map(start_of_day).max().unwrap_or_else(|| start_of_day(0)).max(start)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(time: &str) -> u64 {
        let time = format!("2027-{time}:00Z").parse::<jiff::Timestamp>().unwrap();
        time.as_millisecond().cast_unsigned()
    }

    #[test]
    fn v10_the_last_day_of_a_period_begins_at_the_midnight_of_its_caller() {
        for (period, from, to, now, expected) in [
            ("a past month", "03-01 00:00", "04-01 00:00", "04-09 09:00", "03-31 00:00"),
            ("the current month", "03-01 00:00", "04-01 00:00", "03-17 09:00", "03-17 00:00"),
            ("a future month", "03-01 00:00", "04-01 00:00", "02-17 09:00", "03-01 00:00"),
            ("an evening in New York", "01-01 05:00", "02-01 05:00", "01-17 02:00", "01-16 05:00"),
            ("up to a day of 23 hours in Berlin", "02-28 23:00", "03-28 22:00", "04-09 09:00", "03-27 23:00"),
            ("beyond a day of 25 hours in Berlin", "09-30 22:00", "11-30 23:00", "12-09 09:00", "11-29 23:00"),
            ("up to noon", "03-01 00:00", "03-17 12:00", "04-09 09:00", "03-17 00:00"),
            ("an afternoon", "03-17 14:07", "03-17 18:00", "04-09 09:00", "03-17 14:07"),
            ("any two times", "03-16 09:07", "03-18 09:07", "03-17 09:08", "03-17 00:00"),
        ] {
            assert_eq!(start_of_last_day(&(ms(from)..ms(to)), ms(now)), ms(expected), "{period}");
        }
    }
}

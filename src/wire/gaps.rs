//! The parts of the bank that a list, a statement or a report may lack (A7).
//!
//! A node answers from its own chain. That lacks the unsettled entries of sites that it cannot reach, those of
//! *limited sites* that wait until the limits of their site allow them, and sales that a shop has yet to replay after a
//! restore (B8).

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::remarks::waiting_text;
use super::status::{State, Status};
use super::wall_clock_ms;
use crate::types::{NodeId, nodes_text, unresponsive_text};

/// The reasons why an answer may lack entries that were approved a while ago.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Gaps {
    /// Sites whose entries may be missing: those to which the answering node has no link, those in `waiting`,
    /// shops that still have to replay sales that a restore has lost, and sites that were not heard since the end of
    /// the period.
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
    /// The connected sites whose logs were not settled after the end of the period, by their own clocks (V11).
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) unconfirmed: BTreeSet<NodeId>,
    /// The shops in `not_heard` that have stopped with everything settled. They may have restarted offline (V10).
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub closed: BTreeSet<NodeId>,
    /// The advice about the closed shops, if the reader is a command that could accept them.
    #[serde(skip)]
    pub(crate) closed_advice: Option<ClosedAdvice>,
    /// The node reaches no majority, so no block settles its own entries either.
    pub is_cut_off: bool,
    /// The node knows that it lacks blocks, or has not caught up since its start.
    pub is_behind: bool,
}

/// The next step for a user whose books lack closed shops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClosedAdvice {
    /// Pass `--closed` or `--closed-within`.
    Accept,
    /// Wait for the shops, because they have been off for longer than `--closed-within` allows.
    Repeat,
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

        // Sales that wait for a limit or a replay are missing, however their shop has stopped.
        let mut closed = &(&unlinked - &waiting) - &replaying;
        closed.retain(|site| status.is_closed(*site));

        let gaps = Self { not_heard, waiting, replaying, closed, is_cut_off, is_behind, ..Self::default() };
        (gaps != Self::default()).then_some(gaps)
    }

    /// Like [`Gaps::of`], for an answer about a period that ends at `end_ms`. A running period needs every site
    /// connected. One that has ended needs every log settled after the end, whether its site is connected or not (V11).
    pub(crate) fn until(status: &Status, end_ms: u64) -> Option<Self> {
        let mut gaps = Self::of(status).unwrap_or_default();
        let unsettled = status.sites_unsettled_before(end_ms);

        gaps.not_heard.retain(|site| [&gaps.waiting, &gaps.replaying, &unsettled].iter().any(|set| set.contains(site)));
        gaps.closed.retain(|site| unsettled.contains(site));
        gaps.is_cut_off &= !unsettled.is_empty();

        // Without a majority, no log can be collected, and `is_cut_off` says so for all sites.
        if status.has_passed(end_ms) && !gaps.is_cut_off {
            gaps.unconfirmed = &unsettled - &gaps.not_heard;
            gaps.not_heard.extend(unsettled);
        }
        (gaps != Self::default()).then_some(gaps)
    }

    /// Like [`Gaps::of`], for an answer about the chain alone. That lacks nothing while other sites are merely off.
    pub(crate) fn of_chain(status: &Status) -> Option<Self> {
        Self::of(status).filter(|gaps| gaps.is_cut_off || gaps.is_behind)
    }

    /// Returns true if nothing is missing but shops that have stopped with everything settled.
    pub(crate) fn are_only_closed_shops(&self) -> bool {
        !self.closed.is_empty() && self.not_heard == self.closed && !self.is_cut_off && !self.is_behind
    }

    /// Returns a sentence for people about the answer of this node.
    #[doc(hidden)]
    pub fn text(&self, node: NodeId) -> String {
        let mut clauses = Vec::new();

        // A site that no later clause explains has no link to this node.
        let explained = [&self.waiting, &self.replaying, &self.slow, &self.unasked, &self.unconfirmed];
        let unlinked = explained.into_iter().fold(self.not_heard.clone(), |rest, sites| &rest - sites);
        if !unlinked.is_empty() || self.is_behind || self.not_heard.is_empty() {
            clauses.push(self.text_about_links(node, &unlinked));
        }

        // Sites that are connected, but were not heard.
        if !self.slow.is_empty() {
            clauses.push(format!("{}, so the newest entries made there may be missing", unresponsive_text(&self.slow)));
        }
        if !self.unasked.is_empty() {
            let sites = nodes_text(&self.unasked);
            clauses.push(format!("node {node} has not asked {sites}, so the newest entries made there may be missing"));
        }
        if !self.unconfirmed.is_empty() {
            clauses.push(format!(
                "entries of {} may be missing, because a slow clock or connection has not confirmed the end of the \
                 period there",
                nodes_text(&self.unconfirmed)
            ));
        }

        // Entries that are known, but not in the chain yet.
        if !self.waiting.is_empty() {
            clauses.push(format!("{}, and are not settled", waiting_text(&self.waiting)));
        }
        if !self.replaying.is_empty() {
            clauses
                .push(format!("sales of {} that a restore has lost are not replayed yet", nodes_text(&self.replaying)));
        }

        if !self.closed.is_empty() {
            clauses.push(self.text_about_closed_shops());
        }
        clauses.join("; ")
    }

    fn text_about_closed_shops(&self) -> String {
        let stopped = format!("{} stopped with everything settled", nodes_text(&self.closed));
        let sites = self.closed.iter().map(|site| site.as_str()).collect::<Vec<_>>().join(",");
        match self.closed_advice {
            None => stopped,
            Some(ClosedAdvice::Accept) => format!(
                "{stopped}, so add --closed {sites} if nothing was sold there since, or --closed-within in a nightly job"
            ),
            Some(ClosedAdvice::Repeat) => format!(
                "{stopped}, but earlier than --closed-within allows, so repeat the command after the next opening"
            ),
        }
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

    /// Returns true if a period that ends at `end_ms` has ended by the clock in this status.
    pub(crate) fn has_passed(&self, end_ms: u64) -> bool {
        end_ms <= self.clock_ms.unwrap_or_else(wall_clock_ms)
    }

    /// Returns the sites, including this node, that have or may still make entries which are dated before `end_ms`, and
    /// which the node's chain lacks.
    pub(crate) fn sites_unsettled_before(&self, end_ms: u64) -> BTreeSet<NodeId> {
        let mark_ms = |site: &NodeId| self.levels.as_ref()?.settled_before_ms.get(site).copied();
        let members = self.homes.keys().copied().filter(|site| !self.heirs.contains_key(site));
        members.filter(|site| mark_ms(site) < Some(end_ms)).collect()
    }
}

//! The sites that a shop reaches: over its own links, and through the voters (D2).
//!
//! A *shop* is a site without a vote. Each voter sends it a *roster*: the sites to which that voter has a link, and
//! whether it has a majority. A voter *serves* the shop if it can settle for it.

use std::collections::{BTreeMap, BTreeSet};

use super::{LiaisonTimer, Roster, ShopMessage, SiteState, Steps, send};
use crate::ledger::voters::NODES_EVER_MAX;
use crate::paxos::roles::{RoleMessage, RoleStep};
use crate::types::NodeId;

/// A site, as the voters describe it to a shop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RelayedSite {
    pub site: NodeId,
    /// A voter that has a link with the site, or else any that knows it, and the state that this voter reports.
    pub report: Option<(NodeId, SiteState)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct ShopView {
    me: NodeId,
    voters: BTreeSet<NodeId>,
    /// The peers with a link.
    linked: BTreeSet<NodeId>,
    /// The complete rosters of voters with a link.
    rosters: BTreeMap<NodeId, Roster>,
    /// The voters that hold back entries of this shop, because these exceed its limits. The shop then sells as if it
    /// were cut off (T3).
    held_by: BTreeSet<NodeId>,
}

impl ShopView {
    pub(super) fn new(me: NodeId, voters: BTreeSet<NodeId>) -> Self {
        Self { me, voters, linked: BTreeSet::new(), rosters: BTreeMap::new(), held_by: BTreeSet::new() }
    }

    /// Returns the voters that can be asked for a settlement, in a circle that begins at `first`.
    pub(super) fn serving_voters(&self, first: NodeId) -> impl Iterator<Item = NodeId> {
        self.voters.range(first..).chain(self.voters.range(..first)).copied().filter(|voter| self.serves(*voter))
    }

    pub(super) fn serves(&self, voter: NodeId) -> bool {
        self.has_useful_link(voter) && self.held_by.is_empty()
    }

    /// Returns the voter that passes a message on to a site: `contact` if it can. `None` for the shop's own link.
    pub(super) fn way_to(&self, site: NodeId, contact: NodeId) -> Option<NodeId> {
        let reaches = |voter: &NodeId| self.rosters.get(voter).is_some_and(|roster| is_on(roster, site));
        match reaches(&contact) {
            false if self.linked.contains(&site) => None,
            _ => self.serving_voters(contact).find(reaches).or(Some(contact)),
        }
    }

    pub(super) fn on_link(&mut self, peer: NodeId, is_up: bool) -> Steps {
        if !is_up {
            self.linked.remove(&peer);
            let sites = self.rosters.remove(&peer).into_iter().flat_map(|roster| roster.sites.into_keys());
            return self.report(sites.chain([peer])).into_iter().chain(self.set_held(peer, false)).collect();
        }
        self.linked.insert(peer);
        let mut steps = self.report([peer]);
        if self.voters.contains(&peer) {
            steps.extend(self.poll());
        }
        steps
    }

    /// Notes whether a voter holds back entries of this shop.
    pub(super) fn set_held(&mut self, voter: NodeId, is_held: bool) -> Steps {
        let has_changed = match is_held && self.linked.contains(&voter) {
            true => self.held_by.insert(voter),
            false => self.held_by.remove(&voter),
        };
        let sites = self.rosters.values().flat_map(|roster| roster.sites.keys()).chain(&self.linked);
        if has_changed { self.report(sites.copied().collect::<BTreeSet<_>>()) } else { Vec::new() }
    }

    pub(super) fn on_roster(&mut self, voter: NodeId, mut new: Roster) -> Steps {
        if !self.voters.contains(&voter) || !self.linked.contains(&voter) {
            return Vec::new();
        }

        let known = self.rosters.get(&voter).map(|known| known.version);
        // Versions of an earlier process of the voter do not count.
        let count = known.filter(|known| known.epoch == new.version.epoch).map(|known| known.count);
        let is_late = count >= Some(new.version.count);
        let follows_lost_roster = count.unwrap_or(0) < new.since;
        if is_late || follows_lost_roster {
            // The next poll brings what is missing.
            return Vec::new();
        }

        let mut changed: BTreeSet<_> = new.sites.keys().copied().chain([voter]).collect();
        if let Some(mut previous) = self.rosters.remove(&voter) {
            if count.is_none() || previous.has_majority != new.has_majority {
                changed.extend(previous.sites.keys());
            }
            if count.is_some() && previous.sites.len() < NODES_EVER_MAX {
                previous.sites.extend(new.sites);
                new.sites = previous.sites;
            }
        }

        self.rosters.insert(voter, new);
        self.report(changed)
    }

    /// Asks each voter for the changes of its roster that this shop has missed.
    pub(super) fn poll(&self) -> Steps {
        let request = |voter| ShopMessage::RosterRequest { has: self.rosters.get(voter).map(|roster| roster.version) };
        let requests = self.voters.intersection(&self.linked).map(|voter| send(*voter, request(voter)));
        requests.chain([RoleStep::Own(LiaisonTimer::Poll)]).collect()
    }

    /// Returns true if the shop has a link with a peer, unless that is a voter without a majority.
    fn has_useful_link(&self, peer: NodeId) -> bool {
        self.linked.contains(&peer) && self.rosters.get(&peer).is_none_or(|roster| roster.has_majority)
    }

    /// Tells the ledger whether money can come from these sites, and the status what the voters say of them.
    pub(super) fn report(&self, sites: impl IntoIterator<Item = NodeId>) -> Steps {
        let mut reachable = Vec::new();
        let mut relayed = Vec::new();
        for site in sites.into_iter().filter(|site| *site != self.me) {
            let is_relayed = self.rosters.values().any(|roster| roster.has_majority && is_on(roster, site));
            reachable.push((site, self.held_by.is_empty() && (is_relayed || self.has_useful_link(site))));
            let reports = self.rosters.iter().filter_map(|(voter, roster)| Some((*voter, roster.sites.get(&site)?)));
            let report = reports.max_by_key(|(_, state)| state.is_on).map(|(voter, state)| (voter, state.clone()));
            relayed.push(RelayedSite { site, report });
        }
        // Gains come first, so that the ledger is not cut off in between.
        reachable.sort_by_key(|(_, is_reachable)| !is_reachable);
        vec![RoleStep::Send(RoleMessage::Reachable(reachable)), RoleStep::Send(RoleMessage::Relayed(relayed))]
    }
}

fn is_on(roster: &Roster, site: NodeId) -> bool {
    roster.sites.get(&site).is_some_and(|site| site.is_on)
}

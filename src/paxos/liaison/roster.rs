//! The roster of a voter: the sites to which it has a link. Shops (sites without a vote) may have no links to each
//! other, so they learn from it whose money they can reach (D2).
//!
//! Each change raises the roster's version. Shops get only the changes, so an idle bank sends nothing.

use std::collections::{BTreeMap, BTreeSet};

use super::{LiaisonTimer, Roster, Serial, ShopMessage, SiteState, Steps, send};
use crate::ledger::{Bank, Voters};
use crate::paxos::roles::{HelloHeard, LinkChanged, RoleStep};
use crate::types::{Epoch, NodeId};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct OwnRoster {
    me: NodeId,
    voters: Voters,
    /// The nodes that take part in Paxos (R11), among this one and those with a link.
    admitted: BTreeSet<NodeId>,
    /// The other nodes of the bank, each with the count of the version that has changed it last.
    sites: BTreeMap<NodeId, (SiteState, u64)>,
    version: Serial,
    /// The count of the last version that was sent to all shops.
    published: u64,
}

impl OwnRoster {
    pub(super) fn new(me: NodeId, epoch: Epoch, bank: &Bank, is_admitted: bool) -> Self {
        let sites = bank.nodes().filter(|node| *node != me).map(|node| (node, Default::default())).collect();
        let admitted = is_admitted.then_some(me).into_iter().collect();
        Self { me, voters: bank.voters(), admitted, sites, version: Serial { epoch, count: 0 }, published: 0 }
    }

    pub(super) fn is_member(&self, node: NodeId) -> bool {
        self.sites.contains_key(&node)
    }

    pub(super) fn add_site(&mut self, site: NodeId) {
        self.sites.entry(site).or_default();
    }

    pub(super) fn on_admitted(&mut self) -> Steps {
        self.set_admitted(self.me, true)
    }

    pub(super) fn on_link(&mut self, LinkChanged { peer, up, votes }: LinkChanged) -> Steps {
        let mut steps = self.update(peer, |site| SiteState { is_on: up, ..site.clone() });
        steps.extend(self.set_admitted(peer, up && votes));
        steps
    }

    pub(super) fn on_hello(&mut self, HelloHeard { peer, client_address, newest, .. }: HelloHeard) -> Steps {
        self.update(peer, |site| SiteState { is_on: site.is_on, client_address, newest })
    }

    /// Answers a shop that has this version.
    pub(super) fn on_request(&self, shop: NodeId, has: Option<Serial>) -> Steps {
        if has == Some(self.version) {
            return Vec::new();
        }
        let since = has.filter(|has| has.epoch == self.version.epoch).map_or(0, |has| has.count);
        vec![send(shop, self.changes_since(since))]
    }

    /// Sends the last changes to all shops that are on.
    pub(super) fn publish(&mut self) -> Steps {
        let since = std::mem::replace(&mut self.published, self.version.count);
        if since == self.published {
            return Vec::new();
        }
        let changes = self.changes_since(since);
        self.shops_on().map(|shop| send(shop, changes.clone())).collect()
    }

    pub(super) fn shops_on(&self) -> impl Iterator<Item = NodeId> {
        self.sites.iter().filter(|(node, (site, _))| site.is_on && self.voters.is_shop(**node)).map(|(node, _)| *node)
    }

    fn has_majority(&self) -> bool {
        self.admitted.contains(&self.me) && self.voters.are_enough(&self.admitted)
    }

    /// Publishes a lost or regained majority at once, because customers may wait for it (A2).
    fn set_admitted(&mut self, node: NodeId, is_admitted: bool) -> Steps {
        let had_majority = self.has_majority();
        match is_admitted {
            true => self.admitted.insert(node),
            false => self.admitted.remove(&node),
        };
        if self.has_majority() == had_majority {
            return Vec::new();
        }
        self.version.count += 1;
        self.publish()
    }

    /// Changes the state of a site. The first change since the last publication starts the timer for the next one.
    fn update(&mut self, node: NodeId, change: impl FnOnce(&SiteState) -> SiteState) -> Steps {
        let Some((site, changed)) = self.sites.get_mut(&node) else { return Vec::new() };
        let new = change(site);
        if new == *site {
            return Vec::new();
        }
        let is_first_change = self.version.count == self.published;
        self.version.count += 1;
        *site = new;
        *changed = self.version.count;
        is_first_change.then_some(RoleStep::Own(LiaisonTimer::Publish)).into_iter().collect()
    }

    fn changes_since(&self, since: u64) -> ShopMessage {
        let changed = self.sites.iter().filter(|(_, (_, changed))| *changed > since);
        let sites = changed.map(|(node, (site, _))| (*node, site.clone())).collect();
        ShopMessage::Roster(Roster { version: self.version, since, has_majority: self.has_majority(), sites })
    }
}

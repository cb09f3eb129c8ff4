//! The node's status in a bank with *shops*, which are sites without a vote. The [`Board`] is the actor that keeps the
//! status.
//!
//! A shop may have no link to another shop. It reaches that one through a voter, which *relays* its state (D2). Shops
//! can also be added while this process runs (V6).

use actix::{Context, Handler, Message as ActixMessage, Recipient};
use tokio::time::Instant;

use super::Board;
use crate::paxos::liaison::RelayedSite;
use crate::types::NodeId;

/// News of the voters about other sites.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct Relayed(pub(crate) Vec<RelayedSite>);

/// Announces that a site was added, and that the status and the greeting of clients name it now.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct BankGrown;

/// Sets the receiver of [`BankGrown`].
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct WhenGrown(pub(crate) Recipient<BankGrown>);

impl Handler<WhenGrown> for Board {
    type Result = ();

    fn handle(&mut self, WhenGrown(receiver): WhenGrown, _: &mut Context<Self>) {
        self.grown = Some(receiver);
    }
}

impl Handler<Relayed> for Board {
    type Result = ();

    fn handle(&mut self, Relayed(sites): Relayed, _: &mut Context<Self>) {
        for RelayedSite { site, report } in sites {
            match report {
                Some(report) => self.relayed.insert(site, report),
                None => self.relayed.remove(&site),
            };
            self.update_peer(site);
        }
    }
}

impl Board {
    /// Adds a site that a block has added to the bank.
    pub(super) fn add_site(&mut self, site: NodeId) {
        if site != self.status.node {
            self.status.homes.entry(site).or_default();
            self.founds_alone |= self.is_founder;
            self.update_peer(site);
            if let Some(receiver) = &self.grown {
                receiver.do_send(BankGrown);
            }
        }
    }

    /// Returns the voter through which this node reaches a site to which it has no link.
    pub(super) fn way_to(&self, site: NodeId) -> Option<NodeId> {
        let (voter, state) = self.relayed.get(&site)?;
        let is_known = self.status.homes.contains_key(&site);
        (is_known && state.is_on && !self.links_up.contains(&site)).then_some(*voter)
    }

    /// Updates the status of a peer from this node's own link, or else from what the voters say.
    pub(super) fn update_peer(&mut self, peer: NodeId) {
        let is_relayed = self.way_to(peer).is_some();
        if let (Some((_, state)), Some(address)) = (self.relayed.get(&peer), self.status.homes.get_mut(&peer))
            && (is_relayed || address.is_none())
        {
            address.clone_from(&state.client_address);
            self.peer_versions.insert(peer, state.newest);
        }
        if self.halted.is_none() && (is_relayed || self.links_up.contains(&peer)) {
            self.status.peers_up.insert(peer);
            self.down_since.remove(&peer);
        } else {
            self.status.peers_up.remove(&peer);
            self.down_since.entry(peer).or_insert_with(Instant::now);
        }
    }
}

//! The addresses of a node's link actors, one for each peer.
//!
//! In a bank with named voters, a block may add a site while the process runs (V6). This *growth* starts a further link
//! without a restart.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use actix::{Addr, AsyncContext as _, Context, Recipient};

use super::LinkPort;
use crate::actors::PeerLinkActor;
use crate::actors::liaison::{AddedLink, ToShopNetwork};
use crate::actors::message::Outgoing;
use crate::actors::shared::neighbours::Neighbours;
use crate::ledger::Change;
use crate::paxos::handshake::Link;
use crate::paxos::message::Clocks;
use crate::paxos::roles::ToLink;
use crate::types::{Epoch, NodeId};

/// The addresses of the links. All clones share them.
#[derive(Clone)]
pub(super) struct Links(Arc<Mutex<LinkTable>>);

struct LinkTable {
    by_peer: BTreeMap<NodeId, Addr<PeerLinkActor>>,
    /// Set while the node starts a link to each site that is added.
    growth: Option<Growth>,
}

/// The means to start a link to a new site.
struct Growth {
    starter: LinkStarter,
    /// The link of which new ones are copies. It is never connected, but gets each block that the others get, so that
    /// a copy of it is up to date.
    template: Link,
    /// The last clocks that the links got. A new link gets them at once, or its shop would have to guess the time (D7).
    clocks: Arc<Clocks>,
}

/// Starts the actors of links.
pub(super) struct LinkStarter {
    pub(super) me: NodeId,
    pub(super) epoch: Epoch,
    pub(super) network: Recipient<Outgoing>,
    pub(super) shop_network: Option<Recipient<ToShopNetwork>>,
    pub(super) heartbeat: Duration,
}

impl LinkStarter {
    pub(super) fn run(
        &self,
        context: Context<PeerLinkActor>,
        neighbours: Arc<dyn Neighbours>,
        core: Link,
    ) -> Addr<PeerLinkActor> {
        let own = context.address().recipient();
        let network = self.network.clone();
        let actor = PeerLinkActor::new(core, neighbours, network, own, self.heartbeat);
        context.run(actor.with_shop_network(self.shop_network.clone()))
    }
}

impl Links {
    pub(super) fn new(by_peer: BTreeMap<NodeId, Addr<PeerLinkActor>>, growth: Option<(LinkStarter, Link)>) -> Self {
        let growth = growth.map(|(starter, template)| Growth { starter, template, clocks: Arc::default() });
        Self(Arc::new(Mutex::new(LinkTable { by_peer, growth })))
    }

    fn table(&self) -> MutexGuard<'_, LinkTable> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Calls `visit` with the link to a peer, if there is one.
    pub(super) fn with(&self, peer: NodeId, visit: impl FnOnce(&Addr<PeerLinkActor>)) {
        if let Some(link) = self.table().by_peer.get(&peer) {
            visit(link);
        }
    }

    pub(super) fn for_each(&self, visit: impl FnMut(&Addr<PeerLinkActor>)) {
        self.table().by_peer.values().for_each(visit);
    }

    pub(super) fn map<T>(&self, convert: impl Fn(&Addr<PeerLinkActor>) -> T) -> BTreeMap<NodeId, T> {
        self.table().by_peer.iter().map(|(peer, link)| (*peer, convert(link))).collect()
    }

    /// Starts no further link, because the node stops.
    pub(super) fn end_growth(&self) {
        self.table().growth = None;
    }

    /// Sends a message to all links. If it is a block that adds a site, starts the link to that site.
    pub(super) fn broadcast(&self, message: &ToLink, neighbours: impl FnOnce() -> Arc<dyn Neighbours>) {
        let LinkTable { by_peer, growth } = &mut *self.table();
        for link in by_peer.values() {
            link.do_send(message.clone());
        }
        let Some(Growth { starter, template, clocks }) = growth else { return };
        // Without a connection, the template returns no effects.
        let block = match message {
            ToLink::Applied(block) => block,
            ToLink::Admitted => return drop(template.admit()),
            ToLink::Clocks(newer) => return clocks.clone_from(newer),
            _ => return,
        };
        drop(template.on_applied(block));
        if let (Some(addition), Some(network)) = (block.change().and_then(Change::added_site), &starter.shop_network) {
            let site = addition.node;
            let link = starter.run(Context::new(), neighbours(), template.copy_for(site));
            link.do_send(ToLink::Clocks(clocks.clone()));
            network.do_send(ToShopNetwork::LinkAdded(Box::new(AddedLink {
                from: starter.me,
                epoch: starter.epoch,
                site,
                height: block.height(),
                address: addition.address.clone(),
                port: port_of(&link),
                shop_port: link.clone().recipient(),
            })));
            by_peer.insert(site, link);
        }
    }
}

/// Returns the receivers of a link for the network.
pub(super) fn port_of(link: &Addr<PeerLinkActor>) -> LinkPort {
    LinkPort {
        incoming: link.clone().recipient(),
        arriving: link.clone().recipient(),
        introduce: link.clone().recipient(),
        introduced: link.clone().recipient(),
        connected: link.clone().recipient(),
    }
}

//! Gives the roles of a node their addresses, starts them, and delivers their messages to each other.

use std::collections::BTreeMap;
use std::sync::Arc;

use actix::{Actor, Addr, AsyncContext, Context, Handler, Message, Recipient};

use super::links::{Links, port_of};
use super::root::Root;
use super::start::Start;
use super::{Node, NodeConfig, Seams};
use crate::actors::ledger::UseSteadyClock;
use crate::actors::liaison::LiaisonActor;
use crate::actors::message::{Persist, ReadBlocks, Stop};
use crate::actors::shared::neighbours::Neighbours;
use crate::actors::shared::steady::SteadyClock;
use crate::actors::{
    AcceptorActor, LearnerActor, LedgerActor, PeerLinkActor, PersistenceActor, ProposerActor, ReconcileActor,
};
use crate::paxos::roles::{Mail, RoleMessage, ToLink, route};
use crate::store::{Recovered, StoreError};
use crate::types::NodeId;

/// Contexts of all roles of a node. With them, each role has an address before any of them runs.
struct Contexts {
    root: Context<Root>,
    persistence: Context<PersistenceActor>,
    ledger: Context<LedgerActor>,
    acceptor: Context<AcceptorActor>,
    learner: Context<LearnerActor>,
    proposer: Context<ProposerActor>,
    reconcile: Context<ReconcileActor>,
    liaison: Context<LiaisonActor>,
    links: BTreeMap<NodeId, Context<PeerLinkActor>>,
}

/// Addresses of all roles of a node.
#[derive(Clone)]
struct Addresses {
    me: NodeId,
    root: Addr<Root>,
    persistence: Addr<PersistenceActor>,
    ledger: Addr<LedgerActor>,
    acceptor: Addr<AcceptorActor>,
    learner: Addr<LearnerActor>,
    proposer: Addr<ProposerActor>,
    reconcile: Addr<ReconcileActor>,
    liaison: Option<Addr<LiaisonActor>>,
    links: Links,
    /// True if blocks without a change of the bank reach the links through the root. It passes on only the newest one
    /// from time to time, because a voter may have hundreds of links.
    root_tells_links: bool,
}

/// Creates the roles of a node, connects them, and starts them.
pub(super) fn wire(config: NodeConfig, recovered: Recovered, seams: Seams) -> Result<Node, StoreError> {
    let Seams { store, network, shop_network, mut entropy, events } = seams;
    let (mut start, home, journal) = Start::new(config, recovered)?;
    start.shop_network = shop_network;

    // The roles send messages to each other, so all of them get an address before any of them runs.
    let contexts = Contexts::new(start.linked_nodes());
    let root_tells_links = !start.summary.voters.is_empty();
    let links = contexts.links.iter().map(|(peer, link)| (*peer, link.address())).collect();
    let links = Links::new(links, start.link_growth(network.clone()));
    let mut addresses = Addresses { root_tells_links, ..contexts.addresses(start.me, links) };

    if let Some(core) = start.liaison() {
        addresses.liaison = Some(contexts.liaison.address());
        start.run_liaison(contexts.liaison, addresses.neighbours(), core);
    }
    start.run_ledger(contexts.ledger, addresses.neighbours(), home);
    start.run_acceptor(contexts.acceptor, addresses.neighbours());
    start.run_learner(contexts.learner, addresses.neighbours());
    start.run_proposer(contexts.proposer, addresses.neighbours(), entropy.split());
    start.run_reconcile(contexts.reconcile, addresses.neighbours(), store.damaged_blocks());
    for (peer, context) in contexts.links {
        start.run_link(context, addresses.neighbours(), peer, network.clone());
    }

    let steady = SteadyClock::start();
    addresses.ledger.do_send(UseSteadyClock(steady));
    let informed = (addresses.root.clone().recipient(), addresses.ledger.clone().recipient());
    start.run_persistence(contexts.persistence, informed, store, journal);

    let root = Root::new(start.me, addresses.roles(), addresses.links.clone(), events)
        .with_shops(start.shop_network.clone(), start.grows());
    contexts.root.run(root.asking_strangers(!start.strangers.is_empty()).telling_links(root_tells_links));

    Ok(Node {
        id: start.me,
        incarnation: start.incarnation,
        peer_stores: start.peer_stores(),
        is_limited: start.config.is_limited,
        epoch: start.epoch,
        earlier: start.earlier().map(Arc::from),
        links: addresses.links.map(port_of),
        shop_links: addresses.links.map(|link| link.clone().recipient()),
        summary: start.summary,
        ledger: addresses.ledger,
        persistence: addresses.persistence,
        proposer: addresses.proposer,
        root: addresses.root,
        steady,
        store_health: start.store_health,
        reach: start.reach,
    })
}

impl Contexts {
    fn new(linked_nodes: impl Iterator<Item = NodeId>) -> Self {
        Self {
            root: Context::new(),
            persistence: Context::new(),
            ledger: Context::new(),
            acceptor: Context::new(),
            learner: Context::new(),
            proposer: Context::new(),
            reconcile: Context::new(),
            liaison: Context::new(),
            links: linked_nodes.map(|peer| (peer, Context::new())).collect(),
        }
    }

    fn addresses(&self, me: NodeId, links: Links) -> Addresses {
        Addresses {
            me,
            root: self.root.address(),
            persistence: self.persistence.address(),
            ledger: self.ledger.address(),
            acceptor: self.acceptor.address(),
            learner: self.learner.address(),
            proposer: self.proposer.address(),
            reconcile: self.reconcile.address(),
            liaison: None,
            links,
            root_tells_links: false,
        }
    }
}

impl Addresses {
    /// Returns the addresses for one role. Each role has its own, because a full mailbox rejects messages by sender.
    fn neighbours(&self) -> Arc<dyn Neighbours> {
        Arc::new(self.clone())
    }

    /// Returns all roles except the links. The last one is Persistence, because the others may have sent it records
    /// before they stop.
    fn roles(&self) -> Vec<Recipient<Stop>> {
        let always = [
            self.ledger.clone().recipient(),
            self.acceptor.clone().recipient(),
            self.learner.clone().recipient(),
            self.proposer.clone().recipient(),
            self.reconcile.clone().recipient(),
            self.persistence.clone().recipient(),
        ];
        self.liaison.clone().map(Addr::recipient).into_iter().chain(always).collect()
    }
}

impl Neighbours for Addresses {
    fn send(&self, message: RoleMessage) {
        let may_be_dropped = message.may_be_dropped();
        route(self.me, message, |mail| match mail {
            Mail::Acceptor(message) => post(&self.acceptor, message, may_be_dropped),
            Mail::Learner(message) => post(&self.learner, message, may_be_dropped),
            Mail::Proposer(message) => post(&self.proposer, message, may_be_dropped),
            Mail::Ledger(message) => post(&self.ledger, message, may_be_dropped),
            Mail::Reconcile(message) => post(&self.reconcile, message, may_be_dropped),
            Mail::Root(message) => post(&self.root, message, may_be_dropped),
            Mail::Liaison(message) => {
                if let Some(liaison) = &self.liaison {
                    post(liaison, message, may_be_dropped);
                }
            }
            Mail::Link(peer, message) => self.links.with(peer, |link| post(link, message, may_be_dropped)),
            Mail::Links(ToLink::Applied(block)) if self.root_tells_links && block.change().is_none() => {}
            Mail::Links(message) => self.links.broadcast(&message, || self.neighbours()),
        });
    }

    fn persist(&self, write: Persist) {
        self.persistence.do_send(write);
    }

    fn read_blocks(&self, read: ReadBlocks) -> bool {
        self.persistence.try_send(read).is_ok()
    }
}

fn post<A, M>(role: &Addr<A>, message: M, may_be_dropped: bool)
where
    A: Actor<Context = Context<A>> + Handler<M>,
    M: Message<Result = ()> + Send + 'static,
{
    if may_be_dropped {
        drop(role.try_send(message));
    } else {
        role.do_send(message);
    }
}

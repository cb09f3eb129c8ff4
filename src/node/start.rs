//! Creates each role of a node from the content of its store.
//!
//! A *core* has the rules of a role, and its actor adds the IO. An *incarnation* identifies a store, and an *epoch* the
//! process that owns it. A *shop* is a site without a vote; one that *dials out* accepts no connections from other
//! sites.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use actix::{Addr, AsyncContext, Context, Recipient};

use super::NodeConfig;
use super::links::LinkStarter;
use crate::actors::board::BankSummary;
use crate::actors::liaison::{LiaisonActor, ToShopNetwork};
use crate::actors::message::{Halt, Outgoing, StoreMissing};
use crate::actors::shared::neighbours::Neighbours;
use crate::actors::shared::store_health::StoreHealth;
use crate::actors::{
    AcceptorActor, LearnerActor, LedgerActor, PeerLinkActor, PersistenceActor, ProposerActor, ReconcileActor,
};
use crate::ledger::effect::{Effect, Slot};
use crate::ledger::{Bank, Fork, Home, HomeAction};
use crate::paxos::handshake::{Link, NodeIdentity};
use crate::paxos::liaison::Liaison;
use crate::paxos::reconcile::Reconcile;
use crate::paxos::{Acceptor, Learner, Proposer};
use crate::store::record::Peer;
use crate::store::{DamagedBlocks, Journal, Recovered, StoreError, StoreHost};
use crate::types::entropy::Entropy;
use crate::types::{Ballot, Epoch, Incarnation, NodeId};
use crate::wire::reach::ReachSignal;

/// State of a node at its start, from which its roles are created.
pub(crate) struct Start {
    pub(super) me: NodeId,
    pub(super) config: NodeConfig,
    pub(super) epoch: Epoch,
    pub(super) incarnation: Incarnation,
    /// False for a baby, whose new store was not admitted yet (R11), and for a node that does not belong to the bank.
    admitted: bool,
    promise: Option<Ballot>,
    /// The acceptor's stored vote, with its block.
    slot: Option<Slot>,
    /// The incarnations that peers have reported.
    known_peers: BTreeMap<NodeId, Peer>,
    bank: Bank,
    pub(super) summary: BankSummary,
    /// Nodes outside the bank that may know this node with another store.
    pub(super) strangers: BTreeSet<NodeId>,
    /// Set if the network supports shops.
    pub(super) shop_network: Option<Recipient<ToShopNetwork>>,
    pub(super) store_health: StoreHealth,
    pub(super) reach: Arc<ReachSignal>,
}

/// The ledger's core, and the effects of its creation.
pub(crate) type NewHome = (Home, Vec<Effect<HomeAction>>);

impl Start {
    /// Prepares the start of a node from the content of its store.
    pub(crate) fn new(config: NodeConfig, recovered: Recovered) -> Result<(Self, NewHome, Journal), StoreError> {
        let Recovered { epoch, incarnation, promise, peers: known_peers, journal, .. } = recovered;
        let mut home = recovered.home;
        let mut extras = recovered.extras;
        let me = config.id;
        let bank = home.bank.clone();
        let is_member = bank.nodes().any(|node| node == me);
        if !is_member {
            // Approvals that no block contains are lost when a node leaves the bank (R18).
            home.log = Vec::new();
            extras = Default::default();
        }
        let slot = if is_member { recovered.slot } else { None };
        let admitted = recovered.admitted && is_member;
        // Nodes that have left the bank are no strangers: the node has links to them anyway. The bank has a watermark
        // (the last settled entry) for every node that ever belonged to it, so these keys list present and former
        // nodes.
        let mut strangers = config.linked(recovered.admitted);
        strangers.retain(|node| !bank.watermarks().contains_key(node));

        let damaged = |seq| StoreError::Corrupt {
            key: format!("log entry {seq}"),
            what: "the stored chain does not cover it".to_owned(),
        };
        let (home, effects) = Home::new(me, bank.voters(), config.limits, home).map_err(damaged)?;
        let home = home.with_extras(extras).of_store(incarnation, admitted);
        let mut home = home.having_voted_for(slot.as_ref().map(|slot| &*slot.block));
        if config.is_limited {
            home.limit_site(me);
        }
        home.set_site_limits(&config.site_limits);
        home.remember_limited(&config.limited_before);
        if config.has_tls {
            home.presume_limited_after_restore();
        }

        let summary = summarize(me, &bank, &known_peers);
        let mut start = Self {
            me,
            config,
            epoch,
            incarnation,
            admitted,
            promise,
            slot,
            known_peers,
            bank,
            summary,
            strangers,
            shop_network: None,
            store_health: StoreHealth::default(),
            reach: Arc::default(),
        };
        if start.config.dials_out {
            // A node that has lost its vote is only a way to learn of the present voters.
            let may_vote =
                |node: &NodeId| !admitted || !start.bank.voters().is_shop(*node) || start.strangers.contains(node);
            start.summary.dials = start.linked_nodes().filter(may_vote).collect();
        }
        Ok((start, (home, effects), journal))
    }

    /// Returns true if the bank was restored, and the stored chain ends before its restore block.
    fn lacks_restore(&self) -> bool {
        self.earlier().is_none()
    }

    /// Returns the earlier cluster ids of the bank, or `None` if the stored chain does not have them all.
    pub(super) fn earlier(&self) -> Option<&[Fork]> {
        let genesis = &self.config.genesis;
        match self.bank.members().lineage() {
            Some(lineage) => (lineage.cluster() == genesis.cluster()).then(|| lineage.earlier()),
            None => (genesis.id() == genesis.cluster()).then_some(&[]),
        }
    }

    /// Returns the store with which each peer has last connected.
    pub(super) fn peer_stores(&self) -> BTreeMap<NodeId, Incarnation> {
        self.known_peers.iter().map(|(peer, known)| (*peer, known.incarnation)).collect()
    }

    /// Returns the other nodes of the bank.
    fn peers(&self) -> impl Iterator<Item = NodeId> {
        self.bank.nodes().filter(|node| *node != self.me)
    }

    /// Returns all nodes to which this node has a link. They include nodes that have left the bank, which learn this
    /// from it.
    pub(crate) fn linked_nodes(&self) -> impl Iterator<Item = NodeId> {
        self.bank.watermarks().keys().chain(&self.strangers).copied().filter(|node| self.links_to(*node))
    }

    fn links_to(&self, node: NodeId) -> bool {
        let is_needless = self.config.dials_out && self.is_shop(self.me) && self.is_shop(node);
        node != self.me && (!is_needless || self.config.other_nodes.contains(&node))
    }

    fn is_shop(&self, node: NodeId) -> bool {
        self.shop_network.is_some() && self.bank.voters().is_shop(node)
    }

    /// Returns true if this process goes on after a block that adds a site (V6). One whose own place in the bank is
    /// still open restarts.
    pub(super) fn grows(&self) -> bool {
        let has_its_place = self.bank.nodes().any(|node| node == self.me) && self.strangers.is_empty();
        self.shop_network.is_some() && self.bank.voters().is_named() && has_its_place && !self.lacks_restore()
    }

    /// Returns what starts the links to sites that are added later, if this process needs them.
    pub(super) fn link_growth(&self, network: Recipient<Outgoing>) -> Option<(LinkStarter, Link)> {
        let needs_links = self.grows() && !(self.config.dials_out && self.is_shop(self.me));
        needs_links.then(|| (self.link_starter(network), self.link_to(self.me)))
    }

    /// Returns the core of the Liaison, if this node has one.
    pub(super) fn liaison(&self) -> Option<Liaison> {
        self.shop_network.as_ref()?;
        Liaison::new((self.me, self.epoch), &self.bank, self.admitted, self.promise)
    }

    pub(super) fn run_liaison(&self, context: Context<LiaisonActor>, neighbours: Arc<dyn Neighbours>, core: Liaison) {
        context.run(LiaisonActor::new(core, neighbours, self.bank.voters(), self.config.timing.proposer.repeat));
    }

    pub(crate) fn run_ledger(
        &self,
        context: Context<LedgerActor>,
        neighbours: Arc<dyn Neighbours>,
        (home, effects): NewHome,
    ) -> Addr<LedgerActor> {
        let home = (home.growing(self.grows()), effects);
        let own = context.address().recipient();
        let actor =
            LedgerActor::new(self.me, home, neighbours, own, self.config.timing.settle_age, self.store_health.clone());

        // An operator who makes the node wait for its peers doubts its store.
        let trusts_store =
            self.admitted && self.config.timing.reconcile.give_up <= super::Timing::default().reconcile.give_up;
        let actor = actor.publishing(self.reach.clone(), trusts_store);

        // A single voter gets its first link without a restart.
        let has_links = self.linked_nodes().next().is_some() || self.grows();
        context.run(actor.with_links(has_links).delegating(self.is_shop(self.me)))
    }

    pub(crate) fn run_acceptor(
        &self,
        context: Context<AcceptorActor>,
        neighbours: Arc<dyn Neighbours>,
    ) -> Addr<AcceptorActor> {
        let core = Acceptor::new(self.me, self.admitted, self.bank.height(), self.promise, self.slot.clone());
        let core = core.limited(self.config.is_limited);
        let own = context.address().recipient();
        context.run(AcceptorActor::new(core, neighbours, own, self.config.timing.watch).among(self.bank.voters()))
    }

    pub(crate) fn run_learner(
        &self,
        context: Context<LearnerActor>,
        neighbours: Arc<dyn Neighbours>,
    ) -> Addr<LearnerActor> {
        let height = self.bank.height();
        let tip = self.bank.tip();
        let core = Learner::new(self.peers(), self.bank.voters(), height, tip, self.slot.as_ref());
        let core = core.with_unapplied_max(self.config.limits.unapplied_max);
        context.run(LearnerActor::new(core, neighbours))
    }

    pub(crate) fn run_proposer(
        &self,
        context: Context<ProposerActor>,
        neighbours: Arc<dyn Neighbours>,
        entropy: Entropy,
    ) -> Addr<ProposerActor> {
        let voters = self.bank.voters();
        let height = self.bank.height();
        let core = Proposer::new(self.me, self.peers(), voters, height, self.promise, self.epoch);
        context.run(ProposerActor::new(core, neighbours, self.config.timing.proposer, entropy))
    }

    pub(crate) fn run_reconcile(
        &self,
        context: Context<ReconcileActor>,
        neighbours: Arc<dyn Neighbours>,
        damaged: DamagedBlocks,
    ) -> Addr<ReconcileActor> {
        // Nodes outside this chain may also know this node with another store.
        let asked: BTreeSet<_> =
            self.peers().filter(|peer| self.links_to(*peer)).chain(self.strangers.iter().copied()).collect();
        let end = (self.bank.height(), self.bank.tip());
        let force = self.config.force_admission;
        let core = Reconcile::new(self.incarnation, asked, self.bank.voters(), self.admitted, force, end);
        let core = core.of_bank(self.me, &self.bank).with_absent_peers(self.config.never_came.clone());
        let core = core.only_by_block(self.config.no_new_bank);
        let core = core.after_restore(self.me, &self.bank, self.lacks_restore());
        let own = context.address().recipient();
        let actor = ReconcileActor::new(core, neighbours, own, self.config.timing.reconcile);
        let founders = self.bank.members().founders_after_restore().unwrap_or(&self.summary.nodes);
        let is_new_and_alone = founders.len() == 1 && !self.admitted;
        let listen_first = if is_new_and_alone { self.config.listen_first } else { Duration::ZERO };
        context.run(actor.mending(damaged).with_start_delay(listen_first))
    }

    pub(crate) fn run_link(
        &self,
        context: Context<PeerLinkActor>,
        neighbours: Arc<dyn Neighbours>,
        peer: NodeId,
        network: Recipient<Outgoing>,
    ) -> Addr<PeerLinkActor> {
        self.link_starter(network).run(context, neighbours, self.link_to(peer))
    }

    fn link_starter(&self, network: Recipient<Outgoing>) -> LinkStarter {
        let shop_network = self.shop_network.clone();
        let heartbeat = self.config.timing.heartbeat;
        LinkStarter { me: self.me, epoch: self.epoch, network, shop_network, heartbeat }
    }

    fn link_to(&self, peer: NodeId) -> Link {
        let identity = NodeIdentity {
            node: self.me,
            cluster: self.config.genesis.cluster(),
            // Peers that are behind also report promises to nodes that have left the bank.
            nodes: self.bank.watermarks().keys().copied().chain([self.me]).collect(),
            incarnation: self.incarnation,
            epoch: self.epoch,
            client_address: self.config.client_address.clone(),
        };
        let known = self.known_peers.get(&peer);
        let known_incarnation = known.map(|known| known.incarnation);
        let core = Link::new(identity, peer, self.admitted, self.bank.height(), known_incarnation);
        let mut core = core.with_newest(known.map_or(0, |known| known.newest)).lacking_restore(self.lacks_restore());
        // The link is not connected yet, so these calls have no effects besides their new state.
        drop(core.set_level(self.bank.level()));
        drop(core.set_members(self.bank.members().clone()));
        core
    }

    pub(crate) fn run_persistence(
        &self,
        context: Context<PersistenceActor>,
        (root, ledger): (Recipient<Halt>, Recipient<StoreMissing>),
        store: Box<dyn StoreHost>,
        journal: Journal,
    ) -> Addr<PersistenceActor> {
        let actor = PersistenceActor::new(store, journal, root, self.config.timing.persistence)
            .with_health(self.store_health.clone());
        context.run(actor.watching_for(ledger, self.bank.voters().is_alone(self.me)))
    }
}

/// Returns the summary of the bank. Its nodes include this one, which may not belong to the bank yet.
fn summarize(me: NodeId, bank: &Bank, known_peers: &BTreeMap<NodeId, Peer>) -> BankSummary {
    let nodes: BTreeSet<_> = bank.nodes().chain([me]).collect();
    let members = bank.members();
    let has_joined = bank.watermarks().contains_key(&me);
    let linked = bank.watermarks().keys().copied().filter(|peer| *peer != me);
    let dials = linked.filter(|peer| members.dials(me, *peer, has_joined)).collect();

    let mut added: Vec<_> = members.added().collect();
    added.sort_unstable_by_key(|node| members.joined(*node));
    let heirs = members.heirs().iter().map(|(node, heir)| (*node, heir.node)).collect();
    let money = bank.totals().clone();

    let newest = known_peers.iter().map(|(peer, known)| (*peer, known.newest)).collect();

    // A node that has left is not called. If it starts again, it connects by itself.
    let addresses =
        nodes.iter().filter_map(|node| Some((*node, members.nodes().get(node)?.address.clone()?))).collect();

    let voteless = bank.voteless();
    let voters = members.voters().cloned().unwrap_or_default();
    let changed = members.changed();
    let founds_alone = match members.restored_founders() {
        Some(founders) => founders.contains(&me) && !nodes.is_subset(founders),
        None => !voters.is_empty() && !added.is_empty() && has_joined && !added.contains(&me),
    };

    BankSummary {
        nodes,
        dials,
        voteless,
        voters,
        founds_alone,
        addresses,
        has_joined,
        added,
        heirs,
        changed,
        money,
        newest,
        replacements: bank.marks().successors().collect(),
    }
}

//! The peers of a node: their links, who dials whom and at which address, and nodes that connect without a link.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use actix::{AsyncContext as _, Context, Handler, Message as ActixMessage, MessageResult, Recipient};

use super::answering::{FindLink, NoLink, serve};
use super::dialler::{Dialler, MetWitness, ReadAddresses, Turn};
use super::settings::SETTINGS_INTERVAL;
use super::{AfterRestore, Attach, TcpNetwork};
use crate::actors::board::{Relayed, SiteEvent, StoreShown};
use crate::actors::liaison::{AddedLink, IncomingShop};
use crate::actors::shared::links::LinkPort;
use crate::actors::shared::task::Task;
use crate::ledger::{Genesis, Voters};
use crate::paxos::Hello;
use crate::paxos::message::PROTOCOL_VERSION;
use crate::types::text::is_address;
use crate::types::{Height, Incarnation, NodeId};
use crate::wire::access::Access;
use crate::wire::connect::{dial_out_address, is_dial_out};

/// Like [`Attach`], for a bank whose nodes can change.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct AttachTo {
    pub(crate) ports: BTreeMap<NodeId, LinkPort>,
    pub(crate) shop_ports: BTreeMap<NodeId, Recipient<IncomingShop>>,
    /// The peers that this node dials first.
    pub(crate) dials: BTreeSet<NodeId>,
    pub(crate) bank: OwnBank,
}

/// The bank as this node knows it.
pub(crate) struct OwnBank {
    pub(crate) genesis: Arc<Genesis>,
    pub(crate) nodes: BTreeSet<NodeId>,
    /// The nodes that were removed.
    pub(crate) left: BTreeSet<NodeId>,
    /// Empty unless a block has named the voters.
    pub(crate) voters: BTreeSet<NodeId>,
    /// The nodes that count for a majority, whether or not a block has named them.
    pub(crate) quorum: Voters,
    /// The addresses of peers that the chain has (V6).
    pub(crate) addresses: BTreeMap<NodeId, String>,
    /// The address at which this node accepts peers.
    pub(crate) peers_at: String,
    pub(crate) has_joined: bool,
    /// The incarnation of the node's store.
    pub(crate) incarnation: Incarnation,
    /// The height of the last block that changed the nodes.
    pub(crate) changed: Height,
    pub(crate) root: Recipient<Acquainted>,
    pub(crate) board: Recipient<Relayed>,
    pub(crate) site_events: Recipient<SiteEvent>,
    pub(crate) restore: AfterRestore,
}

/// Tells the root of this node that the named node, to which it has no link, knows more about the bank. Its HELLO knows
/// this node with another store, or reports a later change of the bank's nodes.
///
/// The root asks for a restart, after which this node has a link to that one.
#[derive(Clone, Copy, Debug, ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct Acquainted(pub(crate) NodeId);

impl Handler<MetWitness> for TcpNetwork {
    type Result = ();

    fn handle(&mut self, MetWitness(hello): MetWitness, _: &mut Context<Self>) {
        self.report_witness(&hello);
    }
}

impl Handler<Attach> for TcpNetwork {
    type Result = ();

    fn handle(&mut self, Attach(ports): Attach, ctx: &mut Context<Self>) {
        let dials = ports.keys().filter(|peer| **peer > self.me).copied().collect();
        self.attach(ports, &dials, ctx);
    }
}

impl Handler<AttachTo> for TcpNetwork {
    type Result = ();

    fn handle(&mut self, AttachTo { ports, shop_ports, dials, mut bank }: AttachTo, ctx: &mut Context<Self>) {
        // A single voter may have finished a block that adds a site since it started.
        bank.nodes.extend(self.ports.keys());
        self.bank = Some(bank);
        self.shop_ports.extend(shop_ports);
        self.attach(ports, &dials, ctx);
        if self.is_voter(self.me) {
            ctx.run_interval(SETTINGS_INTERVAL, |network, _| network.pass_on_settings());
        }
    }
}

impl TcpNetwork {
    /// Returns true if a block has named this node as a voter.
    pub(super) fn is_voter(&self, node: NodeId) -> bool {
        self.bank.as_ref().is_some_and(|bank| bank.voters.contains(&node))
    }

    /// Returns true if a node belongs to the bank, and is no shop. Without named voters, that holds for all members.
    pub(super) fn is_full_member(&self, node: NodeId) -> bool {
        let Some(bank) = &self.bank else { return false };
        bank.nodes.contains(&node) && !bank.left.contains(&node) && !bank.quorum.is_shop(node)
    }

    /// Returns true if this node and its connected peers are a majority.
    pub(super) fn has_majority(&self) -> bool {
        let present = self.connections.keys().chain([&self.me]).filter(|node| self.is_full_member(**node));
        self.bank.as_ref().is_some_and(|bank| bank.quorum.are_enough(present))
    }

    /// Tells the Board where clients reach a node that knows this one with another store, and can admit the new one.
    fn report_witness(&self, hello: &Hello) {
        let Some(bank) = &self.bank else { return };
        let Some(address) = hello.client_address.as_ref().filter(|at| is_address(at) && !is_dial_out(at)) else {
            return;
        };
        if hello.cluster == bank.genesis.cluster() && hello.knows_other_store(bank.incarnation) {
            self.tell_board(SiteEvent::KnowsOtherStore(hello.node, address.clone()));
        }
    }

    /// Starts a task that dials each peer, and a task that accepts peers on each listener.
    fn attach(&mut self, ports: BTreeMap<NodeId, LinkPort>, dials: &BTreeSet<NodeId>, ctx: &mut Context<Self>) {
        for (peer, port) in ports {
            let turn = match (dials.contains(&peer), self.is_voter(self.me), self.is_voter(peer)) {
                (true, true, false) => Turn::FirstUnlessLinked,
                (true, ..) => Turn::First,
                (false, false, true) => Turn::Second,
                (false, ..) => Turn::OnlyAlone,
            };
            self.add_peer(peer, port, turn, ctx);
        }
        for listener in self.listeners.drain(..) {
            self.tasks.push(Task::spawn(serve(ctx.address(), listener, self.access.clone(), self.timing)));
        }
    }

    pub(super) fn add_link(&mut self, link: AddedLink, ctx: &mut Context<Self>) {
        let AddedLink { site, height, address, port, shop_port, .. } = link;
        if let Some(bank) = &mut self.bank {
            bank.nodes.insert(site);
            bank.addresses.extend(address.map(|address| (site, address)));
            bank.changed = height;
        }
        self.shop_ports.insert(site, shop_port);
        self.add_peer(site, port, Turn::OnlyAlone, ctx);
    }

    fn add_peer(&mut self, peer: NodeId, port: LinkPort, turn: Turn, ctx: &mut Context<Self>) {
        self.ports.insert(peer, port.clone());
        // Another voter may tell the address of a voter later.
        if self.addresses_of(peer).is_empty() && !self.is_voter(peer) {
            return;
        }
        let dialler = Dialler {
            turn,
            network: ctx.address(),
            peer,
            address: String::new(),
            joins_at: self.bank.as_ref().filter(|bank| !bank.has_joined).map(|bank| bank.peers_at.clone()),
            port,
            timing: self.timing,
            entropy: self.entropy.split(),
            access: self.access.clone(),
        };
        self.tasks.push(Task::spawn(dialler.run()));
    }

    /// Returns the addresses at which to dial a peer in turn, beginning with the configured one (V6, D5).
    pub(super) fn addresses_of(&self, peer: NodeId) -> Vec<String> {
        let configured = self.configured.get(&peer);
        let is_shop = self.keeper.is_some() && !self.is_voter(self.me);
        let has_joined = self.bank.as_ref().is_some_and(|bank| bank.has_joined);
        let mut others = match (configured, self.told.aliases.get(&peer)) {
            (None, _) => self.learnt_addresses(peer),
            (Some(_), Some(aliases)) if is_shop => &self.learnt_addresses(peer) - aliases,
            // Until a shop has joined, a voter rejects it at any address.
            (Some(_), None) if is_shop && has_joined && self.is_voter(peer) => self.learnt_addresses(peer),
            (Some(_), _) => BTreeSet::new(),
        };
        if let Some(credentials) = self.access.as_ref().map(Access::now) {
            let set = credentials.settings_of(self.me).into_iter().flat_map(|own| &own.peers);
            others.extend(set.filter(|(name, _)| *name == peer).map(|(_, address)| address.clone()));
        }
        others.retain(|address| Some(address) != configured);
        configured.cloned().into_iter().chain(others).collect()
    }

    /// Returns the addresses of a peer that the chain and the voters have.
    pub(super) fn learnt_addresses(&self, peer: NodeId) -> BTreeSet<String> {
        let in_chain = self.bank.as_ref().and_then(|bank| bank.addresses.get(&peer));
        let told = self.told_addresses.get(&peer).into_iter().flatten();
        in_chain.into_iter().chain(told).filter(|address| !is_dial_out(address)).cloned().collect()
    }
}

impl Handler<ReadAddresses> for TcpNetwork {
    type Result = MessageResult<ReadAddresses>;

    fn handle(&mut self, ReadAddresses(peer, turn): ReadAddresses, _: &mut Context<Self>) -> Self::Result {
        let is_due = match turn {
            Turn::First => true,
            Turn::FirstUnlessLinked | Turn::Second => !self.connections.contains_key(&peer),
            Turn::OnlyAlone if self.is_full_member(self.me) && self.is_full_member(peer) && !self.has_majority() => {
                !self.connections.contains_key(&peer)
            }
            Turn::OnlyAlone => self.connections.is_empty(),
        };
        MessageResult(if is_due { self.addresses_of(peer) } else { Vec::new() })
    }
}

impl Handler<FindLink> for TcpNetwork {
    type Result = Result<LinkPort, NoLink>;

    fn handle(&mut self, FindLink { hello, address, is_limited }: FindLink, _: &mut Context<Self>) -> Self::Result {
        let Hello { node: peer, incarnation, .. } = *hello;
        self.report_chain(&hello);
        if !is_limited {
            self.report_witness(&hello);
        }

        // This comes first, so that such a node is neither offered for admission, nor told to give up its store.
        if hello.newest < PROTOCOL_VERSION {
            return Err(NoLink::TooOld);
        }
        if let Some(refusal) = self.refusal_of_lost(peer, hello.cluster) {
            return Err(NoLink::LostBank(refusal));
        }

        // A node that wants to join sends its address. Any other node with a newer list of members is one of them.
        let is_behind = address.is_none() && self.bank.as_ref().is_some_and(|bank| hello.members > bank.changed);
        let is_shop = self.bank.as_ref().is_some_and(|bank| !bank.voters.is_empty()) && !self.is_voter(peer);
        if is_limited && !is_shop {
            return Err(if is_behind { NoLink::Behind } else { NoLink::WouldVote });
        }
        if let Some(port) = self.ports.get(&peer) {
            self.look_for_second_server(&hello);
            if is_limited {
                self.shop_ports.get(&peer).ok_or(NoLink::WouldVote)?.do_send(IncomingShop::Limited);
            }
            return Ok(port.clone());
        }
        let bank =
            self.bank.as_ref().filter(|bank| bank.genesis.cluster() == hello.cluster).ok_or(NoLink::OtherBank)?;
        // The peer may have been added before this node lost its store, or while this node was away. A node with a
        // majority gets that block anyway.
        let knows_another = hello.knows_other_store(bank.incarnation);
        let has_majority = Voters::named(&bank.voters).are_enough(self.connections.keys().chain([&self.me]));
        if !is_limited && (knows_another || hello.members > bank.changed && !has_majority) {
            bank.root.do_send(Acquainted(peer));
        }
        if is_behind {
            return Err(NoLink::Behind);
        }

        if let Some(address) = is_limited.then(|| dial_out_address(peer)).or(address) {
            self.record_newcomer((peer, incarnation), address);
        }
        self.show(StoreShown { peer, incarnation, let_in: false, secured: false });
        Err(NoLink::Newcomer)
    }
}

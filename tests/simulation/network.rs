//! A simulated network. It can drop, delay, duplicate and reorder messages, and cut or clog links.
//!
//! An epoch identifies one process of a node. A site is the location of a node.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use actix::{Actor, AsyncContext, Context, Handler, Message as ActixMessage, Recipient};
use paxos_banking::actors::distance::Arriving;
use paxos_banking::actors::liaison::{AddedLink, IncomingShop, ToShopNetwork};
use paxos_banking::actors::message::{Connected, Incoming, Outgoing};
use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::Lack;
use paxos_banking::node::{LinkPort, Node};
use paxos_banking::paxos::Message;
use paxos_banking::paxos::liaison::ShopMessage;
use paxos_banking::types::{CollectionNumber, Epoch, Height, NodeId};
use tokio::time::Instant;

use crate::common::liar::{self, Liar};
use crate::lines::{ArrivalTimes, Lines};
use crate::record::SharedRecord;

/// Error rates and delays of the network.
#[derive(Clone, Copy, Debug)]
pub struct NetworkQuality {
    /// Percentage of messages that are lost.
    pub lost_percent: u64,
    /// Percentage of messages that arrive twice.
    pub doubled_percent: u64,
    /// The longest delay of a message. Each message has a random delay, which reorders them.
    pub delay_max: Duration,
}

impl NetworkQuality {
    pub const CALM: Self = Self { lost_percent: 0, doubled_percent: 0, delay_max: Duration::from_millis(5) };
    /// No message is lost, but all are late and out of order.
    pub const REORDERING: Self = Self { lost_percent: 0, doubled_percent: 0, delay_max: Duration::from_millis(20) };
}

/// Direction of a link: the sender and the receiver.
pub type Direction = (NodeId, NodeId);

/// A process that is connected to the network.
struct Attached {
    epoch: Epoch,
    links: BTreeMap<NodeId, LinkPort>,
    shop_links: BTreeMap<NodeId, Recipient<IncomingShop>>,
}

/// A message on its way.
#[derive(Clone)]
enum Packet {
    Paxos(Outgoing),
    Shop(Direction, ShopMessage),
}

impl Packet {
    fn way(&self) -> Direction {
        match self {
            Self::Paxos(outgoing) => (outgoing.from, outgoing.to),
            Self::Shop(way, _) => *way,
        }
    }

    /// Returns the requests for money in this message.
    fn lacks(&mut self) -> &mut [Lack] {
        match self {
            Self::Paxos(Outgoing { message: Message::Hello(hello), .. }) => &mut hello.known.lacks,
            Self::Shop(_, ShopMessage::Pull(pull)) => &mut pull.lacks,
            _ => &mut [],
        }
    }

    fn visit_message(&mut self) -> Option<VisitMessage> {
        if let Self::Paxos(Outgoing { message: Message::Promise(promise), .. }) = self {
            return (promise.collection == CollectionNumber::UNASKED).then_some(VisitMessage::Offer);
        }
        self.lacks().iter().any(|lack| lack.awaits_move).then_some(VisitMessage::MarkedPull)
    }
}

/// The messages that replace the collections of a visit (S13).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VisitMessage {
    MarkedPull,
    Offer,
}

/// A fault that hits one such message, after `skipped` others of its kind have passed.
#[derive(Clone, Copy, Debug)]
pub struct Mishap {
    pub message: VisitMessage,
    pub skipped: u64,
    pub fate: Fate,
}

#[derive(Clone, Copy, Debug)]
pub enum Fate {
    Lost,
    /// Later messages overtake it for this time.
    Late(Duration),
    /// A copy follows after this time.
    Doubled(Duration),
    /// A PULL loses its mark, as at a node that does not know the field.
    Unmarked,
}

pub struct SimNetwork {
    /// The processes of each node, the newest last. There are two while one has taken over the other's store.
    attached: BTreeMap<NodeId, Vec<Attached>>,
    /// Connections to a process that is not its node's newest one, by peer and node.
    older: BTreeMap<(NodeId, NodeId), Epoch>,
    network_quality: NetworkQuality,
    cut: BTreeSet<Direction>,
    clogged: BTreeSet<Direction>,
    /// Messages that wait on clogged links.
    held: Vec<Packet>,
    /// Nodes that exchange only HELLOs, reconciliation messages, and blocks up to this height. This keeps a node out of
    /// Paxos while it runs on an older copy of its store.
    no_rounds: BTreeMap<NodeId, Height>,
    lines: Lines,
    /// The shortest delay of a message that uses none of the `lines`.
    delay_min: Duration,
    mishap: Option<Mishap>,
    thief: Option<Box<Liar>>,
    entropy: Entropy,
    record: SharedRecord,
    /// Messages on their way, by time of arrival. The number, from `sent`, orders those that arrive at the same time.
    in_flight: BTreeMap<(Instant, u64), Packet>,
    sent: u64,
    /// Time for which the delivery timer is set.
    wakes_at: Option<Instant>,
}

#[derive(ActixMessage)]
#[rtype(result = "()")]
pub struct Attach(pub Node);

/// Removes the process of a node with this epoch.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub struct Detach(pub NodeId, pub Epoch);

/// Sends bytes of a client connection over a link. Returns the time of their arrival, unless the link is cut or clogged.
#[cfg(feature = "http")]
#[derive(ActixMessage)]
#[rtype(result = "Option<Instant>")]
pub struct CarryBytes(pub Direction, pub usize);

/// Changes the behaviour of the network.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub enum Set {
    NetworkQuality(NetworkQuality),
    /// Replaces the set of links that are cut. If one direction is cut, its messages are lost. If both are, the nodes
    /// notice that the link is down.
    Cut(BTreeSet<Direction>),
    /// Replaces the set of links that are clogged. Their messages wait, and all arrive at once when the link is free
    /// again.
    Clogged(BTreeSet<Direction>),
    /// Replaces the set of nodes that exchange only HELLOs, reconciliation messages, and blocks up to this height.
    NoRounds(BTreeMap<NodeId, Height>),
    /// Sets the links between distant sites. They replace the general delays and error rates.
    Lines(Lines),
    /// Adds a time to all general delays. Unlike on `Lines`, messages are still lost, doubled and reordered.
    DelayMin(Duration),
    Mishap(Option<Mishap>),
    /// Connects a thief in place of a limited site that is off.
    Thief(Box<Liar>),
    /// Lets the thief send each voter a message of every kind.
    Lie,
    /// Connects the peer to the newest process of the node.
    Reconnect {
        peer: NodeId,
        node: NodeId,
    },
}

/// Interval at which a node is told that a long message is arriving.
const ARRIVING_INTERVAL: Duration = Duration::from_millis(200);

/// Limit of the messages that wait on clogged links. Further messages are lost, as with full socket buffers.
const HELD_MAX: usize = 5_000;

impl SimNetwork {
    pub fn new(network_quality: NetworkQuality, entropy: Entropy, record: SharedRecord) -> Self {
        Self {
            attached: BTreeMap::new(),
            older: BTreeMap::new(),
            network_quality,
            cut: BTreeSet::new(),
            clogged: BTreeSet::new(),
            held: Vec::new(),
            no_rounds: BTreeMap::new(),
            lines: Lines::default(),
            delay_min: Duration::ZERO,
            mishap: None,
            thief: None,
            entropy,
            record,
            in_flight: BTreeMap::new(),
            sent: 0,
            wakes_at: None,
        }
    }

    fn is_connected(&self, a: NodeId, b: NodeId) -> bool {
        let cut = self.cut.contains(&(a, b)) && self.cut.contains(&(b, a));
        self.attached.contains_key(&a) && self.attached.contains_key(&b) && !cut
    }

    /// Returns the process of `node` that `peer` is connected to.
    fn process(&self, node: NodeId, peer: NodeId) -> Option<&Attached> {
        let processes = self.attached.get(&node)?;
        let older = self.older.get(&(peer, node));
        let older = older.and_then(|epoch| processes.iter().find(|process| process.epoch == *epoch));
        older.or(processes.last())
    }

    /// Returns true if no sender or receiver of the message is restricted to other kinds of messages.
    fn is_allowed(&self, Outgoing { from, to, message, .. }: &Outgoing) -> bool {
        let Some(newest) = self.no_rounds.get(to).or(self.no_rounds.get(from)) else { return true };
        match message {
            Message::Hello(_) | Message::ReconcileRequest(_) | Message::ReconcileAck(_) | Message::BlocksRequest(_) => {
                true
            }
            // The node's newest store is restored later. The node must not receive blocks that this store lacks,
            // because it would report them to its peers.
            Message::BlocksResponse(response) => response.blocks.last().is_none_or(|block| block.height() <= *newest),
            _ => false,
        }
    }

    /// Predicts whether the receiver will accept a message, so that the record counts only those. It will not if the
    /// link is down by now, or if the message is a HELLO of a replaced process.
    fn is_accepted(&self, from: NodeId, to: NodeId, message: &Message) -> bool {
        let older = match message {
            Message::Hello(hello) => self.process(from, to).is_none_or(|process| process.epoch != hello.epoch),
            _ => false,
        };
        self.is_connected(from, to) && !older
    }

    /// Notifies both ends of a link that it is up or down.
    fn notify_link_state(&self, a: NodeId, b: NodeId, connected: bool) {
        for (own, peer) in [(a, b), (b, a)] {
            let Some(process) = self.process(own, peer) else { continue };
            self.record.borrow_mut().witnesses.disconnected(own, process.epoch, peer);
            if let Some(port) = process.shop_links.get(&peer)
                && self.record.borrow().limited.contains_key(&peer)
            {
                port.do_send(IncomingShop::Limited);
            }
            if let Some(port) = process.links.get(&peer) {
                port.connected.do_send(Connected(connected));
            }
        }
    }

    /// Moves the connection of `peer` from an older process of `node` to the newest one.
    fn reconnect(&mut self, peer: NodeId, node: NodeId) {
        if self.older.contains_key(&(peer, node)) {
            if let Some(process) = self.process(node, peer) {
                self.record.borrow_mut().witnesses.disconnected(node, process.epoch, peer);
                if let Some(port) = process.links.get(&peer) {
                    port.connected.do_send(Connected(false));
                }
            }
            self.older.remove(&(peer, node));
            if self.is_connected(node, peer) {
                self.notify_link_state(node, peer, true);
            }
        }
    }

    fn set_cut(&mut self, cut: BTreeSet<Direction>) {
        let nodes: Vec<NodeId> = self.attached.keys().copied().collect();
        let pairs = nodes.iter().flat_map(|a| nodes.iter().map(move |b| (*a, *b))).filter(|(a, b)| a < b);
        let before: Vec<_> = pairs.map(|(a, b)| (a, b, self.is_connected(a, b))).collect();
        self.cut = cut;
        for (a, b, was) in before {
            if self.is_connected(a, b) != was {
                self.notify_link_state(a, b, !was);
            }
        }
    }

    /// Delivers a message once or twice, or loses it.
    fn carry(&mut self, outgoing: Packet, ctx: &mut Context<Self>) {
        let way = outgoing.way();
        let arrival = match &outgoing {
            Packet::Paxos(outgoing) => self.lines.carry(way, &outgoing.message, &mut self.entropy),
            Packet::Shop(_, message) => self.lines.carry(way, message, &mut self.entropy),
        };
        if let Some(arrival) = arrival {
            self.record_fate(&outgoing, "far: ");
            self.report_arriving(way, &arrival, ctx);
            self.sent += 1;
            self.in_flight.insert((arrival.last, self.sent), outgoing);
            return self.wake(ctx);
        }
        if self.entropy.below(100) < self.network_quality.lost_percent {
            return self.lose(&outgoing, "lost: ");
        }
        let copies = 1 + u64::from(self.entropy.below(100) < self.network_quality.doubled_percent);
        self.record_fate(&outgoing, if copies == 1 { "" } else { "twice: " });
        for _ in 0..copies {
            let micros = u64::try_from(self.network_quality.delay_max.as_micros()).unwrap();
            let due = Instant::now() + self.delay_min + Duration::from_micros(self.entropy.below(micros + 1));
            self.sent += 1;
            self.in_flight.insert((due, self.sent), outgoing.clone());
        }
        self.wake(ctx);
    }

    /// Reports to the receiver that a long message is arriving, like the network code of a real node.
    fn report_arriving(&self, (from, to): Direction, arrival: &ArrivalTimes, ctx: &mut Context<Self>) {
        let mut at = arrival.first + ARRIVING_INTERVAL;
        while at < arrival.flows_until {
            ctx.run_later(at - Instant::now(), move |network, _| {
                let port = network.process(to, from).and_then(|process| process.links.get(&from));
                port.inspect(|port| drop(port.arriving.try_send(Arriving(from))));
            });
            at += ARRIVING_INTERVAL;
        }
    }

    fn lose(&self, outgoing: &Packet, how: &'static str) {
        self.record.borrow_mut().counts.add("messages lost");
        self.record_fate(outgoing, how);
    }

    fn record_fate(&self, packet: &Packet, fate: &'static str) {
        match packet {
            Packet::Paxos(outgoing) => self.record.borrow_mut().carried(outgoing, fate),
            Packet::Shop(_, ShopMessage::RosterRequest { .. } | ShopMessage::Roster(_)) => {}
            Packet::Shop((from, to), message) => {
                self.record.borrow_mut().add_note(format!("{fate}{from} -> {to}: {message:?}"))
            }
        }
    }

    /// Sends a message of a node, unless the planned mishap hits it.
    fn send(&mut self, mut packet: Packet, ctx: &mut Context<Self>) {
        let kind = packet.visit_message();
        if kind == Some(VisitMessage::MarkedPull) {
            self.record.borrow_mut().counts.add("marked PULLs");
        }

        let is_due = |mishap: &mut Mishap| {
            let is_match = kind == Some(mishap.message);
            let is_due = is_match && mishap.skipped == 0;
            mishap.skipped = mishap.skipped.saturating_sub(is_match.into());
            is_due
        };
        let Some(Mishap { fate, .. }) = self.mishap.take_if(is_due) else { return self.transmit(packet, ctx) };

        match fate {
            Fate::Lost => self.lose(&packet, "lost: "),
            Fate::Late(delay) => {
                ctx.run_later(delay, |network, ctx| network.transmit(packet, ctx));
            }
            Fate::Doubled(delay) => {
                self.transmit(packet.clone(), ctx);
                ctx.run_later(delay, |network, ctx| network.transmit(packet, ctx));
            }
            Fate::Unmarked => {
                for lack in packet.lacks() {
                    lack.awaits_move = false;
                }
                self.transmit(packet, ctx);
            }
        }
    }

    /// Sends a message over a link that may be cut or clogged.
    fn transmit(&mut self, outgoing: Packet, ctx: &mut Context<Self>) {
        let way = outgoing.way();
        if self.cut.contains(&way) {
            self.lose(&outgoing, "cut off: ");
        } else if self.clogged.contains(&way) {
            self.record_fate(&outgoing, "clogged: ");
            if self.held.len() < HELD_MAX {
                self.held.push(outgoing);
            }
        } else {
            self.carry(outgoing, ctx);
        }
    }

    fn lie(&mut self, ctx: &mut Context<Self>) {
        let bank = self.record.borrow().chain.tip().clone();
        for &to in bank.members().voters().unwrap() {
            let thief = self.thief.as_mut().unwrap();
            let (from, messages, shop_messages) = (thief.site, thief.messages(to, &bank), thief.shop_messages(&bank));
            for message in messages {
                self.transmit(Packet::Paxos(Outgoing { from, epoch: liar::EPOCH, to, message }), ctx);
            }
            for message in shop_messages {
                self.transmit(Packet::Shop((from, to), message), ctx);
            }
        }
    }

    fn deliver_to_liaison(&self, (from, to): Direction, message: ShopMessage) {
        let is_allowed = !self.no_rounds.contains_key(&from) && !self.no_rounds.contains_key(&to);
        if is_allowed
            && let Some(process) = self.process(to, from)
            && let Some(port) = process.shop_links.get(&from)
        {
            drop(port.try_send(IncomingShop::Message(message)));
        }
    }

    fn add_link(&mut self, AddedLink { from, epoch, site, port, shop_port, .. }: AddedLink) {
        let mut processes = self.attached.get_mut(&from).into_iter().flatten();
        let Some(process) = processes.find(|process| process.epoch == epoch) else { return };
        process.links.insert(site, port);
        process.shop_links.insert(site, shop_port);
        if self.is_connected(from, site) {
            self.notify_link_state(from, site, true);
        }
    }

    /// Sets the timer for the next message that is due. The timer delivers all due messages, and sets itself again.
    fn wake(&mut self, ctx: &mut Context<Self>) {
        let Some((due, _)) = self.in_flight.keys().next().copied() else { return };
        if self.wakes_at.is_some_and(|at| at <= due) {
            return;
        }
        self.wakes_at = Some(due);
        ctx.run_later(due - Instant::now(), |network, ctx| {
            network.wakes_at = None;
            let now = Instant::now();
            while let Some(first) = network.in_flight.first_entry().filter(|entry| entry.key().0 <= now) {
                let outgoing = match first.remove() {
                    Packet::Paxos(outgoing) => outgoing,
                    Packet::Shop(way, message) => {
                        network.deliver_to_liaison(way, message);
                        continue;
                    }
                };
                if !network.is_allowed(&outgoing) {
                    continue;
                }
                let Outgoing { from, to, message, .. } = outgoing;
                // The message goes to the process that runs now, even if its sender is dead or the node has restarted.
                // Late messages of earlier processes must do no harm.
                let Some(process) = network.process(to, from) else { continue };
                if let Some(port) = process.links.get(&from) {
                    if network.is_accepted(from, to, &message) {
                        network.record.borrow_mut().delivered(from, (to, process.epoch), &message);
                    }
                    drop(port.incoming.try_send(Incoming(message)));
                }
            }
            network.wake(ctx);
        });
    }
}

impl Actor for SimNetwork {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        ctx.set_mailbox_capacity(1 << 20);
    }
}

impl Handler<Attach> for SimNetwork {
    type Result = ();

    fn handle(&mut self, Attach(node): Attach, _: &mut Context<Self>) {
        let (id, links) = (node.id(), node.links().clone());
        let peers: Vec<NodeId> = links.keys().copied().collect();
        let processes = self.attached.entry(id).or_default();
        let before = processes.last().map(|process| process.epoch);
        processes.push(Attached { epoch: node.epoch(), links, shop_links: node.shop_links().clone() });
        for peer in peers {
            match before {
                // Half of the peers have not noticed the new process yet.
                Some(epoch) if self.entropy.below(2) == 0 => {
                    self.older.entry((peer, id)).or_insert(epoch);
                }
                _ if self.older.contains_key(&(peer, id)) => {}
                _ if self.thief.as_ref().is_some_and(|thief| thief.site == peer) => {
                    self.notify_link_state(id, peer, true)
                }
                _ if self.is_connected(id, peer) => self.notify_link_state(id, peer, true),
                _ => {}
            }
        }
    }
}

impl Handler<Detach> for SimNetwork {
    type Result = ();

    fn handle(&mut self, Detach(node, epoch): Detach, _: &mut Context<Self>) {
        let peers: Vec<NodeId> = self.attached.keys().copied().filter(|peer| *peer != node).collect();
        let lost: Vec<NodeId> = peers
            .iter()
            .copied()
            .filter(|peer| self.process(node, *peer).is_some_and(|process| process.epoch == epoch))
            .collect();
        for peer in &lost {
            self.notify_link_state(node, *peer, false);
            self.older.remove(&(*peer, node));
        }
        if let Some(processes) = self.attached.get_mut(&node) {
            processes.retain(|process| process.epoch != epoch);
            if processes.is_empty() {
                self.attached.remove(&node);
            }
        }
        // The peers connect to the node's other process, if there is one.
        for peer in lost {
            if self.is_connected(node, peer) {
                self.notify_link_state(node, peer, true);
            }
        }
    }
}

impl Handler<Set> for SimNetwork {
    type Result = ();

    fn handle(&mut self, set: Set, ctx: &mut Context<Self>) {
        match set {
            Set::NetworkQuality(network_quality) => self.network_quality = network_quality,
            Set::Cut(cut) => self.set_cut(cut),
            Set::Clogged(clogged) => {
                self.clogged = clogged;
                let free = |outgoing: &mut Packet| !self.clogged.contains(&outgoing.way());
                let flushed: Vec<_> = self.held.extract_if(.., free).collect();
                self.record.borrow_mut().counts.add_many("messages flushed from clogged links", flushed.len() as u64);
                for outgoing in flushed {
                    self.carry(outgoing, ctx);
                }
            }
            Set::NoRounds(nodes) => self.no_rounds = nodes,
            Set::Thief(thief) => {
                for node in self.attached.keys() {
                    self.notify_link_state(*node, thief.site, true);
                }
                self.thief = Some(thief);
            }
            Set::Lie => self.lie(ctx),
            Set::Lines(lines) => self.lines = lines,
            Set::DelayMin(delay) => self.delay_min = delay,
            Set::Mishap(mishap) => self.mishap = mishap,
            Set::Reconnect { peer, node } => self.reconnect(peer, node),
        }
    }
}

#[cfg(feature = "http")]
impl Handler<CarryBytes> for SimNetwork {
    type Result = Option<Instant>;

    fn handle(&mut self, CarryBytes(way, bytes): CarryBytes, _: &mut Context<Self>) -> Option<Instant> {
        if self.cut.contains(&way) || self.clogged.contains(&way) {
            return None;
        }
        Some(self.lines.carry_bytes(way, bytes, &mut self.entropy).map_or_else(Instant::now, |arrival| arrival.last))
    }
}

impl Handler<Outgoing> for SimNetwork {
    type Result = ();

    fn handle(&mut self, mut outgoing: Outgoing, ctx: &mut Context<Self>) {
        let way = (outgoing.from, outgoing.to);
        if !self.is_allowed(&outgoing) {
            return;
        }
        // Messages of an older process are lost if the peer is connected to the newer one.
        if self.process(way.0, way.1).is_some_and(|process| process.epoch != outgoing.epoch) {
            return;
        }
        self.record.borrow_mut().sent(&outgoing);
        if let (Some(thief), Message::Prepare(prepare)) =
            (self.thief.as_mut().filter(|thief| thief.site == way.1), &outgoing.message)
        {
            let message = thief.promise(*prepare, self.record.borrow().chain.tip());
            outgoing = Outgoing { from: way.1, epoch: liar::EPOCH, to: way.0, message };
        }
        self.send(Packet::Paxos(outgoing), ctx);
    }
}

impl Handler<ToShopNetwork> for SimNetwork {
    type Result = ();

    fn handle(&mut self, message: ToShopNetwork, ctx: &mut Context<Self>) {
        match message {
            ToShopNetwork::Outgoing { from, epoch, to, message } => {
                if self.process(from, to).is_none_or(|process| process.epoch == epoch) {
                    let kind = match message {
                        ShopMessage::Settle(_) => "SETTLEs",
                        _ => "other messages of the liaison",
                    };
                    self.record.borrow_mut().counts.add(kind);
                    self.send(Packet::Shop((from, to), message), ctx);
                }
            }
            ToShopNetwork::LinkAdded(link) => self.add_link(*link),
            ToShopNetwork::AwaitsBlock(_) | ToShopNetwork::Relayed(_) => {}
        }
    }
}

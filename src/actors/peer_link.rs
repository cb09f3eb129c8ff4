//! A PeerLink carries all messages between this node's actors and one peer. A separate network actor owns the socket.
//!
//! The link has three jobs:
//!
//! - **The handshake.** Each side sends a HELLO that identifies its store and its process, and repeats that HELLO as a
//!   heartbeat. A HELLO also reports what its sender has seen of the receiver, so that a node notices if its own store
//!   was lost or rolled back.
//! - **Passing messages** in both directions. Any message may be dropped, because senders repeat what is unanswered.
//! - **Measuring the peer's response time,** its *distance*. The other actors lengthen their timeouts for a *far* peer,
//!   and keep the defaults for a *near* one.
//!
//! Either end may be a *shop*, which is a node without a vote. A shop uses a second set of messages, with which it asks
//! a voter to run Paxos on its behalf. A *limited* shop is not trusted, because its key could be stolen.
//!
//! The *core*, [`crate::paxos::handshake::Link`], decides without I/O which messages may pass, and upholds rules R3,
//! R11 and R13 of `docs/internals/protocol.md`. This actor waits only for Persistence, which stores the peer's
//! identity.

use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, ActorContext, AsyncContext, Context, Handler, Message as ActixMessage, Recipient};
use tokio::time::Instant;
use tracing::{info, warn};

use super::liaison::{IncomingShop, ToShopNetwork};
use super::message::{
    Connected, Durable, HelloHeard, Incoming, Introduce, Introduced, Introduction, LinkChanged, Outgoing, ROLE_MAILBOX,
    RoleMessage, Stop,
};
use super::narration::LinkNarrator;
use super::shared::accept::LogLimiter;
use super::shared::distance::{Arriving, Distance, ROUND_TRIP_MAX, RoundTripTimer};
use super::shared::neighbours::Neighbours;
use super::shared::outbox::Outbox;
use crate::actors::shared::advice::link_refusal_text;
use crate::ledger::effect::Effect;
use crate::paxos::handshake::{Link, LinkAction, LinkRefusal};
use crate::paxos::liaison::{Serial, ShopMessage};
use crate::paxos::roles::ToLink;
use crate::paxos::{Hello, Message, ReconcileRequest};
use crate::types::{Epoch, NodeId};
use crate::wire::connect::dial_out_address;

/// Maximum number of actions that wait for the store. Further messages from the peer are dropped.
const HELD_MAX: usize = 256;

/// Number of probes that a link with a shop sends at the full rate, which is one for each heartbeat.
const SHOP_PROBES: u64 = 16;

/// Number of heartbeats between the later probes. At the full rate, probes would be most of a far shop's traffic (D8).
///
/// A far shop is measured every two minutes. A near one is measured again after a slow response, or when it has to
/// repeat a SETTLE.
const SHOP_PROBE_INTERVAL: u64 = 240;

/// The longest response time that is reported for a limited shop, which could otherwise delay rounds on purpose (T2).
const LIMITED_WAIT_MAX: Duration = Duration::from_secs(3);

/// The actor that links this node to one peer.
pub struct PeerLinkActor {
    me: NodeId,
    /// The identity of this process, which changes with each restart.
    epoch: Epoch,
    peer: NodeId,
    core: Link,
    /// Actions that wait until the records before them are durable.
    outbox: Outbox<LinkAction>,
    /// The recipient of [`LetIn`], once the node has halted and sent [`WaitOutside`].
    halted_node: Option<Recipient<LetIn>>,

    /// The other actors of this node.
    neighbours: Arc<dyn Neighbours>,
    network: Recipient<Outgoing>,
    /// The network's address for the messages between shops and voters, if it supports them.
    shop_network: Option<Recipient<ToShopNetwork>>,

    heartbeat_interval: Duration,
    /// Measures the distance, by matching the peer's responses with this node's requests.
    round_trips: RoundTripTimer,
    probes: Probes,
    /// At a shop, the number of its last request for a round of Paxos (SETTLE).
    last_settle: Option<Serial>,

    refusal_log: LogLimiter,
    /// Prints the messages if the node runs with `--narrate`.
    narrator: LinkNarrator,
}

/// The state of the *probes*, which are requests that serve only to measure the distance.
#[derive(Default)]
struct Probes {
    unanswered_since: Option<Instant>,
    /// Number of heartbeats at which a probe was due, whether or not it was sent.
    times_due: u64,
}

/// Tells a link that its node has halted, because its store is not the one that the peers remember, for example after a
/// lost disk.
///
/// The link then passes no messages, but still sends its HELLO on new connections, so that an operator can see and
/// admit the new store.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub struct WaitOutside(pub Recipient<LetIn>);

/// Tells a node that has sent [`WaitOutside`] that a peer now accepts its new store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ActixMessage)]
#[rtype(result = "()")]
pub struct LetIn;

impl PeerLinkActor {
    /// Creates the actor. Persistence confirms its writes to `own_address`.
    pub(crate) fn new(
        core: Link,
        neighbours: Arc<dyn Neighbours>,
        network: Recipient<Outgoing>,
        own_address: Recipient<Durable>,
        heartbeat_interval: Duration,
    ) -> Self {
        let me = core.identity().node;
        let peer = core.peer();
        Self {
            me,
            epoch: core.identity().epoch,
            peer,
            core,
            outbox: Outbox::new(neighbours.clone(), own_address),
            halted_node: None,
            neighbours,
            network,
            shop_network: None,
            heartbeat_interval,
            round_trips: RoundTripTimer::default(),
            probes: Probes::default(),
            last_settle: None,
            refusal_log: LogLimiter::default(),
            narrator: LinkNarrator::new(me, peer),
        }
    }

    pub(crate) fn with_shop_network(self, shop_network: Option<Recipient<ToShopNetwork>>) -> Self {
        Self { shop_network, ..self }
    }
}

impl Actor for PeerLinkActor {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        ctx.set_mailbox_capacity(ROLE_MAILBOX);

        ctx.run_interval(self.heartbeat_interval, |actor, _| {
            let mut effects = actor.core.on_heartbeat();
            effects.extend(actor.probe_if_due());
            actor.enqueue(effects);
        });
    }
}

/// The network has dialled the peer, and needs the HELLO that opens the connection.
impl Handler<Introduce> for PeerLinkActor {
    type Result = Introduction;

    fn handle(&mut self, _: Introduce, _: &mut Context<Self>) -> Introduction {
        Introduction { hello: self.first_hello(), refusal: None }
    }
}

/// The network has received a HELLO on a new connection, and asks whether to accept it.
impl Handler<Introduced> for PeerLinkActor {
    type Result = Introduction;

    fn handle(&mut self, Introduced(peer_hello): Introduced, _: &mut Context<Self>) -> Introduction {
        let hello = self.first_hello();
        let Some(halted_node) = &self.halted_node else {
            return Introduction { hello, refusal: self.core.judge(&peer_hello).err() };
        };

        // A halted node refuses all connections, but watches for its admission. An incarnation is the id of a store.
        let peer_knows_new_store = peer_hello.known.incarnation == Some(hello.incarnation);
        if peer_knows_new_store && !self.core.is_limited() {
            halted_node.do_send(LetIn);
        }
        Introduction { hello, refusal: Some(LinkRefusal::Outside { own: self.me }) }
    }
}

/// The connection has opened or closed.
impl Handler<Connected> for PeerLinkActor {
    type Result = ();

    fn handle(&mut self, Connected(is_connected): Connected, _: &mut Context<Self>) {
        // A new connection may take another route, so its distance is unknown.
        self.restart_measurement();
        self.probes.unanswered_since = None;
        self.report_distance(None);

        let effects = self.core.on_connection(is_connected);
        self.enqueue(effects);
    }
}

/// The peer has sent a message.
impl Handler<Incoming> for PeerLinkActor {
    type Result = ();

    fn handle(&mut self, Incoming(message): Incoming, _: &mut Context<Self>) {
        if self.outbox.len() >= HELD_MAX {
            return;
        }

        let effects = self.core.receive(message);
        self.enqueue(effects);
    }
}

/// The peer has shown its certificate, or has sent one of the messages between shops and voters.
impl Handler<IncomingShop> for PeerLinkActor {
    type Result = ();

    fn handle(&mut self, incoming: IncomingShop, _: &mut Context<Self>) {
        match incoming {
            IncomingShop::Limited => {
                self.core.limit();
                self.neighbours.send(RoleMessage::Limited(self.peer));
            }
            IncomingShop::Unlimited => self.neighbours.send(RoleMessage::Unlimited(self.peer)),
            IncomingShop::Message(_) if self.outbox.len() >= HELD_MAX => {}
            IncomingShop::Message(message) => {
                let effects = self.core.receive_shop(message);
                self.enqueue(effects);
            }
        }
    }
}

/// A part of a long message has arrived. The peer is alive, although its heartbeats are queued behind that message.
impl Handler<Arriving> for PeerLinkActor {
    type Result = ();

    fn handle(&mut self, Arriving(peer): Arriving, _: &mut Context<Self>) {
        let effects = self.core.on_bytes();
        self.enqueue(effects);
        self.neighbours.send(RoleMessage::Arriving(peer));
    }
}

/// Another actor of this node has something for the peer.
impl Handler<ToLink> for PeerLinkActor {
    type Result = ();

    fn handle(&mut self, message: ToLink, _: &mut Context<Self>) {
        let effects = match message {
            ToLink::Transmit(message) => {
                self.narrator.on_transmit(&message);
                self.core.send(message)
            }
            ToLink::TransmitShop(message) => self.core.send_shop(message),

            // A *pull* asks the peer to move funds to this node, for accounts that have too little here.
            ToLink::Lacks(shortfalls) => self.core.pull(shortfalls),

            // These events change what the next HELLO reports.
            ToLink::Applied(block) => self.core.on_applied(&block),
            ToLink::Admitted => self.core.admit(),
            ToLink::Clocks(clocks) => return self.core.set_clocks(&clocks),
        };
        self.enqueue(effects);
    }
}

/// Persistence confirms a write.
impl Handler<Durable> for PeerLinkActor {
    type Result = ();

    fn handle(&mut self, durable: Durable, _: &mut Context<Self>) {
        let released = self.outbox.on_durable(durable);
        self.perform(released);
    }
}

impl Handler<WaitOutside> for PeerLinkActor {
    type Result = ();

    fn handle(&mut self, WaitOutside(node): WaitOutside, _: &mut Context<Self>) {
        self.halted_node = Some(node);
    }
}

impl Handler<Stop> for PeerLinkActor {
    type Result = ();

    fn handle(&mut self, _: Stop, ctx: &mut Context<Self>) {
        ctx.stop();
    }
}

// ---- Passing messages

impl PeerLinkActor {
    /// Returns the HELLO that opens a connection. Unlike all other messages, it does not wait in the outbox.
    fn first_hello(&self) -> Hello {
        let mut hello = self.core.short_hello();

        // The id of the peer's store may not be durable yet. Confirming it could allow the peer to vote, although a
        // crash would make this node forget the store (R11).
        if !self.outbox.is_empty() {
            hello.known.incarnation = None;
        }
        hello
    }

    /// Sends the core's records to Persistence, and performs each action once the records before it are durable.
    fn enqueue(&mut self, effects: Vec<Effect<LinkAction>>) {
        if self.halted_node.is_some() {
            return;
        }

        let released = self.outbox.push(effects);
        self.perform(released);
    }

    /// Performs actions that the outbox has released.
    fn perform(&mut self, actions: Vec<LinkAction>) {
        let peer = self.peer;
        for action in actions {
            match action {
                LinkAction::Send(message) => self.send_to_peer(message),
                LinkAction::Deliver(message) => self.deliver_to_actors(message),
                LinkAction::SendShop(message) => self.send_shop_message(message),
                LinkAction::DeliverShop(message) => self.deliver_shop_message(message),

                // The peer has sent a HELLO. Clients reach a limited shop only through a voter, so that shop gets a
                // placeholder for its address.
                LinkAction::Heard { knows, height, client_address, newest, members } => {
                    self.narrator.on_hello(height);
                    let client_address = client_address.or(self.core.is_limited().then(|| dial_out_address(peer)));
                    let heard = HelloHeard { peer, knows, height, client_address, newest, members };
                    self.neighbours.send(heard.into());
                }

                // The Ledger and the Acceptor halt the node if the peer has seen data that the store has lost (R13).
                LinkAction::Witness(seen_by_peer) => self.neighbours.send(RoleMessage::Witness(peer, seen_by_peer)),

                LinkAction::Up { votes } => {
                    info!(%peer, admitted = votes, "link up");
                    self.neighbours.send(LinkChanged { peer, up: true, votes }.into());
                }
                LinkAction::Down => {
                    info!(%peer, "link down");
                    self.narrator.on_down();
                    self.neighbours.send(LinkChanged { peer, up: false, votes: false }.into());
                }
                LinkAction::Refused(refusal) => {
                    if let Some(suppressed_lines) = self.refusal_log.admit() {
                        warn!(%peer, unsaid = suppressed_lines, "{}", link_refusal_text(&refusal));
                    }
                }
            }
        }
    }

    fn send_to_peer(&mut self, message: Message) {
        // A near peer needs no votes for other proposers, because it gets their COMMIT almost as soon.
        if !self.core.is_worth_sending(&message, self.round_trips.is_far()) {
            return;
        }

        // Start timing the request. A repeated ACCEPT is dropped while its first copy may still be on the way to a far
        // peer.
        let is_needed = self.round_trips.on_send(&message);
        if !is_needed {
            return;
        }

        self.narrator.on_send(&message);
        let outgoing = Outgoing { from: self.me, epoch: self.epoch, to: self.peer, message };
        drop(self.network.try_send(outgoing));
    }

    fn deliver_to_actors(&mut self, message: Message) {
        if let Some(response_time) = self.round_trips.on_receive(&message) {
            self.report_distance(Some(response_time));
        }

        // This response describes the peer's chain. No actor needs it if it answers a probe, and none may believe it if
        // it comes from a limited shop (T2).
        if matches!(message, Message::ReconcileAck(_)) {
            let answers_probe = self.probes.unanswered_since.take().is_some();
            if answers_probe || self.core.is_limited() {
                return;
            }
        }

        self.narrator.on_deliver(&message);
        self.neighbours.send(RoleMessage::Delivered(self.peer, message));
    }

    fn send_shop_message(&mut self, message: ShopMessage) {
        // A repeated request is a shop's only sign that its connection has become slow. With the old distance, the shop
        // would decline a customer whose money is on its way (A10), and turn to other voters, whose rounds would compete.
        if let ShopMessage::Settle(settle) = &message {
            let is_repeated = self.last_settle.replace(settle.number) == Some(settle.number);
            if is_repeated {
                self.measure_again();
            }
        }

        if let Some(network) = &self.shop_network {
            let outgoing = ToShopNetwork::Outgoing { from: self.me, epoch: self.epoch, to: self.peer, message };
            drop(network.try_send(outgoing));
        }
    }

    fn deliver_shop_message(&self, message: ShopMessage) {
        if let (ShopMessage::Pull(pull), Some(network)) = (&message, &self.shop_network)
            && pull.by == self.peer
            && pull.lacks.iter().any(|lack| lack.awaits_move)
        {
            drop(network.try_send(ToShopNetwork::AwaitsBlock(self.peer)));
        }

        self.neighbours.send(match message {
            // The Ledger must first check this request for funds against the shop's spending limits (T3).
            ShopMessage::Pull(pull) if self.core.is_limited() => RoleMessage::LimitedPull(pull),
            message => RoleMessage::DeliveredShop(self.peer, message),
        });
    }
}

// ---- Measuring the distance

impl PeerLinkActor {
    /// Returns the effects that send a probe, if one is due at this heartbeat.
    ///
    /// Probing continues until the peer proves to be near, so that a slow response after a cold start does not make the
    /// peer far for good.
    fn probe_if_due(&mut self) -> Vec<Effect<LinkAction>> {
        // A shop's router may fail over to a slower uplink without closing its connections.
        if self.core.has_shop() && self.round_trips.has_slowed_down() {
            self.restart_measurement();
        }

        let awaits_response = self.probes.unanswered_since.is_some_and(|since| since.elapsed() < ROUND_TRIP_MAX);
        let is_still_near = self.round_trips.is_near() && !self.round_trips.has_slowed_down();
        if awaits_response || self.round_trips.must_delay_probe() || is_still_near || !self.core.is_up() {
            return Vec::new();
        }

        self.probes.times_due += 1;
        let is_throttled = self.core.has_shop() && self.probes.times_due > SHOP_PROBES;
        if is_throttled && !self.probes.times_due.is_multiple_of(SHOP_PROBE_INTERVAL) {
            return Vec::new();
        }

        // The peer answers this request without a write, so a slow disk does not distort the measurement.
        self.probes.unanswered_since = Some(Instant::now());
        self.core.send(Message::ReconcileRequest(ReconcileRequest {}))
    }

    /// Probes at once, and then at the full rate.
    fn measure_again(&mut self) {
        if self.round_trips.is_near() {
            self.round_trips.forget();
        }
        self.probes.times_due = 0;

        let probe = self.probe_if_due();
        self.enqueue(probe);
    }

    fn restart_measurement(&mut self) {
        self.round_trips.forget();
        self.probes.times_due = 0;
    }

    /// Tells the other actors the peer's response time, or with `None` that it is unknown.
    fn report_distance(&self, response_time: Option<Duration>) {
        let limit = if self.core.is_limited() { LIMITED_WAIT_MAX } else { Duration::MAX };
        let answers_within = response_time.map(|time| time.min(limit));
        self.neighbours.send(Distance { peer: self.peer, answers_within }.into());
    }
}

#[cfg(test)]
mod tests;

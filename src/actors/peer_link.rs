//! The link to one peer. A HELLO opens it, and then it carries messages both ways. It follows R3, R11 and R13 through
//! [`crate::paxos::handshake::Link`], and waits on Persistence.

use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, ActorContext, AsyncContext, Context, Handler, Message as ActixMessage, Recipient};
use tokio::time::Instant;
use tracing::{info, warn};

use super::accept::LogLimiter;
use super::distance::{Arriving, Distance, ROUND_TRIP_MAX, RoundTripTimer};
use super::liaison::{IncomingShop, ToShopNetwork};
use super::message::{
    Connected, Durable, HelloHeard, Incoming, Introduce, Introduced, Introduction, LinkChanged, Outgoing, ROLE_MAILBOX,
    RoleMessage, Stop,
};
use super::narration::LinkNarrator;
use super::neighbours::Neighbours;
use super::outbox::Outbox;
use crate::actors::advice::link_refusal_text;
use crate::ledger::effect::Effect;
use crate::ledger::voters::FIFTH_LEVEL_SITES_MAX;
use crate::paxos::handshake::{Link, LinkAction, LinkRefusal};
use crate::paxos::liaison::{Serial, ShopMessage};
use crate::paxos::roles::ToLink;
use crate::paxos::{Hello, Message, ReconcileRequest};
use crate::types::{Epoch, NodeId};
use crate::wire::connect::dial_out_address;

/// The number of messages that wait for a store that does not answer. Further ones are dropped, and the peer repeats
/// what matters.
const HELD_MAX: usize = 256;

/// A link with a shop is measured this many times, and then once in [`SHOP_PROBE_INTERVAL`] heartbeats. Most shops are
/// far, and probes would be most of their traffic (D8).
const SHOP_PROBES: u64 = 16;
const SHOP_PROBE_INTERVAL: u64 = 240;

/// The longest time for which collections wait for a limited site, which may be slow on purpose (T2).
const LIMITED_WAIT_MAX: Duration = Duration::from_secs(3);

/// The link to one peer.
pub struct PeerLinkActor {
    me: NodeId,
    epoch: Epoch,
    peer: NodeId,
    core: Link,
    neighbours: Arc<dyn Neighbours>,
    network: Recipient<Outgoing>,
    shop_network: Option<Recipient<ToShopNetwork>>,
    outbox: Outbox<LinkAction>,
    heartbeat: Duration,
    /// Limits the log lines about refused messages.
    lines: LogLimiter,
    narrator: LinkNarrator,
    round_trips: RoundTripTimer,
    /// The time of a request that only measures the peer. No role gets the response.
    probe_sent_at: Option<Instant>,
    /// The number of heartbeats on this connection at which the peer was not known to be near.
    probes_due: u64,
    /// The number of the last SETTLE that was sent.
    last_settle: Option<Serial>,
    /// Set after `WaitOutside`: the node has stopped, and the link only introduces it. The recipient is told when the
    /// peer knows the node's new store.
    outside: Option<Recipient<LetIn>>,
}

impl PeerLinkActor {
    /// Returns the link of process `epoch` of node `me` to `peer`. It repeats its HELLO at each `heartbeat`.
    pub(crate) fn new(
        (me, epoch, peer): (NodeId, Epoch, NodeId),
        core: Link,
        neighbours: Arc<dyn Neighbours>,
        network: Recipient<Outgoing>,
        own: Recipient<Durable>,
        heartbeat: Duration,
    ) -> Self {
        let outbox = Outbox::new(neighbours.clone(), own);
        Self {
            me,
            epoch,
            peer,
            core,
            neighbours,
            network,
            shop_network: None,
            outbox,
            heartbeat,
            lines: LogLimiter::default(),
            narrator: LinkNarrator::new(me, peer),
            round_trips: RoundTripTimer::default(),
            probe_sent_at: None,
            probes_due: 0,
            last_settle: None,
            outside: None,
        }
    }

    /// Sets the receiver of the messages between shops and voters.
    pub(crate) fn with_shop_network(self, shop_network: Option<Recipient<ToShopNetwork>>) -> Self {
        Self { shop_network, ..self }
    }

    fn run(&mut self, effects: Vec<Effect<LinkAction>>) {
        if self.outside.is_some() {
            return;
        }
        let free = self.outbox.push(effects);
        self.act(free);
    }

    fn act(&mut self, actions: Vec<LinkAction>) {
        let peer = self.peer;
        for action in actions {
            match action {
                // A vote for another node's ballot only serves to tell the peer early that the block is chosen. A near
                // peer gets the COMMIT at almost the same time, so the vote is not sent to it.
                LinkAction::Send(Message::Accepted(vote)) if vote.ballot.node != peer && !self.round_trips.is_far() => {
                }
                LinkAction::Send(message) => {
                    if !self.round_trips.on_send(&message) {
                        continue;
                    }
                    self.narrator.on_send(&message);
                    let outgoing = Outgoing { from: self.me, epoch: self.epoch, to: peer, message };
                    drop(self.network.try_send(outgoing));
                }
                LinkAction::Deliver(message) => {
                    if let Some(answers_within) = self.round_trips.on_receive(&message) {
                        self.report_distance(Some(answers_within));
                    }
                    let is_own = matches!(message, Message::ReconcileAck(_))
                        && (self.probe_sent_at.take().is_some() || self.core.is_limited());
                    if !is_own {
                        self.narrator.on_deliver(&message);
                        self.neighbours.send(RoleMessage::Delivered(peer, message));
                    }
                }
                LinkAction::SendShop(message) => {
                    if let ShopMessage::Settle(settle) = &message {
                        self.note_settle(settle.number);
                    }
                    let outgoing = ToShopNetwork::Outgoing { from: self.me, epoch: self.epoch, to: peer, message };
                    drop(self.shop_network.as_ref().map(|network| network.try_send(outgoing)));
                }
                LinkAction::DeliverShop(ShopMessage::Pull(pull)) if self.core.is_limited() => {
                    self.neighbours.send(RoleMessage::LimitedPull(pull));
                }
                LinkAction::DeliverShop(message) => self.neighbours.send(RoleMessage::DeliveredShop(peer, message)),
                LinkAction::Heard { knows, height, client_address, newest, members } => {
                    self.narrator.on_hello(height);
                    let client_address = client_address.or(self.core.is_limited().then(|| dial_out_address(peer)));
                    let heard = HelloHeard { peer, knows, height, client_address, newest, members };
                    self.neighbours.send(heard.into());
                }
                LinkAction::Witness(known) => self.neighbours.send(RoleMessage::Witness(peer, known)),
                LinkAction::Up { votes } => {
                    info!(%peer, votes, "link up");
                    self.neighbours.send(LinkChanged { peer, up: true, votes }.into());
                }
                LinkAction::Down => {
                    info!(%peer, "link down");
                    self.narrator.on_down();
                    self.neighbours.send(LinkChanged { peer, up: false, votes: false }.into());
                }
                LinkAction::Refused(refusal) => {
                    if let Some(unsaid) = self.lines.admit() {
                        warn!(%peer, unsaid, "{}", link_refusal_text(&refusal));
                    }
                }
            }
        }
    }

    /// Sends the smallest request, for which no node writes anything, to measure the peer. A single slow response, as
    /// after a cold start, does not make the peer far for good: requests are sent until it turns out to be near.
    fn probe(&mut self) -> Vec<Effect<LinkAction>> {
        // A shop's router may change to a slower line, and keep its connections.
        if self.core.has_shop() && self.round_trips.may_have_moved() {
            self.round_trips.forget();
            self.probes_due = 0;
        }
        let is_probing = self.probe_sent_at.is_some_and(|since| since.elapsed() < ROUND_TRIP_MAX);
        if is_probing || self.round_trips.is_near() || !self.core.is_up() {
            return Vec::new();
        }
        self.probes_due += 1;
        if self.core.has_shop() && self.probes_due > SHOP_PROBES && !self.probes_due.is_multiple_of(SHOP_PROBE_INTERVAL)
        {
            return Vec::new();
        }
        self.probe_sent_at = Some(Instant::now());
        self.core.send(Message::ReconcileRequest(ReconcileRequest {}))
    }

    /// Measures a near voter again if a SETTLE has to be repeated. A shop has no other sign that its connection has become
    /// slow, and would keep turning to other voters, which then compete for the ballot.
    fn note_settle(&mut self, number: Serial) {
        if self.last_settle.replace(number) == Some(number) && self.round_trips.is_near() {
            self.round_trips.forget();
            self.probes_due = 0;
        }
    }

    fn report_distance(&self, answers_within: Option<Duration>) {
        let most = if self.core.is_limited() { LIMITED_WAIT_MAX } else { Duration::MAX };
        let answers_within = answers_within.map(|within| within.min(most));
        self.neighbours.send(Distance { peer: self.peer, answers_within }.into());
    }

    /// Returns the HELLO for a new connection. It leaves at once, while later HELLOs wait for earlier writes. So it
    /// omits an incarnation that is still being written: the peer may vote because this node knows it, and a crash
    /// would forget that (R11).
    fn introduction(&self) -> Hello {
        let mut hello = self.core.hello();
        // The first frame is short. The clocks of a large bank follow with the next HELLO.
        if hello.known.clocks.len() > FIFTH_LEVEL_SITES_MAX {
            hello.known.clocks.retain(|node, _| *node == self.me);
        }
        if !self.outbox.is_empty() {
            hello.known.incarnation = None;
        }
        hello
    }
}

impl Actor for PeerLinkActor {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        ctx.set_mailbox_capacity(ROLE_MAILBOX);
        ctx.run_interval(self.heartbeat, |actor, _| {
            let mut effects = actor.core.on_heartbeat();
            effects.extend(actor.probe());
            actor.run(effects);
        });
    }
}

impl Handler<Connected> for PeerLinkActor {
    type Result = ();

    fn handle(&mut self, Connected(connected): Connected, _: &mut Context<Self>) {
        self.round_trips.forget();
        self.probe_sent_at = None;
        self.probes_due = 0;
        self.report_distance(None);
        let effects = self.core.on_connection(connected);
        self.run(effects);
    }
}

impl Handler<Introduce> for PeerLinkActor {
    type Result = Introduction;

    fn handle(&mut self, _: Introduce, _: &mut Context<Self>) -> Introduction {
        Introduction { hello: self.introduction(), refusal: None }
    }
}

impl Handler<Introduced> for PeerLinkActor {
    type Result = Introduction;

    fn handle(&mut self, Introduced(hello): Introduced, _: &mut Context<Self>) -> Introduction {
        let hello_back = self.introduction();
        let refusal = match &self.outside {
            None => self.core.judge(&hello).err(),
            Some(node) => {
                if hello.known.incarnation == Some(hello_back.incarnation) && !self.core.is_limited() {
                    node.do_send(LetIn);
                }
                Some(LinkRefusal::Outside { own: self.me })
            }
        };
        Introduction { hello: hello_back, refusal }
    }
}

/// This node has stopped, because its peers know it with another store. Its links still introduce it, so that an
/// operator can let the new store in.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub struct WaitOutside(pub Recipient<LetIn>);

/// A peer knows this node with its current store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ActixMessage)]
#[rtype(result = "()")]
pub struct LetIn;

impl Handler<WaitOutside> for PeerLinkActor {
    type Result = ();

    fn handle(&mut self, WaitOutside(node): WaitOutside, _: &mut Context<Self>) {
        self.outside = Some(node);
    }
}

impl Handler<Incoming> for PeerLinkActor {
    type Result = ();

    fn handle(&mut self, Incoming(message): Incoming, _: &mut Context<Self>) {
        if self.outbox.len() >= HELD_MAX {
            return;
        }
        let effects = self.core.receive(message);
        self.run(effects);
    }
}

impl Handler<IncomingShop> for PeerLinkActor {
    type Result = ();

    fn handle(&mut self, incoming: IncomingShop, _: &mut Context<Self>) {
        match incoming {
            IncomingShop::Limited => {
                self.core.limit();
                self.neighbours.send(RoleMessage::Limited(self.peer));
            }
            IncomingShop::Message(_) if self.outbox.len() >= HELD_MAX => {}
            IncomingShop::Message(message) => {
                let effects = self.core.receive_shop(message);
                self.run(effects);
            }
        }
    }
}

impl Handler<Arriving> for PeerLinkActor {
    type Result = ();

    fn handle(&mut self, Arriving(peer): Arriving, _: &mut Context<Self>) {
        let effects = self.core.on_bytes();
        self.run(effects);
        self.neighbours.send(RoleMessage::Arriving(peer));
    }
}

impl Handler<ToLink> for PeerLinkActor {
    type Result = ();

    fn handle(&mut self, message: ToLink, _: &mut Context<Self>) {
        let effects = match message {
            ToLink::Transmit(message) => {
                self.narrator.on_transmit(&message);
                self.core.send(message)
            }
            ToLink::Applied(block) => self.core.on_applied(&block),
            ToLink::TransmitShop(message) => self.core.send_shop(message),
            ToLink::Admitted => self.core.admit(),
            ToLink::Lacks(lacks) => self.core.pull(lacks),
            ToLink::Clocks(clocks) => return self.core.set_clocks(&clocks),
        };
        self.run(effects);
    }
}

impl Handler<Durable> for PeerLinkActor {
    type Result = ();

    fn handle(&mut self, durable: Durable, _: &mut Context<Self>) {
        let released = self.outbox.on_durable(durable);
        self.act(released);
    }
}

impl Handler<Stop> for PeerLinkActor {
    type Result = ();

    fn handle(&mut self, _: Stop, ctx: &mut Context<Self>) {
        ctx.stop();
    }
}

#[cfg(test)]
#[path = "peer_link_tests.rs"]
mod tests;

//! The Liaison, which connects *shops* (sites without a vote) with the voters. At a shop it asks a voter for
//! settlements, and at a voter it serves the shops. Only a bank with named voters has this role.
//!
//! The rules D1, D2 and D9 are in [`Liaison`]; this actor adds the timers. It writes nothing. At a voter it waits on the
//! Ledger and the Proposer.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, ActorContext, AsyncContext, Context, Handler, Message as ActixMessage, Recipient, SpawnHandle};

use super::message::{ROLE_MAILBOX, Stop};
use super::shared::distance::Distances;
use super::shared::links::LinkPort;
use super::shared::neighbours::Neighbours;
use crate::ledger::Voters;
use crate::paxos::liaison::{BEAT, Liaison, LiaisonTimer, RelayedSite, ShopMessage};
use crate::paxos::roles::{RoleStep, ToLiaison};
use crate::types::{Epoch, Height, NodeId};

/// Time between two checks of a shop that it has missed no ROSTER, a voter's list of the sites that are on.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Shortest time in which a voter gathers changes for one ROSTER.
const PUBLISH_DELAY: Duration = Duration::from_millis(100);

/// Time that each shop adds to that. A ROSTER goes to each shop that is on, so a voter sends at most 200 a second.
const PUBLISH_DELAY_PER_SHOP: Duration = Duration::from_millis(5);

/// A message of a node to a network that supports shops. On any other network, all sites need links with each other.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub enum ToShopNetwork {
    /// Like [`Outgoing`](super::message::Outgoing).
    Outgoing {
        from: NodeId,
        epoch: Epoch,
        to: NodeId,
        message: ShopMessage,
    },
    /// Reports that this shop waits for a block with the move of another site, so the block must not be held back (V9).
    AwaitsBlock(NodeId),
    LinkAdded(Box<AddedLink>),
    /// News of the voters about other sites.
    Relayed(Vec<RelayedSite>),
}

/// The link to a site that a block has added while this process runs (V6).
pub struct AddedLink {
    pub from: NodeId,
    pub epoch: Epoch,
    pub site: NodeId,
    pub height: Height,
    pub address: Option<String>,
    pub port: LinkPort,
    pub shop_port: Recipient<IncomingShop>,
}

/// A message of a network that supports shops to a link.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub enum IncomingShop {
    /// Like [`Incoming`](super::message::Incoming).
    Message(ShopMessage),
    /// The peer has shown the certificate of a limited site. It comes before the peer's HELLO.
    Limited,
    /// The peer has shown the certificate of a full node.
    Unlimited,
}

/// The actor of the Liaison role.
pub(crate) struct LiaisonActor {
    core: Liaison,
    neighbours: Arc<dyn Neighbours>,
    /// The shortest time after which a shop asks again.
    repeat: Duration,
    distances: Distances,
    timers: BTreeMap<LiaisonTimer, SpawnHandle>,
}

impl LiaisonActor {
    pub(crate) fn new(core: Liaison, neighbours: Arc<dyn Neighbours>, voters: Voters, repeat: Duration) -> Self {
        Self { core, neighbours, repeat, distances: Distances::among(voters), timers: BTreeMap::new() }
    }

    fn act(&mut self, steps: Vec<RoleStep<LiaisonTimer>>, ctx: &mut Context<Self>) {
        for step in steps {
            match step {
                RoleStep::Send(message) => self.neighbours.send(message),
                RoleStep::Own(timer) => self.start_timer(timer, ctx),
            }
        }
    }

    fn start_timer(&mut self, timer: LiaisonTimer, ctx: &mut Context<Self>) {
        let delay = match timer {
            // SETTLE and PREPARE are one round trip, PROMISE and SETTLED another.
            LiaisonTimer::Repeat => self.repeat.max(2 * self.distances.majority_answers_within()),
            LiaisonTimer::Poll => POLL_INTERVAL,
            LiaisonTimer::Beat => BEAT,
            LiaisonTimer::Publish => PUBLISH_DELAY.max(PUBLISH_DELAY_PER_SHOP * self.core.shops_on()),
        };
        let handle = ctx.run_later(delay, move |actor, ctx| {
            let steps = actor.core.on_timer(timer);
            actor.act(steps, ctx);
        });
        if let Some(old) = self.timers.insert(timer, handle) {
            ctx.cancel_future(old);
        }
    }
}

impl Actor for LiaisonActor {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        ctx.set_mailbox_capacity(ROLE_MAILBOX);
    }
}

impl Handler<ToLiaison> for LiaisonActor {
    type Result = ();

    fn handle(&mut self, message: ToLiaison, ctx: &mut Context<Self>) {
        if let ToLiaison::Distance(distance) = message {
            return self.distances.learn(distance);
        }
        let steps = self.core.handle(message);
        self.act(steps, ctx);
    }
}

impl Handler<Stop> for LiaisonActor {
    type Result = ();

    fn handle(&mut self, _: Stop, ctx: &mut Context<Self>) {
        ctx.stop();
    }
}

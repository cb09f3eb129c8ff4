//! The root of a node. It stops all roles together, and reports events to the owner of the node.
//!
//! It also tells the owner when the node has to be started again: after a block has changed the bank's nodes, or after
//! an operator has *let in* the new store of a node that had lost its disk. *Strangers* are nodes outside this node's
//! chain that may know it with another store.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use actix::prelude::SendError;
use actix::{Actor, ActorContext, AsyncContext, Context, Handler, Message as ActixMessage, Recipient, SpawnHandle};
use tokio::sync::oneshot;
use tracing::{error, warn};

use super::links::Links;
use crate::actors::liaison::ToShopNetwork;
use crate::actors::message::{Halt, Happened, LinkChanged, NodeEvent, Stop};
use crate::actors::network::Acquainted;
use crate::actors::peer_link::{LetIn, WaitOutside};
use crate::actors::shared::advice::halt_finding_and_advice;
use crate::ledger::Block;
use crate::ledger::effect::HaltReason;
use crate::paxos::roles::{ToLink, ToRoot};
use crate::types::NodeId;

/// Time for a second, more serious reason to stop.
///
/// A peer that has heard a later process of this node may also have seen data that this store does not have. The other
/// roles check this before they stop.
const SECOND_REASON_WAIT: Duration = Duration::from_millis(100);

/// Time after which the links of a bank with named voters learn the node's height, which they need for their HELLOs. If
/// each block went to each link, its cost would grow with the number of sites.
const LINKS_TOLD_AFTER: Duration = Duration::from_millis(200);

/// Time after which an observer with a full mailbox is offered the newest block again.
const REPORT_AGAIN_AFTER: Duration = Duration::from_millis(10);

/// Time for which a restart waits for a block that adds a further site. A node that catches up may get dozens of them.
const FURTHER_SITES_WAIT: Duration = Duration::from_millis(50);

/// Knows all roles of a node, so that all of them stop if one does.
pub(super) struct Root {
    id: NodeId,
    /// The connected peers that are admitted.
    voters: BTreeSet<NodeId>,
    roles: Vec<Recipient<Stop>>,
    links: Links,
    events: Recipient<NodeEvent>,
    /// Peers to which this process has had a connection.
    linked: BTreeSet<NodeId>,
    /// The reason for the stop, until it is reported.
    halting: Option<HaltReason>,
    /// True if the node has to be started again; see [`Node::let_in`](super::Node::let_in).
    needs_restart: bool,
    /// Senders of `WhenLetIn`. They get `met` when the node has to be started again.
    waiting: Vec<oneshot::Sender<BTreeSet<NodeId>>>,
    /// Nodes without a link that know this node with another store, or know later changes of the bank's nodes. The next
    /// start creates links to them.
    met: BTreeSet<NodeId>,
    /// True while a new store also waits for nodes outside its chain.
    asks_strangers: bool,
    /// True if the links learn of ordinary blocks from the root.
    tells_links: bool,
    /// The last block, until the links know it.
    unannounced_block: Option<Arc<Block>>,
    /// The newest block, if the observer had no room for it.
    unreported_block: Option<Arc<Block>>,
    restart_timer: Option<SpawnHandle>,
    shop_network: Option<Recipient<ToShopNetwork>>,
    /// True if the process goes on after a block that adds a site (V6).
    grows: bool,
}

/// A request to be informed when the node has to be started again.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(super) struct WhenLetIn(pub(super) oneshot::Sender<BTreeSet<NodeId>>);

impl Root {
    pub(super) fn new(id: NodeId, roles: Vec<Recipient<Stop>>, links: Links, events: Recipient<NodeEvent>) -> Self {
        Self {
            id,
            voters: BTreeSet::new(),
            roles,
            links,
            events,
            linked: BTreeSet::new(),
            halting: None,
            needs_restart: false,
            waiting: Vec::new(),
            met: BTreeSet::new(),
            asks_strangers: false,
            tells_links: false,
            unannounced_block: None,
            unreported_block: None,
            restart_timer: None,
            shop_network: None,
            grows: false,
        }
    }

    pub(super) fn with_shops(self, shop_network: Option<Recipient<ToShopNetwork>>, grows: bool) -> Self {
        Self { shop_network, grows, ..self }
    }

    /// Sets whether the links learn of ordinary blocks from the root.
    pub(super) fn telling_links(self, tells_links: bool) -> Self {
        Self { tells_links, ..self }
    }

    /// Sets whether the new store also waits for nodes outside its chain.
    pub(super) fn asking_strangers(self, asks_strangers: bool) -> Self {
        Self { asks_strangers, ..self }
    }

    /// Reports why the node has stopped, and ends this actor. After a lost disk the actor stays, to learn from the
    /// links when an operator has let the new store in.
    fn report_halt(&mut self, ctx: &mut Context<Self>) {
        let Some(reason) = self.halting.take() else { return };
        let (finding, advice) = halt_finding_and_advice(self.id, &reason);
        error!(node = %self.id, "stopped for good: {finding}");
        if let Some(advice) = advice {
            warn!("{advice}");
        }

        let waits_outside = matches!(reason, HaltReason::LostDisk { .. });
        self.emit(Happened::Halted(reason));
        if !waits_outside {
            ctx.stop();
        }
    }

    fn request_restart(&mut self) {
        self.needs_restart = true;
        for waiting in self.waiting.drain(..) {
            // An error means that the caller has stopped waiting.
            let _ = waiting.send(self.met.clone());
        }
    }

    fn stop_roles(&mut self) {
        for role in self.roles.drain(..) {
            role.do_send(Stop);
        }
        self.links.end_growth();
        self.links.for_each(|link| link.do_send(Stop));
    }

    fn on_applied(&mut self, block: Arc<Block>, ctx: &mut Context<Self>) {
        self.report_block(block.clone(), ctx);
        match block.change() {
            // The links take in the new site without a restart; see `links.rs`.
            Some(change) if change.adds_site() && self.grows => {}
            Some(change) if change.adds_site() => {
                let timer = ctx.run_later(FURTHER_SITES_WAIT, |root, _| root.request_restart());
                self.restart_timer.replace(timer).map(|earlier| ctx.cancel_future(earlier));
            }
            Some(change) if change.has_other_nodes() => self.request_restart(),
            // An ordinary block. The links get only the last one of each period; see `LINKS_TOLD_AFTER`.
            None if self.tells_links => {
                if self.unannounced_block.replace(block).is_none() {
                    ctx.run_later(LINKS_TOLD_AFTER, |root, _| root.announce_block());
                }
            }
            Some(_) | None => {}
        }
    }

    /// Tells the observer of a block. One that is too slow misses ordinary blocks, but never the newest: without it, the
    /// status and the index would stay behind until the next block.
    fn report_block(&mut self, block: Arc<Block>, ctx: &mut Context<Self>) {
        let was_waiting = self.unreported_block.take().is_some();
        let event = NodeEvent { node: self.id, what: Happened::Applied(block.clone()) };
        if block.change().is_some() {
            return self.events.do_send(event);
        }
        let Err(SendError::Full(_)) = self.events.try_send(event) else { return };
        self.unreported_block = Some(block);
        if !was_waiting {
            ctx.run_later(REPORT_AGAIN_AFTER, |root, ctx| {
                if let Some(block) = root.unreported_block.take() {
                    root.report_block(block, ctx);
                }
            });
        }
    }

    fn announce_block(&mut self) {
        let Some(block) = self.unannounced_block.take() else { return };
        self.links.for_each(|link| link.do_send(ToLink::Applied(block.clone())));
    }

    fn on_link_changed(&mut self, link: LinkChanged) {
        let LinkChanged { peer, up, votes } = link;
        self.emit(Happened::Link(link));
        if up {
            self.linked.insert(peer);
        }
        let changed = if up && votes { self.voters.insert(peer) } else { self.voters.remove(&peer) };
        if changed {
            self.emit(Happened::Voters(self.voters.clone()));
        }
    }

    fn emit(&self, what: Happened) {
        let event = NodeEvent { node: self.id, what };
        match &event.what {
            // These events are rare, and no observer may miss them.
            Happened::Admitted | Happened::Ready | Happened::Halted(_) => self.events.do_send(event),
            // Drop the event if an observer is too slow. The node does not wait for it.
            _ => drop(self.events.try_send(event)),
        }
    }
}

impl Actor for Root {
    type Context = Context<Self>;
}

impl Handler<Halt> for Root {
    type Result = ();

    fn handle(&mut self, Halt(reason): Halt, ctx: &mut Context<Self>) {
        // After a lost disk the links keep running: they introduce the new store, so that an operator can let it in.
        if matches!(reason, HaltReason::LostDisk { .. }) {
            self.links.end_growth();
            let own: Recipient<LetIn> = ctx.address().recipient();
            self.links.for_each(|link| link.do_send(WaitOutside(own.clone())));
            for role in self.roles.drain(..) {
                role.do_send(Stop);
            }
        } else {
            self.stop_roles();
        }
        // A peer without a connection to this process may have heard a process with a newer copy of the store. Then a
        // restart does not help. If another process has only taken the store, this one may start again.
        let may_be_old = matches!(&reason, HaltReason::Overtaken { peer, .. } if !self.linked.contains(peer));
        if may_be_old {
            self.halting.get_or_insert(reason);
            ctx.run_later(SECOND_REASON_WAIT, Self::report_halt);
        } else {
            self.halting = Some(reason);
            self.report_halt(ctx);
        }
    }
}

impl Handler<Stop> for Root {
    type Result = ();

    fn handle(&mut self, _: Stop, ctx: &mut Context<Self>) {
        self.stop_roles();
        self.report_halt(ctx);
        ctx.stop();
    }
}

impl Handler<LetIn> for Root {
    type Result = ();

    fn handle(&mut self, _: LetIn, _: &mut Context<Self>) {
        self.request_restart();
    }
}

impl Handler<Acquainted> for Root {
    type Result = ();

    fn handle(&mut self, Acquainted(peer): Acquainted, _: &mut Context<Self>) {
        // A stopped node already waits for its admission.
        if !self.roles.is_empty() {
            self.met.insert(peer);
            self.request_restart();
        }
    }
}

impl Handler<WhenLetIn> for Root {
    type Result = ();

    fn handle(&mut self, WhenLetIn(reply_to): WhenLetIn, _: &mut Context<Self>) {
        self.waiting.retain(|waiting| !waiting.is_closed());
        match self.needs_restart {
            true => _ = reply_to.send(self.met.clone()),
            false => self.waiting.push(reply_to),
        }
    }
}

impl Handler<ToRoot> for Root {
    type Result = ();

    fn handle(&mut self, message: ToRoot, ctx: &mut Context<Self>) {
        match message {
            ToRoot::Halt(reason) => self.handle(Halt(reason), ctx),
            ToRoot::Admitted => {
                self.emit(Happened::Admitted);
                if self.asks_strangers {
                    // The restarted node has no links to nodes outside the bank.
                    self.request_restart();
                }
            }
            ToRoot::Relayed(sites) => {
                if let Some(network) = &self.shop_network {
                    network.do_send(ToShopNetwork::Relayed(sites));
                }
            }
            ToRoot::Ready => self.emit(Happened::Ready),
            ToRoot::LinkChanged(link) => self.on_link_changed(link),
            ToRoot::HelloHeard(hello) => self.emit(Happened::Heard(hello)),
            ToRoot::Applied(block) => self.on_applied(block, ctx),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use tokio::sync::mpsc;

    use super::*;
    use crate::node::testing::{chain, node};
    use crate::types::Height;

    /// An observer with a small mailbox, which passes the heights of blocks on.
    struct Observer(mpsc::UnboundedSender<Height>);

    impl Actor for Observer {
        type Context = Context<Self>;
    }

    impl Handler<NodeEvent> for Observer {
        type Result = ();

        fn handle(&mut self, event: NodeEvent, _: &mut Context<Self>) {
            if let Happened::Applied(block) = event.what {
                self.0.send(block.height()).unwrap();
            }
        }
    }

    #[actix_rt::test]
    async fn a_slow_observer_misses_blocks_of_a_burst_but_not_the_last() {
        tokio::time::pause();
        let (sender, mut received) = mpsc::unbounded_channel();
        let observer = Observer(sender).start().recipient();
        let root = Root::new(node("A"), Vec::new(), Links::new(BTreeMap::new(), None), observer).start();
        for block in chain(40) {
            root.do_send(ToRoot::Applied(block));
        }
        let mut heights = Vec::new();
        while let Ok(Some(height)) = tokio::time::timeout(Duration::from_secs(1), received.recv()).await {
            heights.push(height);
        }
        assert!(heights.len() < 40 && heights.is_sorted() && heights.last() == Some(&Height(40)), "{heights:?}");
    }
}

//! The network between the nodes of a cluster in one process.
//!
//! It has no sockets: it hands each message to the receiver's [`LinkPort`]. Tests can split it into groups with a
//! [`Cut`], and inspect or drop messages with a [`Tap`].

use std::collections::BTreeMap;

use actix::{Actor, Context, Handler, Message as ActixMessage};

use super::Tap;
use crate::actors::message::{Connected, Incoming, Outgoing};
use crate::node::LinkPort;
use crate::types::{Epoch, NodeId};

/// The group of each node in a partitioned network. Nodes without a number form a group, too.
#[derive(Clone, Debug, Default, ActixMessage)]
#[rtype(result = "()")]
pub(super) struct Cut(BTreeMap<NodeId, usize>);

impl Cut {
    pub(super) fn into(groups: &[Vec<NodeId>]) -> Self {
        let numbered = groups.iter().enumerate();
        Self(numbered.flat_map(|(number, group)| group.iter().map(move |node| (*node, number))).collect())
    }

    pub(super) fn lets_pass(&self, one: NodeId, other: NodeId) -> bool {
        self.0.get(&one) == self.0.get(&other)
    }
}

/// Delivers messages between nodes in order and without loss, unless the partition or the tap drops them.
pub(super) struct InProcessNetwork {
    /// For each running node: the epoch that identifies its process, and its link to each peer.
    ports: BTreeMap<NodeId, (Epoch, BTreeMap<NodeId, LinkPort>)>,
    cut: Cut,
    tap: Tap,
}

#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(super) struct AttachNode {
    pub(super) node: NodeId,
    pub(super) epoch: Epoch,
    pub(super) links: BTreeMap<NodeId, LinkPort>,
}

#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(super) struct DetachNode(pub(super) NodeId);

impl InProcessNetwork {
    pub(super) fn new(tap: Tap) -> Self {
        Self { ports: BTreeMap::new(), cut: Cut::default(), tap }
    }

    /// Informs a node and all nodes that it can reach that they are connected, or no longer connected.
    fn connect(&self, node: NodeId, connected: bool) {
        for peer in self.ports.keys().filter(|peer| **peer != node && self.cut.lets_pass(node, **peer)) {
            self.notify_pair(node, *peer, connected);
        }
    }

    fn notify_pair(&self, one: NodeId, other: NodeId, connected: bool) {
        for (node, peer) in [(one, other), (other, one)] {
            if let Some(port) = self.ports.get(&node).and_then(|(_, links)| links.get(&peer)) {
                port.connected.do_send(Connected(connected));
            }
        }
    }
}

impl Actor for InProcessNetwork {
    type Context = Context<Self>;
}

impl Handler<AttachNode> for InProcessNetwork {
    type Result = ();

    fn handle(&mut self, AttachNode { node, epoch, links }: AttachNode, _: &mut Context<Self>) {
        self.ports.insert(node, (epoch, links));
        self.connect(node, true);
    }
}

impl Handler<DetachNode> for InProcessNetwork {
    type Result = ();

    fn handle(&mut self, DetachNode(node): DetachNode, _: &mut Context<Self>) {
        self.connect(node, false);
        self.ports.remove(&node);
    }
}

impl Handler<Cut> for InProcessNetwork {
    type Result = ();

    /// Changes the partition. The nodes notice it at once, as they notice a broken TCP connection. So no collection
    /// waits for unreachable nodes.
    fn handle(&mut self, cut: Cut, _: &mut Context<Self>) {
        let before = std::mem::replace(&mut self.cut, cut);
        let nodes: Vec<NodeId> = self.ports.keys().copied().collect();
        for (at, one) in nodes.iter().enumerate() {
            for other in &nodes[at + 1..] {
                let now = self.cut.lets_pass(*one, *other);
                if now != before.lets_pass(*one, *other) {
                    self.notify_pair(*one, *other, now);
                }
            }
        }
    }
}

impl Handler<Outgoing> for InProcessNetwork {
    type Result = ();

    fn handle(&mut self, outgoing: Outgoing, _: &mut Context<Self>) {
        // Messages of an earlier process are lost, as on a broken connection.
        if self.ports.get(&outgoing.from).is_none_or(|(epoch, _)| *epoch != outgoing.epoch) {
            return;
        }
        if !self.cut.lets_pass(outgoing.from, outgoing.to) {
            return;
        }
        let port = self.ports.get(&outgoing.to).and_then(|(_, links)| links.get(&outgoing.from));
        if let Some(port) = port
            && (self.tap)(&outgoing)
        {
            drop(port.incoming.try_send(Incoming(outgoing.message)));
        }
    }
}

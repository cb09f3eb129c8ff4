//! The cluster of the example. It records the messages between the nodes.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use anyhow::{Result, bail};
use paxos_banking::actors::message::{BankView, Outgoing};
use paxos_banking::cli::say;
use paxos_banking::cluster::{Cluster, ClusterConfig, ClusterError};
use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::{Answer, Block, Genesis, HomeLimits, Request, Wait};
use paxos_banking::node::Timing;
use paxos_banking::paxos::Message;
use paxos_banking::store::StoreAddress;
use paxos_banking::triplets::Triplet;
use paxos_banking::types::{Height, NodeId, TransferId};
use paxos_banking::wire::wall_clock_ms;
use std::sync::Arc;
use tokio::sync::Notify;

use crate::wire::message_text;

/// Drops the next message of a kind to a node, and notifies the program.
pub struct Trap {
    pub to: NodeId,
    pub message: &'static str,
    pub sprung: Rc<Notify>,
}

#[derive(Default)]
struct Wire {
    passed: Vec<Outgoing>,
    trap: Option<Trap>,
    /// True if messages are printed as they pass.
    shown: bool,
    /// The node that was just revived, and asks what it missed.
    zombie: Option<NodeId>,
}

pub struct Bank {
    pub cluster: Cluster,
    entropy: Entropy,
    wire: Rc<RefCell<Wire>>,
}

impl Bank {
    /// Starts the three nodes and waits until all serve clients.
    ///
    /// `transfers` is the largest number of transfers that will follow. A block has room for all of them, so one settlement always
    /// includes everything.
    pub async fn start(genesis: Genesis, store: StoreAddress, transfers: usize) -> Result<Self> {
        let limits = HomeLimits {
            log_entries_max: transfers.max(100_000),
            block_bytes_max: transfers.max(50_000) * 160,
            settle_at_entries: None,
            ..HomeLimits::default()
        };
        // Settles only if money is short, and always waits for all connected nodes. So the results are exact.
        let mut timing = Timing { settle_age: None, ..Timing::default() };
        timing.proposer.grace = None;
        let mut entropy = Entropy::from_os();
        let wire = Rc::new(RefCell::new(Wire::default()));
        let tapped_wire = wire.clone();
        let tap = Box::new(move |message: &Outgoing| tapped_wire.borrow_mut().pass(message));
        let config = ClusterConfig { genesis, limits, timing, store };
        let cluster = Cluster::start(config, entropy.split(), tap).await?;
        cluster.complete().await?;
        let bank = Self { cluster, entropy, wire };
        bank.level().await?;
        bank.take_messages();
        Ok(bank)
    }

    pub fn request(&mut self, transfer: &Triplet) -> Request {
        let Triplet { from, to, amount } = *transfer;
        Request { id: self.new_id(), from, to, amount, wait: Wait::Local }
    }

    pub fn new_id(&mut self) -> TransferId {
        TransferId::from_parts(wall_clock_ms(), self.entropy.wide())
    }

    /// Sends a transfer to its home and waits for the decision.
    pub async fn decide(&self, request: Request) -> Result<Answer> {
        match self.cluster.transfer(request).await? {
            answer @ (Answer::Approved(_) | Answer::Refused(_)) => Ok(answer),
            other => bail!("the transfer {} got no decision but {other:?}", request.id),
        }
    }

    /// Waits until all running nodes have applied the last block.
    pub async fn level(&self) -> Result<Height> {
        self.wait_for_same_height(self.cluster.nodes()).await
    }

    /// Waits until all nodes that are connected with `with` have applied the last block.
    pub async fn level_with(&self, with: NodeId) -> Result<Height> {
        let is_reachable = |node: &NodeId| self.cluster.hears(with, *node);
        self.wait_for_same_height(self.cluster.nodes().into_iter().filter(is_reachable).collect()).await
    }

    async fn wait_for_same_height(&self, nodes: BTreeSet<NodeId>) -> Result<Height> {
        let mut height = Height(0);
        for node in &nodes {
            height = height.max(self.view(*node).await?.height);
        }
        for node in &nodes {
            self.cluster.applied(*node, height).await?;
        }
        Ok(height)
    }

    pub async fn view(&self, node: NodeId) -> Result<BankView> {
        Ok(self.cluster.node(node)?.bank().await?)
    }

    /// Returns the blocks after `after` from a node's store.
    pub async fn chain(&self, node: NodeId, after: Height) -> Result<Vec<Arc<Block>>> {
        let height = self.view(node).await?.height;
        let mut blocks: Vec<Arc<Block>> = Vec::new();
        let mut next = after.next();
        while next <= height {
            blocks.extend(self.cluster.node(node)?.blocks(next, height, 4 << 20).await??);
            next = blocks.last().map_or(next, |block| block.height().next());
        }
        Ok(blocks)
    }

    /// Starts a killed node again. Its recovery is recorded until the messages are taken.
    pub async fn revive(&mut self, node: NodeId) -> Result<(), ClusterError> {
        self.wire.borrow_mut().zombie = Some(node);
        self.cluster.revive(node).await
    }

    pub fn set_trap(&self, trap: Trap) {
        self.wire.borrow_mut().trap = Some(trap);
    }

    /// Prints each message as it passes, from now on.
    pub fn show_messages(&self, shown: bool) {
        self.wire.borrow_mut().shown = shown;
    }

    /// Returns the messages since the last call, without heartbeats.
    pub fn take_messages(&self) -> Vec<Outgoing> {
        let mut wire = self.wire.borrow_mut();
        wire.zombie = None;
        std::mem::take(&mut wire.passed)
    }
}

impl Wire {
    fn pass(&mut self, message: &Outgoing) -> bool {
        let name = message.message.name();
        if let Some(trap) = self.trap.take_if(|trap| (trap.to, trap.message) == (message.to, name)) {
            trap.sprung.notify_one();
            return false;
        }
        if self.is_heartbeat(message) {
            return true;
        }
        if self.shown {
            say(&format!("    {}", message_text(message)));
        }
        // The story takes the messages step by step. If a file is run, nobody takes them.
        if self.passed.len() < 10_000 {
            self.passed.push(message.clone());
        }
        true
    }

    /// Returns true for the messages that only watch a connection: HELLO, and the RECONCILE_REQUEST and R_ACK with
    /// which a healthy node measures how far a peer is.
    fn is_heartbeat(&self, Outgoing { from, to, message, .. }: &Outgoing) -> bool {
        match message {
            Message::Hello(_) => true,
            Message::ReconcileRequest(_) => self.zombie != Some(*from),
            Message::ReconcileAck(_) => self.zombie != Some(*to),
            _ => false,
        }
    }
}

//! The cluster of the example. It records the messages between the nodes.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use anyhow::Result;
use paxos_banking::actors::message::{BankView, Outgoing};
use paxos_banking::actors::narration::message_text;
use paxos_banking::cli::say;
use paxos_banking::client::Client;
use paxos_banking::cluster::{Cluster, ClusterConfig, ClusterError};
use paxos_banking::ledger::{Block, Genesis, HomeLimits};
use paxos_banking::node::Timing;
use paxos_banking::paxos::Message;
use paxos_banking::store::StoreAddress;
use paxos_banking::types::{Height, NodeId};
use tokio::sync::Notify;

use crate::{read_chain, wait_for_same_height};

/// Returns the settings of the nodes.
///
/// `transfers` is the largest number of transfers that will follow. A block has room for all of them, so one settlement
/// always includes everything.
pub fn config(genesis: Genesis, store: StoreAddress, transfers: usize) -> ClusterConfig {
    let limits = HomeLimits {
        log_entries_max: transfers.max(100_000),
        block_bytes_max: transfers.max(50_000) * 160,
        settle_at_entries: None,
        ..HomeLimits::default()
    };
    // Settles only if funds are insufficient, and always waits for all connected nodes. So the results are exact.
    let mut timing = Timing { settle_age: None, ..Timing::default() };
    timing.proposer.grace = None;
    ClusterConfig { genesis, limits, timing, store }
}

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

/// A cluster whose messages are recorded.
pub struct Bank {
    pub cluster: Cluster,
    pub client: Client,
    wire: Rc<RefCell<Wire>>,
}

impl Bank {
    /// Starts the three nodes and waits until all serve clients.
    pub async fn start(genesis: Genesis, store: StoreAddress) -> Result<Self> {
        let wire = Rc::new(RefCell::new(Wire::default()));
        let tapped_wire = wire.clone();
        let tap = Box::new(move |message: &Outgoing| tapped_wire.borrow_mut().pass(message));
        let cluster = crate::start(config(genesis, store, 100), tap).await?;
        let bank = Self { client: cluster.client(), cluster, wire };
        bank.take_messages();
        Ok(bank)
    }

    /// Waits until all running nodes have applied the last block.
    pub async fn level(&self) -> Result<Height> {
        wait_for_same_height(&self.cluster, self.cluster.nodes()).await
    }

    /// Waits until all nodes that are connected with `with` have applied the last block.
    pub async fn level_with(&self, with: NodeId) -> Result<Height> {
        let is_reachable = |node: &NodeId| self.cluster.hears(with, *node);
        wait_for_same_height(&self.cluster, self.cluster.nodes().into_iter().filter(is_reachable).collect()).await
    }

    pub async fn view(&self, node: NodeId) -> Result<BankView> {
        Ok(self.cluster.node(node)?.bank().await?)
    }

    /// Returns the blocks after `after` from a node's store.
    pub async fn chain(&self, node: NodeId, after: Height) -> Result<Vec<Arc<Block>>> {
        read_chain(self.cluster.node(node)?, after).await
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
        // Nobody takes the messages while the prompt waits for a command.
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

//! A cluster of complete nodes in one process, connected without sockets.
//!
//! - [`Cluster::start`] starts the nodes of a [`ClusterConfig`]. A [`Tap`] sees, and may drop, each message.
//! - [`Cluster::client`] returns a [`Client`], as for a remote bank. [`Cluster::node`] returns a node to inspect.
//! - [`Cluster::kill`], [`Cluster::revive`] and [`Cluster::partition`] cause faults.
//! - [`Cluster::wait_until_connected`] and [`Cluster::applied`] wait for the nodes.
//!
//! Each node runs on its own `LocalSet`. Dropping this simulates a crash: the node's actors and queues are lost, and
//! only its store is left. `examples/embedded.rs` is a complete program.
//!
//! With stores in memory, a cluster also works under `tokio::time::pause`. Other stores need real time.

mod network;
mod running;
mod serving;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};

use actix::{Actor, Addr, Context, Handler, Message as ActixMessage};
use tokio::sync::oneshot;

use crate::actors::Board;
use crate::actors::board::Absences;
use crate::actors::message::{Happened, NodeEvent, Outgoing};
use crate::client::Client;
use crate::ledger::effect::HaltReason;
use crate::ledger::{Genesis, HomeLimits};
use crate::node::{Node, NodeConfig, NotRunning, Seams, Timing};
use crate::store::host::InlineStore;
use crate::store::{Disk, STORE_WAIT, StoreAddress, StoreError, StoreHost, StoreThread, patiently};
use crate::types::entropy::Entropy;
use crate::types::{Height, NodeId};
use crate::wire::clock::machine_clock_ms;
use network::{AttachNode, Cut, DetachNode, InProcessNetwork};
pub(crate) use running::Apart;
#[doc(hidden)]
pub use running::RunningNode;
use serving::{ClientQueues, address_of};

/// Configuration of a cluster.
#[derive(Clone, Debug)]
pub struct ClusterConfig {
    /// The bank.
    pub genesis: Genesis,
    /// Limits of each node.
    pub limits: HomeLimits,
    /// Times of each node.
    pub timing: Timing,
    /// The location of the stores.
    pub store: StoreAddress,
}

impl ClusterConfig {
    /// Creates a configuration with default limits and times.
    pub fn new(genesis: Genesis, store: StoreAddress) -> Self {
        Self { genesis, limits: HomeLimits::default(), timing: Timing::default(), store }
    }
}

/// Errors of a cluster.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// An error of a node's store. Its source has the details and advice.
    #[error("the store of node {node}")]
    Store {
        /// The node.
        node: NodeId,
        /// The error of the store.
        #[source]
        error: StoreError,
    },
    /// A node has stopped for good.
    #[error("node {node} stopped: {reason}")]
    Halted {
        /// The node.
        node: NodeId,
        /// The reason.
        reason: HaltReason,
    },
    /// The requested node is not running.
    #[error(transparent)]
    NotRunning(#[from] NotRunning),
}

/// Inspects each message between nodes. The message is lost if the function returns false.
pub type Tap = Box<dyn FnMut(&Outgoing) -> bool>;

/// A running cluster.
pub struct Cluster {
    config: ClusterConfig,
    entropy: Entropy,
    network: Addr<InProcessNetwork>,
    event_board: Addr<EventBoard>,
    disks: BTreeMap<NodeId, Disk>,
    running: BTreeMap<NodeId, RunningNode>,
    cut: Cut,
    client_queues: ClientQueues,
    /// True once a client exists. Until then, the nodes have no wall clock, so that a run depends only on its seed.
    has_clock: AtomicBool,
}

impl Cluster {
    /// Starts all nodes of the bank on the current `LocalSet`. If a store belongs to another bank, starts no node and
    /// changes no store.
    ///
    /// # Errors
    /// The first error of a store.
    pub async fn start(config: ClusterConfig, entropy: Entropy, tap: Tap) -> Result<Self, ClusterError> {
        let cluster = config.genesis.id();
        for node in config.genesis.nodes().iter().copied() {
            let checked = patiently(STORE_WAIT, || config.store.check(node, cluster)).await;
            checked.map_err(|error| ClusterError::Store { node, error })?;
        }
        let disks = config.genesis.nodes().iter().map(|node| (*node, Disk::new())).collect();
        let network = InProcessNetwork::new(tap).start();
        let event_board = EventBoard::default().start();
        let mut started = Self {
            config,
            entropy,
            network,
            event_board,
            disks,
            running: BTreeMap::new(),
            cut: Cut::default(),
            client_queues: ClientQueues::default(),
            has_clock: false.into(),
        };
        for node in started.config.genesis.nodes().clone() {
            started.revive(node).await?;
        }
        Ok(started)
    }

    /// Returns a client of this bank, which works like the client of a remote one, but needs no sockets.
    ///
    /// The client reaches all running nodes, also during a [partition](Self::partition), and reconnects after a
    /// [restart](Self::revive). From now on, the nodes read the system clock, and keep an index in temporary files.
    pub fn client(&self) -> Client {
        self.has_clock.store(true, Ordering::Relaxed);
        for running in self.running.values() {
            running.node().use_clock(machine_clock_ms);
        }
        self.client_queues.client()
    }

    /// Returns the running nodes.
    #[doc(hidden)]
    pub fn nodes(&self) -> BTreeSet<NodeId> {
        self.running.keys().copied().collect()
    }

    /// Returns a running node.
    ///
    /// # Errors
    /// [`NotRunning`] if the node was killed.
    pub fn node(&self, id: NodeId) -> Result<&Node, NotRunning> {
        self.running.get(&id).map(RunningNode::node).ok_or(NotRunning(id))
    }

    /// Crashes a node. Only its store is left.
    pub async fn kill(&mut self, id: NodeId) {
        let Some(running) = self.running.remove(&id) else { return };
        running.kill().await;
        self.network.do_send(DetachNode(id));
        self.event_board.do_send(Forget(id));
    }

    /// Starts a node with its store, and connects it to the running nodes.
    ///
    /// # Errors
    /// Errors of the store.
    pub async fn revive(&mut self, id: NodeId) -> Result<(), ClusterError> {
        let failed = |error| ClusterError::Store { node: id, error };
        let store = self.config.store.open_patiently(id, &self.disks[&id], STORE_WAIT).await.map_err(failed)?;
        let ClusterConfig { genesis, limits, timing, .. } = self.config.clone();
        let board = Board::new(id, genesis.nodes(), store.describe(), Some(address_of(id)));
        let board = board.with_absences(Absences::default()).start();
        let store: Box<dyn StoreHost> = match self.config.store {
            StoreAddress::Memory => Box::new(InlineStore(store)),
            _ => Box::new(StoreThread::spawn(store).map_err(failed)?),
        };
        let seams = Seams {
            store,
            network: self.network.clone().recipient(),
            shop_network: None,
            entropy: self.entropy.split(),
            events: self.event_board.clone().recipient(),
        };
        let config = NodeConfig { limits, timing, ..NodeConfig::new(id, genesis.clone()) };
        self.event_board.do_send(ForwardTo(id, board.clone()));
        let queues = self.client_queues.clone();
        let serve = move |node: &Node| queues.serve(node.clone(), genesis, board);
        let (running, ()) = RunningNode::start(config, seams, serve).await.map_err(failed)?;
        let node = running.node();
        if self.has_clock.load(Ordering::Relaxed) {
            node.use_clock(machine_clock_ms);
        }
        self.network.do_send(AttachNode { node: id, epoch: node.epoch(), links: node.links().clone() });
        self.running.insert(id, running);
        Ok(())
    }

    /// Separates the network into groups of nodes. Nodes in none of them form another group. An empty list connects all
    /// nodes again. [`Cluster::wait_until_connected`] waits until the nodes have noticed.
    pub fn partition(&mut self, groups: &[Vec<NodeId>]) {
        self.cut = Cut::into(groups);
        self.network.do_send(self.cut.clone());
    }

    /// Returns true if messages can pass between two nodes.
    #[doc(hidden)]
    pub fn hears(&self, one: NodeId, other: NodeId) -> bool {
        self.cut.lets_pass(one, other)
    }

    /// Waits until a node serves clients.
    ///
    /// # Errors
    /// [`ClusterError::Halted`] or [`ClusterError::NotRunning`] if the node has stopped.
    #[doc(hidden)]
    pub async fn ready(&self, id: NodeId) -> Result<(), ClusterError> {
        self.wait_for(id, NodeCondition::Ready).await
    }

    /// Waits until each running node serves clients, and is connected to exactly the nodes that it can reach. A
    /// collection then waits for all of these.
    ///
    /// # Errors
    /// [`ClusterError::Halted`] or [`ClusterError::NotRunning`] if a node has stopped.
    pub async fn wait_until_connected(&self) -> Result<(), ClusterError> {
        for id in self.nodes() {
            self.ready(id).await?;
            let mut peers = self.nodes();
            peers.retain(|peer| *peer != id && self.hears(id, *peer));
            self.wait_for(id, NodeCondition::Voters(peers)).await?;
        }
        Ok(())
    }

    /// Waits until a node has applied the block at `height`.
    ///
    /// # Errors
    /// [`ClusterError::Halted`] or [`ClusterError::NotRunning`] if the node has stopped.
    pub async fn applied(&self, id: NodeId, height: Height) -> Result<(), ClusterError> {
        if height == Height(0) || self.node(id)?.bank().await?.height >= height {
            return Ok(());
        }
        self.wait_for(id, NodeCondition::Applied(height)).await
    }

    async fn wait_for(&self, node: NodeId, condition: NodeCondition) -> Result<(), ClusterError> {
        self.node(node)?;
        let (reply_to, met) = oneshot::channel();
        self.event_board.do_send(WaitFor { node, condition, reply_to });
        match met.await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(reason)) => Err(ClusterError::Halted { node, reason }),
            Err(_) => Err(NotRunning(node).into()),
        }
    }
}

enum NodeCondition {
    Ready,
    Voters(BTreeSet<NodeId>),
    Applied(Height),
}

#[derive(Default)]
struct NodeState {
    ready: bool,
    voters: BTreeSet<NodeId>,
    height: Height,
    halted: Option<HaltReason>,
    /// Keeps the status that the node reports to clients.
    board: Option<Addr<Board>>,
}

impl NodeState {
    /// Returns `None` while the node may still meet the condition, and an error if it has stopped without.
    fn meets(&self, condition: &NodeCondition) -> Option<Result<(), HaltReason>> {
        let met = match condition {
            NodeCondition::Ready => self.ready,
            NodeCondition::Voters(peers) => self.voters == *peers,
            NodeCondition::Applied(height) => self.height >= *height,
        };
        if met { Some(Ok(())) } else { self.halted.clone().map(Err) }
    }
}

/// Room for all events while the nodes of the largest bank connect.
const BOARD_MAILBOX: usize = 16_384;

/// Receives events of the nodes, and informs tasks that wait for them.
#[derive(Default)]
struct EventBoard {
    nodes: BTreeMap<NodeId, NodeState>,
    waiting: Vec<WaitFor>,
}

#[derive(ActixMessage)]
#[rtype(result = "()")]
struct WaitFor {
    node: NodeId,
    condition: NodeCondition,
    reply_to: oneshot::Sender<Result<(), HaltReason>>,
}

#[derive(ActixMessage)]
#[rtype(result = "()")]
struct Forget(NodeId);

#[derive(ActixMessage)]
#[rtype(result = "()")]
struct ForwardTo(NodeId, Addr<Board>);

impl EventBoard {
    fn wake_waiters(&mut self) {
        let nodes = &self.nodes;
        let met =
            |wait: &mut WaitFor| nodes.get(&wait.node).is_some_and(|known| known.meets(&wait.condition).is_some());
        for WaitFor { node, condition, reply_to } in self.waiting.extract_if(.., met).collect::<Vec<_>>() {
            if let Some(result) = self.nodes.get(&node).and_then(|known| known.meets(&condition)) {
                drop(reply_to.send(result));
            }
        }
    }
}

impl Actor for EventBoard {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        // Nodes drop events that do not fit into the mailbox, and the tasks would wait for ever.
        ctx.set_mailbox_capacity(BOARD_MAILBOX);
    }
}

impl Handler<NodeEvent> for EventBoard {
    type Result = ();

    fn handle(&mut self, NodeEvent { node, what }: NodeEvent, _: &mut Context<Self>) {
        let known = self.nodes.entry(node).or_default();
        if let Some(board) = &known.board {
            board.do_send(NodeEvent { node, what: what.clone() });
        }
        match what {
            Happened::Ready => known.ready = true,
            Happened::Started { .. } | Happened::Admitted | Happened::Link(_) | Happened::Heard(_) => {}
            Happened::Voters(voters) => known.voters = voters,
            Happened::Applied(block) => known.height = block.height(),
            Happened::Halted(reason) => known.halted = Some(reason),
        }
        self.wake_waiters();
    }
}

impl Handler<WaitFor> for EventBoard {
    type Result = ();

    fn handle(&mut self, wait: WaitFor, _: &mut Context<Self>) {
        self.waiting.push(wait);
        self.wake_waiters();
    }
}

impl Handler<ForwardTo> for EventBoard {
    type Result = ();

    fn handle(&mut self, ForwardTo(node, board): ForwardTo, _: &mut Context<Self>) {
        self.nodes.entry(node).or_default().board = Some(board);
    }
}

impl Handler<Forget> for EventBoard {
    type Result = ();

    fn handle(&mut self, Forget(node): Forget, _: &mut Context<Self>) {
        self.nodes.remove(&node);
        self.waiting.retain(|wait| wait.node != node);
    }
}

#[cfg(test)]
mod tests;

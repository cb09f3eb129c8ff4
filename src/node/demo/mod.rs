//! A bank in this process for demonstrations. Users can kill its nodes and cut the links between them.
//!
//! - [`Demo::start`] starts the nodes, and [`Demo::stop`] ends them.
//! - [`Orders::give`] sends a [`DemoOrder`], which [`Demo::obey`] executes, and waits for its effect.
//! - [`Orders::advance`] moves the test clock.
//! - [`Demo::client_addresses`] and `Demo::backends` lead to the nodes.
//!
//! The nodes have real sockets, so other processes can use them.

mod clock;
mod stable;
mod wire;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};
use tracing::error;

pub(crate) use self::clock::{Advanced, Jump, kept_offset_ms};
use self::stable::is_stable;
pub(crate) use self::wire::TcpProxy;
use crate::ledger::{AdvanceAlso, Float, Genesis, Overdraft};
use crate::node::NodeConfig;
use crate::node::cluster::Apart;
use crate::node::monitor::Monitor;
use crate::node::port::{Port, listen_at};
use crate::node::server::{Server, ServerConfig};
use crate::store::{Disk, STORE_WAIT, StoreAddress, StoreError, patiently};
use crate::types::NodeId;
use crate::types::entropy::Entropy;
use crate::wire::client::State;
use crate::wire::clock::test_clock_offset_ms;

/// Time for the nodes to connect. Normally they need a moment.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(60);

/// Pause between two checks whether the nodes are connected.
const CONNECT_POLL: Duration = Duration::from_millis(10);

/// Limit of waiting orders.
const ORDERS_MAX: usize = 16;

/// Errors of a demo.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DemoError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("cannot listen on any port of 127.0.0.1: {0}")]
    Port(#[from] io::Error),
    #[error("a node stopped: {0}")]
    Stopped(String),
    #[error("the nodes did not connect in time; is this machine overloaded?")]
    Late,
    #[error("the change was made, but the nodes did not react to it in time; check their status")]
    Unstable,
    #[error("there is no node {0}; this bank has {1}")]
    Unknown(NodeId, String),
    #[error("the clock can be at most 1,000 years ahead")]
    TooFar,
    #[error("the clock was not moved, because the nodes did not settle their earlier work in time; try again")]
    Busy,
    #[error("cannot use {0}, which keeps the demo's time: {1}")]
    ClockFile(String, String),
    #[error("the demo has ended")]
    Over,
}

/// A pair of nodes.
pub(crate) type Link = (NodeId, NodeId);

/// An order of the user.
#[derive(Clone, Debug)]
pub(crate) enum DemoOrder {
    /// Does nothing, and returns the present state.
    Look,
    /// Crashes a node. Only its store is left.
    Kill(NodeId),
    /// Starts a killed node with its store.
    Revive(NodeId),
    /// Cuts a link (`true`), or heals it.
    Wire(Link, bool),
}

/// The state of the nodes and links.
#[derive(Clone, Debug, serde::Serialize)]
pub(crate) struct DemoState {
    /// The names of all nodes.
    pub(crate) nodes: BTreeSet<NodeId>,
    /// The nodes that are running.
    pub(crate) running: BTreeSet<NodeId>,
    /// The links that are cut.
    pub(crate) cut: BTreeSet<Link>,
    /// True if all orders so far have taken effect in the nodes.
    #[serde(skip)]
    is_stable: bool,
}

/// An order, and the sender that expects its result.
enum Ordered {
    Nodes(DemoOrder, oneshot::Sender<Result<DemoState, DemoError>>),
    Advance(Jump, oneshot::Sender<Result<Advanced, DemoError>>),
}

/// Sends orders to the demo from any thread.
#[derive(Clone, Debug)]
pub(crate) struct Orders(mpsc::Sender<Ordered>);

impl Orders {
    /// Returns the present state.
    pub(crate) async fn look(&self) -> Result<DemoState, DemoError> {
        self.send(DemoOrder::Look).await
    }

    /// Gives orders, and returns the state once they have taken effect.
    pub(crate) async fn give(&self, orders: Vec<DemoOrder>) -> Result<DemoState, DemoError> {
        for order in orders {
            self.send(order).await?;
        }

        // The caller waits instead of the demo, which must keep serving other callers and restarting nodes.
        timeout(CONNECT_TIMEOUT, self.wait_until_stable()).await.unwrap_or(Err(DemoError::Unstable))
    }

    /// Moves the test clock forward, and returns once the work that has become due is done.
    pub(crate) async fn advance(&self, jump: Jump) -> Result<Advanced, DemoError> {
        let (reply_to, advanced) = oneshot::channel();
        self.0.send(Ordered::Advance(jump, reply_to)).await.map_err(|_| DemoError::Over)?;
        advanced.await.unwrap_or(Err(DemoError::Over))
    }

    async fn wait_until_stable(&self) -> Result<DemoState, DemoError> {
        loop {
            let state = self.look().await?;
            if state.is_stable {
                return Ok(state);
            }
            sleep(CONNECT_POLL).await;
        }
    }

    async fn send(&self, order: DemoOrder) -> Result<DemoState, DemoError> {
        let (reply_to, state) = oneshot::channel();
        self.0.send(Ordered::Nodes(order, reply_to)).await.map_err(|_| DemoError::Over)?;
        state.await.unwrap_or(Err(DemoError::Over))
    }
}

/// A running node with its sockets.
struct Running {
    server: Server,
    monitor: Monitor,
    runtime: Apart,
}

/// The ports of a node, which stay the same after restarts.
struct NodePorts {
    peers: Port,
    clients: Port,
}

impl NodePorts {
    fn listen(&self) -> io::Result<[TcpListener; 2]> {
        Ok([listen_at(self.peers.address())?, listen_at(self.clients.address())?])
    }
}

/// A running node that answers monitors, if there is one.
pub(crate) type Monitored = Arc<Mutex<Option<Monitor>>>;

/// The nodes behind the HTTP server of one site.
pub(crate) struct Backend {
    pub(crate) site: NodeId,
    pub(crate) clients_at: Vec<SocketAddr>,
    pub(crate) monitored: Monitored,
}

/// The settings by which the nodes lend.
#[derive(Clone)]
pub(crate) struct Lending {
    /// The floats of all sites.
    pub(crate) floats: Vec<Float>,
    pub(crate) also: AdvanceAlso,
    pub(crate) overdrafts: Vec<Overdraft>,
}

/// The nodes and the links between them.
pub(crate) struct Demo {
    genesis: Genesis,
    lending: Lending,
    store: StoreAddress,
    directory: PathBuf,
    ports: BTreeMap<NodeId, NodePorts>,
    /// Each link has two wires, because either node can connect to the other.
    wires: BTreeMap<Link, TcpProxy>,
    running: BTreeMap<NodeId, Running>,
    monitored: Monitored,
    /// The monitor of each node since its last start.
    monitors: BTreeMap<NodeId, Monitored>,
    /// The channel for orders. [`Demo::orders`] hands out its sender.
    order_sender: mpsc::Sender<Ordered>,
    order_receiver: mpsc::Receiver<Ordered>,
}

impl Demo {
    /// Starts the nodes with their stores in a directory. Waits until each of them serves clients and is connected to
    /// the others.
    pub(crate) async fn start(genesis: Genesis, lending: Lending, directory: &Path) -> Result<Self, DemoError> {
        let store = StoreAddress::Redb(directory.to_owned());
        // Check all stores first, so that the stores of another bank stay unchanged.
        for node in genesis.nodes() {
            patiently(STORE_WAIT, || store.check(*node, genesis.id())).await?;
        }

        let mut ports = BTreeMap::new();
        let mut sockets = Vec::new();
        for node in genesis.nodes() {
            let reserved = NodePorts { peers: Port::reserve()?, clients: Port::reserve()? };
            sockets.push((*node, reserved.listen()?));
            ports.insert(*node, reserved);
        }

        // Each connection goes through a proxy, so that the demo can partition the nodes.
        let mut wires = BTreeMap::new();
        for (one, other) in links(genesis.nodes()) {
            for (from, to) in [(one, other), (other, one)] {
                let listener = TcpListener::bind("127.0.0.1:0").await?;
                wires.insert((from, to), TcpProxy::new(listener, ports[&to].peers.address(), Duration::ZERO)?);
            }
        }

        let (order_sender, order_receiver) = mpsc::channel(ORDERS_MAX);
        let mut demo = Self {
            genesis,
            lending,
            store,
            directory: directory.to_owned(),
            ports,
            wires,
            running: BTreeMap::new(),
            monitored: Monitored::default(),
            monitors: BTreeMap::new(),
            order_sender,
            order_receiver,
        };

        for (node, sockets) in sockets {
            demo.run(node, sockets).await?;
        }
        timeout(CONNECT_TIMEOUT, demo.wait_until_connected()).await.unwrap_or(Err(DemoError::Late))?;
        Ok(demo)
    }

    /// Returns the addresses at which the nodes serve clients.
    pub(crate) fn client_addresses(&self) -> Vec<SocketAddr> {
        self.ports.values().map(|ports| ports.clients.address()).collect()
    }

    /// Returns a sender for orders. [`Demo::obey`] executes them.
    pub(crate) fn orders(&self) -> Orders {
        Orders(self.order_sender.clone())
    }

    /// Returns the nodes behind each site's HTTP server. That of the first site has all nodes, so that programs need
    /// only one address, whichever nodes are killed.
    pub(crate) fn backends(&self) -> Vec<Backend> {
        let mut backends = Vec::new();
        for (&site, ports) in &self.ports {
            backends.push(match backends.is_empty() {
                true => Backend { site, clients_at: self.client_addresses(), monitored: self.monitored.clone() },
                false => {
                    Backend { site, clients_at: vec![ports.clients.address()], monitored: self.monitors[&site].clone() }
                }
            });
        }
        backends
    }

    /// Executes orders until the demo ends, and restarts the nodes after a change of members (R17).
    pub(crate) async fn obey(&mut self) {
        loop {
            tokio::select! {
                biased;
                ordered = self.order_receiver.recv() => match ordered {
                    Some(Ordered::Nodes(order, reply_to)) => {
                        let done = self.execute(&order).await;
                        let state = self.state().await;
                        drop(reply_to.send(done.map(|()| state)));
                    }
                    Some(Ordered::Advance(jump, reply_to)) => drop(reply_to.send(self.advance(jump).await)),
                    None => return,
                },
                Some(node) = next_outdated(&self.running) => self.restart(node).await,
            }
        }
    }

    async fn restart(&mut self, node: NodeId) {
        let Some(Running { server, runtime, .. }) = self.running.remove(&node) else { return };
        server.stop_to_start_again().await;
        runtime.kill().await;
        self.update_monitored();
        if let Err(error) = self.execute(&DemoOrder::Revive(node)).await {
            error!(%node, "cannot start again: {error}");
        }
    }

    fn update_monitored(&self) {
        if let Some(running) = self.running.values().next() {
            *self.monitored.lock().unwrap_or_else(PoisonError::into_inner) = Some(running.monitor.clone());
        }
    }

    /// Stops the nodes in order. Returns false if a store does not respond, so that the process must not wait for it.
    pub(crate) async fn stop(self) -> bool {
        let mut stopped = true;
        for Running { server, runtime, .. } in self.running.into_values() {
            stopped &= server.stop().await;
            if stopped {
                runtime.kill().await;
            }
        }
        stopped
    }

    async fn state(&self) -> DemoState {
        let mut statuses = BTreeMap::new();
        for (node, Running { server, .. }) in &self.running {
            if let Ok(status) = server.status().await {
                statuses.insert(*node, status);
            }
        }

        let nodes = self.genesis.nodes().clone();
        let running = self.running.keys().copied().collect();
        let cut = links(&nodes).filter(|link| self.wires.get(link).is_some_and(TcpProxy::is_cut)).collect();
        DemoState { nodes, running, cut, is_stable: is_stable(&statuses, &self.wires) }
    }

    async fn execute(&mut self, order: &DemoOrder) -> Result<(), DemoError> {
        match order {
            DemoOrder::Look => {}
            DemoOrder::Kill(node) => {
                self.ports_of(*node)?;
                if let Some(running) = self.running.remove(node) {
                    running.runtime.kill().await;
                    self.update_monitored();
                }
            }
            DemoOrder::Revive(node) => {
                let ports = self.ports_of(*node)?;
                if !self.running.contains_key(node) {
                    let sockets = ports.listen()?;
                    self.run(*node, sockets).await?;
                }
            }
            DemoOrder::Wire((one, other), cut) => {
                self.ports_of(*one)?;
                self.ports_of(*other)?;
                let both = [(*one, *other), (*other, *one)];
                for wire in both.iter().filter_map(|link| self.wires.get(link)) {
                    wire.cut(*cut);
                }
            }
        }
        Ok(())
    }

    fn ports_of(&self, node: NodeId) -> Result<&NodePorts, DemoError> {
        let names = || self.ports.keys().map(NodeId::as_str).collect::<Vec<_>>().join(", ");
        self.ports.get(&node).ok_or_else(|| DemoError::Unknown(node, names()))
    }

    async fn run(&mut self, node: NodeId, [peer_listener, client_listener]: [TcpListener; 2]) -> Result<(), DemoError> {
        let wires = self.wires.iter().filter(|((from, _), _)| *from == node);
        let store = self.store.open_patiently(node, &Disk::new(), STORE_WAIT).await?;
        let config = ServerConfig {
            peers: wires.map(|((_, to), wire)| (*to, wire.address().to_string())).collect(),
            floats: self.lending.floats.iter().filter(|float| float.account().home() == node).cloned().collect(),
            advance_also: self.lending.also,
            overdrafts: self.lending.overdrafts.clone(),
            ..ServerConfig::new(NodeConfig::new(node, self.genesis.clone()), store, peer_listener, client_listener)
        };
        let (server, runtime) = Apart::start(Server::start(config, Entropy::from_os())).await?;
        let monitor = server.monitor();
        *self.monitors.entry(node).or_default().lock().unwrap_or_else(PoisonError::into_inner) = Some(monitor.clone());
        self.running.insert(node, Running { monitor, server, runtime });
        self.update_monitored();

        // Until its clock is moved, a demo behaves exactly like real nodes.
        if test_clock_offset_ms() > Some(0) {
            self.share_clock().await;
        }
        Ok(())
    }

    async fn wait_until_connected(&self) -> Result<(), DemoError> {
        for Running { server, .. } in self.running.values() {
            loop {
                let gone = |_| DemoError::Stopped("it ended without reporting a reason".to_owned());
                let status = server.status().await.map_err(gone)?;
                match status.state {
                    State::Stopped => return Err(DemoError::Stopped(status.reason.unwrap_or_default())),
                    State::Ready if status.peers_up.len() + 1 == self.running.len() => break,
                    _ => sleep(CONNECT_POLL).await,
                }
            }
        }
        Ok(())
    }
}

/// Waits until a node has to be started again. Returns `None` at once if no node runs.
async fn next_outdated(running: &BTreeMap<NodeId, Running>) -> Option<NodeId> {
    let outdated = running.iter().map(|(node, running)| running.server.let_in().map(|_| *node));
    outdated.collect::<FuturesUnordered<_>>().next().await
}

/// Returns each pair of nodes once.
fn links(nodes: &BTreeSet<NodeId>) -> impl Iterator<Item = Link> {
    nodes.iter().flat_map(|one| nodes.iter().filter(move |other| one < *other).map(|other| (*one, *other)))
}

/// Returns orders that cut the links between groups of nodes, and heal all others.
pub(crate) fn cut_into(groups: &[Vec<NodeId>]) -> Vec<DemoOrder> {
    let group = |node: &NodeId| groups.iter().position(|group| group.contains(node));
    let nodes = groups.iter().flatten().copied().collect();
    links(&nodes).map(|(one, other)| DemoOrder::Wire((one, other), group(&one) != group(&other))).collect()
}

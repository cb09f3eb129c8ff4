//! A node with sockets: one port for peers, and another one for clients.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Addr};
use tokio::net::TcpListener;
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;
use tracing::{info, warn};

use super::monitor::Monitor;
use super::{Node, NodeConfig, NotRunning, Others, Seams};
use crate::access::Access;
use crate::actors::board::{HadLink, ReadStatus, Serve, WhenHalted};
use crate::actors::client_connection::Service;
use crate::actors::counts::{CountWith, Counts};
use crate::actors::index::{Feed, IndexActor};
use crate::actors::ledger::KeepOrdinary;
use crate::actors::listener::Drain;
use crate::actors::network::{AttachTo, NetworkTiming};
use crate::actors::steady::SteadyClock;
use crate::actors::{Board, ListenerActor, TcpNetwork};
use crate::effect::HaltReason;
use crate::entropy::Entropy;
use crate::store::{Store, StoreError, StoreThread};
use crate::types::NodeId;
use crate::wire::client::Status;
use crate::wire::wall_clock_ms;

/// Time for clients to receive their answers when the node stops.
const FAREWELL: Duration = Duration::from_secs(5);

/// Like [`FAREWELL`], if the node starts again at once. Clients that wait for a settlement repeat their requests
/// afterwards.
const BRIEF_FAREWELL: Duration = Duration::from_millis(100);

/// Configuration of a node with sockets.
pub struct ServerConfig {
    /// Configuration of the node. If its client address is `None`, it becomes the address of `client_listener`.
    pub node: NodeConfig,
    /// The open store.
    pub store: Box<dyn Store>,
    /// The socket for peers.
    pub peer_listener: TcpListener,
    /// The socket for clients.
    pub client_listener: TcpListener,
    /// The address of each peer.
    pub peers: BTreeMap<NodeId, String>,
    /// Times of the network.
    pub network: NetworkTiming,
}

/// Additional settings of a node, and sockets for names with several addresses.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct MoreListeners {
    /// More sockets for peers.
    pub peers: Vec<TcpListener>,
    /// More sockets for clients.
    pub clients: Vec<TcpListener>,
    /// Facts about the bank that are not in the genesis.
    pub others: Others,
    /// Identities and rights of peers and clients. Without it, everyone who can connect is trusted.
    pub access: Option<Access>,
    /// The free bytes on the disk of the store, which are updated.
    pub room: Option<watch::Receiver<Option<u64>>>,
}

/// A running node with its sockets. It runs on the current `LocalSet`.
pub struct Server {
    node: Node,
    board: Addr<Board>,
    listener: Addr<ListenerActor>,
    peer_address: SocketAddr,
    client_address: SocketAddr,
    service: Service,
}

impl Server {
    /// Recovers the node from its store, and accepts peers and clients.
    ///
    /// # Errors
    /// Errors of the store, and [`StoreError::Open`] if a socket has no address.
    pub async fn start(config: ServerConfig, entropy: Entropy) -> Result<Self, StoreError> {
        Self::start_at(config, MoreListeners::default(), entropy).await
    }

    /// Like [`Server::start`], with more settings.
    ///
    /// # Errors
    /// Like [`Server::start`].
    pub async fn start_at(config: ServerConfig, more: MoreListeners, mut entropy: Entropy) -> Result<Self, StoreError> {
        let ServerConfig { mut node, store, peer_listener, client_listener, peers, network } = config;
        let no_address =
            |error: std::io::Error| StoreError::Open { path: "a listening socket".to_owned(), what: error.to_string() };
        let peer_address = peer_listener.local_addr().map_err(no_address)?;
        let client_address = client_listener.local_addr().map_err(no_address)?;
        node.client_address.get_or_insert_with(|| client_address.to_string());

        let (id, genesis) = (node.id, Arc::new(node.genesis.clone()));
        info!(node = %id, store = store.describe(), "this is its store");
        let index = store.index_place().map(|path| IndexActor::new(path, genesis.clone()).start());
        let board = Board::new(id, genesis.nodes(), store.describe(), node.client_address.clone());
        let more_addresses = |more: &[TcpListener]| more.iter().flat_map(TcpListener::local_addr).collect::<Vec<_>>();
        let (more_peers, more_clients) = (more_addresses(&more.peers), more_addresses(&more.clients));
        let mut reached =
            [peer_address, client_address].into_iter().chain(more_peers.clone()).chain(more_clients.clone());
        let board = board.with_access(more.access.clone(), reached.any(|address| !address.ip().is_loopback()));
        let host = node.client_address.as_ref().and_then(|address| address.rsplit_once(':')).map(|(host, _)| host);
        let peers_at = match host.filter(|_| peer_address.ip().is_unspecified()) {
            Some(host) => format!("{host}:{}", peer_address.port()),
            None => peer_address.to_string(),
        };
        let was_added = !genesis.nodes().contains(&id);
        let board = board.with_room(more.room).with_settings(Some(peers_at).filter(|_| was_added), peers.is_empty());
        let board = board.indexed_by(index.as_ref().ok().map(|index| index.clone().recipient())).start();
        let network = TcpNetwork::new(id, peer_listener, peers, network, entropy.split(), board.clone().recipient());
        let network = network.and_at(more.peers).showing(board.clone().recipient());
        let network = network.with_access(more.access.clone()).start();
        let seams = Seams {
            store: Box::new(StoreThread::spawn(store)?),
            network: network.clone().recipient(),
            entropy,
            events: board.clone().recipient(),
        };
        let mut node = Node::start_among(node, seams, more.others).await?;
        // Set the clocks before any client connects. The steady clock must be first, because it detects jumps of the
        // wall clock.
        node.use_steady_clock(SteadyClock::of_this_machine());
        node.use_clock(wall_clock_ms);
        if let Some(access) = &more.access {
            // Before any client is let in.
            let _ = node.ledger.send(KeepOrdinary(access.ordinary().clone())).await;
        }
        board.do_send(node.belong().clone());
        let (ports, dials, cluster) = (node.links().clone(), node.belong().dials.clone(), genesis.id());
        let (incarnation, acquainted) = (node.incarnation(), node.acquainted());
        let changed = node.belong().changed;
        network.do_send(AttachTo { ports, dials, cluster, incarnation, changed, node: acquainted });
        let mut ports = node.client_ports(board.clone().recipient());
        if let Some(ports) = Arc::get_mut(&mut ports) {
            ports.network = Some(network.recipient());
        }
        if let Ok(index) = &index {
            let added = node.belong().added.clone();
            index.do_send(Feed { blocks: ports.blocks.clone(), head: ports.head.clone(), added });
        }
        let service = Service { node: id, genesis, ports, searches: Arc::default() };
        let listener =
            ListenerActor::new(client_listener, service.clone()).and_at(more.clients).with_clock(node.clock());
        let listener = listener.with_statements(index.map(Addr::recipient)).with_access(more.access).start();
        board.do_send(Serve(listener.clone().recipient()));
        info!(node = %id, peers = %peer_address, clients = %client_address, "listening");
        if !(more_peers.is_empty() && more_clients.is_empty()) {
            info!(node = %id, peers = ?more_peers, clients = ?more_clients, "listening there as well");
        }
        Ok(Self { node, board, listener, peer_address, client_address, service })
    }

    /// Returns the node.
    pub fn node(&self) -> &Node {
        &self.node
    }

    /// Returns the address for peers.
    pub fn peer_address(&self) -> SocketAddr {
        self.peer_address
    }

    /// Returns the address for clients.
    pub fn client_address(&self) -> SocketAddr {
        self.client_address
    }

    /// Returns the node's status without its log and ballot.
    ///
    /// # Errors
    /// [`NotRunning`] if the server was dropped.
    pub async fn status(&self) -> Result<Status, NotRunning> {
        self.board.send(ReadStatus).await.map_err(|_| NotRunning(self.node.id()))
    }

    /// Returns a monitor for the node, which counts its actions from now on.
    pub fn monitor(&self) -> Monitor {
        let counts = Arc::<Counts>::default();
        self.listener.do_send(CountWith(counts.clone()));
        self.node.proposer.do_send(CountWith(counts.clone()));
        Monitor {
            service: self.service.clone(),
            counts,
            status: self.board.clone().recipient(),
            places: self.listener.clone().recipient(),
            unsettled: self.node.ledger.clone().recipient(),
            clock: self.node.clock(),
        }
    }

    /// Waits until the node has stopped for good. Returns the reason.
    pub async fn halted(&self) -> Option<HaltReason> {
        let (reply_to, halted) = oneshot::channel();
        self.board.do_send(WhenHalted(reply_to));
        halted.await.ok()
    }

    /// Waits until the node has to be started again; see [`Node::let_in`]. Returns nodes that know this node with
    /// another store, for [`Others::met`].
    pub async fn let_in(&self) -> BTreeSet<NodeId> {
        match self.node.let_in().await {
            Ok(met) => met,
            Err(_) => std::future::pending().await,
        }
    }

    /// Waits until the node has stopped because another process has taken its store. The store reports this, or a peer
    /// that was connected to this process.
    ///
    /// If another peer reports it, the store may be an old copy (R13). Such a node must stay stopped: each restart
    /// would raise its epoch, which is the only sign of the problem.
    pub async fn overtaken(&self) {
        let fenced = StoreError::Fenced.to_string();
        match self.halted().await {
            Some(HaltReason::Overtaken { peer, .. }) if self.board.send(HadLink(peer)).await.unwrap_or(false) => {}
            Some(HaltReason::Store(why)) if why == fenced => {}
            _ => std::future::pending().await,
        }
    }

    /// Stops in order: accepts no more requests, sends the remaining answers, and closes the store.
    ///
    /// Takes a bounded time. Returns false if the store does not respond. Then dropping it would also block.
    pub async fn stop(self) -> bool {
        self.end(FAREWELL).await
    }

    /// Like [`Server::stop`], but lets clients wait less, because the node starts again at once.
    pub async fn stop_to_start_again(self) -> bool {
        self.end(BRIEF_FAREWELL).await
    }

    async fn end(self, farewell: Duration) -> bool {
        let (drained, all_told) = oneshot::channel();
        self.listener.do_send(Drain(drained));
        if timeout(farewell, all_told).await.is_err() {
            info!("not every client has read its answers; they ask again with the same ids");
        }
        let closed = match timeout(FAREWELL, self.node.close_store()).await {
            // A node that has stopped for good has already closed its store.
            Ok(Ok(()) | Err(NotRunning(_))) => true,
            Err(_) => {
                warn!("the store does not come to an end; what it was told to write was promised to nobody");
                false
            }
        };
        self.node.stop();
        closed
    }
}

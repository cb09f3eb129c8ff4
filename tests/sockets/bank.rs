//! Nodes that communicate over TCP, each on its own `LocalSet`.

use std::collections::BTreeMap;
use std::time::Duration;

use paxos_banking::access::Access;
use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::{Genesis, HomeLimits};
use paxos_banking::node::NodeConfig;
use paxos_banking::node::server::{Server, ServerConfig};
use paxos_banking::store::{Disk, Store, StoreAddress};
use paxos_banking::types::{AccountId, Amount, NodeId};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket};

use crate::common::ports::free_address;
use crate::common::raw_client::Client;

pub fn node(name: &str) -> NodeId {
    name.parse().unwrap()
}

pub fn account(name: &str) -> AccountId {
    name.parse().unwrap()
}

pub struct Sockets {
    peer: TcpListener,
    client: TcpListener,
}

impl Sockets {
    pub async fn new() -> Self {
        let listen = || TcpListener::bind(free_address());
        Self { peer: listen().await.unwrap(), client: listen().await.unwrap() }
    }

    /// Opens the sockets, with this address for peers.
    pub async fn at(peer: &str) -> Self {
        Self { peer: TcpListener::bind(peer).await.unwrap(), ..Self::new().await }
    }

    pub fn peer_address(&self) -> String {
        self.peer.local_addr().unwrap().to_string()
    }
}

/// The settings of a node that a test can change.
pub struct Plan {
    pub name: &'static str,
    pub nodes: Vec<&'static str>,
    pub opening: u64,
    pub store: StoreAddress,
    pub disk: Disk,
    pub limits: HomeLimits,
    pub access: Option<Access>,
    /// False if entries stay unsettled until the test asks for a settlement.
    pub settles_by_age: bool,
}

impl Plan {
    pub fn new(name: &'static str, nodes: &[&'static str]) -> Self {
        let (store, disk, limits) = (StoreAddress::Memory, Disk::new(), HomeLimits::default());
        Self { name, nodes: nodes.to_vec(), opening: 100, store, disk, limits, access: None, settles_by_age: true }
    }

    pub async fn start(self, sockets: Sockets, peers: &[(&str, String)]) -> Server {
        let store = self.store.open(node(self.name), &self.disk).unwrap();
        self.start_on(store, sockets, peers).await
    }

    /// Like [`Plan::start`], with a store that is open.
    pub async fn start_on(self, store: Box<dyn Store>, sockets: Sockets, peers: &[(&str, String)]) -> Server {
        let genesis =
            Genesis::with_equal_openings(self.nodes.iter().map(|name| node(name)), Amount::new(self.opening)).unwrap();
        let id = node(self.name);
        let mut settings = NodeConfig { limits: self.limits, ..NodeConfig::new(id, genesis) };
        settings.timing.settle_age.take_if(|_| !self.settles_by_age);
        let mut config = ServerConfig::new(settings, store, sockets.peer, sockets.client);
        config.peers = peers.iter().map(|(name, at)| (node(name), at.clone())).collect();
        config.access = self.access;
        Server::start(config, Entropy::from_os()).await.unwrap()
    }
}

/// Starts a bank with one node, and waits until it is ready.
pub async fn alone() -> Server {
    let server = Plan::new("A", &["A"]).start(Sockets::new().await, &[]).await;
    Client::greeted(server.client_address()).await.until_ready().await;
    server
}

/// Starts three nodes, and waits until they are ready.
pub async fn three() -> BTreeMap<&'static str, Server> {
    three_with(100).await
}

/// Like [`three`], with this opening balance for each node.
pub async fn three_with(opening: u64) -> BTreeMap<&'static str, Server> {
    three_over(opening, None).await
}

/// Like [`three_with`], with a limited bandwidth between A and B in each direction.
pub async fn three_over(opening: u64, bytes_a_second: Option<usize>) -> BTreeMap<&'static str, Server> {
    three_of(|plan| Plan { opening, ..plan }, bytes_a_second).await
}

/// Like [`three_over`], with a change of each node's plan.
pub async fn three_of(change: impl Fn(Plan) -> Plan, bytes_a_second: Option<usize>) -> BTreeMap<&'static str, Server> {
    let names = ["A", "B", "C"];
    let mut sockets = BTreeMap::new();
    for name in names {
        sockets.insert(name, Sockets::new().await);
    }
    let addresses: BTreeMap<_, _> = sockets.iter().map(|(name, sockets)| (*name, sockets.peer_address())).collect();
    let mut addresses = addresses;
    if let Some(rate) = bytes_a_second {
        // A connects to B.
        let proxy = start_slow_proxy(addresses["B"].clone(), rate).await;
        addresses.insert("B", proxy);
    }
    let mut servers = BTreeMap::new();
    for (name, sockets) in sockets {
        let peers: Vec<_> = names.iter().filter(|peer| **peer != name).map(|p| (*p, addresses[p].clone())).collect();
        servers.insert(name, change(Plan::new(name, &names)).start(sockets, &peers).await);
    }
    for server in servers.values() {
        Client::greeted(server.client_address()).await.until_ready().await;
    }
    servers
}

/// Starts a proxy to `target` with a limited bandwidth in each direction. Returns its address.
async fn start_slow_proxy(target: String, bytes_a_second: usize) -> String {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(1 << 14).unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let listener = socket.listen(16).unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::task::spawn_local(async move {
        while let Ok((near, _)) = listener.accept().await {
            let socket = TcpSocket::new_v4().unwrap();
            socket.set_recv_buffer_size(1 << 14).unwrap();
            let Ok(far) = socket.connect(target.parse().unwrap()).await else { continue };
            let ((near_from, near_to), (far_from, far_to)) = (near.into_split(), far.into_split());
            tokio::task::spawn_local(async move {
                tokio::select! {
                    () = copy_slowly(near_from, far_to, bytes_a_second) => {}
                    () = copy_slowly(far_from, near_to, bytes_a_second) => {}
                }
            });
        }
    });
    address
}

async fn copy_slowly(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin, bytes_a_second: usize) {
    let mut buffer = vec![0; bytes_a_second / 50];
    while let Ok(count) = from.read(&mut buffer).await {
        if count == 0 || to.write_all(&buffer[..count]).await.is_err() {
            return;
        }
        let duration = Duration::from_secs_f64(count as f64 / bytes_a_second as f64);
        tokio::time::sleep(duration).await;
    }
}

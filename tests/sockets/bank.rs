//! Nodes that communicate over TCP, each on its own `LocalSet`, and raw connections to their ports.

use std::collections::BTreeMap;
use std::time::Duration;

use paxos_banking::access::Access;
use paxos_banking::actors::network::NetworkTiming;
use paxos_banking::codec;
use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::{Answer, Genesis, HomeLimits, Wait};
use paxos_banking::node::NodeConfig;
use paxos_banking::node::server::{MoreListeners, Server, ServerConfig};
use paxos_banking::store::{Disk, StoreAddress};
use paxos_banking::types::{AccountId, Amount, NodeId, TransferId};
use paxos_banking::wire::FrameError;
use paxos_banking::wire::client::{CLIENT_PROTOCOL_VERSION, Call, CallBody, Reply, ReplyBody, State, Status, Transfer};
use paxos_banking::wire::frame::{FrameLimits, frame_of, read_frame};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream, ToSocketAddrs};

pub fn node(name: &str) -> NodeId {
    name.parse().unwrap()
}

pub fn account(name: &str) -> AccountId {
    name.parse().unwrap()
}

/// The time limit of a test. It is longer than any step takes.
pub const PATIENCE: Duration = Duration::from_secs(30);

pub struct Sockets {
    peer: TcpListener,
    client: TcpListener,
}

impl Sockets {
    pub async fn new() -> Self {
        let listen = || TcpListener::bind("127.0.0.1:0");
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
        let genesis =
            Genesis::with_equal_openings(self.nodes.iter().map(|name| node(name)), Amount::new(self.opening)).unwrap();
        let id = node(self.name);
        let mut settings = NodeConfig { limits: self.limits, ..NodeConfig::new(id, genesis) };
        settings.timing.settle_age.take_if(|_| !self.settles_by_age);
        let config = ServerConfig {
            node: settings,
            store: self.store.open(id, &self.disk).unwrap(),
            peer_listener: sockets.peer,
            client_listener: sockets.client,
            peers: peers.iter().map(|(name, at)| (node(name), at.clone())).collect(),
            network: NetworkTiming::default(),
        };
        let mut more = MoreListeners::default();
        more.access = self.access;
        Server::start_at(config, more, Entropy::from_os()).await.unwrap()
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

/// A connection on which a test can send anything.
pub struct Client {
    pub stream: TcpStream,
    tag: u64,
    /// The node that has answered the greeting.
    home: Option<NodeId>,
}

impl Client {
    pub async fn connect(to: impl ToSocketAddrs) -> Self {
        Self { stream: TcpStream::connect(to).await.unwrap(), tag: 0, home: None }
    }

    /// Connects, and sends a greeting.
    pub async fn greeted(to: impl ToSocketAddrs) -> Self {
        let mut client = Self::connect(to).await;
        let told = client.ask(CallBody::Hello { version: CLIENT_PROTOCOL_VERSION }).await;
        let ReplyBody::Welcome(welcome) = told else { panic!("{told:?}") };
        client.home = Some(welcome.node);
        client
    }

    pub async fn send(&mut self, ask: CallBody) -> u64 {
        self.tag += 1;
        self.stream.write_all(&frame_of(&Call { tag: self.tag, ask })).await.unwrap();
        self.tag
    }

    pub async fn ask(&mut self, ask: CallBody) -> ReplyBody {
        let tag = self.send(ask).await;
        let reply = self.reply().await.unwrap();
        assert_eq!(reply.tag, tag);
        reply.told
    }

    /// Returns the outcomes of a call by index. They may arrive in several replies.
    pub async fn outcomes(&mut self, tag: u64, count: usize) -> BTreeMap<u32, Answer> {
        let mut outcomes = BTreeMap::new();
        while outcomes.len() < count {
            let Reply { tag: reply_tag, told } = self.reply().await.unwrap();
            let ReplyBody::Outcomes(batch) = told else { panic!("{told:?}") };
            assert_eq!(reply_tag, tag);
            for outcome in batch {
                let (index, home) = (outcome.index(), self.home.expect("after a hello"));
                assert_eq!(outcomes.insert(index, outcome.answer(home).unwrap()), None, "told once");
            }
        }
        outcomes
    }

    pub async fn reply(&mut self) -> Result<Reply, FrameError> {
        let limits = FrameLimits { bytes_max: 16 << 20, idle: PATIENCE, finish: PATIENCE };
        Ok(codec::decode(&read_frame(&mut self.stream, &limits).await?)?)
    }

    /// Sends raw bytes. The node may close the connection meanwhile.
    pub async fn raw(&mut self, bytes: &[u8]) {
        drop(self.stream.write_all(bytes).await);
    }

    /// Reads until the node closes the connection. Panics if it stays open.
    pub async fn until_closed(&mut self) -> Vec<Reply> {
        let mut replies = Vec::new();
        loop {
            match self.reply().await {
                Ok(reply) => replies.push(reply),
                Err(FrameError::Closed | FrameError::Io(_)) => return replies,
                Err(error) => panic!("{error}"),
            }
        }
    }

    pub async fn status(&mut self) -> Status {
        match self.ask(CallBody::Status).await {
            ReplyBody::Status(status) => status,
            other => panic!("{other:?}"),
        }
    }

    /// Waits until the node serves clients.
    pub async fn until_ready(&mut self) {
        self.until(|status| status.state == State::Ready).await;
    }

    /// Waits for a status that matches, and returns it.
    pub async fn until(&mut self, wanted: impl Fn(&Status) -> bool) -> Status {
        let began = tokio::time::Instant::now();
        loop {
            let status = self.status().await;
            if wanted(&status) {
                return status;
            }
            assert!(began.elapsed() < PATIENCE, "still {status:?}");
            tokio::task::yield_now().await;
        }
    }
}

pub fn id(number: u128) -> TransferId {
    number.into()
}

/// Creates a call of transfers. Each has the number of its id, its debit and credit accounts, and its amount.
pub fn transfers(wait: Wait, within_ms: u64, transfers: &[(u128, &str, &str, u64)]) -> CallBody {
    let transfer = |(number, from, to, amount): &(u128, &str, &str, u64)| {
        Transfer(id(*number), account(from), account(to), Amount::new(*amount))
    };
    CallBody::Transfers { wait, within_ms, transfers: transfers.iter().map(transfer).collect() }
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

//! The network between the nodes: one TCP connection to each peer, on which both sides send frames with [`Message`]s.
//!
//! - [`TcpNetwork`] accepts and dials peers, after [`Attach`] has given it the links of its node.
//! - It sends each [`Outgoing`] message, and passes what arrives to the peer's [`LinkPort`].
//! - [`NetworkTiming`] has its timeouts. [`ReadSent`] returns the last messages, for people who watch.
//!
//! The node that joined the bank later dials. If both joined together, the node with the smaller name does. The other
//! node dials only while it is connected to no peer.
//!
//! Both sides begin with a HELLO, which says who they are. Each peer has a link: an actor, PeerLink, that outlives the
//! connections. It accepts or refuses each new connection ([`crate::paxos::handshake::Link::judge`]). So a wrong address,
//! another bank or an older process does not disturb a working link, and a restarted peer replaces the connection of
//! its older process at once.
//!
//! Three things are *shown* here. A peer's store is shown to operators, in the status (`StoreShown`). A block is shown
//! to a peer when an ACCEPT carries it (`ShownBlocks`). A peer shows its certificate in the TLS handshake.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use actix::{Actor, AsyncContext, Context, Handler, Message as ActixMessage, Recipient};
use tokio::net::TcpListener;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tracing::{debug, info, warn};

use super::accept::LogLimiter;
use super::board::{PeerTrouble, StoreShown};
use super::message::{Connected, Incoming, Outgoing};
use super::task::Task;
use crate::actors::links::LinkPort;
use crate::paxos::{Commit, Hello, Message};
use crate::types::entropy::Entropy;
use crate::types::{Hash, Height, Incarnation, NodeId};
use crate::wire::FrameLimits;
use crate::wire::access::Access;

mod connection;
mod dialler;
mod newcomers;
mod openings;
mod sent;

pub(crate) use newcomers::ReadNewcomer;
pub use sent::ReadSent;

/// Timeouts and delays of the network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NetworkTiming {
    /// The timeout for a connection, and for the peer's HELLO on it.
    pub connect: Duration,
    /// The timeout after which a silent connection is closed. Links send a HELLO several times within it.
    pub silence: Duration,
    /// The timeout for the peer to accept the next part of a frame.
    pub frame: Duration,
    /// The delay before the next attempt, if the last connection or attempt took longer than `silence`. Each one that
    /// ends sooner doubles the delay. The node waits for a random time between half of the delay and all of it.
    pub retry_min: Duration,
    /// The upper limit of this delay.
    pub retry_max: Duration,
}

impl Default for NetworkTiming {
    fn default() -> Self {
        Self {
            connect: Duration::from_secs(3),
            silence: Duration::from_secs(5),
            frame: Duration::from_secs(30),
            retry_min: Duration::from_millis(50),
            retry_max: Duration::from_millis(500),
        }
    }
}

/// The longest frame between peers, in bytes. A PROMISE with a whole log and an accepted block fits.
pub const PEER_FRAME_BYTES_MAX: usize = 32 << 20;

/// The longest first frame, in bytes. Its sender is still unknown.
const HELLO_BYTES_MAX: usize = 4 << 10;

/// The number of messages that may wait in the queue of a connection.
const QUEUE_MAX: usize = 64;

impl NetworkTiming {
    fn hello_limits(&self) -> FrameLimits {
        FrameLimits { bytes_max: HELLO_BYTES_MAX, idle: self.connect, finish: self.connect }
    }

    fn message_limits(&self) -> FrameLimits {
        FrameLimits { bytes_max: PEER_FRAME_BYTES_MAX, idle: self.silence, finish: self.silence }
    }
}

/// The network of one node.
pub struct TcpNetwork {
    me: NodeId,
    listeners: Vec<TcpListener>,
    addresses: BTreeMap<NodeId, String>,
    /// The address of this node, while it does not belong to the bank.
    joins_at: Option<String>,
    /// The addresses of nodes that want to join the bank.
    newcomers: BTreeMap<(NodeId, Incarnation), String>,
    /// The nodes to which this one has links.
    peers: BTreeSet<NodeId>,
    timing: NetworkTiming,
    entropy: Entropy,
    connections: BTreeMap<NodeId, LinkConnection>,
    /// The number of connections, shared with the tasks that dial peers.
    connected: Arc<AtomicUsize>,
    /// The number of connections opened so far, from which each one gets its number.
    opened: u64,
    /// The last problem that was logged for each peer or address, so that a repetition is not logged.
    troubles: BTreeMap<String, String>,
    /// The Board, which shows operators why a peer is not connected.
    board: Recipient<PeerTrouble>,
    /// The Board, which shows operators the store of each peer that connects.
    stores: Option<Recipient<StoreShown>>,
    /// Limits the log lines about incoming connections. The field `unsaid` of a line counts those left out before it.
    lines: LogLimiter,
    /// The tasks that dial and accept peers. They end when this actor is dropped.
    tasks: Vec<Task>,
    /// Credentials to check peers. Without them, the name in a peer's HELLO is trusted.
    access: Option<Access>,
    sent: sent::Sent,
}

/// The connection that a link uses. Dropping the queue closes it.
struct LinkConnection {
    /// Identifies the connection, so that the late `Closed` of a replaced one does not remove its successor.
    number: u64,
    /// The connection is encrypted.
    secured: bool,
    queue: mpsc::Sender<Queued>,
    bulky: BulkyPermits,
    shown: ShownBlocks,
}

/// Hashes of the last blocks that this connection has brought to the peer in an ACCEPT. A later COMMIT need not contain
/// these blocks again. If the peer was too busy to keep one, it notices at the next HELLO that it lacks a block.
#[derive(Default)]
struct ShownBlocks(VecDeque<Hash>);

/// The number of remembered blocks: one at the current height, and one at the next.
const SHOWN_MAX: usize = 2;

impl ShownBlocks {
    /// Removes the block from a COMMIT if the peer has already received it.
    fn shorten(&self, message: Message) -> Message {
        match message {
            Message::Commit(commit) if self.0.contains(&commit.hash) => {
                Message::Commit(Commit { block: None, ..commit })
            }
            message => message,
        }
    }

    fn record(&mut self, hash: Hash) {
        if !self.0.contains(&hash) {
            self.0.truncate(SHOWN_MAX - 1);
            self.0.push_front(hash);
        }
    }
}

/// A message in the queue. A bulky one holds its permit until it is sent.
struct Queued(Message, Option<OwnedSemaphorePermit>);

/// Permits for messages with logs and blocks: one of each kind may be in the queue. Senders repeat these messages until
/// they are answered, so on a slow connection the repetitions would only delay the answers.
struct BulkyPermits([Arc<Semaphore>; 4]);

impl BulkyPermits {
    fn new() -> Self {
        Self([1; 4].map(|one| Arc::new(Semaphore::new(one))))
    }

    /// Returns the message for the queue, or `None` if a bulky message of the same kind is still there.
    fn admit(&self, message: Message) -> Option<Queued> {
        let [promise, accept, blocks, commit] = &self.0;
        let kind = match &message {
            Message::Promise(_) => promise,
            Message::Accept(_) => accept,
            Message::BlocksResponse(_) => blocks,
            // A peer that misses a block learns the height from the next HELLO, and fetches the block.
            Message::Commit(Commit { block: Some(_), .. }) => commit,
            _ => return Some(Queued(message, None)),
        };
        let permit = kind.clone().try_acquire_owned().ok()?;
        Some(Queued(message, Some(permit)))
    }
}

impl TcpNetwork {
    /// Returns the network of node `me`, which accepts peers on `listener` and finds them at `addresses`. It is silent
    /// until the links of the node are attached. `board` is informed why a peer cannot be reached.
    pub fn new(
        me: NodeId,
        listener: TcpListener,
        addresses: BTreeMap<NodeId, String>,
        timing: NetworkTiming,
        entropy: Entropy,
        board: Recipient<PeerTrouble>,
    ) -> Self {
        Self {
            me,
            listeners: vec![listener],
            addresses,
            joins_at: None,
            newcomers: BTreeMap::new(),
            peers: BTreeSet::new(),
            timing,
            entropy,
            connections: BTreeMap::new(),
            connected: Arc::default(),
            opened: 0,
            troubles: BTreeMap::new(),
            board,
            stores: None,
            lines: LogLimiter::default(),
            tasks: Vec::new(),
            access: None,
            sent: sent::Sent::default(),
        }
    }

    /// Sets the credentials to check peers.
    #[must_use]
    pub fn with_access(mut self, access: Option<Access>) -> Self {
        self.access = access;
        self
    }

    /// Sets the recipient that is informed of the stores with which peers connect.
    #[must_use]
    pub fn showing(mut self, stores: Recipient<StoreShown>) -> Self {
        self.stores = Some(stores);
        self
    }

    /// Adds listeners for peers.
    #[must_use]
    pub fn and_at(mut self, listeners: Vec<TcpListener>) -> Self {
        self.listeners.extend(listeners);
        self
    }
}

impl TcpNetwork {
    /// Publishes the number of connections to the tasks that dial, and the number of encrypted ones to `access`.
    fn publish_count(&self) {
        self.connected.store(self.connections.len(), Ordering::Relaxed);
        if let Some(access) = &self.access {
            access.secured_peers().set(self.connections.values().filter(|connection| connection.secured).count());
        }
    }

    /// Tells the Board with which store a peer has connected, for the status. A lost message does no harm: the peer's
    /// next connection repeats it.
    fn show(&self, shown: StoreShown) {
        if let Some(stores) = &self.stores {
            drop(stores.try_send(shown));
        }
    }
}

impl Handler<StoreShown> for TcpNetwork {
    type Result = ();

    fn handle(&mut self, shown: StoreShown, _: &mut Context<Self>) {
        self.show(shown);
    }
}

impl Actor for TcpNetwork {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        ctx.set_mailbox_capacity(super::message::ROLE_MAILBOX);
    }
}

/// Starts the network, with the links of this node to its peers.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub struct Attach(pub BTreeMap<NodeId, LinkPort>);

impl Handler<Attach> for TcpNetwork {
    type Result = ();

    fn handle(&mut self, Attach(ports): Attach, ctx: &mut Context<Self>) {
        let dials = ports.keys().filter(|peer| **peer > self.me).copied().collect();
        self.attach(ports, &dials, None, ctx);
    }
}

/// Like [`Attach`], for a bank whose nodes can change.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct AttachTo {
    pub(crate) ports: BTreeMap<NodeId, LinkPort>,
    /// The peers that this node dials.
    pub(crate) dials: BTreeSet<NodeId>,
    /// The addresses of peers that the chain has. Configured addresses override them (V6).
    pub(crate) addresses: BTreeMap<NodeId, String>,
    /// The address at which this node accepts peers, if it does not belong to the bank.
    pub(crate) joins_at: Option<String>,
    /// The cluster id. An unknown node with the same id belongs to this bank, or can be added to it.
    pub(crate) cluster: Hash,
    /// The incarnation of the node's store.
    pub(crate) incarnation: Incarnation,
    /// The height of the last block that changed the nodes, as far as this node knows.
    pub(crate) changed: Height,
    /// The actor that restarts this node if another node knows a newer state of the bank.
    pub(crate) node: Recipient<Acquainted>,
}

/// Tells the root of this node that the named node, to which it has no link, knows more about the bank. Its HELLO knows
/// this node with another store, or reports a later change of the bank's nodes.
///
/// Links are only created at the start. So the root asks for a restart, after which this node has a link to that one.
#[derive(Clone, Copy, Debug, ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct Acquainted(pub(crate) NodeId);

/// The bank as this node knows it; see `AttachTo` for the fields. The HELLO of a node without a link is compared with
/// it, to decide whether to send `Acquainted`.
#[derive(Clone)]
pub(super) struct OwnBank {
    cluster: Hash,
    incarnation: Incarnation,
    changed: Height,
    node: Recipient<Acquainted>,
}

impl Handler<AttachTo> for TcpNetwork {
    type Result = ();

    fn handle(
        &mut self,
        AttachTo { ports, dials, addresses, joins_at, cluster, incarnation, changed, node }: AttachTo,
        ctx: &mut Context<Self>,
    ) {
        for (peer, address) in addresses {
            self.addresses.entry(peer).or_insert(address);
        }
        self.joins_at = joins_at;
        self.attach(ports, &dials, Some(OwnBank { cluster, incarnation, changed, node }), ctx);
    }
}

impl TcpNetwork {
    /// Starts a task that dials each peer with a known address, and a task that accepts peers on each listener. Peers
    /// outside `dials` are dialled only while this node has no connection.
    fn attach(
        &mut self,
        ports: BTreeMap<NodeId, LinkPort>,
        dials: &BTreeSet<NodeId>,
        own: Option<OwnBank>,
        ctx: &mut Context<Self>,
    ) {
        let network = ctx.address();
        self.peers = ports.keys().copied().collect();
        for (peer, port) in &ports {
            let Some(address) = self.addresses.get(peer) else { continue };
            let dialler = dialler::Dialler {
                only_alone: (!dials.contains(peer)).then(|| self.connected.clone()),
                network: network.clone(),
                peer: *peer,
                address: address.clone(),
                joins_at: self.joins_at.clone(),
                port: port.clone(),
                timing: self.timing,
                entropy: self.entropy.split(),
                access: self.access.clone(),
            };
            self.tasks.push(Task::spawn(dialler.run()));
        }
        for listener in self.listeners.drain(..) {
            let bank = (ports.clone(), own.clone());
            let served = connection::serve(network.clone(), listener, bank, self.access.clone(), self.timing);
            self.tasks.push(Task::spawn(served));
        }
    }
}

/// Gives an open connection to the link of its peer, and closes the previous one. Returns the connection's number.
#[derive(ActixMessage)]
#[rtype(result = "u64")]
struct Opened {
    peer: NodeId,
    port: LinkPort,
    hello: Box<Hello>,
    /// The connection is encrypted, and the peer has shown its certificate.
    secured: bool,
    queue: mpsc::Sender<Queued>,
}

impl Handler<Opened> for TcpNetwork {
    type Result = u64;

    fn handle(&mut self, Opened { peer, port, hello, secured, queue }: Opened, _: &mut Context<Self>) -> u64 {
        self.opened += 1;
        let number = self.opened;
        let connection =
            LinkConnection { number, secured, queue, bulky: BulkyPermits::new(), shown: ShownBlocks::default() };
        let before = self.connections.insert(peer, connection);
        self.publish_count();
        if before.is_some()
            && let Some(unsaid) = self.lines.admit()
        {
            info!(%peer, epoch = hello.epoch.number, unsaid, "a new connection replaces the previous one");
        }
        self.show(StoreShown { peer, incarnation: hello.incarnation, let_in: true, secured });
        port.connected.do_send(Connected(true));
        port.incoming.do_send(Incoming(Message::Hello(hello)));
        number
    }
}

/// A connection has closed.
#[derive(ActixMessage)]
#[rtype(result = "()")]
struct Closed {
    peer: NodeId,
    port: LinkPort,
    /// The number that `Opened` returned for this connection.
    number: u64,
}

impl Handler<Closed> for TcpNetwork {
    type Result = ();

    fn handle(&mut self, Closed { peer, port, number }: Closed, _: &mut Context<Self>) {
        if self.connections.get(&peer).is_some_and(|current| current.number == number) {
            self.connections.remove(&peer);
            self.publish_count();
            port.connected.do_send(Connected(false));
        }
    }
}

/// Reports that a peer cannot be reached, or that its connection works again.
#[derive(ActixMessage)]
#[rtype(result = "()")]
struct ConnectionReport {
    /// The peer's name, or the address of an unknown node.
    who: String,
    /// The problem in words. `None` if the connection works.
    what: Option<String>,
    /// True if an operator must solve the problem. False if the peer is only absent.
    serious: bool,
    /// True if this node has dialled. The delay between attempts limits these reports, so the log needs no other limit.
    dialled: bool,
}

impl Handler<ConnectionReport> for TcpNetwork {
    type Result = ();

    fn handle(&mut self, ConnectionReport { who, what, serious, dialled }: ConnectionReport, _: &mut Context<Self>) {
        // While a connection works, failed attempts are not shown, because anybody can claim to be the peer.
        let peer = who.parse().ok().filter(|peer| self.peers.contains(peer));
        if let Some(peer) = peer.filter(|peer| what.is_none() || !self.connections.contains_key(peer)) {
            // A lost message does no harm: the next attempt repeats it.
            drop(self.board.try_send(PeerTrouble { peer, what: what.clone() }));
        }
        let Some(what) = what else {
            self.troubles.remove(&who);
            return;
        };
        // The map is bounded, because strangers have many addresses.
        if self.troubles.len() > 1_000 {
            self.troubles.clear();
        }
        let is_new = self.troubles.get(&who) != Some(&what);
        // The outer `Option` says whether a line may be logged. The inner one, `unsaid`, counts the lines that the
        // limiter has left out. So `Some(None)` means: log it, with no such count.
        let admitted = || if dialled { Some(None) } else { self.lines.admit() };
        let Some(unsaid) = is_new.then(admitted).flatten() else {
            debug!(peer = who, "{what}");
            return;
        };
        if serious {
            warn!(peer = who, unsaid, "{what}");
        } else {
            info!(peer = who, unsaid, "{what}");
        }
        self.troubles.insert(who, what);
    }
}

impl Handler<Outgoing> for TcpNetwork {
    type Result = ();

    fn handle(&mut self, Outgoing { to, message, .. }: Outgoing, _: &mut Context<Self>) {
        let Some(LinkConnection { queue, bulky, shown, .. }) = self.connections.get_mut(&to) else { return };
        let name = message.name();
        let block = match &message {
            Message::Accept(accept) => Some(accept.block.hash()),
            _ => None,
        };
        // The message is dropped if the queue is full, or still has a bulky message of the same kind.
        let queued = bulky.admit(shown.shorten(message)).and_then(|queued| Some((queue.try_reserve().ok()?, queued)));
        if let Some((slot, queued)) = queued {
            self.sent.record(to, &queued.0);
            slot.send(queued);
            block.into_iter().for_each(|hash| shown.record(hash));
        } else {
            debug!(peer = %to, message = name, "dropped: the send queue of the peer is full");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::LogOffer;
    use crate::paxos::{Promise, ReconcileRequest};
    use crate::types::{Ballot, CollectionNumber, Height, Seq};

    #[test]
    fn only_one_bulky_message_of_each_kind_is_queued() {
        let ballot = Ballot { round: 1, node: "A".parse().unwrap() };
        let log = LogOffer { first: Seq(1), operations: Vec::new(), ..LogOffer::default() };
        let promise = |number| {
            let collection = CollectionNumber(number);
            Message::Promise(Promise { ballot, height: Height(1), collection, accepted: None, log: log.clone() })
        };
        let bulky = BulkyPermits::new();
        let first = bulky.admit(promise(1));
        assert!(first.is_some() && bulky.admit(promise(2)).is_none());
        assert!(bulky.admit(Message::BlocksResponse(crate::paxos::BlocksResponse { blocks: Vec::new() })).is_some());
        assert!(bulky.admit(Message::ReconcileRequest(ReconcileRequest {})).is_some());
        drop(first);
        assert!(bulky.admit(promise(3)).is_some());
    }

    #[test]
    fn a_commit_brings_no_block_that_the_peer_was_shown_before() {
        let blocks = crate::node::testing::chain(4);
        let commit = |of: usize, has_block: bool| {
            let block = has_block.then(|| blocks[of].clone());
            Message::Commit(Commit { height: blocks[of].height(), hash: blocks[of].hash(), block })
        };
        let mut shown = ShownBlocks::default();
        assert_eq!(shown.shorten(commit(0, true)), commit(0, true));
        for of in [0, 0, 1, 1] {
            shown.record(blocks[of].hash());
        }
        for of in [0, 1] {
            assert_eq!(shown.shorten(commit(of, true)), commit(of, false));
        }
        shown.record(blocks[2].hash());
        assert_eq!(shown.shorten(commit(0, true)), commit(0, true), "what was shown long ago may be forgotten there");
        assert_eq!(shown.shorten(commit(2, true)), commit(2, false));
    }
}

//! The network between the nodes: one TCP connection to each peer, on which both sides send frames with
//! [messages](crate::paxos::Message).
//!
//! - [`TcpNetwork`] accepts and dials peers, after [`Attach`] has given it the links of its node.
//! - It sends each [`Outgoing`] message, and passes what arrives to the peer's [`LinkPort`].
//! - For shops, it forwards clients (`calls.rs`), and passes on settings (`settings.rs`) and the genesis
//!   (`genesis.rs`).
//! - It carries the reports of shops to the voters (`reports.rs`).
//! - [`NetworkTiming`] has its timeouts. [`ReadSent`] returns the last messages, for people who watch.
//!
//! The node that joined the bank later dials. If both joined together, the node with the smaller name does. The other
//! node dials only while it is connected to no peer, if it is a voter without a majority, or if it is a shop that a
//! voter does not reach (`peers.rs`).
//!
//! Both sides begin with a HELLO, which says who they are. Each peer has a link: an actor, PeerLink, that outlives the
//! connections. It accepts or refuses each new connection ([`crate::paxos::handshake::Link::judge`]). So a wrong
//! address, another bank or an older process does not disturb a working link, and a restarted peer replaces the
//! connection of its older process at once.
//!
//! Two things are *shown* here. A peer's store is shown to operators, in the status (`StoreShown`). A peer shows its
//! certificate in the TLS handshake.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use actix::{Actor, AsyncContext as _, Context, Handler, Message as ActixMessage, Recipient};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, oneshot, watch};
use tracing::debug;

use super::board::{PeerTrouble, Relayed, SiteClosed, SiteEvent, StoreShown};
use super::liaison::{IncomingShop, ToShopNetwork};
use super::message::Outgoing;
use super::shared::accept::{AcceptedStream, ForwardedClient, LogLimiter};
use super::shared::task::Task;
use crate::actors::shared::links::LinkPort;
use crate::ledger::voters::NODES_MAX;
use crate::types::entropy::Entropy;
use crate::types::{Epoch, Incarnation, NodeId};
use crate::wire::FrameLimits;
use crate::wire::access::Access;

mod answering;
mod calls;
mod connection;
mod dialler;
mod farewell;
mod floats;
pub(crate) mod frames;
mod genesis;
mod lifecycle;
mod newcomers;
mod openings;
mod peers;
mod queue;
mod reports;
mod restored;
mod sent;
pub(crate) mod settings;

pub(crate) use calls::{CallShop, PlacedCall, ServeCalls};
pub(crate) use farewell::SayFarewell;
pub(crate) use floats::AnnounceFloats;
pub(crate) use frames::StopReport;
use frames::{CallTicket, Frame, Notice, VoterSettings};
pub(crate) use genesis::fetch_genesis;
use lifecycle::{Closed, ConnectionReport, OpenLink, Opened};
pub(crate) use newcomers::ReadNewcomer;
pub(crate) use peers::{Acquainted, AttachTo, OwnBank};
use queue::{HELD_FOR, Queued, SendQueue};
pub(crate) use reports::SendReport;
pub(crate) use restored::{AdmittedStore, AfterRestore, ResumeReturn, WhenReturned};
pub use sent::ReadSent;
use settings::{ToldSettings, VoterAddresses};

/// Timeouts and delays of the network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NetworkTiming {
    /// The timeout for a connection, and for the peer's HELLO on it.
    pub connect: Duration,
    /// The timeout after which a silent connection is closed.
    pub silence: Duration,
    /// The timeout for the peer to accept the next part of a frame.
    pub frame: Duration,
    /// The delay before the next attempt, if the last connection or attempt took longer than `silence`. Each one that
    /// ends sooner doubles the delay. The node waits for a random time between half of the delay and all of it.
    pub retry_min: Duration,
    /// The upper limit of this delay.
    pub retry_max: Duration,
}

impl NetworkTiming {
    pub(crate) const DEFAULT: Self = Self {
        connect: Duration::from_secs(3),
        silence: Duration::from_secs(5),
        frame: Duration::from_secs(30),
        retry_min: Duration::from_millis(50),
        retry_max: Duration::from_millis(500),
    };
}

impl Default for NetworkTiming {
    fn default() -> Self {
        Self::DEFAULT
    }
}

/// The longest frame between peers, in bytes. A PROMISE with a whole log and an accepted block fits.
pub const PEER_FRAME_BYTES_MAX: usize = 32 << 20;

/// The longest first frame, in bytes. Its sender is still unknown.
const HELLO_BYTES_MAX: usize = 4 << 10;

/// The number of messages that may wait in the queue of a connection.
const QUEUE_MAX: usize = 64;

impl NetworkTiming {
    /// Returns the timeout for the TLS handshake. The modem of a satellite link may accept a connection at once, so
    /// that the time for connecting is spent here, too.
    fn handshake(&self) -> Duration {
        2 * self.connect
    }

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
    /// The addresses of peers in the node's own settings.
    configured: BTreeMap<NodeId, String>,
    bank: Option<OwnBank>,
    /// The addresses of nodes that want to join the bank.
    newcomers: BTreeMap<(NodeId, Incarnation), String>,
    /// The links of this node.
    ports: BTreeMap<NodeId, LinkPort>,
    shop_ports: BTreeMap<NodeId, Recipient<IncomingShop>>,
    timing: NetworkTiming,
    entropy: Entropy,
    connections: BTreeMap<NodeId, LinkConnection>,

    /// The number of connections opened so far, from which each one gets its number.
    opened: u64,
    /// The last problem that was logged for each peer or address, so that a repetition is not logged.
    troubles: BTreeMap<String, String>,
    /// The Board, which shows operators why a peer is not connected.
    board: Recipient<PeerTrouble>,
    /// The Board, which shows operators the store of each peer that connects.
    stores: Option<Recipient<StoreShown>>,
    farewells: Option<Recipient<SiteClosed>>,
    floats: Option<floats::FloatExchange>,
    /// The sender of [`WhenReturned`].
    returned: Option<oneshot::Sender<AdmittedStore>>,
    /// The voters that have told this voter of a restore, and have not connected since (B11).
    restored_voters: BTreeSet<NodeId>,
    /// The task that tells the voters why this shop has stopped.
    stop_report: Option<Task>,
    /// Limits the log lines about incoming connections. The field `unsaid` of a line counts those left out before it.
    lines: LogLimiter,
    /// The tasks that dial and accept peers. They end when this actor is dropped.
    tasks: Vec<Task>,
    /// Credentials to check peers. Without them, the name in a peer's HELLO is trusted.
    access: Option<Access>,
    sent: sent::SentLog,
    /// True while a timer runs that sends the held frames of all connections.
    will_flush: bool,
    /// The clients that wait for a shop to dial.
    calls: BTreeMap<CallTicket, oneshot::Sender<TcpStream>>,
    /// A permit for each further connection that this shop may dial for a client now.
    call_backs: Arc<Semaphore>,
    client_listener: Option<Recipient<AcceptedStream>>,
    /// The settings that this voter passes on.
    settings: Arc<VoterSettings>,
    /// The shops that have sales to replay, which this voter passes on with its settings.
    replaying: BTreeSet<NodeId>,
    told: ToldSettings,
    told_addresses: VoterAddresses,
    /// Keeps the settings of the voters on this node's disk.
    keeper: Option<std::sync::mpsc::Sender<ToldSettings>>,
    /// The encoded genesis, while it is being sent.
    genesis_bytes: Weak<Vec<u8>>,
}

/// The connection that a link uses. Dropping the queue closes it.
struct LinkConnection {
    /// Identifies the connection, so that the late `Closed` of a replaced one does not remove its successor.
    number: u64,
    /// The store and the process of the peer.
    store: Incarnation,
    epoch: Epoch,
    /// The peer has the last report of this shop.
    has_report: bool,
    /// The connection is encrypted.
    secured: bool,
    queue: SendQueue,
    /// The address of the peer, if this node has dialled.
    dialled: Option<String>,
    /// The peer only dials out.
    dials_out: bool,
    has_settings: bool,
    /// Tells forwarded connections of the end of this one.
    link_alive: watch::Sender<()>,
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
            configured: addresses,
            bank: None,
            newcomers: BTreeMap::new(),

            ports: BTreeMap::new(),
            shop_ports: BTreeMap::new(),
            timing,
            entropy,
            connections: BTreeMap::new(),
            opened: 0,

            troubles: BTreeMap::new(),
            board,
            stores: None,
            farewells: None,
            floats: None,
            returned: None,
            restored_voters: BTreeSet::new(),
            stop_report: None,
            lines: LogLimiter::default(),
            tasks: Vec::new(),
            access: None,
            sent: sent::SentLog::default(),
            will_flush: false,

            calls: BTreeMap::new(),
            call_backs: Arc::new(Semaphore::new(calls::CALL_BACKS_MAX)),
            client_listener: None,

            settings: Arc::default(),
            replaying: BTreeSet::new(),
            told: ToldSettings::default(),
            told_addresses: VoterAddresses::new(),
            keeper: None,
            genesis_bytes: Weak::new(),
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

    /// Closes the listeners if the node only dials out.
    pub(crate) fn dialling_out(mut self, dials_out: bool) -> Self {
        self.listeners.retain(|_| !dials_out);
        self
    }

    /// Sets the addresses that voters have told before, and the receiver of what they tell from now on.
    pub(crate) fn keeping(
        self,
        told_addresses: VoterAddresses,
        aliases: VoterAddresses,
        keeper: Option<std::sync::mpsc::Sender<ToldSettings>>,
    ) -> Self {
        Self { told_addresses, told: ToldSettings { aliases, ..ToldSettings::default() }, keeper, ..self }
    }

    /// Adds listeners for peers.
    #[must_use]
    pub fn and_at(mut self, listeners: Vec<TcpListener>) -> Self {
        self.listeners.extend(listeners);
        self
    }
}

impl TcpNetwork {
    /// Publishes the number of encrypted connections to `access`.
    fn publish_count(&self) {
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

impl Handler<Outgoing> for TcpNetwork {
    type Result = ();

    fn handle(&mut self, Outgoing { to, message, .. }: Outgoing, ctx: &mut Context<Self>) {
        let has_many_shops = self.connections.len() > NODES_MAX && !self.is_voter(to);
        let Some(LinkConnection { queue, dials_out, .. }) = self.connections.get_mut(&to) else { return };
        let name = message.name();
        if !queue.push_message(message, has_many_shops && *dials_out, |message| self.sent.record(to, message)) {
            debug!(peer = %to, message = name, "dropped: the send queue of the peer is full");
        }
        if queue.has_held_frames() && !std::mem::replace(&mut self.will_flush, true) {
            ctx.run_later(HELD_FOR, |network, _| {
                network.will_flush = false;
                for connection in network.connections.values_mut() {
                    connection.queue.flush();
                }
            });
        }
    }
}

impl Handler<ToShopNetwork> for TcpNetwork {
    type Result = ();

    fn handle(&mut self, message: ToShopNetwork, ctx: &mut Context<Self>) {
        match message {
            ToShopNetwork::Outgoing { to, message, .. } => {
                if let Some(connection) = self.connections.get_mut(&to) {
                    connection.queue.push(Frame::Shop(message));
                }
            }
            ToShopNetwork::AwaitsBlock(shop) => {
                if let Some(connection) = self.connections.get_mut(&shop) {
                    connection.queue.involve();
                }
            }
            ToShopNetwork::LinkAdded(link) => self.add_link(*link, ctx),
            ToShopNetwork::Relayed(sites) => {
                if let Some(bank) = &self.bank {
                    bank.board.do_send(Relayed(sites));
                }
            }
        }
    }
}

/// A notice that this peer has sent.
#[derive(ActixMessage)]
#[rtype(result = "()")]
struct Noticed(NodeId, Notice);

impl Handler<Noticed> for TcpNetwork {
    type Result = ();

    fn handle(&mut self, Noticed(peer, notice): Noticed, ctx: &mut Context<Self>) {
        match notice {
            Notice::Call { ticket, client, token } => {
                let client = ForwardedClient { address: client, token: token.and_then(|token| token.parse().ok()) };
                self.call_back(peer, ticket, client, ctx);
            }
            Notice::Settings(settings) => self.on_settings(peer, settings),
            Notice::Floats(floats) => self.on_floats(peer, floats),
            Notice::Report(report) => self.tell_board(SiteEvent::Reported(peer, report)),
        }
    }
}

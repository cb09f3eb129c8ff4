//! A node with sockets: one port for peers, and another one for clients.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Addr, Recipient};
use tokio::net::TcpListener;
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;
use tracing::{info, warn};

use super::floats::follow_floats;
use super::index_place::IndexPlace;
use super::monitor::Monitor;
use super::reporter::Reporter;
use super::{Node, NodeConfig, NotRunning, Seams};
use crate::actors::board::{
    Absences, BankSummary, HadLink, LossWarning, ReadStatus, Remark, Room, Serve, TimeKeeper, WhenGrown, WhenHalted,
    WhenReplaysKnown,
};
use crate::actors::index::{Feed, IndexActor, IndexHealth, IndexPort};
use crate::actors::ledger::{KeepBankFacts, OpenShop, ReadUndrained, ShareTime, UseSuspension};
use crate::actors::network::settings::{ToldSettings, VoterAddresses};
use crate::actors::network::{
    AdmittedStore, AfterRestore, AttachTo, NetworkTiming, OwnBank, SayFarewell, ServeCalls, WhenReturned,
};
use crate::actors::shared::counts::{CountWith, Counts};
use crate::actors::shared::round_cause::ReportSettling;
use crate::actors::shared::steady::SteadyClock;
use crate::actors::shared::suspension::Suspension;
use crate::actors::shared::task::Task;
use crate::actors::{Board, TcpNetwork};
use crate::ledger::effect::HaltReason;
use crate::ledger::{AdvanceAlso, Float, Genesis, LEVEL_BASELINE, Overdraft, Voters};
use crate::service::listener::{Drain, ListenerActor};
use crate::service::{ChainSearches, OwnClient, Service};
use crate::store::redb::beside;
use crate::store::{Store, StoreError, StoreThread};
use crate::types::entropy::Entropy;
use crate::types::mask::mask_cards;
use crate::types::{Height, NodeId};
use crate::wire::access::settings::FloatSources;
use crate::wire::access::{Access, BankFacts};
use crate::wire::client::{CallBody, ReplyBody, State, Status};
use crate::wire::clock::machine_clock_ms;
use crate::wire::connect::dial_out_address;

/// Time for clients to receive their answers when the node stops.
const FAREWELL: Duration = Duration::from_secs(5);

/// Like [`FAREWELL`], if the node starts again at once. Clients that wait for a settlement repeat their requests
/// afterwards.
const BRIEF_FAREWELL: Duration = Duration::from_millis(100);

/// Time for which a site without a vote gives its money away before it stops (V8).
const DRAINED_WITHIN_MS: u64 = 10_000;

/// Configuration of a node with sockets.
pub struct ServerConfig {
    /// Configuration of the node. If its client address is `None`, it becomes the address of `client_listener`.
    pub node: NodeConfig,
    /// The open store.
    pub store: Box<dyn Store>,
    /// The socket for peers. With [`NodeConfig::dials_out`], it is closed at once.
    pub peer_listener: TcpListener,
    /// The socket for clients.
    pub client_listener: TcpListener,
    /// Further sockets for peers, if the node's name has several addresses.
    pub more_peer_listeners: Vec<TcpListener>,
    /// Further sockets for clients.
    pub more_client_listeners: Vec<TcpListener>,
    /// The address of each peer.
    pub peers: BTreeMap<NodeId, String>,
    /// Times of the network.
    pub network: NetworkTiming,
    /// Identities and rights of peers and clients. Without it, everyone who can connect is trusted.
    pub access: Option<Access>,
    /// The free space on the disk of the store.
    pub(crate) room: Room,
    /// The floats out of which the node advances money, one for each unit (A5).
    pub floats: Vec<Float>,
    /// The orders that get advances besides the sales of ordinary accounts.
    pub advance_also: AdvanceAlso,
    /// The accounts to which the floats lend although they lack the funds (A15).
    pub overdrafts: Vec<Overdraft>,
    /// The names of the accounts whose money stays at a site without a vote when it is drained, such as `cash` (V8).
    pub kept_names: BTreeSet<String>,
    /// The addresses that the voters have told an earlier process (D4).
    pub(crate) voter_addresses: VoterAddresses,
    pub(crate) voter_aliases: VoterAddresses,
    /// The receiver of the settings that they tell this one.
    pub(crate) keeper: Option<std::sync::mpsc::Sender<ToldSettings>>,
    pub(crate) own_client: Option<Arc<OwnClient>>,
    /// The process has no other node, so a shop sets its time (D7).
    pub(crate) sets_process_time: bool,
    /// A shop's section in the access file implies [`NodeConfig::no_new_bank`] (V7).
    pub(crate) is_guarded_by_shops: bool,
}

impl ServerConfig {
    /// Creates the configuration of a node that knows no peer's address, and trusts everyone who can connect.
    pub fn new(
        node: NodeConfig,
        store: Box<dyn Store>,
        peer_listener: TcpListener,
        client_listener: TcpListener,
    ) -> Self {
        Self {
            node,
            store,
            peer_listener,
            client_listener,
            more_peer_listeners: Vec::new(),
            more_client_listeners: Vec::new(),
            peers: BTreeMap::new(),
            network: NetworkTiming::default(),
            access: None,
            room: Room::default(),
            floats: Vec::new(),
            advance_also: AdvanceAlso::default(),
            overdrafts: Vec::new(),
            kept_names: BTreeSet::new(),
            voter_addresses: VoterAddresses::default(),
            voter_aliases: VoterAddresses::default(),
            keeper: None,
            own_client: None,
            sets_process_time: false,
            is_guarded_by_shops: false,
        }
    }

    /// Takes the node's limits from its certificate and its access file, and whether it may create a ledger.
    fn apply_limits_of_access(&mut self) {
        let Some(credentials) = self.access.as_ref().map(Access::now) else { return };
        self.node.has_tls = true;
        self.node.is_limited = credentials.identity().is_limited();
        self.node.dials_out |= self.node.is_limited;
        self.node.site_limits.extend(credentials.site_limits());
        self.node.no_new_bank |= self.is_guarded_by_shops && credentials.has_added_site(self.node.genesis.nodes());
    }
}

/// A running node with its sockets. It runs on the current `LocalSet`.
pub struct Server {
    node: Node,
    board: Addr<Board>,
    network: Addr<TcpNetwork>,
    listener: Addr<ListenerActor>,
    index_health: Option<IndexHealth>,
    peer_address: SocketAddr,
    client_address: SocketAddr,
    service: Service,
    _keeping_id_ranges: Task,
    _collecting: Task,
    _raising_level: Option<Task>,
    _following_floats: Task,
    _following_limits: Option<Task>,
    /// Reports to the voters, if the node is a shop.
    reporting: Option<Task>,
    _index_place: IndexPlace,
}

impl Server {
    /// Recovers the node from its store, and accepts peers and clients.
    ///
    /// # Errors
    /// Errors of the store, and [`StoreError::Open`] if a socket has no address.
    pub async fn start(mut config: ServerConfig, mut entropy: Entropy) -> Result<Self, StoreError> {
        config.apply_limits_of_access();
        let addresses = LocalAddresses::of(&config)?;
        let peers_at = addresses.advertise(&mut config.node);
        let board = new_board(&config, &addresses);
        let ServerConfig { mut node, store, peer_listener, client_listener, peers, network, .. } = config;
        let id = node.id;
        let genesis = Arc::new(node.genesis.clone());
        info!(node = %id, store = store.describe(), "using this store");
        let index_place = IndexPlace::choose(store.as_ref(), &node);
        let index = index_place.path.clone().map(|path| IndexActor::new(path, genesis.clone()));
        let index_health = index.as_ref().ok().map(IndexActor::health);
        let filter = index.as_ref().map_or_default(IndexActor::filter);
        let index = index.map(IndexActor::start);
        let board = board
            .with_settings(Some(peers_at.clone()), peers.is_empty() && !node.no_new_bank)
            .with_missing_index(index_place.warning.clone());
        let absences =
            store.index_place().map(|index| Absences::in_file(index.with_extension("sites"), genesis.cluster()));
        let backlogs = absences.as_ref().map_or_default(Absences::backlogs);
        node.limited_before = absences.as_ref().map_or_default(Absences::limited_sites);
        let time_file = store.index_place().ok().map(|index| index.with_extension("time"));
        let time_keeper = TimeKeeper::new(time_file, config.sets_process_time);
        let saved_time = time_keeper.saved.clone();
        let ids_file = index_place.path.as_ref().ok().map(|index| beside(index, ".ids"));
        let searches = Arc::<ChainSearches>::default();
        let suspension = Suspension::default();
        let board = board.with_id_ranges(searches.ranges.clone()).with_suspension(suspension.clone());
        let board = board.with_absences(absences.unwrap_or_default()).with_time_keeper(time_keeper);
        let board =
            board.indexed_by(index.as_ref().ok().map(|index| index.clone().recipient()), index_health.clone()).start();
        let network = TcpNetwork::new(id, peer_listener, peers, network, entropy.split(), board.clone().recipient());
        let network = network.and_at(config.more_peer_listeners).showing(board.clone().recipient());
        let network = network.dialling_out(addresses.dials_out);
        let network = network.keeping(config.voter_addresses, config.voter_aliases, config.keeper);
        let floats = FloatSources { configured: config.floats, access: config.access.clone() };
        if !config.advance_also.is_empty() && floats.in_force(id).is_empty() {
            warn!("--advance-also lends nothing until this node has a float. Set one with --advance.");
        }
        let network = network.with_floats(&floats.in_force(id), board.clone().recipient());
        let network = network.with_farewells(board.clone().recipient()).with_access(config.access.clone()).start();
        let seams = Seams {
            store: Box::new(StoreThread::spawn(store)?),
            network: network.clone().recipient(),
            shop_network: Some(network.clone().recipient()),
            entropy,
            events: board.clone().recipient(),
        };
        let mut node = Node::start(node, seams).await?;
        node.advance_also(config.advance_also);
        node.use_overdrafts(config.overdrafts.clone());
        node.ledger.do_send(UseSuspension(suspension.clone()));
        let facts = config.access.as_ref().map(Access::facts).cloned().unwrap_or_default();
        prepare_for_clients(&mut node, &facts, config.kept_names).await;
        node.ledger.do_send(ReportSettling(network.clone().recipient()));
        node.ledger.do_send(ShareTime { saved: saved_time, board: board.clone().recipient() });
        let following_limits = config.access.clone().map(|access| follow_site_limits(node.clone(), access));
        board.do_send(node.summary().clone());
        node.share_backlogs(&board, backlogs);
        network.do_send(attachment(&node, genesis.clone(), peers_at, &board, suspension.clone()));

        let mut ports = node.client_ports(board.clone().recipient());
        if let Some(ports) = Arc::get_mut(&mut ports) {
            ports.newcomers = Some(network.clone().recipient());
            ports.network = Some(network.clone().recipient());
            ports.ordinary = facts;
            ports.own_client = config.own_client;
            ports.suspension = suspension;
            ports.calls = Some(network.clone().recipient());
            ports.site_news = Some(board.clone().recipient());
            ports.settled_logs = Some(board.clone().recipient());
            ports.peer_floats = Some(board.clone().recipient());
            ports.floats = floats;
            ports.overdrafts = config.overdrafts.iter().map(Overdraft::to_string).collect();
        }
        if let Ok(index) = &index {
            let BankSummary { added, replacements, .. } = node.summary().clone();
            index.do_send(Feed { blocks: ports.blocks.clone(), head: ports.head.clone(), added, replacements });
        }
        let service = Service { node: id, genesis, ports, searches };
        let listener = ListenerActor::new(client_listener, service.clone())
            .and_at(config.more_client_listeners)
            .with_clock(node.clock());
        let statements = index.clone().map(|actor| IndexPort { questions: actor.recipient(), filter });
        let listener = listener.with_statements(statements).with_access(config.access).start();
        let following_floats = follow_floats(node.clone(), service.clone(), network.clone().recipient());
        // Limited shops never raise the format level, so a voter does that for them (L12).
        let is_named_voter = node.summary().voters.contains(&id);
        let raising_level = is_named_voter.then(|| Task::spawn(service.clone().allow_level_when_ready(LEVEL_BASELINE)));
        board.do_send(Serve(listener.clone().recipient()));
        board.do_send(WhenGrown(listener.clone().recipient()));
        board.do_send(WhenReplaysKnown(network.clone().recipient()));
        network.do_send(ServeCalls(listener.clone().recipient()));
        addresses.log(id);
        let peer_address = addresses.peer;
        let client_address = addresses.client;
        let mut server = Self {
            node,
            board,
            network,
            listener,
            index_health,
            peer_address,
            client_address,
            _keeping_id_ranges: Task::spawn(service.clone().keep_id_ranges(ids_file)),
            _collecting: Task::spawn(service.clone().collect_regularly()),
            service,
            _raising_level: raising_level,
            _following_floats: following_floats,
            _following_limits: following_limits,
            reporting: None,
            _index_place: index_place,
        };
        server.start_reporting(config.room.free);
        Ok(server)
    }

    fn start_reporting(&mut self, room: Option<watch::Receiver<Option<u64>>>) {
        let voters = &self.node.summary().voters;
        if !voters.is_empty() && !voters.contains(&self.node.id()) {
            let monitor = self.monitor_with(Arc::default());
            let reporter =
                Reporter { monitor, epoch: self.node.epoch(), room, network: self.network.clone().recipient() };
            self.reporting = Some(Task::spawn(reporter.run()));
        }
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

    /// Settles the logs of all reachable nodes. Returns false if that fails.
    pub(crate) async fn settle(&self, within: Duration) -> bool {
        self.service.answer(CallBody::Settle { within_ms: crate::client::millis(within) }).await.is_ok()
    }

    /// Returns a monitor for the node, which counts its actions from now on.
    pub fn monitor(&self) -> Monitor {
        let counts = Arc::<Counts>::default();
        self.listener.do_send(CountWith(counts.clone()));
        self.node.ledger.do_send(CountWith(counts.clone()));
        self.node.proposer.do_send(CountWith(counts.clone()));
        self.node.persistence.do_send(CountWith(counts.clone()));
        self.monitor_with(counts)
    }

    fn monitor_with(&self, counts: Arc<Counts>) -> Monitor {
        let monitor = Monitor::new(&self.node, self.service.clone(), &self.board);
        Monitor { counts, listener: Some(self.listener.clone()), index: self.index_health.clone(), ..monitor }
    }

    /// Waits until the node has stopped for good. Returns the reason.
    pub async fn halted(&self) -> Option<HaltReason> {
        let (reply_to, halted) = oneshot::channel();
        self.board.do_send(WhenHalted(reply_to));
        halted.await.ok()
    }

    /// Waits until the node has to be started again; see [`Node::let_in`]. Returns nodes that know this node with
    /// another store, for [`NodeConfig::met`].
    pub async fn let_in(&self) -> BTreeSet<NodeId> {
        match self.node.let_in().await {
            Ok(met) => met,
            Err(_) => std::future::pending().await,
        }
    }

    /// Waits until this shop has stopped after a restore, and the restored bank has admitted a new store for it (B8).
    pub(crate) async fn returned(&self) -> Option<AdmittedStore> {
        let (reply_to, admitted) = oneshot::channel();
        self.network.do_send(WhenReturned(reply_to));
        admitted.await.ok()
    }

    /// Tells the restored bank that this node is a shop of `lost_bank`, in case its store is not admitted yet (B8).
    pub(crate) fn resume_return(&self, lost_bank: crate::types::Hash) {
        self.network.do_send(crate::actors::network::ResumeReturn { lost_bank, store: self.node.incarnation() });
    }

    pub(crate) fn remarks(&self) -> Recipient<Remark> {
        self.board.clone().recipient()
    }

    pub(crate) fn loss_warnings(&self) -> Recipient<LossWarning> {
        self.board.clone().recipient()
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

    /// Drains a site without a vote, and settles its log, so that no money sleeps there while it is off (V8). Logs
    /// the money that stays. Does nothing at a voter. Takes ten seconds at most.
    pub async fn drain_site(&self) {
        let Ok(status) = self.status().await else { return };
        let has_ledger = matches!(status.state, State::Ready | State::Zombie);
        if !status.is_shop(status.node) || !has_ledger || status.heirs.contains_key(&status.node) {
            return;
        }
        let drained = match status.can_settle() {
            true => {
                self.service.answer(CallBody::Drain { within_ms: DRAINED_WITHIN_MS }).await.map_err(|why| why.message)
            }
            false if status.has_backlog() => Err("its entries wait for its limits".to_owned()),
            false => Err("no majority can be reached".to_owned()),
        };
        let Ok(left) = self.node.ledger.send(ReadUndrained).await else { return };
        match (drained, left) {
            (Ok(_), None) => info!("drained: the money of all customers is at the other sites"),
            (Err(why), None) => warn!("not drained, but no customer is known to have money here: {why}"),
            (drained, Some(left)) => {
                let why = drained.err().unwrap_or_else(|| {
                    "the funds are held, this site has reached its limit of entries, or no other site can take them"
                        .to_owned()
                });
                warn!("not drained, so these funds stay here until the next start: {}: {why}", mask_cards(&left));
            }
        }
    }

    /// Stops in order: accepts no more requests, sends the remaining answers, and closes the store.
    ///
    /// Takes a bounded time. Returns false if the store does not respond. Then dropping it would also block.
    pub async fn stop(self) -> bool {
        self.end(false).await
    }

    /// Like [`Server::stop`], but lets clients wait less, because the node starts again at once.
    pub async fn stop_to_start_again(self) -> bool {
        self.end(true).await
    }

    async fn end(self, starts_again: bool) -> bool {
        let (drained, all_answered) = oneshot::channel();
        self.listener.do_send(Drain(drained));
        let are_answered = timeout(if starts_again { BRIEF_FAREWELL } else { FAREWELL }, all_answered).await.is_ok();
        if !are_answered {
            info!("some clients have not read their responses; they will retry with the same ids");
        }
        let settled_at = if are_answered && !starts_again { self.settled_height_of_site().await } else { None };
        let closed = match timeout(FAREWELL, self.node.close_store()).await {
            // A node that has stopped for good has already closed its store.
            Ok(Ok(()) | Err(NotRunning(_))) => true,
            Err(_) => {
                warn!("timed out closing the store; none of its pending writes was acknowledged");
                false
            }
        };
        if let Some(height) = settled_at {
            let _ = self.network.send(SayFarewell(height)).await;
        }
        self.node.stop();
        closed
    }

    /// Returns the height of a site without a vote whose log is empty (V10).
    async fn settled_height_of_site(&self) -> Option<Height> {
        self.status().await.ok().filter(|status| status.is_shop(status.node) && status.state == State::Ready)?;
        match timeout(FAREWELL, self.service.answer(CallBody::Status)).await {
            Ok(Ok(ReplyBody::Status(Status { log: Some(0), height, .. }))) => Some(height),
            _ => None,
        }
    }
}

/// The addresses at which a node listens.
struct LocalAddresses {
    peer: SocketAddr,
    client: SocketAddr,
    more_peers: Vec<SocketAddr>,
    more_clients: Vec<SocketAddr>,
    dials_out: bool,
}

impl LocalAddresses {
    fn of(config: &ServerConfig) -> Result<Self, StoreError> {
        let no_address =
            |error: std::io::Error| StoreError::Open { path: "a listening socket".to_owned(), what: error.to_string() };
        Ok(Self {
            peer: config.peer_listener.local_addr().map_err(no_address)?,
            client: config.client_listener.local_addr().map_err(no_address)?,
            dials_out: config.node.dials_out,
            more_peers: config.more_peer_listeners.iter().flat_map(TcpListener::local_addr).collect(),
            more_clients: config.more_client_listeners.iter().flat_map(TcpListener::local_addr).collect(),
        })
    }

    /// Returns true if other machines can connect to one of the addresses.
    fn is_reachable(&self) -> bool {
        let mut all = [&self.peer, &self.client].into_iter().chain(&self.more_peers).chain(&self.more_clients);
        all.any(|address| !address.ip().is_loopback())
    }

    /// Sets the address that the node tells clients, and returns the one that peers should dial. If the node listens on
    /// all interfaces, its host is that of clients.
    fn advertise(&self, node: &mut NodeConfig) -> String {
        if self.dials_out {
            return node.client_address.insert(dial_out_address(node.id)).clone();
        }
        match node.client_address.get_or_insert_with(|| self.client.to_string()).rsplit_once(':') {
            Some((host, _)) if self.peer.ip().is_unspecified() => format!("{host}:{}", self.peer.port()),
            _ => self.peer.to_string(),
        }
    }

    fn log(&self, node: NodeId) {
        match self.dials_out {
            true => info!(%node, clients = %self.client, "listening"),
            false => info!(%node, peers = %self.peer, clients = %self.client, "listening"),
        }
        if !(self.more_peers.is_empty() && self.more_clients.is_empty()) {
            info!(%node, peers = ?self.more_peers, clients = ?self.more_clients, "listening on additional addresses");
        }
    }
}

/// Returns the Board of a node, with the settings that its status shows.
fn new_board(config: &ServerConfig, addresses: &LocalAddresses) -> Board {
    let ServerConfig { node, store, .. } = config;
    Board::new(node.id, node.genesis.nodes(), store.describe(), node.client_address.clone())
        .with_access(config.access.clone(), addresses.is_reachable())
        .with_room(Room { memory: store.memory_warning(), ..config.room.clone() })
        .with_no_new_bank(node.no_new_bank, config.is_guarded_by_shops.then(|| node.genesis.nodes().clone()))
}

/// Gives the Ledger its clocks, and the facts with which calls are checked. It must have them before any client
/// connects.
async fn prepare_for_clients(node: &mut Node, facts: &BankFacts, kept_names: BTreeSet<String>) {
    // The steady clock must be first, because it detects jumps of the wall clock.
    node.use_steady_clock(SteadyClock::of_this_machine());
    node.use_clock(machine_clock_ms);
    let voters = &node.summary().voters;
    if !voters.is_empty() && !voters.contains(&node.id()) {
        node.ledger.do_send(OpenShop(kept_names));
    }
    let _ = node.ledger.send(KeepBankFacts(facts.clone())).await;
}

/// Gives a node the limits in its access file, now and after each change.
fn follow_site_limits(node: Node, mut access: Access) -> Task {
    node.use_site_limits(access.now().site_limits());
    Task::spawn(async move {
        while let Some(credentials) = access.next().await {
            node.use_site_limits(credentials.site_limits());
        }
    })
}

/// Returns the message that gives the network the links of a node.
fn attachment(
    node: &Node,
    genesis: Arc<Genesis>,
    peers_at: String,
    board: &Addr<Board>,
    suspension: Suspension,
) -> AttachTo {
    let BankSummary { nodes, voters, voteless, heirs, addresses, has_joined, changed, dials, .. } =
        node.summary().clone();
    let quorum = if voters.is_empty() { Voters::among(nodes.len(), voteless) } else { Voters::named(&voters) };
    let earlier = node.earlier.clone().unwrap_or_default();
    let restore =
        AfterRestore { earlier, root: node.root.clone().recipient(), board: board.clone().recipient(), suspension };
    let incarnation = node.incarnation();
    let root = node.acquainted();
    let site_events = board.clone().recipient();
    let board = board.clone().recipient();
    let bank = OwnBank {
        genesis,
        nodes,
        left: heirs.into_keys().collect(),
        voters,
        quorum,
        addresses,
        peers_at,
        has_joined,
        incarnation,
        changed,
        root,
        board,
        site_events,
        restore,
    };
    AttachTo { ports: node.links().clone(), shop_ports: node.shop_links().clone(), dials, bank }
}

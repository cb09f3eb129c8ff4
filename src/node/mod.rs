//! A running [`Node`], and its [configuration](NodeConfig).
//!
//! [`cluster`] runs several nodes in one process, and [`testing`] runs one actor of a node between recorders.

// This module assembles a node from its roles. The command, the examples and the tests all start nodes here.
//
// - `Node::start` recovers a node from its store, with a `NodeConfig` and the `Seams` to the world.
// - `Node::transfer`, `Node::open` and `Node::collect` ask the bank; `Node::bank` and `Node::blocks` read.
// - `server::Server` is a node with sockets, and `monitor::Monitor` has its figures.
// - `demo` is a bank whose nodes can be killed and cut off.
//
// `start.rs` creates the roles, `wiring.rs` connects them, and `root.rs` stops them together.
//
// A node with a new store is a *baby*: it neither votes nor approves until the bank has *admitted* that store. The
// reason is that a new store may replace a lost one, whose promises it lacks. An admitted node starts as a *zombie*,
// which fetches missed blocks before it serves clients. A *limited site* is a shop whose entries the voters settle
// only within its limits.

pub mod cluster;
#[cfg(feature = "cli")]
pub(crate) mod demo;
mod floats;
mod index_place;
mod links;
pub(crate) mod monitor;
#[cfg(feature = "cli")]
pub(crate) mod port;
mod reporter;
mod root;
#[doc(hidden)]
pub mod server;
#[doc(hidden)]
pub mod simulated;
pub(crate) mod start;
pub mod testing;
mod wiring;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Addr, Context, Handler, Recipient};
use tokio::sync::oneshot;
use tracing::info;

use crate::actors::board::{BankSummary, Board, ReadStatus};
use crate::actors::ledger::{
    BEAT_MARGIN, ProposeChange, ReadAllowances, ShareBacklogs, UseAdvanceAlso, UseClock, UseFloats, UseOverdrafts,
    UseSiteLimits, UseSteadyClock,
};
use crate::actors::liaison::{IncomingShop, ToShopNetwork};
use crate::actors::message::{
    AdminCommand, BankView, BlocksRead, BlocksReader, ChangeBank, CloseStore, Collect, Collected, Happened, NodeEvent,
    Outgoing, ReadBank, ReadBlocks, ReadClock, SettleNow, Stop, Submit, SubmitOrder,
};
use crate::actors::narration::{narrate, start_text};
use crate::actors::network::{Acquainted, NetworkTiming};
use crate::actors::persistence::POSTPONED_MAX;
pub use crate::actors::persistence::PersistenceTiming;
pub use crate::actors::proposer::ProposerTiming;
pub use crate::actors::reconcile::ReconcileTiming;
#[doc(hidden)]
pub use crate::actors::shared::links::LinkPort;
use crate::actors::shared::steady::SteadyClock;
use crate::actors::shared::store_health::StoreHealth;
use crate::actors::{LedgerActor, PersistenceActor, ProposerActor};
use crate::ledger::{
    AdvanceAlso, Answer, Answers, Backlogs, Change, Deadline, Described, Float, Fork, Genesis, HomeLimits, Opening,
    Order, Overdraft, Request, SiteAllowance, SiteLimits,
};
use crate::paxos::BlocksRequest;
use crate::paxos::liaison::BEAT;
use crate::service::{ClientPorts, SlowOrders};
use crate::store::{RecoverOptions, Recovered, StoreError, StoreHost};
use crate::types::entropy::Entropy;
use crate::types::{AccountId, Epoch, Height, Incarnation, NodeId, TransferId};
use crate::wire::reach::ReachSignal;
use root::{Root, WhenLetIn};

/// Configuration of a node.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// The node's name. It is in the genesis, unless the node was added to the bank later or will be.
    pub id: NodeId,
    /// The bank's nodes and opening balances.
    pub genesis: Genesis,
    /// Limits of the node.
    pub limits: HomeLimits,
    /// Times of the node.
    pub timing: Timing,
    /// For the first start of a bank: true to admit this node without the answers of a few silent nodes (R11). These
    /// are so few that they cannot have settled anything together with this node. `never_came` can name more nodes.
    pub force_admission: bool,
    /// The address at which the node serves clients, for its HELLOs.
    pub client_address: Option<String>,

    /// Nodes that may have been added to the bank. A new store asks them too, because they may know an earlier store
    /// of this node.
    pub other_nodes: BTreeSet<NodeId>,
    /// Nodes that have connected, and know this node with another store.
    pub met: BTreeSet<NodeId>,
    /// Time that a bank of one node with a new store waits for nodes that know an earlier store.
    pub listen_first: Duration,
    /// Nodes that have never taken part in the bank. A new store can be admitted without their answers (R11).
    pub never_came: BTreeSet<NodeId>,
    /// True if the bank exists already, so that this node must not found it. Only a block admits a new store then (V7).
    pub no_new_bank: bool,
    /// True for a site without a vote that accepts no peers. It has links only to the voters and to `other_nodes` (D2).
    pub dials_out: bool,
    /// True for a limited site, which also dials out. A `server::Server` takes this from its certificate (T1).
    pub is_limited: bool,
    /// The limits in the access file. The ledger needs them before it forwards any money (T6).
    pub site_limits: BTreeMap<NodeId, SiteLimits>,
    /// The limited sites that an earlier process knew, which the ledger needs just as early (T8).
    pub limited_before: BTreeSet<NodeId>,
    /// True if peers show certificates, without which no site can be limited (T1).
    pub has_tls: bool,
}

impl NodeConfig {
    /// Creates a configuration with default limits and times.
    pub fn new(id: NodeId, genesis: Genesis) -> Self {
        Self {
            id,
            genesis,
            limits: HomeLimits::default(),
            timing: Timing::default(),
            force_admission: false,
            client_address: None,
            other_nodes: BTreeSet::new(),
            met: BTreeSet::new(),
            listen_first: Duration::ZERO,
            never_came: BTreeSet::new(),
            no_new_bank: false,
            dials_out: false,
            is_limited: false,
            site_limits: BTreeMap::new(),
            limited_before: BTreeSet::new(),
            has_tls: false,
        }
    }

    /// Returns the other nodes of the genesis.
    #[doc(hidden)]
    pub fn peers(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.genesis.nodes().iter().copied().filter(|node| *node != self.id)
    }

    /// Returns nodes outside the chain to which this node must have links: those in `met`, and those in `other_nodes` until
    /// this node's store is admitted. A node that dials out keeps them, because no new voter can connect to it.
    fn linked(&self, admitted: bool) -> BTreeSet<NodeId> {
        let mut linked = self.met.clone();
        if !admitted || self.dials_out {
            linked.extend(&self.other_nodes);
        }
        linked.remove(&self.id);
        linked
    }
}

/// Times of a node. They do not affect the correctness of the protocol, but only the delay after a loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// Times of the proposer.
    pub proposer: ProposerTiming,
    /// Times of the reconciliation, and the size of its frames.
    pub reconcile: ReconcileTiming,
    /// Times of the store.
    pub persistence: PersistenceTiming,
    /// Time after which this node starts a round to find out the outcome of a vote.
    pub watch: Duration,
    /// Pause between two HELLOs on a connection.
    pub heartbeat: Duration,
    /// Time after which an approved entry is settled at the latest. With `None`, entries are only settled if money is
    /// short or the log is long.
    pub settle_age: Option<Duration>,
}

impl Timing {
    pub(crate) const DEFAULT: Self = {
        let ms = Duration::from_millis;
        Self {
            // A proposer that waits too little takes the ballot from another one that is settling a full block. If the
            // connection is down, the wait ends at once.
            proposer: ProposerTiming {
                repeat: ms(250),
                grace: Some(ms(200)),
                // With a much shorter wait, busy homes keep outbidding each other, which halves their throughput.
                wait_min: ms(1_000),
                wait_max: ms(5_000),
            },
            reconcile: ReconcileTiming { retry: ms(500), give_up: ms(5_000), frame_bytes_max: 4 << 20 },
            persistence: PersistenceTiming { retry_min: ms(20), retry_max: ms(1_000), put_off_max: ms(10) },
            watch: ms(1_000),
            heartbeat: ms(500),
            settle_age: Some(ms(2_000)),
        }
    };
}

const _: () = {
    let Timing { watch, heartbeat, settle_age: Some(settle_age), .. } = Timing::DEFAULT else { panic!() };

    // The nodes that have voted for an unwritten block would suspect a crashed proposer, and start a needless round.
    assert!(POSTPONED_MAX.as_millis() < watch.as_millis());
    // A single late HELLO must not close a connection.
    assert!(2 * heartbeat.as_millis() < NetworkTiming::DEFAULT.silence.as_millis());
    // The entries of shops can wait for the beat (D9).
    assert!(BEAT.as_millis() + BEAT_MARGIN.as_millis() <= settle_age.as_millis());
};

impl Default for Timing {
    fn default() -> Self {
        Self::DEFAULT
    }
}

/// The connections of a node to the world. It has no others, so that a simulation can replace them.
#[doc(hidden)]
pub struct Seams {
    /// The store.
    pub store: Box<dyn StoreHost>,
    /// The receiver of messages to peers.
    pub network: Recipient<Outgoing>,
    /// The receiver of messages between shops and voters, if the network supports shops.
    pub shop_network: Option<Recipient<ToShopNetwork>>,
    /// The source of random numbers.
    pub entropy: Entropy,
    /// The receiver of events.
    pub events: Recipient<NodeEvent>,
}

/// Makes any panic end the process, except for panics that a store returns as errors.
///
/// Otherwise an actor with a panic would disappear while the rest of its node continues. A supervisor can restart a
/// node that has ended.
#[doc(hidden)]
pub fn abort_on_panic() {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if !crate::store::redb::panics_are_contained() {
            report(panic);
            std::process::abort();
        }
    }));
}

/// A running node. Dropping this value does not stop it: its actors live as long as their `LocalSet`.
#[derive(Clone)]
pub struct Node {
    id: NodeId,
    incarnation: Incarnation,
    /// The stores with which peers had connected before this start.
    peer_stores: BTreeMap<NodeId, Incarnation>,
    is_limited: bool,
    epoch: Epoch,
    /// The earlier cluster ids of the bank. `None` until the node has the block that restored it.
    earlier: Option<Arc<[Fork]>>,
    ledger: Addr<LedgerActor>,
    persistence: Addr<PersistenceActor>,
    links: BTreeMap<NodeId, LinkPort>,
    shop_links: BTreeMap<NodeId, Recipient<IncomingShop>>,
    summary: BankSummary,
    proposer: Addr<ProposerActor>,
    root: Addr<Root>,
    steady: SteadyClock,
    store_health: StoreHealth,
    reach: Arc<ReachSignal>,
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node").field("id", &self.id).field("epoch", &self.epoch).finish_non_exhaustive()
    }
}

/// The node has stopped, or its actors were dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("node {0} is not running")]
pub struct NotRunning(pub NodeId);

impl Node {
    /// Recovers a node from its store, and starts its roles on the current `LocalSet`.
    ///
    /// # Errors
    /// Errors of the store, for example if it is damaged, in use, or belongs to another bank.
    #[doc(hidden)]
    pub async fn start(config: NodeConfig, mut seams: Seams) -> Result<Self, StoreError> {
        let options = RecoverOptions {
            me: config.id,
            genesis: config.genesis.clone(),
            // The token becomes part of this process's epoch. The incarnation is used only if the store is new.
            token: seams.entropy.number(),
            incarnation: Incarnation(seams.entropy.number()),
            ids_remembered_max: config.limits.ids_remembered_max,
        };
        let recovered = seams.store.recover(options).await?;
        let Recovered { fresh, admitted, ref home, .. } = recovered;
        let height = home.bank.height();
        let log = home.log.len();
        let kind = if admitted { "zombie" } else { "baby" };
        info!(node = %config.id, kind, fresh, height = height.0, log, epoch = recovered.epoch.number, "starting");
        if fresh {
            info!(node = %config.id, "the store was empty and has been initialized");
        }
        narrate(|| format!("  {}", start_text(config.id, admitted)));
        let what = Happened::Started { admitted, height, tip: home.bank.tip() };
        seams.events.do_send(NodeEvent { node: config.id, what });
        wiring::wire(config, recovered, seams)
    }

    /// Returns the node's name.
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// Returns the incarnation of the node's store: the random number that identifies it.
    #[doc(hidden)]
    pub fn incarnation(&self) -> Incarnation {
        self.incarnation
    }

    /// Returns the epoch of this process, which tells it from earlier processes with the same store.
    #[doc(hidden)]
    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// Returns the receiver of transfers.
    #[doc(hidden)]
    pub fn submit(&self) -> Recipient<Submit> {
        self.ledger.clone().recipient()
    }

    /// Sends a transfer out of an account of this home, and waits for the answer.
    ///
    /// # Errors
    /// [`NotRunning`] if the node stops before it answers. The outcome is unknown then.
    #[doc(hidden)]
    pub fn transfer(&self, request: Request) -> impl Future<Output = Result<Answer, NotRunning>> + use<> {
        self.transfer_until(request, Deadline::NEVER)
    }

    /// Like [`Node::transfer`], with a deadline on [`Node::steady_clock`]. If the home has not approved the transfer by
    /// then, it refuses it.
    ///
    /// # Errors
    /// Like [`Node::transfer`].
    #[doc(hidden)]
    pub fn transfer_until(
        &self,
        request: Request,
        until: Deadline,
    ) -> impl Future<Output = Result<Answer, NotRunning>> + use<> {
        self.ask(Order::Transfers(vec![request], until))
    }

    /// Sends a transfer with details, and with what the index knows of earlier payments with them.
    ///
    /// # Errors
    /// Like [`Node::transfer`].
    #[doc(hidden)]
    pub fn pay(&self, described: Described) -> impl Future<Output = Result<Answer, NotRunning>> + use<> {
        self.ask(Order::Legs { legs: vec![described.into()], together: false })
    }

    /// Cancels an id, unless it is approved, and waits for the answer.
    ///
    /// # Errors
    /// Like [`Node::transfer`].
    #[doc(hidden)]
    pub fn cancel(
        &self,
        id: TransferId,
        account: AccountId,
    ) -> impl Future<Output = Result<Answer, NotRunning>> + use<> {
        self.ask(Order::Cancel { id, account })
    }

    /// Sends the opening of an account of this home, and waits for the answer.
    ///
    /// # Errors
    /// Like [`Node::transfer`].
    #[doc(hidden)]
    pub fn open(&self, opening: Opening) -> impl Future<Output = Result<Answer, NotRunning>> + use<> {
        self.ask(Order::open(opening))
    }

    /// Sends an order with one request to the ledger, and waits for the answer.
    ///
    /// # Errors
    /// Like [`Node::transfer`].
    #[doc(hidden)]
    pub fn ask(&self, order: Order) -> impl Future<Output = Result<Answer, NotRunning>> + use<> {
        let id = self.id;
        let ledger = self.ledger.clone();
        async move {
            let (reply_to, answer) = oneshot::channel();
            let reply_to = AnswerReceiver(Some(reply_to)).start().recipient();
            ledger.send(SubmitOrder { tag: 0, order, reply_to }).await.map_err(|_| NotRunning(id))?;
            answer.await.map_err(|_| NotRunning(id))
        }
    }

    /// Returns the receiver to which the network reports a node without a link that knows another store of this node,
    /// or a later change of the bank's nodes. This node then asks for a restart, which creates the link.
    pub(crate) fn acquainted(&self) -> Recipient<Acquainted> {
        self.root.clone().recipient()
    }

    /// Returns the nodes and the money of the bank at this node's start.
    pub(crate) fn summary(&self) -> &BankSummary {
        &self.summary
    }

    /// Returns the links to peers, for the network.
    #[doc(hidden)]
    pub fn links(&self) -> &BTreeMap<NodeId, LinkPort> {
        &self.links
    }

    /// Like [`Node::links`], for the messages between shops and voters.
    #[doc(hidden)]
    pub fn shop_links(&self) -> &BTreeMap<NodeId, Recipient<IncomingShop>> {
        &self.shop_links
    }

    /// Returns the node's view of the bank. All of it is durable.
    ///
    /// # Errors
    /// [`NotRunning`] if the node has stopped.
    pub async fn bank(&self) -> Result<BankView, NotRunning> {
        let (reply_to, view) = oneshot::channel();
        self.ledger.send(ReadBank(reply_to)).await.map_err(|_| NotRunning(self.id))?;
        view.await.map_err(|_| NotRunning(self.id))
    }

    /// Returns blocks of the node's stored chain: at least one, and about `bytes_max` bytes.
    ///
    /// # Errors
    /// [`NotRunning`] if the node has stopped. The inner result has errors of the store.
    #[doc(hidden)]
    pub async fn blocks(&self, from: Height, to: Height, bytes_max: usize) -> Result<BlocksRead, NotRunning> {
        let (reply_to, blocks) = oneshot::channel();
        let request = BlocksRequest { from, to };
        let reader = BlocksReader::Blocks(reply_to);
        let read = ReadBlocks { request, bytes_max, reader };
        self.persistence.send(read).await.map_err(|_| NotRunning(self.id))?;
        blocks.await.map_err(|_| NotRunning(self.id))
    }

    /// Sets the wall clock, in milliseconds since 1970. Without one, as in a simulation, the node accepts ids of any
    /// time.
    #[doc(hidden)]
    pub fn use_clock(&self, wall_ms: fn() -> u64) {
        self.ledger.do_send(UseClock(wall_ms));
    }

    /// Sets the floats out of which the node advances money (A5), one for each unit. The chain needs format
    /// level 5 for advances; a `server::Server` raises it by itself.
    #[doc(hidden)]
    pub fn use_floats(&self, floats: Vec<Float>) {
        self.ledger.do_send(UseFloats(floats));
    }

    /// Lets the floats also lend to holds or to pack accounts (A5, P8).
    #[doc(hidden)]
    pub fn advance_also(&self, also: AdvanceAlso) {
        self.ledger.do_send(UseAdvanceAlso(also));
    }

    /// Sets the accounts to which the floats lend although they lack the funds (A15).
    #[doc(hidden)]
    pub fn use_overdrafts(&self, overdrafts: Vec<Overdraft>) {
        self.ledger.do_send(UseOverdrafts(overdrafts));
    }

    /// Sets the limits of the limited sites (T3). A `server::Server` takes them from its access file.
    #[doc(hidden)]
    pub fn use_site_limits(&self, limits: BTreeMap<NodeId, SiteLimits>) {
        self.ledger.do_send(UseSiteLimits(limits));
    }

    /// Has the ledger tell the Board, which keeps the node's status, of limited sites whose entries wait for their
    /// allowance (T7). `saved` is what an earlier process has known of them.
    #[doc(hidden)]
    pub fn share_backlogs(&self, board: &Addr<Board>, saved: Backlogs) {
        self.ledger.do_send(ShareBacklogs { saved, board: board.clone().recipient() });
    }

    /// Returns the allowances of the limited sites, as this voter counts them.
    #[doc(hidden)]
    pub async fn allowances(&self) -> Result<BTreeMap<NodeId, SiteAllowance>, NotRunning> {
        self.ledger.send(ReadAllowances).await.map_err(|_| NotRunning(self.id))
    }

    /// Sets the steady (monotonic) clock for the deadlines of clients. Call it before any client connects. The default
    /// is the clock of the runtime.
    #[doc(hidden)]
    pub fn use_steady_clock(&mut self, clock: SteadyClock) {
        self.steady = clock;
        self.ledger.do_send(UseSteadyClock(clock));
    }

    /// Returns the clock for the deadlines of clients.
    #[doc(hidden)]
    pub fn steady_clock(&self) -> SteadyClock {
        self.steady
    }

    /// Returns the receiver of queries for the time by which clients create ids.
    #[doc(hidden)]
    pub fn clock(&self) -> Recipient<ReadClock> {
        self.ledger.clone().recipient()
    }

    /// Returns the receivers of client requests. `status` is the node's Board.
    ///
    /// The ports that lead outside the node's roles, such as `network`, are `None`. A `server::Server` sets them.
    #[doc(hidden)]
    pub fn client_ports(&self, status: Recipient<ReadStatus>) -> Arc<ClientPorts> {
        Arc::new(ClientPorts {
            // Orders
            orders: self.ledger.clone().recipient(),
            stop_waiting: self.ledger.clone().recipient(),
            turns_away: self.ledger.clone().recipient(),
            use_searcher: self.ledger.clone().recipient(),
            given_up: Default::default(),
            slow_orders: SlowOrders::default(),

            // Questions for the Ledger about accounts
            account: self.ledger.clone().recipient(),
            whole_balance: self.ledger.clone().recipient(),
            listed: self.ledger.clone().recipient(),
            holds: self.ledger.clone().recipient(),
            holds_after: self.ledger.clone().recipient(),
            debts: self.ledger.clone().recipient(),
            allowances: self.ledger.clone().recipient(),
            schedules: self.ledger.clone().recipient(),
            conditions: self.ledger.clone().recipient(),
            left_behind: self.ledger.clone().recipient(),
            other_sites: self.ledger.clone().recipient(),
            predecessors: self.ledger.clone().recipient(),
            replacements: self.ledger.clone().recipient(),

            // Searches for earlier requests
            log: self.ledger.clone().recipient(),
            trace: self.ledger.clone().recipient(),
            trace_hold: self.ledger.clone().recipient(),
            recall: self.ledger.clone().recipient(),
            find_use: self.ledger.clone().recipient(),
            hold_payers: self.ledger.clone().recipient(),
            search_log: self.ledger.clone().recipient(),

            // Settlements, and changes of the bank
            collect: self.ledger.clone().recipient(),
            change: self.ledger.clone().recipient(),
            propose: self.ledger.clone().recipient(),
            members: self.ledger.clone().recipient(),
            add_unit: self.ledger.clone().recipient(),
            account_of_unit: self.ledger.clone().recipient(),
            use_level: self.ledger.clone().recipient(),
            expiry_rule: self.ledger.clone().recipient(),
            check_expiry_rule: self.ledger.clone().recipient(),

            // The store
            blocks: self.persistence.clone().recipient(),
            head: self.persistence.clone().recipient(),
            cannot_write: self.persistence.clone().recipient(),
            store_health: self.store_health.clone(),
            store: self.incarnation,
            peer_stores: self.peer_stores.clone(),

            // Facts about this node
            status,
            steady: self.steady,
            reach: self.reach.clone(),
            is_limited: self.is_limited,
            earlier: self.earlier.clone(),
            voters: self.summary.voters.clone(),

            // Only a server fills these in.
            ordinary: Default::default(),
            own_client: None,
            suspension: Default::default(),
            floats: Default::default(),
            overdrafts: Vec::new(),
            peer_floats: None,
            site_news: None,
            settled_logs: None,
            network: None,
            newcomers: None,
            calls: None,
        })
    }

    /// Starts a settlement of all logs, and returns at once. Use [`Node::collect`] to wait for its end.
    ///
    /// # Errors
    /// [`NotRunning`] if the node has stopped.
    #[doc(hidden)]
    pub async fn settle(&self) -> Result<(), NotRunning> {
        self.ledger.send(SettleNow).await.map_err(|_| NotRunning(self.id))
    }

    /// Settles the logs of all nodes that can be reached, and waits for the end.
    ///
    /// # Errors
    /// [`NotRunning`] if the node has stopped.
    #[doc(hidden)]
    pub async fn collect(&self) -> Result<Collected, NotRunning> {
        let (reply_to, collected) = oneshot::channel();
        self.ledger.send(Collect(reply_to)).await.map_err(|_| NotRunning(self.id))?;
        collected.await.map_err(|_| NotRunning(self.id))
    }

    /// Raises the chain to a format level, and waits until this is in force. All nodes must be able to read it.
    ///
    /// # Errors
    /// [`NotRunning`] if the node has stopped, or the time is over.
    #[doc(hidden)]
    pub async fn raise(&self, level: u8, within: Duration) -> Result<Collected, NotRunning> {
        self.change(AdminCommand::Level(level), within).await
    }

    /// Changes the bank itself. Waits until the chain has the change, or until it is rejected.
    ///
    /// # Errors
    /// [`NotRunning`] if the node has stopped, or the time is over.
    #[doc(hidden)]
    pub async fn change(&self, command: AdminCommand, within: Duration) -> Result<Collected, NotRunning> {
        let (reply_to, collected) = oneshot::channel();
        self.ledger.send(ChangeBank { wish: command, within, reply_to }).await.map_err(|_| NotRunning(self.id))?;
        collected.await.map_err(|_| NotRunning(self.id))
    }

    /// Like [`Node::change`], for a change that the caller has built, such as an [`Election`](crate::ledger::Election).
    ///
    /// # Errors
    /// Like [`Node::change`].
    #[doc(hidden)]
    pub async fn propose(&self, change: Change, within: Duration) -> Result<Collected, NotRunning> {
        let (reply_to, collected) = oneshot::channel();
        self.ledger.send(ProposeChange { change, within, reply_to }).await.map_err(|_| NotRunning(self.id))?;
        collected.await.map_err(|_| NotRunning(self.id))
    }

    /// Waits until the node has to be started again, for one of these reasons. In the first case it has been *let in*.
    ///
    /// - A block has admitted the store of this node, which the bank had known with another one.
    /// - The bank has other nodes or other voters than before.
    /// - A node has connected that knows this node with another store. Returns the names of all such nodes.
    ///
    /// # Errors
    /// [`NotRunning`] if the node has stopped.
    #[doc(hidden)]
    pub async fn let_in(&self) -> Result<BTreeSet<NodeId>, NotRunning> {
        let (reply_to, let_in) = oneshot::channel();
        self.root.send(WhenLetIn(reply_to)).await.map_err(|_| NotRunning(self.id))?;
        let_in.await.map_err(|_| NotRunning(self.id))
    }

    /// Stops writing, and waits until the store is closed.
    ///
    /// # Errors
    /// [`NotRunning`] if the node has stopped.
    pub(crate) async fn close_store(&self) -> Result<(), NotRunning> {
        let (reply_to, closed) = oneshot::channel();
        self.persistence.send(CloseStore(reply_to)).await.map_err(|_| NotRunning(self.id))?;
        closed.await.map_err(|_| NotRunning(self.id))
    }

    /// Stops all roles. No client was promised anything that is not durable.
    #[doc(hidden)]
    pub fn stop(&self) {
        self.root.do_send(Stop);
    }
}

/// Receives the single answer to a request. If the ledger ends first, this actor ends too, and the caller gets an
/// error.
struct AnswerReceiver(Option<oneshot::Sender<Answer>>);

impl Actor for AnswerReceiver {
    type Context = Context<Self>;
}

impl Handler<Answers> for AnswerReceiver {
    type Result = ();

    fn handle(&mut self, answers: Answers, _: &mut Context<Self>) {
        for (_, answer) in answers.iter() {
            if let Some(reply_to) = self.0.take() {
                drop(reply_to.send(answer));
            }
        }
    }
}

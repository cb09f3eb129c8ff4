//! A simulated cluster: nodes that can crash and restart, their disks, and the network between them.

#[cfg(feature = "cli")]
mod restored;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::{Arc, Once};
use std::time::Duration;

use actix::{Actor, Addr, Context, Handler, Recipient};
use paxos_banking::actors::Board;
use paxos_banking::actors::liaison::ToShopNetwork;
use paxos_banking::actors::message::{BankView, NodeEvent};
use paxos_banking::cluster::RunningNode;
use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::{AdvanceAlso, Float, Genesis, HomeLimits, Overdraft, SiteLimits};
use paxos_banking::node::simulated::{self, ShopNews, SimulatedListener};
use paxos_banking::node::{Node, NodeConfig, Seams, Timing};
use paxos_banking::service::Service;
#[cfg(feature = "http")]
use paxos_banking::simulated_http::SimulatedHttp;
use paxos_banking::store::StoreError;
use paxos_banking::types::{AccountId, Amount, NodeId};
use tokio::sync::mpsc;
use tokio::task::LocalSet;
use tokio::time::{sleep, timeout};

use crate::disk::{Point, SimDisk};
use crate::lines::Lines;
use crate::network::{Attach, Detach, NetworkQuality, Set, SimNetwork};
use crate::record::{Excuse, ObservedProcess, Process, Record, SharedRecord};

thread_local! {
    /// Message of a panic on this thread. A thread runs one simulation at a time.
    static PANICKED: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Runs a simulation in virtual time, which jumps to the next timer whenever no task can go on.
///
/// # Panics
///
/// Panics if an actor panics. The runtime would only drop that actor, and the others would go on.
pub fn simulate<T>(run: impl Future<Output = T>) -> T {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let report = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            PANICKED.set(Some(panic.to_string()));
            report(panic);
        }));
    });
    PANICKED.set(None);
    let watch = async {
        while PANICKED.with_borrow(Option::is_none) {
            sleep(Duration::from_secs(1)).await;
        }
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    let watched = async {
        tokio::select! {
            biased;
            result = run => Some(result),
            () = watch => None,
        }
    };
    let result = runtime.block_on(LocalSet::new().run_until(watched));
    result.unwrap_or_else(|| panic!("an actor panicked: {}", PANICKED.take().unwrap_or_default()))
}

/// Settings with which a simulated cluster starts.
pub struct Setup {
    pub seed: u64,
    pub size: usize,
    /// Opening balance of each account.
    pub opening: u64,
    /// Names of the accounts that each home has in addition to its own.
    pub more_accounts: &'static [&'static str],
    pub network_quality: NetworkQuality,
    pub timing: Timing,
    pub limits: HomeLimits,
}

/// Handles through which clients call a process.
#[derive(Clone)]
pub struct Access {
    pub process: Process,
    pub node: Node,
    pub service: Service,
    /// Only set after [`World::start_for_clients`].
    pub listener: Option<Addr<SimulatedListener>>,
    #[cfg(feature = "http")]
    pub http: SimulatedHttp,
}

struct Running {
    process: Process,
    node: RunningNode,
    access: Access,
    paused: bool,
}

/// The simulated cluster. Tests start, crash and pause its nodes, while `record` checks what they do.
pub struct World {
    pub genesis: Genesis,
    pub entropy: Entropy,
    pub network: Addr<SimNetwork>,
    pub record: SharedRecord,
    pub disks: BTreeMap<NodeId, SimDisk>,
    /// Processes that die in a write. Their disk reports them.
    pub dying: mpsc::UnboundedReceiver<(NodeId, Process, Point)>,
    died: mpsc::UnboundedSender<(NodeId, Process, Point)>,
    /// Processes that must restart, for example because the members of the bank have changed. [`Node::let_in`] lists
    /// all reasons.
    pub outdated: mpsc::UnboundedReceiver<(NodeId, Process)>,
    outdated_sender: mpsc::UnboundedSender<(NodeId, Process)>,
    /// Nodes that join the bank during the run.
    pub late: BTreeSet<NodeId>,
    /// Nodes that have no links with each other while they have no vote (D2). Their settings name the other founders.
    pub dialling_out: BTreeSet<NodeId>,
    /// True if new processes remember up to which time each log is settled (V11).
    pub keeps_settled_times: bool,
    running: BTreeMap<NodeId, Running>,
    /// Processes that were replaced by another one of the same node, and may not know it yet.
    replaced: BTreeMap<NodeId, Running>,
    last_process: Process,
    has_listeners: bool,
    limits: HomeLimits,
    timing: Timing,
    /// Wall clocks of the nodes that have one.
    clocks: BTreeMap<NodeId, fn() -> u64>,
    /// Floats of the nodes that advance money.
    floats: BTreeMap<NodeId, Vec<Float>>,
    advance_also: AdvanceAlso,
    overdrafts: Vec<Overdraft>,
    /// Time that a process takes to end before a restart.
    pub shutdown_time: Rc<Cell<Duration>>,
}

/// Passes the events of a process on to the record and to the node's [`Board`].
struct Watcher {
    process: Process,
    record: SharedRecord,
    board: Recipient<NodeEvent>,
}

impl Actor for Watcher {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        // The mailbox must not drop events, because the checks depend on them.
        ctx.set_mailbox_capacity(1 << 20);
    }
}

impl Handler<NodeEvent> for Watcher {
    type Result = ();

    fn handle(&mut self, event: NodeEvent, _: &mut Context<Self>) {
        self.board.do_send(event.clone());
        self.record.borrow_mut().happened(event.node, self.process, event.what);
    }
}

impl World {
    /// Starts a cluster. All nodes run then, but they may not be ready yet.
    pub async fn start(setup: Setup) -> Self {
        Self::new(setup, false).start_nodes().await
    }

    /// Like [`World::start`]. Each process also has an index, and accepts connections of the client library.
    pub async fn start_for_clients(setup: Setup) -> Self {
        Self::new(setup, true).start_nodes().await
    }

    fn new(setup: Setup, has_listeners: bool) -> Self {
        let Setup { seed, size, opening, more_accounts, network_quality, timing, limits } = setup;
        let mut entropy = Entropy::from_seed(seed);
        let names: Vec<NodeId> = ["A", "B", "C", "D", "E"][..size].iter().map(|name| name.parse().unwrap()).collect();
        let accounts = names.iter().flat_map(|home| {
            let more = more_accounts.iter().map(|name| AccountId::new(name, *home).unwrap());
            more.chain([AccountId::of_node(*home)]).map(|account| (account, Amount::new(opening)))
        });
        let genesis = Genesis::new(names.iter().copied(), accounts.collect::<Vec<_>>()).unwrap();
        let record = Rc::new(RefCell::new(Record::new(genesis.clone(), limits)));
        let ((died, dying), (outdated_sender, outdated)) = (mpsc::unbounded_channel(), mpsc::unbounded_channel());
        let disk = |node: &NodeId| (*node, SimDisk::new(*node, record.clone(), died.clone()));
        Self {
            network: SimNetwork::new(network_quality, entropy.split(), record.clone()).start(),
            disks: genesis.nodes().iter().map(disk).collect(),
            dying,
            died,
            outdated,
            outdated_sender,
            late: BTreeSet::new(),
            dialling_out: BTreeSet::new(),
            keeps_settled_times: false,
            running: BTreeMap::new(),
            replaced: BTreeMap::new(),
            last_process: 0,
            has_listeners,
            record,
            genesis,
            entropy,
            limits,
            timing,
            clocks: BTreeMap::new(),
            floats: BTreeMap::new(),
            advance_also: AdvanceAlso::default(),
            overdrafts: Vec::new(),
            shutdown_time: Rc::default(),
        }
    }

    async fn start_nodes(mut self) -> Self {
        for node in self.nodes() {
            self.revive(node).await;
        }
        self
    }

    pub fn nodes(&self) -> Vec<NodeId> {
        self.genesis.nodes().iter().chain(&self.late).copied().collect()
    }

    /// Sets the wall clock of a machine, in milliseconds since 1970.
    pub fn set_clock(&mut self, id: NodeId, clock: fn() -> u64) {
        self.clocks.insert(id, clock);
        if let Some(node) = self.node(id) {
            node.use_clock(clock);
        }
    }

    /// Sets the floats of a node, for its present process and all later ones.
    pub fn set_floats(&mut self, id: NodeId, floats: Vec<Float>) {
        if let Some(node) = self.node(id) {
            node.use_floats(floats.clone());
        }
        self.floats.insert(id, floats);
    }

    /// Sets the further orders to which all nodes lend, for their present processes and all later ones.
    pub fn advance_also(&mut self, also: AdvanceAlso) {
        self.advance_also = also;
        for running in self.running.values() {
            running.access.node.advance_also(also);
        }
    }

    /// Sets an overdraft at all nodes, for their present processes and all later ones.
    pub fn set_overdrafts(&mut self, settings: &str) {
        self.overdrafts = settings.split(',').map(|setting| setting.parse().unwrap()).collect();
        for running in self.running.values() {
            running.access.node.use_overdrafts(self.overdrafts.clone());
        }
    }

    /// Sets the limits of a site at all nodes. The first call for a site must precede its start.
    pub fn limit(&self, site: NodeId, limits: SiteLimits) {
        let all = &mut self.record.borrow_mut().limited;
        all.insert(site, limits);
        for running in self.running.values() {
            running.access.node.use_site_limits(all.clone());
        }
    }

    /// Starts a node that does not belong to the bank yet.
    pub async fn start_new_node(&mut self, id: NodeId) {
        self.late.insert(id);
        self.disks.insert(id, SimDisk::new(id, self.record.clone(), self.died.clone()));
        self.revive(id).await;
    }

    /// Restarts a process that has asked for it, unless it has ended meanwhile.
    pub async fn restart_outdated(&mut self, (id, process): (NodeId, Process)) {
        let Some(running) = self.running.get(&id).filter(|running| running.process == process) else { return };
        // A paused process cannot restart itself, so its request is repeated later.
        if running.paused {
            let outdated_sender = self.outdated_sender.clone();
            tokio::task::spawn_local(async move {
                sleep(Duration::from_millis(500)).await;
                let _ = outdated_sender.send((id, process));
            });
        } else {
            self.record.borrow_mut().counts.add("starts because the bank changed");
            self.kill(id).await;
            self.try_to_revive(id).await;
        }
    }

    /// Returns a random node of the cluster.
    pub fn any_node(&mut self) -> NodeId {
        let nodes = self.nodes();
        nodes[usize::try_from(self.entropy.below(nodes.len() as u64)).unwrap()]
    }

    pub fn is_running(&self, id: NodeId) -> bool {
        self.running.contains_key(&id)
    }

    pub fn node(&self, id: NodeId) -> Option<Node> {
        self.running.get(&id).map(|running| running.access.node.clone())
    }

    /// Returns the nodes whose process runs and has not halted.
    pub fn alive(&self) -> BTreeSet<NodeId> {
        let record = self.record.borrow();
        let halted = |process: Process| record.processes.get(&process).is_some_and(|seen| seen.halted);
        self.running.iter().filter(|(_, running)| !halted(running.process)).map(|(id, _)| *id).collect()
    }

    /// Returns all processes that clients may reach, by node. Nodes with an older copy of their store are left out,
    /// because they would reuse the numbers of entries.
    pub fn accesses(&self) -> BTreeMap<NodeId, Vec<Access>> {
        let mut accesses: BTreeMap<NodeId, Vec<Access>> = BTreeMap::new();
        let rolled_back = &self.record.borrow().rolled_back;
        for (id, running) in self.running.iter().chain(&self.replaced).filter(|(id, _)| !rolled_back.contains(id)) {
            accesses.entry(*id).or_default().push(running.access.clone());
        }
        accesses
    }

    /// Calls `inspect` with the observed state of a node's current process.
    pub fn with_observed<T>(&self, id: NodeId, inspect: impl FnOnce(&mut ObservedProcess) -> T) -> Option<T> {
        let process = self.running.get(&id)?.process;
        self.record.borrow_mut().processes.get_mut(&process).map(inspect)
    }

    /// Allows the current process of a node to halt for this reason.
    pub fn excuse(&self, id: NodeId, excuse: Excuse) {
        self.with_observed(id, |seen| seen.excuses.insert(excuse));
    }

    /// Starts a node that does not run. If a crash has torn a write, that takes two starts.
    pub async fn revive(&mut self, id: NodeId) {
        while !self.is_running(id) {
            self.try_to_revive(id).await;
        }
    }

    /// Starts a node that does not run. The start fails if its store is damaged, and the damage is then undone.
    pub async fn try_to_revive(&mut self, id: NodeId) {
        if self.running.contains_key(&id) {
            return;
        }
        match self.start_process(id).await {
            Ok(running) => {
                self.disks[&id].check_and_undo_damage(None);
                self.running.insert(id, running);
            }
            Err(error) if self.disks[&id].is_damaged() => {
                self.add_note(format!("{id} does not start: {error}"));
                self.disks[&id].check_and_undo_damage(Some(&error));
            }
            Err(error) => self.fail(&format!("{id} cannot start: {error}")),
        }
    }

    /// Starts a real node on its simulated disk, and attaches it to the simulated network.
    async fn start_process(&mut self, id: NodeId) -> Result<Running, StoreError> {
        self.last_process += 1;
        let process = self.last_process;
        self.add_note(format!("{id} ({process}) starts"));
        let (mut limits, timing) = (self.limits, self.timing);
        // Some processes remember fewer ids, as after a change of the configuration. Forgotten ids must stay forgotten
        // when the limit is raised again.
        if process % 3 == 2 {
            limits.ids_remembered_max /= 2;
        }
        let mut config = NodeConfig { limits, timing, ..NodeConfig::new(id, self.genesis.clone()) };
        let board = Board::new(id, self.genesis.nodes(), "simulated".to_owned(), None);
        let board = if self.keeps_settled_times { simulated::with_settled_times(board) } else { board }.start();
        let watcher = Watcher { process, record: self.record.clone(), board: board.clone().recipient() }.start();
        self.record.borrow_mut().started(id, process);
        let seams = Seams {
            store: self.disks[&id].host(process, self.entropy.split()),
            network: self.network.clone().recipient(),
            shop_network: Some(self.shop_network(id, &board)),
            entropy: self.entropy.split(),
            events: watcher.recipient(),
        };
        if self.dialling_out.contains(&id) {
            (config.dials_out, config.other_nodes) = (true, self.genesis.nodes() - &self.dialling_out);
        }
        let site_limits = self.record.borrow().limited.clone();
        config.is_limited = site_limits.contains_key(&id);
        config.site_limits = site_limits;
        let served = self.has_listeners.then(|| (Arc::new(self.genesis.clone()), board.clone()));
        let listen =
            |node: &Node| served.map(|(bank, board)| SimulatedListener::start_for(node, bank, &board).unwrap());
        #[cfg(feature = "http")]
        let (http, serve_http) = self.prepare_http(id, &board);
        let start_servers = |node: &Node| {
            let listener = listen(node)?;
            #[cfg(feature = "http")]
            serve_http(node, listener.clone());
            Some(listener)
        };
        let (node, listener) = RunningNode::start(config, seams, start_servers).await?;
        node.node().share_backlogs(&board, [].into());
        if let Some(clock) = self.clocks.get(&id) {
            node.node().use_clock(*clock);
        }
        if self.keeps_settled_times {
            simulated::share_time(node.node(), &board);
        }
        if let Some(floats) = self.floats.get(&id) {
            node.node().use_floats(floats.clone());
        }
        if self.advance_also != AdvanceAlso::default() {
            node.node().advance_also(self.advance_also);
        }
        if !self.overdrafts.is_empty() {
            node.node().use_overdrafts(self.overdrafts.clone());
        }
        let (own, outdated_sender) = (node.node().clone(), self.outdated_sender.clone());
        let shutdown_time = self.shutdown_time.clone();
        tokio::task::spawn_local(async move {
            if own.let_in().await.is_ok() {
                sleep(shutdown_time.get()).await;
                let _ = outdated_sender.send((id, process));
            }
        });
        self.network.send(Attach(node.node().clone())).await.unwrap();
        let service = Service {
            node: id,
            genesis: Arc::new(self.genesis.clone()),
            ports: node.node().client_ports(board.recipient()),
            searches: Arc::default(),
        };
        let access = Access {
            process,
            node: node.node().clone(),
            service,
            listener,
            #[cfg(feature = "http")]
            http,
        };
        Ok(Running { process, node, access, paused: false })
    }

    /// Returns the network of a new process. Only the clients of a shop need its news about other shops.
    fn shop_network(&self, id: NodeId, board: &Addr<Board>) -> Recipient<ToShopNetwork> {
        let network = self.network.clone().recipient();
        if self.has_listeners && self.dialling_out.contains(&id) {
            ShopNews { board: board.clone(), network }.start().recipient()
        } else {
            network
        }
    }

    /// Returns the HTTP server of a new process, and the function that starts it there.
    #[cfg(feature = "http")]
    fn prepare_http(
        &self,
        id: NodeId,
        board: &Addr<Board>,
    ) -> (SimulatedHttp, impl FnOnce(&Node, Addr<SimulatedListener>) + use<>) {
        // The port of a node is its position. A server asks its own node first.
        let mut ports: Vec<_> = self.nodes().into_iter().zip(0..).collect();
        ports.sort_by_key(|(node, _)| *node != id);
        let addresses = ports.into_iter().map(|(_, port)| ([127, 0, 0, 1], port).into()).collect();
        // A seed must give the same run with and without HTTP, so the server takes no number from the world.
        let entropy = Entropy::from_seed(self.entropy.clone().number());

        let (http, server) = SimulatedHttp::new(addresses, entropy);
        let genesis = Arc::new(self.genesis.clone());
        let board = board.clone();
        (http, move |node: &Node, listener| server.start(node, genesis, board, listener))
    }

    /// Crashes a node. Its machine crashes too, unless another process of the node runs.
    pub async fn kill(&mut self, id: NodeId) {
        let Some(running) = self.running.remove(&id) else { return };
        let machine = !self.replaced.contains_key(&id);
        self.end(id, running, machine).await;
    }

    /// Crashes the older one of two processes of a node.
    pub async fn kill_replaced(&mut self, id: NodeId) {
        let Some(running) = self.replaced.remove(&id) else { return };
        self.end(id, running, false).await;
        self.record.borrow_mut().second_process_ended(id);
    }

    /// Crashes a process that was told to die in a write.
    pub async fn kill_dying(&mut self, (id, process, point): (NodeId, Process, Point)) {
        self.record.borrow_mut().counts.add(match point {
            Point::Before => "crashes just before a write",
            Point::Unsynced => "crashes between a write and its sync",
            Point::After => "crashes just after a write",
        });
        if self.running.get(&id).is_some_and(|running| running.process == process) {
            self.kill(id).await;
        } else if self.replaced.get(&id).is_some_and(|running| running.process == process) {
            self.kill_replaced(id).await;
        }
    }

    /// Crashes a process. If `machine` is true, its machine crashes too, which can lose or tear an unsynced write.
    async fn end(&mut self, id: NodeId, running: Running, machine: bool) {
        let Running { process, node, access, .. } = running;
        self.add_note(format!("{id} ({process}) crashes"));
        self.network.send(Detach(id, access.node.epoch())).await.unwrap();
        node.kill().await;
        self.disks[&id].crash(process, machine, &mut self.entropy);
        let mut record = self.record.borrow_mut();
        record.counts.add("crashes");
        if let Some(seen) = record.processes.get_mut(&process) {
            (seen.ready, seen.voters) = (false, BTreeSet::new());
        }
    }

    /// Starts a second process of a running node. It takes over the store, and the first process has to notice that.
    pub async fn start_second_process(&mut self, id: NodeId) {
        if self.replaced.contains_key(&id) || !self.alive().contains(&id) || self.disks[&id].is_damaged() {
            return;
        }
        let older = self.running.remove(&id).expect("it is alive");
        {
            let mut record = self.record.borrow_mut();
            record.second_process_started(id);
            record.counts.add("second processes of a node");
            record.processes.entry(older.process).or_default().excuses.insert(Excuse::Replaced);
        }
        self.replaced.insert(id, older);
        self.try_to_revive(id).await;
    }

    /// Pauses or continues a process, like a debugger or a machine that is out of memory.
    pub fn pause(&mut self, id: NodeId, paused: bool) {
        for running in [self.running.get_mut(&id), self.replaced.get_mut(&id)].into_iter().flatten() {
            if running.paused != paused {
                running.paused = paused;
                self.record.borrow_mut().witnesses.paused_or_continued(id);
                running.node.pause(paused);
                let what = if paused { "processes paused" } else { "processes continued" };
                self.record.borrow_mut().counts.add(what);
            }
        }
    }

    pub async fn set(&self, set: Set) {
        self.network.send(set).await.unwrap();
    }

    /// Sets the links between distant sites, and restarts all nodes, so that they do not remember the former distances.
    pub async fn set_distant_links(&mut self, lines: Lines) {
        self.set(Set::Lines(lines)).await;
        for node in self.nodes() {
            self.kill(node).await;
        }
        for node in self.nodes() {
            self.revive(node).await;
        }
        self.wait_until_ready(Duration::from_secs(30)).await;
    }

    pub fn add_note(&self, text: String) {
        self.record.borrow_mut().add_note(text);
    }

    /// Ends the run if a rule was violated.
    pub fn assert_no_violation(&self) {
        self.record.borrow().assert_no_violation();
    }

    /// Records a violation, and ends the run.
    pub fn fail(&self, what: &str) -> ! {
        self.record.borrow_mut().report(Err(what.to_owned()));
        self.assert_no_violation();
        unreachable!("a violation was noted")
    }

    /// Returns the view of each node. Nodes that do not answer in time are left out.
    pub async fn views(&self, time_limit: Duration) -> BTreeMap<NodeId, BankView> {
        let mut views = BTreeMap::new();
        for (id, running) in self.running.iter().filter(|(_, running)| !running.paused) {
            if let Ok(Ok(view)) = timeout(time_limit, running.access.node.bank()).await {
                self.record.borrow_mut().viewed(*id, &view);
                views.insert(*id, view);
            }
        }
        views
    }

    /// Waits in virtual time until all running nodes serve clients and are connected to each other.
    pub async fn wait_until_ready(&self, bound: Duration) {
        let alive = self.alive();
        let ready = async {
            loop {
                self.assert_no_violation();
                let is_connected_to_all = |id: &NodeId| {
                    let voters = self.record.borrow().chain.tip().voters();
                    let is_apart = |node: &NodeId| voters.is_shop(*node) && self.dialling_out.contains(node);
                    let others = alive.iter().filter(|other| *other != id && !(is_apart(id) && is_apart(other)));
                    self.with_observed(*id, |seen| {
                        seen.ready && others.copied().collect::<BTreeSet<_>>().is_subset(&seen.voters)
                    })
                };
                if alive.iter().all(|id| is_connected_to_all(id).unwrap_or_default()) {
                    return;
                }
                sleep(Duration::from_millis(50)).await;
            }
        };
        if timeout(bound, ready).await.is_err() {
            self.fail(&format!("liveness: not all of {alive:?} became ready and heard each other"));
        }
    }

    fn has_halted(&self, process: Process) -> bool {
        self.record.borrow().processes.get(&process).is_some_and(|seen| seen.halted)
    }

    /// Checks that every replaced process has noticed that another one has its store, and has halted (R13).
    pub async fn check_replaced_processes_halted(&mut self) {
        for (id, running) in std::mem::take(&mut self.replaced) {
            if !self.has_halted(running.process) {
                self.fail(&format!("R13: process {} of {id} goes on, though another has its store", running.process));
            }
            self.end(id, running, false).await;
            self.record.borrow_mut().second_process_ended(id);
        }
    }
}

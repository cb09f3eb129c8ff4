//! Three complete nodes that obey the commands of a scenario, and report what happens.
//!
//! Each run is the same: time is virtual, entropy has a seed, and the stores have no thread. That is why this is no
//! `Cluster`, whose stores have threads, and whose network cannot delay a message.

mod inbox;
mod network;
mod store;
#[path = "../../../examples/three_nodes/text.rs"]
mod text;

use std::collections::BTreeMap;
use std::time::Duration;

use paxos_banking::actors::message::{Happened, NodeEvent};
use paxos_banking::actors::narration::{decision_text, settles_text};
use paxos_banking::cli::shell::{Command, Grammar, parse};
use paxos_banking::cluster::RunningNode;
use paxos_banking::entropy::Entropy;
use paxos_banking::input::triplets::Triplet;
use paxos_banking::ledger::{Answer, Deadline, Described, Details, Genesis, Leg, Order, Past, Request, Wait};
use paxos_banking::node::{Node, NodeConfig, NotRunning, Seams, Timing};
use paxos_banking::render::transfer_text;
use paxos_banking::store::Disk;
use paxos_banking::types::{Hash, Height, NodeId, TransferId, UnitTable};
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::{Instant, sleep};

use inbox::Inbox;
use network::{Fault, Network};
use store::InstantStore;
use text::node_lines;

/// The time that a message takes. A paused clock advances only when all actors are idle, so the nodes have done all
/// that they can do before the next messages arrive.
const TICK: Duration = Duration::from_millis(1);

/// The silence after which a command has ended. It is longer than a node puts off a write, and much shorter than its
/// timeouts, which a scenario has to `wait` for.
const QUIET: Duration = Duration::from_millis(15);

/// The longest time that a command may keep the nodes busy.
const BUSY_MAX: Duration = Duration::from_secs(1);

/// A payment whose client waits for the answer.
struct Pending {
    request: Request,
    answer: JoinHandle<Result<Answer, NotRunning>>,
    /// True once the output has said that the client waits.
    is_reported: bool,
}

/// The bank of a scenario.
pub struct Stage {
    genesis: Genesis,
    entropy: Entropy,
    disks: BTreeMap<NodeId, Disk>,
    running: BTreeMap<NodeId, RunningNode>,
    network: Network,
    events: Inbox<NodeEvent>,
    /// The hash of each block that any node has applied.
    chain: BTreeMap<Height, Hash>,
    pending: Vec<Pending>,
    requests_sent: u128,
    /// The output of the current line of commands.
    output: Vec<String>,
}

impl Stage {
    /// Starts A, B and C with accounts such as `A 100, alice@B 50`, and waits until all of them serve clients.
    pub async fn start(accounts: &str) -> Self {
        let nodes: [NodeId; 3] = ["A", "B", "C"].map(|name| name.parse().unwrap());
        let accounts = accounts.split(", ").map(|account| {
            let (name, balance) = account.split_once(' ').expect("an account has a name and a balance");
            (name.parse().unwrap(), balance.parse().unwrap())
        });
        let mut stage = Self {
            genesis: Genesis::new(nodes, accounts).unwrap(),
            entropy: Entropy::from_seed(1),
            disks: nodes.map(|node| (node, Disk::new())).into(),
            running: BTreeMap::new(),
            network: Network::new(),
            events: Inbox::new(),
            chain: BTreeMap::new(),
            pending: Vec::new(),
            requests_sent: 0,
            output: Vec::new(),
        };
        for node in nodes {
            stage.start_node(node).await;
        }
        stage.run_until_quiet().await;
        let ready = stage.events.take().iter().filter(|event| event.what == Happened::Ready).count();
        assert_eq!(ready, nodes.len(), "not all nodes are ready: {:#?}", stage.output);
        stage.output.clear();
        stage
    }

    /// Runs a line of commands, and then the nodes until they are quiet. Returns the lines of the output, in the order
    /// of the example: messages, blocks, answers.
    pub async fn run(&mut self, commands: &str) -> Vec<String> {
        for command in commands.split(';') {
            self.obey(command.trim()).await;
        }
        self.run_until_quiet().await;
        for event in self.events.take() {
            self.report_event(event);
        }
        self.report_answers().await;
        std::mem::take(&mut self.output)
    }

    async fn obey(&mut self, command: &str) {
        match command.split_once(' ').unwrap_or((command, "")) {
            ("sell", transfer) => self.sell(transfer),
            ("lose", messages) => self.network.add_fault(Fault::Lose, messages),
            ("delay", messages) => self.network.add_fault(Fault::Delay, messages),
            ("deliver", "") => self.network.end_faults(),
            ("wait", time) => self.wait(time.parse::<jiff::SignedDuration>().unwrap().unsigned_abs()).await,
            _ => self.obey_prompt(parse_one(command)).await,
        }
    }

    /// Executes a command of the example's prompt.
    async fn obey_prompt(&mut self, command: Command) {
        match command {
            Command::Transfer { transfer, settled } => self.pay(transfer, settled),
            Command::Status => self.print_status().await,
            Command::Kill(node) => self.kill(node).await,
            Command::Revive(node) => self.start_node(node).await,
            Command::Partition(groups) => self.network.partition(groups),
            Command::Heal => self.network.partition(Vec::new()),
            other => panic!("scenarios have no command {other:?}"),
        }
    }

    fn pay(&mut self, Triplet { from, to, amount }: Triplet, settled: bool) {
        let wait = if settled { Wait::Settled } else { Wait::Local };
        let request = Request { id: self.next_id(), from, to, amount, wait };
        let answer = spawn_local(self.node(from.home()).transfer(request));
        self.pending.push(Pending { request, answer, is_reported: false });
    }

    /// Pays out of the payer's part at the site of the payee, which may decide alone (A1).
    fn sell(&mut self, transfer: &str) {
        let Command::Transfer { transfer: Triplet { from, to, amount }, .. } = parse_one(transfer) else {
            panic!("{transfer:?} is no transfer");
        };
        let site = to.home();
        let request = Request { id: self.next_id(), from: from.at(site).unwrap(), to, amount, wait: Wait::Local };
        let payment = Described { request, until: Deadline::NEVER, details: Details::default(), past: Past::default() };
        let mut leg = Leg::from(payment);
        leg.manner.is_alone = true;
        let answer = spawn_local(self.node(site).ask(Order::Legs { legs: vec![leg], together: false }));
        self.pending.push(Pending { request, answer, is_reported: false });
    }

    fn next_id(&mut self) -> TransferId {
        self.requests_sent += 1;
        self.requests_sent.into()
    }

    async fn print_status(&mut self) {
        for (id, running) in &self.running {
            self.output.extend(node_lines(*id, &running.node().bank().await.unwrap()));
        }
    }

    async fn kill(&mut self, id: NodeId) {
        self.running.remove(&id).expect("only a running node can be killed").kill().await;
        self.network.detach(id);
    }

    /// Starts a node with what its disk holds.
    async fn start_node(&mut self, id: NodeId) {
        assert!(!self.running.contains_key(&id), "{id} is running already");
        // Only commands cause messages: no heartbeat is ever due, and no entry is settled for its age.
        let timing = Timing { heartbeat: Duration::from_secs(24 * 3_600), settle_age: None, ..Timing::default() };
        let config = NodeConfig { timing, ..NodeConfig::new(id, self.genesis.clone()) };
        let seams = Seams {
            store: Box::new(InstantStore(self.disks[&id].open())),
            network: self.network.recipient(),
            shop_network: None,
            entropy: self.entropy.split(),
            events: self.events.recipient(),
        };
        let (running, ()) = RunningNode::start(config, seams, |_| ()).await.unwrap();
        self.network.attach(running.node().clone());
        self.running.insert(id, running);
    }

    fn node(&self, id: NodeId) -> &Node {
        self.running.get(&id).unwrap_or_else(|| panic!("{id} is not running")).node()
    }

    async fn wait(&mut self, time: Duration) {
        let began = Instant::now();
        while began.elapsed() < time {
            self.tick().await;
        }
    }

    async fn run_until_quiet(&mut self) {
        let began = Instant::now();
        let mut last_message = began;
        while last_message.elapsed() < QUIET {
            if self.tick().await {
                last_message = Instant::now();
            }
            assert!(began.elapsed() < BUSY_MAX, "the nodes do not come to rest: {:#?}", self.output);
        }
    }

    /// Lets the nodes work, and delivers what they sent. Returns true if they sent anything.
    async fn tick(&mut self) -> bool {
        sleep(TICK).await;
        self.network.deliver(&mut self.output)
    }

    fn report_event(&mut self, NodeEvent { node, what }: NodeEvent) {
        match what {
            Happened::Ready => self.output.push(format!("  {node} is ready.")),
            Happened::Applied(block) => match self.chain.insert(block.height(), block.hash()) {
                None => self.output.push(format!("  {}", settles_text(&block, &UnitTable::default()))),
                Some(chosen) => assert_eq!(block.hash(), chosen, "{node} has another block {}", block.height()),
            },
            Happened::Halted(reason) => panic!("{node} has stopped: {reason}"),
            _ => {}
        }
    }

    /// Reports the answers that have come, and once for each payment that its client still waits.
    async fn report_answers(&mut self) {
        for mut pending in std::mem::take(&mut self.pending) {
            let Request { from, to, amount, .. } = pending.request;
            let what = transfer_text(from, to, amount);
            if pending.answer.is_finished() {
                let outcome = match pending.answer.await.unwrap() {
                    Ok(answer) => decision_text(&answer, None, &UnitTable::default()),
                    Err(error) => format!("unknown: {error}"),
                };
                self.output.push(format!("  {what:<9}  {outcome}"));
                continue;
            }
            if !pending.is_reported {
                self.output.push(format!("  {what:<9}  no answer yet"));
                pending.is_reported = true;
            }
            self.pending.push(pending);
        }
    }
}

/// Parses one command of the example's prompt.
fn parse_one(command: &str) -> Command {
    let mut commands = parse(command, Grammar::Cluster).unwrap_or_else(|error| panic!("{command}: {error}"));
    commands.pop().expect("a command is not empty")
}

//! The prompt of the example: commands of clients, and commands that kill, revive and partition nodes.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use anyhow::Result;
use paxos_banking::actors::message::{BankView, Collected};
use paxos_banking::actors::narration::{message_json, round_text, start_text};
use paxos_banking::cli::session::{Executor, KnownNames, Session, SessionArgs, interrupted};
use paxos_banking::cli::shell::{Command, Grammar, Names};
use paxos_banking::cli::{CommandFailure, Finished, Output, Report, say};
use paxos_banking::cluster::ClusterError;
use paxos_banking::input::triplets::Triplet;
use paxos_banking::ledger::{Answer, Genesis, Opening, Request, Wait};
use paxos_banking::node::{Node, NotRunning};
use paxos_banking::render::{nodes_text, opening_text, settled_json, settled_text, transfer_text};
use paxos_banking::store::StoreAddress;
use paxos_banking::types::{AccountId, Height, NodeId, TransferId, UnitTable};
use serde_json::{Value, json};
use tokio::sync::Notify;
use tokio::time::timeout;

use crate::bank::Bank;
use crate::report::{node_json, outcome_json, outcome_text, settled_lines};
use crate::text::node_lines;

/// Time limit for a decision. Without a majority, there is none.
const DECIDED_WITHIN: Duration = Duration::from_secs(3);

/// Time for the nodes to notice a change of the others, and to catch up.
const NOTICED_WITHIN: Duration = Duration::from_secs(5);

/// Time for a node to come back. If it reaches no other node, it serves clients after five seconds.
const READY_WITHIN: Duration = Duration::from_secs(7);

/// A request of this session, with its outcome.
#[derive(Clone)]
pub struct Asked {
    pub what: String,
    pub account: AccountId,
    pub answer: Option<Answer>,
    /// True if its home has received the request, and may still decide.
    pub waiting: bool,
}

/// The requests of this session by id.
pub type AskedFor = Rc<RefCell<BTreeMap<TransferId, Asked>>>;

pub struct Interactive {
    pub bank: Bank,
    pub genesis: Genesis,
    pub asked: AskedFor,
    /// Notified after each decision.
    decided: Rc<Notify>,
    output: Output,
    cut: Option<Vec<Vec<NodeId>>>,
}

/// Runs the session and returns its exit status.
pub async fn converse(genesis: Genesis, store: StoreAddress, arguments: SessionArgs, output: Output) -> Result<u8> {
    let bank = Bank::start(genesis.clone(), store).await?;
    let names = KnownNames::default();
    *names.lock() = Names::of(&genesis);
    let session = Session { program: "three_nodes", grammar: Grammar::Cluster, output, names, arguments };
    if session.at_terminal() {
        say("The nodes A, B and C are running in this process. Type help to list the commands, or Ctrl-D to quit.");
    }
    bank.show_messages(output == Output::Human);
    let (asked, decided) = (AskedFor::default(), Rc::new(Notify::new()));
    let mut nodes = Interactive { bank, genesis, asked, decided, output, cut: None };
    session.run(&mut nodes).await.map_err(|failure| anyhow::anyhow!(failure.message))
}

impl Executor for Interactive {
    async fn execute(&mut self, command: Command, stop: &Notify) -> Result<Finished, CommandFailure> {
        let told = tokio::select! {
            biased;
            () = stop.notified() => Err(interrupted()),
            told = self.obey(command) => told,
        };
        // In text, the messages were already printed.
        let messages = self.bank.take_messages();
        if self.output == Output::Human {
            return told;
        }
        told.map(|Finished { report, status }| {
            let with_messages = |mut report: Report| {
                report.json["messages"] = messages.iter().map(message_json).collect();
                report
            };
            Finished { report: report.map(with_messages), status }
        })
    }
}

impl Interactive {
    async fn obey(&mut self, command: Command) -> Result<Finished, CommandFailure> {
        match command {
            Command::Transfer { transfer, settled } => self.transfer(&transfer, settled).await,
            Command::Open(account) => self.open(account).await,
            Command::Balance(account) => self.balance(account).await,
            Command::Log(node) => self.log(node).await,
            Command::Chain { from, to } => self.chain(from, to).await,
            Command::Outcome(id) => self.outcome(id).await,
            Command::Settle => self.settle().await,
            Command::Status => self.status().await,
            Command::Verify => self.verify().await,
            Command::Kill(node) => self.kill(node).await,
            Command::Revive(node) => self.revive(node).await,
            Command::Partition(groups) => self.partition(groups).await,
            Command::Heal => self.heal().await,
            Command::Help(_) | Command::Quit => Ok(Finished { report: None, status: 0 }),
        }
    }

    fn say(&self, text: &str) {
        if self.output == Output::Human {
            say(text);
        }
    }

    async fn transfer(&self, transfer: &Triplet, settled: bool) -> Result<Finished, CommandFailure> {
        let Triplet { from, to, amount } = *transfer;
        let home = self.running(from.home())?;
        let view = self.view(home).await?;
        let spendable = view.spendable.get(&from).copied().unwrap_or_default();
        let what = transfer_text(from, to, amount);
        let block = view.height.next();
        if spendable < amount && view.spendable.contains_key(&from) {
            self.say(&format!("  {}", round_text(from, to, amount, spendable, block, &UnitTable::default())));
        } else if settled {
            self.say(&format!("  {what:<10} {home} runs Paxos to settle the payment in block {block}"));
        }
        let wait = if settled { Wait::Settled } else { Wait::Local };
        let request = Request { id: self.bank.client.new_id(), from, to, amount, wait };
        // A client would give the request a deadline. Without one, it stays pending until the network is healed.
        let answer = self.node(home)?.transfer(request);
        self.decide(request.id, what, from, view.height, answer).await
    }

    async fn open(&self, account: AccountId) -> Result<Finished, CommandFailure> {
        let home = self.running(account.home())?;
        let view = self.view(home).await?;
        let id = self.bank.client.new_id();
        let answer = self.node(home)?.open(Opening { id, account, wait: Wait::Settled });
        self.decide(id, opening_text(account), account, view.height, answer).await
    }

    /// Waits for the decision, and prints it with the blocks that it needed.
    async fn decide(
        &self,
        id: TransferId,
        what: String,
        account: AccountId,
        before: Height,
        answer: impl Future<Output = Result<Answer, NotRunning>> + 'static,
    ) -> Result<Finished, CommandFailure> {
        self.asked.borrow_mut().insert(id, Asked { what: what.clone(), account, answer: None, waiting: true });
        let (asked, decided) = (self.asked.clone(), self.decided.clone());
        // A task of its own, because the decision may come later, after the network is healed.
        let mut heard = tokio::task::spawn_local(async move {
            let answer = answer.await.ok();
            if let Some(asked) = asked.borrow_mut().get_mut(&id) {
                asked.answer.clone_from(&answer);
                asked.waiting = false;
            }
            decided.notify_waiters();
            answer
        });
        let answer = timeout(DECIDED_WITHIN, &mut heard).await.ok().and_then(Result::ok).flatten();
        self.level(account.home()).await;
        let view = self.view(account.home()).await?;
        for line in settled_lines(&self.bank, account.home(), before, &view).await.map_err(broken)? {
            self.say(&format!("  {line}"));
        }
        let spendable = view.spendable.get(&account).copied().unwrap_or_default();
        let human = format!("  {what:<10} {}", outcome_text(answer.as_ref(), id, Some((account, spendable))));
        let status = status_of(answer.as_ref());
        Ok(Finished { report: Some(Report { human, json: outcome_json(id, &what, answer.as_ref()) }), status })
    }

    async fn settle(&self) -> Result<Finished, CommandFailure> {
        let Some(node) = self.bank.cluster.nodes().first().copied() else { return Err(none_runs()) };
        let before = self.view(node).await?.height;
        let collected = timeout(DECIDED_WITHIN, self.node(node)?.collect()).await;
        let Ok(collected) = collected else { return Err(self.no_majority(node)) };
        let Collected { height, not_heard } = collected.map_err(|error| not_running(&error))?;
        self.level(node).await;
        let view = self.view(node).await?;
        for line in settled_lines(&self.bank, node, before, &view).await.map_err(broken)? {
            self.say(&format!("  {line}"));
        }
        let human = format!("  {}", settled_text(height, &not_heard, node));
        Ok(Report { human, json: settled_json(height, &not_heard, node) }.into())
    }

    async fn kill(&mut self, node: NodeId) -> Result<Finished, CommandFailure> {
        self.running(node)?;
        self.bank.cluster.kill(node).await;
        self.noticed().await;
        Ok(done(format!("{node} has crashed. Only its store remains."), json!({ "killed": node })))
    }

    async fn revive(&mut self, node: NodeId) -> Result<Finished, CommandFailure> {
        self.known(node)?;
        if self.bank.cluster.nodes().contains(&node) {
            return Err(CommandFailure::usage(format!("{node} is running already; kill {node} crashes it")));
        }
        self.say(&format!("  {}", start_text(node, true)));
        let pending = self.pending();
        self.bank.revive(node).await.map_err(|error| of_cluster(&error))?;
        let ready = timeout(READY_WITHIN, self.bank.cluster.ready(node)).await;
        let state = match ready {
            Err(_) => "not ready yet, because it cannot reach a quorum".to_owned(),
            Ok(ready) => {
                ready.map_err(|error| of_cluster(&error))?;
                self.noticed().await;
                self.late(node, pending).await?;
                format!("ready at height {}", self.view(node).await?.height)
            }
        };
        let (height, ready) = (self.view(node).await?.height, state.starts_with("ready"));
        Ok(done(format!("{node} is {state}."), json!({ "revived": node, "ready": ready, "height": height })))
    }

    async fn partition(&mut self, mut groups: Vec<Vec<NodeId>>) -> Result<Finished, CommandFailure> {
        for node in groups.iter().flatten() {
            self.known(*node)?;
        }
        let named: BTreeSet<_> = groups.iter().flatten().copied().collect();
        let rest: Vec<_> = self.genesis.nodes().difference(&named).copied().collect();
        if !rest.is_empty() {
            groups.push(rest);
        }
        if groups.len() < 2 {
            return Err(CommandFailure::usage(
                "all nodes are in one group, so there is no partition. To end one: heal",
            ));
        }
        self.bank.cluster.partition(&groups);
        self.noticed().await;
        let human = format!("The network is partitioned: {}.", groups_text(&groups));
        let json = json!({ "partition": groups });
        self.cut = Some(groups);
        Ok(done(human, json))
    }

    async fn heal(&mut self) -> Result<Finished, CommandFailure> {
        let pending = self.pending();
        self.bank.cluster.partition(&[]);
        self.cut = None;
        self.noticed().await;
        if let Some(node) = self.bank.cluster.nodes().first() {
            self.late(*node, pending).await?;
        }
        Ok(done(
            "The partition is healed, so the nodes can reach each other again.".to_owned(),
            json!({ "partition": null }),
        ))
    }

    async fn status(&self) -> Result<Finished, CommandFailure> {
        let (mut lines, mut nodes) = (Vec::new(), serde_json::Map::new());
        for node in self.genesis.nodes() {
            let view = match self.bank.cluster.node(*node) {
                Ok(running) => Some(running.bank().await.map_err(|error| not_running(&error))?),
                Err(_) => None,
            };
            match &view {
                Some(view) => lines.extend(node_lines(*node, view)),
                None => lines.push(format!("  {node}  killed; revive {node} starts it")),
            }
            nodes.insert(node.to_string(), view.as_ref().map_or(Value::Null, node_json));
        }
        if let Some(groups) = &self.cut {
            lines.push(format!("  The network is partitioned: {}.", groups_text(groups)));
        }
        Ok(Report { human: lines.join("\n"), json: json!({ "nodes": nodes, "partition": self.cut }) }.into())
    }

    /// Returns the requests that their homes may still decide.
    fn pending(&self) -> Vec<TransferId> {
        self.asked.borrow().iter().filter(|(_, asked)| asked.waiting).map(|(id, _)| *id).collect()
    }

    /// Waits for the decisions of requests that were pending for lack of a majority, and prints them.
    async fn late(&self, with: NodeId, late: Vec<TransferId>) -> Result<(), CommandFailure> {
        let all_decided = async {
            loop {
                let more = self.decided.notified();
                if self.pending().is_empty() {
                    return;
                }
                more.await;
            }
        };
        // Without a majority, the requests stay pending.
        drop(timeout(NOTICED_WITHIN, all_decided).await);
        self.level(with).await;
        for id in late {
            let Some(asked) = self.asked.borrow().get(&id).filter(|asked| !asked.waiting).cloned() else { continue };
            let view = self.view(asked.account.home()).await?;
            let spendable = view.spendable.get(&asked.account).copied().unwrap_or_default();
            let told = outcome_text(asked.answer.as_ref(), id, Some((asked.account, spendable)));
            self.say(&format!("  {:<10} {told}", asked.what));
        }
        Ok(())
    }

    /// Waits until the nodes have noticed which others run.
    async fn noticed(&self) {
        // A node that is cut off may never be ready.
        drop(timeout(NOTICED_WITHIN, self.bank.cluster.wait_until_connected()).await);
    }

    /// Waits until all nodes that are connected with a node have applied the same blocks.
    async fn level(&self, with: NodeId) {
        drop(timeout(NOTICED_WITHIN, self.bank.level_with(with)).await);
    }

    pub fn node(&self, id: NodeId) -> Result<&Node, CommandFailure> {
        self.bank.cluster.node(id).map_err(|error| not_running(&error))
    }

    pub async fn view(&self, id: NodeId) -> Result<BankView, CommandFailure> {
        self.node(id)?.bank().await.map_err(|error| not_running(&error))
    }

    /// Checks that the bank has a node.
    pub fn known(&self, node: NodeId) -> Result<NodeId, CommandFailure> {
        if self.genesis.nodes().contains(&node) {
            return Ok(node);
        }
        let nodes = nodes_text(self.genesis.nodes());
        let failure = CommandFailure::usage(format!("there is no node {node}; this bank has {nodes}"));
        Err(CommandFailure { code: "unknown_node", ..failure })
    }

    /// Checks that a node runs.
    pub fn running(&self, node: NodeId) -> Result<NodeId, CommandFailure> {
        self.known(node)?;
        self.node(node).map(|_| node)
    }

    fn no_majority(&self, node: NodeId) -> CommandFailure {
        let message = format!("{node} cannot reach a quorum, so nothing was settled. Use revive or heal.");
        CommandFailure { code: "not_settled", status: 4, message }
    }
}

fn done(text: String, json: Value) -> Finished {
    Report { human: format!("  {text}"), json }.into()
}

fn groups_text(groups: &[Vec<NodeId>]) -> String {
    groups.iter().map(nodes_text).collect::<Vec<_>>().join(" | ")
}

pub fn status_of(answer: Option<&Answer>) -> u8 {
    match answer {
        Some(Answer::Approved(_)) => 0,
        Some(Answer::Refused(_)) => 1,
        Some(Answer::Conflict) => 2,
        _ => 4,
    }
}

pub fn none_runs() -> CommandFailure {
    CommandFailure { code: "no_node", status: 3, message: "no node is running; revive one".to_owned() }
}

pub fn not_running(NotRunning(node): &NotRunning) -> CommandFailure {
    CommandFailure {
        code: "no_node",
        status: 3,
        message: format!("node {node} is not running; revive {node} starts it"),
    }
}

fn of_cluster(error: &ClusterError) -> CommandFailure {
    match error {
        ClusterError::NotRunning(error) => not_running(error),
        ClusterError::Halted { .. } => CommandFailure::damage(error.to_string()),
        ClusterError::Store { node, error } => CommandFailure::damage(format!("the store of node {node}: {error}")),
    }
}

/// Returns the error for an unreadable store.
pub fn broken(error: anyhow::Error) -> CommandFailure {
    CommandFailure::damage(format!("{error:#}"))
}

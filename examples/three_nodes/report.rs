//! The results of the transfers, for people and for programs.

use anyhow::{Context as _, Result};
use paxos_banking::actors::message::BankView;
use paxos_banking::actors::narration::{decision_text, settles_text};
use paxos_banking::cli::{Output, say};
use paxos_banking::client::{Outcome, Receipt, Refusal};
use paxos_banking::cluster::Cluster;
use paxos_banking::ledger::{Answer, Genesis};
use paxos_banking::node::Node;
use paxos_banking::render::{
    balances_json, balances_text, block_json, entry_json, genesis_json, refusal_json, transfer_text,
};
use paxos_banking::types::{AccountId, Amount, Height, NodeId, TransferId, UnitTable};
use serde_json::{Value, json};

use crate::bank::Bank;
use crate::text::node_lines;
use crate::{Transfer, print_chain, read_chain, wait_for_same_height};

/// The output of a run. Text is printed as things happen, and JSON as one object at the end.
pub struct Report {
    genesis: Genesis,
    output: Output,
    decided: Vec<Decided>,
}

impl Report {
    pub fn new(genesis: Genesis, output: Output) -> Self {
        Self { genesis, output, decided: Vec::new() }
    }

    /// Prints a line, unless the output is for programs.
    pub fn say(&self, text: &str) {
        if self.output == Output::Human {
            say(text);
        }
    }

    /// Prints and records the decision that a home has just made.
    pub async fn add_decision(&mut self, cluster: &Cluster, transfer: Transfer, receipt: Receipt) -> Result<()> {
        let decided = Decided::read(cluster, transfer, receipt).await?;
        self.say(&decided.sentence());
        self.record(decided);
        Ok(())
    }

    /// Records a decision for the JSON object.
    pub fn record(&mut self, decided: Decided) {
        self.decided.push(decided);
    }

    /// Waits until all running nodes have applied the last block. Prints their state, and the chain.
    pub async fn finish(self, cluster: &Cluster) -> Result<()> {
        wait_for_same_height(cluster, cluster.nodes()).await?;
        let first = cluster.node(*cluster.nodes().first().context("no node is running")?)?;
        match self.output {
            Output::Human => self.print_text(cluster, first).await,
            Output::Json => self.print_json(cluster, first).await,
        }
    }

    async fn print_text(&self, cluster: &Cluster, chain_of: &Node) -> Result<()> {
        say("\nThe nodes:");
        for node in cluster.nodes() {
            let view = cluster.node(node)?.bank().await?;
            for line in node_lines(node, &view) {
                say(&line);
            }
        }
        say("\nThe chain, which is the same on every running node:");
        say(&format!("  0  {}  genesis: {} each", self.genesis.id().short(), opening(&self.genesis)));
        print_chain(chain_of, say).await
    }

    async fn print_json(&self, cluster: &Cluster, chain_of: &Node) -> Result<()> {
        let transfers: Vec<_> = self.decided.iter().map(Decided::json).collect();
        let mut nodes = serde_json::Map::new();
        for node in cluster.nodes() {
            nodes.insert(node.to_string(), node_json(&cluster.node(node)?.bank().await?));
        }
        let mut blocks = vec![genesis_json(&self.genesis)];
        blocks.extend(read_chain(chain_of, Height(0)).await?.iter().map(|block| block_json(block)));
        say(&json!({ "transfers": transfers, "nodes": nodes, "blocks": blocks }).to_string());
        Ok(())
    }
}

/// A transfer with its decision, and with the state of its home at that time.
pub struct Decided {
    pub transfer: Transfer,
    answer: Answer,
    height: Height,
    spendable: Amount,
}

impl Decided {
    /// Reads the state of the home that has just decided this transfer.
    pub async fn read(cluster: &Cluster, transfer: Transfer, receipt: Receipt) -> Result<Self> {
        let view = cluster.node(transfer.from.home())?.bank().await?;
        let spendable = view.spendable.get(&transfer.from).copied().unwrap_or_default();
        let answer = match receipt.outcome {
            Outcome::Approved(approval) => Answer::Approved(approval),
            Outcome::Refused(grounds) => Answer::Refused(grounds),
            Outcome::Unknown(_) => Answer::Pending,
        };
        Ok(Self { transfer, answer, height: view.height, spendable })
    }

    pub fn sentence(&self) -> String {
        let Transfer { from, to, amount } = self.transfer;
        let outcome = decision_text(&self.answer, Some((from, self.spendable)), &UnitTable::default());
        format!("{:<10} {outcome}", transfer_text(from, to, amount))
    }

    fn json(&self) -> Value {
        let reason = match &self.answer {
            Answer::Refused(grounds) => {
                let not_heard = match grounds.refusal() {
                    Refusal::InsufficientFunds { not_heard, .. } => not_heard.iter().map(NodeId::as_str).collect(),
                    _ => Vec::new(),
                };
                // Some refusals need no state, but the report has it for each decision.
                json!({
                    "code": grounds.refusal().code(),
                    "height": grounds.height().unwrap_or(self.height),
                    "spendable": grounds.spendable().unwrap_or(self.spendable),
                    "not_heard": not_heard,
                })
            }
            _ => Value::Null,
        };
        let outcome = if reason.is_null() { "approved" } else { "refused" };
        let Transfer { from, to, amount } = self.transfer;
        json!({ "from": from, "to": to, "amount": amount, "outcome": outcome, "reason": reason })
    }
}

/// Formats the state of a node for programs.
pub fn node_json(view: &BankView) -> Value {
    json!({
        "height": view.height,
        "tip": view.tip,
        "settled": balances_json(&view.settled),
        "spendable": balances_json(&view.spendable),
        "log": view.log.iter().map(entry_json).collect::<Vec<_>>(),
    })
}

/// Describes the blocks after a height, and the balances after them.
pub async fn settled_lines(bank: &Bank, node: NodeId, after: Height, view: &BankView) -> Result<Vec<String>> {
    let blocks = bank.chain(node, after).await?;
    let mut lines: Vec<_> = blocks.iter().map(|block| settles_text(block, &UnitTable::default())).collect();
    if !blocks.is_empty() {
        lines.push(format!("Balances: {}.", balances_text(&view.settled)));
    }
    Ok(lines)
}

/// Describes the outcome of a transfer or an opening, with advice if it is unknown.
pub fn outcome_text(answer: Option<&Answer>, id: TransferId, spendable: Option<(AccountId, Amount)>) -> String {
    match answer {
        Some(answer) => decision_text(answer, spendable, &UnitTable::default()),
        None => format!("unknown: no decision has arrived. Look it up with: outcome {id}"),
    }
}

/// Formats an outcome for programs, like `paxbank transfer`.
pub fn outcome_json(id: TransferId, what: &str, answer: Option<&Answer>) -> Value {
    let (outcome, approval, reason) = match answer {
        Some(Answer::Approved(approval)) => ("approved", Some(approval), Value::Null),
        Some(Answer::Refused(grounds)) => ("refused", None, refusal_json(grounds)),
        _ => ("unknown", None, json!({ "code": "pending", "message": "no decision has arrived" })),
    };
    let (origin, seq) = (approval.map(|approval| approval.origin), approval.map(|approval| approval.seq));
    let height = approval.and_then(|approval| approval.height);
    json!({
        "id": id, "what": what, "outcome": outcome, "origin": origin, "seq": seq, "height": height, "reason": reason,
    })
}

fn opening(genesis: &Genesis) -> Amount {
    genesis.opening().values().next().copied().unwrap_or_default()
}

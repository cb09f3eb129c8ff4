//! A replicated bank of three nodes in one process.
//!
//! This file starts the nodes, pays, and prints the chain, with the library's public API alone. The worked example
//! (`story.rs`) and the prompt (`interactive.rs`) build on it. `three_nodes --help` lists the flags.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Result, bail};
use paxos_banking::client::{Client, Order, OrderResult, Receipt, Refusal};
use paxos_banking::cluster::{Cluster, ClusterConfig, Tap};
use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::{Block, Genesis};
use paxos_banking::node::Node;
use paxos_banking::render::{entries, entry_text};
use paxos_banking::types::{AccountId, Amount, Height, NodeId};

/// Returns block 0 of a bank with the nodes A, B and C. Each is the home of one account, which has its name.
fn genesis(opening: Amount) -> Result<Genesis> {
    let nodes: [NodeId; 3] = ["A".parse()?, "B".parse()?, "C".parse()?];
    Ok(Genesis::with_equal_openings(nodes, opening)?)
}

/// Starts the nodes, and waits until they serve clients. `tap` sees each message between them, and may drop it.
async fn start(config: ClusterConfig, tap: Tap) -> Result<Cluster> {
    let cluster = Cluster::start(config, Entropy::from_os(), tap).await?;
    cluster.wait_until_connected().await?;
    // The stores may be those of an earlier run, which ended while one node was behind.
    wait_for_same_height(&cluster, cluster.nodes()).await?;
    Ok(cluster)
}

/// Makes a payment. The payer's home approves it locally if it has the funds, and otherwise runs Paxos first.
async fn pay(bank: &Client, Transfer { from, to, amount }: Transfer) -> Result<Receipt> {
    let receipt = bank.send(&Order::pay(from, to, amount)).await?;
    match receipt.result() {
        OrderResult::Unknown(unknown) => bail!("the transfer {} got no decision: {}", unknown.id, unknown.why),
        OrderResult::Refused(Refusal::TooLate) => bail!("the nodes did not decide a transfer in time"),
        OrderResult::Paid { .. } | OrderResult::Refunded { .. } | OrderResult::Refused(_) => Ok(receipt),
    }
}

/// Prints a line for each block after the genesis: its height, its hash and its entries.
async fn print_chain(node: &Node, print: impl Fn(&str)) -> Result<()> {
    for block in read_chain(node, Height(0)).await? {
        let entries: Vec<String> = entries(&block).map(|entry| entry_text(&entry)).collect();
        let entries = if entries.is_empty() { "empty".to_owned() } else { entries.join(", ") };
        print(&format!("  {}  {}  {entries}", block.height(), block.hash().short()));
    }
    Ok(())
}

/// Runs `three_nodes FILE`: starts the nodes, pays one transfer after the other, and prints the chain.
async fn run_transfers(config: ClusterConfig, transfers: &[Transfer], mut report: report::Report) -> Result<()> {
    let cluster = start(config, Box::new(|_message| true)).await?;
    let bank = cluster.client();
    for &transfer in transfers {
        let receipt = pay(&bank, transfer).await?;
        report.add_decision(&cluster, transfer, receipt).await?;
    }
    // Prints the balances and calls `print_chain`, or prints both as JSON.
    report.finish(&cluster).await
}

/// An amount that one account pays to another.
#[derive(Clone, Copy)]
struct Transfer {
    from: AccountId,
    to: AccountId,
    amount: Amount,
}

/// Reads the blocks above a height from the store of a node.
async fn read_chain(node: &Node, after: Height) -> Result<Vec<Arc<Block>>> {
    const PAGE_BYTES: usize = 4 << 20;
    let height = node.bank().await?.height;
    let mut blocks: Vec<Arc<Block>> = Vec::new();
    let mut next = after.next();
    while next <= height {
        blocks.extend(node.blocks(next, height, PAGE_BYTES).await??);
        next = blocks.last().map_or(next, |block| block.height().next());
    }
    Ok(blocks)
}

/// Waits until these nodes have applied the newest block that any of them has. Returns its height.
async fn wait_for_same_height(cluster: &Cluster, nodes: BTreeSet<NodeId>) -> Result<Height> {
    let mut height = Height(0);
    for &node in &nodes {
        height = height.max(cluster.node(node)?.bank().await?.height);
    }
    for &node in &nodes {
        cluster.applied(node, height).await?;
    }
    Ok(height)
}

// The rest of the program. These files also use helpers of the `paxbank` command, which are not public API.
mod arguments;
mod bank;
mod interactive;
mod program;
mod reads;
mod report;
mod story;
mod text;

fn main() -> std::process::ExitCode {
    paxos_banking::cli::with_large_stack(program::main)
}

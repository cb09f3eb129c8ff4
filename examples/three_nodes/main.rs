//! A replicated bank of three nodes in one process.
//!
//! This file starts the nodes, pays, and prints the chain, with the library's public API alone. The worked example
//! (`story.rs`) and the prompt (`interactive.rs`) build on it. `three_nodes --help` lists the flags.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Result, bail};
use paxos_banking::cluster::{Cluster, ClusterConfig, Tap};
use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::{Answer, Block, Genesis, Request, Wait};
use paxos_banking::node::Node;
use paxos_banking::render::{entries, entry_text};
use paxos_banking::types::{AccountId, Amount, Height, NodeId, TransferId};

/// Returns block 0 of a bank with the nodes A, B and C. Each is the home of one account, which has its name.
fn genesis(opening: Amount) -> Result<Genesis> {
    let nodes: [NodeId; 3] = ["A".parse()?, "B".parse()?, "C".parse()?];
    Ok(Genesis::with_equal_openings(nodes, opening)?)
}

/// Starts the nodes, and waits until they serve clients. `tap` sees each message between them, and may drop it.
async fn start(config: ClusterConfig, tap: Tap) -> Result<Cluster> {
    let cluster = Cluster::start(config, Entropy::from_os(), tap).await?;
    cluster.complete().await?;
    // The stores may be those of an earlier run, which ended while one node was behind.
    wait_for_same_height(&cluster, cluster.nodes()).await?;
    Ok(cluster)
}

/// Sends a transfer to the home of its payer. The home approves alone if it can, and otherwise runs Paxos first.
async fn pay(cluster: &Cluster, Transfer { from, to, amount }: Transfer) -> Result<Answer> {
    let request = Request { id: new_id(), from, to, amount, wait: Wait::Local };
    match cluster.transfer(request).await? {
        answer @ (Answer::Approved(_) | Answer::Refused(_)) => Ok(answer),
        other => bail!("the transfer {} got no decision but {other:?}", request.id),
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
    for &transfer in transfers {
        let answer = pay(&cluster, transfer).await?;
        report.add_decision(&cluster, transfer, answer).await?;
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

/// Returns the id for a new request. Ids begin with the time, because a home remembers only the newest ones.
#[allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "a client may read the wall clock")]
fn new_id() -> TransferId {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    let now_ms = u64::try_from(now.as_millis()).unwrap_or(u64::MAX);
    TransferId::from_parts(now_ms, Entropy::from_os().wide())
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
mod wire;

fn main() -> std::process::ExitCode {
    program::main()
}

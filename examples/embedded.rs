//! A bank inside your own program: three nodes accept payments, one of them crashes, and it catches up afterwards.
//!
//! Run it with `cargo run --example embedded`. To copy it into your own crate, add these dependencies:
//!
//! ```toml
//! actix-rt = "2"
//! paxos-banking = { path = "../PAXOS-Banking", default-features = false, features = ["node"] }
//! ```

use std::error::Error;

use paxos_banking::client::{Client, Order, OrderResult};
use paxos_banking::cluster::{Cluster, ClusterConfig};
use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::Genesis;
use paxos_banking::store::StoreAddress;
use paxos_banking::types::{AccountId, Amount, NodeId};

#[actix_rt::main]
async fn main() -> Result<(), Box<dyn Error>> {
    // Each node is the home site of one account, which has the node's name and starts with 100.
    let [a, b, c]: [NodeId; 3] = ["A".parse()?, "B".parse()?, "C".parse()?];
    let genesis = Genesis::with_equal_openings([a, b, c], Amount::new(100))?;
    let config = ClusterConfig::new(genesis, StoreAddress::Memory);
    // The closure sees each message between the nodes, and would drop it by returning false.
    let mut cluster = Cluster::start(config, Entropy::from_os(), Box::new(|_message| true)).await?;
    // Wait until all nodes are connected and serve clients.
    cluster.wait_until_connected().await?;
    let bank = cluster.client();

    pay(&bank, "A", "B", 30).await?;
    // A has only 70 left, so this payment is refused with `insufficient_funds`.
    pay(&bank, "A", "B", 500).await?;

    println!("C crashes. A and B are a quorum, so they go on without it.");
    cluster.kill(c).await;
    pay(&bank, "B", "C", 120).await?;

    println!("C restarts, and fetches the blocks that it has missed.");
    cluster.revive(c).await?;
    // `seen` is the height of the newest block that the client has heard of.
    cluster.applied(c, bank.seen()).await?;
    for (account, balance) in cluster.node(c)?.bank().await?.settled {
        println!("  C knows that {account} has {balance}");
    }
    Ok(())
}

/// Makes a payment, waits until it is settled in a block, and prints the result.
async fn pay(bank: &Client, from: &str, to: &str, amount: u64) -> Result<(), Box<dyn Error>> {
    let payer: AccountId = from.parse()?;
    let order = Order::pay(payer, to.parse()?, Amount::new(amount)).settled();
    match bank.send(&order).await?.result() {
        OrderResult::Paid { amount } => println!("{from} paid {amount} to {to}"),
        OrderResult::Refunded { amount } => println!("{from} paid {amount} to {to} earlier, and got it back"),
        OrderResult::Refused(refusal) => println!("{from} cannot pay {amount} to {to}: {}", refusal.code()),
        OrderResult::Unknown(unknown) => println!("payment {} may have been made: {}", unknown.id, unknown.why),
    }
    Ok(())
}

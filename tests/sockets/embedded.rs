//! Tests of an embedded cluster and its clients that are too slow for the unit tests.

use std::time::Duration;

use paxos_banking::client::{Order, OrderResult};
use paxos_banking::cluster::{Cluster, ClusterConfig};
use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::Genesis;
use paxos_banking::store::StoreAddress;
use paxos_banking::types::Amount;

use crate::bank::account;

fn pay(from: &str, to: &str, amount: u64) -> Order {
    Order::pay(account(from), account(to), Amount::new(amount))
}

#[actix_rt::test]
async fn a_second_client_pays_more_references_than_the_ledger_remembers() {
    let genesis = Genesis::with_equal_openings(["A", "B", "C"].map(|name| name.parse().unwrap()), Amount::new(100_000));
    let config = ClusterConfig::new(genesis.unwrap(), StoreAddress::Memory);
    let cluster = Cluster::start(config, Entropy::from_seed(1), Box::new(|_| true)).await.unwrap();
    cluster.wait_until_connected().await.unwrap();
    let first_order = pay("A", "B", 1).reference("first").settled();
    let paid = OrderResult::Paid { amount: Amount::new(1) };
    assert_eq!(cluster.client().send(&first_order).await.unwrap().result(), paid);

    let second = cluster.client();
    for batch in 0..70 {
        let legs = (0..1_000).map(|row| pay("A", "B", 1).reference(&format!("{batch}-{row}")));
        for receipt in second.send(&Order::batch(legs).settled().within(Duration::from_secs(60))).await.unwrap() {
            assert_eq!(receipt.unwrap().result(), paid, "batch {batch}");
        }
    }

    assert_eq!(second.send(&first_order).await.unwrap().result(), paid);
    let view = cluster.node("A".parse().unwrap()).unwrap().bank().await.unwrap();
    assert_eq!(view.spendable[&account("A")], Amount::new(29_999));
}

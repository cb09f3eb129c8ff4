use std::assert_matches;
use std::time::Duration;

use super::*;
use crate::client::{Order, OrderResult, PaymentsQuery, ReadLevel, Refusal};
use crate::ledger::{Answer, Approval, Opening, Request, Wait};
use crate::types::{AccountId, Amount, Seq};

fn account(text: &str) -> AccountId {
    text.parse().unwrap()
}

#[actix_rt::test]
async fn all_nodes_know_and_use_a_new_account() {
    let nodes = ["A", "B", "C"].map(|name| name.parse().unwrap());
    let genesis = Genesis::with_equal_openings(nodes, Amount::new(100)).unwrap();
    let config = ClusterConfig::new(genesis, StoreAddress::Memory);
    let mut cluster = Cluster::start(config, Entropy::from_seed(1), Box::new(|_| true)).await.unwrap();
    cluster.wait_until_connected().await.unwrap();
    let opening = |id: u128, wait| Opening { id: id.into(), account: account("new@B"), wait };
    let approved = cluster.node(nodes[1]).unwrap().open(opening(1, Wait::Settled)).await.unwrap();
    let Answer::Approved(Approval { height: Some(height), seq: Seq(1), .. }) = approved else { panic!("{approved:?}") };
    for node in nodes {
        cluster.applied(node, height).await.unwrap();
        let view = cluster.node(node).unwrap().bank().await.unwrap();
        assert_eq!(view.settled[&account("new@B")], Amount::ZERO);
        assert_eq!(view.spendable.contains_key(&account("new@B")), node == nodes[1], "at its home");
    }
    let transfer = |id: u128, from: &str, to: &str| {
        let (from, to, amount) = (account(from), account(to), Amount::new(40));
        cluster.node(from.home()).unwrap().transfer(Request { id: id.into(), from, to, amount, wait: Wait::Settled })
    };
    assert_matches!(transfer(2, "A", "new@B").await, Ok(Answer::Approved(_)));
    assert_matches!(transfer(3, "new@B", "C").await, Ok(Answer::Approved(_)), "it asks what it has got by now");
    cluster.kill(nodes[1]).await;
    assert_eq!(cluster.node(nodes[1]).err(), Some(NotRunning(nodes[1])));
    cluster.revive(nodes[1]).await.unwrap();
    cluster.ready(nodes[1]).await.unwrap();
    assert_eq!(cluster.node(nodes[1]).unwrap().open(opening(1, Wait::Local)).await, Ok(approved), "R10");
    let again = cluster.node(nodes[1]).unwrap().open(opening(4, Wait::Local)).await.unwrap();
    assert_matches!(again.refusal(), Some(Refusal::AccountExists { .. }), "{again:?}");
}

#[actix_rt::test]
async fn a_caller_that_waits_for_a_cluster_misses_no_event_of_its_start() {
    let nodes = ["A", "B", "C"].map(|name| name.parse().unwrap());
    let genesis = Genesis::with_equal_openings(nodes, Amount::new(100)).unwrap();
    for seed in 0..100 {
        let config = ClusterConfig::new(genesis.clone(), StoreAddress::Memory);
        let cluster = Cluster::start(config, Entropy::from_seed(seed), Box::new(|_| true)).await.unwrap();
        let complete = tokio::time::timeout(Duration::from_secs(30), cluster.wait_until_connected()).await;
        assert_matches!(complete, Ok(Ok(())), "start {seed}: {complete:?}");
    }
}

#[actix_rt::test]
async fn links_notice_a_partition_and_its_end() {
    let [a, b, c] = ["A", "B", "C"].map(|name| name.parse().unwrap());
    let genesis = Genesis::with_equal_openings([a, b, c], Amount::new(100)).unwrap();
    let config = ClusterConfig::new(genesis, StoreAddress::Memory);
    let mut cluster = Cluster::start(config, Entropy::from_seed(1), Box::new(|_| true)).await.unwrap();
    cluster.wait_until_connected().await.unwrap();
    cluster.partition(&[vec![c]]);
    assert!(cluster.hears(a, b) && !cluster.hears(b, c) && cluster.hears(c, c));
    cluster.wait_until_connected().await.unwrap();
    let collected = cluster.node(a).unwrap().collect().await.unwrap();
    assert_eq!(collected.not_heard, [c].into(), "nobody waits for who is cut off");
    let transfer = |id: u128, from: &str, to: &str, wait| {
        let (from, to, amount) = (account(from), account(to), Amount::new(40));
        cluster.node(from.home()).unwrap().transfer(Request { id: id.into(), from, to, amount, wait })
    };
    let settled = transfer(1, "A", "C", Wait::Settled).await.unwrap();
    let Answer::Approved(Approval { height: Some(height), .. }) = settled else { panic!("{settled:?}") };
    assert_matches!(transfer(2, "C", "A", Wait::Local).await, Ok(Answer::Approved(_)), "each home approves alone");
    assert_eq!(cluster.node(c).unwrap().bank().await.unwrap().height, Height(0));
    cluster.kill(c).await;
    cluster.revive(c).await.unwrap();
    cluster.partition(&[]);
    cluster.wait_until_connected().await.unwrap();
    cluster.applied(c, height).await.unwrap();
    assert!(cluster.node(a).unwrap().collect().await.unwrap().not_heard.is_empty());
}

/// Starts three nodes with 100 each, which remember only their last few ids.
async fn cluster_with_client() -> (Cluster, Client) {
    let nodes = ["A", "B", "C"].map(|name| name.parse().unwrap());
    let genesis = Genesis::with_equal_openings(nodes, Amount::new(100)).unwrap();
    let mut config = ClusterConfig::new(genesis, StoreAddress::Memory);
    config.limits.ids_remembered_max = 8;
    let cluster = Cluster::start(config, Entropy::from_seed(1), Box::new(|_| true)).await.unwrap();
    cluster.wait_until_connected().await.unwrap();
    let client = cluster.client();
    (cluster, client)
}

fn pay(from: &str, to: &str, amount: u64) -> Order {
    Order::pay(account(from), account(to), Amount::new(amount))
}

fn paid(amount: u64) -> OrderResult {
    OrderResult::Paid { amount: Amount::new(amount) }
}

async fn use_a_client_across_a_crash() {
    let (mut cluster, client) = cluster_with_client().await;
    let result = async |order: Order| client.send(&order).await.unwrap().result();
    let within = Duration::from_secs(60);
    let b = "B".parse().unwrap();

    assert_eq!(client.send(&Order::open(account("card@B")).settled()).await.unwrap().result(), paid(0));
    assert_eq!(result(pay("A", "card@B", 50).settled()).await, paid(50));
    let sale = pay("card@B", "C", 20).reference("sale").settled();
    assert_eq!(result(sale.clone()).await, paid(20));
    assert_eq!(result(Order::refund_of("sale", None).reference("void").settled()).await, paid(20));

    cluster.kill(b).await;
    let error = client.send(&pay("B", "A", 1).within(Duration::from_millis(100))).await.unwrap_err();
    assert!(error.to_string().contains("node B"), "{error}");
    assert_eq!(result(pay("A", "card@B", 5).settled()).await, paid(5));

    cluster.revive(b).await.unwrap();
    cluster.wait_until_connected().await.unwrap();
    assert_eq!(result(sale).await, OrderResult::Refunded { amount: Amount::new(20) });
    let balance = client.whole_balance(account("card@B"), ReadLevel::Fresh, within).await.unwrap();
    assert_eq!(balance.told.total, Amount::new(55));
    let payments = client.list_payments(&PaymentsQuery::default(), within).await.unwrap().told.payments;
    assert_eq!(payments.iter().map(|payment| payment.amount.units()).collect::<Vec<_>>(), [5, 20, 20, 50]);
    assert_eq!(client.status().await.unwrap().nodes.values().flatten().count(), 3);
}

#[actix_rt::test]
async fn a_client_of_a_cluster_pays_refunds_and_reads_across_a_crash() {
    use_a_client_across_a_crash().await;
}

#[actix_rt::test]
async fn a_client_of_a_cluster_also_works_in_paused_time() {
    tokio::time::pause();
    use_a_client_across_a_crash().await;
}

#[actix_rt::test]
async fn a_paused_clock_does_not_advance_while_a_store_in_memory_writes() {
    tokio::time::pause();
    let (_cluster, client) = cluster_with_client().await;
    for _ in 0..20 {
        // Let the nodes become idle, so that only timers are left to wait for.
        tokio::time::sleep(Duration::from_secs(1)).await;
        let began = tokio::time::Instant::now();
        assert_eq!(client.send(&pay("A", "B", 1)).await.unwrap().result(), paid(1));
        assert_eq!(began.elapsed(), Duration::ZERO);
    }
}

#[actix_rt::test]
async fn a_client_knows_a_unit_as_soon_as_it_has_set_it() {
    tokio::time::pause();
    let (_cluster, client) = cluster_with_client().await;
    let (euro, within) = ("EUR".parse().unwrap(), Duration::from_secs(60));
    // Each new connection would also report the unit, so open them all first.
    client.status().await.unwrap();
    assert!(client.unit(within).await.unwrap().is_none());
    client.name_unit(euro, within).await.unwrap();
    assert_eq!(client.unit(within).await.unwrap(), euro);
}

#[actix_rt::test]
async fn a_till_of_a_cluster_sells_during_a_partition() {
    let (mut cluster, client) = cluster_with_client().await;
    let c = "C".parse().unwrap();
    let till = client.till_at(c);
    assert_eq!(till.send(&pay("C", "A", 1).settled()).await.unwrap().result(), paid(1));
    cluster.partition(&[vec![c]]);
    cluster.wait_until_connected().await.unwrap();
    assert_eq!(till.send(&pay("C", "A", 5)).await.unwrap().result(), paid(5));
    let refused = till.send(&pay("B", "C", 5)).await.unwrap().result();
    assert_matches!(refused, OrderResult::Refused(Refusal::CutOff { .. }));
}

#[actix_rt::test]
async fn an_unused_id_is_refused_as_expired_once_its_home_has_forgotten_newer_ones() {
    let (_cluster, client) = cluster_with_client().await;
    for _ in 0..20 {
        assert_eq!(client.send(&pay("A", "B", 1).settled()).await.unwrap().result(), paid(1));
    }
    let receipt = client.send(&pay("A", "B", 1).id(1.into())).await.unwrap();
    assert_eq!(receipt.result(), OrderResult::Refused(Refusal::Expired));
}

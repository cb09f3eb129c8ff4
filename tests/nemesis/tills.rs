//! Sells the same stock at all sites while one of them is disconnected. The other sites must not wait for it, and no
//! unit may be sold twice.
//!
//! A site is the location of a node, and a till is a client that sells there.
//!
//! `TILLS_ROUNDS` sets the number of rounds (default 10).

use std::assert_matches;
use std::time::Duration;

use futures_util::future::join_all;
use paxos_banking::client::{Client, Order, Outcome, ReadLevel, Unknown};
use paxos_banking::types::{AccountId, Amount};

use crate::common::bank::{Bank, NAMES, Stores, account, node};
use crate::common::process::PATIENCE;
use crate::namespaces::in_a_network;
use crate::network::{Network, Rule};

const STOCK: u64 = 30;
const TILLS_AT_EACH_SITE: usize = 2;

/// Sells single units at a site until its payments are refused. Returns the number of units sold.
async fn sell(client: &Client, stock: AccountId, site: &str, within: Duration) -> u64 {
    let (from, shop) = (stock.at(node(site)).unwrap(), account(site));
    for sold in 0.. {
        let payment = Order::pay(from, shop, Amount::new(1)).id(client.new_id_for(from)).within(within);
        loop {
            match client.send(&payment).await.map(|receipt| receipt.outcome) {
                Ok(Outcome::Approved(_)) => break,
                Ok(Outcome::Refused(_)) => return sold,
                // The answer was lost, so the payment is repeated with the same id.
                Ok(Outcome::Unknown(Unknown { .. })) => {}
                Err(error) => panic!("{site}: {error}"),
            }
        }
    }
    unreachable!("the stock ends")
}

async fn sell_everywhere(client: &Client, stock: AccountId, within: Duration) -> [u64; 3] {
    let tills = NAMES.map(|site| join_all((0..TILLS_AT_EACH_SITE).map(move |_| sell(client, stock, site, within))));
    let sold = join_all(tills).await;
    [0, 1, 2].map(|site| sold[site].iter().sum())
}

async fn round(network: &Network, client: &Client, number: usize) -> [u64; 3] {
    let stock = AccountId::new(&format!("stock{number}"), node("A")).unwrap();
    let opening = Order::open(stock).settled().within(PATIENCE);
    assert_matches!(client.send(&opening).await.unwrap().outcome, Outcome::Approved(_));
    let filled = Order::pay(account("A"), stock, Amount::new(STOCK)).settled().within(PATIENCE);
    assert_matches!(client.send(&filled).await.unwrap().outcome, Outcome::Approved(_));
    // Each site sells a unit first, so that it has a share of the stock.
    for site in NAMES {
        let from = stock.at(node(site)).unwrap();
        let payment = Order::pay(from, account(site), Amount::new(1)).within(PATIENCE);
        assert_matches!(client.send(&payment).await.unwrap().outcome, Outcome::Approved(_));
    }
    let alone = NAMES[number % NAMES.len()];
    let others = NAMES.into_iter().filter(|name| *name != alone);
    let rules: Vec<_> = others
        .flat_map(|other| [Rule::Drop { at: alone, from: other }, Rule::Drop { at: other, from: alone }])
        .collect();
    for rule in &rules {
        network.add(*rule);
    }
    let sold_while_cut = sell_everywhere(client, stock, Duration::from_millis(400)).await;
    for rule in &rules {
        network.remove(*rule);
    }
    let rest = sell_everywhere(client, stock, PATIENCE).await;
    let sold = 3 + sold_while_cut.iter().chain(&rest).sum::<u64>();
    assert_eq!(sold, STOCK, "round {number}, {alone} cut off: {sold_while_cut:?}, then {rest:?}");
    for site in NAMES {
        let left = client.balance(stock.at(node(site)).unwrap(), ReadLevel::Fresh, PATIENCE).await.unwrap().told;
        assert_eq!(left.spendable, Some(Amount::ZERO), "round {number}: {site}");
    }
    sold_while_cut
}

async fn tills(network: &Network) {
    let rounds = std::env::var("TILLS_ROUNDS").map_or(10, |rounds| rounds.parse().unwrap());
    let mut bank = Bank::prepared(Stores::Redb, STOCK * rounds as u64).await;
    bank.places = NAMES.map(|name| (name, network.place(name))).into();
    for name in NAMES {
        bank.run(name).await;
    }
    bank.all_ready().await;
    let client = bank.client();
    let mut sold = [0; 3];
    for number in 0..rounds {
        let sold_while_cut = round(network, &client, number).await;
        sold[0] += sold_while_cut[number % 3];
        sold[1] += sold_while_cut.iter().sum::<u64>();
    }
    println!("{rounds} rounds; while a site was cut off {} were sold, {} of them there", sold[1], sold[0]);
    assert!(sold[0] > 0, "who is cut off sells what it has");
}

#[test]
fn all_sites_sell_the_last_units_once_while_one_is_cut_off() {
    in_a_network(tills);
}

//! Simulations of a customer who pays from one account at several sites at the same moment.
//!
//! Each site can spend a part of the account, its share. If a payment needs more, the site must get the money from the
//! other sites. No money may be spent twice. The network loses no messages.
//!
//! A site is the location of a node. An account and all its shares are a purse.

use std::time::Duration;

use futures_util::future::join_all;
use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::{Answer, HomeLimits, Request, Wait};
use paxos_banking::node::Timing;
use paxos_banking::types::{AccountId, Amount, NodeId};
use tokio::time::{sleep, timeout};

use crate::campaign::scripted;
use crate::lines::{Line, Lines};
use crate::network::NetworkQuality;
use crate::seeds::Seeds;
use crate::world::{Setup, World, simulate};

/// Amount that each site can spend from the customer's account at the start.
const PART: u64 = 50;
/// Timeout of a payment. It is much longer than a settlement, so that the test notices payments that block each other.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Returns the account that a site debits when Alice pays there: `alice@A` at site A, and its share at another site.
fn alice(site: NodeId) -> AccountId {
    AccountId::new("alice", "A".parse().unwrap()).unwrap().at(site).unwrap()
}

async fn bank(seed: u64, network_quality: NetworkQuality) -> World {
    // Each site gets accounts with both names. The payments use `alice@A` and its shares `alice..A@B` and `alice..A@C`.
    let more_accounts = &["alice", "alice..A"];
    let (timing, limits) = (Timing::default(), HomeLimits::default());
    let world =
        World::start(Setup { seed, size: 3, opening: PART, more_accounts, network_quality, timing, limits }).await;
    world.wait_until_ready(Duration::from_secs(30)).await;
    world
}

/// Makes payments, each given as site, id, amount and delay in milliseconds. Returns which of them were approved.
async fn pay_all(world: &World, payments: &[(usize, u128, u64, u64)]) -> Vec<bool> {
    let nodes = world.nodes();
    let pay = async |(site, id, amount, after_ms): (usize, u128, u64, u64)| {
        sleep(Duration::from_millis(after_ms)).await;
        let (from, to) = (alice(nodes[site]), AccountId::of_node(nodes[site]));
        let request = Request { id: id.into(), from, to, amount: Amount::new(amount), wait: Wait::Local };
        let number = world.record.borrow_mut().asked_directly(request);
        match timeout(TIMEOUT, world.node(nodes[site]).unwrap().transfer(request)).await {
            Ok(Ok(answer @ (Answer::Approved(_) | Answer::Refused(_)))) => {
                world.record.borrow_mut().answered(number, answer.clone());
                matches!(answer, Answer::Approved(_))
            }
            other => world.fail(&format!("{request:?} has no end: {other:?}")),
        }
    };
    join_all(payments.iter().map(|payment| pay(*payment))).await
}

/// Spends all money of site A first. Then sites B and C, which have half of the rest each, make one payment each at the
/// same moment. Checks that exactly one of these two payments is approved.
async fn compete_for_money(ids: [u128; 2], amounts: [u64; 2]) {
    let mut world = bank(1, NetworkQuality::CALM).await;
    let line = Line { delay: Duration::from_millis(10), lost_percent: 0, bytes_per_second: 1_000_000_000 };
    let nodes = world.nodes();
    // A would get more money ahead of need (S8) if the others ran. They start again with the new links.
    world.kill(nodes[1]).await;
    world.kill(nodes[2]).await;
    assert_eq!(pay_all(&world, &[(0, 9, PART, 0)]).await, [true]);
    let ways = nodes.iter().flat_map(|from| nodes.iter().map(move |to| (*from, *to)));
    world.set_distant_links(Lines::new(ways.map(|way| (way, line)).collect())).await;
    sleep(TIMEOUT).await;
    let approved = pay_all(&world, &[(1, ids[0], amounts[0], 0), (2, ids[1], amounts[1], 0)]).await;
    assert_eq!(approved.iter().filter(|approved| **approved).count(), 1, "ids {ids:?}, {amounts:?}: {approved:?}");
    world.assert_no_violation();
}

#[test]
fn shares_of_two_payments_that_need_the_same_money_exactly_one_is_approved() {
    for ids in [[1, 2], [2, 1], [7, 7]] {
        simulate(compete_for_money(ids, [80, 80]));
    }
}

#[test]
fn shares_a_payment_that_exceeds_the_purse_does_not_block_a_smaller_one() {
    simulate(compete_for_money([1, 2], [500, 80]));
}

#[test]
fn shares_a_payment_that_exceeds_the_purse_moves_no_money() {
    let run = async || {
        let world = bank(1, NetworkQuality::CALM).await;
        assert_eq!(pay_all(&world, &[(1, 1, 500, 0)]).await, [false]);
        sleep(TIMEOUT).await;

        let record = world.record.borrow();
        let shares: Vec<_> = world.nodes().into_iter().map(|site| record.chain.tip().balance(alice(site))).collect();
        assert_eq!(shares, [Some(Amount::new(PART)); 3], "S5: money has moved for a payment that it cannot cover");
    };
    scripted("the_purse_moves_no_money", || simulate(run()));
}

async fn customers(seed: u64) -> (usize, usize) {
    let world = bank(seed, NetworkQuality::REORDERING).await;
    let mut random = Entropy::from_seed(!seed);
    let mut below = |bound: u64| random.below(bound);
    let payments: Vec<_> = (1..=12)
        .map(|id| {
            let amount = [5, 20, 60, 100, 140, 400][below(6) as usize];
            (below(3) as usize, id, amount, below(600))
        })
        .collect();
    let approved = pay_all(&world, &payments).await;
    let spent: u64 =
        payments.iter().zip(&approved).filter(|(_, approved)| **approved).map(|(payment, _)| payment.2).sum();
    let left = 3 * PART - spent;
    for (payment, _) in payments.iter().zip(&approved).filter(|(_, approved)| !**approved) {
        // The account never had less money than at the end.
        assert!(payment.2 > left, "{payment:?} was refused, and {left} are left");
    }
    world.assert_no_violation();
    (approved.iter().filter(|approved| **approved).count(), approved.len())
}

#[test]
fn shares_no_payment_is_refused_that_the_final_balance_covers() {
    let mut runs = Vec::new();
    crate::campaign("shares", Seeds::choose(60), |seed| simulate(customers(seed)), |run| runs.push(run));
    let (approved, asked) = runs.iter().fold((0, 0), |sum, run| (sum.0 + run.0, sum.1 + run.1));
    println!("{} runs: {approved} of {asked} payments approved", runs.len());
}

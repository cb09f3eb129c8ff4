//! Measures payments in network round trips. All sites are equally far from each other, and only the network takes
//! virtual time.

use std::assert_matches;
use std::rc::Rc;
use std::time::Duration;

use paxos_banking::ledger::{Answer, HomeLimits, Request, Wait};
use paxos_banking::node::Timing;
use paxos_banking::types::{AccountId, Amount, NodeId};
use tokio::time::{Instant, sleep};

use crate::lines::{Line, Lines};
use crate::network::NetworkQuality;
use crate::world::{Setup, World, simulate};

const ROUND_TRIP: Duration = Duration::from_millis(80);

/// Starts a bank of three homes with this opening balance.
async fn bank(opening: u64) -> World {
    bank_with(opening, ROUND_TRIP).await
}

/// Like [`bank`], with another round trip time.
pub async fn bank_with(opening: u64, round_trip: Duration) -> World {
    let (network_quality, timing, limits) = (NetworkQuality::CALM, Timing::default(), HomeLimits::default());
    let setup = Setup { seed: 1, size: 3, opening, more_accounts: &[], network_quality, timing, limits };
    let mut world = World::start(setup).await;
    let line = Line { delay: round_trip / 2, lost_percent: 0, bytes_per_second: 1_000_000_000 };
    let nodes = world.nodes();
    let ways = nodes.iter().flat_map(|from| nodes.iter().map(move |to| (*from, *to)));
    world.set_distant_links(Lines::new(ways.map(|way| (way, line)).collect())).await;
    world
}

/// Pays the next home. Returns the duration in round trips.
async fn pay(world: &World, home: NodeId, wait: Wait, amount: u64) -> f64 {
    let nodes = world.nodes();
    let index = nodes.iter().position(|node| *node == home).unwrap();
    let (from, to) = (AccountId::of_node(home), AccountId::of_node(nodes[(index + 1) % nodes.len()]));
    let (number, request) = {
        let mut record = world.record.borrow_mut();
        let id = u128::from(record.answers.tick() + 1_000).into();
        let request = Request { id, from, to, amount: Amount::new(amount), wait };
        (record.asked_directly(request), request)
    };
    let began = Instant::now();
    let answer = world.node(home).unwrap().transfer(request).await.unwrap();
    assert_matches!(answer, Answer::Approved(_));
    world.record.borrow_mut().answered(number, answer);
    began.elapsed().as_secs_f64() / ROUND_TRIP.as_secs_f64()
}

#[test]
fn a_payment_is_settled_in_one_round_trip_whichever_node_has_the_ballot() {
    simulate(async {
        let world = bank(1_000_000).await;
        let [a, _, c] = world.nodes()[..] else { unreachable!() };
        // The first payment needs a ballot, so it asks all nodes.
        pay(&world, a, Wait::Settled, 1).await;
        for home in [a, c, a, c] {
            // In this time, the other nodes receive the last block.
            sleep(ROUND_TRIP).await;
            for number in 0..4 {
                let took = pay(&world, home, Wait::Settled, 1).await;
                assert!(took < 1.2, "payment {number} at {home} took {took:.2} round trips");
            }
        }
        world.assert_no_violation();
    });
}

#[test]
fn with_many_callers_the_median_payment_settles_in_about_one_round_trip() {
    simulate(async {
        let world = Rc::new(bank(1_000_000).await);
        let home = world.nodes()[2];
        pay(&world, home, Wait::Settled, 1).await;
        let callers: Vec<_> = (0..100)
            .map(|caller| {
                let world = world.clone();
                tokio::task::spawn_local(async move {
                    let mut took = Vec::new();
                    sleep(Duration::from_millis(caller)).await;
                    for _ in 0..20 {
                        took.push(pay(&world, home, Wait::Settled, 1).await);
                        // Time between two payments of a client.
                        sleep(Duration::from_millis(caller % 5)).await;
                    }
                    took
                })
            })
            .collect();
        let mut took = Vec::new();
        for caller in callers {
            took.extend(caller.await.unwrap());
        }
        took.sort_by(f64::total_cmp);
        let (median, slowest) = (took[took.len() / 2], took[took.len() * 99 / 100]);
        assert!(median < 1.25 && slowest < 2.5, "median {median:.2}, 99 % {slowest:.2} round trips");
        world.assert_no_violation();
    });
}

#[test]
fn distant_homes_rarely_compete_for_the_ballot_and_send_each_block_once() {
    simulate(async {
        let world = Rc::new(bank_with(1_000_000, Duration::from_millis(600)).await);
        let callers: Vec<_> = (0..30)
            .map(|caller| {
                let (world, home) = (world.clone(), world.nodes()[caller % 3]);
                tokio::task::spawn_local(async move {
                    for _ in 0..20 {
                        pay(&world, home, Wait::Settled, 1).await;
                    }
                })
            })
            .collect();
        for caller in callers {
            caller.await.unwrap();
        }
        let record = world.record.borrow();
        let (blocks, accepts) = (record.chain.height().0, record.counts.get("ACCEPTs"));
        let duels = record.counts.get("duels (a proposer outbid)");
        assert!(duels <= 4, "{duels} times a home took the ballot from another, in {blocks} blocks");
        assert!(blocks > 20 && accepts <= 2 * blocks + 4, "{accepts} ACCEPTs for {blocks} blocks and two peers");
        record.assert_no_violation();
    });
}

#[test]
fn money_just_received_from_another_site_can_be_spent_without_a_round_trip() {
    simulate(async {
        let world = bank(1_000).await;
        let [a, _, c] = world.nodes()[..] else { unreachable!() };
        for _ in 0..5 {
            assert!(pay(&world, c, Wait::Local, 800).await < 0.1);
            sleep(ROUND_TRIP * 3).await;
            let took = pay(&world, a, Wait::Local, 1_700).await;
            assert!(took < 0.1, "{took:.2} round trips");
            // The money moves on until each home has its opening balance again: B pays C, and C pays A.
            sleep(ROUND_TRIP * 3).await;
            let b = world.nodes()[1];
            assert!(pay(&world, b, Wait::Local, 1_700).await < 0.1);
            sleep(ROUND_TRIP * 3).await;
            assert!(pay(&world, c, Wait::Local, 900).await < 0.1);
            sleep(ROUND_TRIP * 3).await;
        }
        world.assert_no_violation();
    });
}

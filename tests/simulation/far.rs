//! Nodes at sites (locations) that are far apart, on links that are long, slow or lossy.
//!
//! All links are up, so a payment succeeds exactly if the account has the money, as in a bank without a network.

use std::assert_matches;
use std::collections::BTreeMap;
use std::time::Duration;

use paxos_banking::client::Refusal;
use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::{Answer, HomeLimits, Request, Wait};
use paxos_banking::node::Timing;
use paxos_banking::types::{AccountId, Amount, Height};
use tokio::time::{Instant, timeout};

use crate::lines::{Line, Lines};
use crate::network::NetworkQuality;
use crate::seeds::Seeds;
use crate::world::{Setup, World, simulate};

/// Results of one run.
struct RunStats {
    approved: u64,
    refused: u64,
    slowest: Duration,
}

/// Default timeout of clients.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Gives each site a random connection. They range from a link to the next town to a satellite link.
async fn set_random_links(world: &mut World) {
    let nodes = world.nodes();
    let mut one_of = |of: &[u64]| of[usize::try_from(world.entropy.below(of.len() as u64)).unwrap()];
    let ways: Vec<_> =
        nodes.iter().map(|_| (one_of(&[1, 5, 20, 65, 150]), one_of(&[0, 1, 5]), one_of(&[2, 10, 100]))).collect();
    let mut lines = BTreeMap::new();
    for (from, (a_ms, a_lost, a_mbit)) in nodes.iter().zip(&ways) {
        for (to, (b_ms, b_lost, b_mbit)) in nodes.iter().zip(&ways).filter(|(to, _)| *to != from) {
            let line = Line {
                delay: Duration::from_millis(a_ms + b_ms),
                lost_percent: *a_lost.max(b_lost),
                bytes_per_second: a_mbit.min(b_mbit) * 125_000,
            };
            lines.insert((*from, *to), line);
        }
    }
    world.add_note(format!("{lines:?}"));
    world.set_distant_links(Lines::new(lines)).await;
}

async fn pay(seed: u64, transfers: usize) -> RunStats {
    let opening = 1 + seed % 40;
    let (network_quality, timing, limits) = (NetworkQuality::CALM, Timing::default(), HomeLimits::default());
    let size = if seed % 4 == 3 { 5 } else { 3 };
    let mut world =
        World::start(Setup { seed, size, opening, more_accounts: &[], network_quality, timing, limits }).await;
    set_random_links(&mut world).await;
    let nodes = world.nodes();
    let mut random = Entropy::from_seed(!seed);
    let mut balances = vec![opening; size];
    let mut stats = RunStats { approved: 0, refused: 0, slowest: Duration::ZERO };
    for number in 0..transfers {
        let mut any = |of: usize| usize::try_from(random.below(of as u64)).unwrap();
        let from = any(size);
        let to = (from + 1 + any(size - 1)) % size;
        let amount = 1 + random.below(opening + opening / 2);
        let request = Request {
            id: (number as u128 + 1).into(),
            from: AccountId::of_node(nodes[from]),
            to: AccountId::of_node(nodes[to]),
            amount: Amount::new(amount),
            wait: if random.below(2) == 0 { Wait::Local } else { Wait::Settled },
        };
        let number_asked = world.record.borrow_mut().asked_directly(request);
        let began = Instant::now();
        let answer = timeout(TIMEOUT, world.node(nodes[from]).unwrap().transfer(request)).await;
        let Ok(Ok(answer)) = answer else {
            world.fail(&format!("transfer {number}, {request:?}, has no answer within {TIMEOUT:?}"))
        };
        stats.slowest = stats.slowest.max(began.elapsed());
        world.record.borrow_mut().answered(number_asked, answer.clone());
        match (&answer, balances[from] >= amount) {
            (Answer::Approved(_), true) => {
                balances[from] -= amount;
                balances[to] += amount;
                stats.approved += 1;
            }
            (Answer::Refused(grounds), false) if has_heard_all(grounds.refusal()) => {
                stats.refused += 1;
            }
            _ => world.fail(&format!(
                "after {:?}: transfer {number}, {request:?}: {answer:?}, the account has {}",
                began.elapsed(),
                balances[from]
            )),
        }
        // Now and then there are no payments for a while.
        if random.below(4) == 0 {
            tokio::time::sleep(Duration::from_millis(random.below(4_000))).await;
        }
    }
    world.assert_no_violation();
    stats
}

/// Number of transfers that the other sites settle while C is down.
const MISSED: u64 = 24_000;

async fn catch_up() {
    let (network_quality, timing, limits) = (NetworkQuality::CALM, Timing::default(), HomeLimits::default());
    let setup = Setup { seed: 1, size: 3, opening: MISSED, more_accounts: &[], network_quality, timing, limits };
    let mut world = World::start(setup).await;
    let [a, b, c] = world.nodes()[..] else { unreachable!() };
    let thin = |delay_ms| Line { delay: Duration::from_millis(delay_ms), lost_percent: 0, bytes_per_second: 250_000 };
    let ways = [(a, c), (b, c), (c, a), (c, b)];
    world.set_distant_links(Lines::new(ways.map(|way| (way, thin(40))).into())).await;
    world.kill(c).await;
    let node = world.node(a).unwrap();
    let paid: Vec<_> = (0..MISSED)
        .map(|number| {
            let (id, from, to) = (u128::from(number + 1).into(), AccountId::of_node(a), AccountId::of_node(b));
            node.transfer(Request { id, from, to, amount: Amount::new(1), wait: Wait::Settled })
        })
        .collect();
    for answer in paid {
        assert_matches!(answer.await, Ok(Answer::Approved(_)));
    }
    let height = node.bank().await.unwrap().height;
    let bytes: usize =
        node.blocks(Height(1), height, usize::MAX).await.unwrap().unwrap().iter().map(|b| b.bytes().len()).sum();
    let least = Duration::from_secs_f64(bytes as f64 / 250_000.0);
    assert!(least > Duration::from_secs(4), "{bytes} bytes are no long message on such a line");
    world.revive(c).await;
    let began = Instant::now();
    let mut peers_before = 0;
    while world.node(c).unwrap().bank().await.unwrap().height < height {
        let peers_now = world.with_observed(c, |seen| seen.voters.len()).unwrap();
        assert!(peers_now >= peers_before, "a link went down after {:?}", began.elapsed());
        peers_before = peers_now;
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let took = began.elapsed();
    assert!(took < least.mul_f64(1.3) + Duration::from_secs(1), "{took:?} for what the line brings in {least:?}");
    world.assert_no_violation();
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn a_site_on_a_slow_link_catches_up_at_the_speed_of_the_link_and_stays_connected() {
    simulate(catch_up());
}

#[test]
fn r9_while_all_links_are_up_no_payment_with_enough_funds_is_refused() {
    let seeds = Seeds::choose(60);
    let (mut runs, mut total) = (0, RunStats { approved: 0, refused: 0, slowest: Duration::ZERO });
    crate::campaign(
        "far",
        seeds,
        |seed| simulate(pay(seed, 40)),
        |stats| {
            runs += 1;
            total.approved += stats.approved;
            total.refused += stats.refused;
            total.slowest = total.slowest.max(stats.slowest);
        },
    );
    let RunStats { approved, refused, slowest } = total;
    println!("{runs} runs: {approved} approved, {refused} refused, the slowest after {slowest:?}");
    if seeds.is_default() {
        assert!(approved > runs * 5 && refused > runs * 3, "the runs exercised too little");
    }
}

fn has_heard_all(refusal: &Refusal) -> bool {
    matches!(refusal, Refusal::InsufficientFunds { not_heard, .. } if not_heard.is_empty())
}

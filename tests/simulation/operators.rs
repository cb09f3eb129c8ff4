//! Operators make mistakes, and the clocks of machines are hours off.
//!
//! Nodes lose their stores, are replaced, removed and disconnected in any order, by commands that are given twice.
//! Meanwhile, [customers](crate::customers) repeat and cancel their orders. In the end, all answers are compared with
//! the chain.
//!
//! The heir of a removed node is the node that takes over its accounts. An incarnation is the identity of a store.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::{HomeLimits, LEVEL_NEWEST};
use paxos_banking::types::{Incarnation, NodeId};
use paxos_banking::wire::client::CallBody;
use tokio::time::{Instant, timeout};

use crate::clients::ClientContext;
use crate::customers::{Customers, heirs};
use crate::faults::{Fault, Nemesis};
use crate::network::NetworkQuality;
use crate::plan::Plan;
use crate::properties;
use crate::receipts::OrderCounts;
use crate::seeds::Seeds;
use crate::world::{Setup, World, simulate};

const TIMEOUT: Duration = Duration::from_secs(2);

thread_local! {
    /// Start of the run. A thread has only one run at a time.
    static BEGAN: Cell<Option<Instant>> = const { Cell::new(None) };
}

/// Returns the time of a wall clock that is off by `OFF_S` seconds.
fn clock<const OFF_S: i64>() -> u64 {
    let passed = BEGAN.get().map_or(Duration::ZERO, |began| began.elapsed());
    (1_800_000_000_000 + u64::try_from(passed.as_millis()).unwrap()).saturating_add_signed(1_000 * OFF_S)
}

const CLOCKS: [fn() -> u64; 6] =
    [clock::<0>, clock::<0>, clock::<-3_600>, clock::<3_600>, clock::<-20_000>, clock::<100>];

#[derive(Default)]
struct RunStats {
    order_counts: OrderCounts,
    replaced: u64,
    left: usize,
}

struct Scenario<'a> {
    nemesis: Nemesis<'a>,
    random: Entropy,
    customers: Customers,
    /// Stores that a command of the operator gave up.
    given_up: BTreeSet<Incarnation>,
}

impl Scenario<'_> {
    /// Returns a random number below `of`.
    fn any(&mut self, of: usize) -> usize {
        usize::try_from(self.random.below(of as u64)).unwrap()
    }

    fn store_of(&self, node: NodeId) -> Option<Incarnation> {
        properties::incarnation(&self.nemesis.world.record.borrow(), node)
    }

    /// Returns true if all nodes of the bank run and have their stores. Only then may another node fail, because the
    /// bank would not survive more failures.
    fn is_healthy(&self) -> bool {
        let world = &self.nemesis.world;
        let nodes: Vec<_> = world.record.borrow().chain.tip().nodes().collect();
        nodes.iter().all(|node| world.alive().contains(node) && !world.record.borrow().is_out(*node))
    }

    /// Executes a random command of an operator, or a random failure of a machine.
    async fn operate(&mut self) {
        let nodes: Vec<_> = self.nemesis.world.record.borrow().chain.tip().nodes().collect();
        let (mut node, heir) = (nodes[self.any(nodes.len())], nodes[self.any(nodes.len())]);
        match self.any(10) {
            0 | 1 if self.is_healthy() && nodes.len() > 2 => {
                // Heirs are chosen more often, because they alone decide for the customers of a node that has left.
                let heirs = heirs(&self.nemesis.world.record.borrow());
                if self.any(2) == 0 && !heirs.is_empty() {
                    node = heirs[self.any(heirs.len())].1;
                }
                self.given_up.extend(self.store_of(node));
                self.nemesis.destroy(node).await;
                self.nemesis.world.try_to_revive(node).await;
            }
            2..=4 => self.nemesis.replace_stores().await,
            5 if self.is_healthy() => self.nemesis.world.kill(node).await,
            6 if self.is_healthy() && nodes.len() > 3 && node != heir => self.remove(node, heir).await,
            7 => {
                self.nemesis.cut(Fault::Partition).await;
                self.pass_time(1_000).await;
                self.nemesis.heal_network().await;
            }
            _ => {
                for node in nodes {
                    self.nemesis.world.try_to_revive(node).await;
                }
            }
        }
    }

    /// Removes a node. Either the node runs and is asked itself, or it was switched off before and its heir is asked.
    async fn remove(&mut self, node: NodeId, heir: NodeId) {
        let is_off = self.any(2) == 0;
        if is_off {
            self.given_up.extend(self.store_of(node));
            self.nemesis.world.kill(node).await;
        }
        for _ in 0..2 {
            let asked = if is_off { heir } else { node };
            let Some(access) = self.nemesis.world.accesses().remove(&asked).and_then(|mut all| all.pop()) else {
                continue;
            };
            tokio::task::spawn_local(async move {
                let ask = CallBody::Remove { node, heir, within_ms: 4_000 };
                drop(timeout(TIMEOUT * 3, access.service.answer(ask)).await);
            });
            // The node leaves within a few messages once its log is settled. Orders must arrive during that time.
            let pause_max_ms = [15, 40, 100][self.any(3)];
            for _ in 0..self.any(20) {
                self.nemesis.wait(Duration::from_millis(1 + self.random.below(pause_max_ms))).await;
                self.customers.pay_at(self.nemesis.world, node);
            }
            if !is_off && self.any(2) == 0 {
                // The machine restarts while the node is leaving.
                self.nemesis.world.kill(node).await;
                self.nemesis.world.try_to_revive(node).await;
            }
            self.pass_time(1_500).await;
        }
    }

    /// Lets time pass, with actions of customers in between.
    async fn pass_time(&mut self, ms: u64) {
        for _ in 0..4 {
            self.customers.act(self.nemesis.world);
            self.customers.act(self.nemesis.world);
            self.nemesis.wait(Duration::from_millis(1 + self.random.below(ms / 2))).await;
            self.nemesis.world.assert_no_violation();
        }
    }
}

async fn run(seed: u64) -> RunStats {
    BEGAN.set(Some(Instant::now()));
    let mut plan = Plan::of_additions(seed);
    (plan.size, plan.late) = (if seed.is_multiple_of(3) { 3 } else { 5 }, &[]);
    let Plan { size, opening, timing, .. } = plan;
    let (limits, more_accounts) = (
        HomeLimits::default(),
        &["card-1", "card-2", "card:01563e3a-b5d3-d676-4c61-efb99302bd5b", "tips..A", "tips..eu"][..],
    );
    let setup =
        Setup { seed, size, opening, more_accounts, network_quality: NetworkQuality::REORDERING, timing, limits };
    let mut world = World::start(setup).await;
    world.shutdown_time.set(Duration::from_millis(700));
    let mut random = Entropy::from_seed(seed ^ 0x09e7_a704);
    let mut clocks = BTreeMap::new();
    for node in world.nodes() {
        // Homes whose clocks are late do not accept the ids of other homes' customers. Therefore, half of the runs have
        // correct clocks.
        let any = if seed.is_multiple_of(2) { 0 } else { usize::try_from(random.below(CLOCKS.len() as u64)).unwrap() };
        world.set_clock(node, CLOCKS[any]);
        clocks.insert(node, CLOCKS[any]);
    }
    let customers = Customers::new(&world, seed, clock::<0>, clocks);
    world.wait_until_ready(Duration::from_secs(30)).await;
    let first = world.nodes()[0];
    if world.node(first).unwrap().raise(LEVEL_NEWEST, Duration::from_secs(20)).await.is_err() {
        world.fail("the format level was not raised");
    }
    let context = Rc::new(ClientContext::new(&world, plan.workload, opening));
    let nemesis = Nemesis::new(&mut world, &plan, &context);
    let mut scenario = Scenario { nemesis, random, customers, given_up: BTreeSet::new() };
    for _ in 0..24 {
        scenario.pass_time(600).await;
        scenario.operate().await;
    }
    // All faults end, and all customers repeat their orders.
    for _ in 0..20 {
        scenario.nemesis.heal().await;
        scenario.nemesis.replace_stores().await;
        if scenario.is_healthy() {
            break;
        }
    }
    scenario.customers.repeat_all(scenario.nemesis.world);
    scenario.nemesis.wait(Duration::from_secs(10)).await;
    for node in scenario.nemesis.world.alive() {
        let node = scenario.nemesis.world.node(node).unwrap();
        let _ = timeout(Duration::from_secs(10), node.collect()).await;
    }
    scenario.nemesis.wait(Duration::from_secs(5)).await;
    check_chain(&scenario)
}

/// Compares all answers to customers with the chain.
fn check_chain(scenario: &Scenario<'_>) -> RunStats {
    let world = &scenario.nemesis.world;
    let record = world.record.borrow();
    let (replaced, left) = (record.counts.get("stores replaced"), record.chain.tip().members().heirs().len());
    let judged = scenario.customers.receipts.borrow().check_chain(&record, &scenario.given_up);
    drop(record);
    let order_counts = judged.unwrap_or_else(|what| world.fail(&what));
    RunStats { order_counts, replaced, left }
}

#[test]
fn whatever_operators_do_no_payment_is_made_twice_or_silently_lost() {
    let seeds = Seeds::choose(60);
    let (mut runs, mut total) = (0, RunStats::default());
    crate::campaign(
        "operators",
        seeds,
        |seed| simulate(run(seed)),
        |stats: RunStats| {
            runs += 1;
            total.order_counts.add(stats.order_counts);
            total.replaced += stats.replaced;
            total.left += stats.left;
        },
    );
    let RunStats { order_counts, replaced, left } = total;
    println!("{runs} runs: {order_counts:?}; {replaced} stores replaced, {left} nodes left");
    let least = [order_counts.approved / 15, order_counts.refused / 15, 4 * order_counts.cancelled].into_iter().min();
    assert!(!seeds.is_default() || least > Some(runs) && replaced > 0 && left > 0, "too little happened");
}

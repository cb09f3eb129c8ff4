//! Payments with deadlines, and cancelled payments, while their homes are disconnected and crash.
//!
//! A payment that was not decided by its deadline is never executed. A client that was told so can rely on it.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use paxos_banking::actors::steady::SteadyClock;
use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::{Answer, Deadline, HomeLimits, Operation, Request, Wait};
use paxos_banking::node::{Node, Timing};
use paxos_banking::types::{AccountId, Amount, Height, NodeId, TransferId};
use tokio::time::{Instant, sleep, timeout};

use crate::network::{NetworkQuality, Set};
use crate::seeds::Seeds;
use crate::world::{Setup, World, simulate};

thread_local! {
    /// Start of the run, and the time that all machines slept during it, in milliseconds. Timers do not notice that
    /// sleep.
    static BEGAN: Cell<Option<Instant>> = const { Cell::new(None) };
    static SLEPT: Cell<u64> = const { Cell::new(0) };
}

/// Returns the time of all machines.
fn now_ms() -> u64 {
    let passed = BEGAN.get().map_or(Duration::ZERO, |began| began.elapsed());
    u64::try_from(passed.as_millis()).unwrap() + SLEPT.get()
}

/// Returns a running node. Its steady clock, which measures deadlines, is set to the clock of its machine.
fn home(world: &World, id: NodeId) -> Option<Node> {
    let mut node = world.node(id)?;
    node.use_steady_clock(SteadyClock::of_machine(now_ms));
    Some(node)
}

/// Payments that were reported to clients as approved or refused.
#[derive(Default)]
struct Outcomes {
    approved: BTreeSet<TransferId>,
    refused: BTreeSet<TransferId>,
}

impl Outcomes {
    fn record_answer(&mut self, id: TransferId, answer: &Answer) {
        match answer {
            Answer::Approved(_) => drop(self.approved.insert(id)),
            Answer::Refused(_) => drop(self.refused.insert(id)),
            _ => {}
        }
    }
}

/// Number of payments with each outcome.
#[derive(Debug, Default)]
struct RunStats {
    approved: usize,
    refused: usize,
    cancelled: usize,
}

/// Returns the ids of all payments that a home has approved, settled or not, as they are on its disk.
async fn executed(node: &Node) -> Option<BTreeSet<TransferId>> {
    let time_limit = Duration::from_secs(1);
    let view = timeout(time_limit, node.bank()).await.ok()?.ok()?;
    // Operations within a purse (an account and its shares) are left out: homes start them without a client.
    let asked = |operation: &&Operation| !operation.action.is_within_an_account();
    let log = view.log.iter().map(|entry| &entry.operation).filter(asked);
    let mut ids: BTreeSet<_> = log.map(|operation| operation.id).collect();
    let mut next = Height(1);
    while next <= view.height {
        let blocks = timeout(time_limit, node.blocks(next, view.height, usize::MAX)).await.ok()?.ok()?.ok()?;
        next = blocks.last()?.height().next();
        let own = blocks.iter().filter_map(|block| block.run_of(node.id()));
        ids.extend(own.flat_map(|run| run.operations.iter().filter(asked).map(|operation| operation.id)));
    }
    Some(ids)
}

/// Checks that a home executes no payment that it had not approved by the deadline.
#[derive(Default)]
struct DeadlineChecker {
    /// The earliest deadline of each payment.
    due: BTreeMap<TransferId, u64>,
    /// Payments that each home had approved when it was last checked, with the time of that check.
    seen: BTreeMap<NodeId, (u64, BTreeSet<TransferId>)>,
}

impl DeadlineChecker {
    async fn check(&mut self, world: &World) {
        for home in world.nodes() {
            let began = now_ms();
            let Some(node) = world.node(home) else { continue };
            let Some(ids) = executed(&node).await else { continue };
            let (before, known) = self.seen.insert(home, (began, ids.clone())).unwrap_or((began, ids.clone()));
            let is_late = |id: &&TransferId| self.due.get(id).is_some_and(|due| *due < before);
            if let Some(id) = ids.difference(&known).find(is_late) {
                world.fail(&format!("{home} approved {id} after its deadline"));
            }
        }
    }
}

async fn resume_all(world: &mut World) {
    for node in world.nodes() {
        world.pause(node, false);
        world.revive(node).await;
    }
}

/// Injects or ends a random fault. `any` returns a random number below its argument.
async fn inject_fault(world: &mut World, nodes: &[NodeId], any: &mut impl FnMut(usize) -> usize) {
    match any(10) {
        0 => {
            let alone = nodes[any(3)];
            let others = nodes.iter().filter(|other| **other != alone);
            world.set(Set::Cut(others.flat_map(|other| [(alone, *other), (*other, alone)]).collect())).await;
        }
        1 | 2 => world.set(Set::Cut(BTreeSet::new())).await,
        3 => world.kill(nodes[any(3)]).await,
        // After the pause, the money may arrive before the node checks the time.
        4 => world.pause(nodes[any(3)], true),
        5 => SLEPT.set(SLEPT.get() + any(5_000) as u64),
        _ => {}
    }
    if any(3) == 0 {
        resume_all(world).await;
    }
}

fn random_request(nodes: &[NodeId], number: u128, any: &mut impl FnMut(usize) -> usize) -> Request {
    let (from, to) = (any(3), any(2) + 1);
    Request {
        id: (number + 1).into(),
        // Some payments come out of the share of another site.
        from: AccountId::of_node(nodes[from]).at(nodes[if any(3) == 0 { any(3) } else { from }]).unwrap(),
        to: AccountId::of_node(nodes[(from + to) % 3]),
        amount: Amount::new(1 + any(60) as u64),
        wait: Wait::Local,
    }
}

/// Cancels each payment, like a client that got no answer. Then sends the payment again, like a delayed copy.
async fn cancel_and_repeat_all(world: &World, requests: &[Request], outcomes: &RefCell<Outcomes>) {
    for request in requests {
        let home = home(world, request.from.home()).unwrap();
        for answer in [home.cancel(request.id, request.from).await, home.transfer(*request).await] {
            let answer = answer.unwrap();
            if !matches!(answer, Answer::Approved(_) | Answer::Refused(_)) {
                world.fail(&format!("{request:?} has no end: {answer:?}"));
            }
            outcomes.borrow_mut().record_answer(request.id, &answer);
        }
    }
}

async fn run(seed: u64) -> RunStats {
    let (network_quality, timing, limits) = (NetworkQuality::REORDERING, Timing::default(), HomeLimits::default());
    let mut world =
        World::start(Setup { seed, size: 3, opening: 30, more_accounts: &[], network_quality, timing, limits }).await;
    world.wait_until_ready(Duration::from_secs(30)).await;
    let nodes = world.nodes();
    BEGAN.set(Some(Instant::now()));
    SLEPT.set(0);
    let (mut random, mut checker) = (Entropy::from_seed(!seed), DeadlineChecker::default());
    let outcomes = Rc::new(RefCell::new(Outcomes::default()));
    let mut requests: Vec<Request> = Vec::new();
    let mut stats = RunStats::default();
    for number in 0..50u128 {
        let mut any = |of: usize| usize::try_from(random.below(of as u64)).unwrap();
        inject_fault(&mut world, &nodes, &mut any).await;
        let request = random_request(&nodes, number, &mut any);
        requests.push(request);
        for _ in 0..=any(2) {
            let Some(home) = home(&world, request.from.home()) else { break };
            world.record.borrow_mut().asked_directly(request);
            let until = Deadline(home.steady_clock().now().0 + any(4_000) as u64);
            let due = checker.due.entry(request.id).or_insert(until.0);
            *due = until.0.min(*due);
            let outcomes = outcomes.clone();
            tokio::task::spawn_local(async move {
                if let Ok(answer) = home.transfer_until(request, until).await {
                    outcomes.borrow_mut().record_answer(request.id, &answer);
                }
            });
        }
        if any(6) == 0 {
            let Request { id, from, .. } = requests[any(requests.len())];
            if let Some(home) = home(&world, from.home())
                && let Ok(Ok(answer)) = timeout(Duration::from_secs(1), home.cancel(id, from)).await
            {
                outcomes.borrow_mut().record_answer(id, &answer);
                stats.cancelled += 1;
            }
        }
        sleep(Duration::from_millis(any(1_500) as u64)).await;
        checker.check(&world).await;
    }
    world.set(Set::Cut(BTreeSet::new())).await;
    resume_all(&mut world).await;
    world.wait_until_ready(Duration::from_secs(30)).await;
    sleep(Duration::from_secs(5)).await;
    checker.check(&world).await;
    cancel_and_repeat_all(&world, &requests, &outcomes).await;
    checker.check(&world).await;
    let executed: BTreeSet<_> = checker.seen.values().flat_map(|(_, ids)| ids).copied().collect();
    let outcomes = outcomes.borrow();
    assert_eq!(outcomes.approved, executed, "what was told as approved");
    assert_eq!(
        outcomes.refused.intersection(&executed).collect::<Vec<_>>(),
        Vec::<&TransferId>::new(),
        "told as refused"
    );
    world.assert_no_violation();
    RunStats { approved: outcomes.approved.len(), refused: outcomes.refused.len(), ..stats }
}

#[test]
fn no_payment_is_executed_after_its_deadline_or_after_its_refusal() {
    let seeds = Seeds::choose(40);
    let (mut runs, mut total) = (0, RunStats::default());
    crate::campaign(
        "deadlines",
        seeds,
        |seed| simulate(run(seed)),
        |stats: RunStats| {
            runs += 1;
            total.approved += stats.approved;
            total.refused += stats.refused;
            total.cancelled += stats.cancelled;
        },
    );
    println!("{runs} runs: {total:?}");
    if seeds.is_default() {
        assert!(total.approved > 10 * runs && total.refused > 5 * runs && total.cancelled > runs, "{total:?}");
    }
}

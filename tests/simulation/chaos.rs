//! Runs clients, lost messages, network partitions, crashes and bad disks at the same time. Then all faults end, and
//! the bank must recover completely.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use paxos_banking::actors::message::BankView;
use paxos_banking::ledger::{Answer, Approval, LEVEL_NEWEST, Opening, Reason, Request, Wait};
use paxos_banking::types::{AccountId, Amount, NodeId, TransferId};
use tokio::time::{Instant, sleep, timeout};

use crate::clients::{Client, Town};
use crate::faults::Nemesis;
use crate::network::Weather;
use crate::plan::Plan;
use crate::properties;
use crate::record::Process;
use crate::summary::{self, Counts};
use crate::witness;
use crate::world::{Setup, World, simulate};

/// Events of one run, and the hash of its trace.
pub struct Ran {
    pub counts: Counts,
    pub virtual_time: Duration,
    pub trace: u64,
}

/// Timeouts for the view of a node: during the faults, and after them.
const GLANCE: Duration = Duration::from_millis(30);
const PATIENCE: Duration = Duration::from_secs(5);

pub fn run(seed: u64) -> Ran {
    simulate(live(Plan::of(seed), seed))
}

async fn live(plan: Plan, seed: u64) -> Ran {
    let began = Instant::now();
    let Plan { size, opening, more_accounts, limits, timing, .. } = plan;
    let calm = Weather { lost_percent: 0, doubled_percent: 2, delay_max: Duration::from_millis(10) };
    let mut world = World::start(Setup { seed, size, opening, more_accounts, weather: calm, timing, limits }).await;
    world.note(format!("{plan:?}"));
    if !plan.from_the_cradle {
        world.all_ready(Duration::from_secs(30)).await;
    }
    let town = Rc::new(Town::new(&world, plan.workload, opening));
    let mut clients = Vec::new();
    for _ in 0..plan.workload.clients {
        let client = Client::new(town.clone(), world.entropy.split());
        clients.push(tokio::task::spawn_local(client.run()));
    }
    let mut nemesis = Nemesis::new(&mut world, &plan, &town);
    chaos(&mut nemesis, &town, &plan).await;
    nemesis.heal().await;
    recover(&mut nemesis, &town, clients).await;
    drop(nemesis);
    let logs = world.views(PATIENCE).await.into_iter().map(|(id, view)| (id, view.log)).collect();
    world.judge();
    {
        let mut record = world.record.borrow_mut();
        let result = witness::check(&record, logs);
        record.report(result);
        for node in world.disks.keys() {
            let result = properties::stores_are_bounded(&record, *node);
            record.report(result);
        }
        let blocks = record.chain.height().0;
        record.counts.add_many("blocks", blocks);
    }
    world.judge();
    accounts_have_heirs(&world).await;
    let record = world.record.borrow();
    Ran { counts: record.counts.clone(), virtual_time: began.elapsed(), trace: record.trace() }
}

async fn chaos(nemesis: &mut Nemesis<'_>, town: &Town, plan: &Plan) {
    let began = Instant::now();
    let (mut disaster_is_due, mut upgrade) = (plan.disaster, plan.upgrade);
    while began.elapsed() < plan.chaos {
        town.publish(nemesis.world);
        let pause = Duration::from_millis(nemesis.world.entropy.below(plan.fault_ms_max));
        nemesis.wait(pause).await;
        if upgrade.take_if(|after| began.elapsed() > *after).is_some() {
            // Two operators start the same upgrade, because they do not know of each other.
            for node in nemesis.world.nodes().into_iter().take(2).filter_map(|id| nemesis.world.node(id)) {
                tokio::task::spawn_local(async move { node.raise(LEVEL_NEWEST, PATIENCE * 2).await });
            }
        }
        if disaster_is_due && began.elapsed() > plan.chaos / 2 {
            disaster_is_due = false;
            nemesis.disaster().await;
        } else {
            nemesis.strike().await;
        }
        nemesis.world.views(GLANCE).await;
        nemesis.world.judge();
    }
}

/// Checks that the bank recovers after all faults have ended, if a majority of the stores is left.
///
/// All nodes serve, every client gets its answer, every log settles, and all tips are equal, in bounded virtual time.
async fn recover(nemesis: &mut Nemesis<'_>, town: &Rc<Town>, clients: Vec<tokio::task::JoinHandle<Client>>) {
    let goes_on = can_go_on(nemesis.world);
    // Nodes that stop because their store was lost have stopped after this time.
    nemesis.wait(Duration::from_secs(3)).await;
    if goes_on {
        if !nemesis.plan.late.is_empty() {
            nemesis.add_all().await;
        }
        nemesis.world.all_ready(Duration::from_secs(30)).await;
        // If the chain's format level allows replacements, all lost nodes are back in the end.
        nemesis.replace_stores().await;
        if !nemesis.plan.late.is_empty() {
            nemesis.let_in().await;
        }
        nemesis.world.all_ready(Duration::from_secs(30)).await;
    }
    town.closed.set(true);
    let mut waiting = Vec::new();
    for client in clients {
        waiting.push(client.await.unwrap());
    }
    if !goes_on {
        return;
    }
    for client in &mut waiting {
        client.ask_for_the_unknown().await;
    }
    settle_all(nemesis.world).await;
    everything_is_decided(nemesis.world, &mut waiting).await;
    every_request_has_an_answer(nemesis.world);
    what_was_decided_outlives_a_restart(nemesis, town, &mut waiting).await;
    accounts_are_opened_at_new_nodes(nemesis.world).await;
    a_transfer_between_any_two_homes_settles(nemesis.world).await;
    a_refusal_names_who_is_away_and_nobody_else(nemesis.world).await;
    nemesis.who_left_comes_back().await;
}

/// Returns true if the bank can go on without an operator (R11).
///
/// That needs a majority of the stores. If a store is lost, all others must be admitted, because only an operator can
/// end the wait for an admission.
fn can_go_on(world: &World) -> bool {
    let record = world.record.borrow();
    let left: Vec<_> = world.genesis.nodes().iter().filter(|node| !record.is_out(**node)).collect();
    let admitted = |node: &NodeId| record.heads.get(node).is_some_and(|head| head.admitted);
    left.len() >= world.genesis.majority()
        && (left.len() == world.genesis.nodes().len() || left.iter().all(|node| admitted(node)))
}

async fn settle_all(world: &World) {
    let settled = |views: &BTreeMap<NodeId, BankView>| {
        let tip = views.values().next().map(|view| view.tip);
        views.len() == world.alive().len() && views.values().all(|view| Some(view.tip) == tip && view.log.is_empty())
    };
    let all = async {
        loop {
            let views = world.views(PATIENCE).await;
            world.judge();
            if settled(&views) {
                return;
            }
            // Some settings start no settlement automatically, so a client asks for it.
            if let Some(node) = views.iter().find(|(_, view)| !view.log.is_empty()).and_then(|(id, _)| world.node(*id))
            {
                let _ = node.settle().await;
            }
            sleep(Duration::from_millis(200)).await;
        }
    };
    if timeout(Duration::from_secs(60), all).await.is_err() {
        let views = world.views(PATIENCE).await;
        let states: Vec<_> = views.iter().map(|(id, view)| (id, view.height, view.tip, view.log.len())).collect();
        world.fail(&format!("liveness: after healing not everything settled: {states:?}"));
    }
}

/// Checks that every request is decided: clients that ask again get an outcome.
async fn everything_is_decided(world: &World, clients: &mut [Client]) {
    let alive = world.alive();
    let is_open = |request: &Request| alive.contains(&request.from.home());
    let decided = async {
        loop {
            world.judge();
            let waits = world.views(PATIENCE).await.values().any(|view| view.waiting > 0);
            if !waits && !clients.iter().any(|client| client.unknown().iter().any(is_open)) {
                return;
            }
            for client in clients.iter_mut().filter(|_| !waits) {
                client.ask_for_the_unknown().await;
            }
            sleep(Duration::from_millis(100)).await;
        }
    };
    if timeout(Duration::from_secs(60), decided).await.is_err() {
        let open: Vec<_> = clients.iter().flat_map(Client::unknown).filter(is_open).collect();
        world.fail(&format!("liveness: after healing some requests wait for ever, or are never decided: {open:?}"));
    }
    settle_all(world).await;
}

/// Checks that each request has the same outcome after a restart of all nodes (R10).
async fn what_was_decided_outlives_a_restart(nemesis: &mut Nemesis<'_>, town: &Town, clients: &mut [Client]) {
    for node in nemesis.world.alive() {
        nemesis.world.kill(node).await;
        nemesis.world.revive(node).await;
    }
    nemesis.world.all_ready(Duration::from_secs(30)).await;
    town.publish(nemesis.world);
    for client in clients {
        client.ask_for_everything().await;
    }
    // The record compares each answer with the earlier ones when it arrives.
    nemesis.wait(Duration::from_secs(1)).await;
    nemesis.world.judge();
    every_request_has_an_answer(nemesis.world);
    settle_all(nemesis.world).await;
}

/// Checks that every process that still runs has answered all its requests. A missing answer is a lost ticket.
fn every_request_has_an_answer(world: &World) {
    let record = world.record.borrow();
    let runs = |process: Process| record.processes.get(&process).is_some_and(|seen| seen.ready && !seen.halted);
    let open = record.answers.unanswered.iter().find(|(_, process)| runs(**process));
    let open = open.map(|(number, process)| (record.answers.request(*number), *process));
    drop(record);
    if let Some((request, process)) = open {
        world.fail(&format!("liveness: process {process} has never answered {request:?}"));
    }
}

/// Checks that accounts can be opened at nodes that were added (R17).
async fn accounts_are_opened_at_new_nodes(world: &World) {
    for node in &world.late {
        let (id, account) = (TransferId::from_parts((1 << 48) - 1, 1 << 17), AccountId::of_node(*node));
        let (wait, amount) = (Wait::Settled, Amount::ZERO);
        let opening = Opening { id, account, wait };
        let number = world.record.borrow_mut().asked_aside(Request { id, from: account, to: account, amount, wait });
        match timeout(Duration::from_secs(20), world.node(*node).expect("it is alive").open(opening)).await {
            Ok(Ok(answer @ Answer::Approved(Approval { height: Some(_), .. }))) => {
                world.record.borrow_mut().answered(number, answer);
            }
            other => world.fail(&format!("liveness: after healing {account} is not opened: {other:?}")),
        }
    }
    settle_all(world).await;
}

/// Checks that the accounts of a node that has left can pay at its heir, and at no other node (R18).
async fn accounts_have_heirs(world: &World) {
    let bank = world.record.borrow().chain.tip().clone();
    for (gone, heir) in bank.members().heirs().iter().map(|(gone, heir)| (gone, &heir.node)) {
        let accounts = bank.balances().iter().filter(|(account, _)| account.home() == *gone);
        for (index, (account, balance)) in accounts.enumerate() {
            let (id, amount) = (TransferId::from_parts((1 << 48) - 1, (1 << 18) + index as u128), *balance);
            let request = Request { id, from: *account, to: AccountId::of_node(*heir), amount, wait: Wait::Settled };
            for node in world.alive().into_iter().filter(|node| node != heir) {
                let answer = world.node(node).expect("it is alive").transfer(request).await;
                assert_eq!(
                    answer,
                    Ok(Answer::Refused(Reason::NotHome { home: *heir })),
                    "{node} decides for {account}"
                );
            }
            let answer =
                timeout(Duration::from_secs(20), world.node(*heir).expect("it is alive").transfer(request)).await;
            let is_paid = matches!(answer, Ok(Ok(Answer::Approved(Approval { height: Some(_), .. }))));
            assert!(is_paid || *balance == Amount::ZERO, "{heir} pays nothing out of {account}: {answer:?}");
        }
    }
}

/// Checks that a new transfer from each home settles everywhere soon (R9 and the liveness rules).
async fn a_transfer_between_any_two_homes_settles(world: &World) {
    let alive = world.alive();
    let homes: Vec<_> = alive.iter().copied().collect();
    for (index, home) in homes.iter().enumerate() {
        let (from, to) = (*home, homes[(index + 1) % homes.len()]);
        let account = AccountId::of_node(from);
        let view = world.views(PATIENCE).await.remove(&from);
        let rich = view.is_some_and(|view| view.spendable.get(&account).is_some_and(|amount| amount.units() > 0));
        if from == to || !rich {
            continue;
        }
        let request = Request {
            id: TransferId::from_parts((1 << 48) - 1, index as u128),
            from: account,
            to: AccountId::of_node(to),
            amount: Amount::new(1),
            wait: Wait::Settled,
        };
        let number = world.record.borrow_mut().asked_aside(request);
        let answer = world.node(from).expect("it is alive").transfer(request);
        match timeout(Duration::from_secs(20), answer).await {
            // The client waits for the settlement, so the answer has a height.
            Ok(Ok(answer @ Answer::Approved(Approval { height: Some(_), .. }))) => {
                world.record.borrow_mut().answered(number, answer)
            }
            other => world.fail(&format!("liveness: after healing {request:?} got {other:?}")),
        }
    }
    settle_all(world).await;
}

/// Checks that a refusal names exactly the nodes that do not run (R9).
///
/// A proposer waits for every voting peer whose link is up, and at this point all running nodes are connected.
async fn a_refusal_names_who_is_away_and_nobody_else(world: &World) {
    let alive = world.alive();
    let nodes = world.record.borrow().chain.tip().nodes().collect::<Vec<_>>();
    let away: BTreeSet<_> = nodes.into_iter().filter(|node| !alive.contains(node)).collect();
    for home in &alive {
        let Some(to) = world.genesis.opening().keys().find(|account| account.home() != *home) else { continue };
        let request = Request {
            id: TransferId::from_parts((1 << 48) - 1, 1 << 16),
            from: AccountId::of_node(*home),
            to: *to,
            amount: world.genesis.total().checked_add(Amount::new(1)).unwrap(),
            wait: Wait::Local,
        };
        let number = world.record.borrow_mut().asked_aside(request);
        let answer = timeout(Duration::from_secs(20), world.node(*home).expect("it is alive").transfer(request)).await;
        match answer {
            Ok(Ok(answer @ Answer::Refused(Reason::InsufficientFunds { .. }))) => {
                world.record.borrow_mut().answered(number, answer.clone());
                let Answer::Refused(Reason::InsufficientFunds { not_heard, .. }) = answer else { continue };
                if not_heard != away {
                    world.fail(&format!("R9: {home} names {not_heard:?} as not heard; away are {away:?}"));
                }
            }
            other => world.fail(&format!("liveness: after healing {request:?} got {other:?}")),
        }
    }
    world.judge();
}

#[test]
fn chaos_breaks_no_promise_and_everything_settles_after_it() {
    let seeds = crate::seeds(200);
    let began = crate::real_time();
    let mut counts = Counts::default();
    let mut virtual_time = Duration::ZERO;
    crate::campaign("chaos", &seeds, run, |ran| {
        counts.merge(&ran.counts);
        virtual_time += ran.virtual_time;
    });
    summary::report(&counts, seeds.len() as u64, virtual_time, began.elapsed());
}

#[test]
fn nodes_that_lose_their_stores_are_replaced_at_any_moment() {
    let seeds = crate::seeds(60);
    let mut counts = Counts::default();
    crate::campaign(
        "replaced",
        &seeds,
        |seed| simulate(live(Plan::of_replacements(seed), seed)),
        |ran| {
            counts.merge(&ran.counts);
        },
    );
    let replaced = counts.get("stores replaced");
    println!("{} runs, {replaced} stores replaced", seeds.len());
    assert!(seeds.len() < 10 || 2 * replaced >= seeds.len() as u64, "only {replaced} stores were replaced");
}

#[test]
fn nodes_come_and_go_at_any_moment() {
    let seeds = crate::seeds(60);
    let mut counts = Counts::default();
    let run = |seed| simulate(live(Plan::of_additions(seed), seed));
    crate::campaign("added", &seeds, run, |ran| counts.merge(&ran.counts));
    let added = counts.get("nodes added");
    let (left, replaced) = (counts.get("nodes that left"), counts.get("stores replaced"));
    let back = counts.get("nodes that had left and came back");
    println!("{} runs, {added} nodes added, {left} left, {back} came back, {replaced} stores replaced", seeds.len());
    assert!(seeds.len() < 10 || added >= seeds.len() as u64, "only {added} nodes were added");
}

/// Environment variable that makes the test below print one trace, in a process of its own.
const TRACE_OF: &str = "SIM_TRACE_OF";

#[test]
fn a_seed_gives_the_same_trace_in_another_process() {
    if let Ok(seed) = std::env::var(TRACE_OF) {
        return println!("trace {:016x}", run(seed.parse().unwrap()).trace);
    }
    for seed in [4, 7] {
        let name = "chaos::a_seed_gives_the_same_trace_in_another_process";
        let other = std::process::Command::new(std::env::current_exe().unwrap())
            .args([name, "--exact", "--nocapture"])
            .env(TRACE_OF, seed.to_string())
            .output()
            .unwrap();
        let printed = String::from_utf8_lossy(&other.stdout).into_owned();
        let trace = format!("trace {:016x}", run(seed).trace);
        assert!(printed.contains(&trace), "seed {seed}: here {trace}, there: {printed}");
    }
}

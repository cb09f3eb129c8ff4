//! Runs clients, lost messages, network partitions, crashes and bad disks at the same time. Then all faults end, and
//! the bank must recover completely.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use paxos_banking::actors::message::BankView;
use paxos_banking::client::Refusal;
use paxos_banking::ledger::{Answer, Approval, Grounds, LEVEL_NEWEST, Opening, Request, Wait};
use paxos_banking::types::{AccountId, Amount, Height, NodeId, TransferId};
use tokio::time::{Instant, sleep, timeout};

use crate::clients::{Client, ClientContext};
use crate::faults::Nemesis;
use crate::network::{NetworkQuality, Set};
use crate::plan::Plan;
use crate::properties;
use crate::record::Process;
use crate::seeds::Seeds;
use crate::summary::{self, Counts};
use crate::witness;
use crate::world::{Setup, World, simulate};

/// Events of one run, and the hash of its trace.
pub struct RunStats {
    pub counts: Counts,
    pub virtual_time: Duration,
    pub trace: u64,
}

/// Timeouts for the view of a node: during the faults, and after them.
const SHORT_TIMEOUT: Duration = Duration::from_millis(30);
const TIMEOUT: Duration = Duration::from_secs(5);

pub fn run(seed: u64) -> RunStats {
    simulate(run_plan(Plan::of(seed), seed))
}

/// Runs one simulation: injects faults while clients work, ends the faults, and checks the recovery and the history.
async fn run_plan(plan: Plan, seed: u64) -> RunStats {
    let began = Instant::now();
    let Plan { size, opening, more_accounts, limits, timing, .. } = plan;
    let calm = NetworkQuality { lost_percent: 0, doubled_percent: 2, delay_max: Duration::from_millis(10) };
    let mut world =
        World::start(Setup { seed, size, opening, more_accounts, network_quality: calm, timing, limits }).await;
    if plan.delay_ms_min > 0 {
        world.set(Set::DelayMin(Duration::from_millis(plan.delay_ms_min))).await;
    }
    world.dialling_out = plan.dialling_out.iter().map(|name| name.parse().unwrap()).collect();
    world.add_note(format!("{plan:?}"));
    if !plan.has_early_faults {
        world.wait_until_ready(Duration::from_secs(30)).await;
    }
    let context = Rc::new(ClientContext::new(&world, plan.workload, opening));
    let mut clients = Vec::new();
    for _ in 0..plan.workload.clients {
        let client = Client::new(context.clone(), world.entropy.split());
        clients.push(tokio::task::spawn_local(client.run()));
    }
    let mut nemesis = Nemesis::new(&mut world, &plan, &context);
    if !plan.voter_counts.is_empty() && !seed.is_multiple_of(3) {
        // Most banks get their first voters before the faults begin. The first call raises the format level.
        nemesis.name_voters().await;
        nemesis.name_voters().await;
    }
    inject_faults(&mut nemesis, &context, &plan).await;
    nemesis.heal().await;
    recover(&mut nemesis, &context, clients).await;
    drop(nemesis);
    let logs = world.views(TIMEOUT).await.into_iter().map(|(id, view)| (id, view.log)).collect();
    world.assert_no_violation();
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
        let elections = record.changes.elections();
        record.counts.add_many("blocks that name voters", elections);
    }
    world.assert_no_violation();
    check_heirs_decide(&world).await;
    let record = world.record.borrow();
    RunStats { counts: record.counts.clone(), virtual_time: began.elapsed(), trace: record.trace() }
}

async fn inject_faults(nemesis: &mut Nemesis<'_>, context: &ClientContext, plan: &Plan) {
    let began = Instant::now();
    let (mut disaster_is_due, mut upgrade) = (plan.disaster, plan.upgrade);
    while began.elapsed() < plan.chaos {
        context.update_accesses(nemesis.world);
        let pause = Duration::from_millis(nemesis.world.entropy.below(plan.fault_ms_max));
        nemesis.wait(pause).await;
        if upgrade.take_if(|after| began.elapsed() > *after).is_some() {
            // Two operators start the same upgrade, because they do not know of each other.
            for node in nemesis.world.nodes().into_iter().take(2).filter_map(|id| nemesis.world.node(id)) {
                tokio::task::spawn_local(async move { node.raise(LEVEL_NEWEST, TIMEOUT * 2).await });
            }
        }
        if disaster_is_due && began.elapsed() > plan.chaos / 2 {
            disaster_is_due = false;
            nemesis.disaster().await;
        } else {
            nemesis.inject_fault().await;
        }
        nemesis.world.views(SHORT_TIMEOUT).await;
        nemesis.world.assert_no_violation();
    }
}

/// Checks that the bank recovers after all faults have ended, if a majority of the stores is left.
///
/// All nodes serve, every client gets its answer, every log settles, and all tips are equal, in bounded virtual time.
async fn recover(
    nemesis: &mut Nemesis<'_>,
    context: &Rc<ClientContext>,
    clients: Vec<tokio::task::JoinHandle<Client>>,
) {
    let can_recover = repair(nemesis).await;
    context.is_stopped.set(true);
    let mut waiting = Vec::new();
    for client in clients {
        waiting.push(client.await.unwrap());
    }
    if !can_recover {
        return;
    }
    for client in &mut waiting {
        client.repeat_unknown().await;
    }
    settle_all(nemesis.world).await;
    check_all_requests_are_decided(nemesis.world, &mut waiting).await;
    check_all_requests_are_answered(nemesis.world);
    check_outcomes_survive_a_restart(nemesis, context, &mut waiting).await;
    check_new_nodes_open_accounts(nemesis.world).await;
    check_transfers_settle(nemesis.world).await;
    check_refusals_name_absent_nodes(nemesis.world).await;
    nemesis.restart_removed_node().await;
}

/// Brings back all nodes that can come back after the faults have ended. Returns false if the bank cannot recover.
pub async fn repair(nemesis: &mut Nemesis<'_>) -> bool {
    let can_recover = can_recover_unaided(nemesis.world);
    // This is long enough for nodes whose store was lost to halt.
    nemesis.wait(Duration::from_secs(3)).await;
    if can_recover {
        if !nemesis.plan.late.is_empty() {
            nemesis.add_all().await;
        }
        nemesis.world.wait_until_ready(Duration::from_secs(30)).await;
        // If the chain's format level allows replacements, all lost nodes are back in the end.
        nemesis.replace_stores().await;
        if !nemesis.plan.late.is_empty() || nemesis.plan.delay_ms_min > 0 {
            nemesis.restart_halted().await;

            // A node with a new store stops if it first meets a peer that lacks the replacement. A real process starts
            // again when another peer lets it in, which the simulated network does not report.
            if has_stopped_replacement(nemesis.world) {
                nemesis.restart_halted().await;
            }
            nemesis.let_all_pass_last_change().await;
        }
        nemesis.world.wait_until_ready(Duration::from_secs(30)).await;
    }
    can_recover
}

fn has_stopped_replacement(world: &World) -> bool {
    let alive = world.alive();
    let record = world.record.borrow();
    let has_stopped = |node: &NodeId| world.is_running(*node) && !alive.contains(node);
    record.exempt.destroyed.iter().any(|node| has_stopped(node) && !record.is_out(*node))
}

/// Returns true if the bank can go on without an operator (R11).
///
/// That needs a majority of the stores. If a store is lost, all others must be admitted, which means known to their
/// peers and allowed to vote. Only an operator can end the wait for an admission.
fn can_recover_unaided(world: &World) -> bool {
    let record = world.record.borrow();
    let left: Vec<_> = world.genesis.nodes().iter().filter(|node| !record.is_out(**node)).collect();
    let admitted = |node: &NodeId| record.heads.get(node).is_some_and(|head| head.admitted);
    left.len() >= world.genesis.majority()
        && (left.len() == world.genesis.nodes().len() || left.iter().all(|node| admitted(node)))
}

/// Waits until all live nodes have the same tip and empty logs. Fails the run after a minute of virtual time.
pub async fn settle_all(world: &World) {
    let settled = |views: &BTreeMap<NodeId, BankView>| {
        let tip = views.values().next().map(|view| view.tip);
        views.len() == world.alive().len() && views.values().all(|view| Some(view.tip) == tip && view.log.is_empty())
    };
    let all = async {
        loop {
            let views = world.views(TIMEOUT).await;
            world.assert_no_violation();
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
        let views = world.views(TIMEOUT).await;
        let states: Vec<_> = views.iter().map(|(id, view)| (id, view.height, view.tip, view.log.len())).collect();
        world.fail(&format!("liveness: after healing not everything settled: {states:?}"));
    }
}

/// Checks that every request is decided: clients that ask again get an outcome.
async fn check_all_requests_are_decided(world: &World, clients: &mut [Client]) {
    let alive = world.alive();
    let is_open = |request: &Request| alive.contains(&request.from.home());
    let decided = async {
        loop {
            world.assert_no_violation();
            let waits = world.views(TIMEOUT).await.values().any(|view| view.waiting > 0);
            if !waits {
                if !clients.iter().any(|client| client.unknown().iter().any(is_open)) {
                    return;
                }
                for client in clients.iter_mut() {
                    client.repeat_unknown().await;
                }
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
async fn check_outcomes_survive_a_restart(nemesis: &mut Nemesis<'_>, context: &ClientContext, clients: &mut [Client]) {
    for node in nemesis.world.alive() {
        nemesis.world.kill(node).await;
        nemesis.world.try_to_revive(node).await;
    }
    nemesis.world.wait_until_ready(Duration::from_secs(30)).await;
    context.update_accesses(nemesis.world);
    for client in clients {
        client.repeat_all().await;
    }
    // The record compares each answer with the earlier ones when it arrives.
    nemesis.wait(Duration::from_secs(1)).await;
    nemesis.world.assert_no_violation();
    check_all_requests_are_answered(nemesis.world);
    settle_all(nemesis.world).await;
}

/// Checks that every process that still runs has answered all its requests.
fn check_all_requests_are_answered(world: &World) {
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
async fn check_new_nodes_open_accounts(world: &World) {
    for node in &world.late {
        let (id, account) = (TransferId::from_parts((1 << 48) - 1, 1 << 17), AccountId::of_node(*node));
        let (wait, amount) = (Wait::Settled, Amount::ZERO);
        let opening = Opening { id, account, wait };
        let number = world.record.borrow_mut().asked_directly(Request { id, from: account, to: account, amount, wait });
        match timeout(Duration::from_secs(20), world.node(*node).expect("it is alive").open(opening)).await {
            Ok(Ok(answer @ Answer::Approved(Approval { height: Some(_), .. }))) => {
                world.record.borrow_mut().answered(number, answer);
            }
            other => world.fail(&format!("liveness: after healing {account} is not opened: {other:?}")),
        }
    }
    settle_all(world).await;
}

/// Checks that the accounts of a node that has left can pay only at its heir, the node that took them over (R18).
async fn check_heirs_decide(world: &World) {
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
                    Ok(Answer::Refused(Grounds::new(Refusal::NotHome { home: *heir }, Height(0)))),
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
async fn check_transfers_settle(world: &World) {
    let alive = world.alive();
    let homes: Vec<_> = alive.iter().copied().collect();
    for (index, home) in homes.iter().enumerate() {
        let (from, to) = (*home, homes[(index + 1) % homes.len()]);
        let account = AccountId::of_node(from);
        let view = world.views(TIMEOUT).await.remove(&from);
        let has_money = view.is_some_and(|view| view.spendable.get(&account).is_some_and(|amount| amount.units() > 0));
        if from == to || !has_money {
            continue;
        }
        let request = Request {
            id: TransferId::from_parts((1 << 48) - 1, index as u128),
            from: account,
            to: AccountId::of_node(to),
            amount: Amount::new(1),
            wait: Wait::Settled,
        };
        let number = world.record.borrow_mut().asked_directly(request);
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
async fn check_refusals_name_absent_nodes(world: &World) {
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
        let number = world.record.borrow_mut().asked_directly(request);
        let answer = timeout(Duration::from_secs(20), world.node(*home).expect("it is alive").transfer(request)).await;
        match answer {
            Ok(Ok(answer)) if matches!(answer.refusal(), Some(Refusal::InsufficientFunds { .. })) => {
                world.record.borrow_mut().answered(number, answer.clone());
                let Some(Refusal::InsufficientFunds { not_heard, .. }) = answer.refusal() else { continue };
                if *not_heard != away {
                    world.fail(&format!("R9: {home} names {not_heard:?} as not heard; away are {away:?}"));
                }
            }
            other => world.fail(&format!("liveness: after healing {request:?} got {other:?}")),
        }
    }
    world.assert_no_violation();
}

#[test]
fn chaos_breaks_no_rule_and_everything_settles_after_it() {
    let seeds = Seeds::choose(200);
    let began = crate::real_time();
    let mut counts = Counts::default();
    let mut virtual_time = Duration::ZERO;
    crate::campaign("chaos", seeds, run, |stats| {
        counts.merge(&stats.counts);
        virtual_time += stats.virtual_time;
    });
    summary::report(&counts, seeds, virtual_time, began.elapsed());
}

#[test]
fn nodes_that_lose_their_stores_are_replaced_at_any_moment() {
    let seeds = Seeds::choose(60);
    let mut counts = Counts::default();
    crate::campaign(
        "are_replaced",
        seeds,
        |seed| simulate(run_plan(Plan::of_replacements(seed), seed)),
        |stats| {
            counts.merge(&stats.counts);
        },
    );
    let replaced = counts.get("stores replaced");
    println!("{} runs, {replaced} stores replaced", seeds.count());
    assert!(!seeds.is_default() || 2 * replaced >= seeds.count(), "only {replaced} stores were replaced");
}

#[test]
fn nodes_come_and_go_at_any_moment() {
    let seeds = Seeds::choose(60);
    let mut counts = Counts::default();
    let run = |seed| simulate(run_plan(Plan::of_additions(seed), seed));
    crate::campaign("come_and_go", seeds, run, |stats| counts.merge(&stats.counts));
    let added = counts.get("nodes added");
    let (left, replaced) = (counts.get("nodes that left"), counts.get("stores replaced"));
    let back = counts.get("nodes that had left and came back");
    println!("{} runs, {added} nodes added, {left} left, {back} came back, {replaced} stores replaced", seeds.count());
    assert!(!seeds.is_default() || added >= seeds.count(), "only {added} nodes were added");
}

#[test]
fn the_voters_change_and_sites_join_at_any_moment() {
    // These runs have up to eight nodes that restart often, so the campaign takes a sixth of the seeds.
    let seeds = Seeds::choose(180).divided_by(6);
    let mut counts = Counts::default();
    let run = |seed| simulate(run_plan(Plan::of_voters(seed), seed));
    crate::campaign("voters_change", seeds, run, |stats| counts.merge(&stats.counts));
    let (named, added) = (counts.get("blocks that name voters"), counts.get("nodes added"));
    println!("{} runs, voters named {named} times, {added} nodes added", seeds.count());
    assert!(!seeds.is_default() || 2 * named.min(added) >= seeds.count(), "too little happened");
}

#[test]
fn distant_sites_fund_visitors_while_nodes_fail_and_change() {
    let seeds = Seeds::choose(120).divided_by(2);
    let mut counts = Counts::default();
    let run = |seed| simulate(run_plan(Plan::of_distant_sites(seed), seed));
    crate::campaign("distant_sites_fund", seeds, run, |stats| counts.merge(&stats.counts));

    let [pulls, replaced, left] = ["marked PULLs", "stores replaced", "nodes that left"].map(|what| counts.get(what));
    println!("{} runs, {pulls} marked PULLs, {replaced} stores replaced, {left} nodes left", seeds.count());
    assert!(!seeds.is_default() || pulls >= seeds.count() && replaced > 0, "too little happened");
}

/// Environment variable that makes the test below print one trace, in a process of its own.
const TRACE_OF: &str = "SIM_TRACE_OF";

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn a_seed_gives_the_same_trace_in_another_process() {
    if let Ok(seed) = std::env::var(TRACE_OF) {
        return println!("trace {:016x}", run(seed.parse().unwrap()).trace);
    }
    for seed in [4, 7] {
        let name = "chaos::a_seed_gives_the_same_trace_in_another_process";
        let other = std::process::Command::new(std::env::current_exe().unwrap())
            .args([name, "--exact", "--include-ignored", "--nocapture"])
            .env(TRACE_OF, seed.to_string())
            .output()
            .unwrap();
        let printed = String::from_utf8_lossy(&other.stdout).into_owned();
        let trace = format!("trace {:016x}", run(seed).trace);
        assert!(printed.contains(&trace), "seed {seed}: here {trace}, there: {printed}");
    }
}

//! Payments with references, and refunds, while an operator raises the format level and homes crash.
//!
//! An account must pay each reference only once, and refunds must not exceed their payment.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::{
    Answer, Block, Deadline, Described, Details, Entry, HomeLimits, LEVEL_NEWEST, Paid, Past, Request, Used, Wait,
};
use paxos_banking::node::{Node, Timing};
use paxos_banking::types::{AccountId, Amount, Height, NodeId, TransferId};
use tokio::time::{sleep, timeout};

use crate::network::{NetworkQuality, Set};
use crate::seeds::Seeds;
use crate::world::{Setup, World, simulate};

const TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the time of all machines. It is constant, but entries need a time.
pub fn now_ms() -> u64 {
    1_735_689_600_000
}

/// Returns the blocks on a node's disk, without the last `lag` ones. An index may lag behind by that much.
pub async fn chain(node: &Node, lag: u64) -> Option<Vec<Arc<Block>>> {
    let height = timeout(TIMEOUT, node.bank()).await.ok()?.ok()?.height;
    let height = Height(height.0.saturating_sub(lag));
    let mut blocks: Vec<Arc<Block>> = Vec::new();
    while (blocks.len() as u64) < height.0 {
        let next = Height(blocks.len() as u64 + 1);
        blocks.extend(timeout(TIMEOUT, node.blocks(next, height, usize::MAX)).await.ok()?.ok()?.ok()?);
    }
    Some(blocks)
}

fn entries(blocks: &[Arc<Block>]) -> impl Iterator<Item = (Entry, Option<&Details>, Height)> {
    blocks.iter().flat_map(|block| block.entries().map(|(entry, _, details)| (entry, details, block.height())))
}

/// Looks up the reference and the refunded payment of a request in these blocks, as the index of a real node does.
pub fn past(blocks: &[Arc<Block>], request: &Request, details: &Details) -> Past {
    let described = || entries(blocks).filter_map(|(entry, details, height)| Some((entry, details?, height)));
    let own = || described().filter(|(entry, ..)| entry.operation.account() == request.from);
    let used = details.reference.as_ref().and_then(|reference| {
        let (entry, details, height) = own().find(|(_, details, _)| details.reference.as_ref() == Some(reference))?;
        Some(Used { height: Some(height), ..Used::new(entry.seq, &entry.operation, details) })
    });
    let paid = details.refund_of.and_then(|payment| {
        let to_sender = |entry: &Entry| {
            let (from, to, _) = entry.operation.triplet();
            entry.operation.id == payment && to == request.from && from.whole() == request.to.whole()
        };
        let (by, _, amount) = entries(blocks).map(|(entry, ..)| entry).find(to_sender)?.operation.triplet();
        let refunds = || own().filter(|(_, details, _)| details.refund_of == Some(payment)).map(|(entry, ..)| entry);
        let refunds = || refunds().filter(|entry| entry.operation.triplet().1.whole() == by.whole());
        let refunded = Amount::new(refunds().map(|entry| entry.operation.triplet().2.units()).sum());
        let by_this = refunds().any(|entry| entry.operation.id == request.id);
        Some(Paid { by, amount, refunded, by_this, pack_mark: None })
    });
    Past { reached: Height(blocks.len() as u64), used, paid }
}

/// Number of payments of each kind.
#[derive(Debug, Default)]
struct RunStats {
    references: usize,
    refunds: usize,
    repeated: usize,
}

/// Checks a complete chain: no reference is paid twice, and no refund exceeds its payment.
fn check_chain(world: &World, blocks: &[Arc<Block>]) -> RunStats {
    let (mut used, mut refunded) = (BTreeSet::new(), BTreeMap::<TransferId, u64>::new());
    for (entry, details, _) in entries(blocks) {
        let Some(details) = details else { continue };
        let (from, _, amount) = entry.operation.triplet();
        if let Some(reference) = &details.reference
            && !used.insert((from, reference.clone()))
        {
            world.fail(&format!("{from} paid {reference} twice"));
        }
        if let Some(payment) = details.refund_of {
            *refunded.entry(payment).or_default() += amount.units();
        }
    }
    for (entry, ..) in entries(blocks) {
        let (id, (.., amount)) = (entry.operation.id, entry.operation.triplet());
        if refunded.get(&id).is_some_and(|refunded| *refunded > amount.units()) {
            world.fail(&format!("more was given back of {id} than {amount}"));
        }
    }
    RunStats { references: used.len(), refunds: refunded.len(), repeated: 0 }
}

async fn heal(world: &mut World) {
    world.set(Set::Cut(BTreeSet::new())).await;
    for node in world.nodes() {
        world.pause(node, false);
        world.revive(node).await;
    }
}

/// May disconnect or crash a node, and may then end all faults. `any` returns a random number below its argument.
async fn inject_fault(world: &mut World, nodes: &[NodeId], any: &mut impl FnMut(usize) -> usize) {
    match any(12) {
        0 => {
            let alone = nodes[any(3)];
            let others = nodes.iter().filter(|other| **other != alone);
            world.set(Set::Cut(others.flat_map(|other| [(alone, *other), (*other, alone)]).collect())).await;
        }
        1..=3 => world.kill(nodes[any(3)]).await,
        _ => {}
    }
    if any(2) == 0 {
        heal(world).await;
    }
}

/// Returns the payee, amount and details of a payment by `nodes[from]`: a refund, or a payment with this reference.
fn random_payment(
    blocks: &[Arc<Block>],
    nodes: &[NodeId],
    from: usize,
    reference: usize,
    any: &mut impl FnMut(usize) -> usize,
) -> (AccountId, Amount, Details) {
    let account = |node: usize| AccountId::of_node(nodes[node % 3]);
    let to_sender: Vec<_> =
        entries(blocks).filter(|(entry, ..)| entry.operation.triplet().1 == account(from)).collect();
    let refund = any(3) == 0 && !to_sender.is_empty();
    if refund {
        let (entry, ..) = to_sender[any(to_sender.len().min(4))];
        let (payer, _, amount) = entry.operation.triplet();
        let mut details = Details::default();
        details.refund_of = Some(entry.operation.id);
        (payer, Amount::new(1 + any(usize::try_from(amount.units()).unwrap()) as u64), details)
    } else {
        let details = Details::new(&format!("R-{reference}"), "", None).unwrap();
        (account(from + 1 + reference % 2), Amount::new(1 + reference as u64), details)
    }
}

/// Ends all faults, settles all logs, and checks the chain of each node.
async fn settle_and_check(world: &mut World, nodes: &[NodeId]) -> RunStats {
    heal(world).await;
    world.wait_until_ready(Duration::from_secs(30)).await;
    let settled = async {
        for node in nodes {
            world.node(*node).unwrap().collect().await.unwrap();
        }
    };
    if timeout(Duration::from_secs(30), settled).await.is_err() {
        world.fail("liveness: the bank is not settled");
    }
    sleep(Duration::from_secs(5)).await;
    let mut stats = RunStats::default();
    let chains: Vec<_> = chains(world, nodes).await;
    for blocks in &chains {
        stats = check_chain(world, blocks);
    }
    world.assert_no_violation();
    stats
}

async fn run(seed: u64) -> RunStats {
    let (network_quality, timing) = (NetworkQuality::REORDERING, Timing::default());
    // With this limit, most ids are forgotten before a request is repeated.
    let limits = HomeLimits { ids_remembered_max: 32, settle_at_entries: Some(5), ..HomeLimits::default() };
    let mut world =
        World::start(Setup { seed, size: 3, opening: 400, more_accounts: &[], network_quality, timing, limits }).await;
    world.wait_until_ready(Duration::from_secs(30)).await;
    let (nodes, mut random) = (world.nodes(), Entropy::from_seed(!seed));
    let raised = world.node(nodes[0]).unwrap().raise(LEVEL_NEWEST, Duration::from_secs(20)).await;
    if raised.is_err() {
        world.fail("the format level was not raised");
    }
    let repeated = Rc::new(std::cell::Cell::new(0));
    for number in 0..80_u64 {
        let mut any = |of: usize| usize::try_from(random.below(of as u64)).unwrap();
        inject_fault(&mut world, &nodes, &mut any).await;
        let (from, reference) = (any(3), any(30));
        let Some(home) = world.node(nodes[from]) else { continue };
        home.use_clock(now_ms);
        let Some(blocks) = chain(&home, any(3) as u64).await else { continue };
        let (to, amount, details) = random_payment(&blocks, &nodes, from, reference, &mut any);
        let id = u128::from(number + 1).into();
        let request = Request { id, from: AccountId::of_node(nodes[from]), to, amount, wait: Wait::Local };
        let past = past(&blocks, &request, &details);
        let is_repeated = past.used.is_some();
        world.record.borrow_mut().asked_directly(request);
        let pay = home.pay(Described { request, until: Deadline::NEVER, details, past });
        let repeated = repeated.clone();
        tokio::task::spawn_local(async move {
            if let (Ok(Ok(Answer::Approved(_))), true) = (timeout(TIMEOUT, pay).await, is_repeated) {
                repeated.set(repeated.get() + 1);
            }
        });
        sleep(Duration::from_millis(any(600) as u64)).await;
        world.assert_no_violation();
    }
    let stats = settle_and_check(&mut world, &nodes).await;
    RunStats { repeated: repeated.get(), ..stats }
}

async fn chains(world: &World, nodes: &[NodeId]) -> Vec<Vec<Arc<Block>>> {
    let mut chains = Vec::new();
    for node in nodes {
        chains.extend(chain(&world.node(*node).unwrap(), 0).await);
    }
    assert_eq!(chains.len(), nodes.len());
    chains
}

#[test]
fn a_reference_is_paid_once_and_refunds_never_exceed_their_payment() {
    let seeds = Seeds::choose(40);
    let (mut runs, mut total) = (0, RunStats::default());
    crate::campaign(
        "references",
        seeds,
        |seed| simulate(run(seed)),
        |stats: RunStats| {
            runs += 1;
            total.references += stats.references;
            total.refunds += stats.refunds;
            total.repeated += stats.repeated;
        },
    );
    println!("{runs} runs: {total:?}");
    if seeds.is_default() {
        assert!(total.references > 8 * runs && total.refunds > runs && total.repeated > runs, "{total:?}");
    }
}

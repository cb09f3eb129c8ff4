//! A site sells while it is cut off, and loses its store. Operators repeat its approvals in any order, under all faults,
//! while tills retry, cancel and refund them (R19). No approval is ever called refused, each is made once with its id and
//! its time, and no id that the lost store has refused or cancelled is executed.

use std::rc::Rc;
use std::time::Duration;

use paxos_banking::client::{Client, Order, Outcome, Receipt};
use paxos_banking::history::Chain;
use paxos_banking::ledger::LEVEL_NEWEST;
use paxos_banking::node::simulated::outcome;
use paxos_banking::types::{AccountId, Amount, Height, NodeId, TransferId};
use tokio::task::spawn_local;
use tokio::time::sleep;

use super::draw::Dice;
use super::{OPENING, WITHIN, client, is_approved, machine, plan, settle_all, sites, start, survive_faults};
use crate::advances::start_clock;
use crate::clients::ClientContext;
use crate::faults::{Fault, Nemesis};
use crate::network::Set;
use crate::seeds::Seeds;
use crate::summary::Counts;
use crate::world::{World, simulate};

const ACCOUNTS: &[&str] = &["card", "shop", "float"];
const SALES: usize = 6;
const PRICE: u64 = 4;

/// Time limit for an order during the faults.
const SOON: Duration = Duration::from_secs(3);

/// An order that the lost store has decided.
#[derive(Clone)]
struct Decided {
    id: TransferId,
    payer: AccountId,
    order: Order,
    /// The time of its approval, or `None` if it was refused or cancelled.
    time_ms: Option<u64>,
    /// The refund of half of a sale, which a till sends to some shop after the loss.
    later_refund: Option<Order>,
}

fn at(name: &str, site: NodeId) -> AccountId {
    AccountId::new(name, site).unwrap()
}

fn lost_site() -> NodeId {
    sites()[2]
}

fn refund(sale: TransferId, shop: NodeId, card: AccountId) -> Order {
    Order::refund(sale, at("shop", shop), card, Amount::new(PRICE / 2)).at(shop).to_at(shop).alone()
}

/// Sends an order to the site that will be lost, after a cancellation if `is_cancelled`.
async fn decide(bank: &Client, payer: AccountId, order: Order, is_cancelled: bool) -> Decided {
    let (id, part) = (bank.new_id(), payer.at(lost_site()).unwrap());
    // `members lost` gives each payment a reference.
    let order = order.at(lost_site()).alone().id(id).reference(&id.to_string()).within(SOON);
    if is_cancelled {
        bank.cancel_at(id, part, SOON).await.unwrap();
    }
    bank.send(&order).await.unwrap();
    let time_ms = bank.find_at(id, part, SOON).await.unwrap().of(part).unwrap().time_ms;
    Decided { id, payer, order, time_ms, later_refund: None }
}

/// Cuts a site off, and lets it make sales, refunds and holds, and refuse some.
async fn sell_alone(world: &mut World) -> Vec<Decided> {
    let (bank, mut dice) = (client(world), Dice(world.entropy.split()));
    let ([home, other, site], mut decided) = (sites(), Vec::new());
    let (shop, price) = (at("shop", site), Amount::new(PRICE));
    let top_up = Order::pay(AccountId::of_node(site), at("card", home), Amount::new(OPENING)).to_at(site);
    assert!(is_approved(&bank.send(&top_up.settled()).await.unwrap()));
    settle_all(world).await;
    world.set(Set::Cut([home, other].iter().flat_map(|peer| [(*peer, site), (site, *peer)]).collect())).await;
    for _ in 0..SALES {
        let card = at("card", dice.pick(&[home, site]));
        let sale = decide(&bank, card, Order::pay(card, shop, price), false).await;
        assert!(sale.time_ms.is_some(), "the site sells alone");
        let later = refund(sale.id, dice.pick(&sites()), card).reference(&format!("back {}", sale.id));
        let next = match dice.below(5) {
            0 | 1 => decide(&bank, shop, refund(sale.id, site, card), false).await,
            2 => decide(&bank, card, Order::hold(card, shop, price).until(sale.id.unix_ms() + 86_400_000), false).await,
            3 => decide(&bank, card, Order::pay(card, shop, Amount::new(100 * OPENING)), false).await,
            _ => decide(&bank, card, Order::pay(card, shop, price), true).await,
        };
        decided.extend([Decided { later_refund: Some(later), ..sale }, next]);
    }
    decided
}

pub(super) async fn replace_store(nemesis: &mut Nemesis<'_>) {
    nemesis.destroy(lost_site()).await;
    nemesis.heal_network().await;
    nemesis.world.revive(lost_site()).await;
    while nemesis.world.record.borrow().is_out(lost_site()) {
        nemesis.wait(Duration::from_secs(3)).await;
        nemesis.replace_stores().await;
    }
    nemesis.restart_halted().await;
}

/// Returns true for an approval, false for a refusal, and `None` for any other answer.
fn verdict<E>(answer: Result<Receipt, E>) -> Option<bool> {
    match answer.ok()?.outcome {
        Outcome::Approved(_) => Some(true),
        Outcome::Refused(_) => Some(false),
        Outcome::Unknown(_) => None,
    }
}

/// Retries, cancels and looks up an order. Returns the number of answers that are not unknown.
async fn ask_about(bank: &Client, Decided { id, payer, order, time_ms, .. }: &Decided) -> usize {
    let retried = verdict(bank.send(order).await);
    let cancelled = verdict(bank.cancel(*id, *payer, SOON).await);
    let json = outcome(bank, *id, *payer, SOON).await.unwrap_or_default();
    let looked_up = ["approved", "refused"].iter().position(|word| json["outcome"] == *word).map(|at| at == 0);
    let verdicts = [retried, cancelled, looked_up];
    assert!(!verdicts.contains(&Some(time_ms.is_none())), "R19: {verdicts:?} for {order:?}, approved at {time_ms:?}");
    verdicts.iter().flatten().count()
}

/// Repeats an order if the lost store has approved it. Returns false if it is still missing.
async fn repeat(bank: &Client, decided: &Decided) -> bool {
    let Some(time_ms) = decided.time_ms else { return true };
    bank.repeating(time_ms).send(&decided.order).await.is_ok_and(|receipt| is_approved(&receipt))
}

async fn serve(bank: Client, mut dice: Dice, all: Vec<Decided>, context: Rc<ClientContext>) {
    while !context.is_stopped.get() {
        sleep(Duration::from_millis(dice.below(1_500))).await;
        let decided = dice.pick(&all);
        match (dice.below(5), decided.later_refund.clone()) {
            (0 | 1, _) => _ = repeat(&bank, &decided).await,
            (2, Some(refund)) => drop(bank.send(&refund.within(SOON)).await),
            _ => _ = ask_about(&bank, &decided).await,
        }
    }
}

/// Returns the times of the entries with an id, and the sum of its refunds.
fn history_of(chain: &Chain, id: TransferId) -> (Vec<Option<u64>>, u64) {
    let blocks = (1..=chain.height().0).filter_map(|height| chain.block(Height(height)));
    let (mut times, mut refunded) = (Vec::new(), 0);
    for (entry, time_ms, details) in blocks.flat_map(|block| block.entries()) {
        times.extend((entry.operation.id == id).then_some(time_ms));
        if details.is_some_and(|details| details.refund_of == Some(id)) {
            refunded += entry.operation.triplet().2.units();
        }
    }
    (times, refunded)
}

/// Repeats what is still missing, and compares all answers with the chain.
async fn check(world: &mut World, all: &[Decided]) {
    let bank = client(world);
    settle_all(world).await;
    for decided in all {
        assert!(repeat(&bank, decided).await, "R19: {:?} cannot be repeated", decided.order);
        let known = ask_about(&bank, decided).await;
        assert!(decided.time_ms.is_none() || known == 3, "R19: {:?} is repeated, and unknown", decided.order);
    }
    settle_all(world).await;
    for refund in all.iter().filter_map(|decided| decided.later_refund.as_ref()) {
        let receipt = bank.send(refund).await.unwrap();
        assert!(is_approved(&receipt), "R19: {refund:?}: {receipt:?}");
    }
    settle_all(world).await;
    for Decided { id, order, time_ms, .. } in all {
        let (times, refunded) = history_of(&world.record.borrow().chain, *id);
        assert_eq!(times, Vec::from_iter(time_ms.map(Some)), "R19: the entries of {order:?}");
        assert!(refunded <= PRICE, "R15: {refunded} of {order:?} is refunded");
    }
}

async fn run(seed: u64) -> Counts {
    start_clock();
    let mut plan = plan(seed);
    plan.faults.retain(|fault| *fault != Fault::StoreLost);
    let mut world = start(&plan, seed, ACCOUNTS).await;
    world.node(sites()[0]).unwrap().raise(LEVEL_NEWEST, WITHIN).await.unwrap();
    let context = Rc::new(ClientContext::new(&world, plan.workload, OPENING));
    context.update_accesses(&world);
    let machine = machine(context.clone(), world.entropy.split());
    let checked = async {
        let (all, mut counts) = (sell_alone(&mut world).await, Counts::default());
        replace_store(&mut Nemesis::new(&mut world, &plan, &context)).await;
        let bank = client(&mut world);
        // Backwards, so that refunds come before their sales, and are refused.
        for decided in all.iter().rev().take(SALES) {
            counts.add_many("unknown ids", (ask_about(&bank, decided).await == 0).into());
            counts.add_many("refused repetitions", (!repeat(&bank, decided).await).into());
        }
        let mut till = || serve(client(&mut world), Dice(world.entropy.split()), all.clone(), context.clone());
        let tills = (0..3).map(|_| spawn_local(till())).collect();
        if survive_faults(&mut world, &plan, &context, tills).await {
            check(&mut world, &all).await;
            counts.add("repaired banks");
        }
        counts
    };
    machine.run(Box::pin(checked)).await
}

#[test]
fn lost_sales_are_repeated_once_with_their_ids_and_times() {
    let seeds = Seeds::choose(100).divided_by(10);
    let mut counts = Counts::default();
    crate::campaign("lost_sales", seeds, |seed| simulate(run(seed)), |run| counts.merge(&run));
    for what in ["unknown ids", "refused repetitions", "repaired banks"] {
        println!("{what}: {} in {} runs", counts.get(what), seeds.count());
        assert!(!seeds.is_default() || counts.get(what) > 0, "no {what}");
    }
}

//! Customers lose their cards and return goods at any shop, under all faults (C1 to C7). In the end each has what she
//! has loaded and not spent, on cards that can pay it, and the rest of a sale can be refunded exactly once.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join_all;
use paxos_banking::client::{Client, Order};
use paxos_banking::history::Chain;
use paxos_banking::ledger::{Action, Bank};
use paxos_banking::types::{AccountId, AccountList, Amount, Height, NodeId, TransferId};
use tokio::task::spawn_local;
use tokio::time::sleep;

use super::draw::Dice;
use super::{OPENING, TILLS, client, is_approved, machine, plan, settle_all, sites, start, survive_faults};
use crate::advances::start_clock;
use crate::clients::ClientContext;
use crate::feed::check_feed;
use crate::seeds::Seeds;
use crate::summary::Counts;
use crate::world::{World, simulate};

const ACCOUNTS: &[&str] = &["ann1", "ann2", "bob1", "bob2", "eve1", "eve2", "shop", "cash", "float"];
const CUSTOMERS: [&str; 3] = ["ann", "bob", "eve"];
const WITHIN: Duration = Duration::from_secs(3);

fn at(name: &str, site: NodeId) -> AccountId {
    AccountId::new(name, site).unwrap()
}

/// Returns the cards of a customer. Each is replaced by a later one.
fn cards_of(customer: &str) -> Vec<AccountId> {
    [1, 2].iter().flat_map(|number| sites().map(|site| at(&format!("{customer}{number}"), site))).collect()
}

fn owner(account: AccountId) -> Option<&'static str> {
    CUSTOMERS.into_iter().find(|customer| account.name().starts_with(customer))
}

fn refund(sale: TransferId, shop: NodeId, to: impl Into<AccountList>, amount: u64) -> Order {
    Order::refund(sale, at("shop", shop), to, Amount::new(amount)).at(shop).to_at(shop).alone()
}

#[derive(Clone)]
struct Sale {
    id: TransferId,
    payers: AccountList,
    price: u64,
}

async fn serve(bank: Client, mut dice: Dice, sales: Rc<RefCell<Vec<Sale>>>, context: Rc<ClientContext>) {
    while !context.is_stopped.get() {
        sleep(Duration::from_millis(dice.below(300))).await;
        let most = dice.pick(&[20, 20, OPENING]);
        let (site, cards, price) = (dice.pick(&sites()), cards_of(dice.pick(&CUSTOMERS)), 1 + dice.below(most));
        let first = usize::try_from(dice.below(5)).unwrap();
        let (card, later, amount) = (cards[first], dice.pick(&cards[first + 1..]), Amount::new(price));
        let recent = sales.borrow().iter().rev().nth(first).cloned();
        let orders = match (dice.below(20), recent) {
            (0..3, _) => {
                drop(bank.send(&Order::replace(card, later).at(site).within(WITHIN)).await);
                continue;
            }
            (3..6, _) => vec![Order::pay(at("cash", site), card, amount).at(site).to_at(dice.pick(&sites())).alone()],
            (6, _) => vec![Order::hold(card, at("shop", site), amount).at(site).alone()],
            // She asks all shops at once.
            (7..11, Some(Sale { id, payers, price })) => {
                sites().map(|shop| refund(id, shop, payers.clone(), price / 2 + 1)).into()
            }
            _ => {
                let payers = AccountList::new([card, later]).unwrap();
                let sale = Order::pay(payers.clone(), at("shop", site), amount).at(site).alone().within(WITHIN);
                let id = bank.send(&sale).await.ok().and_then(|receipt| receipt.id);
                sales.borrow_mut().extend(id.map(|id| Sale { id, payers, price }));
                continue;
            }
        };
        let delayed = orders.into_iter().map(|order| (Duration::from_millis(dice.below(60)), order.within(WITHIN)));
        let send = async |(delay, order)| {
            sleep(delay).await;
            drop(bank.send(&order).await);
        };
        join_all(delayed.map(send)).await;
    }
}

/// The sums of the entries between customers and shops.
#[derive(Default)]
struct Books {
    gained: BTreeMap<&'static str, i128>,
    /// The part of each payer's payment that is not refunded.
    kept: BTreeMap<(TransferId, AccountId), u64>,
    counts: Counts,
}

impl Books {
    fn of(chain: &Chain) -> Self {
        let mut books = Self::default();
        let blocks = (1..=chain.height().0).filter_map(|height| chain.block(Height(height)));
        for (entry, _, details) in blocks.flat_map(|block| block.entries()) {
            let Action::Transfer { from, to, amount } = entry.operation.action else { continue };
            let (details, units) = (details.cloned().unwrap_or_default(), amount.units());
            match (owner(from), owner(to)) {
                _ if details.debt.is_some() || units == 0 => {}
                (Some(customer), None) => {
                    *books.gained.entry(customer).or_default() -= i128::from(units);
                    books.kept.insert((entry.operation.id, from.whole()), units);
                }
                (None, Some(customer)) => *books.gained.entry(customer).or_default() += i128::from(units),
                _ if details.replaces.is_some() => books.counts.add("forwarded sums"),
                _ if from.whole() != to.whole() => books.counts.add("debts paid by successors"),
                _ => {}
            }
            if let Some(sale) = details.refund_of {
                let kept = books.kept.entry((sale, details.replaces.map_or(to, |old| *old).whole())).or_default();
                *kept = kept.checked_sub(units).unwrap_or_else(|| panic!("C7: {entry:?} refunds more than was paid"));
                books.counts.add_many("refunds at other shops", details.paid_to.is_some().into());
            }
        }
        books
    }
}

fn last_successor(bank: &Bank, card: AccountId) -> AccountId {
    let next = bank.marks().successors().find(|(part, _)| part.whole() == card);
    next.map_or(card, |(_, next)| last_successor(bank, next))
}

fn check_balances(bank: &Bank, books: &Books) {
    let marks = bank.marks();
    let sum_of = |is_counted: &dyn Fn(AccountId) -> bool, of: &dyn Fn(AccountId) -> Amount| -> i128 {
        let parts = bank.balances().iter().map(|(part, _)| *part).filter(|part| is_counted(part.whole()));
        parts.map(|part| i128::from(of(part).units())).sum()
    };
    let (money, debts) = (|part| bank.balance(part).unwrap(), |part| marks.debts().owed_by(part));
    let free = |card| sum_of(&|one| one == card, &|part| money(part).checked_sub(marks.held_of(part)).unwrap());
    assert_eq!(sum_of(&|_| true, &money), i128::from(bank.total().units()), "R12");
    for customer in CUSTOMERS {
        let is_hers = |card| owner(card) == Some(customer);
        let due = 6 * i128::from(OPENING) + books.gained.get(customer).copied().unwrap_or_default();
        assert_eq!(sum_of(&is_hers, &money) - sum_of(&is_hers, &debts), due, "the money of {customer}");
    }
    for old in marks.successors().map(|(part, _)| part.whole()) {
        assert_eq!(free(old), 0, "C2: money stays on {old}");
        let is_paid = sum_of(&|one| one == old, &debts) == 0 || free(last_successor(bank, old)) == 0;
        assert!(is_paid, "C3: {old} owes, and its successor has money");
    }
    assert!(marks.holds().all(|(_, held)| held.amount > Amount::ZERO), "C7: a claim stays");
}

/// Refunds the rest of some sales at any shop, to the customer's present card.
async fn refund_the_rest(world: &mut World, books: &Books) {
    let (bank, tip) = (client(world), world.record.borrow().chain.tip().clone());
    let mut rests = BTreeMap::<_, u64>::new();
    for ((sale, payer), kept) in books.kept.iter().filter(|(_, kept)| **kept > 0) {
        *rests.entry((*sale, last_successor(&tip, *payer))).or_default() += kept;
    }
    for (((sale, card), rest), shop) in rests.into_iter().zip(sites()) {
        bank.send(&Order::pay(AccountId::of_node(shop), at("shop", shop), Amount::new(rest))).await.unwrap();
        let receipt = bank.send(&refund(sale, shop, card, rest)).await.unwrap();
        assert!(is_approved(&receipt), "C5: {rest} of {sale} to {card} at {shop}: {receipt:?}");
        // The books show if this is too much.
        bank.send(&refund(sale, sites()[0], card, 1)).await.unwrap();
    }
}

async fn settled_books(world: &World) -> Books {
    sleep(Duration::from_secs(10)).await;
    settle_all(world).await;
    let record = world.record.borrow();
    let books = Books::of(&record.chain);
    check_balances(record.chain.tip(), &books);
    check_feed(&record);
    books
}

async fn run(seed: u64) -> Counts {
    start_clock();
    let plan = plan(seed);
    let mut world = start(&plan, seed, ACCOUNTS).await;
    let context = Rc::new(ClientContext::new(&world, plan.workload, OPENING));
    context.update_accesses(&world);
    let (machine, sales) = (machine(context.clone(), world.entropy.split()), Rc::default());
    let checked = async {
        let mut till = || serve(client(&mut world), Dice(world.entropy.split()), Rc::clone(&sales), context.clone());
        let tills = (0..TILLS).map(|_| spawn_local(till())).collect();
        survive_faults(&mut world, &plan, &context, tills).await.then_some(())?;
        let books = settled_books(&world).await;
        refund_the_rest(&mut world, &books).await;
        Some(settled_books(&world).await.counts)
    };
    machine.run(Box::pin(checked)).await.unwrap_or_default()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn no_customer_gains_or_loses_by_lost_cards_and_refunds_at_any_shop() {
    let seeds = Seeds::choose(250).divided_by(10);
    let mut counts = Counts::default();
    crate::campaign("lost_cards", seeds, |seed| simulate(run(seed)), |run| counts.merge(&run));
    for what in ["forwarded sums", "debts paid by successors", "refunds at other shops"] {
        println!("{what}: {} in {} runs", counts.get(what), seeds.count());
        assert!(!seeds.is_default() || counts.get(what) > 0, "no {what}");
    }
}

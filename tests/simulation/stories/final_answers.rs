//! A refusal is final for the whole order, and not only for the id of one attempt (R20).
//!
//! Tills stop waiting for attempts, and repeat them with other deadlines and notes, under all faults. A customer tops up
//! her card after a refusal, so an attempt that is still pending would be paid. This covers the rules of the home, and
//! `tests/campaigns/orders` those of the HTTP server.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use paxos_banking::client::{Client, ClientError, Order, OrderError, Outcome};
use paxos_banking::history::Chain;
use paxos_banking::ledger::LEVEL_NEWEST;
use paxos_banking::types::{AccountId, Amount, Height};
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};

use super::draw::Dice;
use super::{OPENING, TILLS, WITHIN, client, machine, plan, settle_all, sites, start, survive_faults};
use crate::advances::start_clock;
use crate::clients::ClientContext;
use crate::faults::Fault;
use crate::seeds::Seeds;
use crate::summary::Counts;
use crate::world::simulate;

const ACCOUNTS: &[&str] = &["card", "shop", "float"];

/// An order, and the first definite answer that its till got.
#[derive(Debug)]
struct Sale {
    reference: String,
    price: Amount,
    /// `None` if the till closed before it had an answer.
    is_approved: Option<bool>,
    attempts: usize,
}

struct Till {
    bank: Client,
    dice: Dice,
    context: Rc<ClientContext>,
    sales: Rc<RefCell<Vec<Sale>>>,
}

impl Till {
    async fn run(mut self) {
        while !self.context.is_stopped.get() {
            sleep(Duration::from_millis(self.dice.below(300))).await;
            let home = self.dice.pick(&sites());
            let card = AccountId::new("card", home).unwrap();
            let shop = AccountId::new("shop", home).unwrap();
            let price = Amount::new(OPENING / 2 + self.dice.below(OPENING / 2));

            let sale = self.sell(card, shop, price).await;
            if sale.is_approved == Some(false) {
                drop(self.bank.send(&Order::pay(shop, card, price).within(Duration::from_secs(1))).await);
            }
            self.sales.borrow_mut().push(sale);
        }
    }

    /// Repeats an order at one site until it is approved or refused.
    async fn sell(&mut self, card: AccountId, shop: AccountId, price: Amount) -> Sale {
        let id = self.bank.new_id();
        let mut sale = Sale { reference: format!("order {id}"), price, is_approved: None, attempts: 0 };
        let order = Order::pay(card, shop, price).reference(&sale.reference);
        let order = match self.dice.below(4) {
            0 => order.id(id),
            1 => order.at(self.dice.pick(&sites())).alone(),
            _ => order,
        };

        while sale.is_approved.is_none() && !self.context.is_stopped.get() {
            sale.attempts += 1;
            let text = format!("attempt {}", sale.attempts);
            sale.is_approved = self.attempt(order.clone().note(&text).metadata("sent_as", &text)).await;
            sleep(Duration::from_millis(1)).await;
        }
        sale
    }

    /// Returns true for an approval, and false if the till is told that nothing was paid.
    async fn attempt(&mut self, order: Order) -> Option<bool> {
        let order = order.within(Duration::from_millis(self.dice.pick(&[0, 50, 10_000, 10_000])));
        let patience = Duration::from_millis(self.dice.pick(&[5, 100, 2_000]));
        match timeout(patience, Box::pin(self.bank.send(&order))).await.ok()?.map(|receipt| receipt.outcome) {
            Ok(Outcome::Approved(_)) => Some(true),
            Ok(Outcome::Refused(_)) | Err(OrderError::Client(ClientError::Conflict(_))) => Some(false),
            Ok(Outcome::Unknown(_)) | Err(_) => None,
        }
    }
}

/// Compares each sale with all payments that have its reference, whatever their ids.
fn check(chain: &Chain, sales: &[Sale]) -> Counts {
    let mut by_reference = BTreeMap::<String, Vec<Amount>>::new();
    let blocks = (1..=chain.height().0).filter_map(|height| chain.block(Height(height)));
    for (entry, _, details) in blocks.flat_map(|block| block.entries()) {
        if let Some(reference) = details.and_then(|details| details.reference.as_deref()) {
            by_reference.entry(reference.to_owned()).or_default().push(entry.operation.triplet().2);
        }
    }

    let mut counts = Counts::default();
    for sale in sales {
        let paid = by_reference.remove(&sale.reference).unwrap_or_default();
        let must_be_paid = sale.is_approved.unwrap_or(!paid.is_empty());
        assert_eq!(paid, Vec::from_iter(must_be_paid.then_some(sale.price)), "R20: the payments of {sale:?}");
        if sale.attempts > 1 && sale.is_approved.is_some() {
            counts.add(if must_be_paid { "approved retries" } else { "refused retries" });
        }
    }
    counts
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

    let sales = Rc::<RefCell<Vec<Sale>>>::default();
    let checked = async {
        let mut new_till = || {
            let dice = Dice(world.entropy.split());
            Till { bank: client(&mut world), dice, context: context.clone(), sales: sales.clone() }
        };
        let tills = (0..TILLS).map(|_| spawn_local(new_till().run())).collect();
        if !survive_faults(&mut world, &plan, &context, tills).await {
            return Counts::default();
        }

        settle_all(&world).await;
        check(&world.record.borrow().chain, &sales.borrow())
    };
    machine.run(Box::pin(checked)).await
}

#[test]
fn r20_an_order_is_paid_if_and_only_if_its_till_is_told_so() {
    let seeds = Seeds::choose(100).divided_by(5);
    let mut counts = Counts::default();
    crate::campaign("final_answers", seeds, |seed| simulate(run(seed)), |run| counts.merge(&run));

    for what in ["approved retries", "refused retries"] {
        println!("{what}: {} in {} runs", counts.get(what), seeds.count());
        assert!(!seeds.is_default() || counts.get(what) > 0, "no {what}");
    }
}

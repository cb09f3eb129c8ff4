//! Programs repeat their orders with the new card's number while the card is being replaced (C12, C18).
//!
//! All money of a lost card is at its home, where it has paid. So no site can give the new card money before it has these
//! payments, and no order may be paid twice, however the retries and the blocks interleave.

use std::time::Duration;

use futures_util::future::{join, join_all};
use paxos_banking::client::{Client, Order, OrderResult, ReadLevel, Receipt};
use paxos_banking::types::{AccountId, Amount, NodeId, TransferId};
use tokio::time::sleep;

use crate::network::Set;
use crate::seeds::Seeds;
use crate::stories::draw::Dice;
use crate::stories::failover::{Failure, Regions, at, campaign_with, roomy_plan, with_regions};
use crate::stories::{WITHIN, is_approved, settle_all, sites};
use crate::summary::Counts;
use crate::world::simulate;

const CUSTOMERS: usize = 3;
const ORDERS: usize = 8;
const LOAD: u64 = 200;

#[derive(Clone, Copy, Debug)]
enum Kind {
    Plain,
    Referenced,
    Hold,
    Group,
    Batch,
}

/// An order, which can be sent with either card.
#[derive(Debug)]
struct Purchase {
    kind: Kind,
    ids: [TransferId; 2],
    amount: u64,
    /// The time after the start of the race at which the order is repeated.
    delay: Duration,
}

impl Purchase {
    fn draw(bank: &Client, dice: &mut Dice, span_us: u64) -> Self {
        let kind = dice.pick(&[Kind::Plain, Kind::Referenced, Kind::Hold, Kind::Group, Kind::Batch]);
        let delay = Duration::from_micros(dice.below(span_us));
        Self { kind, ids: [bank.new_id(), bank.new_id()], amount: 1 + dice.below(5), delay }
    }

    /// Returns the money that the order takes from the card's available balance.
    fn cost(&self) -> u64 {
        if matches!(self.kind, Kind::Group | Kind::Batch) { 2 * self.amount } else { self.amount }
    }

    async fn send(&self, bank: &Client, card: AccountId) -> Vec<Receipt> {
        let (shop, amount) = (at("rest", sites()[0]), Amount::new(self.amount));
        let plain = |id| Order::pay(card, shop, amount).id(id);
        let referenced = |id: TransferId| Order::pay(card, shop, amount).reference(&format!("order {id}"));
        let [first, second] = self.ids;

        let single = match self.kind {
            Kind::Plain => plain(first),
            Kind::Referenced => referenced(first),
            Kind::Hold => Order::hold(card, shop, amount).reference(&format!("hold {first}")),
            Kind::Group | Kind::Batch => {
                let many = match self.kind {
                    Kind::Group => Order::group(self.ids.map(referenced)),
                    _ => Order::batch([plain(first), referenced(second)]),
                };
                return Box::pin(bank.send(&many)).await.unwrap().into_iter().map(Result::unwrap).collect();
            }
        };
        vec![Box::pin(bank.send(&single)).await.unwrap()]
    }
}

struct Customer {
    old: AccountId,
    new: AccountId,
    /// The site that replaces the card.
    desk: NodeId,
    purchases: Vec<Purchase>,
}

impl Customer {
    async fn pay(&self, bank: &Client, card: AccountId) {
        for purchase in &self.purchases {
            let receipts = purchase.send(bank, card).await;
            assert!(receipts.iter().all(is_approved), "C12: {purchase:?} with {card}: {receipts:?}");
        }
    }

    async fn replace(&self, bank: &Client) {
        let receipt = bank.send(&Order::replace(self.old, self.new).at(self.desk)).await.unwrap();
        assert!(is_approved(&receipt), "{receipt:?}");
    }

    /// Repeats all orders with the new card. A site that does not know the replacement yet may refuse one.
    async fn retry(&self, bank: &Client) -> Counts {
        let retry = async |purchase: &Purchase| {
            sleep(purchase.delay).await;
            purchase.send(bank, self.new).await
        };

        let mut counts = Counts::default();
        for receipt in join_all(self.purchases.iter().map(retry)).await.concat() {
            match receipt.result() {
                OrderResult::Paid { .. } => counts.add("recognized retries"),
                OrderResult::Refused(_) => counts.add("early retries"),
                result => panic!("C18: a retry with {} got {result:?}", self.new),
            }
        }
        counts
    }
}

async fn race(mut regions: Regions) -> Counts {
    let home = sites()[0];
    let is_offline = regions.dice.one_in(3);
    let places = if is_offline { &sites()[1..] } else { &[home, home, sites()[1], sites()[2]] };
    let span_us = regions.dice.pick(&[10_000, 40_000, 400_000]);

    let mut customers = Vec::new();
    for number in 0..CUSTOMERS {
        let [new_home, desk] = [(); 2].map(|()| regions.dice.pick(places));
        let old = regions.open(&format!("old-{number}"), home, LOAD).await;
        let new = regions.open(&format!("new-{number}"), new_home, 0).await;
        let purchases = (0..ORDERS).map(|_| Purchase::draw(&regions.bank, &mut regions.dice, span_us)).collect();
        customers.push(Customer { old, new, desk, purchases });
    }
    settle_all(&regions.shops.0).await;

    // If the home is offline, its payments reach the other sites only after the replacements, while the retries wait.
    if is_offline {
        regions.fail(home, Failure::IsCutOff).await;
    }
    let bank = &regions.bank;
    join_all(customers.iter().map(|customer| customer.pay(bank, customer.old))).await;

    let replacements = join_all(customers.iter().map(|customer| customer.replace(bank)));
    let retries = join_all(customers.iter().map(|customer| customer.retry(bank)));
    let of_retries = if is_offline {
        replacements.await;
        sleep(Duration::from_secs(1)).await;
        regions.shops.0.set(Set::Cut([].into())).await;
        retries.await
    } else {
        join(replacements, retries).await.1
    };

    regions.recover().await;
    let bank = &regions.bank;
    for customer in &customers {
        customer.pay(bank, customer.new).await;
    }
    settle_all(&regions.shops.0).await;

    for Customer { new, purchases, .. } in &customers {
        let left = bank.whole_balance(*new, ReadLevel::Local, WITHIN).await.unwrap().told.available().units();
        let due = LOAD - purchases.iter().map(Purchase::cost).sum::<u64>();
        assert_eq!(left, due, "C18: {new} has paid an order of its lost card again: {purchases:?}");
    }

    let mut counts = Counts::default();
    for of_customer in &of_retries {
        counts.merge(of_customer);
    }
    counts
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn a_retry_that_races_its_replacement_is_paid_once() {
    let run = |seed| simulate(with_regions(seed, roomy_plan(seed), race));
    let cases = ["recognized retries", "early retries"];
    campaign_with(&cases, "races_its_replacement", Seeds::choose(250).divided_by(5), run);
}

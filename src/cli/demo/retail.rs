//! `paxbank demo --retail`: a retail chain with gift cards in euros, and two weeks of sample sales.
//!
//! The samples are ordinary orders of each site's till, which are sent while the test clock runs from two weeks ago to
//! the present. Their amounts are the same in every demo, and only their times depend on its start.

mod history;

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::try_join_all;

use self::history::{Customer, Purchase};
use crate::cli::CommandFailure;
use crate::client::{Client, ManyLegs, Order};
use crate::ledger::Genesis;
use crate::types::{AccountId, Amount, NodeId};
use crate::wire::clock::{set_test_clock_offset, system_clock_ms, test_clock_offset_ms};

const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;

/// The offset with which the clock of a new demo starts.
pub(super) const FIRST_OFFSET_MS: i64 = -14 * 24 * HOUR_MS;

/// The opening balances of each site's own accounts, in cents.
const SITE_ACCOUNTS: [(&str, u64); 2] = [("cash", 1_000_000), ("sales", 0)];

/// The usual opening balance of each site's float.
pub(super) const FLOAT_OPENING: Amount = Amount::new(10_000);

/// The opening balance of the accounts A, B and C, which the examples in the help use.
const NODE_OPENING: Amount = Amount::new(10_000);

/// The most that a customer may owe one float.
pub(super) const FLOAT_LIMIT: Amount = Amount::new(2_000);

const FIRST_CARD: usize = 1_001;
const CARDS_PER_SITE: usize = 10;

/// The number of a site's cards that pay there, which are all but the first and the last.
const REGULARS_PER_SITE: usize = CARDS_PER_SITE - 2;

/// The opening balance of a card, and the amount of a top-up, in cents.
const CARD_LOAD: u64 = 5_000;

/// The opening balance of a card that pays at another site, in cents. It needs no top-up.
const VISITOR_LOAD: u64 = 25_000;

/// A customer tops up a card that would be left with less than this, in cents.
const CARD_LEAST: u64 = 1_000;

/// The number of last moments whose sales are settled in the order of their times. They have over 100 sales, which fill
/// the first page of payments.
const MOMENTS_IN_ORDER: usize = 20;

/// Time limit for each batch of samples.
const ORDER_WITHIN: Duration = Duration::from_secs(30);

/// Returns the genesis of the chain.
pub(super) fn genesis(sites: &[NodeId], float_opening: Amount) -> Option<Genesis> {
    let shops = Shop::all(sites)?;

    let mut opening: BTreeMap<_, _> = super::lending::own_floats().map(|float| (float, float_opening)).collect();
    for Shop { site, regulars, unused, visitor, .. } in &shops {
        for (name, cents) in SITE_ACCOUNTS {
            opening.insert(AccountId::new(name, *site).ok()?, Amount::new(cents));
        }
        opening.insert(AccountId::of_node(*site), NODE_OPENING);
        opening.extend(regulars.iter().map(|(card, cents)| (*card, Amount::new(*cents))));
        opening.extend([(*unused, Amount::new(CARD_LOAD)), (*visitor, Amount::new(VISITOR_LOAD))]);
    }

    Some(Genesis::new(sites.iter().copied(), opening).ok()?.in_unit("EUR:2".parse().ok()?))
}

/// Makes the sample sales and refunds, and leaves the clock at the present.
pub(super) async fn add_samples(client: &Client, sites: &[NodeId]) -> Result<(), CommandFailure> {
    let mut shops = Shop::all(sites).unwrap_or_default();
    let moments = history::two_weeks(shops.len(), system_clock_ms().cast_signed());
    let first_in_order = moments.len() - MOMENTS_IN_ORDER;

    for (number, moment) in moments.into_iter().enumerate() {
        if number == first_in_order {
            client.settle(None, ORDER_WITHIN).await?;
        }
        move_clock_to(moment.time_ms);

        let batches = shops.iter_mut().zip(&moment.by_shop).map(|(shop, purchases)| {
            let orders = shop.serve(purchases);
            (client.clone().till_at(shop.site), Order::batch(orders).within(ORDER_WITHIN))
        });

        if number < first_in_order {
            try_join_all(batches.map(|(till, batch)| send(till, batch))).await?;
        } else {
            // A block groups its payments by site, so each batch needs a block of its own.
            for (till, batch) in batches {
                send(till, batch.settled()).await?;
            }
        }
    }

    set_test_clock_offset(0);
    client.settle(None, ORDER_WITHIN).await?;
    Ok(())
}

async fn send(till: Client, batch: Order<ManyLegs>) -> Result<(), CommandFailure> {
    for result in till.send(&batch).await? {
        if let Some(code) = result?.code() {
            return Err(CommandFailure::usage(format!("A sample sale failed with {code}. Start a new demo.")));
        }
    }
    Ok(())
}

/// Moves the clock forward, but not beyond the present.
fn move_clock_to(time_ms: i64) {
    let offset_ms = time_ms - system_clock_ms().cast_signed();
    set_test_clock_offset(offset_ms.max(test_clock_offset_ms().unwrap_or_default()).min(0));
}

/// A sale that a shop will refund.
struct Sale {
    reference: String,
    card: AccountId,
}

/// A site with its customers.
struct Shop {
    site: NodeId,
    cash: AccountId,
    sales: AccountId,
    /// The cards that pay here, with the least that each has in cents.
    regulars: Vec<(AccountId, u64)>,
    /// The site's first card, which the samples leave alone so that the manual can show its balance.
    unused: AccountId,
    /// The last card of the next site, which pays only here.
    visitor: AccountId,
    last_order: u64,
    /// The sale that the next batch refunds.
    returned: Option<Sale>,
}

impl Shop {
    fn all(sites: &[NodeId]) -> Option<Vec<Self>> {
        (0..sites.len()).map(|position| Self::new(sites, position)).collect()
    }

    fn new(sites: &[NodeId], position: usize) -> Option<Self> {
        let card = |position: usize, index: usize| {
            let number = FIRST_CARD + position * CARDS_PER_SITE + index;
            AccountId::new(&format!("card-{number}"), *sites.get(position)?).ok()
        };

        let site = *sites.get(position)?;
        let regulars = (1..=REGULARS_PER_SITE).filter_map(|index| card(position, index));
        Some(Self {
            site,
            cash: AccountId::new("cash", site).ok()?,
            sales: AccountId::new("sales", site).ok()?,
            regulars: regulars.map(|card| (card, CARD_LOAD)).collect(),
            unused: card(position, 0)?,
            visitor: card((position + 1) % sites.len(), CARDS_PER_SITE - 1)?,
            last_order: 1_000,
            returned: None,
        })
    }

    /// Returns the orders of one batch: the refund that is due, and the sales with the top-ups that they need.
    fn serve(&mut self, purchases: &[Purchase]) -> Vec<Order> {
        let mut orders = Vec::new();
        if let Some(Sale { reference, card }) = self.returned.take() {
            let refund = Order::refund_of(&reference, None).paid_by(card);
            orders.push(refund.reference(&self.next_reference()).note("Returned"));
        }

        for &Purchase { customer, note, cents, is_returned } in purchases {
            let card = match customer {
                Customer::Visitor => self.visitor,
                Customer::Regular(index) => {
                    orders.extend(self.debit_regular(index, cents));
                    self.regulars[index].0
                }
            };

            let reference = self.next_reference();
            orders.push(Order::pay(card, self.sales, Amount::new(cents)).reference(&reference).note(note));
            if is_returned {
                self.returned = Some(Sale { reference, card });
            }
        }
        orders
    }

    /// Subtracts a price from the balance of a regular card. Returns a top-up if the card needs one first.
    fn debit_regular(&mut self, index: usize, price: u64) -> Option<Order> {
        let (card, balance) = self.regulars[index];
        let load = if balance < price + CARD_LEAST { CARD_LOAD } else { 0 };
        self.regulars[index].1 = balance + load - price;

        (load > 0)
            .then(|| Order::pay(self.cash, card, Amount::new(load)).reference(&self.next_reference()).note("Top-up"))
    }

    fn next_reference(&mut self) -> String {
        self.last_order += 1;
        format!("{}-{}", self.site, self.last_order)
    }
}

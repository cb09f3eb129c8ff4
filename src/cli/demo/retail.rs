//! `paxbank demo --retail`: a retail chain with gift cards in euros, and two weeks of sample sales.
//!
//! The samples are ordinary orders of each site's till, which are sent while the test clock runs from two weeks ago to
//! the present. Their amounts are the same in every demo, and only their times depend on its start.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::try_join_all;
use jiff::tz::TimeZone;
use jiff::{Span, Timestamp};

use crate::cli::CommandFailure;
use crate::client::{Client, ManyLegs, Order};
use crate::ledger::{Float, Genesis};
use crate::types::entropy::Entropy;
use crate::types::{AccountId, Amount, NodeId};
use crate::wire::clock::{set_test_clock_offset, system_clock_ms, test_clock_offset_ms};

const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;

/// The offset with which the clock of a new demo starts.
pub(super) const FIRST_OFFSET_MS: i64 = -14 * 24 * HOUR_MS;

/// The opening balances of each site's own accounts, in cents.
const SITE_ACCOUNTS: [(&str, u64); 3] = [("cash", 1_000_000), ("sales", 0), ("float", 10_000)];

/// The opening balance of the accounts A, B and C, which the examples in the help use.
const NODE_OPENING: Amount = Amount::new(10_000);

/// The most that a customer may owe one float.
const FLOAT_LIMIT: Amount = Amount::new(2_000);

const FIRST_CARD: usize = 1_001;
const CARDS_PER_SITE: usize = 10;

/// The opening balance of a card, and the amount of a top-up, in cents.
const CARD_LOAD: u64 = 5_000;

/// The opening balance of a card that pays at another site, in cents. It needs no top-up.
const VISITOR_LOAD: u64 = 25_000;

/// A customer tops up a card that would be left with less than this, in cents.
const CARD_LEAST: u64 = 1_000;

/// The notes of the sales, with their prices in cents.
const GOODS: [(&str, u64); 8] = [
    ("Espresso", 240),
    ("Cappuccino", 380),
    ("Tea and cake", 690),
    ("Sandwich", 550),
    ("Breakfast", 1_150),
    ("Lunch", 1_390),
    ("Coffee beans", 1_490),
    ("Croissant", 220),
];

/// The hours at which the tills sell on earlier days. Each costs a disk sync, so there are only a few.
const HOURS: [i64; 6] = [8, 10, 12, 13, 15, 17];

/// The most sales of a till at one such hour, for each of the earlier days.
const SALES_BY_DAY: [u64; 13] = [3, 3, 4, 4, 6, 7, 2, 3, 4, 4, 5, 7, 6];

/// The number of moments at which the tills have sold today.
const MOMENTS_TODAY: i64 = 18;

/// The number of last moments whose sales are settled in the order of their times. They have over 100 sales, which fill
/// the first page of payments.
const MOMENTS_IN_ORDER: usize = 20;

/// Time limit for each batch of samples.
const ORDER_WITHIN: Duration = Duration::from_secs(30);

/// Returns the genesis and the floats of the chain.
pub(super) fn bank(sites: &[NodeId]) -> Option<(Genesis, Vec<Float>)> {
    let shops = Shop::all(sites)?;

    let mut opening = BTreeMap::new();
    for Shop { site, regulars, unused, visitor, .. } in &shops {
        for (name, cents) in SITE_ACCOUNTS {
            opening.insert(AccountId::new(name, *site).ok()?, Amount::new(cents));
        }
        opening.insert(AccountId::of_node(*site), NODE_OPENING);
        opening.extend(regulars.iter().map(|(card, cents)| (*card, Amount::new(*cents))));
        opening.extend([(*unused, Amount::new(CARD_LOAD)), (*visitor, Amount::new(VISITOR_LOAD))]);
    }

    let genesis = Genesis::new(sites.iter().copied(), opening).ok()?.in_unit("EUR:2".parse().ok()?);
    let floats = sites.iter().filter_map(|site| AccountId::new("float", *site).ok());
    Some((genesis, floats.map(|float| Float::new(float, FLOAT_LIMIT)).collect()))
}

/// Makes the sample sales and refunds, and leaves the clock at the present.
pub(super) async fn add_samples(client: &Client, sites: &[NodeId]) -> Result<(), CommandFailure> {
    let mut shops = Shop::all(sites).unwrap_or_default();
    let mut entropy = Entropy::from_seed(1);
    let moments = moments();
    let first_in_order = moments.len() - MOMENTS_IN_ORDER;

    for (number, moment) in moments.into_iter().enumerate() {
        if number == first_in_order {
            client.settle(None, ORDER_WITHIN).await?;
        }
        move_clock_to(moment.time_ms);

        let batches = shops.iter_mut().enumerate().map(|(position, shop)| {
            let count = 1 + entropy.below(moment.sales_max);
            let mut orders: Vec<_> = (0..count).flat_map(|_| shop.sell_to_regular(&mut entropy)).collect();

            // The shops take turns, because visits and refunds may have to wait for a settlement.
            match (number + 6 * position) % 18 {
                0 => orders.push(shop.sell(shop.visitor, &mut entropy).0),
                9 => orders.extend(shop.refund_earlier_sale()),
                _ => {}
            }
            shop.end_batch();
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

/// A time at which each till sends a batch of sales.
struct Moment {
    time_ms: i64,
    sales_max: u64,
}

/// Returns the moments in order. The days are those of this machine's time zone, in which the web console shows them.
fn moments() -> Vec<Moment> {
    let now_ms = system_clock_ms().cast_signed();
    let now = Timestamp::from_millisecond(now_ms).unwrap_or_default().to_zoned_datetime(TimeZone::system());
    let midnight_ms = |days_ago: i64| {
        let midnight = now.checked_sub(Span::new().days(days_ago)).and_then(|then| then.start_of_day());
        midnight.map_or(now_ms, |midnight| midnight.timestamp().as_millisecond())
    };

    let mut moments = Vec::new();
    for (days_ago, sales_max) in (1..).zip(SALES_BY_DAY.into_iter().rev()) {
        let time_ms = |hour: i64| midnight_ms(days_ago) + hour * HOUR_MS + (7 * days_ago + 11 * hour) % 60 * MINUTE_MS;
        moments.extend(HOURS.map(|hour| Moment { time_ms: time_ms(hour), sales_max }));
    }

    // The shops open at eight, or earlier if the demo would otherwise have too little to show for today.
    let opening_ms = (midnight_ms(0) + 8 * HOUR_MS).min(now_ms - 4 * HOUR_MS).max(midnight_ms(0));
    let pause_ms = (now_ms - opening_ms) / MOMENTS_TODAY;
    moments.extend((0..MOMENTS_TODAY).map(|number| Moment { time_ms: opening_ms + number * pause_ms, sales_max: 2 }));

    moments.sort_by_key(|moment| moment.time_ms);
    moments
}

/// Moves the clock forward, but not beyond the present.
fn move_clock_to(time_ms: i64) {
    let offset_ms = time_ms - system_clock_ms().cast_signed();
    set_test_clock_offset(offset_ms.max(test_clock_offset_ms().unwrap_or_default()).min(0));
}

/// A sale that a shop may refund.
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
    last_sale: Option<Sale>,
    /// The last sale of an earlier batch.
    refundable: Option<Sale>,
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
        let regulars = (1..CARDS_PER_SITE - 1).filter_map(|index| card(position, index));
        Some(Self {
            site,
            cash: AccountId::new("cash", site).ok()?,
            sales: AccountId::new("sales", site).ok()?,
            regulars: regulars.map(|card| (card, CARD_LOAD)).collect(),
            unused: card(position, 0)?,
            visitor: card((position + 1) % sites.len(), CARDS_PER_SITE - 1)?,
            last_order: 1_000,
            last_sale: None,
            refundable: None,
        })
    }

    /// Returns a sale to one of the regular customers, after a top-up if the card needs one.
    fn sell_to_regular(&mut self, entropy: &mut Entropy) -> Vec<Order> {
        let index = pick(entropy, self.regulars.len());
        let (card, balance) = self.regulars[index];
        let (sale, price) = self.sell(card, entropy);

        let load = if balance < price + CARD_LEAST { CARD_LOAD } else { 0 };
        self.regulars[index].1 = balance + load - price;
        if load == 0 {
            return vec![sale];
        }

        let top_up = Order::pay(self.cash, card, Amount::new(load)).reference(&self.next_reference()).note("Top-up");
        vec![top_up, sale]
    }

    /// Returns a sale with its price in cents.
    fn sell(&mut self, card: AccountId, entropy: &mut Entropy) -> (Order, u64) {
        let (note, price) = GOODS[pick(entropy, GOODS.len())];
        let reference = self.next_reference();
        let order = Order::pay(card, self.sales, Amount::new(price)).reference(&reference).note(note);

        self.last_sale = Some(Sale { reference, card });
        (order, price)
    }

    fn refund_earlier_sale(&mut self) -> Option<Order> {
        let Sale { reference, card } = self.refundable.take()?;
        Some(Order::refund_of(&reference, None).paid_by(card).reference(&self.next_reference()).note("Returned"))
    }

    fn end_batch(&mut self) {
        self.refundable = self.last_sale.take();
    }

    fn next_reference(&mut self) -> String {
        self.last_order += 1;
        format!("{}-{}", self.site, self.last_order)
    }
}

/// Returns a random position in a list of this length.
fn pick(entropy: &mut Entropy, len: usize) -> usize {
    usize::try_from(entropy.below(len as u64)).unwrap_or_default()
}

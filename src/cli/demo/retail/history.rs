//! The sample history of the retail demo: what the customers buy, and when.
//!
//! The web console compares today's sales with those of a week ago, from the reader's midnight to the present time of
//! day. That midnight may be at any hour of this machine, so the second week repeats the first one moment by moment,
//! with a few more sales.

use std::iter::repeat_n;

use jiff::tz::TimeZone;
use jiff::{Span, Timestamp, ZonedDateTime};

use super::{HOUR_MS, MINUTE_MS, REGULARS_PER_SITE};
use crate::types::entropy::Entropy;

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

/// The most purchases that one draw adds to a shop. Each limit applies to six draws.
const DRAW_LIMITS: [u64; 16] = [3, 3, 4, 4, 6, 7, 2, 3, 4, 4, 5, 7, 6, 2, 2, 2];

/// The hours at which the tills sell on the first six days of a week. Each costs a disk sync, so there are only a few.
const HOURS: [i64; 6] = [8, 10, 12, 13, 15, 17];

/// The weight of one such hour, for each of those days.
const WEIGHT_BY_DAY: [usize; 6] = [5, 4, 6, 5, 7, 7];

/// The number of moments at which the tills sell on the last day of a week, which is today in the second week.
const MOMENTS_OF_LAST_DAY: i64 = 16;

/// The weight of one such moment.
const WEIGHT_ON_LAST_DAY: usize = 3;

#[derive(Clone, Copy)]
pub(super) enum Customer {
    /// The owner of one of the shop's regular cards, by its position.
    Regular(usize),
    /// The owner of a card from another site.
    Visitor,
}

#[derive(Clone, Copy)]
pub(super) struct Purchase {
    pub(super) customer: Customer,
    pub(super) note: &'static str,
    pub(super) cents: u64,
    /// True if the shop refunds the purchase at the next moment.
    pub(super) is_returned: bool,
}

impl Purchase {
    fn draw(customer: Customer, entropy: &mut Entropy) -> Self {
        let (note, cents) = GOODS[pick(entropy, GOODS.len())];
        Self { customer, note, cents, is_returned: false }
    }
}

/// A time at which each till sends a batch of sales.
pub(super) struct Moment {
    pub(super) time_ms: i64,
    /// The moment's share of the sales of its week, relative to the other moments.
    weight: usize,
    /// The purchases at each shop.
    pub(super) by_shop: Vec<Vec<Purchase>>,
}

/// Returns the moments of the two weeks up to `now_ms` in order. The days are those of this machine's time zone.
pub(super) fn two_weeks(shops: usize, now_ms: i64) -> Vec<Moment> {
    let now = Timestamp::from_millisecond(now_ms).unwrap_or_default().to_zoned_datetime(TimeZone::system());
    let mut moments = week_until(&days_before(&now, 7));
    moments.extend(week_until(&now));

    let mut entropy = Entropy::from_seed(1);
    for (position, purchases) in Purchases::draw(shops, &mut entropy).into_iter().enumerate() {
        let mut batches = deal_to_both_weeks(purchases.regular, &moments[..moments.len() / 2], &mut entropy);

        // These sales have no counterpart in the other week, so they avoid the last moments, which may be all of a
        // reader's day. The shops take turns, because visits and refunds may have to wait for a settlement.
        for (batch, visit) in batches.iter_mut().rev().skip(8 + position).step_by(8).zip(purchases.visits) {
            batch.push(visit);
        }
        for (batch, returned) in batches.iter_mut().rev().skip(13 + position).step_by(17).zip(purchases.returned) {
            batch.push(Purchase { is_returned: true, ..returned });
        }

        for (moment, batch) in moments.iter_mut().zip(batches) {
            moment.by_shop.push(batch);
        }
    }
    moments
}

/// Returns the moments of the seven days up to `end`, without purchases.
fn week_until(end: &ZonedDateTime) -> Vec<Moment> {
    let end_ms = end.timestamp().as_millisecond();
    let midnight_ms = |days: i64| {
        days_before(end, days).start_of_day().map_or(end_ms, |midnight| midnight.timestamp().as_millisecond())
    };
    let moment = |time_ms, weight| Moment { time_ms, weight, by_shop: Vec::new() };

    let mut moments = Vec::new();
    for (days, weight) in [6, 5, 4, 3, 2, 1].into_iter().zip(WEIGHT_BY_DAY) {
        let time_ms = |hour: i64| midnight_ms(days) + hour * HOUR_MS + (7 * days + 11 * hour) % 60 * MINUTE_MS;
        moments.extend(HOURS.map(|hour| moment(time_ms(hour), weight)));
    }

    // The shops open at eight, or earlier if the demo would otherwise have too little to show for today. Last week's
    // day ends at the present time too, so that the comparison stays the same while the demo runs.
    let opening_ms = (midnight_ms(0) + 8 * HOUR_MS).min(end_ms - 4 * HOUR_MS).max(midnight_ms(0));
    let pause_ms = (end_ms - opening_ms) / MOMENTS_OF_LAST_DAY;
    moments.extend((0..MOMENTS_OF_LAST_DAY).map(|number| moment(opening_ms + number * pause_ms, WEIGHT_ON_LAST_DAY)));
    moments
}

/// Returns the same time of day on an earlier day.
fn days_before(time: &ZonedDateTime, days: i64) -> ZonedDateTime {
    time.checked_sub(Span::new().days(days)).unwrap_or_else(|_| time.clone())
}

/// Returns a shop's batches for two weeks, of which the same moments have about the same prices.
fn deal_to_both_weeks(mut purchases: Vec<Purchase>, week: &[Moment], entropy: &mut Entropy) -> Vec<Vec<Purchase>> {
    purchases.sort_by_key(|purchase| purchase.cents);
    let (pairs, unpaired) = purchases.as_chunks::<2>();
    let mut pairs = pairs.to_vec();
    pairs.sort_by_cached_key(|_| entropy.number());

    let mut batches = vec![Vec::new(); 2 * week.len()];
    batches[0].extend_from_slice(unpaired);

    let total_weight: usize = week.iter().map(|moment| moment.weight).sum();
    let mut weight = 0;
    for (number, moment) in week.iter().enumerate() {
        let start = pairs.len() * weight / total_weight;
        weight += moment.weight;
        for [earlier, later] in &pairs[start..pairs.len() * weight / total_weight] {
            batches[number].push(*earlier);
            batches[week.len() + number].push(*later);
        }
    }
    batches
}

/// All purchases at one shop.
#[derive(Clone, Default)]
struct Purchases {
    regular: Vec<Purchase>,
    visits: Vec<Purchase>,
    returned: Vec<Purchase>,
}

impl Purchases {
    /// Draws the purchases of each shop. They decide the cards' balances, on which the manual and users' tests rely, so
    /// the draws must not change. The order in which the purchases are made does not affect those balances.
    fn draw(shops: usize, entropy: &mut Entropy) -> Vec<Self> {
        let mut all = vec![Self::default(); shops];
        for (number, limit) in DRAW_LIMITS.into_iter().flat_map(|limit| repeat_n(limit, 6)).enumerate() {
            for (position, shop) in all.iter_mut().enumerate() {
                let turn = (number + 6 * position) % 18;
                if turn == 9 {
                    shop.returned.extend(shop.regular.pop());
                }

                for _ in 0..=entropy.below(limit) {
                    let customer = Customer::Regular(pick(entropy, REGULARS_PER_SITE));
                    shop.regular.push(Purchase::draw(customer, entropy));
                }
                if turn == 0 {
                    shop.visits.push(Purchase::draw(Customer::Visitor, entropy));
                }
            }
        }
        all
    }
}

/// Returns a random position in a list of this length.
fn pick(entropy: &mut Entropy, len: usize) -> usize {
    usize::try_from(entropy.below(len as u64)).unwrap_or_default()
}

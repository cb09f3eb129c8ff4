//! Logs one line for each slow order, with what the order has waited for.
//!
//! The HTTP server reports its own orders, which may take several calls to several nodes. A client connection reports
//! the orders that came over its socket.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;
use tracing::warn;

use crate::client::{ClientOptions, locked};
use crate::ledger::{Order, Wait};
use crate::service::Service;
use crate::types::mask::mask_reference;
use crate::types::text::brief;
use crate::types::{NodeId, TransferId};
use crate::wire::delays::{Delay, Delays, NOTABLE};

const SLOW: Duration = Duration::from_secs(1);
const SLOW_IF_SETTLED: Duration = Duration::from_secs(5);

const LINES_PER_MINUTE: usize = 10;
const MINUTE: Duration = Duration::from_secs(60);

/// The longest pause after which a call with the same id continues an order.
const RETRIED_WITHIN: Duration = Duration::from_secs(2);
const _: () = assert!(ClientOptions::DEFAULT.retry_delay_max.as_millis() < RETRIED_WITHIN.as_millis());
const ATTEMPTS_MAX: usize = 256;

/// An order in progress. It has no notes or metadata, because those may be personal data.
pub(crate) struct TimedOrder {
    pub(crate) began: Instant,
    pub(crate) wait: Wait,
    pub(crate) rows: usize,
    /// For a batch, the id and the reference may be those of its first row.
    pub(crate) id: Option<TransferId>,
    pub(crate) reference: Option<String>,
    pub(crate) trace_id: Option<u128>,
    pub(crate) delays: Delays,
}

impl TimedOrder {
    /// Starts the clock for an order of one row.
    pub(crate) fn start(wait: Wait, id: Option<TransferId>, reference: Option<&str>) -> Self {
        let reference = reference.map(str::to_owned);
        Self { began: Instant::now(), wait, rows: 1, id, reference, trace_id: None, delays: Delays::new() }
    }

    /// Starts the clock for the order of a call, unless that is empty.
    pub(in crate::service) fn of_call(order: &Order) -> Option<Self> {
        let (wait, id, details) = match order {
            Order::Account(order) => (order.wait, order.operation.id, Some(&order.details)),
            Order::Cancel { id, .. } => (Wait::Local, *id, None),
            payments => {
                let (first, _) = payments.transfers().next()?;
                (first.wait, first.id, payments.legs().first().map(|leg| &leg.payment.details))
            }
        };
        let reference = details.and_then(|details| details.reference.as_deref());
        Some(Self { rows: order.len(), ..Self::start(wait, Some(id), reference) })
    }

    pub(crate) fn is_slow(&self) -> bool {
        self.began.elapsed() > if self.wait == Wait::Settled { SLOW_IF_SETTLED } else { SLOW }
    }
}

/// The recent slow orders of a node.
#[derive(Default)]
pub(crate) struct SlowOrders {
    lines: Mutex<LineBudget>,
    /// The last calls that took a notable time, the oldest first.
    attempts: Mutex<VecDeque<Attempt>>,
}

struct Attempt {
    id: Option<TransferId>,
    order_began: Instant,
    ended: Instant,
    was_slow: bool,
}

#[derive(Default)]
struct LineBudget {
    /// The times of the lines of the last minute.
    logged: VecDeque<Instant>,
    /// The number of slow orders since the last line.
    not_logged: u64,
    total: u64,
}

impl LineBudget {
    /// Counts a slow order. If it may have a line, returns the number of orders that got none since the last line.
    fn admit(&mut self) -> Option<u64> {
        self.total += 1;
        self.logged.retain(|at| at.elapsed() < MINUTE);
        if self.logged.len() >= LINES_PER_MINUTE {
            self.not_logged += 1;
            return None;
        }
        self.logged.push_back(Instant::now());
        Some(std::mem::take(&mut self.not_logged))
    }
}

impl SlowOrders {
    /// Returns the number of slow orders, including those without a line.
    pub(crate) fn total(&self) -> u64 {
        locked(&self.lines).total
    }

    /// Dates an order back to its first call, because a waiting client sends it again every few seconds. Returns true
    /// if the order has become slow during this call.
    fn add_attempt(&self, order: &mut TimedOrder) -> bool {
        let mut attempts = locked(&self.attempts);
        let is_continued = |earlier: &Attempt| earlier.id == order.id && order.began <= earlier.ended + RETRIED_WITHIN;
        let position = attempts.iter().position(is_continued);
        let earlier = position.and_then(|position| attempts.remove(position));
        if let Some(earlier) = &earlier {
            order.began = order.began.min(earlier.order_began);
        }

        if attempts.len() >= ATTEMPTS_MAX {
            attempts.pop_front();
        }
        let is_slow = order.is_slow();
        attempts.push_back(Attempt {
            id: order.id,
            order_began: order.began,
            ended: Instant::now(),
            was_slow: is_slow,
        });
        is_slow && !earlier.is_some_and(|earlier| earlier.was_slow)
    }
}

impl Service {
    /// Logs the order of a call that has ended, if the order has become slow.
    pub(in crate::service) fn end_timed_call(&self, mut order: TimedOrder) {
        if order.began.elapsed() >= NOTABLE && self.ports.slow_orders.add_attempt(&mut order) {
            self.log_slow_order(&order);
        }
    }

    pub(crate) fn log_slow_order(&self, order: &TimedOrder) {
        let Some(not_logged) = locked(&self.ports.slow_orders.lines).admit() else { return };

        let mut delays = order.delays.clone();
        if self.ports.store_health.was_slow_since(order.began) {
            delays.insert(Delay::Disk);
        }
        if order.wait == Wait::Settled {
            delays.insert(Delay::Settlement);
        }
        // The node's own queues are all that remains.
        if delays.is_empty() {
            delays.insert(Delay::Turn);
        }

        // An invalid reference may have any length.
        let reference = order.reference.as_ref().map(|text| brief(&mask_reference(text), 128));
        warn!(
            reference,
            id = order.id.map(|id| id.to_string()),
            rows = (order.rows > 1).then_some(order.rows),
            duration_ms = crate::client::millis(order.began.elapsed()),
            waited_for = delays_text(&delays, self.node),
            trace_id = order.trace_id.map(|id| format!("{id:032x}")),
            not_logged = (not_logged > 0).then_some(not_logged),
            "slow order"
        );
    }
}

fn delays_text(delays: &Delays, own_node: NodeId) -> String {
    let mut names = Vec::new();
    for delay in delays {
        names.push(match *delay {
            Delay::Turn => "turn".to_owned(),
            Delay::Disk => "disk".to_owned(),
            Delay::Funds => "funds".to_owned(),
            Delay::Settlement => "settlement".to_owned(),
            Delay::Site(site) if delays.contains(&Delay::Unreachable(site)) => continue,
            // Orders take the shortcut to their own node, so only a question can have waited for it in this way.
            Delay::Site(site) if site == own_node => "lookup".to_owned(),
            Delay::Site(site) => format!("site {site}"),
            Delay::Unreachable(site) => format!("site {site} (unreachable)"),
        });
    }
    names.join(", ")
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn no_minute_has_more_than_ten_lines_and_the_next_line_counts_the_rest() {
        let mut budget = LineBudget::default();
        assert_eq!(budget.admit(), Some(0));
        advance(Duration::from_secs(59)).await;
        assert_eq!((0..25).filter_map(|_| budget.admit()).count(), 9);

        advance(Duration::from_secs(1)).await;
        assert_eq!([budget.admit(), budget.admit()], [Some(16), None]);
        assert_eq!(budget.total, 28);
    }

    #[tokio::test(start_paused = true)]
    async fn an_order_that_takes_several_calls_becomes_slow_once() {
        for (wait, expected) in [(Wait::Local, [true, false, false]), (Wait::Settled, [false, true, false])] {
            let orders = SlowOrders::default();
            for has_become_slow in expected {
                let mut call = TimedOrder::start(wait, Some(7.into()), None);
                advance(Duration::from_secs(3)).await;
                assert_eq!(orders.add_attempt(&mut call), has_become_slow, "{wait:?}");
            }
        }
    }
}

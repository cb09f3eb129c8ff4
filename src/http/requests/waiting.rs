//! Timeouts of requests, and the events that they wait for.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use actix_web::HttpRequest;
use serde::Deserialize;
use tokio::time::{Instant, sleep};
use utoipa::{IntoParams, ToSchema};

use super::queries::query_flag;
use crate::actors::shared::steady::SteadyClock;
use crate::client::{AccountChange, Intent, Order};
use crate::ledger::Wait;
use crate::types::TransferId;
use crate::wire::wall_clock_ms;

/// The event to wait for.
#[derive(Clone, Copy, Debug, Default, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(in crate::http) enum Until {
    /// The home has approved the request, and the approval is durable.
    #[default]
    Local,
    /// A block has settled the request, on all nodes.
    Settled,
}

impl From<Until> for Wait {
    fn from(until: Until) -> Self {
        match until {
            Until::Local => Self::Local,
            Until::Settled => Self::Settled,
        }
    }
}

/// Timeout of a request, in milliseconds.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(try_from = "u64")]
pub(in crate::http) struct Within(pub(in crate::http) Duration);

/// Minimum timeout in milliseconds. Distant nodes need that much time.
const WITHIN_MS_MIN: u64 = 500;

/// Maximum timeout in milliseconds. Proxies give up at about that time.
const WITHIN_MS_MAX: u64 = 60_000;
const _: () = assert!(WITHIN_MS_MAX as u128 <= crate::service::WITHIN_MAX.as_millis());

impl Default for Within {
    fn default() -> Self {
        Self(Duration::from_secs(10))
    }
}

impl TryFrom<u64> for Within {
    type Error = String;

    fn try_from(ms: u64) -> Result<Self, String> {
        match ms {
            WITHIN_MS_MIN..=WITHIN_MS_MAX => Ok(Self(Duration::from_millis(ms))),
            _ => Err(format!("within_ms must be between {WITHIN_MS_MIN} and {WITHIN_MS_MAX}")),
        }
    }
}

impl Within {
    /// Returns the time that is left for a payment whose request was just read.
    ///
    /// The request may have waited in its socket while the node stood still. Its caller has counted that time.
    pub(in crate::http) fn left(self, request: &HttpRequest) -> Duration {
        let standstill = request.app_data::<LoopWatch>().map_or(Duration::ZERO, LoopWatch::waited);
        if standstill.is_zero() {
            return self.0;
        }

        let sent = request.headers().get("paxbank-sent").and_then(|sent| sent.to_str().ok());
        let age = sent.and_then(|sent| age_of_request(sent, wall_clock_ms()));
        self.0.saturating_sub(age.map_or(standstill, |age| age.min(standstill)))
    }
}

/// The header `Paxbank-Sent` in the OpenAPI document.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "[`Within::left`] reads it")]
pub(in crate::http) struct SentHeader {
    /// The time at which you sent this attempt, in milliseconds since 1970 by the clock in `Paxbank-Time`. If the node
    /// stalls, only the time since then counts against `within_ms`, instead of the whole stall.
    #[param(rename = "Paxbank-Sent", value_type = u64, required = false)]
    sent_ms: Option<u64>,
}

/// Largest lead of a caller's estimate of the site's clock that is believed, in milliseconds.
const SENT_LEAD_MS_MAX: u64 = 2_000;

/// Returns the time since the moment in the header `Paxbank-Sent`, or `None` if that value cannot be right.
fn age_of_request(sent: &str, now_ms: u64) -> Option<Duration> {
    let sent_ms: u64 = sent.trim().parse().ok()?;
    (sent_ms <= now_ms + SENT_LEAD_MS_MAX).then(|| Duration::from_millis(now_ms.saturating_sub(sent_ms)))
}

/// Interval between two checks of the event loop.
const CHECKED_EACH: Duration = Duration::from_millis(100);

/// Minimum time between two checks that counts as a standstill. A busy machine causes shorter delays.
const STANDSTILL_MIN: Duration = Duration::from_millis(300);

/// Detects that the event loop of this thread stood still, for example because the machine was paused.
#[derive(Clone)]
pub(in crate::http) struct LoopWatch {
    clock: SteadyClock,
    /// The times of the last two checks in milliseconds, the later one first.
    checks: Rc<Cell<[u64; 2]>>,
}

impl LoopWatch {
    /// Watches the event loop of this thread until the last clone is dropped.
    pub(in crate::http) fn start(clock: SteadyClock) -> Self {
        let checks = Rc::new(Cell::new([clock.now().0; 2]));
        let watched = Rc::downgrade(&checks);
        actix_rt::spawn(async move {
            while let Some(checks) = watched.upgrade() {
                let [last, _] = checks.get();
                checks.set([clock.now().0, last]);
                drop(checks);
                sleep(CHECKED_EACH).await;
            }
        });
        Self { clock, checks }
    }

    fn waited(&self) -> Duration {
        waited(self.clock.now().0, self.checks.get())
    }
}

/// Returns how long a request that is read at `now_ms` may have waited. `checks` are the times of the last two checks.
///
/// The requests that waited during a standstill are read before the second check after it.
fn waited(now_ms: u64, checks: [u64; 2]) -> Duration {
    let [last, before] = checks;
    let stood_still = |from: u64, to: u64| Duration::from_millis(to.saturating_sub(from)) >= STANDSTILL_MIN;
    let since = match (stood_still(before, last), stood_still(last, now_ms)) {
        (true, _) => before,
        (false, true) => last,
        (false, false) => now_ms,
    };
    Duration::from_millis(now_ms.saturating_sub(since))
}

/// The event that a payment waits for, and its timeout.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::http) struct WaitParams {
    /// The event to wait for.
    #[serde(default)]
    #[param(inline, default = "local")]
    wait: Until,
    /// Timeout in milliseconds, counted from the arrival of the request. A payment that is not decided by then is
    /// refused permanently. That answer may arrive up to 5 seconds later.
    #[serde(default)]
    #[param(value_type = u64, minimum = 500, maximum = 60000, default = 10000)]
    within_ms: Within,
    /// Give up on the order, whose result is unknown. Send the same request, with the `id` of its earlier attempts. This
    /// never pays: the outcome is `approved` if an earlier attempt was paid, and `refused` if none will be.
    #[serde(default, deserialize_with = "query_flag")]
    #[param(default = false)]
    give_up: bool,
}

/// Like [`WaitParams`], for a hold, which waits for its block by default.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::http) struct HoldParams {
    /// The event to wait for. Without this parameter, a node that is offline does not wait for a block.
    #[param(inline, value_type = Until, required = false, default = "settled")]
    wait: Option<Until>,
    /// Timeout in milliseconds.
    #[serde(default)]
    #[param(value_type = u64, minimum = 500, maximum = 60000, default = 10000)]
    within_ms: Within,
    /// Give up on the order, whose result is unknown. Send the same request, with the `id` of its earlier attempts. This
    /// never pays: the outcome is `approved` if an earlier attempt was paid, and `refused` if none will be.
    #[serde(default, deserialize_with = "query_flag")]
    #[param(default = false)]
    give_up: bool,
}

/// The query of a request that moves or holds money, with a deadline that has begun.
#[derive(Clone, Copy)]
pub(in crate::http) struct OrderTerms {
    pub(in crate::http) wait: Option<Wait>,
    pub(in crate::http) deadline: Instant,
    pub(in crate::http) intent: Intent,
}

impl WaitParams {
    pub(in crate::http) fn terms(&self, request: &HttpRequest) -> OrderTerms {
        HoldParams { wait: Some(self.wait), within_ms: self.within_ms, give_up: self.give_up }.terms(request)
    }
}

impl HoldParams {
    pub(in crate::http) fn terms(&self, request: &HttpRequest) -> OrderTerms {
        let deadline = Instant::now() + self.within_ms.left(request);
        OrderTerms {
            wait: self.wait.map(Wait::from),
            deadline,
            intent: if self.give_up { Intent::GiveUp } else { Intent::Pay },
        }
    }
}

impl OrderTerms {
    pub(in crate::http) fn left(self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    /// Returns the order for these legs and idempotency keys, with the time that is left.
    pub(in crate::http) fn order<L>(self, legs: L, keys: Vec<String>) -> Order<L> {
        Order { legs, wait: self.wait.unwrap_or(Wait::Local), deadline: self.left(), intent: self.intent, keys }
    }
}

/// The event that an opening or an account state waits for, and the timeout.
///
/// The default is `settled`: only the home knows the change before, and would lose it together with its store.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::http) struct SettleParams {
    /// The event to wait for. Without this parameter, a node that is offline does not wait for a block, and a till waits
    /// for at most three seconds.
    #[param(inline, value_type = Until, required = false, default = "settled")]
    pub(in crate::http) wait: Option<Until>,
    /// Timeout in milliseconds.
    #[serde(default)]
    #[param(value_type = u64, minimum = 500, maximum = 60000, default = 10000)]
    pub(in crate::http) within_ms: Within,
}

impl SettleParams {
    /// Gives a change of an account these parameters, and the names of its request.
    pub(in crate::http) fn apply(
        &self,
        mut order: Order<AccountChange>,
        id: Option<TransferId>,
        reference: Option<&str>,
    ) -> Order<AccountChange> {
        order.legs.id = id;
        let wait = self.wait.map_or(Wait::Settled, Wait::from);
        order.reference(reference.unwrap_or_default()).waiting(wait).within(self.within_ms.0)
    }
}

/// The timeout of a request.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::http) struct TimeoutParams {
    /// Timeout in milliseconds.
    #[serde(default)]
    #[param(value_type = u64, minimum = 500, maximum = 60000, default = 10000)]
    pub(in crate::http) within_ms: Within,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_of_sending_counts_only_if_it_can_be_right() {
        let age = |sent| age_of_request(sent, 10_000).map(|age| age.as_millis());
        assert_eq!(["9200", " 10000 ", "10500"].map(age), [Some(800), Some(0), Some(0)]);
        assert_eq!(["10000000", "-1", "9.2", "", "18446744073709551616"].map(age), [None; 5]);
    }

    #[test]
    fn a_request_is_as_old_as_the_standstill_in_which_it_waited() {
        let waited = |now_ms, checks| waited(now_ms, checks).as_millis();
        assert_eq!(waited(10_050, [10_000, 9_900]), 0);
        assert_eq!(waited(10_250, [10_000, 9_900]), 0, "the machine is busy");
        assert_eq!(waited(18_000, [10_000, 9_900]), 8_000, "the request is read before the first check");
        assert_eq!(waited(18_050, [18_000, 10_000]), 8_050, "it is read after the first check");
        assert_eq!(waited(18_150, [18_100, 18_000]), 0, "it came later");
        assert_eq!(waited(20_000, [18_000, 10_000]), 10_000, "the loop stood still twice");
    }
}

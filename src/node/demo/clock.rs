//! The *test clock* of a demo, with which users try expiry, refills and the end of holds.
//!
//! The clock is the machine's clock plus an offset, which all nodes share. It only moves forward, and a file beside the
//! stores keeps the offset for the next start.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::path::Path;
use std::str::FromStr;
use std::time::Duration;

use futures_util::future::join_all;
use jiff::Span;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::{Demo, DemoError};
use crate::actors::ledger::{DoDueWork, ShareClock};
use crate::ledger::{BlockedChore, DueProgress};
use crate::output::json::time;
use crate::store::durable;
use crate::types::NodeId;
use crate::types::time::{parse_span, timestamp};
use crate::wire::clock::{set_test_clock_offset, test_clock_offset_ms};
use crate::wire::wall_clock_ms;

/// The name of the file with the offset.
const OFFSET_FILE: &str = "clock-offset-ms";

/// The name of the file with the [`MonthStep`].
const MONTH_STEP_FILE: &str = "clock-month-step";

/// The largest offset, which is a thousand years. It keeps all dates within four-digit years.
const OFFSET_MAX_MS: i64 = 365_250 * 24 * 3_600 * 1_000;

/// Time limit for the work that is due, both before and after a jump.
const WORK_WITHIN: Duration = Duration::from_secs(40);

/// Time limit for one settlement.
const SETTLE_WITHIN: Duration = Duration::from_secs(5);

/// Pause between two checks whether the nodes have finished.
const WORK_POLL: Duration = Duration::from_millis(3);

/// The most settlements for which one jump waits.
const ROUNDS_MAX: usize = 8;

/// The progress of each node.
type Reports = BTreeMap<NodeId, DueProgress>;

/// How far the clock is to move, such as `31d`. Months and years follow the calendar in UTC.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Jump(Span);

impl FromStr for Jump {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text.starts_with('-') {
            return Err("the clock only moves forward");
        }
        parse_span(text).map(Self)
    }
}

impl Jump {
    /// Returns the length in milliseconds of this jump if it starts at `from_ms`, and the step that replaces `last`.
    fn measure(self, from_ms: u64, last: Option<MonthStep>) -> Option<(i64, Option<MonthStep>)> {
        let from = timestamp(from_ms).to_zoned_datetime(TimeZone::UTC);
        let months = Span::new().years(self.0.get_years()).months(self.0.get_months());
        let mut to = from.checked_add(months).ok()?;

        let mut step = None;
        if !months.is_zero() {
            let continued = last.filter(|last| last.reached == from.date());
            let wanted_day = continued.map_or(from.day(), |last| last.wanted_day);
            to = to.with().day(wanted_day.clamp(to.day(), to.days_in_month())).build().ok()?;
            step = Some(MonthStep { reached: to.date(), wanted_day });
        }

        let to = to.checked_add(self.0.years(0).months(0)).ok()?;
        Some((to.timestamp().as_millisecond() - from.timestamp().as_millisecond(), step))
    }
}

/// The end of the last jump by months or years. Like a monthly refill, jumps from 31 January go to 28 February, and then
/// to 31 March.
#[derive(Clone, Copy)]
struct MonthStep {
    reached: Date,
    /// The day of the month on which these jumps began.
    wanted_day: i8,
}

impl MonthStep {
    fn kept(directory: &Path) -> Option<Self> {
        let text = std::fs::read_to_string(directory.join(MONTH_STEP_FILE)).ok()?;
        let (reached, wanted_day) = text.trim().split_once(' ')?;
        Some(Self { reached: reached.parse().ok()?, wanted_day: wanted_day.parse().ok()? })
    }
}

/// The result of a jump.
#[derive(Debug)]
pub(crate) struct Advanced {
    pub(crate) now_ms: u64,
    offset_ms: i64,
    /// The sweeps and refills that were tried, and have failed.
    pub(crate) blocked: Vec<BlockedChore>,
    /// The sites that could not sweep or refill, because they are down or have no quorum.
    pub(crate) not_heard: BTreeSet<NodeId>,
}

impl Advanced {
    pub(crate) fn to_json(&self) -> serde_json::Value {
        let blocked = self.blocked.iter().map(|BlockedChore { account, is_refill, reason }| {
            let due = if *is_refill { "refill" } else { "expired" };
            json!({ "account": account.to_string(), "due": due, "code": reason.code(), "message": reason.to_string() })
        });
        json!({
            "now": time(self.now_ms),
            "now_ms": self.now_ms,
            "offset_ms": self.offset_ms,
            "blocked": blocked.collect::<Vec<_>>(),
            "not_heard": self.not_heard,
        })
    }
}

/// Returns the offset of the demo that last used this directory.
pub(crate) fn kept_offset_ms(directory: &Path) -> Result<i64, DemoError> {
    let path = directory.join(OFFSET_FILE);
    let failed = |why: String| DemoError::ClockFile(path.display().to_string(), why);
    if !path.exists() {
        return Ok(0);
    }

    let text = std::fs::read_to_string(&path).map_err(|error| failed(error.to_string()))?;
    let offset_ms = text.trim().parse().ok().filter(|ms| (0..=OFFSET_MAX_MS).contains(ms));
    offset_ms.ok_or_else(|| failed("it must contain a number of milliseconds".to_owned()))
}

fn keep(directory: &Path, name: &str, value: impl Display) -> Result<(), DemoError> {
    let path = directory.join(name);
    durable::replace(&path, format!("{value}\n").as_bytes(), 0o600)
        .map_err(|error| DemoError::ClockFile(path.display().to_string(), error.to_string()))
}

impl Demo {
    /// Moves the clock, and waits until each site with a quorum has tried and settled the work that is due.
    pub(super) async fn advance(&self, jump: Jump) -> Result<Advanced, DemoError> {
        let before_ms = test_clock_offset_ms().unwrap_or_default();
        let (length_ms, step) =
            jump.measure(wall_clock_ms(), MonthStep::kept(&self.directory)).ok_or(DemoError::TooFar)?;
        let offset_ms = length_ms.checked_add(before_ms).filter(|ms| *ms <= OFFSET_MAX_MS).ok_or(DemoError::TooFar)?;

        // Settle first, because the grace period of an expiry date that is settled after the jump would start only then.
        self.share_clock().await;
        self.finish_due_work().await.ok_or(DemoError::Busy)?;

        if let Some(MonthStep { reached, wanted_day }) = step {
            keep(&self.directory, MONTH_STEP_FILE, format_args!("{reached} {wanted_day}"))?;
        }

        // Write the offset first, so that a restart never finds entries from its future.
        keep(&self.directory, OFFSET_FILE, offset_ms)?;
        set_test_clock_offset(offset_ms);

        let working = self.finish_due_work().await.ok_or(DemoError::Unstable)?;
        let not_heard = self.genesis.nodes().iter().copied().filter(|node| !working.contains_key(node)).collect();
        let blocked = working.into_values().flat_map(|report| report.blocked).collect();
        Ok(Advanced { now_ms: wall_clock_ms(), offset_ms, blocked, not_heard })
    }

    /// Tells the nodes that they all read the same clock, so that they need no heartbeats to believe a jump.
    pub(super) async fn share_clock(&self) {
        join_all(self.running.values().map(|running| running.server.node().ledger.send(ShareClock))).await;
    }

    /// Waits until the sites with a quorum have nothing due, empty logs and the same blocks. Returns their reports, or
    /// `None` after the time limit.
    async fn finish_due_work(&self) -> Option<Reports> {
        let since_ms = wall_clock_ms();
        let work = async {
            // A block can make more work due. The rounds are limited, because clients may never let the logs get empty.
            for _ in 0..ROUNDS_MAX {
                let reports = self.wait_until_idle(since_ms).await;
                if is_settled(&reports, &reports) {
                    return reports;
                }
                self.settle_logs(&reports, since_ms).await;
            }
            self.wait_until_idle(since_ms).await
        };
        timeout(WORK_WITHIN, work).await.ok()
    }

    async fn wait_until_idle(&self, since_ms: u64) -> Reports {
        loop {
            let mut reports = self.do_due_work(since_ms).await;
            if !reports.values().any(|report| report.is_busy) {
                reports.retain(|_, report| report.can_settle);
                return reports;
            }
            sleep(WORK_POLL).await;
        }
    }

    /// Waits until all sites with a quorum have the blocks for the logs in `earlier`.
    async fn settle_logs(&self, earlier: &Reports, since_ms: u64) {
        loop {
            let mut reports = self.do_due_work(since_ms).await;
            reports.retain(|_, report| report.can_settle);
            if is_settled(earlier, &reports) {
                return;
            }

            // Only one node starts a round, because several would compete.
            let has_log = |node: &&NodeId| {
                let both = earlier.get(node).zip(reports.get(node));
                both.is_some_and(|(then, now)| !now.has_settled(**node, then.last_seq))
            };
            match earlier.keys().find(has_log).and_then(|node| self.running.get(node)) {
                Some(running) if running.server.settle(SETTLE_WITHIN).await => {}
                _ => sleep(WORK_POLL).await,
            }
        }
    }

    /// Lets all nodes take a turn at once, so that each has ended its holds before any of them collects the logs.
    async fn do_due_work(&self, since_ms: u64) -> Reports {
        let turns = self.running.values().map(|running| running.server.node().ledger.send(DoDueWork { since_ms }));
        let reports = self.running.keys().zip(join_all(turns).await);
        reports.filter_map(|(node, report)| Some((*node, report.ok()?))).collect()
    }
}

/// Returns true if each node in `now` has settled the entries that each of them had in `earlier`.
fn is_settled(earlier: &Reports, now: &Reports) -> bool {
    let mut logs = earlier.iter().filter(|(node, _)| now.contains_key(node));
    logs.all(|(node, log)| now.values().all(|report| report.has_settled(*node, log.last_seq)))
}

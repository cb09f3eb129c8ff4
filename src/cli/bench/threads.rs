//! The processor time that each thread of a node takes for a payment, and the rate that the busiest thread allows.
//!
//! That rate is an upper bound, and no measurement. It assumes a core for each thread, and ignores the disk and any
//! contention between cores.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};

use super::report::grouped;
use crate::platform::process::thread_times;

/// A thread is listed if it has at least this share of the busiest thread's time.
const LISTED_SHARE_MIN: f64 = 0.02;

/// The name and the processor time of each thread, by process id and thread id.
#[derive(Clone, Debug, Default)]
pub(super) struct ThreadTimes(BTreeMap<(u32, u32), (String, Duration)>);

/// The microseconds per payment of each thread of one node, highest first. That node is the one with the busiest
/// thread.
pub(super) struct ThreadCosts(Vec<(String, f64)>);

impl ThreadTimes {
    pub(super) fn of(processes: &[u32]) -> Self {
        let mut times = BTreeMap::new();
        for &process in processes {
            for (thread, name, time) in thread_times(process) {
                // The actors run on the first thread, which has the name of the program.
                let name = if thread == process { "node".to_owned() } else { name };
                times.insert((process, thread), (name, time));
            }
        }
        Self(times)
    }

    /// Returns the difference to an earlier measurement. It lacks the threads that have ended since then.
    pub(super) fn since(&self, before: &Self) -> Self {
        let mut times = self.0.clone();
        for (thread, (_, time)) in &mut times {
            *time = time.saturating_sub(before.0.get(thread).map_or_default(|(_, earlier)| *earlier));
        }
        Self(times)
    }

    /// Divides the times by a number of payments. Returns `None` if the system has reported none.
    #[expect(clippy::cast_precision_loss, reason = "figures for people")]
    pub(super) fn per_payment(&self, payments: u64) -> Option<ThreadCosts> {
        let ((busiest_process, _), (_, longest)) = self.0.iter().max_by_key(|(_, (_, time))| *time)?;
        if longest.is_zero() || payments == 0 {
            return None;
        }

        let mut costs = Vec::new();
        for ((process, _), (name, time)) in &self.0 {
            if process == busiest_process && time.div_duration_f64(*longest) >= LISTED_SHARE_MIN {
                costs.push((name.clone(), time.as_secs_f64() * 1e6 / payments as f64));
            }
        }
        costs.sort_by(|(_, one), (_, other)| other.total_cmp(one));
        Some(ThreadCosts(costs))
    }
}

impl ThreadCosts {
    /// Returns the payments per second at which the busiest thread needs a whole core.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a figure")]
    fn bound(&self) -> u64 {
        self.0.first().map_or(0, |(_, micros)| (1e6 / micros).round() as u64)
    }

    /// Returns the line below the row of a load. `payment` says what was counted.
    pub(super) fn line(&self, payment: &str) -> String {
        let threads: Vec<_> = self.0.iter().map(|(name, micros)| format!("{name} {micros:.2}")).collect();
        format!(
            "          µs of CPU for {payment}, by thread: {}; the busiest bounds the rate at {} a second",
            threads.join(", "),
            grouped(self.bound())
        )
    }

    pub(super) fn json(&self) -> Value {
        let threads: Vec<_> = self.0.iter().map(|(name, micros)| json!({ "name": name, "cpu_us": micros })).collect();
        json!({ "each": threads, "bound_per_second": self.bound() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn times(threads: &[(u32, u32, &str, u64)]) -> ThreadTimes {
        let entry = |&(process, thread, name, millis): &(u32, u32, &str, u64)| {
            ((process, thread), (name.to_owned(), Duration::from_millis(millis)))
        };
        ThreadTimes(threads.iter().map(entry).collect())
    }

    #[test]
    fn the_busiest_thread_since_the_warm_up_bounds_the_rate() {
        let before = times(&[(1, 1, "node", 900), (1, 2, "http-0", 100), (5, 5, "node", 0)]);
        let after = times(&[
            (1, 1, "node", 910),
            (1, 2, "http-0", 200),
            (1, 3, "http-1", 50),
            (1, 4, "log", 1),
            (5, 5, "node", 70),
        ]);

        let line = after.since(&before).per_payment(5_000).unwrap().line("a sale");
        assert!(line.contains("thread: http-0 20.00, http-1 10.00, node 2.00; "), "{line}");
        assert!(line.ends_with("bounds the rate at 50,000 a second"), "{line}");
        assert!(after.since(&after).per_payment(5_000).is_none());
    }
}

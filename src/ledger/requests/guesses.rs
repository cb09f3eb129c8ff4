//! The periods whose reports may be wrong, because a site has dated entries by a guess (D7).

use std::ops::Range;

use serde::{Deserialize, Serialize};

/// Periods that are at most this far apart become one, in milliseconds.
const JOINED_WITHIN_MS: u64 = 3_600_000;

/// Dates are rounded to this, so that most sales change nothing that has to be saved and reported.
const MINUTE_MS: u64 = 60_000;

/// The largest number of periods. Beyond it, the two that are closest become one.
const PERIODS_MAX: usize = 16;

/// The periods in which a site has made entries by a guess of the time, and those into which it has dated them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Guesses {
    /// The beginning of a period that lasts until the shop hears the voters again.
    open_since_ms: Option<u64>,
    /// The first and the last millisecond of each other period, in ascending order.
    periods_ms: Vec<(u64, u64)>,
}

impl Guesses {
    /// Returns true if the shop has never dated an entry by a guess.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns true if a report of this period may lack entries of the shop, or have some of another period.
    pub fn affect(&self, period_ms: &Range<u64>) -> bool {
        let open = self.open_since_ms.map(|since_ms| (since_ms, u64::MAX));
        let mut periods = self.periods_ms.iter().copied().chain(open);
        periods.any(|(first_ms, last_ms)| first_ms < period_ms.end && period_ms.start <= last_ms)
    }

    /// Removes the periods beyond the limit, which no honest shop reports.
    pub(crate) fn bounded(mut self) -> Self {
        self.periods_ms.truncate(PERIODS_MAX);
        self.periods_ms.shrink_to_fit();
        self
    }

    /// Records an entry with the time `dated_ms`, which was made at `earliest_ms` or later.
    ///
    /// That adds two periods: the minute of the entry's date, and the time from `earliest_ms` until the voters respond.
    /// The shop saves both in its `.time` file.
    pub(in crate::ledger) fn record_entry(&mut self, earliest_ms: u64, dated_ms: u64) {
        self.open_since_ms.get_or_insert(earliest_ms);
        let minute_ms = dated_ms - dated_ms % MINUTE_MS;
        self.add(minute_ms, minute_ms.saturating_add(MINUTE_MS - 1));
    }

    /// Ends the open period, because the voters have told the time. Returns its beginning.
    pub(in crate::ledger) fn close(&mut self, now_ms: u64) -> Option<u64> {
        let since_ms = self.open_since_ms.take()?;
        self.add(since_ms.min(now_ms), now_ms);
        Some(since_ms)
    }

    fn add(&mut self, first_ms: u64, last_ms: u64) {
        let periods = &mut self.periods_ms;
        periods.push((first_ms, last_ms));
        periods.sort_unstable();
        loop {
            let gaps = periods.array_windows().map(|[earlier, later]| later.0.saturating_sub(earlier.1));
            let Some((index, gap_ms)) = gaps.enumerate().min_by_key(|(_, gap_ms)| *gap_ms) else { return };
            if gap_ms > JOINED_WITHIN_MS && periods.len() <= PERIODS_MAX {
                return;
            }
            let (_, later_end_ms) = periods.remove(index + 1);
            periods[index].1 = periods[index].1.max(later_end_ms);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: u64 = 24 * 3_600_000;

    fn affected_days(guesses: &Guesses) -> Vec<u64> {
        (0..100).filter(|day| guesses.affect(&(day * DAY_MS..(day + 1) * DAY_MS))).collect()
    }

    #[test]
    fn d7_a_guess_affects_the_days_of_its_sales_and_the_day_into_which_they_are_dated() {
        let mut guesses = Guesses::default();
        guesses.record_entry(3 * DAY_MS, 50 * DAY_MS);
        assert_eq!(affected_days(&guesses), Vec::from_iter(3..100), "nobody knows yet which day it is");
        guesses.close(4 * DAY_MS);
        assert_eq!(affected_days(&guesses), [3, 4, 50]);
    }

    #[test]
    fn d7_many_guesses_take_bounded_room_and_none_is_forgotten() {
        let mut guesses = Guesses::default();
        for day in (0..100).step_by(2) {
            guesses.record_entry(day * DAY_MS, day * DAY_MS);
            guesses.close(day * DAY_MS + 1);
        }
        assert_eq!(guesses.periods_ms.len(), PERIODS_MAX);
        assert!((0..100).step_by(2).all(|day| affected_days(&guesses).contains(&day)));
    }
}

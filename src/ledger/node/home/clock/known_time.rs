//! The time that a site knows apart from its machine's clock, which may have no battery (D7).
//!
//! The site takes the time from the voters, and goes on from there by its steady clock. Until it has heard a majority
//! of them after a start, it *guesses*. A shop always uses this time. A voter only dates entries by it, and only if its
//! clock may be behind after a start.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use crate::ledger::entries::calendar::DAY_MS;
use crate::ledger::{ClockLag, Deadline, Guesses};

/// The largest difference at which two clocks count as equal, in milliseconds. A voter's time is up to a second old
/// when it is sent, and the network adds its delay.
const TOLERANCE_MS: u64 = 2_000;

/// The largest difference at which one clock confirms another, in milliseconds.
const AGREEMENT_MS: u64 = 3_600_000;

/// The time by which a new id may be older than its entry, in milliseconds.
const ID_AGE_MS: u64 = 10_000;

/// The longest time for which a process runs beyond its saved time, in milliseconds. Saves happen on a tick, and the
/// known time may lag behind the clocks.
pub(super) const UNSAVED_MAX_MS: u64 = SavedTime::INTERVAL_MS + 5_000;

/// A guess that has turned out to be behind the voters' time.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Lag {
    /// The times that the guess has shown.
    dated_ms: RangeInclusive<u64>,
    by_ms: u64,
}

/// The facts about the time that a site keeps for its next start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SavedTime {
    /// A time that the voters' clocks have reached, in milliseconds since 1970.
    pub(crate) floor_ms: Option<u64>,
    pub(crate) guesses: Guesses,
    lags: Vec<Lag>,
}

impl SavedTime {
    /// The longest time between two saves, in milliseconds.
    pub(crate) const INTERVAL_MS: u64 = 60_000;
}

/// A time of the voters, and the time of the steady clock at that moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Reading {
    ms: u64,
    at: Deadline,
}

/// A site's knowledge of the voters' time, and of the errors of its earlier guesses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct KnownTime {
    /// The last known time of the voters. While the site guesses, the reading comes from an earlier process, and so
    /// does not include the time for which the site was switched off.
    reading: Option<Reading>,
    has_heard_voters: bool,
    guesses: Guesses,
    /// The newest comes first.
    lags: Vec<Lag>,
}

impl KnownTime {
    /// Continues with the facts of an earlier process. Call this before any voter is heard.
    pub(super) fn resume(&mut self, saved: SavedTime, now: Deadline) {
        self.reading = saved.floor_ms.map(|ms| Reading { ms, at: now });
        self.guesses = saved.guesses;
        self.lags = saved.lags;
    }

    pub(super) fn saved(&self, now: Deadline) -> SavedTime {
        SavedTime { floor_ms: self.floor_ms(now), guesses: self.guesses.clone(), lags: self.lags.clone() }
    }

    pub(super) fn is_guess(&self) -> bool {
        !self.has_heard_voters
    }

    /// Returns a time that the voters have certainly reached: the last reading, plus the time elapsed since.
    fn floor_ms(&self, now: Deadline) -> Option<u64> {
        self.reading.map(|Reading { ms, at }| ms.saturating_add(now.0.saturating_sub(at.0)))
    }

    /// Returns true if a clock that shows `machine_ms` is certainly wrong, because the voters have passed that time.
    pub(super) fn has_passed(&self, machine_ms: u64, now: Deadline) -> bool {
        self.floor_ms(now).is_some_and(|floor_ms| floor_ms > machine_ms.saturating_add(TOLERANCE_MS))
    }

    /// Returns the earliest date for an entry. The earlier process ran on after its last save, and reports up to its
    /// end may count as complete (V11). A clock that shows a time in between may be old, too.
    pub(super) fn earliest_date_ms(&self) -> u64 {
        match self.reading {
            Some(saved) if self.is_guess() => saved.ms.saturating_add(UNSAVED_MAX_MS),
            _ => 0,
        }
    }

    /// Returns the site's time while the clock of its machine shows `machine_ms`.
    pub(super) fn time_ms(&self, machine_ms: u64, now: Deadline) -> u64 {
        match self.floor_ms(now) {
            None => machine_ms,
            Some(floor_ms) if self.is_guess() => machine_ms.max(floor_ms),
            // If the machine's clock agrees with the voters, prefer it, because it has no network delay.
            Some(voters_ms) if voters_ms.abs_diff(machine_ms) <= TOLERANCE_MS => machine_ms,
            Some(voters_ms) => voters_ms,
        }
    }

    /// Takes over the median of the voters' times, which are in ascending order. `own_ms` is the shop's time so far.
    pub(super) fn follow(&mut self, times_ms: &[u64], own_ms: u64, now: Deadline) {
        let Some(median_ms) = median(times_ms, own_ms) else { return };

        // Small differences are ignored, so that the time does not jitter.
        let is_close = self.floor_ms(now).is_some_and(|known_ms| known_ms.abs_diff(median_ms) <= TOLERANCE_MS / 2);
        if self.is_guess() || !is_close {
            self.reading = Some(Reading { ms: median_ms, at: now });
        }
        self.has_heard_voters = true;

        // If entries were dated by a guess that was far behind, remember the error, so that their expiry can be
        // corrected.
        if let Some(first_ms) = self.guesses.close(median_ms)
            && median_ms > own_ms.saturating_add(AGREEMENT_MS)
        {
            self.lags
                .insert(0, Lag { dated_ms: first_ms.saturating_sub(ID_AGE_MS)..=own_ms, by_ms: median_ms - own_ms });
            self.lags.truncate(ClockLag::KEPT_MAX);
        }
    }

    /// Like [`Self::follow`], for a voter, whose own clock is among the times. The known time only moves if a majority
    /// of the clocks is before it or after it, so that one wrong clock never changes it.
    pub(super) fn follow_as_voter(&mut self, times_ms: &[u64], majority: usize, own_ms: u64, now: Deadline) {
        let reached_ms = times_ms[times_ms.len() - majority];
        let limit_ms = times_ms[majority - 1].max(reached_ms);
        if self.is_guess() && limit_ms - reached_ms > AGREEMENT_MS {
            return;
        }

        let time_ms = self.floor_ms(now).unwrap_or(reached_ms).clamp(reached_ms, limit_ms);
        self.follow(&[time_ms], own_ms, now);
    }

    /// Returns how far the site's time was behind when it showed `dated_ms`, or 0 if it made no entry by that guess.
    pub(super) fn lag_ms(&self, dated_ms: u64) -> u64 {
        self.lags.iter().find(|lag| lag.dated_ms.contains(&dated_ms)).map_or(0, |lag| lag.by_ms)
    }

    /// Like [`Self::lag_ms`], for the time of an entry. It excludes the margin of [`ID_AGE_MS`], which only ids need.
    pub(super) fn lag_of_entry_ms(&self, time_ms: u64) -> u64 {
        let has_dated =
            |lag: &&Lag| lag.dated_ms.contains(&time_ms) && lag.dated_ms.contains(&time_ms.saturating_sub(ID_AGE_MS));
        self.lags.iter().find(has_dated).map_or(0, |lag| lag.by_ms)
    }

    /// Returns the times of entries that were more than a day behind.
    pub(super) fn long_lags(&self) -> Vec<ClockLag> {
        let of_entries = |lag: &Lag| ClockLag {
            from_ms: lag.dated_ms.start().saturating_add(ID_AGE_MS),
            to_ms: lag.dated_ms.end().saturating_add(1),
            by_ms: lag.by_ms,
        };
        self.lags.iter().filter(|lag| lag.by_ms > DAY_MS).map(of_entries).collect()
    }

    /// Records that an entry has got this time.
    pub(super) fn record_entry(&mut self, dated_ms: u64, now: Deadline) {
        if self.is_guess() {
            let earliest_ms = self.floor_ms(now).unwrap_or(dated_ms);
            self.guesses.record_entry(earliest_ms, dated_ms);
        }
    }
}

/// Returns the median of ascending times. Of two in the middle, it is the one that is closer to `own_ms`.
///
/// Returns `None` if these two and `own_ms` are all more than an hour apart, because either may be wrong.
fn median(times_ms: &[u64], own_ms: u64) -> Option<u64> {
    let earlier_ms = *times_ms.get(times_ms.len().checked_sub(1)? / 2)?;
    let later_ms = times_ms[times_ms.len() / 2];
    let closer_ms = if earlier_ms.abs_diff(own_ms) <= later_ms.abs_diff(own_ms) { earlier_ms } else { later_ms };
    (later_ms - earlier_ms <= AGREEMENT_MS || closer_ms.abs_diff(own_ms) <= AGREEMENT_MS).then_some(closer_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: u64 = 1_800_000_000_000;

    fn after_a_start(floor_ms: u64) -> KnownTime {
        let mut time = KnownTime::default();
        time.resume(SavedTime { floor_ms: Some(floor_ms), ..SavedTime::default() }, Deadline(0));
        time
    }

    #[test]
    fn d7_a_guess_is_the_own_clock_but_not_before_the_last_time_heard() {
        let time = after_a_start(NOW_MS);
        assert_eq!(time.time_ms(60_000, Deadline(500)), NOW_MS + 500);
        assert_eq!(time.time_ms(NOW_MS + DAY_MS, Deadline(500)), NOW_MS + DAY_MS);
    }

    #[test]
    fn d7_the_time_of_the_voters_replaces_a_later_floor_and_any_wrong_clock() {
        let mut time = after_a_start(NOW_MS + DAY_MS);
        time.follow(&[0, NOW_MS, NOW_MS + DAY_MS], NOW_MS + DAY_MS, Deadline(0));
        for machine_ms in [60_000, NOW_MS - DAY_MS, NOW_MS + DAY_MS] {
            assert_eq!(time.time_ms(machine_ms, Deadline(9_000)), NOW_MS + 9_000);
        }
        assert_eq!(time.time_ms(NOW_MS + 700, Deadline(0)), NOW_MS + 700, "a clock that is right");
        assert_eq!(time.saved(Deadline(0)).floor_ms, Some(NOW_MS));
    }

    #[test]
    fn d7_of_two_voters_that_disagree_the_shop_follows_only_one_that_its_own_time_confirms() {
        for times_ms in [[NOW_MS - 3 * DAY_MS, NOW_MS], [NOW_MS, NOW_MS + DAY_MS]] {
            let mut time = KnownTime::default();
            time.follow(&times_ms, 60_000, Deadline(0));
            assert!(time.is_guess());
            time.follow(&times_ms, NOW_MS - 9_000, Deadline(0));
            assert_eq!((time.is_guess(), time.time_ms(60_000, Deadline(0))), (false, NOW_MS));
        }
    }

    #[test]
    fn d7_the_lag_of_a_guess_is_remembered_for_its_holds_also_after_a_restart() {
        let mut time = after_a_start(NOW_MS);
        time.record_entry(NOW_MS + 5, Deadline(5));
        time.follow(&[NOW_MS + 9 + 10 * DAY_MS], NOW_MS + 9, Deadline(9));
        let mut next = KnownTime::default();
        next.resume(time.saved(Deadline(9)), Deadline(0));
        let lags = [NOW_MS - DAY_MS, NOW_MS + 5, NOW_MS + 10 * DAY_MS].map(|dated_ms| next.lag_ms(dated_ms));
        assert_eq!(lags, [0, 10 * DAY_MS, 0]);
        let of_entries = [NOW_MS - 1, NOW_MS + 5].map(|time_ms| next.lag_of_entry_ms(time_ms));
        assert_eq!(of_entries, [0, 10 * DAY_MS], "an entry from before the start had the right time");
    }
}

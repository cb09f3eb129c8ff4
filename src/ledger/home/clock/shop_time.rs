//! The time of a shop, whose machine may have no battery for its clock (D7).
//!
//! The shop takes the time from the voters, and goes on from there by its steady clock. Until it has heard a majority
//! of them after a start, it *guesses*.

use serde::{Deserialize, Serialize};

use crate::ledger::{Deadline, Guesses};

/// The largest difference at which two clocks count as equal, in milliseconds. A voter's time is up to a second old
/// when it leaves, and then has to pass the line.
const TOLERANCE_MS: u64 = 2_000;

/// The facts about the time that a shop keeps for its next start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SavedTime {
    /// A time that the voters' clocks have reached, in milliseconds since 1970.
    pub(crate) floor_ms: Option<u64>,
    pub(crate) guesses: Guesses,
}

/// A time of the voters, and the time of the steady clock at that moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Reading {
    ms: u64,
    at: Deadline,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct ShopTime {
    /// While the shop guesses, this is the reading of an earlier process, and lacks the time for which it was off.
    reading: Option<Reading>,
    has_heard_voters: bool,
    guesses: Guesses,
}

impl ShopTime {
    /// Continues with the facts of an earlier process. Call this before any voter is heard.
    pub(super) fn resume(&mut self, saved: SavedTime, now: Deadline) {
        self.reading = saved.floor_ms.map(|ms| Reading { ms, at: now });
        self.guesses = saved.guesses;
    }

    pub(super) fn saved(&self, now: Deadline) -> SavedTime {
        SavedTime { floor_ms: self.floor_ms(now), guesses: self.guesses.clone() }
    }

    pub(super) fn is_guess(&self) -> bool {
        !self.has_heard_voters
    }

    fn floor_ms(&self, now: Deadline) -> Option<u64> {
        self.reading.map(|Reading { ms, at }| ms.saturating_add(now.0.saturating_sub(at.0)))
    }

    /// Returns the shop's time while the clock of its machine shows `machine_ms`.
    pub(super) fn time_ms(&self, machine_ms: u64, now: Deadline) -> u64 {
        match self.floor_ms(now) {
            None => machine_ms,
            Some(floor_ms) if self.is_guess() => machine_ms.max(floor_ms),
            // A clock that is right is more exact than a reading over the line.
            Some(voters_ms) if voters_ms.abs_diff(machine_ms) <= TOLERANCE_MS => machine_ms,
            Some(voters_ms) => voters_ms,
        }
    }

    /// Takes over the median of the voters' times, which are in ascending order.
    pub(super) fn follow(&mut self, times_ms: &[u64], now: Deadline) {
        let known_ms = self.floor_ms(now).unwrap_or(0);
        // One of two times in the middle may be wrong. The known time is not ahead, so it prefers none that is.
        let middles = times_ms.get(times_ms.len().saturating_sub(1) / 2..=times_ms.len() / 2).unwrap_or_default();
        let Some(median_ms) = middles.iter().copied().min_by_key(|ms| ms.abs_diff(known_ms)) else { return };
        // Small differences are ignored, so that the time does not jitter.
        if self.is_guess() || known_ms.abs_diff(median_ms) > TOLERANCE_MS / 2 {
            self.reading = Some(Reading { ms: median_ms, at: now });
        }
        self.has_heard_voters = true;
        self.guesses.close(median_ms);
    }

    /// Records that an entry has got this time.
    pub(super) fn record_entry(&mut self, dated_ms: u64, now: Deadline) {
        if self.is_guess() {
            let earliest_ms = self.floor_ms(now).unwrap_or(dated_ms);
            self.guesses.record_entry(earliest_ms, dated_ms);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: u64 = 1_800_000_000_000;
    const DAY_MS: u64 = 24 * 3_600_000;

    fn after_a_start(floor_ms: u64) -> ShopTime {
        let mut time = ShopTime::default();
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
        time.follow(&[0, NOW_MS, NOW_MS + DAY_MS], Deadline(0));
        for machine_ms in [60_000, NOW_MS - DAY_MS, NOW_MS + DAY_MS] {
            assert_eq!(time.time_ms(machine_ms, Deadline(9_000)), NOW_MS + 9_000);
        }
        assert_eq!(time.time_ms(NOW_MS + 700, Deadline(0)), NOW_MS + 700, "a clock that is right");
        assert_eq!(time.saved(Deadline(0)).floor_ms, Some(NOW_MS));
    }

    #[test]
    fn d7_one_wrong_clock_of_two_voters_does_not_count() {
        for times_ms in [[60_000, NOW_MS], [NOW_MS, NOW_MS + DAY_MS]] {
            let mut time = after_a_start(NOW_MS - 30 * DAY_MS);
            time.follow(&times_ms, Deadline(0));
            assert_eq!(time.time_ms(NOW_MS + DAY_MS, Deadline(0)), NOW_MS);
        }
    }
}

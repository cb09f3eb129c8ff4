//! A client's estimate of a node's *steady clock*: the monotonic clock on which the node measures deadlines.

use std::time::Duration;

use tokio::time::Instant;

use crate::client::millis;
use crate::wire::wall_clock_ms;

/// Time after which the clock is read again, because two clocks do not run equally fast.
pub(super) const READING_AGE_MAX: Duration = Duration::from_secs(60);

/// Longest round trip of an exact reading. After a slower one, the clock is read again.
pub(super) const ROUND_TRIP_MAX: Duration = Duration::from_millis(100);

/// Time limit for reading the clock.
pub(in crate::client) const CLOCK_WITHIN: Duration = Duration::from_secs(3);

/// Difference between the clocks of this machine that shows that the machine slept, or that a clock was set.
const SUSPEND_GAP_MS: u64 = 1_000;

/// A time of the node's clock, and when its client received that time.
///
/// The answer was on its way, so the clock is a little ahead of the computed time. A deadline may be early, and is
/// never late.
#[derive(Clone, Copy, Debug)]
pub(in crate::client) struct SteadyReading {
    ms: u64,
    pub(super) received: Instant,
    wall_ms: u64,
    /// Time between the request and its answer.
    pub(super) round_trip: Duration,
}

impl SteadyReading {
    /// Returns a reading of `ms`, which was requested at `asked` and has just arrived.
    pub(in crate::client) fn new(ms: u64, asked: Instant) -> Self {
        Self { ms, received: Instant::now(), wall_ms: wall_clock_ms(), round_trip: asked.elapsed() }
    }

    /// Returns the time of the node's clock at that moment, or an earlier one.
    pub(in crate::client) fn at(&self, moment: Instant) -> u64 {
        match moment.checked_duration_since(self.received) {
            Some(later) => self.ms.saturating_add(millis(later)),
            None => self.ms.saturating_sub(millis(self.received - moment)),
        }
    }

    /// Adopts another reading if it is newer, or more exact. The later of two times is the more exact one.
    pub(super) fn learn(&mut self, other: Self) {
        let now = Instant::now();
        let is_newer = self.has_slept() || other.received - self.received > READING_AGE_MAX / 2;
        if is_newer || other.at(now) >= self.at(now) {
            *self = other;
        } else {
            // The kept reading is at least as exact as the new one, so it need not be read again.
            self.round_trip = self.round_trip.min(ROUND_TRIP_MAX);
        }
    }

    /// Returns true if this machine was suspended since the reading. The clock of this process stood still then, and
    /// the node's did not.
    pub(super) fn has_slept(&self) -> bool {
        let passed = wall_clock_ms().saturating_sub(self.wall_ms);
        passed > millis(self.received.elapsed()).saturating_add(SUSPEND_GAP_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[tokio::test(start_paused = true)]
    async fn the_estimate_is_never_ahead_of_the_clock_and_the_fastest_answer_wins() {
        // The clock showed 900 when it was read, and 1,000 when the answer arrived. Then it shows 1,500 at once.
        let asked = Instant::now();
        tokio::time::advance(100 * MS).await;
        let mut steady = SteadyReading::new(900, asked);
        assert_eq!((steady.at(Instant::now() + 50 * MS), steady.at(asked)), (950, 800));
        tokio::time::advance(500 * MS).await;
        steady.learn(SteadyReading::new(1_500, Instant::now()));
        assert_eq!(steady.at(Instant::now()), 1_500);
        // This answer took long.
        steady.learn(SteadyReading::new(1_000, asked));
        assert_eq!(steady.at(Instant::now()), 1_500);
        tokio::time::advance(READING_AGE_MAX).await;
        steady.learn(SteadyReading::new(61_400, Instant::now()));
        assert_eq!(steady.at(Instant::now()), 61_400, "their seconds differ");
    }
}

//! Keeps the threads of a node awake while single payments follow each other.
//!
//! A sleeping thread needs tens of microseconds to run again, and a payment wakes a node's threads three times. So they
//! *spin* while a quick write is in progress, and until the next one if that is likely to come soon. A spinning thread
//! gives way to all others. The node's thread keeps serving its sockets and timers, and never waits for the disk.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The longest write, and the longest pause between two writes, during which threads spin.
const SPIN_MAX: Duration = Duration::from_micros(500);

/// A write after a longer pause wakes its threads as usual.
const PAUSE_MAX: Duration = Duration::from_millis(2);

/// Longest yield after which a thread keeps spinning. A longer one means that another thread has run, so the processor
/// is awake without a spin.
const YIELD_MAX: Duration = Duration::from_micros(30);

/// A longer yield means that another thread has used its whole time slice: the machine is *crowded*. A thread that
/// wakes from sleep would have interrupted it, so spinning is slower there. Also the first *backoff*: the time for
/// which nothing spins.
const TIME_SLICE: Duration = Duration::from_millis(1);

/// Longest backoff. The backoff doubles as long as the machine stays crowded.
const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// Time after a backoff within which a machine counts as still crowded.
const STILL_CROWDED: Duration = Duration::from_millis(10);

/// The recent writes of a store, which decide if threads spin. Clones share them.
#[derive(Clone)]
pub(super) struct Pace(Arc<Mutex<Writes>>);

struct Writes {
    /// False if the process may use less than two cores. Spins would use up a container's quota, and then it is paused.
    has_cores: bool,
    began: Instant,
    ended: Instant,
    /// True if the next write is expected within [`SPIN_MAX`] after the current one.
    expects_next_soon: bool,
    awake_until: Instant,
    crowded_until: Instant,
    backoff: Duration,
}

impl Pace {
    pub(super) fn new() -> Self {
        let has_cores = std::thread::available_parallelism().is_ok_and(|cores| cores.get() >= 2);
        Self(Arc::new(Mutex::new(Writes { has_cores, ..Writes::new(now()) })))
    }

    fn writes(&self) -> MutexGuard<'_, Writes> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the beginning of a write. Returns true if threads spin during it.
    pub(super) fn begin_write(&self, is_small: bool) -> bool {
        self.writes().begin(now(), is_small)
    }

    /// Records the end of a write.
    pub(super) fn end_write(&self) {
        self.writes().end(now());
    }

    /// Gives way to other threads once. Returns false if this thread should sleep instead.
    pub(super) fn spin(&self) -> bool {
        let before = now();
        if before >= self.writes().awake_until {
            return false;
        }
        std::thread::yield_now();
        let took = before.elapsed();
        if took > TIME_SLICE {
            self.writes().back_off(before, before + took);
        }
        took <= YIELD_MAX
    }
}

impl Writes {
    fn new(now: Instant) -> Self {
        Self {
            has_cores: true,
            began: now,
            ended: now,
            expects_next_soon: false,
            awake_until: now,
            crowded_until: now,
            backoff: Duration::ZERO,
        }
    }

    fn begin(&mut self, now: Instant, is_small: bool) -> bool {
        // The last write has no end if it has failed.
        let was_quick = self.ended > self.began && self.ended - self.began <= SPIN_MAX;
        let pause = now - self.ended;
        let spins = self.has_cores && is_small && was_quick && pause <= PAUSE_MAX && now >= self.crowded_until;
        self.began = now;
        self.expects_next_soon = spins && pause <= SPIN_MAX;
        self.awake_until = if spins { now + SPIN_MAX } else { now };
        spins
    }

    fn end(&mut self, now: Instant) {
        self.ended = now;
        self.awake_until = if self.expects_next_soon { now + SPIN_MAX } else { now };
    }

    /// Records that a thread gave way at `before`, and did not run again until `now`.
    fn back_off(&mut self, before: Instant, now: Instant) {
        let is_again = before < self.crowded_until + STILL_CROWDED;
        self.backoff = if is_again { (2 * self.backoff).clamp(TIME_SLICE, BACKOFF_MAX) } else { TIME_SLICE };
        self.crowded_until = now + self.backoff;
        self.awake_until = now;
        self.expects_next_soon = false;
    }
}

#[expect(clippy::disallowed_methods, reason = "threads run in real time; the simulation has no store thread")]
fn now() -> Instant {
    Instant::now()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Makes a write after a pause, both in microseconds. Returns whether threads spin during it, and after it.
    fn write(writes: &mut Writes, pause: u64, took: u64, is_small: bool) -> (bool, bool) {
        let began = writes.ended + Duration::from_micros(pause);
        let during = writes.begin(began, is_small);
        assert!(writes.awake_until <= began + SPIN_MAX, "a write that hangs ends the spin");
        writes.end(began + Duration::from_micros(took));
        assert!(writes.awake_until <= writes.ended + SPIN_MAX, "an idle node sleeps");
        (during, writes.awake_until > writes.ended)
    }

    #[test]
    fn threads_spin_only_while_small_and_quick_writes_follow_each_other() {
        let writes = &mut Writes::new(now());
        assert_eq!(write(writes, 100, 200, true), (false, false), "nothing is known of the disk");
        assert_eq!(write(writes, 100, 200, true), (true, true));
        assert_eq!(write(writes, 1_000, 200, true), (true, false), "the next write will be late, too");
        assert_eq!(write(writes, 5_000, 200, true), (false, false), "payments are rare");
        assert_eq!(write(writes, 100, 3_000, false), (false, false), "batches keep the threads busy");
        assert_eq!(write(writes, 100, 200, true), (false, false), "the last write was slow");
        assert_eq!(write(writes, 100, 200, true), (true, true));
    }

    #[test]
    fn no_thread_spins_with_a_quota_below_two_cores() {
        let writes = &mut Writes { has_cores: false, ..Writes::new(now()) };
        assert!((0..10).all(|_| write(writes, 100, 200, true) == (false, false)));
    }

    #[test]
    fn threads_spin_less_and_less_often_on_a_crowded_machine() {
        let writes = &mut Writes::new(now());
        let mut spins = 0;
        for _ in 0..10_000 {
            if write(writes, 100, 200, true).0 {
                spins += 1;
                writes.back_off(writes.began, writes.ended);
            }
        }
        assert!((10..15).contains(&spins), "{spins} spins in three seconds");
        assert!((0..4_000).any(|_| write(writes, 100, 200, true) == (true, true)), "the machine is quiet again");
    }
}

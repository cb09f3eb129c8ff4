//! Tells the roles that take orders whether the store is known to be down (R10), and whether it was slow.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

use crate::client::locked;
use crate::wire::delays::NOTABLE;

/// State that only Persistence sets. It is shared, because asking Persistence would cost each order two messages.
#[derive(Clone, Default)]
pub(crate) struct StoreHealth {
    is_down: Arc<AtomicBool>,
    jobs: Arc<Mutex<JobTimes>>,
}

/// The times of the store's *jobs*: writes, reads and checks of the owner. Each of them delays the next write.
#[derive(Default)]
struct JobTimes {
    current_began: Option<Instant>,
    last_slow_ended: Option<Instant>,
}

impl JobTimes {
    fn is_current_slow(&self) -> bool {
        self.current_began.is_some_and(|began| began.elapsed() >= NOTABLE)
    }
}

impl StoreHealth {
    /// Returns true while the store fails or hangs.
    pub(crate) fn is_down(&self) -> bool {
        self.is_down.load(Ordering::Relaxed)
    }

    /// Returns true if the store is down, or a slow job was in progress at some time since `then`.
    pub(crate) fn was_slow_since(&self, then: Instant) -> bool {
        let jobs = locked(&self.jobs);
        self.is_down() || jobs.is_current_slow() || jobs.last_slow_ended.is_some_and(|ended| ended > then)
    }

    /// Returns true if the job in progress has taken at least this long.
    pub(crate) fn is_busy_for(&self, duration: Duration) -> bool {
        locked(&self.jobs).current_began.is_some_and(|began| began.elapsed() >= duration)
    }

    pub(crate) fn set_down(&self, is_down: bool) {
        self.is_down.store(is_down, Ordering::Relaxed);
    }

    pub(crate) fn begin_job(&self) {
        locked(&self.jobs).current_began = Some(Instant::now());
    }

    pub(crate) fn end_job(&self) {
        let mut jobs = locked(&self.jobs);
        if jobs.is_current_slow() {
            jobs.last_slow_ended = Some(Instant::now());
        }
        jobs.current_began = None;
    }
}

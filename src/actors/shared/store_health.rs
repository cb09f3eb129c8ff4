//! Tells the roles that take orders whether the store is known to be down (R10), and whether it was slow.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use tokio::time::Instant;

use crate::client::locked;
use crate::wire::delays::NOTABLE;

/// State that only Persistence sets. It is shared, because asking Persistence would cost each order two messages.
#[derive(Clone, Default)]
pub(crate) struct StoreHealth {
    is_down: Arc<AtomicBool>,
    writes: Arc<Mutex<WriteTimes>>,
}

#[derive(Default)]
struct WriteTimes {
    current_began: Option<Instant>,
    last_slow_ended: Option<Instant>,
}

impl WriteTimes {
    fn is_current_slow(&self) -> bool {
        self.current_began.is_some_and(|began| began.elapsed() >= NOTABLE)
    }
}

impl StoreHealth {
    /// Returns true while the store fails or hangs.
    pub(crate) fn is_down(&self) -> bool {
        self.is_down.load(Ordering::Relaxed)
    }

    /// Returns true if the store is down, or a slow write was in progress at some time since `then`.
    pub(crate) fn was_slow_since(&self, then: Instant) -> bool {
        let writes = locked(&self.writes);
        self.is_down() || writes.is_current_slow() || writes.last_slow_ended.is_some_and(|ended| ended > then)
    }

    pub(crate) fn set_down(&self, is_down: bool) {
        self.is_down.store(is_down, Ordering::Relaxed);
    }

    pub(crate) fn begin_write(&self, now: Instant) {
        locked(&self.writes).current_began = Some(now);
    }

    pub(crate) fn end_write(&self) {
        let mut writes = locked(&self.writes);
        if writes.is_current_slow() {
            writes.last_slow_ended = Some(Instant::now());
        }
        writes.current_began = None;
    }
}

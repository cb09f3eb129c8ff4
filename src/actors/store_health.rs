//! Tells the roles that take orders whether the store is known to be down (R10).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// A flag that only Persistence sets. It is shared, because asking Persistence would cost each order two messages.
#[derive(Clone, Default)]
pub(crate) struct StoreHealth {
    is_down: Arc<AtomicBool>,
}

impl StoreHealth {
    /// Returns true while the store fails or hangs.
    pub(crate) fn is_down(&self) -> bool {
        self.is_down.load(Ordering::Relaxed)
    }

    pub(super) fn set_down(&self, is_down: bool) {
        self.is_down.store(is_down, Ordering::Relaxed);
    }
}

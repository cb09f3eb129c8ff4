//! Keeps the memory of a node's process close to what the node uses. Only builds with HTTP have an allocator of their own.
//!
//! The allocator keeps freed memory for a while, and puts new tables there. Their unused capacity then stays in memory
//! for good, which is a third more in an old bank. Returning freed memory at once avoids that, but costs time.

use std::ffi::c_long;

use mimalloc::sys::mi_option_purge_delay;

use crate::platform::process::disable_huge_pages;

/// Sets the allocator up for the start of a node, and for the node's run when it is dropped.
pub(super) struct StartingAllocator {
    /// The time for which freed memory is kept after the start, in milliseconds.
    later_delay: c_long,
}

impl StartingAllocator {
    /// A full node saves memory during its start, and time under load. A shop must start quickly, and then has little
    /// load on a small machine.
    pub(super) fn new(is_shop: bool) -> Self {
        if !is_shop {
            let later_delay = mimalloc::option_get(mi_option_purge_delay);
            mimalloc::option_set(mi_option_purge_delay, 0);
            return Self { later_delay };
        }
        // Huge pages take an eighth more memory.
        if let Err(error) = disable_huge_pages() {
            tracing::debug!(%error, "cannot turn huge pages off");
        }
        Self { later_delay: 0 }
    }
}

impl Drop for StartingAllocator {
    fn drop(&mut self) {
        mimalloc::collect(true);
        mimalloc::option_set(mi_option_purge_delay, self.later_delay);
    }
}

//! Keeps the memory of a node's process close to what the node uses. Only builds with HTTP have an allocator of their own.
//!
//! The allocator keeps freed memory for a while. A start needs that, because it decodes many large blocks, and would
//! otherwise get new pages from the system for each of them. Its buffers are returned when it is over.

use mimalloc::sys::mi_option_purge_delay;

use crate::platform::process::disable_huge_pages;

/// Sets the allocator up for the start of a node, and for the node's run when it is dropped.
pub(super) struct StartingAllocator {
    is_shop: bool,
}

impl StartingAllocator {
    pub(super) fn new(is_shop: bool) -> Self {
        // Huge pages take an eighth more memory.
        if is_shop && let Err(error) = disable_huge_pages() {
            tracing::debug!(%error, "cannot turn huge pages off");
        }
        Self { is_shop }
    }
}

impl Drop for StartingAllocator {
    fn drop(&mut self) {
        mimalloc::collect(true);

        // A shop has little load on a small machine, so it returns freed memory at once, although that costs time.
        if self.is_shop {
            mimalloc::option_set(mi_option_purge_delay, 0);
        }
    }
}

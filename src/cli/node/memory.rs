//! Keeps the memory of a node's process close to what the node uses. Only builds with HTTP have an allocator of their own.
//!
//! The allocator keeps freed memory for a while, and puts new tables there. Their unused capacity then stays in memory
//! for good. That is a third more in an old bank, whose start frees large buffers.

use std::ffi::c_long;

use mimalloc::sys::mi_option_purge_delay;

/// While this lives, freed memory returns to the system at once. That would slow a node under load.
pub(super) struct PromptPurging {
    /// The delay to set in the end, in milliseconds.
    later_delay: c_long,
}

impl PromptPurging {
    /// Begins with the start of a node. A shop has a small machine and little load, so there it never ends.
    pub(super) fn begin(is_shop: bool) -> Self {
        let later_delay = if is_shop { 0 } else { mimalloc::option_get(mi_option_purge_delay) };
        mimalloc::option_set(mi_option_purge_delay, 0);
        // Huge pages take an eighth more memory.
        #[cfg(target_os = "linux")]
        if is_shop && let Err(error) = rustix::thread::disable_transparent_huge_pages(true) {
            tracing::debug!(%error, "cannot turn huge pages off");
        }
        Self { later_delay }
    }
}

impl Drop for PromptPurging {
    fn drop(&mut self) {
        mimalloc::option_set(mi_option_purge_delay, self.later_delay);
    }
}

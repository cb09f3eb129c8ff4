//! Prefetches memory into the processor's cache. After many prefetches in a row, the processor waits for all of them at
//! the same time, and works on meanwhile.

use prefetch_index::prefetch_index;

/// Prefetches the first cache line of `value`.
pub(super) fn prefetch<T>(value: &T) {
    prefetch_index(std::slice::from_ref(value), 0);
}

/// Prefetches the cache line at the end of `value`.
pub(super) fn prefetch_after<T>(value: &T) {
    prefetch_index(std::slice::from_ref(value), 1);
}

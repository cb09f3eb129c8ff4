//! Prefetches memory into the processor's cache. After many prefetches in a row, the processor waits for all of them at
//! the same time, and works on meanwhile.

use prefetch_index::prefetch_index;

use crate::types::TransferId;

/// How many operations look up their accounts together. The processor then waits for all of these at once, and not for
/// each.
pub(crate) const LOOKUP_BATCH: usize = 32;

/// Prefetches the first cache line of `value`.
pub(super) fn prefetch<T>(value: &T) {
    prefetch_index(std::slice::from_ref(value), 0);
}

/// Prefetches the cache line that is `distance` values after the beginning of `value`.
pub(super) fn prefetch_after<T>(value: &T, distance: usize) {
    prefetch_index(std::slice::from_ref(value), distance);
}

/// Prefetches the `T` that is [`LOOKUP_BATCH`] further in an array than the one with this id.
#[inline]
pub(crate) fn prefetch_next_batch<T>(id: &TransferId) {
    const LINE_BYTES: usize = 64;
    for line in 0..size_of::<T>().div_ceil(LINE_BYTES) {
        prefetch_after(id, (LOOKUP_BATCH * size_of::<T>() + line * LINE_BYTES) / size_of::<TransferId>());
    }
}

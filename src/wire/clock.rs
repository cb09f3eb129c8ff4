//! The wall clock of this process. It labels ids and statuses, and limits how far new ids may be ahead. It never
//! determines an order.

use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{OnceLock, PoisonError, RwLock};

use tokio::time::Instant;

use super::simulated::SimulatedMachine;

/// The time that replaces the machine's clock, and the moment at which it was set.
static PROCESS_TIME: RwLock<Option<(u64, Instant)>> = RwLock::new(None);

/// How far the test clock is ahead of the system's clock. It is set only in the process of a demo.
static TEST_CLOCK_OFFSET_MS: OnceLock<AtomicI64> = OnceLock::new();

/// Returns the time in milliseconds since 1970: the bank's time if this process is a shop (D7), and otherwise that of
/// this machine.
pub fn wall_clock_ms() -> u64 {
    let process_time = *PROCESS_TIME.read().unwrap_or_else(PoisonError::into_inner);
    let Some((ms, set_at)) = process_time else { return machine_clock_ms() };
    ms.saturating_add(u64::try_from(set_at.elapsed().as_millis()).unwrap_or(u64::MAX))
}

/// Returns the wall clock of this machine in milliseconds since 1970, or the test clock if this process is a demo.
pub(crate) fn machine_clock_ms() -> u64 {
    system_clock_ms().saturating_add_signed(test_clock_offset_ms().unwrap_or_default())
}

/// Returns the offset of the test clock, or `None` unless this process is a demo.
pub(crate) fn test_clock_offset_ms() -> Option<i64> {
    TEST_CLOCK_OFFSET_MS.get().map(|offset| offset.load(Ordering::Relaxed))
}

/// Makes this process a demo, whose clocks are `offset_ms` ahead of the system's clock.
pub(crate) fn set_test_clock_offset(offset_ms: i64) {
    TEST_CLOCK_OFFSET_MS.get_or_init(AtomicI64::default).store(offset_ms, Ordering::Relaxed);
}

/// Returns the operating system's time in milliseconds since 1970, even in a demo.
#[allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "a label at the edge")]
pub(crate) fn system_clock_ms() -> u64 {
    if let Some(now_ms) = SimulatedMachine::with(|machine| (machine.wall_clock_ms)()) {
        return now_ms;
    }
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_millis()).unwrap_or(u64::MAX)
}

/// Sets the time that [`wall_clock_ms`] counts on from. With `None`, it follows the machine's clock again.
pub(crate) fn set_process_time(now_ms: Option<u64>) {
    *PROCESS_TIME.write().unwrap_or_else(PoisonError::into_inner) = now_ms.map(|ms| (ms, Instant::now()));
}

//! The wall clock of this process. It labels ids and statuses, and limits how far new ids may be ahead. It never
//! determines an order.

use std::sync::{PoisonError, RwLock};

use tokio::time::Instant;

use super::simulated::SimulatedMachine;

/// The time that replaces the machine's clock, and the moment at which it was set.
static PROCESS_TIME: RwLock<Option<(u64, Instant)>> = RwLock::new(None);

/// Returns the time in milliseconds since 1970: the bank's time if this process is a shop (D7), and otherwise that of
/// this machine.
pub fn wall_clock_ms() -> u64 {
    let process_time = *PROCESS_TIME.read().unwrap_or_else(PoisonError::into_inner);
    let Some((ms, set_at)) = process_time else { return machine_clock_ms() };
    ms.saturating_add(u64::try_from(set_at.elapsed().as_millis()).unwrap_or(u64::MAX))
}

/// Returns the wall clock of this machine, in milliseconds since 1970.
#[allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "a label at the edge")]
pub(crate) fn machine_clock_ms() -> u64 {
    if let Some(now_ms) = SimulatedMachine::with(|machine| (machine.wall_clock_ms)()) {
        return now_ms;
    }
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_millis()).unwrap_or(u64::MAX)
}

/// Sets the time that [`wall_clock_ms`] counts on from. With `None`, it follows the machine's clock again.
#[cfg(feature = "node")]
pub(crate) fn set_process_time(now_ms: Option<u64>) {
    *PROCESS_TIME.write().unwrap_or_else(PoisonError::into_inner) = now_ms.map(|ms| (ms, Instant::now()));
}

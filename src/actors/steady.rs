//! The steady (monotonic) clock of a node, which measures the deadlines of its clients.
//!
//! Wall clocks may jump, and those of two machines may differ. A steady clock only has to agree on the length of a
//! second.

use tokio::time::Instant;

use crate::ledger::Deadline;

/// A clock that never goes back.
#[derive(Clone, Copy, Debug)]
pub struct SteadyClock {
    began: Instant,
    machine_ms: Option<fn() -> u64>,
}

impl SteadyClock {
    /// Returns a clock that shows the time of the runtime since now.
    pub fn start() -> Self {
        Self { began: Instant::now(), machine_ms: None }
    }

    /// Returns a clock that shows these milliseconds.
    pub fn of_machine(ms: fn() -> u64) -> Self {
        Self { machine_ms: Some(ms), ..Self::start() }
    }

    /// Returns the clock of this machine, which counts the time for which the machine sleeps.
    ///
    /// The clock of the runtime does not, and a payment must not be approved if its deadline passed meanwhile.
    pub fn of_this_machine() -> Self {
        #[cfg(target_os = "linux")]
        return Self::of_machine(since_boot_ms);
        #[cfg(not(target_os = "linux"))]
        Self::start()
    }

    /// Returns the time on this clock.
    pub fn now(&self) -> Deadline {
        match self.machine_ms {
            Some(machine_ms) => Deadline(machine_ms()),
            None => Deadline(self.began.elapsed().as_millis().try_into().unwrap_or(u64::MAX)),
        }
    }
}

#[cfg(target_os = "linux")]
fn since_boot_ms() -> u64 {
    let now = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
    let seconds = now.tv_sec.try_into().unwrap_or(0);
    let nanoseconds = u64::try_from(now.tv_nsec).unwrap_or(0);
    u64::saturating_mul(seconds, 1_000) + nanoseconds / 1_000_000
}

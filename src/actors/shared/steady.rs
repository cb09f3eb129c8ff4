//! The steady (monotonic) clock of a node, which measures the deadlines of its clients.
//!
//! Wall clocks may jump, and those of two machines may differ. A steady clock only has to agree on the length of a
//! second.

use tokio::time::Instant;

use crate::ledger::Deadline;
use crate::platform::process::steady_ms;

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
        Self::of_machine(steady_ms)
    }

    /// Returns the time on this clock.
    pub fn now(&self) -> Deadline {
        match self.machine_ms {
            Some(machine_ms) => Deadline(machine_ms()),
            None => Deadline(self.began.elapsed().as_millis().try_into().unwrap_or(u64::MAX)),
        }
    }
}

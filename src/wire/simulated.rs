//! The wall clock and the connections of a thread that runs a simulation. Clients run there unchanged, in virtual time.

use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;

use tokio::io::DuplexStream;

thread_local! {
    static MACHINE: RefCell<Option<SimulatedMachine>> = const { RefCell::new(None) };
}

/// Replacements for the services of the operating system.
pub struct SimulatedMachine {
    /// Returns the time in milliseconds since 1970.
    pub wall_clock_ms: fn() -> u64,
    /// Connects a client with the node at an address.
    pub connect: Box<dyn Fn(SocketAddr) -> io::Result<DuplexStream>>,
}

impl SimulatedMachine {
    /// Serves the current thread until `work` ends.
    pub async fn run<T>(self, work: impl Future<Output = T>) -> T {
        MACHINE.set(Some(self));
        let result = work.await;
        MACHINE.set(None);
        result
    }

    /// Calls `ask` with the machine of the current thread. Returns `None` outside a simulation.
    pub(super) fn with<T>(ask: impl FnOnce(&Self) -> T) -> Option<T> {
        MACHINE.with_borrow(|machine| machine.as_ref().map(ask))
    }
}

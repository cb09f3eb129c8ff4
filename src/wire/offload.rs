//! Moves long computations off the threads that serve requests, so that no read makes a payment wait.

use std::future::pending;
use std::panic::resume_unwind;

use tokio::sync::Semaphore;

use super::simulated::SimulatedMachine;

/// Maximum number of items for which work stays on the caller's thread. They take a few milliseconds at most.
const INLINE_ITEMS_MAX: usize = 256;

/// Permits for offloaded work, so that many readers take neither all processor time nor all memory.
static WORKERS: Semaphore = Semaphore::const_new(4);

/// Runs `work` on another thread if it handles many `items`, such as accounts or entries.
///
/// Move large values into `work`, so that they are dropped there too. In a simulation, all work stays on the caller's
/// thread, because the pace of another thread would make runs differ.
pub(crate) async fn offload<T: Send + 'static>(items: usize, work: impl FnOnce() -> T + Send + 'static) -> T {
    if items <= INLINE_ITEMS_MAX || SimulatedMachine::with(|_| ()).is_some() {
        return work();
    }

    // The work keeps its permit, because it continues even if the caller stops waiting.
    let permit = WORKERS.acquire().await;
    #[expect(clippy::disallowed_methods, reason = "a simulation does not get here")]
    let finished = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        work()
    });

    match finished.await {
        Ok(result) => result,
        Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
        // The runtime is shutting down, and drops the caller next.
        Err(_) => pending().await,
    }
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind;
    use std::thread;

    use super::*;

    async fn leaves_thread(items: usize) -> bool {
        offload(items, || thread::current().id()).await != thread::current().id()
    }

    #[tokio::test]
    async fn only_large_work_leaves_the_thread_and_never_in_a_simulation() {
        assert!(!leaves_thread(INLINE_ITEMS_MAX).await);
        assert!(leaves_thread(INLINE_ITEMS_MAX + 1).await);

        let machine = SimulatedMachine { wall_clock_ms: || 0, connect: Box::new(|_| Err(ErrorKind::NotFound.into())) };
        assert!(!machine.run(leaves_thread(usize::MAX)).await);
    }
}

//! Catches the signals that end a command. Once they are caught, they no longer end the process by themselves.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, LazyLock, Once};

use super::CommandFailure;
use crate::platform::signals::StopSignals;

/// Set by the handler of a caught signal itself, so also while no task runs.
static HAS_ARRIVED: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);

/// Number of calls of [`forget`].
static TIMES_FORGOTTEN: AtomicU64 = AtomicU64::new(0);

/// Returns true if a caught signal has arrived.
pub(super) fn has_arrived() -> bool {
    HAS_ARRIVED.load(Ordering::Relaxed)
}

/// Forgets the signals so far, because the process goes on.
pub(super) fn forget() {
    TIMES_FORGOTTEN.fetch_add(1, Ordering::SeqCst);
    HAS_ARRIVED.store(false, Ordering::SeqCst);
}

/// Returns a function that tells a blocked thread whether its command is interrupted.
///
/// After a second signal, a session goes on without its command, and may forget both before that thread has looked.
pub(super) fn watch() -> impl Fn() -> bool {
    let times_forgotten = TIMES_FORGOTTEN.load(Ordering::SeqCst);
    move || HAS_ARRIVED.load(Ordering::SeqCst) || TIMES_FORGOTTEN.load(Ordering::SeqCst) != times_forgotten
}

/// Waits for a call that a node continues without its client. After a signal, fails with `consequence`, which says what
/// may still happen.
pub(super) async fn unless_interrupted<T, E: Into<CommandFailure>>(
    call: impl Future<Output = Result<T, E>>,
    consequence: &str,
) -> Result<T, CommandFailure> {
    let mut signals = Signals::new()?;
    tokio::select! {
        biased;
        result = call => result.map_err(Into::into),
        signal = signals.next() => {
            let message = format!("Interrupted by {signal}. {consequence}");
            Err(CommandFailure { code: "interrupted", status: 130, message })
        }
    }
}

/// Receives the signals that ask this process to end, such as Ctrl-C.
pub(super) struct Signals(StopSignals);

impl Signals {
    pub(super) fn new() -> Result<Self, CommandFailure> {
        static WATCHDOG: Once = Once::new();
        let caught = StopSignals::catch(&HAS_ARRIVED)
            .map_err(|error| CommandFailure::usage(format!("signals cannot be caught: {error}")))?;
        WATCHDOG.call_once(super::streams::start_watchdog);
        Ok(Self(caught))
    }

    /// Waits for the next signal and returns its name.
    pub(super) async fn next(&mut self) -> &'static str {
        self.0.next().await
    }
}

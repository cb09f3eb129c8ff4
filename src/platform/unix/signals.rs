//! Catches the signals that would end this process.

use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use tokio::signal::unix::{Signal, SignalKind, signal};

/// Receives SIGTERM, Ctrl-C and SIGHUP, which says that the terminal is gone.
pub(crate) struct StopSignals {
    terminate: Signal,
    interrupt: Signal,
    /// `None` if this process was started with SIGHUP ignored, for example by `nohup`.
    hang_up: Option<Signal>,
}

impl StopSignals {
    /// Catches the signals from now on. Each of them sets `has_arrived`, even while no task runs.
    pub(crate) fn catch(has_arrived: &Arc<AtomicBool>) -> io::Result<Self> {
        let catch = |kind: SignalKind| -> io::Result<Signal> {
            // The handlers run in this order. The flag comes first, because waking the runtime may preempt the thread.
            signal_hook::flag::register(kind.as_raw_value(), Arc::clone(has_arrived))?;
            signal(kind)
        };
        Ok(Self {
            terminate: catch(SignalKind::terminate())?,
            interrupt: catch(SignalKind::interrupt())?,
            hang_up: (!ignores_hang_up()).then(|| catch(SignalKind::hangup())).transpose()?,
        })
    }

    /// Waits for the next signal and returns its name.
    pub(crate) async fn next(&mut self) -> &'static str {
        let hang_up = async {
            match &mut self.hang_up {
                Some(hang_up) => hang_up.recv().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            _ = self.terminate.recv() => "SIGTERM",
            _ = self.interrupt.recv() => "Ctrl-C",
            _ = hang_up => "SIGHUP",
        }
    }
}

/// Returns true if this process was started with SIGHUP ignored. The system call for it is unsafe in Rust, so this
/// reads /proc.
fn ignores_hang_up() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    match status.lines().find_map(|line| line.strip_prefix("SigIgn:")) {
        // The mask has one bit for each signal; SIGHUP is the first.
        Some(ignored) => u64::from_str_radix(ignored.trim(), 16).is_ok_and(|ignored| ignored & 1 == 1),
        // Without /proc, a child process finds out. It inherits ignored signals, and survives its own SIGHUP then.
        None => {
            let hang_up = std::process::Command::new("/bin/sh").args(["-c", "kill -HUP $$"]).status();
            hang_up.is_ok_and(|status| status.success())
        }
    }
}

/// Turns writes beyond the limit on file sizes (`ulimit -f`) into errors, like those of a full disk. By default, the
/// signal SIGXFSZ ends the process.
pub(crate) fn catch_file_size_signal() {
    let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_io().build() else { return };
    // The signal stays caught without a listener.
    drop(runtime.block_on(async { signal(SignalKind::from_raw(rustix::process::Signal::XFSZ.as_raw())) }));
}

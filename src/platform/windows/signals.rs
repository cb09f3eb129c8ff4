//! Catches the console events that would end this process.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::signal::windows::{CtrlBreak, CtrlC, CtrlClose, ctrl_break, ctrl_c, ctrl_close};

/// Receives Ctrl-C, Ctrl-Break, and the closing of the window, after which Windows allows only a few seconds.
pub(crate) struct StopSignals {
    interrupt: CtrlC,
    terminate: CtrlBreak,
    close: CtrlClose,
    has_arrived: Arc<AtomicBool>,
}

impl StopSignals {
    /// Catches the events from now on. `has_arrived` is set only when [`Self::next`] returns one.
    pub(crate) fn catch(has_arrived: &Arc<AtomicBool>) -> io::Result<Self> {
        Ok(Self {
            interrupt: ctrl_c()?,
            terminate: ctrl_break()?,
            close: ctrl_close()?,
            has_arrived: Arc::clone(has_arrived),
        })
    }

    pub(crate) async fn next(&mut self) -> &'static str {
        let name = tokio::select! {
            biased;
            _ = self.terminate.recv() => "Ctrl-Break",
            _ = self.interrupt.recv() => "Ctrl-C",
            _ = self.close.recv() => "closing the window",
        };
        self.has_arrived.store(true, Ordering::Relaxed);
        name
    }
}

pub(crate) fn catch_file_size_signal() {}

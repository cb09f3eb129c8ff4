//! Writes to stdout and stderr.
//!
//! A command that catches signals handles them on the thread that also writes. So it never blocks in a write: it waits
//! for room first, and stops waiting soon after a signal. A write can block all the same, for example if a terminal has
//! too little room, or if a progress bar makes it. A watchdog then ends the process.

use std::cell::Cell;
use std::io::{self, Write as _};
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{Builder, park_timeout};
use std::time::Duration;

use super::signals::has_arrived;
use crate::platform::streams::{OutputStream, PIPE_WRITE_BYTES, stays_full};

/// The length of one wait for room in a pipe, and the number of such waits after a signal.
const POLL_MS: u8 = 100;
const POLLS_AFTER_SIGNAL: u8 = 20;

thread_local! {
    /// Set during [`on_one_line`]. Contains true once the line has begun.
    static JOINED_LINE: Cell<Option<bool>> = const { Cell::new(None) };
}

/// Runs `print`, and joins the JSON that it writes to stdout into one line.
pub(super) fn on_one_line<T>(print: impl FnOnce() -> T) -> T {
    JOINED_LINE.set(Some(false));
    let result = print();
    if JOINED_LINE.take() == Some(true) {
        // A failure was already reported for the beginning of the line.
        drop(to_stdout("\n"));
    }
    result
}

pub(super) fn to_stdout(text: &str) -> io::Result<()> {
    let joined = JOINED_LINE.get().map(|_| text.replace('\n', ""));
    JOINED_LINE.set(joined.as_ref().map(|_| true));
    let mut stdout = io::stdout().lock();
    chunks(joined.as_deref().unwrap_or(text)).try_for_each(|chunk| {
        wait_for_room(&stdout).and_then(|()| stdout.write_all(chunk)).and_then(|()| stdout.flush())
    })
}

pub(super) fn to_stderr(text: &str) -> io::Result<()> {
    let mut stderr = io::stderr().lock();
    chunks(text).try_for_each(|chunk| wait_for_room(&stderr).and_then(|()| stderr.write_all(chunk)))
}

/// Starts a thread that ends the process if a signal has arrived, and a write to stdout or stderr does not return.
pub(super) fn start_watchdog() {
    const CHECK_INTERVAL: Duration = Duration::from_millis(500);
    const BLOCKED_MAX: Duration = Duration::from_secs(4);
    // `wait_for_room` gives up first, because the command can then still clean up.
    const _: () = assert!((POLL_MS as u128 * POLLS_AFTER_SIGNAL as u128) < BLOCKED_MAX.as_millis());

    // A blocked write holds the lock of its stream.
    let is_blocked = || {
        let (probing, probed) = mpsc::channel::<()>();
        drop(Builder::new().spawn(move || {
            drop(io::stdout().lock());
            drop(io::stderr().lock());
            drop(probing);
        }));
        probed.recv_timeout(BLOCKED_MAX) == Err(RecvTimeoutError::Timeout)
    };
    drop(Builder::new().name("output".to_owned()).spawn(move || {
        while !(has_arrived() && is_blocked()) {
            park_timeout(CHECK_INTERVAL);
        }
        std::process::exit(130);
    }));
}

/// Splits a text into parts that a pipe with any room takes at once.
fn chunks(text: &str) -> impl Iterator<Item = &[u8]> {
    text.as_bytes().chunks(PIPE_WRITE_BYTES)
}

/// Fails if a signal has arrived, and the reader then takes nothing for two seconds.
fn wait_for_room(stream: &impl OutputStream) -> io::Result<()> {
    /// The polls without room since a signal. Both streams share them, because they may be the same pipe.
    static STALLED_POLLS: AtomicU8 = AtomicU8::new(0);

    while stays_full(stream, POLL_MS) {
        if !has_arrived() {
            continue;
        }
        if STALLED_POLLS.load(Ordering::Relaxed) >= POLLS_AFTER_SIGNAL {
            return Err(io::Error::other("interrupted while nobody was reading it"));
        }
        STALLED_POLLS.fetch_add(1, Ordering::Relaxed);
    }
    STALLED_POLLS.store(0, Ordering::Relaxed);
    Ok(())
}

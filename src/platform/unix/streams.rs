//! The pipes, files and terminals behind the standard streams.

use std::fs::File;
use std::io::{self, Write};
pub(crate) use std::os::fd::AsFd as OutputStream;
use std::path::PathBuf;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::select::{FdSet, select};
use nix::sys::signal::{SigSet, SigmaskHow};
use nix::sys::termios::{LocalFlags, SetArg, SpecialCharacterIndices, Termios, tcgetattr, tcsetattr};
use nix::sys::time::TimeVal;
use nix::unistd::{dup2_stdout, getpgrp, tcgetpgrp};
use rustix::fs::{FileType, fstat};

/// Number of bytes that a pipe with any room takes at once.
pub(crate) const PIPE_WRITE_BYTES: usize = if cfg!(target_os = "linux") { 4_096 } else { 512 };

/// Waits for room in a stream. Returns true if the time passes or a signal arrives first.
pub(crate) fn stays_full(stream: &impl OutputStream, timeout_ms: u8) -> bool {
    // The next write reports any other error.
    matches!(poll(&mut [PollFd::new(stream.as_fd(), PollFlags::POLLOUT)], timeout_ms), Ok(0) | Err(Errno::EINTR))
}

/// Returns true if stdout is a pipe or a socket whose reader has gone.
pub(crate) fn is_stdout_closed() -> bool {
    let stdout = io::stdout();
    let mut watched = [PollFd::new(stdout.as_fd(), PollFlags::POLLOUT)];
    let events = poll(&mut watched, PollTimeout::ZERO).ok().and_then(|_| watched[0].revents());
    events.is_some_and(|events| events.intersects(PollFlags::POLLERR | PollFlags::POLLHUP))
}

/// Returns true if stdout is a pipe or a socket.
pub(crate) fn is_stdout_pipe() -> bool {
    let file_type = fstat(io::stdout()).map(|found| FileType::from_raw_mode(found.st_mode));
    matches!(file_type, Ok(FileType::Fifo | FileType::Socket))
}

/// Returns stdout if it is a regular file.
pub(crate) fn stdout_file() -> io::Result<Option<File>> {
    let file = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    Ok(file.metadata()?.is_file().then_some(file))
}

/// Returns true if stdout is a regular file with a name. A temporary file may never have had one.
pub(crate) fn stdout_has_name() -> bool {
    fstat(io::stdout()).is_ok_and(|found| FileType::from_raw_mode(found.st_mode).is_file() && found.st_nlink > 0)
}

/// Returns the path of the file to which stdout was redirected, if the system reports it.
pub(crate) fn stdout_path() -> Option<PathBuf> {
    #[cfg(target_os = "macos")]
    return Some(rustix::fs::getpath(io::stdout()).ok()?.into_string().ok()?.into());
    #[cfg(not(target_os = "macos"))]
    std::fs::read_link("/proc/self/fd/1").ok()
}

/// Returns stderr without the lock of the standard library. A write that hangs would never release it.
pub(crate) fn unlocked_stderr() -> Box<dyn Write + Send> {
    unlocked(io::stderr())
}

/// Like [`unlocked_stderr`], for stdout.
pub(crate) fn unlocked_stdout() -> Box<dyn Write + Send> {
    unlocked(io::stdout())
}

fn unlocked(stream: impl OutputStream + Write + Send + 'static) -> Box<dyn Write + Send> {
    match stream.as_fd().try_clone_to_owned() {
        Ok(copy) => Box::new(File::from(copy)),
        Err(_) => Box::new(stream),
    }
}

/// Returns true if another process group has the terminal of stdin, so that reading it would stop this process.
///
/// The call fails for a terminal that does not control this process, and such a terminal can always be read.
pub(crate) fn is_in_background() -> bool {
    tcgetpgrp(io::stdin()).is_ok_and(|foreground| foreground != getpgrp())
}

/// Reads one line from the terminal of stdin. Returns `None` as soon as `is_cancelled`, and leaves later input unread.
///
/// This bypasses the lock of stdin, which the thread that reads a session's commands may hold.
pub(crate) fn read_typed_line(is_cancelled: impl Fn() -> bool) -> Option<String> {
    let mut line = Vec::new();
    loop {
        let has_input = wait_for_input().ok()?;
        handle_pending_signals().ok()?;
        if is_cancelled() {
            return None;
        }
        if !has_input {
            continue;
        }

        let mut byte = [0];
        let length = rustix::io::retry_on_intr(|| rustix::io::read(io::stdin(), &mut byte[..])).ok()?;
        if length == 0 || byte == *b"\n" {
            return String::from_utf8(line).ok();
        }
        line.extend(byte);
    }
}

/// Waits briefly for input at stdin. Unlike `poll`, `select` works for all terminals of macOS.
fn wait_for_input() -> nix::Result<bool> {
    let stdin = io::stdin();
    let mut readable = FdSet::new();
    readable.insert(stdin.as_fd());

    // Any thread may get a signal, so a signal does not always end this wait.
    let mut timeout = TimeVal::new(0, 50_000);
    match select(None, &mut readable, None, None, &mut timeout) {
        Err(Errno::EINTR) => Ok(false),
        ready => Ok(ready? > 0),
    }
}

/// Runs the handlers of pending signals on this thread. Otherwise, input that follows Ctrl-C could overtake its signal,
/// which waits for another thread to be scheduled.
fn handle_pending_signals() -> nix::Result<()> {
    // A thread that unblocks a pending signal receives it before the call returns.
    SigSet::all().thread_swap_mask(SigmaskHow::SIG_BLOCK)?.thread_set_mask()
}

/// The longest pause within a paste, in tenths of a second. A terminal sends a long paste in pieces.
const PASTE_PAUSE_TENTHS: u8 = 2;

/// Makes reads of the terminal return nothing if there is no input: at once, or after a pause if it `expects_more`.
///
/// This takes the place of `poll`, which macOS does not support for all terminals.
pub(crate) fn limit_input_wait(expects_more: bool) -> io::Result<()> {
    let mut settings = tcgetattr(io::stdin())?;
    settings.local_flags.remove(LocalFlags::ICANON | LocalFlags::ECHO);
    settings.control_chars[SpecialCharacterIndices::VMIN as usize] = 0;
    settings.control_chars[SpecialCharacterIndices::VTIME as usize] = if expects_more { PASTE_PAUSE_TENTHS } else { 0 };
    Ok(tcsetattr(io::stdin(), SetArg::TCSANOW, &settings)?)
}

/// Runs `read` after [`limit_input_wait`], and then restores the terminal.
fn with_limited_wait<T>(expects_more: bool, read: impl FnOnce() -> T) -> io::Result<T> {
    let saved = tcgetattr(io::stdin())?;
    limit_input_wait(expects_more)?;
    let result = read();
    tcsetattr(io::stdin(), SetArg::TCSANOW, &saved)?;
    Ok(result)
}

/// Reads the input that waits at the terminal of stdin, and all that follows it without a pause.
pub(crate) fn read_waiting_input(expects_more: bool) -> Vec<u8> {
    let read = || {
        let mut input = Vec::new();
        let mut piece = [0; 4_096];
        while let Ok(length @ 1..) = rustix::io::retry_on_intr(|| rustix::io::read(io::stdin(), &mut piece[..])) {
            input.extend(&piece[..length]);
            limit_input_wait(true).ok();
        }
        input
    };

    // This fails only if the terminal is gone, and its input with it.
    with_limited_wait(expects_more, read).unwrap_or_default()
}

/// Runs `read` while the terminal shows neither its input nor stdout.
pub(crate) fn read_invisibly<E: From<io::Error>>(read: impl FnOnce() -> Result<String, E>) -> Result<String, E> {
    // The lock keeps the output of other threads for later.
    let stdout = io::stdout().lock();
    let screen = stdout.as_fd().try_clone_to_owned()?;

    dup2_stdout(File::options().write(true).open("/dev/null")?).map_err(io::Error::from)?;
    let result = with_limited_wait(false, read);
    dup2_stdout(screen).map_err(io::Error::from)?;
    result?
}

/// Makes a terminal stop marking pasted text, which the prompt has asked for.
const BRACKETED_PASTE_OFF: &[u8] = b"\x1b[?2004l";

/// The settings of the terminal before the prompt. They are restored if the process ends while a line is being typed.
pub(crate) struct Terminal(Option<Termios>);

impl Terminal {
    pub(crate) fn saved() -> Self {
        Self(tcgetattr(io::stdin()).ok())
    }

    pub(crate) fn restore(self) {
        if let Some(saved) = self.0 {
            // The process is about to end, so an error cannot be reported. The terminal may be stalled, so this does
            // not wait for its output.
            tcsetattr(io::stdin(), SetArg::TCSANOW, &saved).ok();
            if !stays_full(&io::stdout(), 0) {
                unlocked_stdout().write_all(BRACKETED_PASTE_OFF).ok();
            }
        }
    }
}

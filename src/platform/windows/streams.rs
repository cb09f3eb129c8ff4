//! The pipes, files and consoles behind the standard streams. A pipe cannot be polled, so only a write shows that it is
//! full or closed.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Write};
pub(crate) use std::os::windows::io::AsHandle as OutputStream;
use std::path::PathBuf;

use winapi_util::file::{information, typ};

pub(crate) const PIPE_WRITE_BYTES: usize = usize::MAX;

pub(crate) fn stays_full(_stream: &impl OutputStream, _timeout_ms: u8) -> bool {
    false
}

/// A console has no job control.
pub(crate) fn is_in_background() -> bool {
    false
}

/// Reads the console as a file, because Ctrl-C ends such a read, whereas the standard library's stdin tries again.
pub(crate) fn read_typed_line(is_cancelled: impl Fn() -> bool) -> Option<String> {
    let console = File::from(io::stdin().as_handle().try_clone_to_owned().ok()?);
    let mut line = String::new();
    BufReader::new(console).read_line(&mut line).ok()?;
    (!is_cancelled()).then_some(line)
}

/// A console cannot be polled for whole lines, so its input stays there for the next prompt.
pub(crate) fn read_waiting_input(_expects_more: bool) -> Vec<u8> {
    Vec::new()
}

pub(crate) fn limit_input_wait(_expects_more: bool) -> io::Result<()> {
    Ok(())
}

/// Reads nothing, because the line editor takes only one key at a time from a console.
pub(crate) fn read_invisibly<E>(_read: impl FnOnce() -> Result<String, E>) -> Result<String, E> {
    Ok(String::new())
}

pub(crate) fn is_stdout_closed() -> bool {
    false
}

pub(crate) fn is_stdout_pipe() -> bool {
    let file = io::stdout().as_handle().try_clone_to_owned().map(File::from);
    file.and_then(|file| typ(&file)).is_ok_and(|found| found.is_pipe())
}

pub(crate) fn stdout_file() -> io::Result<Option<File>> {
    let file = File::from(io::stdout().as_handle().try_clone_to_owned()?);
    // A console has no metadata, and that of a pipe looks like a file's.
    Ok(typ(&file)?.is_disk().then_some(file))
}

pub(crate) fn stdout_has_name() -> bool {
    let Ok(Some(file)) = stdout_file() else { return false };
    information(&file).is_ok_and(|found| found.number_of_links() > 0)
}

pub(crate) fn stdout_path() -> Option<PathBuf> {
    None
}

/// Keeps the lock after all, because only the standard library's stderr converts text for a console.
pub(crate) fn unlocked_stderr() -> Box<dyn Write + Send> {
    Box::new(io::stderr())
}

pub(crate) fn unlocked_stdout() -> Box<dyn Write + Send> {
    Box::new(io::stdout())
}

/// Saves nothing, because a shell sets up the console for each of its prompts.
pub(crate) struct Terminal;

impl Terminal {
    pub(crate) fn saved() -> Self {
        Self
    }

    pub(crate) fn restore(self) {}
}

//! The other end of stdout: a reader that may go away, or a file that must survive a power failure.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};

use crate::cli::{CommandFailure, remark};
use crate::platform::files::sync_data;
use crate::platform::streams::{is_stdout_closed, stdout_file, stdout_has_name, stdout_path};
use crate::store::durable;

/// The beginning of each line with a payment.
const LINE_START: &[u8] = b"{\"data\":";
/// The length of the end of a file that is searched for a torn line. No batch of lines is that long.
const TAIL_BYTES: u64 = 1 << 22;

/// Returns when stdout is a pipe or a socket whose reader has gone. A write would show that too, but a quiet bank has
/// nothing to write. Fails when stdout is a file that was deleted, which no write would show.
pub(super) async fn closed() -> Result<(), CommandFailure> {
    const INTERVAL: std::time::Duration = std::time::Duration::from_millis(250);
    let had_name = stdout_has_name();
    loop {
        tokio::time::sleep(INTERVAL).await;
        check_name(had_name)?;
        if is_stdout_closed() {
            return Ok(());
        }
    }
}

fn check_name(had_name: bool) -> Result<(), CommandFailure> {
    match had_name && !stdout_has_name() {
        true => Err(CommandFailure::usage("the output file was deleted or replaced. Start this command again")),
        false => Ok(()),
    }
}

/// The regular file to which stdout was redirected.
pub(super) struct OutputFile {
    file: File,
    had_name: bool,
}

impl OutputFile {
    /// Returns the file, ready for further lines, or `None` if stdout is something else.
    pub(super) fn open() -> io::Result<Option<Self>> {
        let Some(file) = stdout_file()? else { return Ok(None) };
        let mut output = Self { file, had_name: stdout_has_name() };

        // The shell has opened the file for writing only.
        if let Some(path) = stdout_path()
            && let Ok(readable) = File::open(&path)
        {
            output.end_last_line(readable)?;
            // The directory may be closed to this user. The usual file systems sync a new name with its file.
            drop(durable::sync_name(&path));
        }
        Ok(Some(output))
    }

    /// Makes the lines durable. Fails if nobody can read them any more.
    pub(super) fn sync(&self) -> Result<(), CommandFailure> {
        sync_data(&self.file)
            .map_err(|error| CommandFailure::usage(format!("the output cannot be synced: {error}")))?;
        check_name(self.had_name)
    }

    /// Removes an incomplete last payment, which the position has not passed. Any other last line gets its line feed.
    fn end_last_line(&mut self, mut readable: File) -> io::Result<()> {
        let start = readable.seek(SeekFrom::Start(readable.metadata()?.len().saturating_sub(TAIL_BYTES)))?;
        let mut tail = Vec::new();
        readable.take(TAIL_BYTES).read_to_end(&mut tail)?;
        let last_line_start = tail.iter().rposition(|byte| *byte == b'\n').map_or(0, |line_feed| line_feed + 1);
        let torn = &tail[last_line_start..];
        if torn.is_empty() {
            return Ok(());
        }
        // After a power failure, the unwritten end of a file may consist of zeros.
        let is_payment = torn.iter().zip(LINE_START).all(|(byte, expected)| byte == expected || *byte == 0);
        if !is_payment || serde_json::from_slice::<serde_json::Value>(torn).is_ok() {
            return self.file.write_all(b"\n");
        }
        remark("removing an incomplete line from the end of the output");
        self.file.set_len(start + last_line_start as u64)?;
        self.file.seek(SeekFrom::End(0)).map(drop)
    }
}

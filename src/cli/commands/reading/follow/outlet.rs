//! The places to which `paxbank follow --payments` hands its lines: stdout, or a command.
//!
//! The position moves only after [`Outlet::deliver`] has returned, so a failure repeats lines, and never skips one.

use std::fs::File;
use std::io::{self, Seek as _, Write as _};
use std::process::ExitStatus;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};

use super::stdout::OutputFile;
use crate::cli::{CommandFailure, remark, say};
use crate::platform::children::{CommandRun, shell_command};
use crate::platform::files::nameless_file;

/// Maximum number of lines that share one sync of a file, or one run of a command.
const BATCH_LINES_MAX: usize = 1_000;
/// The pause after a failed command. It doubles with each failure in a row.
const RETRY_MIN: Duration = Duration::from_millis(500);
const RETRY_MAX: Duration = Duration::from_secs(60);
/// The time after which a running command is reported. It doubles with each report.
const SLOW_AFTER: Duration = Duration::from_secs(10);
/// The variable in which a command gets the position of the line before its batch.
const AFTER_VARIABLE: &str = "PAXBANK_AFTER";

/// The receiver of lines.
pub(super) enum Outlet {
    /// Stdout, which is never synced.
    Stream,
    /// The file behind stdout, if a position file must not get ahead of it.
    File(OutputFile),
    Command(BatchCommand),
}

/// The command of `--exec`.
pub(super) struct BatchCommand {
    pub(super) script: String,
    /// False if the reader keeps the position. After a failure, only the reader knows where to continue.
    pub(super) retries: bool,
}

impl Outlet {
    /// Returns the maximum number of lines of one delivery.
    pub(super) fn batch_max(&self) -> usize {
        match self {
            Self::Stream => 1,
            Self::File(_) | Self::Command(_) => BATCH_LINES_MAX,
        }
    }

    /// Returns when the receiver has these lines. `after` is the position of the line before them, if that is known.
    pub(super) async fn deliver(&self, lines: &[String], after: Option<&str>) -> Result<(), CommandFailure> {
        let text = lines.join("\n");
        match self {
            Self::Stream => say(&text),
            Self::File(file) => {
                say(&text);
                file.sync()?;
            }
            Self::Command(command) => command.deliver(&text, after).await?,
        }
        Ok(())
    }
}

impl BatchCommand {
    async fn deliver(&self, text: &str, after: Option<&str>) -> Result<(), CommandFailure> {
        let mut pause = RETRY_MIN;
        loop {
            let why = match self.run(text, after).await {
                Ok(status) if status.success() => break,
                Ok(status) => format!("the command of --exec has failed ({status})"),
                Err(error) => format!("the command of --exec cannot be run: {error}"),
            };
            if !self.retries {
                let message = format!("{why}. To resume, pass the last line that it stored in --after");
                return Err(CommandFailure { code: "command_failed", status: 1, message });
            }
            remark(format_args!("{why}; later payments are delayed; retrying in {:.1} s", pause.as_secs_f64()));
            sleep(pause).await;
            pause = (pause * 2).min(RETRY_MAX);
        }
        let has_failed_before = pause > RETRY_MIN;
        if has_failed_before {
            remark("the command of --exec has succeeded");
        }
        Ok(())
    }

    async fn run(&self, text: &str, after: Option<&str>) -> io::Result<ExitStatus> {
        let mut command = shell_command(&self.script);
        command.env(AFTER_VARIABLE, after.unwrap_or_default());
        command.stdin(input_file(text)?);
        // No process may outlive the run, because it could store an old batch of payments behind newer ones.
        wait_and_report(CommandRun::start(command)?).await
    }
}

/// Returns a nameless file with these lines. A pipe would give the command half a line if this process is killed.
fn input_file(text: &str) -> io::Result<File> {
    let mut file =
        nameless_file().map_err(|error| io::Error::other(format!("its input needs a file in TMPDIR: {error}")))?;
    writeln!(file, "{text}")?;
    file.rewind()?;
    Ok(file)
}

/// Waits for the end of a command, and reports it if that takes long.
async fn wait_and_report(mut run: CommandRun) -> io::Result<ExitStatus> {
    let began = Instant::now();
    let mut limit = SLOW_AFTER;
    loop {
        if let Ok(status) = timeout_at(began + limit, run.wait()).await {
            let was_reported = limit > SLOW_AFTER;
            if was_reported {
                remark(format_args!("the command of --exec has ended after {} s", began.elapsed().as_secs()));
            }
            return status;
        }
        remark(format_args!(
            "the command of --exec is still running after {} s, which delays later payments. If it hangs, kill process \
             {}",
            limit.as_secs(),
            run.id()
        ));
        limit *= 2;
    }
}

//! Runs the command of `paxbank follow --exec` once, so that none of its processes outlives the follower. A survivor
//! could store an old batch of payments behind newer ones.
//!
//! A *guard* sees to that: a small shell process that kills the command when its pipe from the follower is closed.

use std::fs::File;
use std::io::{self, Seek as _, Write as _};
use std::process::ExitStatus;

use tokio::process::{Child, Command};

/// The script of the guard, which leads the process group of the command.
///
/// It reads the id of the command's process, and a further line once that has ended. Its input ends early if the
/// follower ends, even by SIGKILL. `end` finds descendants that have left the group, as `timeout` does.
#[cfg(unix)]
const GUARD: &str = r#"trap '' HUP INT TERM TTIN TTOU
end() { kill -s STOP "$1"; for child in $(cat /proc/"$1"/task/*/children); do end "$child"; done; kill -s KILL "$1"; }
read -r command && { read -r ended || end "$command"; }
kill -s KILL 0"#;

/// A running command. Dropping it kills all its processes, unless it has succeeded.
pub(super) struct CommandRun {
    shell: Child,
    guard: Option<std::process::Child>,
}

impl CommandRun {
    #[cfg(unix)]
    pub(super) fn start(mut command: Command) -> io::Result<Self> {
        use std::os::unix::process::CommandExt as _;
        use std::process::Stdio;

        let mut guard = std::process::Command::new("sh");
        guard.args(["-c", GUARD]).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        let mut guard = guard.process_group(0).spawn()?;
        let shell = command.process_group(guard.id().cast_signed()).spawn().inspect_err(|_| drop(guard.wait()))?;
        let run = Self { shell, guard: Some(guard) };
        run.tell_guard(&run.id().to_string());
        Ok(run)
    }

    #[cfg(not(unix))]
    pub(super) fn start(mut command: Command) -> io::Result<Self> {
        Ok(Self { shell: command.kill_on_drop(true).spawn()?, guard: None })
    }

    /// Returns the id of the command's process, or 0 after its end.
    pub(super) fn id(&self) -> u32 {
        self.shell.id().unwrap_or_default()
    }

    /// Waits for the end of the command. The future may be dropped at any time.
    pub(super) async fn wait(&mut self) -> io::Result<ExitStatus> {
        let status = self.shell.wait().await?;
        match &mut self.guard {
            // A command that has stored its batch may leave processes in the background.
            Some(guard) if status.success() => drop(guard.kill()),
            _ => self.tell_guard("ended"),
        }
        Ok(status)
    }

    fn tell_guard(&self, line: &str) {
        if let Some(mut input) = self.guard.as_ref().and_then(|guard| guard.stdin.as_ref()) {
            // This fails only if the guard was killed.
            drop(writeln!(input, "{line}"));
        }
    }
}

impl Drop for CommandRun {
    fn drop(&mut self) {
        // `wait` closes the input of the guard first.
        drop(self.guard.as_mut().map(std::process::Child::wait));
    }
}

/// Returns a nameless file with these lines. A pipe would give the command half a line if this process is killed.
pub(super) fn input_file(text: &str) -> io::Result<File> {
    let mut file = nameless_file()?;
    writeln!(file, "{text}")?;
    file.rewind()?;
    Ok(file)
}

fn nameless_file() -> io::Result<File> {
    // A container may have no directory that it can write.
    #[cfg(target_os = "linux")]
    if let Ok(memory) = rustix::fs::memfd_create("payments", rustix::fs::MemfdFlags::CLOEXEC) {
        return Ok(memory.into());
    }
    tempfile::tempfile().map_err(|error| io::Error::other(format!("its input needs a file in TMPDIR: {error}")))
}

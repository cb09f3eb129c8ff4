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
/// Its input ends when the command fails or the follower ends, even by SIGKILL. It then kills the group, and the
/// descendants that have left the group, as `timeout` does. A process may fork until it has really stopped, so `end`
/// waits for that before it lists the children.
#[cfg(unix)]
const GUARD: &str = r#"trap '' HUP INT TERM TTIN TTOU
end() {
    while kill -s STOP "$1" && grep -q '^State:.[RS]' /proc/"$1"/status; do :; done
    for child in $(cat /proc/"$1"/task/*/children); do end "$child"; done
    kill -s KILL -- -"$1" "$1"
}
read -r nothing
for member in $(grep -h "^[0-9]* (.*) . [0-9]* $$ " /proc/[0-9]*/stat | cut -d ' ' -f 1); do
    [ "$member" = $$ ] || end "$member"
done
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
        Ok(Self { shell, guard: Some(guard) })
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
            Some(guard) => drop(guard.stdin.take()),
            None => {}
        }
        Ok(status)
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

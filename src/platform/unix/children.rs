//! Starts and ends other programs.
//!
//! No process of a [`CommandRun`] outlives this one. A *guard* sees to that: a small shell process that kills the
//! command when its pipe from this process is closed.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::{ExitStatus, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, Command};

/// The script of the guard, which leads the process group of the command.
///
/// Its input ends when the command fails or this process ends, even by SIGKILL. It then kills the group, and the
/// descendants that have left the group, as `timeout` does. A process may fork until it has really stopped, so `end`
/// waits for that before it lists the children. macOS has no /proc, so there the guard kills only the group.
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
pub(crate) struct CommandRun {
    shell: Child,
    guard: std::process::Child,
}

impl CommandRun {
    pub(crate) fn start(mut command: Command) -> io::Result<Self> {
        let mut guard = std::process::Command::new("sh");
        guard.args(["-c", GUARD]).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        let mut guard = guard.process_group(0).spawn()?;

        let shell = command.process_group(guard.id().cast_signed()).spawn().inspect_err(|_| drop(guard.wait()))?;
        Ok(Self { shell, guard })
    }

    /// Returns the id of the command's process, or 0 after its end.
    pub(crate) fn id(&self) -> u32 {
        self.shell.id().unwrap_or_default()
    }

    /// Waits for the end of the command. The future may be dropped at any time.
    pub(crate) async fn wait(&mut self) -> io::Result<ExitStatus> {
        let status = self.shell.wait().await?;
        if status.success() {
            // A command that has done its work may leave processes in the background.
            drop(self.guard.kill());
        } else {
            drop(self.guard.stdin.take());
        }
        Ok(status)
    }
}

impl Drop for CommandRun {
    fn drop(&mut self) {
        // `wait` closes the input of the guard first.
        drop(self.guard.wait());
    }
}

/// Returns a command that runs a script in the system's shell.
pub(crate) fn shell_command(script: &str) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", script]);
    command
}

/// Asks a process to end.
pub(crate) fn terminate(process: &mut std::process::Child) {
    // An error means that the process has already ended.
    let _ = kill_process(Pid::from_child(process), Signal::TERM);
}

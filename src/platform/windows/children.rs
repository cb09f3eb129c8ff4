//! Starts and ends other programs.

use std::io;
use std::process::ExitStatus;

use tokio::process::{Child, Command};

/// A running command. It has no guard, so it survives if this process is killed.
pub(crate) struct CommandRun(Child);

impl CommandRun {
    pub(crate) fn start(mut command: Command) -> io::Result<Self> {
        command.kill_on_drop(true).spawn().map(Self)
    }

    pub(crate) fn id(&self) -> u32 {
        self.0.id().unwrap_or_default()
    }

    pub(crate) async fn wait(&mut self) -> io::Result<ExitStatus> {
        self.0.wait().await
    }
}

impl Drop for CommandRun {
    fn drop(&mut self) {
        // Killing the shell alone would leave its programs running.
        if let Some(shell) = self.0.id() {
            drop(std::process::Command::new("taskkill").args(["/F", "/T", "/PID", &shell.to_string()]).output());
        }
    }
}

pub(crate) fn shell_command(script: &str) -> Command {
    let mut command = Command::new("cmd");
    // cmd does not understand the usual escaping of arguments. With /S, it only removes the outer quotes.
    command.args(["/S", "/C"]).raw_arg(format!("\"{script}\""));
    command
}

/// Kills the process, because there is no SIGTERM.
pub(crate) fn terminate(process: &mut std::process::Child) {
    drop(process.kill());
}

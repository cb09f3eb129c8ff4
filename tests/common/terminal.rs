//! Runs a command whose stdout is a terminal.

use std::fs::File;
use std::io::Read as _;
use std::process::{Output, Stdio};
use std::time::Duration;

use tokio::process::Command;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::process::PATIENCE;

/// Ends the output of a command. The terminal itself may stay open, because processes of other tests can inherit it.
const END: u8 = 0;

/// Returns the output of a command, with the text on its terminal as stdout.
pub async fn output_at_terminal(command: &mut Command) -> Output {
    output_at_terminal_within(command, PATIENCE).await
}

/// Like [`output_at_terminal`], with another time limit.
pub async fn output_at_terminal_within(command: &mut Command, limit: Duration) -> Output {
    let terminal = nix::pty::openpty(None, None).unwrap();
    let mut screen = std::io::BufReader::new(File::from(terminal.master));
    let mut slave = File::from(terminal.slave);
    let (sender, shown) = oneshot::channel();
    let read = move || {
        let bytes = screen.by_ref().bytes().map_while(Result::ok).take_while(|byte| *byte != END);
        drop(sender.send(bytes.filter(|byte| *byte != b'\r').collect::<Vec<u8>>()));
    };
    std::thread::Builder::new().spawn(read).unwrap();

    command.stdin(Stdio::null()).stdout(slave.try_clone().unwrap()).stderr(Stdio::piped()).kill_on_drop(true);
    let ended = timeout(limit, command.spawn().unwrap().wait_with_output()).await;
    let output = ended.expect("it ends in bounded time").unwrap();
    std::io::Write::write_all(&mut slave, &[END]).unwrap();
    Output { stdout: shown.await.unwrap(), ..output }
}

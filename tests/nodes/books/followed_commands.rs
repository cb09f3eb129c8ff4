//! Tests of the processes that `paxbank follow --exec` starts.

use std::process::Stdio;

use paxos_banking::ledger::Wait;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, BufReader};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::common::bank::{Bank, Stores};
use crate::common::process::PATIENCE;

/// A pipeline that outlasts the patience of a test. `timeout` leaves the process group.
const HANGS: &str = "cat | timeout 200 sh -c 'echo began; sleep 200'";

async fn bank_with_a_payment() -> Bank {
    let bank = Bank::start(Stores::Redb, 100).await;
    bank.approved(&bank.client(), "A", "B", 1, Wait::Settled).await;
    bank
}

fn follower(bank: &Bank, script: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_paxbank"));
    command.args(["follow", "--payments", "--from", "1", "--count", "1", "--exec", script]);
    command.env("PAXBANK_NODES", bank.addresses()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    command
}

async fn line_with(output: impl AsyncRead + Unpin, text: &str) -> String {
    let mut lines = BufReader::new(output).lines();
    loop {
        let line = timeout(PATIENCE, lines.next_line()).await.unwrap().unwrap().unwrap();
        if line.contains(text) {
            return line;
        }
    }
}

/// Waits until no process has the output of the follower open.
async fn all_ended(follower: &mut Child) {
    let mut output = follower.stdout.take().unwrap();
    timeout(PATIENCE, output.read_to_end(&mut Vec::new())).await.expect("a process has survived").unwrap();
}

async fn kill(signal: &str, process: &str) {
    assert!(Command::new("sh").args(["-c", "kill -s $0 $1", signal, process]).status().await.unwrap().success());
}

#[tokio::test]
async fn no_process_of_a_command_outlives_its_follower() {
    let bank = bank_with_a_payment().await;
    for (signal, status) in [("TERM", Some(0)), ("INT", Some(0)), ("KILL", None)] {
        let mut follower = follower(&bank, HANGS).spawn().unwrap();
        line_with(follower.stdout.as_mut().unwrap(), "began").await;
        kill(signal, &follower.id().unwrap().to_string()).await;
        all_ended(&mut follower).await;
        assert_eq!(follower.wait().await.unwrap().code(), status, "{signal}");
    }
}

#[tokio::test]
async fn a_command_that_hangs_is_reported_and_leaves_nothing_running_when_it_is_killed() {
    let (bank, directory) = (bank_with_a_payment().await, tempfile::tempdir().unwrap());
    let mut follower =
        follower(&bank, "if mkdir first; then cat | sleep 200; fi").current_dir(&directory).spawn().unwrap();
    let report = line_with(follower.stderr.as_mut().unwrap(), "is still running after 10 s").await;
    kill("TERM", report.rsplit(' ').next().unwrap()).await;
    all_ended(&mut follower).await;
    assert!(follower.wait().await.unwrap().success());
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_command_needs_no_temporary_directory() {
    let bank = bank_with_a_payment().await;
    let output = timeout(PATIENCE, follower(&bank, "wc -l").env("TMPDIR", "/nowhere").output()).await.unwrap().unwrap();
    assert_eq!((output.status.code(), output.stdout), (Some(0), b"1\n".to_vec()));
}

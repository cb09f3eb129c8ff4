//! Tests of backups and feeds whose files disappear, whose readers stall, or whose bank is lost.

use std::os::unix::fs::PermissionsExt as _;
use std::process::Stdio;
use std::time::Duration;

use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStderr, Command};
use tokio::time::{Instant, sleep, timeout};

use crate::common::bank::{Bank, NAMES, Stores};
use crate::common::commands::{ends, run_json, succeeds};
use crate::common::process::PATIENCE;
use crate::common::signal;

/// A command that runs for long, and its messages.
pub struct Running {
    pub process: Child,
    messages: Lines<BufReader<ChildStderr>>,
}

impl Running {
    pub fn start(nodes: &str, command: &str, stdout: impl Into<Stdio>) -> Self {
        let mut paxbank = Command::new(env!("CARGO_BIN_EXE_paxbank"));
        paxbank.args(command.split(' ')).env("PAXBANK_NODES", nodes).stdin(Stdio::null());
        let mut process = paxbank.stdout(stdout).stderr(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
        let messages = BufReader::new(process.stderr.take().unwrap()).lines();
        Self { process, messages }
    }

    /// Waits for a message with this text. Returns the messages before it.
    pub async fn says(&mut self, text: &str) -> String {
        let mut before = String::new();
        loop {
            match timeout(PATIENCE, self.messages.next_line()).await {
                Ok(Ok(Some(line))) if line.contains(text) => return before,
                Ok(Ok(Some(line))) => before += &line,
                _ => panic!("{text:?} is not in {before:?}"),
            }
        }
    }

    pub async fn status(mut self) -> Option<i32> {
        timeout(PATIENCE, self.process.wait()).await.expect("it ends").unwrap().code()
    }
}

fn path(directory: &TempDir, name: &str) -> String {
    directory.path().join(name).display().to_string()
}

async fn until_height(bank: &Bank, file: &str, height: u64) {
    let began = Instant::now();
    while run_json(bank, &format!("import {file}")).await.1["height"] != height {
        assert!(began.elapsed() < PATIENCE, "{file} never has block {height}");
        sleep(Duration::from_millis(100)).await;
    }
}

async fn pay(bank: &Bank) -> u64 {
    succeeds(bank, "transfer A B 1 --wait settled").await;
    bank.settled().await.0
}

#[tokio::test]
async fn a_growing_export_is_written_anew_when_it_is_deleted_or_cut_and_ends_when_it_is_replaced() {
    let bank = Bank::start(Stores::Redb, 100).await;
    let directory = tempfile::tempdir().unwrap();
    let file = path(&directory, "bank.jsonl");
    let mut export = Running::start(&bank.addresses(), &format!("export --follow {file}"), Stdio::null());
    until_height(&bank, &file, pay(&bank).await).await;
    for lose in [|file: &str| std::fs::remove_file(file), |file: &str| std::fs::write(file, "")] {
        lose(&file).unwrap();
        export.says("opening it again").await;
        until_height(&bank, &file, pay(&bank).await).await;
    }
    assert!(succeeds(&bank, &format!("export --force {file}")).await["kept"].is_null());
    export.says("Choose another name").await;
    assert_eq!(export.status().await, Some(2));
}

#[tokio::test]
async fn no_backup_is_destroyed_or_called_current_after_the_bank_has_lost_its_stores() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    let directory = tempfile::tempdir().unwrap();
    let [nightly, growing] = ["nightly.jsonl", "growing.jsonl"].map(|name| path(&directory, name));
    let export = format!("export --force {nightly}");
    let mut follower = Running::start(&bank.addresses(), &format!("export --follow {growing}"), Stdio::null());
    for _ in 0..2 {
        until_height(&bank, &growing, pay(&bank).await).await;
        assert!(succeeds(&bank, &export).await["kept"].is_null());
    }
    follower.says("is up to date").await;
    let backup = std::fs::read_to_string(&nightly).unwrap();
    for name in NAMES {
        bank.kill(name).await;
        std::fs::remove_dir_all(bank.store_directory(name)).unwrap();
    }
    for name in NAMES {
        bank.run(name).await;
    }
    bank.all_ready().await;

    // The same backup with another end of its lines, with a torn last line, and with a damaged one.
    let earlier = [backup.replace('\n', "\r\n"), format!("{backup}{{\"height\":"), format!("{backup}\0\0\n"), backup];
    let names = ["kept", "kept-2", "kept-3", "kept-4"].map(|suffix| format!("{nightly}.{suffix}"));
    for (text, kept) in earlier.iter().zip(&names) {
        std::fs::write(&nightly, text).unwrap();
        assert_eq!(succeeds(&bank, &export).await["kept"], kept.as_str());
    }
    assert!(succeeds(&bank, &export).await["kept"].is_null());
    assert_eq!(names.map(|kept| std::fs::read_to_string(kept).unwrap()), earlier);

    follower.says("the nodes have lost their stores").await;
    assert_eq!(follower.status().await, Some(5));
}

#[tokio::test]
async fn a_replaced_backup_keeps_its_permissions_and_only_abandoned_temporary_files_are_removed() {
    let bank = Bank::start(Stores::Redb, 100).await;
    let directory = tempfile::tempdir().unwrap();
    let names = ["bank.jsonl", ".bank.jsonl.1.partial", ".bank.jsonl.2.partial", ".bank.jsonl.gz.1.partial"];
    let files = names.map(|name| path(&directory, name));
    let [backup, _, in_use, _] = files.each_ref().map(|file| std::fs::File::create(file).unwrap());
    backup.set_permissions(std::fs::Permissions::from_mode(0o640)).unwrap();
    in_use.lock().unwrap();
    succeeds(&bank, &format!("export --force {}", files[0])).await;
    assert_eq!(std::fs::metadata(&files[0]).unwrap().permissions().mode() & 0o777, 0o640);
    assert_eq!(files.map(|file| std::fs::exists(file).unwrap()), [true, false, true, true]);
}

#[tokio::test]
async fn a_truncated_backup_is_restored_on_request_and_the_report_lists_the_lost_blocks() {
    let bank = Bank::start(Stores::Redb, 100).await;
    let directory = tempfile::tempdir().unwrap();
    let file = path(&directory, "bank.jsonl");
    pay(&bank).await;
    pay(&bank).await;
    let height = succeeds(&bank, &format!("export {file}")).await["height"].as_u64().unwrap();
    let whole = std::fs::read(&file).unwrap();
    std::fs::write(&file, &whole[..whole.len() - 40]).unwrap();
    for (out, flags) in [("genesis.toml", " --yes"), ("restored.jsonl", " --continue --voters A")] {
        let restore = format!("restore {file} --out {}{flags}", path(&directory, out));
        assert!(ends(&bank, 5, &restore).await.to_string().contains("--allow-truncated"));
        let report = succeeds(&bank, &format!("{restore} --allow-truncated")).await;
        assert_eq!(
            report["truncated"],
            serde_json::json!([{ "name": file, "height": height - 1, "announced": height }])
        );
    }
    succeeds(&bank, &format!("import {}", path(&directory, "restored.jsonl"))).await;
}

#[tokio::test]
async fn a_feed_keeps_its_deleted_position_and_ends_when_its_output_is_deleted() {
    let bank = Bank::start(Stores::Redb, 100).await;
    let directory = tempfile::tempdir().unwrap();
    let [position, lines] = ["feed.position", "payments.jsonl"].map(|name| path(&directory, name));
    let command = format!("follow --payments --from 1 --position {position}");
    let mut feed = Running::start(&bank.addresses(), &command, std::fs::File::create(&lines).unwrap());
    let next = format!("\"height\":{}", pay(&bank).await + 1);
    let wait_for_position = async || {
        let began = Instant::now();
        while !std::fs::read_to_string(&position).is_ok_and(|text| text.contains(&next)) {
            assert!(began.elapsed() < PATIENCE, "the position never has {next}");
            sleep(Duration::from_millis(20)).await;
        }
    };
    wait_for_position().await;
    std::fs::remove_file(&position).unwrap();
    wait_for_position().await;
    std::fs::remove_file(&lines).unwrap();
    pay(&bank).await;
    feed.says("the output file was deleted").await;
    assert_eq!(feed.status().await, Some(2));
    wait_for_position().await;
}

#[tokio::test]
async fn a_signal_ends_a_command_whose_reader_has_stalled() {
    let bank = Bank::start(Stores::Redb, 10_000).await;
    let directory = tempfile::tempdir().unwrap();
    let file = path(&directory, "many.csv");
    std::fs::write(&file, "(A,B,1)\n".repeat(2_000)).unwrap();
    succeeds(&bank, &format!("run {file}")).await;
    bank.settled().await;
    let run = format!("run {file} --output json");
    let stall = async |command: &str| {
        let mut running = Running::start(&bank.addresses(), command, Stdio::piped());
        // The rest of the output is more than a pipe holds.
        let mut stdout = running.process.stdout.take().unwrap();
        stdout.read_exact(&mut [0; 4_096]).await.expect(command);
        signal::send("TERM", running.process.id().unwrap());
        assert!(running.status().await.is_some(), "{command} is killed, and does not end in order");
    };
    let commands = ["export -", "follow --from 1", "follow --payments --from 1", "shell -c chain --output json", &run];
    futures_util::future::join_all(commands.map(stall)).await;
}

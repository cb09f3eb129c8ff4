//! Runs the commands of the README. They must print what it shows.

use std::path::Path;

use tokio::process::Command;
use tokio::time::Instant;

use crate::common::process::PATIENCE;
use crate::common::terminal::output_at_terminal;
use crate::manual::demo::Demo;
use crate::manual::recipes::{blocks_of, words};

pub const README: &str = include_str!("../../../README.md");

/// Returns a shell that runs a script with the program of this build.
pub fn user_shell(script: &str, directory: &Path) -> Command {
    let programs = Path::new(env!("CARGO_BIN_EXE_paxbank")).parent().unwrap();
    let mut shell = Command::new("sh");
    shell.args(["-c", script]).current_dir(directory).env_remove("RUST_LOG").kill_on_drop(true);
    shell.env("PATH", format!("{}:{}", programs.display(), std::env::var("PATH").unwrap()));
    shell
}

/// Returns the words of a line that are the same in every run, without hashes, ballots and the heights in a table.
pub fn stable_words(line: &str) -> Vec<&str> {
    let words = words(line).0;
    let is_hash = |word: &str| word.len() == 8 && word.bytes().all(|byte| byte.is_ascii_hexdigit());
    let varies = |at: usize| is_hash(words[at]) || at > 0 && ["valid", "ballot"].contains(&words[at - 1]);
    (0..words.len()).filter(|at| !varies(*at)).map(|at| words[at]).collect()
}

/// Runs the commands of a `console` block at a terminal. One that only reads is repeated until the bank has got as far as
/// the page.
pub async fn run_commands(block: &str, directory: &Path, environment: &[(&str, &str)]) {
    for example in block.split("$ ").skip(1).filter(|example| !example.starts_with("export ")) {
        let (command, shown) = example.split_once('\n').unwrap();
        let deadline = Instant::now() + PATIENCE;
        loop {
            let output = output_at_terminal(user_shell(command, directory).envs(environment.iter().copied())).await;
            let reply = String::from_utf8_lossy(&output.stdout);
            if reply.lines().map(stable_words).eq(shown.lines().map(stable_words)) {
                break;
            }
            let may_repeat = !command.starts_with("paxbank transfer") && Instant::now() < deadline;
            assert!(may_repeat, "{command}:\n{reply}{}", String::from_utf8_lossy(&output.stderr));
        }
    }
}

#[tokio::test]
async fn an_offline_site_accepts_a_payment_and_settles_it_after_reconnecting() {
    let directory = tempfile::tempdir().unwrap();
    let mut demo = Demo::start(directory.path(), &[]).await;
    let mut languages = Vec::new();
    for (language, block) in blocks_of(README, "Accept a payment while a site is offline") {
        languages.push(language);
        if language == "demo" {
            demo.send(block.trim()).await;
            demo.line().await;
        } else {
            run_commands(block, directory.path(), &[("PAXBANK_NODES", &demo.nodes)]).await;
        }
    }
    assert_eq!(languages, ["demo", "console", "demo", "console"]);
}

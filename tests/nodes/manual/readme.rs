//! Runs the commands of the README. They must print what it shows.

use std::path::Path;
use std::process::Stdio;

use tokio::process::Command;
use tokio::time::Instant;

use crate::common::process::PATIENCE;
use crate::manual::demo::Demo;
use crate::manual::recipes::{blocks_of, shell, words};

const README: &str = include_str!("../../../README.md");

/// Runs the commands of a `console` block. One that only reads is repeated until the bank has got as far as the README.
async fn run_commands(block: &str, directory: &Path, nodes: &str) {
    for example in block.split("$ ").skip(1).filter(|example| !example.starts_with("export ")) {
        let (command, shown) = example.split_once('\n').unwrap();
        let deadline = Instant::now() + PATIENCE;
        loop {
            let output = shell(command, directory, &[("PAXBANK_NODES", nodes)]).await;
            let reply = String::from_utf8_lossy(&output.stdout);
            let lines = reply.lines().filter(|line| !line.starts_with("id "));
            if lines.map(|line| words(line).0).eq(shown.lines().map(|line| words(line).0)) {
                break;
            }
            let may_repeat = !command.starts_with("paxbank transfer") && Instant::now() < deadline;
            assert!(may_repeat, "{command}:\n{reply}{}", String::from_utf8_lossy(&output.stderr));
        }
    }
}

#[tokio::test]
async fn a_line_is_cut_a_stranger_pays_and_the_books_agree() {
    let directory = tempfile::tempdir().unwrap();
    let mut demo = Demo::start(directory.path(), &[]).await;
    let mut languages = Vec::new();
    for (language, block) in blocks_of(README, "A line is cut, and a stranger pays") {
        languages.push(language);
        if language == "demo" {
            demo.send(block.trim()).await;
            demo.line().await;
        } else {
            run_commands(block, directory.path(), &demo.nodes).await;
        }
    }
    assert_eq!(languages, ["demo", "console", "demo", "console"]);
}

#[tokio::test]
async fn three_nodes_as_processes() {
    let directory = tempfile::tempdir().unwrap();
    // The ports are fixed, so each run takes a loopback address of its own.
    let [.., high, low] = std::process::id().to_be_bytes();
    let here = |text: &str| text.replace("127.0.0.1", &format!("127.{high}.{low}.79"));
    let blocks: Vec<_> = blocks_of(README, "Three nodes as processes").map(|(_, block)| here(block)).collect();
    let [starts, payments] = &blocks[..] else { panic!("{blocks:?}") };
    let start = |line: &str| {
        let mut node = Command::new(env!("CARGO_BIN_EXE_paxbank"));
        node.args(line.split(' ').skip(1)).current_dir(directory.path());
        node.stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true).spawn().unwrap()
    };
    let _running: Vec<_> = starts.lines().map(start).collect();
    let nodes = payments.lines().find_map(|line| line.strip_prefix("$ export PAXBANK_NODES=")).unwrap();
    let until_ready = r#"until [ "$(paxbank status | grep -cE '^[ABC] +ready')" = 3 ]; do sleep 0.1; done"#;
    shell(until_ready, directory.path(), &[("PAXBANK_NODES", nodes)]).await;
    run_commands(payments, directory.path(), nodes).await;
}

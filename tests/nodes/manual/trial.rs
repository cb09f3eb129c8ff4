//! Runs the walk-throughs that start nodes in the background, and so need one shell for all of their commands.

use std::path::Path;
use std::process::Output;

use crate::common::process::PATIENCE;
use crate::common::terminal::output_at_terminal_within;
use crate::manual::comparison::compare;
use crate::manual::demo::Demo;
use crate::manual::markdown::{blocks_of, page};
use crate::manual::terminal::user_shell;

const BACKUP: &str = "docs/operations/backup.md";

/// Ends the script at the first failure, or when a loop has waited for too long. No node outlives it.
const PRELUDE: &str = "set -e\ntrap 'kill -KILL $(jobs -p) || true' EXIT\nexport no_proxy='*' PAGER=cat\n\
    sleep() { [ $SECONDS -lt 200 ] || exit 1; command sleep \"$@\"; }\n";

/// Precedes the output of each command.
const SEPARATOR: &str = "NEXT-COMMAND";

/// Returns a page with a loopback address of this run, because its ports are fixed.
fn with_own_address(path: &str) -> &'static str {
    let [.., high, low] = std::process::id().to_be_bytes();
    page(path).replace("127.0.0.1", &format!("127.{high}.{low}.80")).leak()
}

/// Runs `sh` and `console` blocks at a terminal. Each command must succeed, and print the lines that are shown for it.
async fn follow<'a>(blocks: impl Iterator<Item = (&'a str, &'a str)>, directory: &Path) -> Output {
    let mut steps = Vec::new();
    for (language, block) in blocks {
        match language {
            "sh" => steps.push((block, "...")),
            "console" => steps.extend(block.split("$ ").skip(1).map(|example| example.split_once('\n').unwrap())),
            _ => {}
        }
    }

    let script =
        steps.iter().fold(PRELUDE.to_owned(), |script, (step, _)| script + &format!("echo {SEPARATOR}\n{step}\n"));
    let mut shell = user_shell(&script, directory);
    let output = output_at_terminal_within(&mut shell, 4 * PATIENCE).await;
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{printed}{}", String::from_utf8_lossy(&output.stderr));

    let replies: Vec<_> = printed.split(SEPARATOR).skip(1).collect();
    assert_eq!(replies.len(), steps.len(), "{printed}");
    for ((command, shown), reply) in steps.iter().zip(replies) {
        assert!(compare(shown, reply).is_some(), "$ {command}\n--- the page shows:\n{shown}--- it printed:{reply}");
    }
    output
}

#[tokio::test]
async fn a_backup_is_checked_and_its_restore_is_rehearsed() {
    let directory = tempfile::tempdir().unwrap();
    let demo = Demo::start(directory.path(), &[]).await;
    // An export from the demo stands in for the file of the backup machine.
    let setup = format!(
        "export PAXBANK_NODES={}
        paxbank transfer A card-1001@A 50 --open --wait settled
        until paxbank verify | grep -q 'The chains agree'; do sleep 1; done
        scp() {{ paxbank export bank.jsonl > /dev/null; }}",
        demo.nodes
    );
    let page = with_own_address(BACKUP);
    let blocks = blocks_of(page, "Check the backup").chain(blocks_of(page, "Rehearse a restore"));

    let output = follow([("sh", setup.as_str())].into_iter().chain(blocks.collect::<Vec<_>>()), directory.path()).await;

    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(printed.lines().any(|line| line.split_whitespace().eq(["card-1001@A", "open", "50", "0"])), "{printed}");
}

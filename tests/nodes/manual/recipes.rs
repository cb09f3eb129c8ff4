//! Tests of the recipes in the manual. They must work as they are, and print what the page shows.

mod credits;
mod long_names;

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Output;

use paxos_banking::client::{Client, ClientOptions, Status};
use tokio::process::Command;
use tokio::time::{Instant, timeout};

use crate::common::bank::{Bank, Stores};
use crate::common::process::PATIENCE;
use crate::manual::demo::Demo;

const CARDS: &str = include_str!("../../../docs/guides/gift-cards.md");
const TILLS: &str = include_str!("../../../docs/guides/tills.md");
const CHAIN: &str = include_str!("../../../docs/operations/chain.md");
const DEPLOYMENT: &str = include_str!("../../../docs/operations/deployment.md");
const OLDER_RELEASES: &str = include_str!("../../../docs/internals/older-releases.md");

/// The recipes that follow each other in one bank.
const IN_ONE_BANK: [&str; 9] = [
    "Sell and redeem a gift card",
    "Close the month",
    "Hold a hotel deposit",
    "Split an order between two cards",
    "Take a partial payment",
    "Look up cards and payments",
    "Import cards from another system",
    "Correct a wrong amount",
    "Add loyalty points and limited stock",
];

/// Returns the code blocks of a recipe, each with its language.
pub fn blocks(heading: &str) -> impl Iterator<Item = (&'static str, &'static str)> {
    let page = [CARDS, TILLS, CHAIN].into_iter().find(|page| page.contains(&format!("\n## {heading}\n")));
    blocks_of(page.expect("a page has this recipe"), heading)
}

/// Returns the code blocks of a section of any page, each with its language.
pub fn blocks_of(page: &'static str, heading: &str) -> impl Iterator<Item = (&'static str, &'static str)> + use<> {
    let (_, from) = page.split_once(&format!("\n## {heading}\n")).unwrap();
    let section = from.split("\n## ").next().unwrap();
    section.split("```").skip(1).step_by(2).map(|block| block.split_once('\n').unwrap())
}

/// Runs a script like a user's shell, with the program of this build.
pub async fn shell(script: &str, directory: &Path, environment: &[(&str, &str)]) -> Output {
    let program = Path::new(env!("CARGO_BIN_EXE_paxbank")).parent().unwrap();
    let path = format!("{}:{}", program.display(), std::env::var("PATH").unwrap());
    let mut command = Command::new("bash");
    command.args(["-c", script]).current_dir(directory).env("PATH", path).envs(environment.iter().copied());
    timeout(4 * PATIENCE, command.kill_on_drop(true).output()).await.expect("it ends in bounded time").unwrap()
}

/// The output of the recipe of a till at first, and when it is run again.
pub const TILL_OUTPUT: [&str; 2] =
    ["paid 5000\npaid 2000\npaid 500\npaid 1200\npaid 1200\n", "paid 5000\npaid 1500\npaid 500\nvoided\npaid 1200\n"];

/// Returns a `PYTHONPATH` with the Python client. `tests/all.sh` may have put the folder of httpx into that variable.
pub fn python_path() -> String {
    let inherited = std::env::var("PYTHONPATH").unwrap_or_default();
    format!("{}/clients/python/src:{inherited}", env!("CARGO_MANIFEST_DIR"))
}

fn is_id(word: &str) -> bool {
    word.len() == 26 && word.bytes().all(|byte| byte.is_ascii_digit() || byte.is_ascii_uppercase())
}

/// Returns true for the day and the time of a payment, such as `2026-12-22` and `09:25:51`.
fn is_time(word: &str) -> bool {
    let form = word.replace(|c: char| c.is_ascii_digit(), "0");
    form == "0000-00-00" || form == "00:00:00"
}

/// Splits a line into the words that are the same in every bank, and its ids. Heights, entries, times and answering
/// nodes are left out.
pub fn words(line: &str) -> (Vec<&str>, Vec<&str>) {
    let words: Vec<_> = line.split_whitespace().map(|word| word.trim_matches([',', ';'])).collect();
    let differs = |at: usize| {
        is_id(words[at])
            || is_time(words[at])
            || at > 0 && ["block", "height", "tip", "anchor", "entry", "node", "until", "in"].contains(&words[at - 1])
    };
    let same = (0..words.len()).filter(|at| !differs(*at)).map(|at| words[at]).collect();
    (same, words.into_iter().filter(|word| is_id(word)).collect())
}

/// Returns true if a command reads from whichever node greets it first, which may still lack the last block.
fn reads_any_node(command: &str) -> bool {
    let lists = ["accounts", "clearing", "journal", "payments", "report"];
    lists.iter().any(|list| command.contains(&format!("paxbank {list}")))
}

/// Waits until each node has all blocks of the peers that it is connected to.
async fn until_caught_up(nodes: &str) {
    let client = Client::new(nodes.split(','), ClientOptions::default()).unwrap();
    let deadline = Instant::now() + PATIENCE;
    loop {
        let report = client.status().await.unwrap();
        let statuses: Vec<&Status> = report.nodes.values().flatten().collect();
        let is_behind = |node: &&Status| {
            statuses.iter().any(|peer| node.peers_up.contains(&peer.node) && peer.height > node.height)
        };
        if !statuses.iter().any(is_behind) {
            return;
        }
        assert!(Instant::now() < deadline, "a node stays behind: {statuses:?}");
    }
}

/// Runs the commands of a `console` block, and compares what they print with the page. `ids` has the ids on the page,
/// and the matching ones of this bank.
pub async fn run_examples(
    block: &'static str,
    directory: &Path,
    nodes: &str,
    ids: &mut BTreeMap<&'static str, String>,
) {
    for example in block.split("$ ").skip(1) {
        let (command, documented) = example.split_once('\n').unwrap();
        let here = |text: &str| text.replace("2026-12-01", "2000-01-01").replace("2026-12-31", "2099-12-31");
        let command = ids.iter().fold(here(command), |command, (there, id)| command.replace(there, id));
        if reads_any_node(&command) {
            until_caught_up(nodes).await;
        }
        let output = shell(&command, directory, &[("PAXBANK_NODES", nodes)]).await;
        let reply = String::from_utf8(output.stdout).unwrap();
        // The page shows the line with an id only where it needs the id later.
        let is_shown = |line: &&str| !line.starts_with("id ") || documented.contains("\nid ");
        let reply = reply.lines().filter(is_shown).collect::<Vec<_>>().join("\n");
        assert_eq!(reply.lines().count(), documented.lines().count(), "{command}:\n{reply}");
        for (reply, documented) in reply.lines().zip(here(documented).lines()) {
            assert_eq!(words(reply).0, words(documented).0, "{command}:\n{reply}");
        }
        let generated = reply.lines().flat_map(|line| words(line).1.into_iter().map(str::to_owned));
        ids.extend(documented.lines().flat_map(|line| words(line).1).zip(generated));
    }
}

#[tokio::test]
async fn the_accounting_page_works_as_shown() {
    let directory = tempfile::tempdir().unwrap();
    let demo = Demo::start(directory.path(), &["--opening", "1000"]).await;
    for block in include_str!("../../../docs/guides/accounting.md")
        .split("```")
        .filter_map(|part| part.strip_prefix("console\n"))
    {
        run_examples(block, directory.path(), &demo.nodes, &mut BTreeMap::new()).await;
    }
}

#[tokio::test]
async fn an_anchor_is_signed_and_checked_as_shown() {
    let directory = tempfile::tempdir().unwrap();
    let demo = Demo::start(directory.path(), &[]).await;
    let blocks = blocks_of(include_str!("../../../docs/operations/backup.md"), "Prove that the history is unchanged");
    let steps: String = blocks.map(|(_, block)| block).collect();
    // The month is closed again after a late payment.
    let month = format!("paxbank transfer A B 1 --wait settled\n{steps}");
    let script = format!("set -e; ssh-keygen -q -t ed25519 -N '' -f treasurer; {month}\nrm march.jsonl; {month}");

    let output = shell(&script, directory.path(), &[("PAXBANK_NODES", &demo.nodes)]).await;
    assert_eq!(String::from_utf8_lossy(&output.stdout).matches("matches its anchor").count(), 2, "{output:?}");
}

#[tokio::test]
async fn prepaid_cards_and_month_end() {
    let directory = tempfile::tempdir().unwrap();
    let mut demo = Demo::start(directory.path(), &["--opening", "1000"]).await;
    let nodes = demo.nodes.clone();
    let mut ids = BTreeMap::new();
    for (language, block) in IN_ONE_BANK.into_iter().flat_map(blocks) {
        if language == "demo" {
            demo.send(block.trim()).await;
            demo.line().await;
        }
        if language == "console" {
            run_examples(block, directory.path(), &nodes, &mut ids).await;
        }
    }
    assert!(ids.len() > 5);
}

#[tokio::test]
async fn three_machines() {
    let root = tempfile::tempdir().unwrap();
    let (at, source) = (root.path().to_str().unwrap(), env!("CARGO_MANIFEST_DIR"));
    let programs = root.path().join("usr/local/bin");
    std::fs::create_dir_all(&programs).unwrap();
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_paxbank"), programs.join("paxbank")).unwrap();
    let mut script: String = blocks_of(DEPLOYMENT, "Three machines")
        .filter(|(language, _)| *language == "sh")
        .map(|(_, text)| text)
        .collect();
    for place in ["/etc/", "/var/lib/", "/usr/local/"] {
        script = script.replace(place, &format!("{at}{place}"));
    }
    // The archive would need a release build, so an empty file replaces it.
    let script = script
        .replace("deploy/archive\n", "touch paxbank-0.tar.gz\n")
        .replace("deploy/", &format!("{source}/deploy/"))
        .replace("10.0.0.", "127.0.77.");
    let script = format!(
        ". {source}/tests/nodes/manual/machines.sh\n{script}\nuntil paxbank import {at}/var/lib/paxbank/bank.jsonl --compare; do sleep 0.1; done"
    );
    let output = shell(&script, root.path(), &[("ROOT", at), ("SOURCE", source)]).await;
    let reply = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{}\n{reply}", String::from_utf8_lossy(&output.stderr));
    assert!(reply.contains("paxbank_state{state=\"ready\"} 1"), "{reply}");
}

#[tokio::test]
async fn the_downgrade_recipe_gathers_the_money_of_each_account_at_its_home() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    for command in ["open x@A", "transfer A x@A 100 --wait settled", "transfer x@A C 5 --at C", "transfer B C 5 --at C"]
    {
        let (status, reply) = bank.json(&command.split(' ').collect::<Vec<_>>()).await;
        assert_eq!(status, 0, "{command}: {reply}");
    }
    let (_, section) = OLDER_RELEASES.split_once("\n## Go back to 0.2.0\n").unwrap();
    let script = section.split("```sh\n").nth(1).unwrap().split("```").next().unwrap();
    let (directory, nodes) = (tempfile::tempdir().unwrap(), bank.addresses());
    let mut gathered = 0;
    // Repeat this until nothing is left to gather, as the page says.
    loop {
        gathered += 1;
        assert!(gathered < 10, "money comes back to the other sites");
        let output = shell(&format!("set -e\n{script}"), directory.path(), &[("PAXBANK_NODES", &nodes)]).await;
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        if std::fs::read_to_string(directory.path().join("gather.csv")).unwrap().is_empty() {
            break;
        }
    }
    for (account, left) in [("x@A", 95), ("B", 995)] {
        let (_, balance) = bank.json(&["balance", account, "--read", "fresh"]).await;
        assert_eq!(
            (&balance["spendable"], &balance["elsewhere"]),
            (&left.into(), &serde_json::Value::Null),
            "{balance}"
        );
    }
}

#[tokio::test]
async fn unpacking_the_archive_keeps_the_permissions_of_existing_directories() {
    let directory = tempfile::tempdir().unwrap();
    // Stubs replace cargo and strip, because a release build makes no difference here.
    let script = r#"set -e
        mkdir -p stub target/dist out root/etc root/usr/local/bin
        chmod 755 root root/usr root/etc
        chmod 2775 root/usr/local root/usr/local/bin
        printf '#!/bin/sh\nexec %s "$@"\n' "$(command -v paxbank)" > target/dist/paxbank
        printf '#!/bin/sh\n' > stub/cargo
        cp stub/cargo stub/strip
        chmod 755 stub/* target/dist/paxbank
        (umask 077; PATH=$PWD/stub:$PATH CARGO_TARGET_DIR=$PWD/target PROFILE=dist "$SOURCE/deploy/archive" out)
        (umask 022; tar -C root -xzf out/paxbank-*.tar.gz --strip-components=1)
        cd root
        stat -c '%a %n' usr etc usr/local usr/local/bin usr/local/bin/paxbank usr/local/share/man/man1/paxbank.1"#;
    let output = shell(script, directory.path(), &[("SOURCE", env!("CARGO_MANIFEST_DIR"))]).await;
    let reply = String::from_utf8(output.stdout).unwrap();
    let expected = "755 usr\n755 etc\n2775 usr/local\n2775 usr/local/bin\n755 usr/local/bin/paxbank\n\
                    644 usr/local/share/man/man1/paxbank.1\n";
    assert!(reply.ends_with(expected), "{reply}\n{}", String::from_utf8_lossy(&output.stderr));
}

#[tokio::test]
async fn no_archive_is_made_without_the_right_llvm_or_after_a_failed_training() {
    let directory = tempfile::tempdir().unwrap();
    // The stubs are a compiler of another LLVM, installers that fail, and a program that fails.
    let script = r#"mkdir -p stub out target/trained/box/dist
        stub() { printf '#!/bin/sh\n%s\n' "$2" > "$1" && chmod 755 "$1"; }
        stub stub/rustc 'printf "host: box\nLLVM version: 7.1.0\n"'
        stub stub/cargo true
        stub stub/rustup false
        stub stub/micromamba false
        stub target/trained/box/dist/paxbank 'echo "it is broken"; exit 2'
        for version in 17.0.1 7.1.0; do
            stub stub/llvm-profdata "echo 'LLVM version $version'"
            PATH=$PWD/stub:$PATH CARGO_TARGET_DIR=$PWD/target "$SOURCE/deploy/archive" out 2>&1
            echo "status $?, archives: $(ls out)."
        done"#;
    let output = shell(&format!("set +e\n{script}"), directory.path(), &[("SOURCE", env!("CARGO_MANIFEST_DIR"))]).await;
    let reply = String::from_utf8(output.stdout).unwrap();
    let (without_tool, with_tool) = reply.split_once("status 2, archives: .\n").expect(&reply);
    assert!(without_tool.contains("no llvm-profdata of LLVM 7; run rustup component add llvm-tools"), "{reply}");
    assert!(with_tool.ends_with("it is broken\nbuild: the training has failed\nstatus 2, archives: .\n"), "{reply}");
}

//! Tests of the recipes in the manual that need more than the markers of `pages.rs`.

mod long_names;

use std::path::Path;
use std::process::Output;

use tokio::time::timeout;

use crate::common::process::PATIENCE;
use crate::manual::demo::Demo;
use crate::manual::markdown::{blocks_of, page};
use crate::manual::terminal::user_shell;

const CARDS: &str = "docs/guides/gift-cards.md";
const TILLS: &str = "docs/guides/tills.md";

/// Returns the code blocks of a recipe, each with its language.
pub fn blocks(heading: &str) -> impl Iterator<Item = (&'static str, &'static str)> {
    let page = [CARDS, TILLS].map(page).into_iter().find(|page| page.contains(&format!("\n## {heading}\n")));
    blocks_of(page.unwrap_or_else(|| panic!("no page has the recipe {heading:?}")), heading)
}

/// Runs a script like a user's shell, with the program of this build.
pub async fn shell(script: &str, directory: &Path, environment: &[(&str, &str)]) -> Output {
    let mut shell = user_shell(script, directory);
    shell.envs(environment.iter().copied());
    timeout(4 * PATIENCE, shell.output()).await.expect("it ends in bounded time").unwrap()
}

/// The output of the recipe of a till at first, and when it is run again.
pub const TILL_OUTPUT: [&str; 2] =
    ["paid 5000\npaid 2000\npaid 500\npaid 1200\npaid 1200\n", "paid 5000\npaid 1500\npaid 500\nvoided\npaid 1200\n"];

/// Returns a `PYTHONPATH` with the Python client and the examples. `tests/all.sh` may have put the folder of httpx
/// into that variable.
pub fn python_path() -> String {
    let inherited = std::env::var("PYTHONPATH").unwrap_or_default();
    format!("{0}/clients/python/src:{0}/examples:{inherited}", env!("CARGO_MANIFEST_DIR"))
}

#[tokio::test]
async fn an_anchor_is_signed_and_checked_as_shown() {
    let directory = tempfile::tempdir().unwrap();
    let demo = Demo::start(directory.path(), &[]).await;
    let blocks = blocks_of(page("docs/reference/recovery.md"), "Prove that the history is unchanged");
    let steps: String = blocks.map(|(_, block)| block).collect();
    // The month is closed again after a late payment.
    let month = format!("paxbank transfer A B 1 --wait settled\n{steps}");
    let script = format!("set -e; ssh-keygen -q -t ed25519 -N '' -f treasurer; {month}\nrm march.jsonl; {month}");

    let output = shell(&script, directory.path(), &[("PAXBANK_NODES", &demo.nodes)]).await;
    assert_eq!(String::from_utf8_lossy(&output.stdout).matches("matches its anchor").count(), 2, "{output:?}");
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

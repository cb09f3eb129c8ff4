//! Tests of the only founder of a bank, when it starts in a directory without its store.

use std::path::Path;

use tokio::process::Command;
use tokio::time::timeout;

use crate::common::ports::free_address;
use crate::common::process::{NodeProcess, PATIENCE, Place};

const NODE: &str = "--id A --peer-listen 127.0.0.1:0 --client-listen 127.0.0.1:0";

async fn start(directory: &Path, flags: &str) -> NodeProcess {
    let arguments: Vec<_> = NODE.split(' ').chain(flags.split_whitespace()).map(str::to_owned).collect();
    let enter = ["sh", "-c", r#"cd "$0" && exec "$@""#, directory.to_str().unwrap()];
    NodeProcess::start_in(&arguments, "info", &Place { enter: enter.map(str::to_owned).into(), ..Place::default() })
        .await
}

/// Runs a command that ends by itself. Returns its exit status and its output.
async fn run(directory: &Path, arguments: &str) -> (Option<i32>, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_paxbank"));
    command.args(arguments.split_whitespace()).current_dir(directory).kill_on_drop(true);
    let output = timeout(PATIENCE, command.output()).await.unwrap().unwrap();
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

async fn assert_creates_nothing(flags: &str, directory_name: &str) {
    let elsewhere = tempfile::tempdir().unwrap();
    let advice = format!("--store redb:{}", elsewhere.path().canonicalize().unwrap().join(directory_name).display());
    for command in ["node", "config"] {
        let (status, output) = run(elsewhere.path(), &format!("{command} {NODE} {flags}")).await;
        let only_warns = command == "config" && flags.contains("--config");
        assert!(status == Some(if only_warns { 0 } else { 2 }) && output.contains(&advice), "{output}");
    }
    assert_eq!(elsewhere.path().read_dir().unwrap().count(), 0);
}

#[tokio::test]
async fn a_store_whose_place_depends_on_the_working_directory_is_opened_but_not_created() {
    let home = tempfile::tempdir().unwrap();
    let file = home.path().join("a.toml");
    std::fs::write(&file, "store = \"redb:data\"\n").unwrap();

    for (flags, name) in [(String::new(), "A"), (format!("--config {}", file.display()), "data")] {
        assert_creates_nothing(&flags, name).await;

        let first = start(home.path(), &format!("{flags} --store redb:{name}")).await;
        first.logged("ready").await;
        let sale =
            format!("transfer A card-1@A 60 --open --wait settled --deadline 1m --nodes {}", first.client_address);
        assert_eq!(run(home.path(), &sale).await.0, Some(0));
        first.terminate().await;

        let second = start(home.path(), &flags).await;
        second.logged("ready").await;
        let (_, balance) = run(home.path(), &format!("balance A --nodes {}", second.client_address)).await;
        assert!(balance.contains("can spend 40"), "{balance}");
    }
}

#[tokio::test]
async fn the_only_voter_of_a_restored_bank_does_not_load_its_file_in_another_directory() {
    let home = tempfile::tempdir().unwrap();
    let node = start(home.path(), "--store memory").await;
    node.logged("ready").await;
    assert_eq!(run(home.path(), &format!("export bank.jsonl --nodes {}", node.client_address)).await.0, Some(0));
    let (status, output) = run(home.path(), "restore bank.jsonl --continue --voters A --out restored.jsonl").await;
    assert_eq!(status, Some(0), "{output}");

    assert_creates_nothing(&format!("--restored {}", home.path().join("restored.jsonl").display()), "A").await;
}

#[tokio::test]
async fn a_founder_that_may_have_lost_its_disk_waits_to_be_admitted() {
    let peer = format!("--founders A --peer B={}", free_address());
    for flags in ["--no-new-bank", peer.as_str()] {
        let directory = tempfile::tempdir().unwrap();
        let node = start(directory.path(), flags).await;
        let (_, status) = run(directory.path(), &format!("status --nodes {}", node.client_address)).await;
        assert!(status.contains("keeps it from starting a bank"), "{status}");
    }
}

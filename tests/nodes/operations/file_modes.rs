//! Tests that other users of the machine cannot read the files with card numbers.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::process::Command;
use tokio::time::{Instant, sleep, timeout};

use crate::common::process::{NodeProcess, PATIENCE, Place};

/// A script that runs its arguments in the directory `$0`, with the usual umask.
const WITH_USUAL_UMASK: &str = r#"umask 022 && cd "$0" && exec "$@""#;

fn command(directory: &Path, node: &NodeProcess, arguments: &str) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", WITH_USUAL_UMASK]).arg(directory).arg(env!("CARGO_BIN_EXE_paxbank"));
    command.args(arguments.split(' ')).env("PAXBANK_NODES", &node.client_address).kill_on_drop(true);
    command
}

async fn start(directory: &Path) -> NodeProcess {
    let arguments = "--id A --store redb:store --peer-listen 127.0.0.1:0 --client-listen 127.0.0.1:0";
    let arguments: Vec<_> = arguments.split(' ').map(str::to_owned).collect();
    let enter = ["sh", "-c", WITH_USUAL_UMASK, directory.to_str().unwrap()].map(str::to_owned).into();
    let node = NodeProcess::start_in(&arguments, "info", &Place { enter, ..Place::default() }).await;
    node.logged("ready").await;
    node
}

fn mode_of(path: &Path) -> Option<u32> {
    path.metadata().ok().map(|found| found.permissions().mode() & 0o777)
}

/// Lists everything below a directory that its group or other users can access.
fn open_paths(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for path in fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            found.extend(open_paths(&path));
        }
        if mode_of(&path).is_some_and(|mode| mode & 0o077 != 0) {
            found.push(path);
        }
    }
    found
}

#[tokio::test]
async fn new_stores_exports_and_restores_are_private_and_existing_ones_keep_their_modes() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let node = start(directory).await;
    for arguments in [
        "transfer A card-600471569954@A 50 --open --wait settled --deadline 1m",
        "statement card-600471569954@A",
        "export bank.jsonl",
        "restore bank.jsonl --continue --voters A --out restored.jsonl",
    ] {
        let output = timeout(PATIENCE, command(directory, &node, arguments).output()).await.unwrap().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    let _follower = command(directory, &node, "export --follow backup.jsonl").spawn().unwrap();
    let began = Instant::now();
    while !directory.join("backup.jsonl").exists() {
        assert!(began.elapsed() < PATIENCE, "the backup has not started");
        sleep(Duration::from_millis(20)).await;
    }

    assert_eq!(open_paths(directory), Vec::<PathBuf>::new());
    node.terminate().await;
    assert_eq!(open_paths(directory), Vec::<PathBuf>::new());

    let shared = [("store", 0o750), ("store/A.redb", 0o640), ("store/A.redb.blocks", 0o640)];
    for (name, mode) in shared {
        fs::set_permissions(directory.join(name), Permissions::from_mode(mode)).unwrap();
    }
    start(directory).await.terminate().await;
    for (name, mode) in shared {
        assert_eq!(mode_of(&directory.join(name)), Some(mode), "{name}");
    }
}

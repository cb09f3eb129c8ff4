//! The warning of `doctor` about a backup that is not running.

use std::process::Stdio;
use std::time::Duration;

use tokio::process::Command;
use tokio::time::sleep;

use super::{Office, VOTERS};
use crate::common::ports::free_address;

/// The time that a voter gives a backup to return after its start.
const RETURN_WITHIN: Duration = Duration::from_secs(60);

impl Office {
    async fn doctor_says(&self, line: &str) {
        self.until(&format!("paxbank doctor | tee findings; grep -q '^{line}' findings")).await;
    }
}

#[tokio::test]
async fn doctor_warns_about_a_backup_that_is_not_running_unless_a_voter_cannot_tell() {
    let mut office = Office::with_keys().await;
    office.ok("paxbank certs new keys --client nightly; paxbank certs new keys --client backup").await;
    office.ok("echo 'read = [\"*@*\"]' >> keys/access.toml").await;

    // After the second start, the backup lacks a block from before that start.
    let peers = VOTERS.map(|_| free_address());
    let all = format!("A={},B={},C={}", peers[0], peers[1], peers[2]);
    for account in ["first", "second"] {
        for name in VOTERS {
            if let Some(node) = office.nodes.remove(name) {
                node.kill().await;
            }
        }
        for (name, own) in VOTERS.into_iter().zip(&peers) {
            let flags = format!(
                "--id {name} --opening 1000 --peer {all} --peer-listen {own} --client-listen 127.0.0.1:0
                --identity keys/{name}.pem --access keys/access.toml"
            );
            office.run(name, &flags).await;
        }
        office.doctor_says("ok  *bank: 3 of 3").await;
        office.until(&format!("paxbank open {account}@A --wait settled")).await;
    }

    sleep(RETURN_WITHIN).await;
    office.doctor_says("warning  client backup: the backup is not running").await;
    office.ok("test $(grep -c nightly findings) = 0").await;
    office.until("paxbank doctor --output json > json; jq -e '.checks | any(.code == \"backup_stale\")' json").await;

    office.nodes.remove("C").unwrap().kill().await;
    office.doctor_says("ok  *client backup: its progress is unknown, because C ").await;

    let mut backup = Command::new(env!("CARGO_BIN_EXE_paxbank"));
    backup.args(["export", "--follow", "bank.jsonl", "--identity", "keys/backup.pem"]).current_dir(&office.directory);
    backup.env("PAXBANK_NODES", &office.nodes["B"].client_address).stdout(Stdio::null()).stderr(Stdio::null());
    let _backup = backup.kill_on_drop(true).spawn().unwrap();
    office.doctor_says("ok  *client backup: has copied").await;
}

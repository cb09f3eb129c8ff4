//! Tests of changes around running processes: logs that nobody reads, files that are deleted or moved, closed
//! terminals, and limits.

use std::assert_matches;
use std::fs;
use std::net::{SocketAddr, TcpListener, TcpStream, ToSocketAddrs};
use std::process::{Command, Stdio};

use paxos_banking::client::{Client, ClientOptions, Order, Outcome, State};
use paxos_banking::ledger::{Approval, Wait};
use paxos_banking::types::Amount;
use tokio::time::timeout;

use crate::common::bank::{Bank, Stores, account, node};
use crate::common::disk::FaultyDisk;
use crate::common::ports::free_address;
use crate::common::process::{NodeProcess, PATIENCE, Place};

fn of_one_node(client_listen: &str) -> Vec<String> {
    ["--id", "A", "--store", "memory", "--peer-listen", "127.0.0.1:0", "--client-listen", client_listen]
        .map(str::to_owned)
        .into()
}

#[tokio::test]
async fn a_node_whose_log_nobody_reads_answers_and_ends_in_order() {
    let address = free_address();
    let (_unread, stderr) = std::io::pipe().unwrap();
    let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_paxbank"));
    command.arg("node").args(of_one_node(&address)).env("RUST_LOG", "debug").stdin(Stdio::null()).stderr(stderr);
    let mut process = command.kill_on_drop(true).spawn().unwrap();
    let client = Client::new([address], ClientOptions::default()).unwrap();
    // Each transfer logs at least two lines. Together they are much longer than a pipe's buffer.
    let payments = (0..5_000).map(|_| Order::pay(account("A"), account("nobody@A"), Amount::new(1)));
    for receipt in client.send(&Order::batch(payments).within(PATIENCE)).await.unwrap() {
        let outcome = receipt.unwrap().outcome;
        assert_matches!(outcome, Outcome::Refused(_));
    }
    let kill = format!("kill {}", process.id().unwrap());
    assert!(Command::new("sh").args(["-c", &kill]).status().unwrap().success());
    let status = timeout(PATIENCE, process.wait()).await.expect("it ends in bounded time").unwrap();
    assert_eq!(status.code(), Some(0));
}

/// Starts a bank in which B approves a payment after its files were deleted. Returns nothing in the rare case that B's
/// periodic check of its files falls between the deletion and the payment.
async fn approval_without_files() -> Option<(Bank, Approval)> {
    let bank = Bank::start(Stores::Redb, 100).await;
    let client = bank.client();
    bank.approved(&client, "B", "A", 5, Wait::Settled).await;

    fs::remove_dir_all(bank.store_directory("B")).unwrap();
    let order = Order::pay(account("B"), account("A"), Amount::new(6)).within(PATIENCE);
    let Outcome::Approved(approval) = client.send(&order).await.ok()?.outcome else { return None };
    Some((bank, approval))
}

#[tokio::test]
async fn a_node_whose_files_are_deleted_leaves_what_it_approved_to_the_others_and_stops() {
    let (mut bank, last) = match approval_without_files().await {
        Some(approved) => approved,
        None => approval_without_files().await.expect("B approves until it notices"),
    };
    let client = bank.client();

    let status = bank.until("B", |status| status.state == State::Stopped).await;
    let reason = status.reason.unwrap();
    assert!(reason.contains("deleted, moved or replaced") && reason.contains("B.redb"), "{reason}");
    bank.nodes["B"].logged("deleted, moved or replaced").await;
    let blocks = bank.chain("A").await;
    let entries = blocks.iter().flat_map(|block| block.runs()).flat_map(|run| run.entries());
    assert!(entries.into_iter().any(|entry| (entry.origin, entry.seq) == (node("B"), last.seq)));
    bank.approved(&client, "A", "C", 111, Wait::Settled).await;
    let (status, log) = bank.nodes.remove("B").unwrap().terminate().await;
    assert_eq!(status.code(), Some(5), "{log}");
}

#[tokio::test]
async fn a_node_whose_files_are_moved_approves_nothing_until_they_are_back() {
    let bank = Bank::start(Stores::Redb, 100).await;
    let client = bank.client();
    // Without a majority nothing is settled, and a node with unsettled entries does not stop.
    for name in ["A", "C"] {
        bank.nodes[name].signal("-STOP");
    }
    bank.approved(&client, "B", "A", 5, Wait::Local).await;
    let (place, elsewhere) = (bank.store_directory("B"), bank.store_directory("elsewhere"));
    fs::rename(&place, &elsewhere).unwrap();
    let is_missing = |reason: &Option<String>| reason.as_ref().is_some_and(|why| why.contains("moved or replaced"));
    bank.until("B", |status| is_missing(&status.reason)).await;
    let (code, reply) = bank.json(&["transfer", "B", "A", "6", "--deadline", "1s"]).await;
    assert_ne!(code, 0, "{reply}");
    fs::rename(&elsewhere, &place).unwrap();
    bank.until("B", |status| !is_missing(&status.reason)).await;
    bank.approved(&client, "B", "A", 7, Wait::Local).await;
    for name in ["A", "C"] {
        bank.nodes[name].signal("-CONT");
    }
    bank.settled().await;
}

#[tokio::test]
async fn a_deleted_log_beside_a_store_is_made_anew_and_a_killed_node_comes_back() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    let client = bank.client();
    bank.approved(&client, "B", "A", 5, Wait::Settled).await;
    fs::remove_file(bank.store_directory("B").join("B.redb.wal")).unwrap();
    bank.nodes["B"].logged("a new log was started").await;
    bank.approved(&client, "B", "A", 6, Wait::Local).await;
    bank.kill("B").await;
    bank.run("B").await;
    bank.ready("B").await;
    bank.settled().await;
    let (_, output) = bank.json(&["balance", "B"]).await;
    assert_eq!(output["settled"], 89, "{output}");
}

#[tokio::test]
async fn a_lost_terminal_ends_a_node_in_order_unless_it_was_started_with_nohup() {
    // These tests may themselves have been started with nohup.
    let enter = ["env", "--default-signal=HUP"].map(str::to_owned).to_vec();
    let place = Place { enter, ..Place::default() };
    let node = NodeProcess::start_in(&of_one_node("127.0.0.1:0"), "info", &place).await;
    node.signal("-HUP");
    let (status, log) = node.ended().await;
    assert_eq!(status.code(), Some(0), "{log}");
    assert!(log.contains("SIGHUP: stopping"), "{log}");
    let place = Place { enter: vec!["nohup".to_owned()], ..Place::default() };
    let node = NodeProcess::start_in(&of_one_node("127.0.0.1:0"), "info", &place).await;
    node.signal("-HUP");
    let (status, log) = node.terminate().await;
    assert_eq!(status.code(), Some(0), "{log}");
    assert!(log.contains("SIGTERM: stopping") && !log.contains("SIGHUP"), "{log}");
}

#[test]
fn a_limit_on_file_sizes_is_an_error_with_what_to_do() {
    let directory = tempfile::tempdir().unwrap();
    let limited = format!("ulimit -f 2000; exec {} node \"$@\"", env!("CARGO_BIN_EXE_paxbank"));
    let mut command = Command::new("sh");
    command.args(["-c", &limited, "sh", "--id", "A", "--store", &format!("redb:{}", directory.path().display())]);
    command.args(["--peer-listen", "127.0.0.1:0", "--client-listen", "127.0.0.1:0"]);
    let output = command.output().unwrap();
    let reply = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2), "{reply}");
    assert!(reply.contains("File too large") && reply.contains("ulimit -f"), "{reply}");
}

#[tokio::test]
async fn a_node_at_localhost_listens_at_each_address_that_localhost_has_here() {
    let node = NodeProcess::start(&of_one_node("localhost:0"), "info").await;
    let port = node.client_address.parse::<SocketAddr>().unwrap().port();
    let here = |address: &SocketAddr| TcpListener::bind(SocketAddr::new(address.ip(), 0)).is_ok();
    let addresses: Vec<_> = ("localhost", port).to_socket_addrs().unwrap().filter(here).collect();
    assert!(!addresses.is_empty());
    for address in addresses {
        TcpStream::connect(address).unwrap_or_else(|error| panic!("{address}: {error}"));
    }
}

/// Syncing a new file does not make its name durable. The directory has to be synced, too.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn files_that_the_program_relies_on_later_keep_their_names_after_a_power_failure() {
    let (bank, disk) = (Bank::start(Stores::Redb, 100).await, FaultyDisk::new());
    disk.notes_syncs();
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path().canonicalize().unwrap();
    fs::write(root.join("pay.txt"), "(A, B, 1)\n").unwrap();
    for (name, command, folder) in [
        ("history", "run ../pay.txt --history run.jsonl", ""),
        ("certs", "certs new made/keys A=127.0.0.1 --client shop", ""),
        ("keys", "certs new made/keys A=127.0.0.1 --client shop", "made/keys"),
        ("export", "export chain.jsonl", ""),
        ("restore", "restore ../export/chain.jsonl --out genesis.toml --yes", ""),
    ] {
        let here = root.join(name);
        fs::create_dir(&here).unwrap();
        let mut paxbank = tokio::process::Command::new(env!("CARGO_BIN_EXE_paxbank"));
        paxbank.args(command.split(' ')).current_dir(&here).env("PAXBANK_NODES", bank.addresses());
        let output = paxbank.envs(disk.environment()).kill_on_drop(true).output();
        let output = timeout(PATIENCE, output).await.expect("it ends in bounded time").unwrap();
        assert!(output.status.success(), "{command}: {}", String::from_utf8_lossy(&output.stderr));
        assert!(disk.synced().contains(&here.join(folder)), "{command}: {:?}", disk.synced());
    }
}

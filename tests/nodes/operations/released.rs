//! Tests that stores of released versions can be opened, with all of their data.
//!
//! `released/` has an archive for each kind of store, with the store of a bank of one node that was killed by SIGKILL.
//! The program of that version wrote it with these commands:
//!
//! ```sh
//! paxbank node --id A --genesis genesis.toml --store ...     # embedded, or a Redis with an archive
//! paxbank transfer A bob@A 100 --id 01ARZ3NDEKTSV4RRFFQ69G5FA0 --wait settled
//! paxbank open dora@A --wait settled
//! paxbank transfer bob@A dora@A 1 --id 01ARZ3NDEKTSV4RRFFQ69G5FA1 --wait settled      # and 2, and 3
//! paxbank transfer dora@A A 5000 --id 01ARZ3NDEKTSV4RRFFQ69G5FA8                      # refused
//! paxbank transfer A dora@A 20 --id 01ARZ3NDEKTSV4RRFFQ69G5FA9                        # not settled
//! ```
//!
//! From 0.2.0 on, `paxbank upgrade` came first. `paxbank export chain.jsonl` came before the last payment.
//!
//! `level-N.tar.xz` has the stores of three nodes at each format level, from a release that read no higher one.
//! `tests/campaigns/upgrades/stopped.py` wrote them.

use std::assert_matches;
use std::path::Path;
use std::process::Command;

use paxos_banking::client::{Client, ClientOptions, Order, Outcome, ReadLevel, State, Transfer};
use paxos_banking::ledger::{
    Change, LEVEL_BASELINE, LEVEL_FIRST, LEVEL_NEWEST, LEVEL_WITH_EXTRAS, LEVEL_WITH_VOTERS, Wait,
};
use paxos_banking::types::Amount;

use crate::common::bank::{Bank, NAMES, Stores, account};
use crate::common::commands::succeeds;
use crate::common::process::{NodeProcess, PATIENCE};
use crate::common::redis::RedisServer;

fn unpack(name: &str, to: &Path) {
    let archive = format!("{}/tests/nodes/operations/released/{name}", env!("CARGO_MANIFEST_DIR"));
    let unpacked = Command::new("tar").arg("-xf").arg(&archive).arg("-C").arg(to).status().unwrap();
    assert!(unpacked.success(), "{archive}");
}

/// Starts a node with this store.
async fn start(store: &[&str]) -> (NodeProcess, Client) {
    let genesis = format!("{}/tests/nodes/operations/released/genesis.toml", env!("CARGO_MANIFEST_DIR"));
    let fixed = ["--id", "A", "--genesis", &genesis, "--peer-listen", "127.0.0.1:0", "--client-listen", "127.0.0.1:0"];
    let arguments: Vec<_> = fixed.iter().chain(store).map(|text| (*text).to_owned()).collect();
    let node = NodeProcess::start(&arguments, "info").await;
    let client = Client::new([node.client_address.clone()], ClientOptions::default()).unwrap();
    (node, client)
}

async fn assert_balances(client: &Client, balances: [(&str, u64); 3]) {
    for (name, units) in balances {
        let balance = client.balance(account(name), ReadLevel::Fresh, PATIENCE).await.unwrap().told;
        assert_eq!(balance.settled, Amount::new(units), "{name}");
        // The index is built from the existing blocks.
        let past = client.balance_at(account(name), u64::MAX, PATIENCE).await.unwrap().told;
        assert_eq!(past.settled, balance.settled, "{name}");
        // A node that has just started may have settled another block since the first read.
        assert!(past.height >= balance.height, "{name}: {} is below {}", past.height, balance.height);
    }
}

/// Checks that everything that clients were told is still true. Starts the node twice, because the first start may
/// migrate the store.
async fn assert_intact(store: &[&str]) {
    let (node, client) = start(store).await;
    assert_balances(&client, [("A", 880), ("bob@A", 344), ("dora@A", 26)]).await;
    // Repeated requests get their original outcomes.
    let requests = [
        ('0', "A", "bob@A", 100, true),
        ('1', "bob@A", "dora@A", 1, true),
        ('3', "bob@A", "dora@A", 3, true),
        ('8', "dora@A", "A", 5_000, false),
        ('9', "A", "dora@A", 20, true),
    ];
    for (end, from, to, amount, was_approved) in requests {
        let id = format!("01ARZ3NDEKTSV4RRFFQ69G5FA{end}").parse().unwrap();
        let again = Transfer(id, account(from), account(to), Amount::new(amount));
        let outcome = client.submit_transfers(&[again], Wait::Settled, PATIENCE).await.remove(0).unwrap();
        assert_eq!(matches!(outcome, Outcome::Approved(_)), was_approved, "{end}: {outcome:?}");
    }
    assert_balances(&client, [("A", 880), ("bob@A", 344), ("dora@A", 26)]).await;
    let new = Transfer(client.new_id(), account("dora@A"), account("bob@A"), Amount::new(26));
    let outcome = client.submit_transfers(&[new], Wait::Settled, PATIENCE).await.remove(0).unwrap();
    assert_matches!(outcome, Outcome::Approved(_));
    node.kill().await;
    let (node, client) = start(store).await;
    assert_balances(&client, [("A", 880), ("bob@A", 370), ("dora@A", 0)]).await;
    let (status, log) = node.terminate().await;
    assert_eq!(status.code(), Some(0), "{log}");
}

#[tokio::test]
async fn an_embedded_store_of_0_1_0_opens_whole() {
    let directory = tempfile::tempdir().unwrap();
    unpack("0.1.0-embedded.tar.gz", directory.path());
    let store = format!("redb:{}", directory.path().display());
    assert_continued(directory.path(), &[&store]).await;
    assert_intact(&["--store", &store]).await;
}

/// Writes `restored.jsonl`.
async fn restore(directory: &Path, source: &[&str]) {
    let mut restore = tokio::process::Command::new(env!("CARGO_BIN_EXE_paxbank"));
    restore.args(["restore", "--continue", "--voters", "A", "--out", "restored.jsonl"]).args(source);
    let output = restore.current_dir(directory).output().await.unwrap();
    assert!(output.status.success(), "{output:?}");
}

/// Checks that `paxbank restore --continue` keeps the settled and unsettled payments of a store, and their ids.
async fn assert_continued(directory: &Path, source: &[&str]) {
    restore(directory, source).await;
    let file = directory.join("restored.jsonl").display().to_string();
    let store = format!("redb:{}", directory.join("restored").display());
    let (_node, client) = start(&["--restored", &file, "--store", &store]).await;
    let again =
        Transfer("01ARZ3NDEKTSV4RRFFQ69G5FA9".parse().unwrap(), account("A"), account("dora@A"), Amount::new(20));
    let outcome = client.submit_transfers(&[again], Wait::Settled, PATIENCE).await.remove(0).unwrap();
    assert_matches!(outcome, Outcome::Approved(_));
    assert_balances(&client, [("A", 880), ("bob@A", 344), ("dora@A", 26)]).await;
}

#[tokio::test]
async fn b1_the_export_and_the_store_of_each_release_are_continued() {
    let continued = async |release: &str| {
        let directory = tempfile::tempdir().unwrap();
        unpack(&format!("{release}-embedded.tar.gz"), directory.path());
        assert_continued(directory.path(), &["chain.jsonl", "redb:."]).await;
    };
    futures_util::future::join_all(["0.2.0", "0.3.0", "0.4.0"].map(continued)).await;
    // The stores of 0.1.0 are of other runs, and are continued where they are opened.
    let export = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/nodes/operations/released/0.1.0.jsonl");
    restore(tempfile::tempdir().unwrap().path(), &[export]).await;
}

#[tokio::test]
async fn a_redis_with_an_archive_of_0_1_0_opens_whole() {
    let (server, directory) = (RedisServer::start(), tempfile::tempdir().unwrap());
    unpack("0.1.0-redis.tar.gz", directory.path());
    server.kill();
    let log = server.log_directory();
    std::fs::remove_dir_all(&log).unwrap();
    let copied = Command::new("cp").arg("-r").arg(directory.path().join("appendonlydir")).arg(&log).status().unwrap();
    assert!(copied.success());
    server.restart();
    let archive = directory.path().join("archive");
    assert_continued(directory.path(), &[&server.address_tcp(), "--archive", archive.to_str().unwrap()]).await;
    assert_intact(&["--store", &server.address_tcp(), "--archive", archive.to_str().unwrap()]).await;
}

/// In this store, `bob@A,A` have paid 300 to `dora@A`, and got a refund of 80.
#[tokio::test]
async fn the_index_of_0_5_0_is_kept_with_its_references_and_refunds() {
    const ORDER: &str = "919108f7-52d1-4320-9bac-f847db4148a8";
    let directory = tempfile::tempdir().unwrap();
    unpack("0.5.0-indexed.tar.gz", directory.path());
    let index = || std::fs::read(directory.path().join("A.redb.index")).unwrap();
    let (before, store) = (index(), format!("redb:{}", directory.path().display()));
    let (_node, client) = start(&["--store", &store]).await;
    let payers: paxos_banking::types::AccountList = "bob@A,A".parse().unwrap();
    let [sale, refund] = [0, 1].map(|end| format!("01ARZ3NDEKTSV4RRFFQ69G5FA{end}").parse().unwrap());

    let again = Order::pay(payers.clone(), account("dora@A"), Amount::new(300)).reference(ORDER);
    let receipt = client.send(&again).await.unwrap();
    assert_eq!((receipt.id, receipt.refunded), (Some(sale), Some(Amount::new(80))));
    let rows = client.find_referred(&format!("back-{ORDER}"), PATIENCE).await.unwrap().found;
    assert_eq!(rows.iter().map(|row| row.id).collect::<Vec<_>>(), [refund; 2]);
    for (amount, is_approved) in [(221, false), (220, true)] {
        let rest = Order::refund(sale, account("dora@A"), payers.clone(), Amount::new(amount));
        assert_eq!(client.send(&rest).await.unwrap().id.is_some(), is_approved);
    }
    assert_balances(&client, [("A", 1_000), ("bob@A", 250), ("dora@A", 0)]).await;
    assert!(index().len() > before.len() && index().starts_with(&before));
}

/// In this bank of three nodes, B has held 30 for `sales@B` with the reference `order-1`, and has charged 20. Only B still
/// has the index of that release.
#[tokio::test]
async fn a_hold_of_0_8_0_is_refunded_by_its_reference_while_an_unrelated_site_is_off() {
    let mut bank = Bank::prepared(Stores::Redb, 100).await;
    unpack("0.8.0-hold.tar.gz", &bank.store_directory(""));
    bank.run("A").await;
    bank.run("B").await;
    for name in ["A", "B"] {
        bank.until(name, |status| status.state == State::Ready).await;
    }

    let refund = succeeds(&bank, "refund order-1 --till B --reference back-1").await;
    assert_eq!(refund["amount"], 20, "{refund}");
}

/// Starts all nodes on the stores of a format level.
async fn bank_at(level: u8) -> Bank {
    let mut bank = Bank::prepared(Stores::Redb, 1_000_000).await;
    unpack(&format!("level-{level}.tar.xz"), &bank.store_directory(""));
    for name in NAMES {
        bank.run(name).await;
    }
    bank.all_ready().await;
    bank
}

async fn wait_for_level(bank: &Bank, level: u8) {
    for name in NAMES {
        bank.until(name, |status| status.levels.as_ref().is_some_and(|levels| levels.chain == level)).await;
    }
}

#[tokio::test]
async fn l12_the_stopped_nodes_of_each_format_level_go_on_and_get_the_newest_features() {
    for level in LEVEL_FIRST..=LEVEL_NEWEST {
        let bank = bank_at(level).await;
        succeeds(&bank, &format!("import {} --compare", bank.store_directory("old.jsonl").display())).await;
        let takings = succeeds(&bank, "balance takings@C --read fresh").await;
        assert_eq!(takings["settled"], 9, "the payment that was unsettled at level {level}");
        wait_for_level(&bank, level).await;

        let again = succeeds(&bank, "transfer ann@A bob@B 7 --reference order-1 --note thanks").await;
        assert_eq!(again.get("paid_before").is_some(), level >= LEVEL_WITH_EXTRAS, "level {level}: {again}");

        succeeds(&bank, "expiry --for new-* --rest-to A --after 1y --packs").await;
        succeeds(&bank, "transfer A new-1@A 10 --open --reference load-1 --metadata till=7 --wait settled").await;
        wait_for_level(&bank, LEVEL_BASELINE.max(level)).await;
        succeeds(&bank, "verify").await;

        let raises = bank.chain("A").await.into_iter().filter(|block| matches!(block.change(), Some(Change::Level(_))));
        let expected = usize::from(level > LEVEL_FIRST) + usize::from(level < LEVEL_BASELINE);
        assert_eq!(raises.count(), expected, "the chain of level {level} rises in one step");
    }
}

#[tokio::test]
async fn l12_named_voters_raise_the_level_unasked_because_their_shops_cannot() {
    let bank = bank_at(LEVEL_WITH_VOTERS).await;

    succeeds(&bank, "members voters A").await;

    wait_for_level(&bank, LEVEL_BASELINE).await;
}

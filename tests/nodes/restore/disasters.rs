//! Tests of a bank that has lost all nodes, and of a node that waits for its peers because they may have newer data.

use std::process::Stdio;

use paxos_banking::client::State;
use paxos_banking::ledger::Wait;
use paxos_banking::types::Height;
use tokio::process::Child;
use tokio::time::Instant;

use crate::common::bank::{Bank, NAMES, Stores};
use crate::common::process::PATIENCE;
use crate::common::proxy::Way;

/// Starts a process that keeps an exported file up to date.
fn start_export(bank: &Bank, file: &str) -> Child {
    tokio::process::Command::new(env!("CARGO_BIN_EXE_paxbank"))
        .args(["export", "--follow", file])
        .env("PAXBANK_NODES", bank.addresses())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .unwrap()
}

/// Waits until the file contains the chain up to this height.
async fn wait_for_export(bank: &Bank, file: &str, height: Height) {
    let began = Instant::now();
    loop {
        let (status, output) = bank.json(&["import", file]).await;
        if status == 0 && output["height"] == height.0 {
            return;
        }
        assert!(began.elapsed() < PATIENCE, "{output}");
    }
}

#[tokio::test]
async fn a_lost_bank_is_restored_from_an_export_and_one_surviving_store() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    let client = bank.client();
    let file = bank.store_directory("chain.jsonl").display().to_string();
    let mut export = start_export(&bank, &file);
    bank.approved(&client, "A", "B", 5, Wait::Settled).await;
    wait_for_export(&bank, &file, bank.settled().await).await;
    export.kill().await.unwrap();
    bank.approved(&client, "B", "C", 7, Wait::Settled).await;
    // The export continues, although a loss of power has left a part of a line.
    let mut lines = std::fs::read(&file).unwrap();
    lines.extend(b"{\"height\":2,\"ha");
    std::fs::write(&file, lines).unwrap();
    let _export = start_export(&bank, &file);
    wait_for_export(&bank, &file, bank.settled().await).await;
    bank.set_around("C", Way::Cut);
    bank.approved(&client, "C", "A", 30, Wait::Local).await;
    for name in NAMES {
        bank.kill(name).await;
    }

    let genesis = bank.store_directory("genesis.toml").display().to_string();
    let store = format!("redb:{}", bank.store_directory("C").display());
    let (status, output) = bank.json(&["restore", &file, &store, "--out", &genesis, "--yes"]).await;
    assert_eq!((status, &output["height"], &output["added"]), (0, &2.into(), &1.into()), "{output}");
    assert_eq!(output["without_store"], serde_json::json!(["A", "B"]), "{output}");
    bank.set_around("C", Way::Open);
    for name in NAMES {
        std::fs::remove_dir_all(bank.store_directory(name)).unwrap();
        let mut arguments = bank.arguments(name);
        let opening = arguments.iter().position(|argument| argument == "--opening").unwrap();
        arguments.splice(opening..opening + 2, ["--genesis".to_owned(), genesis.clone()]);
        bank.run_with(name, &arguments).await;
    }
    bank.all_ready().await;
    for (account, balance) in [("A", 125), ("B", 98), ("C", 77)] {
        let (_, output) = bank.json(&["balance", account]).await;
        assert_eq!(output["settled"], balance, "{output}");
    }
}

#[tokio::test]
async fn a_node_with_wait_for_peers_serves_no_clients_while_it_is_alone() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    for name in ["B", "C"] {
        bank.kill(name).await;
        bank.set_around(name, Way::Cut);
    }
    let arguments = [bank.arguments("C"), vec!["--wait-for-peers".to_owned()]].concat();
    bank.run_with("C", &arguments).await;
    // B does not wait for its peers, and continues alone after some seconds. It was started later than C.
    bank.run("B").await;
    bank.ready("B").await;
    bank.until("C", |status| status.state == State::Zombie).await;
    bank.set_around("C", Way::Open);
    bank.ready("C").await;
}

/// The voters are not named, and C is the node that dials nobody while it has a majority.
#[tokio::test]
async fn b11_a_voter_that_has_heard_of_a_restore_takes_orders_only_while_it_has_a_majority() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    let [export, restored] =
        ["chain.jsonl", "restored.jsonl"].map(|name| bank.store_directory(name).display().to_string());
    assert_eq!(bank.json(&["export", &export]).await.0, 0);
    assert_eq!(bank.json(&["restore", &export, "--continue", "--voters", "A", "--out", &restored]).await.0, 0);
    bank.kill("A").await;
    bank.kill("B").await;

    let at_c = bank.client_address("C");
    let order = async |bank: &Bank, line: &str| {
        let words: Vec<_> = line.split(' ').chain(["--nodes", &at_c, "--deadline", "3s"]).collect();
        let (status, reply) = bank.json(&words).await;
        (status, reply.to_string())
    };
    let earlier = format!("transfer C A 5 --id {}", bank.client_of("C").new_id());
    assert_eq!(order(&bank, &earlier).await.0, 0);

    std::fs::remove_dir_all(bank.store_directory("A")).unwrap();
    let arguments = [bank.arguments("A"), vec![format!("--restored={restored}")]].concat();
    bank.run_with("A", &arguments).await;
    bank.nodes["C"].logged("takes no new orders").await;
    for line in ["transfer C A 1", "transfer C A 1 --reference R-1", "hold C A 1", "open card@C", "freeze C"] {
        let (status, reply) = order(&bank, line).await;
        assert!(status == 3 && reply.contains("not_ready") && reply.contains("members lost"), "{line}: {reply}");
    }
    assert_eq!(order(&bank, &earlier).await.0, 0, "a retry gets its result");

    // The restore was only a rehearsal, because B still has its store.
    bank.run("B").await;
    bank.nodes["C"].logged("takes orders again").await;
    let client = bank.client_of("C");
    bank.approved(&client, "C", "A", 95, Wait::Settled).await;

    bank.kill("B").await;
    let began = Instant::now();
    while !order(&bank, "transfer C A 1").await.1.contains("members lost") {
        assert!(began.elapsed() < PATIENCE, "C is not suspended again");
    }
}

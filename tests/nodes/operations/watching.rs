//! Watching a bank: the narration of a node, tables at a terminal, and `chain` and `log` on a store.

use std::process::Stdio;

use paxos_banking::ledger::Wait;
use tokio::process::Command;
use tokio::time::timeout;

use crate::common::bank::{Bank, Stores};
use crate::common::commands::{ends, succeeds};
use crate::common::ports::free_address;
use crate::common::process::PATIENCE;
use crate::common::terminal::output_at_terminal;
use crate::manual::recipes::shell;

async fn piped(bank: &Bank, command: &str) -> String {
    let output = bank.shell(&format!("paxbank {command}")).await;
    assert!(output.status.success(), "{command}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the lines that a command prints at a terminal, with single spaces between the columns.
async fn at_terminal(bank: &Bank, command: &str) -> Vec<String> {
    let mut paxbank = Command::new(env!("CARGO_BIN_EXE_paxbank"));
    let output = output_at_terminal(paxbank.args(command.split(' ')).env("PAXBANK_NODES", bank.addresses())).await;
    assert!(output.status.success(), "{command}: {output:?}");
    let text = String::from_utf8(output.stdout).unwrap();
    text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect()
}

#[tokio::test]
async fn a_node_whose_narration_is_not_read_keeps_paying_and_stops_cleanly() {
    let clients = free_address();
    let mut node = Command::new(env!("CARGO_BIN_EXE_paxbank"));
    node.args(["node", "--id", "A", "--narrate", "--store", "memory", "--opening", "5000"]);
    node.args(["--peer-listen", "127.0.0.1:0", "--client-listen", &clients]);
    let mut node = node.stdout(Stdio::piped()).stderr(Stdio::null()).kill_on_drop(true).spawn().unwrap();

    // The lines of these payments are about three times as much as a pipe takes.
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("payments"), "(A, ann@A, 1)\n".repeat(3_000)).unwrap();
    let script =
        "paxbank open ann@A --deadline 50s && paxbank run payments --no-reference > /dev/null && paxbank balance ann@A";
    let output = shell(script, directory.path(), &[("PAXBANK_NODES", &clients)]).await;
    assert!(String::from_utf8_lossy(&output.stdout).contains("ann@A  can spend 3000"), "{output:?}");

    crate::common::signal::send("TERM", node.id().unwrap());
    assert!(timeout(PATIENCE, node.wait()).await.unwrap().unwrap().success());
}

#[tokio::test]
async fn a_terminal_gets_tables_and_a_pipe_the_released_lines() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    succeeds(&bank, "hold A B 30 --wait settled").await;

    let balance = at_terminal(&bank, "balance A").await;
    assert_eq!(balance[0], "account available held owed total settled state height from node");
    assert!(balance[1].starts_with("A 70 30 0 100 100 open "), "{balance:?}");
    assert!(piped(&bank, "balance A").await.starts_with("A  can spend 70; settled 100 at height "));

    let members = at_terminal(&bank, "members").await;
    assert_eq!(members[0], "node role joined store since state");
    assert!(members[1].starts_with("A member genesis genesis "), "{members:?}");
    assert!(piped(&bank, "members").await.starts_with("A  since the beginning"));

    bank.kill("C").await;
    assert!(at_terminal(&bank, "settle").await[0].contains("; unreachable: "));
    assert!(piped(&bank, "settle").await.contains("; not heard: "));
}

#[tokio::test]
async fn a_pipe_gets_the_released_line_of_a_balance_with_all_its_details() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    for command in [
        "transfer A card@A 50 --open --wait settled",
        "transfer card@A B 20 --at B --wait settled",
        "hold card@A C 10 --wait settled",
        "expiry --for gift-* --after 3y --zone Europe/Berlin --rest-to A",
        "open gift-7@A",
        "expire gift-7@A --on 2099-03-31",
        "open plan@A",
        "refill plan@A --to 100 --from A --every month",
    ] {
        succeeds(&bank, command).await;
    }
    bank.settled().await;

    for (account, start, details) in [
        ("card@A", "can spend 20; settled 30", "30 in all, 10 of it held: 25 at A, 5 at B\n"),
        ("gift-7@A", "can spend 0; settled 0", "expires at the end of 2099-03-31 (Europe/Berlin)\n"),
        ("plan@A", "can spend 100; settled 100", "refilled to 100 from A every month, next at 2"),
    ] {
        let line = piped(&bank, &format!("balance {account} --zone Europe/Berlin")).await;
        assert!(line.starts_with(&format!("{account}  {start} at height ")), "{line}");
        assert!(line.contains(&format!(" (from node A); {details}")), "{line}");
    }
}

#[tokio::test]
async fn the_store_of_a_stopped_node_shows_what_the_node_has_shown() {
    let mut bank = Bank::start(Stores::Redb, 1_000).await;
    succeeds(&bank, "unit EUR:2 --yes").await;
    bank.settled().await;
    succeeds(&bank, "transfer A B 1.50 --reference R-1 --wait settled").await;
    bank.settled().await;
    bank.kill("B").await;
    bank.kill("C").await;
    succeeds(&bank, "transfer A B 2.50 --reference R-2").await;

    let commands = ["log A", "log A --output json", "blockchain A", "chain A --from 1 --to 1", "chain A --from 99"];
    let mut shown = Vec::new();
    for command in commands {
        shown.push(piped(&bank, command).await);
    }
    assert!(shown[0].contains("A→B 2.50 EUR") && shown[2].contains("A→B 1.50 EUR for R-1"), "{shown:?}");
    assert_eq!(piped(&bank, "shell -c 'blockchain 1 1'").await, shown[3]);

    let store = format!("--store redb:{}", bank.store_directory("A").display());
    assert!(ends(&bank, 2, &format!("chain {store}")).await.to_string().contains("Omit --store"));

    bank.kill("A").await;
    for (command, shown) in commands.iter().zip(shown) {
        assert_eq!(piped(&bank, &format!("{command} {store}")).await, shown, "{command}");
    }
    assert_eq!(ends(&bank, 2, &format!("log Z {store}")).await["error"]["code"], "unknown_node");
}

#[tokio::test]
async fn a_redis_is_read_while_its_node_settles_and_real_damage_is_reported() {
    let mut bank = Bank::start(Stores::Redis, 1_000_000).await;
    let store = format!("--store {}", bank.redis["A"].address_tcp());
    let client = bank.client();
    let pay = async {
        loop {
            bank.approved(&client, "A", "B", 1, Wait::Settled).await;
        }
    };
    let read = async {
        for command in ["log A", "chain A"].repeat(5) {
            succeeds(&bank, &format!("{command} {store}")).await;
        }
    };
    tokio::select! {
        () = pay => {}
        () = read => {}
    }

    bank.kill("B").await;
    bank.kill("C").await;
    bank.approved(&client, "A", "B", 1, Wait::Local).await;
    bank.kill("A").await;
    bank.redis["A"].cli(&["DEL", "SERVER-LOG-A"]);
    ends(&bank, 5, &format!("log A {store}")).await;
}

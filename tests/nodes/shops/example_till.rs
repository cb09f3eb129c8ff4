//! Runs `examples/till.py` through an outage and a crash. `tests/campaigns/clients` runs it with TLS.

use std::path::Path;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Command;
use tokio::time::timeout;

use crate::common::bank::Bank;
use crate::common::commands::ends;
use crate::common::process::PATIENCE;
use crate::common::proxy::Way;
use crate::http::requests::{Http, bank};
use crate::manual::recipes::python_path;

fn till(node: &str, directory: &Path, order: &str) -> Command {
    let mut command = Command::new("python3");
    command.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/examples/till.py")).args(order.split_whitespace());
    command.env("PYTHONPATH", python_path());
    command.envs([("TILL_NODE", node), ("TILL_SITE", "C")]).current_dir(directory).kill_on_drop(true);
    command
}

/// Runs the till, and returns its receipts.
async fn receipts(bank: &Bank, directory: &Path, order: &str) -> Vec<String> {
    let node = Http::of(bank, "C").await.at;
    let output = timeout(PATIENCE, till(&node, directory, order).output()).await.unwrap().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().lines().map(str::to_owned).collect()
}

/// Kills the till when the node has decided its order, and the answer is still under way.
async fn crash_during(bank: &Bank, directory: &Path, order: &str) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut running = till(&format!("http://{}", listener.local_addr().unwrap()), directory, order).spawn().unwrap();
    let (mut request, _) = timeout(PATIENCE, listener.accept()).await.unwrap().unwrap();
    let mut node = TcpStream::connect(Http::of(bank, "C").await.at.trim_start_matches("http://")).await.unwrap();
    let (mut answer, mut to_node) = node.split();
    let (mut from_till, mut to_till) = request.split();
    let until_outcome = async {
        let mut buffer = [0; 4096];
        loop {
            // The till first reads the node's time, which is the only answer without JSON.
            let length = answer.read(&mut buffer).await.unwrap();
            assert!(length > 0, "the node has hung up");
            if buffer[..length].contains(&b'{') {
                return;
            }
            to_till.write_all(&buffer[..length]).await.unwrap();
        }
    };
    tokio::select! {
        copied = copy(&mut from_till, &mut to_node) => panic!("the till has hung up: {copied:?}"),
        () = until_outcome => {}
    }
    running.kill().await.unwrap();
}

#[tokio::test]
async fn the_example_of_a_till_prints_each_receipt_from_one_answer() {
    let (mut bank, directory) = (bank(10_000, &["C"]).await, tempfile::tempdir().unwrap());
    let directory = directory.path();
    for command in [
        "transfer C cash@C 9000 --open",
        "open sales@C",
        "expiry --for card* --rest-to A --zone Pacific/Auckland",
        "transfer A card-9@A 300 --open --wait settled",
        "transfer cash@C card-9@A 200 --till C --wait settled",
        "expire card-9@A --on 2091-03-31 --zone Pacific/Auckland --wait settled",
    ] {
        ends(&bank, 0, command).await;
    }
    bank.settled().await;
    bank.set_around("C", Way::Cut);
    bank.until("C", |status| status.peers_up.is_empty()).await;

    let visitor = |change: &str, has: u64| format!("card-9@A: {change}, has about {has}, valid through 2091-03-31");
    let sold = receipts(&bank, directory, "C-1 sell card-7 5000").await;
    assert_eq!(sold, ["order C-1", "approved: 5000", "card-7@C: +5000, has 5000"]);
    let sale = receipts(&bank, directory, "C-2 pay card-7 4900").await;
    assert_eq!(sale, ["order C-2", "approved: 4900", "card-7@C: -4900, has 100"]);
    let two = receipts(&bank, directory, "C-3 pay card-7,card-9@A 250").await;
    assert_eq!(two, ["order C-3", "approved: 250", "card-7@C: -100, has 0", &visitor("-150", 350)]);
    for (order, code) in [("C-4 pay card-7 1", "insufficient_funds"), ("C-5 sell card-7 1", "account_exists")] {
        let refusal = receipts(&bank, directory, order).await;
        let code = [code, "cut_off"].map(|code| format!("declined: {code}"));
        assert!(code.contains(&refusal[1]) && refusal[3..] == ["card-7@C: +0, has 0"], "{refusal:?}");
    }

    crash_during(&bank, directory, "C-6 refund C-3 170").await;
    bank.kill("C").await;
    let mut arguments = bank.arguments("C");
    arguments.push("--http-listen=127.0.0.1:0".to_owned());
    bank.run_with("C", &arguments).await;
    let both = receipts(&bank, directory, "C-7 refund C-3").await;
    assert_eq!(both[..4], ["order C-7", "approved: 80", "card-7@C: +80, has 100", &visitor("+0", 500)]);
    assert_eq!(both[4..], ["order C-6", "approved: 170", "card-7@C: +20, has 100", &visitor("+150", 500)]);
    let repeated = receipts(&bank, directory, "C-3 pay card-7,card-9@A 250").await;
    assert_eq!(repeated[..3], ["order C-3", "void", "given back since: 250"]);
    assert_eq!(receipts(&bank, directory, "").await, [""; 0]);

    bank.set_around("C", Way::Open);
    bank.all_ready().await;
    bank.settled().await;
    assert_eq!(ends(&bank, 0, "balance sales@C").await["total"], 4_900);
    assert_eq!(ends(&bank, 0, "balance card-9@A").await["available"], 500);
}

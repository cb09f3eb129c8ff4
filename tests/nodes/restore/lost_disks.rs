//! Tests of stores that are lost, go back, or are taken over by another process (R11, R13).

use paxos_banking::client::State;
use paxos_banking::ledger::Wait;

use crate::common::bank::{Bank, Stores, node};
use crate::common::orders::send_request;
use crate::common::process::NodeProcess;
use crate::common::proxy::Way;

/// Checks that a node has stopped permanently. It must report the reason, serve nothing else, and exit with an error.
async fn assert_stopped(bank: &mut Bank, name: &'static str, why: &str) {
    let status = bank.until(name, |status| status.state == State::Stopped).await;
    let reason = status.reason.unwrap();
    assert!(reason.contains(why), "{reason}");
    bank.nodes[name].logged(why).await;
    let (code, value) = bank.json(&["status"]).await;
    assert_eq!((code, value["nodes"][name]["state"].as_str()), (5, Some("stopped")), "{value}");
    let (status, log) = bank.nodes.remove(name).unwrap().terminate().await;
    assert_eq!(status.code(), Some(5), "{log}");
    assert!(log.contains(why), "{log}");
}

#[tokio::test]
async fn a_node_with_an_emptied_redis_stops_naming_the_lost_store_and_the_others_go_on() {
    let mut bank = Bank::start(Stores::Redis, 100).await;
    let client = bank.client();
    bank.approved(&client, "C", "A", 5, Wait::Settled).await;
    bank.kill("C").await;
    bank.redis["C"].flush_all();
    bank.run("C").await;
    assert_stopped(&mut bank, "C", "the store was lost, or this is the wrong one").await;
    bank.approved(&client, "A", "B", 5, Wait::Settled).await;
    let status = bank.until("A", |status| status.state == State::Ready).await;
    assert!(!status.peers_up.contains(&node("C")));
}

#[tokio::test]
async fn a_redis_that_is_emptied_under_a_running_node_stops_it() {
    let mut bank = Bank::start(Stores::Redis, 100).await;
    let client = bank.client();
    bank.redis["C"].flush_all();
    // C notices the loss at its next write, which must not be acknowledged.
    let short = std::time::Duration::from_secs(1);
    let request = paxos_banking::ledger::Request {
        id: client.new_id(),
        from: crate::common::bank::account("C"),
        to: crate::common::bank::account("A"),
        amount: paxos_banking::types::Amount::new(5),
        wait: Wait::Local,
    };
    let outcome = send_request(&client, request, short).await;
    assert!(!matches!(outcome, Ok(paxos_banking::client::Outcome::Approved(_))), "{outcome:?}");
    bank.nodes["C"].logged("(paxbank members replace). FLUSHALL").await;
    assert_stopped(&mut bank, "C", "it no longer contains data of node C").await;
    bank.approved(&client, "A", "B", 5, Wait::Settled).await;
}

#[tokio::test]
async fn a_node_whose_files_are_gone_stops_and_reports_that_no_block_is_settled_yet() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    bank.kill("B").await;
    std::fs::remove_dir_all(bank.store_directory("B")).unwrap();
    bank.run("B").await;
    assert_stopped(&mut bank, "B", "No block is settled yet, as far as").await;
}

#[tokio::test]
async fn a_node_whose_store_went_back_stops() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    let client = bank.client();
    bank.approved(&client, "C", "A", 5, Wait::Settled).await;
    let (status, log) = bank.nodes.remove("C").unwrap().terminate().await;
    assert_eq!(status.code(), Some(0), "{log}");
    let (file, copy) = (bank.store_directory("C").join("C.redb"), bank.store_directory("C").join("backup"));
    std::fs::copy(&file, &copy).unwrap();
    bank.run("C").await;
    bank.ready("C").await;
    bank.approved(&client, "C", "A", 6, Wait::Settled).await;
    bank.kill("C").await;
    std::fs::copy(&copy, &file).unwrap();
    // With the log of the killed process the store is complete, but the node cannot know this. It stays stopped until
    // it is restarted.
    bank.run("C").await;
    assert_stopped(&mut bank, "C", "or the store was rolled back").await;
    bank.run("C").await;
    bank.ready("C").await;
    // A process has no log before its first write.
    bank.approved(&client, "C", "A", 7, Wait::Settled).await;
    bank.kill("C").await;
    std::fs::copy(&copy, &file).unwrap();
    std::fs::remove_file(bank.store_directory("C").join("C.redb.wal")).unwrap();
    bank.run("C").await;
    assert_stopped(&mut bank, "C", "the store was rolled back").await;
    bank.approved(&client, "A", "B", 5, Wait::Settled).await;
}

#[tokio::test]
async fn a_ready_node_stops_when_a_late_peer_reveals_that_its_store_went_back() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    let client = bank.client();
    for name in ["A", "C"] {
        let (status, log) = bank.nodes.remove(name).unwrap().terminate().await;
        assert_eq!(status.code(), Some(0), "{log}");
    }
    let (file, copy) = (bank.store_directory("C").join("C.redb"), bank.store_directory("C").join("backup"));
    std::fs::copy(&file, &copy).unwrap();
    bank.run("C").await;
    bank.ready("C").await;
    // Only B hears of this process.
    bank.approved(&client, "C", "B", 6, Wait::Settled).await;
    bank.kill("C").await;
    bank.kill("B").await;
    std::fs::copy(&copy, &file).unwrap();
    std::fs::remove_file(bank.store_directory("C").join("C.redb.wal")).unwrap();
    bank.run("A").await;
    bank.run("C").await;
    bank.ready("C").await;
    bank.run("B").await;
    assert_stopped(&mut bank, "C", "the store was rolled back").await;
}

#[cfg(unix)]
#[tokio::test]
async fn a_damaged_block_stops_no_node_and_comes_back_from_a_peer() {
    use std::os::unix::fs::FileExt as _;
    let mut bank = Bank::start(Stores::Redb, 100).await;
    let client = bank.client();
    for amount in 1..=3 {
        bank.approved(&client, "A", "B", amount, Wait::Settled).await;
    }
    bank.settled().await;
    // A clean end moves the blocks out of the log.
    let (status, log) = bank.nodes.remove("C").unwrap().terminate().await;
    assert_eq!(status.code(), Some(0), "{log}");
    bank.run("C").await;
    bank.ready("C").await;
    let file = bank.store_directory("C").join("C.redb.blocks");
    let intact = std::fs::read(&file).unwrap();
    // This is more than the file can repair by itself.
    std::fs::File::options().write(true).open(&file).unwrap().write_all_at(&[0; 100], 4_096 + 50).unwrap();
    // Reading the block reveals the damage. It may be repaired before the client gives up.
    bank.paxbank(&["chain", "--node", "C"]).await;
    bank.nodes["C"].logged("a settled block is damaged").await;
    bank.nodes["C"].logged("replaced with a peer's copy").await;
    assert!(std::fs::read(&file).unwrap() == intact);
    assert_eq!(bank.chain("C").await, bank.chain("A").await);
    let status = bank.until("C", |status| status.reason.is_some()).await;
    assert!(status.reason.unwrap().contains("C.redb.blocks"));
    bank.approved(&client, "C", "A", 5, Wait::Settled).await;
}

#[tokio::test]
async fn a_second_process_on_the_same_redis_takes_over_and_the_older_one_stops() {
    let mut bank = Bank::start(Stores::Redis, 100).await;
    let client = bank.client();
    let older = bank.nodes.remove("C").unwrap();
    bank.run("C").await;
    older.logged("another process has taken this store").await;
    bank.ready("C").await;
    bank.approved(&client, "C", "A", 5, Wait::Settled).await;
    // The older process ends by itself, so a supervisor can restart it.
    let (status, log) = older.ended().await;
    assert_eq!(status.code(), Some(5), "{log}");
}

#[tokio::test]
async fn a_node_continues_with_a_new_store_and_lost_approvals_can_be_paid_again() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    let client = bank.client();
    bank.approved(&client, "C", "A", 5, Wait::Settled).await;
    bank.set_around("C", Way::Cut);
    bank.approved(&client, "C", "B", 7, Wait::Local).await;
    bank.kill("C").await;
    bank.set_around("C", Way::Open);
    let (store, old) = (bank.store_directory("C"), bank.store_directory("C.old"));
    std::fs::rename(&store, &old).unwrap();

    let (status, reply) = bank.json(&["members", "replace", "C", "--yes", "--deadline", "1s"]).await;
    assert_eq!((status, &reply["error"]["code"]), (3, &"not_ready".into()), "no new store has shown itself: {reply}");
    bank.run("C").await;
    bank.until("C", |status| status.state == State::Stopped).await;
    let (status, reply) = bank.json(&["members", "replace", "B", "--yes"]).await;
    assert_eq!(status, 2, "B has its store: {reply}");
    let (status, reply) = bank.json(&["members", "replace", "C", "--yes", "--deadline", "50s"]).await;
    assert_eq!((status, &reply["lost_after"]), (0, &1.into()), "{reply}");
    bank.all_ready().await;
    let (_, again) = bank.json(&["members", "replace", "C", "--yes"]).await;
    assert_eq!(again["replaced"], "C", "whoever repeats it does no harm: {again}");
    let (status, paid) = bank.json(&["transfer", "C", "A", "5", "--wait", "settled"]).await;
    assert_eq!((status, &paid["outcome"]), (0, &"approved".into()), "{paid}");

    let from = format!("redb:{}", old.display());
    let output = bank.paxbank(&["members", "lost", "--store", &from]).await;
    let lost = String::from_utf8(output.stdout).unwrap();
    assert!(lost.lines().count() == 2 && lost.contains("\nC,B,7,lost C:2,,,pay,"), "{lost}");
    let file = bank.store_directory("lost.csv");
    std::fs::write(&file, lost).unwrap();
    // Two operators run the file.
    for _ in 0..2 {
        let (status, ran) = bank.json(&["run", file.to_str().unwrap()]).await;
        assert_eq!((status, &ran["transfers"][0]["outcome"]), (0, &"approved".into()), "{ran}");
        bank.settled().await;
    }
    let (_, balance) = bank.json(&["balance", "C"]).await;
    assert_eq!(balance["settled"], 83, "{balance}");

    // The old machine is switched on again. No other node knows its address, but it connects to them, and stops before
    // it serves clients.
    let mut arguments = bank.arguments("C");
    for argument in &mut arguments {
        match argument.split_once('=') {
            Some((peer @ ("A" | "B"), _)) => *argument = format!("{peer}={}", bank.nodes[peer].peer_address),
            _ if argument.starts_with("redb:") => argument.clone_from(&from),
            _ => {}
        }
    }
    let old_machine = NodeProcess::start(&arguments, "info").await;
    old_machine.logged("another machine runs this node now").await;
    assert!(!old_machine.log().contains("\"ready\""), "{}", old_machine.log());
    let (status, reply) = bank.json(&["members"]).await;
    assert_eq!(
        (status, &reply["members"]["C"]["new_store"]),
        (0, &serde_json::Value::Null),
        "nobody is to let it in: {reply}"
    );
    old_machine.kill().await;
    // The loss of a second store does not hide the approvals that were lost with the first one.
    bank.kill("C").await;
    std::fs::remove_dir_all(&store).unwrap();
    bank.run("C").await;
    bank.until("C", |status| status.state == State::Stopped).await;
    let (status, reply) = bank.json(&["members", "replace", "C", "--yes", "--deadline", "50s"]).await;
    assert_eq!(status, 0, "{reply}");
    let again = bank.paxbank(&["members", "lost", "--store", &from]).await;
    assert_eq!(std::fs::read(&file).unwrap(), again.stdout);
    bank.all_ready().await;
    let chains = [bank.chain("A").await, bank.chain("C").await];
    assert!(chains[0] == chains[1] && chains[0].iter().any(|block| block.change().is_some()));
}

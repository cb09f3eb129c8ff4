//! Tests of Redis servers that come back with a truncated log, or with an older copy of it. A node stops if a peer has
//! seen more than its store contains. Approvals that only clients knew are lost unnoticed, unless a peer has heard of a
//! process that started after the copy was made. `REDIS_CUTS` sets the number of cuts, and `REDIS_SEED` their places.

use std::collections::BTreeMap;
use std::path::PathBuf;

use paxos_banking::client::{Client, State};
use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::Wait;

use crate::common::bank::{Bank, Stores, node};

/// The files of a log by name.
type Files = BTreeMap<PathBuf, Vec<u8>>;

fn read(bank: &Bank) -> Files {
    let entries = std::fs::read_dir(bank.redis["C"].log_directory()).unwrap().map(|entry| entry.unwrap().path());
    // The server renames some files after writing them, so a listed file may be gone.
    entries.filter_map(|path| Some((path.clone(), std::fs::read(path).ok()?))).collect()
}

/// Returns the file to which the server appends. It is the last one in the manifest.
fn tail(files: &mut Files) -> &mut Vec<u8> {
    let manifest = files.iter().find(|(path, _)| path.to_str().unwrap().ends_with(".manifest")).unwrap().1;
    let last = std::str::from_utf8(manifest).unwrap().lines().last().unwrap().to_owned();
    let name = last.split_whitespace().nth(1).unwrap();
    files.iter_mut().find(|(path, _)| path.ends_with(name)).unwrap().1
}

fn length(bank: &Bank) -> usize {
    tail(&mut read(bank)).len()
}

/// Returns the position in the log of C's Redis at which the write of an entry ends. Other writes may follow at once.
fn end_of_entry(bank: &Bank, seq: u64) -> usize {
    let (mut files, id) = (read(bank), format!("{seq}-0"));
    let log = tail(&mut files);
    let end_of = |text: &str, from: usize| {
        from + log[from..].windows(text.len()).position(|bytes| bytes == text.as_bytes()).unwrap() + text.len()
    };
    end_of("EXEC\r\n", end_of(&format!("SERVER-LOG-C\r\n${}\r\n{id}\r\n", id.len()), 0))
}

/// Kills C and its Redis, and restarts both with these files.
async fn start_on(bank: &mut Bank, files: &Files) {
    bank.kill("C").await;
    bank.redis["C"].kill();
    let directory = bank.redis["C"].log_directory();
    std::fs::remove_dir_all(&directory).unwrap();
    std::fs::create_dir(&directory).unwrap();
    for (path, bytes) in files {
        std::fs::write(path, bytes).unwrap();
    }
    bank.redis["C"].restart();
    bank.run("C").await;
}

/// Waits until the Redis of C has rewritten its log. C requests this when it connects.
fn wait_for_rewrite(bank: &Bank) {
    let redis = &bank.redis["C"];
    let is_new = || !redis.cli(&["INFO", "persistence"]).contains("aof_last_rewrite_time_sec:-1");
    // The old files are deleted last.
    while !(is_new() && std::fs::read_dir(redis.log_directory()).unwrap().count() == 3) {
        std::thread::yield_now();
    }
}

async fn assert_stopped(bank: &Bank) {
    let status = bank.until("C", |status| status.state == State::Stopped).await;
    let reason = status.reason.unwrap();
    assert!(reason.contains("the store was rolled back"), "{reason}");
}

/// Restarts C with its newest store. Its peers have heard of the process with the older store, so C may have to restart
/// several times: each start raises the epoch.
async fn restart_with_newest(bank: &mut Bank, newest: &Files) {
    start_on(bank, newest).await;
    loop {
        let met = |state| state == State::Stopped || state == State::Ready;
        let status =
            bank.until("C", |status| met(status.state) && (status.peers_up.len() == 2 || status.reason.is_some()));
        if status.await.state == State::Ready {
            return;
        }
        bank.kill("C").await;
        bank.run("C").await;
    }
}

/// Makes three transfers at C that are settled, and then two that no peer hears of. Adds the numbers of their entries
/// to `approvals`, and the length of C's log after each of the last two. Returns its length after two approvals, and
/// after the settlement.
async fn approved_and_settled(bank: &Bank, client: &Client, approvals: &mut Vec<(u64, usize)>) -> (usize, usize) {
    for _ in 0..2 {
        approvals.push((bank.approved(client, "C", "A", 1, Wait::Local).await.seq.0, 0));
    }
    let logged = length(bank);
    let settled = bank.approved(client, "C", "A", 1, Wait::Settled).await;
    approvals.push((settled.seq.0, 0));
    // The answer arrives before these nodes have written the block.
    for name in ["A", "C"] {
        bank.until(name, |status| status.peers_up.len() == 2 && Some(status.height) >= settled.height).await;
    }
    let witnessed = length(bank);
    for _ in 0..2 {
        let seq = bank.approved(client, "C", "B", 1, Wait::Local).await.seq.0;
        approvals.push((seq, end_of_entry(bank, seq)));
    }
    (logged, witnessed)
}

fn number_from(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().unwrap_or_else(|_| panic!("{name} must be a number")))
}

#[tokio::test]
async fn r13_a_log_that_was_cut_stops_its_node_or_loses_only_what_no_peer_has_seen() {
    let mut bank = Bank::start(Stores::Redis, 10_000).await;
    let client = bank.client();
    let mut entropy = Entropy::from_seed(number_from("REDIS_SEED", 1));
    let mut approvals: Vec<(u64, usize)> = Vec::new();
    let (mut found, mut lost) = (0, 0);
    for _ in 0..number_from("REDIS_CUTS", 4) {
        let before = length(&bank);
        let (logged, witnessed) = approved_and_settled(&bank, &client, &mut approvals).await;
        let newest = read(&bank);
        // Cut the log before the last entry of the block is complete, or after all nodes have the block. Between these
        // places, the result depends on the messages that C has already sent.
        let range = logged - before + length(&bank) - witnessed;
        let at = before + usize::try_from(entropy.below(range as u64)).unwrap();
        let at = if at < logged { at } else { at - logged + witnessed };
        let mut cut = newest.clone();
        tail(&mut cut).truncate(at);
        start_on(&mut bank, &cut).await;
        if at >= witnessed {
            bank.all_ready().await;
            approvals.retain(|(_, length)| *length <= at);
            lost += 1;
        } else {
            assert_stopped(&bank).await;
            bank.approved(&client, "A", "B", 1, Wait::Settled).await;
            restart_with_newest(&mut bank, &newest).await;
            found += 1;
        }
        wait_for_rewrite(&bank);
        bank.settled().await;
        let blocks = bank.chain("A").await;
        let runs = blocks.iter().filter_map(|block| block.run_of(node("C")));
        let there: Vec<u64> = runs.flat_map(|run| run.entries().map(|entry| entry.seq.0).collect::<Vec<_>>()).collect();
        let expected: Vec<u64> = approvals.iter().map(|(seq, _)| *seq).collect();
        assert_eq!(there, expected, "cut at {at}: {before}, {logged}, {witnessed}");
        for (_, length) in &mut approvals {
            *length = 0;
        }
        let verified = bank.paxbank(&["verify"]).await;
        assert_eq!(verified.status.code(), Some(0), "{}", String::from_utf8_lossy(&verified.stderr));
    }
    println!("{found} found by peers, {lost} where only approvals were lost that no peer had seen");
}

#[tokio::test]
async fn r13_an_older_copy_of_a_log_is_detected_by_peers_that_met_a_later_process() {
    let mut bank = Bank::start(Stores::Redis, 100).await;
    let client = bank.client();
    wait_for_rewrite(&bank);
    let older = read(&bank);
    bank.kill("C").await;
    bank.run("C").await;
    bank.all_ready().await;
    // No peer hears of this approval.
    bank.approved(&client, "C", "A", 5, Wait::Local).await;
    let newest = read(&bank);
    start_on(&mut bank, &older).await;
    assert_stopped(&bank).await;
    restart_with_newest(&mut bank, &newest).await;
    bank.settled().await;
    let entries: usize = bank.chain("A").await.iter().map(|block| block.entry_count()).sum();
    assert_eq!(entries, 1, "the approval is there");
}

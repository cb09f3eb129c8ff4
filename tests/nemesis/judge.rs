//! Runs clients while faults are injected, and checks the results.

use std::any::Any;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, resume_unwind};
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::FutureExt;
use paxos_banking::entropy::Entropy;
use serde_json::Value;

use crate::clients::{ClientContext, RandomClient, ResultCounts};
use crate::common::bank::Bank;
use crate::faults::{Faults, Nemesis};

/// Number of clients.
const CLIENTS: usize = 6;
/// Minimum number of approvals per second. A run with fewer proves nothing.
const APPROVED_PER_SECOND: u64 = 5;

/// Settings of a run.
pub struct Run {
    pub seconds: u64,
    pub seed: u64,
    /// File in which the history of all calls is kept.
    pub history: Option<PathBuf>,
}

impl Run {
    /// Returns the settings from the environment. `seconds` is the default duration.
    pub fn from_env(seconds: u64) -> Self {
        let history = std::env::var_os("NEMESIS_HISTORY").map(PathBuf::from);
        let run = Self { seconds: number("NEMESIS_SECONDS", seconds), seed: number("NEMESIS_SEED", 1), history };
        println!("NEMESIS_SECONDS={} NEMESIS_SEED={}", run.seconds, run.seed);
        run
    }
}

fn number(variable: &str, default: u64) -> u64 {
    let parsed = |text: String| text.parse().unwrap_or_else(|_| panic!("{variable}={text} is not a number"));
    std::env::var(variable).map_or(default, parsed)
}

/// Runs clients on a bank that has just been started, until each fault had its turn.
///
/// Then everything must settle, and no answer to a client may contradict the state of the bank.
pub async fn run_under_faults<F: Faults>(faults: F, run: &Run, mut entropy: Entropy) -> F {
    faults.bank().all_ready().await;
    let directory = tempfile::tempdir().unwrap();
    let history = run.history.clone().unwrap_or_else(|| directory.path().join("history.jsonl"));
    let context = ClientContext::new(&history);
    let start = |index| {
        let client = RandomClient::new(format!("c{index}"), context.clone(), faults.bank().client(), entropy.split());
        tokio::spawn(client.run())
    };
    let clients: Vec<_> = (0..CLIENTS).map(start).collect();
    let mut nemesis = Nemesis::new(faults, entropy);
    let injected = catch_panic(async {
        nemesis.inject_for(Duration::from_secs(run.seconds)).await;
        nemesis.faults.bank().all_ready().await;
    })
    .await;

    context.stop();
    let mut done = Vec::new();
    for client in clients {
        done.push(client.await.unwrap());
    }
    let (faults, counts) = (nemesis.faults, nemesis.counts);
    let bank = faults.bank();
    let settled = match injected {
        Ok(()) => catch_panic(settle_all(bank, &mut done)).await,
        Err(panic) => Err(panic),
    };
    context.flush();
    let results = done.iter().map(|client| client.results).fold(ResultCounts::default(), sum);
    println!("{results:?}; {counts:?}");
    // The history is checked even if the bank does not settle, because that may not be the only error.
    check_history(bank, &history, settled.is_ok()).await;
    settled.unwrap_or_else(|panic| resume_unwind(panic));
    check_false_histories_are_detected(bank, &history).await;
    assert_enough_happened::<F>(run, &counts, &results);
    faults
}

async fn catch_panic<T>(work: impl Future<Output = T>) -> Result<T, Box<dyn Any + Send>> {
    AssertUnwindSafe(work).catch_unwind().await
}

/// Waits until every outcome is known and everything is settled.
async fn settle_all(bank: &Bank, clients: &mut [RandomClient]) {
    for client in clients {
        client.finish().await;
    }
    println!("{} blocks", bank.settled().await);
}

/// Checks that the run had enough faults and requests. A run with few events proves nothing.
fn assert_enough_happened<F: Faults>(run: &Run, counts: &BTreeMap<F::Fault, u64>, results: &ResultCounts) {
    for fault in F::ALL {
        assert!(counts.get(fault).is_some_and(|count| *count > 0), "does not count: {fault:?} never happened");
    }
    let least = run.seconds * APPROVED_PER_SECOND;
    assert!(results.approved >= least, "does not count: {} approved of {least}", results.approved);
    let each = results.refused > 0 && results.unknown > 0 && results.repeated > 0 && results.opened > 0;
    assert!(each && results.reads >= run.seconds, "does not count: {results:?}");
}

/// Checks the history with the commands that users have. A failure names the violated rules in one line, which is easy
/// to search for.
async fn check_history(bank: &Bank, history: &Path, settled: bool) {
    let file = history.to_str().unwrap();
    let (status, report) = bank.json(&["check-history", file, "--complete"]).await;
    if let Some(violations) = report["violations"].as_array().filter(|violations| !violations.is_empty()) {
        let mut codes = BTreeMap::<&str, usize>::new();
        for violation in violations {
            *codes.entry(violation["code"].as_str().unwrap()).or_default() += 1;
        }
        panic!("check-history named {codes:?}, of these: {}", violations[0]);
    }
    assert_ne!(status, 5, "check-history named damage: {report}");
    let (verified, chains) = bank.json(&["verify"]).await;
    assert_ne!(verified, 5, "verify named damage: {chains}");
    println!("{report}");
    if settled {
        assert_eq!((status, verified), (0, 0), "{file}: {report:#}, {chains:#}");
        assert_eq!((&report["unknown"], &report["not_judged"]), (&Value::from(0), &Value::from(0)), "{report}");
        assert_eq!(report["approved"], report["settled"], "{report}");
        assert_eq!(chains["nodes"].as_object().unwrap().len(), 3, "{chains}");
    }
}

/// Checks that false histories are detected. Otherwise, the check of the real one would prove nothing.
async fn check_false_histories_are_detected(bank: &Bank, history: &Path) {
    let text = std::fs::read_to_string(history).unwrap();
    let lines: Vec<&str> = text.lines().collect();
    let approved = |line: &&str| line.contains("\"approved\"") && line.contains("\"op\":\"transfer\"");
    let parse = |line: &str| serde_json::from_str::<Value>(line).unwrap();
    // The id of this transfer is used once, so that no other line of the history contradicts the false one.
    let once =
        |line: &&str| lines.iter().filter(|other| other.contains(parse(line)["id"].as_str().unwrap())).count() == 1;
    let index = lines.iter().position(|line| approved(line) && once(line)).expect("a transfer that was asked for once");
    let falsified = |change: &dyn Fn(&mut Value)| {
        let mut line = parse(lines[index]);
        change(&mut line);
        Some(line.to_string())
    };
    let seq = parse(lines[index])["seq"].as_u64().unwrap();
    let amount = parse(lines[index])["amount"].as_u64().unwrap();
    let lies = [
        ("asked_for", None),
        ("approved_once", falsified(&|line| line["seq"] = (seq + 1).into())),
        ("approved_once", falsified(&|line| line["amount"] = (amount + 1).into())),
        ("told_height", falsified(&|line| line["height"] = 0.into())),
    ];
    let false_history = history.with_extension("lie");
    for (rule, lie) in lies {
        let mut changed: Vec<String> = lines.iter().map(|line| (*line).to_owned()).collect();
        match lie {
            Some(line) => changed[index] = line,
            None => drop(changed.remove(index)),
        }
        std::fs::write(&false_history, changed.join("\n") + "\n").unwrap();
        let (status, report) = bank.json(&["check-history", false_history.to_str().unwrap(), "--complete"]).await;
        let found = report["violations"].as_array().unwrap().iter().any(|violation| violation["code"] == rule);
        assert!(status == 5 && found, "{rule}: {status}, {report:#}");
    }
    std::fs::remove_file(false_history).unwrap();
}

fn sum(one: ResultCounts, other: ResultCounts) -> ResultCounts {
    ResultCounts {
        approved: one.approved + other.approved,
        refused: one.refused + other.refused,
        unknown: one.unknown + other.unknown,
        reads: one.reads + other.reads,
        opened: one.opened + other.opened,
        repeated: one.repeated + other.repeated,
    }
}

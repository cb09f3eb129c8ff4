//! Tests that commands name the real cause: of an interruption, of a refused hold, and of a group that is not sent.

use std::process::{Command, Stdio};

use serde_json::json;
use tokio::time::Instant;

use crate::common::bank::{Bank, NAMES, Stores};
use crate::common::commands::run_json;
use crate::common::process::{PATIENCE, Place};
use crate::common::proxy::Way;
use crate::http::requests::{self as http, Http, transfer};

/// A library that puts the wall clock of a process ten days ahead.
const FAST_CLOCK: &str = "
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *time) {
    int failed = syscall(SYS_clock_gettime, clock, time);
    if (!failed && clock == CLOCK_REALTIME) time->tv_sec += 10 * 24 * 3600;
    return failed;
}";

/// Waits until a node answers its readiness probe with this status.
async fn until_readiness(http: &Http, status: u16) {
    let began = Instant::now();
    while http.get("/readyz").await.0 != status {
        assert!(began.elapsed() < PATIENCE / 2, "never {status}");
    }
}

#[tokio::test]
async fn an_interrupted_drain_says_so_and_is_given_up_by_a_site_that_is_cut_off() {
    let bank = http::bank(100, &NAMES).await;
    bank.set_around("A", Way::Cut);
    bank.set_between("B", "C", Way::Cut);
    for (name, signal, output) in [("A", "-INT", "human"), ("B", "-TERM", "human"), ("C", "-INT", "json")] {
        let mut drain = tokio::process::Command::new(env!("CARGO_BIN_EXE_paxbank"));
        drain.args(["drain", name, "--deadline", "60s", "--output", output, "--nodes", &bank.client_address(name)]);
        let drain = drain.stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
        until_readiness(&Http::of(&bank, name).await, 503).await;
        // The missing majority does not hide the drain.
        let has_both = |reason: &String| reason.contains("no majority") && reason.contains("drained: ");
        bank.until(name, |status| status.reason.as_ref().is_some_and(has_both)).await;
        let kill = format!("kill {signal} {}", drain.id().unwrap());
        assert!(Command::new("sh").args(["-c", &kill]).status().unwrap().success());
        let ended = drain.wait_with_output().await.unwrap();
        let printed = String::from_utf8(if output == "json" { ended.stdout } else { ended.stderr }).unwrap();
        assert_eq!(ended.status.code(), Some(130), "{printed}");
        assert!(printed.contains(&format!("{name} may still finish the drain")), "{printed}");
    }
    for name in NAMES {
        until_readiness(&Http::of(&bank, name).await, 200).await;
    }
}

#[tokio::test]
async fn a_hold_whose_end_has_passed_by_the_clock_of_its_site_is_refused_with_that_cause() {
    let directory = tempfile::tempdir().unwrap();
    let (source, library) = (directory.path().join("clock.c"), directory.path().join("clock.so"));
    std::fs::write(&source, FAST_CLOCK).unwrap();
    assert!(Command::new("cc").args(["-shared", "-fPIC", "-o"]).args([&library, &source]).status().unwrap().success());
    let mut bank = Bank::prepared(Stores::Redb, 100).await;
    let environment = vec![("LD_PRELOAD".to_owned(), library.display().to_string())];
    bank.places.insert("A", Place { environment, ..Place::default() });
    for name in NAMES {
        let arguments = [bank.arguments(name), vec!["--http-listen=127.0.0.1:0".to_owned()]].concat();
        bank.run_with(name, &arguments).await;
    }
    bank.all_ready().await;

    let (status, refused) = run_json(&bank, "hold A B 5").await;
    let mut past_hold = transfer("B", "C", 5);
    (past_hold["id"], past_hold["until_ms"]) = (json!(bank.client().new_id()), json!(1_000));
    let (http_status, over_http) = Http::of(&bank, "B").await.post("/v1/holds", &past_hold).await;
    let (_, later) = run_json(&bank, &format!("outcome {}", refused["id"].as_str().unwrap())).await;
    assert_eq!((status, http_status), (1, 409), "{refused}, {over_http}");
    for reason in [&refused["reason"], &over_http["reason"], &later["reason"]] {
        let message = reason["message"].as_str().unwrap();
        let blames_the_date = message.contains("the hold's expiry date") && message.contains("already passed");
        assert!(reason["code"] == "too_late" && blames_the_date, "{reason}");
    }
}

#[tokio::test]
async fn accounts_of_a_node_that_has_left_and_of_its_heir_pay_together() {
    let mut bank = http::bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let group = |payers: [&str; 2]| json!({ "together": true, "transfers": payers.map(|from| transfer(from, "A", 1)) });
    let outcomes = async |payers| {
        let (_, answer) = http.post("/v1/batches", &group(payers)).await;
        let outcomes = answer["outcomes"].as_array().unwrap_or_else(|| panic!("{answer}"));
        outcomes.iter().map(|one| one["outcome"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(outcomes(["B", "C"]).await, ["not_sent"; 2], "these are two homes yet");
    let (status, removed) = run_json(&bank, "members remove C --heir B --yes --deadline 50s").await;
    assert_eq!(status, 0, "{removed}");
    bank.kill("C").await;

    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("order.csv");
    for (lines, expected) in [("B,A,1\nC,A,2\n", 0), ("C,A,3\nB,A,1000\n", 1), ("C,B,1\nA,B,1\n", 2)] {
        std::fs::write(&file, format!("from,to,amount\n{lines}")).unwrap();
        let (status, output) =
            bank.json(&["run", file.to_str().unwrap(), "--together", "--no-reference", "--deadline", "50s"]).await;
        assert_eq!(status, expected, "{lines}: {output}");
    }
    assert_eq!(outcomes(["C", "B"]).await, ["approved"; 2]);
    assert_eq!(run_json(&bank, "balance C").await.1["total"], 97);
}

//! Tests that sales are answered during long reads. They count processor time, so a busy machine does not matter.

use std::cell::Cell;
use std::fs;

use futures_util::future::join;
use serde_json::Value;

use super::requests::{Http, transfer};
use crate::common::bank::{Bank, NAMES, Stores};

const CARDS: usize = 20_000;

/// The processor time that a node has used so far, in nanoseconds.
#[derive(Clone, Copy, Default)]
struct ProcessorTime {
    http: u64,
    all: u64,
}

impl ProcessorTime {
    fn of(process: u32) -> Self {
        let mut time = Self::default();
        for thread in fs::read_dir(format!("/proc/{process}/task")).unwrap().flatten() {
            // A thread may end while it is read.
            let read = |file: &str| fs::read_to_string(thread.path().join(file)).unwrap_or_default();
            let used: u64 = read("schedstat").split_whitespace().next().map_or(0, |used| used.parse().unwrap());
            time.all += used;
            if read("comm") == "http-0\n" {
                time.http += used;
            }
        }
        time
    }
}

/// Reads a path while a till sells, and returns the body. Checks that the HTTP thread never computes for a large share
/// of the node's work without answering a sale.
async fn read_during_sales(http: &Http, process: u32, path: &str) -> Value {
    let is_read = Cell::new(false);
    let began = ProcessorTime::of(process);
    assert!(began.http > 0, "the HTTP thread has another name");

    let read = async {
        let response = http.get(path).await;
        is_read.set(true);
        response
    };
    let sell = async {
        let mut previous = began;
        let mut longest = 0;
        while !is_read.get() {
            assert_eq!(http.post("/v1/transfers", &transfer("A", "B", 1)).await.0, 200);
            let now = ProcessorTime::of(process);
            longest = now.http.saturating_sub(previous.http).max(longest);
            previous = now;
        }
        (longest, previous.all.saturating_sub(began.all))
    };
    let ((status, body), (longest, all)) = join(read, sell).await;

    assert_eq!(status, 200, "{path}: {body}");
    assert!(longest < all / 4, "{path} has kept the HTTP thread for {longest} of {all} ns");
    body
}

#[tokio::test]
async fn one_http_thread_answers_sales_during_reads_of_all_accounts() {
    let cards: Vec<_> = (0..CARDS).map(|number| format!("card-{number}@A")).collect();
    let names = cards.iter().map(String::as_str).chain(NAMES);
    let accounts: Vec<_> = names.map(|name| (name, 1_000_000)).collect();

    let mut bank = Bank::prepared(Stores::Redb, 0).await;
    bank.places.entry("A").or_default().environment.push(("PAXBANK_HTTP_THREADS".to_owned(), "1".to_owned()));
    for name in NAMES {
        let mut arguments = bank.arguments_with(name, &accounts);
        arguments.extend(["--http-listen", "127.0.0.1:0"].map(str::to_owned));
        bank.run_with(name, &arguments).await;
    }
    bank.all_ready().await;
    let http = Http::of(&bank, "A").await;
    let process = bank.nodes["A"].pid();

    // The first request opens connections, and waits for the index.
    assert_eq!(http.get("/v1/accounts?count=1&within_ms=60000").await.0, 200);

    let period = "from_ms=0&to_ms=4000000000000&within_ms=60000";
    let report = read_during_sales(&http, process, &format!("/v1/report?{period}")).await;
    assert_eq!(report["lines"].as_array().unwrap().len(), accounts.len());

    for route in ["report.csv", "journal"] {
        let table = read_during_sales(&http, process, &format!("/v1/{route}?{period}")).await;
        assert_eq!(table.as_str().unwrap().matches("card-").count(), CARDS, "{route}");
    }

    let genesis = read_during_sales(&http, process, "/v1/blocks/0?within_ms=60000").await;
    assert_eq!(genesis["height"], 0);
}

//! Tests of the benchmark command with real nodes. The runs are short, and all reported numbers are checked.

use serde_json::Value;

use crate::commands::{json_of, paxbank};

/// Runs the benchmark for one second with 50 accounts, and returns its measurements.
async fn bench(arguments: &[&str]) -> Vec<Value> {
    let directory = tempfile::tempdir().unwrap();
    let place = directory.path().to_str().unwrap();
    let common = ["bench", "--seconds", "1", "--accounts", "50", "--directory", place];
    let (status, value) = json_of(&[&common, arguments].concat()).await;
    assert_eq!(status, 0, "{value}");
    assert_eq!(directory.path().read_dir().unwrap().count(), 0, "nothing stays behind");
    value["measured"].as_array().unwrap().clone()
}

/// Checks that a measurement lists these threads, and that its bound is that of the busiest one.
fn assert_has_threads(measured: &Value, names: &[&str]) {
    let threads = measured["threads"]["each"].as_array().unwrap_or_else(|| panic!("{measured}"));
    assert!(names.iter().all(|name| threads.iter().any(|thread| thread["name"] == *name)), "{measured}");

    let busiest_us = threads.iter().filter_map(|thread| thread["cpu_us"].as_f64()).fold(0.0, f64::max);
    let bound = measured["threads"]["bound_per_second"].as_f64().unwrap();
    assert!((bound - 1e6 / busiest_us).abs() <= 1.0, "{measured}");
}

#[tokio::test]
async fn a_load_is_measured_against_its_floor_and_verified_after_a_kill() {
    let sizes = ["--batch", "20", "--connections", "3", "--verify", "--kill"];
    for workload in ["local", "settled"] {
        let measured = bench(&[&[workload], &sizes[..]].concat()).await;
        let [load, verified] = &measured[..] else { panic!("{measured:?}") };
        let number =
            |name: &str| load.pointer(name).and_then(Value::as_f64).unwrap_or_else(|| panic!("{name}: {load}"));
        assert!(number("/transfers") >= 20.0 && number("/transfers_per_second") > 0.0, "{load}");
        assert!(number("/call_us/p50") <= number("/call_us/p99") && number("/call_us/p99") <= number("/call_us/max"));
        assert!(number("/floor/fdatasync_us") > 0.0 && number("/floor/round_trip_us") > 0.0);
        assert!(number("/ratio_to_floor") > 0.0 && number("/per_transfer/wire_bytes") > 40.0, "{load}");
        assert!(number("/memory_bytes_largest_node") > 1e6);
        let syncs = number("/per_transfer/syncs");
        assert!(syncs > 0.0 && syncs < 1.0, "calls of twenty share their writes: {load}");
        assert_eq!((&verified["verified"], &verified["killed"]), (&true.into(), &true.into()));
        assert!(verified["acknowledged"].as_f64() >= Some(number("/transfers")), "{verified}");
    }
}

#[tokio::test]
async fn the_default_request_has_references_and_uses_http_unless_it_is_verified() {
    for batch in ["1", "20"] {
        let size = ["--batch", batch, "--connections", "2"];
        let measured = bench(&size).await;
        let load = &measured[0];
        assert_eq!((&load["references"], &load["http"]), (&true.into(), &cfg!(feature = "http").into()));
        let workloads: Vec<_> = measured.iter().map(|row| row["workload"].as_str().unwrap()).collect();
        assert_eq!(workloads, if cfg!(feature = "http") { &["local", "till"][..] } else { &["local"] });
        assert!(measured.iter().all(|row| row["transfers"].as_u64() > Some(0)), "{measured:?}");
        assert_has_threads(load, if cfg!(feature = "http") { &["node", "http-0"] } else { &["node"] });
    }
    let measured = bench(&["--batch", "20", "--connections", "2", "--verify", "--kill"]).await;
    assert_eq!([&measured[0]["references"], &measured[0]["http"], &measured[1]["verified"]], [true, false, true]);
}

#[tokio::test]
async fn a_caller_beside_a_load_is_measured_separately_and_its_approvals_are_verified() {
    let measured = bench(&["local", "--batch", "2000", "--connections", "2", "--beside", "--verify"]).await;
    let [load, beside, verified] = &measured[..] else { panic!("{measured:?}") };
    assert_eq!((&beside["workload"], &beside["of"]), (&"beside".into(), &"local".into()));
    let transfers = |of: &Value| of["transfers"].as_u64().unwrap();
    assert!(transfers(load) >= 2_000 && transfers(beside) > 0 && beside["call_us"]["p99_9"].as_u64() > Some(0));
    assert_eq!(verified["verified"], true);
    assert!(verified["acknowledged"].as_u64() >= Some(transfers(load) + transfers(beside)), "{verified}");
}

#[tokio::test]
async fn homes_that_all_settle_at_once_are_measured_together_and_verified() {
    let sizes = ["--batch", "5", "--connections", "2", "--verify"];
    let measured = bench(&[&["settled", "--everywhere"], &sizes[..]].concat()).await;
    let [load, verified] = &measured[..] else { panic!("{measured:?}") };
    assert_eq!((&load["homes"], &verified["verified"]), (&3.into(), &true.into()));
    assert!(verified["acknowledged"].as_u64() >= load["transfers"].as_u64(), "{verified}");
}

#[cfg(feature = "http")]
#[tokio::test]
async fn everyday_requests_are_measured_online_and_offline_and_streaming_calls_with_one_and_two_payers() {
    let measured = bench(&["everyday", "streaming", "--transfers", "10"]).await;
    let (everyday, streaming) = measured.split_at(32);
    for (online, offline) in everyday[..16].iter().zip(&everyday[16..]) {
        assert_eq!(online["request"], offline["request"]);
        assert_eq!([&online["requests"], &online["unsettled"], &offline["unsettled"]], [10, 0, 40]);
    }
    assert_eq!(streaming.iter().map(|row| &row["payers"]).collect::<Vec<_>>(), [1, 2]);
    assert!(streaming.iter().all(|row| row["calls"].as_u64() > Some(0)), "{streaming:?}");
    assert_has_threads(&streaming[0], &["node", "http-0"]);
}

#[tokio::test]
async fn a_file_is_measured_in_order_and_with_a_window() {
    let measured = bench(&["file", "--transfers", "2000"]).await;
    assert!(
        measured[0]["transfers"] == 2_000 && measured[0]["ratio_to_unordered"].as_f64() > Some(0.0),
        "{measured:?}"
    );
}

#[tokio::test]
async fn rounds_restarts_and_catching_up_are_measured() {
    let workloads = ["shortage", "takeover", "restart", "catch-up", "growth"];
    let measured = bench(&[&workloads, &["--transfers", "20000", "--verify", "--uuids"][..]].concat()).await;
    let names: Vec<_> = measured.iter().filter_map(|one| one["workload"].as_str()).collect();
    assert_eq!(names, workloads);
    assert!(measured[0]["transfers"].as_u64() > Some(0) && measured[1]["transfers"].as_u64() > Some(0));
    let filled: Vec<_> = measured.iter().filter(|one| one["transfers"].as_u64() >= Some(20_000)).collect();
    assert_eq!(filled.len(), 3, "restart, catch-up and growth have so many behind them");
    assert_eq!(measured.iter().filter(|one| one["verified"] == true).count(), 3);
    assert!(filled[0]["indexed_us"].as_u64() > filled[0]["ready_us"].as_u64(), "{:?}", filled[0]);
    let parts = filled[2]["cpu_us_each"].as_array().unwrap();
    assert!(parts.len() == 10 && filled[2]["disk_bytes"].as_u64() > Some(20_000), "{:?}", filled[2]);
}

#[tokio::test]
async fn advances_serve_the_customers_of_an_offline_site_and_of_a_dead_region_and_are_collected() {
    let measured = bench(&["outage", "--processes", "3"]).await;
    let [with, without, weekend, failover @ .., collection] = &measured[..] else { panic!("{measured:?}") };
    let number = |of: &Value, name: &str| of[name].as_u64().unwrap();
    assert!(number(with, "covered") > 0 && with["served"].as_f64() >= Some(0.9), "{with}");
    assert!(number(with, "repaid") > 0, "{with}");
    assert_eq!(number(with, "advanced"), number(with, "repaid") + number(with, "lost"), "{with}");
    assert!(number(without, "approved") < number(without, "covered") && without["advanced"] == 0, "{without}");
    assert!(number(weekend, "covered") > 100 && weekend["served"].as_f64() >= Some(0.99), "{weekend}");

    // 100 customers call twice in each phase, and 50 others once.
    let counts = failover.iter().map(|row| {
        (row["phase"].as_str().unwrap(), row["advance_also"] == true, number(row, "approved"), number(row, "covered"))
    });
    let expected = [
        ("region_down", false, 0, 200),
        ("ordinary", true, 200, 200),
        ("region_down", true, 200, 200),
        ("new_debtors", true, 50, 50),
        ("many_debtors", true, 200, 200),
    ];
    assert_eq!(counts.collect::<Vec<_>>(), expected);
    assert_eq!((number(collection, "debtors"), number(collection, "charged")), (150, 3 * 650));
    assert_eq!(collection["verified"], true);
}

#[tokio::test]
async fn a_redis_is_measured_with_an_archive_and_without() {
    for store in ["redis", "archive"] {
        let measured = bench(&["restart", "--store", store, "--transfers", "20000", "--verify"]).await;
        assert_eq!((&measured[0]["store"], &measured[1]["verified"]), (&store.into(), &true.into()));
        assert!(measured[0]["redis_bytes"].as_u64() > Some(1 << 20), "{measured:?}");
    }
}

#[tokio::test]
async fn a_benchmark_whose_reader_has_left_removes_its_nodes() {
    let directory = tempfile::tempdir().unwrap();
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);

    let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_paxbank"));
    command.args(["bench", "local", "--seconds", "1", "--accounts", "50", "--directory"]).arg(directory.path());
    let status = command.env_remove("PAXBANK_NODES").stdout(writer).status().await.unwrap();

    assert_eq!(status.code(), Some(0));
    assert_eq!(directory.path().read_dir().unwrap().count(), 0, "nothing stays behind");
}

#[tokio::test]
async fn invalid_benchmark_arguments_are_usage_errors() {
    let wrong: [(&[&str], &str); 5] = [
        (&["bench", "till", "--verify"], "till does not work with"),
        (&["bench", "local", "--batch", "5"], "--connections"),
        (&["bench", "shortage", "--processes", "1"], "--processes 3"),
        (&["bench", "local", "--kill"], "--verify"),
        (&["bench", "local", "--directory", "/nowhere/at/all"], "/nowhere/at/all"),
    ];
    for (arguments, expected) in wrong {
        let output = paxbank(arguments).await;
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.code() == Some(2) && stderr.contains(expected), "{arguments:?}: {stderr}");
    }
}

#[tokio::test]
async fn sales_are_measured_before_and_while_many_accounts_are_refilled_and_swept() {
    let measured = bench(&["expiry", "--due", "300", "--batch", "1", "--connections", "2"]).await;
    assert_eq!(measured.iter().map(|line| &line["work"]).collect::<Vec<_>>(), ["refilled", "swept"]);
    for line in &measured {
        assert_eq!(line["accounts"], 300);
        for figure in ["seconds", "p99_before_us", "p99_during_us", "sales_during"] {
            assert!(line[figure].as_f64() > Some(0.0), "{line}");
        }
    }
}

//! Compares the tables of limits with the code. Values are compared if the constant is public or a plain number. For
//! all others, the source file and the test must exist.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use paxos_banking::actors::network::{NetworkTiming, PEER_FRAME_BYTES_MAX};
use paxos_banking::ledger::HomeLimits;
use paxos_banking::ledger::block::{NODES_EVER_MAX, NODES_MAX, SITES_MAX};
use paxos_banking::ledger::entry::OPERATION_BYTES_MAX;
use paxos_banking::node::Timing;
use paxos_banking::paxos::handshake::ROUND_MAX;
use paxos_banking::service::listener::CLIENTS_MAX;
use paxos_banking::service::{QUESTION, WINDOW};
use paxos_banking::types::{ACCOUNT_NAME_BYTES_MAX, NODE_NAME_BYTES_MAX};
use paxos_banking::wire::client::{CALL_LIMITS, CHAIN_PAGE_BYTES, LOG_PAGE_MAX, REPLY_BYTES_MAX, TRANSFERS_MAX};

use super::document;

/// Formats a number as the tables do.
fn format_count(number: usize) -> String {
    let digits = number.to_string();
    let groups: Vec<&[u8]> = digits.as_bytes().rchunks(3).rev().collect();
    groups.into_iter().map(|group| str::from_utf8(group).unwrap()).collect::<Vec<_>>().join(",")
}

/// Formats a duration as the tables do.
fn format_time(time: Duration) -> String {
    format!("{} s", time.as_secs_f64())
}

/// Returns the values of public constants by name.
fn public_constants() -> BTreeMap<&'static str, String> {
    let (home, network, timing) = (HomeLimits::default(), NetworkTiming::default(), Timing::default());
    assert_eq!(ROUND_MAX, 1 << 62);
    [
        ("CALL_LIMITS.bytes_max", format_count(CALL_LIMITS.bytes_max)),
        ("CALL_LIMITS.idle", format_time(CALL_LIMITS.idle)),
        ("CALL_LIMITS.finish", format_time(CALL_LIMITS.finish)),
        ("REPLY_BYTES_MAX", format_count(REPLY_BYTES_MAX)),
        ("TRANSFERS_MAX", format_count(TRANSFERS_MAX)),
        ("WINDOW", format_count(WINDOW)),
        ("QUESTION", format_count(QUESTION)),
        ("LOG_PAGE_MAX", format_count(LOG_PAGE_MAX)),
        ("CHAIN_PAGE_BYTES", format_count(CHAIN_PAGE_BYTES)),
        ("CLIENTS_MAX", format_count(CLIENTS_MAX)),
        ("HomeLimits::settle_at_entries", home.settle_at_entries.map(format_count).unwrap()),
        ("Timing::settle_age", timing.settle_age.map(format_time).unwrap()),
        ("HomeLimits::log_entries_max", format_count(home.log_entries_max)),
        ("HomeLimits::waiting_max", format_count(home.waiting_max)),
        ("HomeLimits::settling_max", format_count(home.settling_max)),
        ("HomeLimits::ids_remembered_max", format_count(home.ids_remembered_max)),
        ("HomeLimits::block_bytes_max", format_count(home.block_bytes_max)),
        ("HomeLimits::checkpoint_entries", format_count(home.checkpoint_entries)),
        ("HomeLimits::checkpoint_piece_rows", format_count(home.checkpoint_piece_rows)),
        ("NODE_NAME_BYTES_MAX", format_count(NODE_NAME_BYTES_MAX)),
        ("ACCOUNT_NAME_BYTES_MAX", format_count(ACCOUNT_NAME_BYTES_MAX)),
        ("NODES_MAX", format_count(NODES_MAX)),
        ("SITES_MAX", format_count(SITES_MAX)),
        ("NODES_EVER_MAX", format_count(NODES_EVER_MAX)),
        ("OPERATION_BYTES_MAX", format_count(OPERATION_BYTES_MAX)),
        ("PEER_FRAME_BYTES_MAX", format_count(PEER_FRAME_BYTES_MAX)),
        ("NetworkTiming::connect", format_time(network.connect)),
        ("NetworkTiming::silence", format_time(network.silence)),
        ("NetworkTiming::frame", format_time(network.frame)),
        ("Timing::heartbeat", format_time(timing.heartbeat)),
        ("ReconcileTiming::frame_bytes_max", format_count(timing.reconcile.frame_bytes_max)),
        ("ROUND_MAX", "2<sup>62</sup>".to_owned()),
    ]
    .into()
}

/// Reads the value of a constant from its source file. Returns `None` if it is not a plain number.
fn value_in_source(source: &str, name: &str) -> Option<String> {
    let (_, definition) = source.split_once(&format!("const {name}: "))?;
    let (_, value) = definition.split_once(';')?.0.split_once(" = ")?;
    let value = value.replace('_', "");
    let argument_of = |call: &str| value.strip_prefix(call)?.strip_suffix(')')?.parse().ok();
    if let Some((one, shift)) = value.split_once(" << ") {
        return Some(format_count(one.parse::<usize>().ok()? << shift.parse::<u32>().ok()?));
    }
    let duration = argument_of("Duration::fromsecs(").map(Duration::from_secs);
    let duration = duration.or_else(|| argument_of("Duration::frommillis(").map(Duration::from_millis));
    duration.map(format_time).or_else(|| value.parse().ok().map(format_count))
}

/// Returns the content of all Rust files in a directory and its subdirectories.
fn sources(directory: &Path) -> String {
    let read = |entry: std::io::Result<std::fs::DirEntry>| {
        let path = entry.unwrap().path();
        match path.extension() {
            _ if path.is_dir() => sources(&path),
            Some(extension) if extension == "rs" => std::fs::read_to_string(path).unwrap(),
            _ => String::new(),
        }
    };
    std::fs::read_dir(directory).unwrap().map(read).collect()
}

#[test]
fn the_limits_of_the_document_are_those_of_the_code() {
    let mut known = public_constants();
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let tests = ["src", "tests"].map(|directory| sources(&root.join(directory))).concat();
    for [what, limit, constant, file, test] in document::limits() {
        assert!(test == "-" || tests.contains(&format!("fn {test}(")), "{what}: there is no test {test}");
        let source = std::fs::read_to_string(root.join(&file));
        let source = source.unwrap_or_else(|error| panic!("{what}: {file}: {error}"));
        let name = constant.rsplit(['.', ':']).next().unwrap();
        assert!(source.contains(&format!("{name}: ")), "{what}: {file} has no {constant}");
        if let Some(expected) = known.remove(constant.as_str()).or_else(|| value_in_source(&source, name)) {
            assert_eq!(limit, expected, "{what}");
        }
    }
    assert!(known.is_empty(), "not in the table: {known:?}");
}

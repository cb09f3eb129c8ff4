//! Tests that every answer says what it may lack. The program itself lists its commands and its routes, so a new one
//! must be added here.

use std::collections::BTreeSet;
use std::fs::File;
use std::process::Stdio;

use futures_util::future::join_all;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

use super::backups::Running;
use crate::common::bank::Bank;
use crate::common::commands::{ends, succeeds};
use crate::common::process::PATIENCE;
use crate::common::proxy::Way;
use crate::http::requests::{self as http, Http};

const UNKNOWN_ID: &str = "01ARZ3NDEKTSV4RRFFQ69G5FAV";

/// Commands that read the bank, and the field of their JSON that says what a node lacks while it is cut off. FILE is
/// an export.
const READS: &[(&str, &str)] = &[
    ("accounts", "/incomplete/cut_off"),
    ("balance A", "/sites/0/as_of"),
    ("balance C", "/incomplete/cut_off"),
    ("balance C --at 2099-01-01", "/incomplete/cut_off"),
    ("balance C --read settled", "/incomplete/cut_off"),
    ("chain", "/incomplete/cut_off"),
    ("clearing --from 2026-01-01 --to 2099-01-01", "/incomplete/cut_off"),
    ("debts A", "/as_of"),
    ("doctor", "/problems"),
    ("expiry", "/incomplete/cut_off"),
    ("export --force FILE.new", "/incomplete/cut_off"),
    ("find --reference R-1", "/not_heard/0"),
    ("holds A", "/not_heard/0"),
    ("import FILE --compare", "/not_heard/A"),
    ("journal --from 2026-01-01 --to 2099-01-01", "/incomplete/cut_off"),
    ("members", "/incomplete/cut_off"),
    ("outcome ID", "/reason/not_heard/0"),
    ("payments", "/incomplete/cut_off"),
    ("report --from 2026-01-01 --to 2099-01-01", "/incomplete/cut_off"),
    ("statement C", "/incomplete/cut_off"),
    ("status", "/nodes/C/reason"),
    ("unit", "/incomplete/cut_off"),
    ("verify", "/not_heard/A"),
];

/// Commands that print a stream, and say on stderr that their node is cut off.
const STREAMS: [&str; 3] = ["follow", "export --follow FILE.growing", "shell -c chain"];

/// Commands whose results a cut cannot make incomplete, and that have only their output as a result.
const OTHER_QUERIES: [&str; 7] =
    ["log C", "certs token", "completions bash", "man", "help", "--version", "shell -c status"];

/// Commands that answer with the outcome of their change, or that need files of their own.
const NOT_RUN: &str = "transfer refund cancel run hold charge adjust release supply settle drain open freeze replace close \
                       reopen expire refill init invite upgrade restore check check-history node config genesis demo bench";

async fn cut_off_c(bank: &Bank) {
    bank.set_around("C", Way::Cut);
    succeeds(bank, "transfer A C 1 --wait settled").await;
    bank.until("C", |status| status.peers_up.is_empty()).await;
}

fn hide_a_and_b(bank: &Bank) {
    for name in ["A", "B"] {
        bank.client_way(name).set(Way::Cut);
    }
}

#[tokio::test]
async fn every_command_says_that_its_node_is_cut_off_and_fails_if_its_answer_is_lost() {
    let bank = http::bank(100, &[]).await;
    let help = String::from_utf8(bank.paxbank(&["--help"]).await.stdout).unwrap();
    let (commands, _) = help.split_once("Options:").unwrap();
    let listed = commands.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let covered = READS.iter().map(|(command, _)| *command).chain(STREAMS).chain(OTHER_QUERIES);
    let covered: BTreeSet<_> = covered.filter_map(|line| line.split(' ').next()).chain(NOT_RUN.split(' ')).collect();
    assert_eq!(listed.filter(|name| !covered.contains(name)).collect::<Vec<_>>(), [""; 0]);

    let file = bank.store_directory("bank.jsonl").display().to_string();
    let line = |command: &str| command.replace("FILE", &file).replace("ID", UNKNOWN_ID);
    succeeds(&bank, "transfer A C 1 --wait settled").await;
    bank.settled().await;
    succeeds(&bank, &line("export FILE")).await;
    let all = bank.addresses();
    // These fail for their own reasons, or have a file as their result.
    let is_query = |command: &&str| !["find", "outcome", "export"].iter().any(|name| command.starts_with(name));
    for command in READS.iter().map(|(command, _)| *command).filter(is_query).chain(OTHER_QUERIES) {
        let mut query = Running::start(&all, &line(command), File::create("/dev/full").unwrap());
        query.says("the result cannot be written").await;
        assert_eq!(query.status().await, Some(2), "{command}");
    }

    cut_off_c(&bank).await;
    hide_a_and_b(&bank);
    let at_c = bank.client_address("C");
    let read = async |(command, field): &(&str, &str)| {
        let mut paxbank = Command::new(env!("CARGO_BIN_EXE_paxbank"));
        paxbank.args(line(command).split(' ')).args(["--output", "json", "--nodes", &at_c]);
        let answer: Value = serde_json::from_slice(&paxbank.output().await.unwrap().stdout).unwrap();
        let is_said = answer.pointer(field).is_some_and(|said| ![json!(null), json!(false), json!(0)].contains(said));
        assert!(is_said, "{command} lacks {field}: {answer}");
    };
    join_all(READS.iter().map(read)).await;
    for command in STREAMS {
        let before = Running::start(&at_c, &line(command), Stdio::null()).says("node C is offline").await;
        assert!(!before.contains("up to date"), "{command}: {before}");
    }
}

#[tokio::test]
async fn every_route_says_that_its_node_is_cut_off_and_answers_after_a_read_of_a_longer_chain() {
    let bank = http::bank(100, &["C"]).await;
    let at_c = Http::of(&bank, "C").await;
    succeeds(&bank, "transfer A C 1 --wait settled").await;
    let height = bank.settled().await;
    let head = async |path: &str| {
        let mut curl = at_c.curl(path, &["--include", "--no-buffer"]).stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(curl.stdout.take().unwrap()).lines();
        let mut head = String::new();
        while let Some(line) = lines.next_line().await.unwrap().filter(|line| !line.is_empty()) {
            head += &line;
        }
        head
    };
    let mut stream = at_c.curl("/v1/events", &["--no-buffer"]).stdout(Stdio::piped()).spawn().unwrap();
    let mut events = BufReader::new(stream.stdout.take().unwrap()).lines();
    let mut next_position = async || loop {
        let line = timeout(PATIENCE, events.next_line()).await.unwrap().unwrap().unwrap();
        if let Some(data) = line.strip_prefix("data: ") {
            return serde_json::from_str::<Value>(data).unwrap();
        }
    };
    assert_eq!(next_position().await, json!({ "height": height }));
    assert!(!head("/v1/blocks").await.contains("paxbank-incomplete"));

    cut_off_c(&bank).await;
    assert_eq!(next_position().await["incomplete"]["cut_off"], true);
    assert!(at_c.get("/v1/accounts/A").await.1["height"].as_u64() > Some(height.0));
    hide_a_and_b(&bank);

    let document = at_c.get("/openapi.json").await.1;
    let routes = document["paths"].as_object().unwrap().iter();
    let reads = routes.filter(|(route, methods)| route.starts_with("/v1/") && methods["get"].is_object());
    let check = async |(route, _): (&String, _)| {
        let query = match route.as_str() {
            "/v1/journal" | "/v1/report" | "/v1/report.csv" => "?from_ms=3600000000000&to_ms=3600003600000",
            "/v1/turnover" => "?from_ms=3600000000000&to_ms=3600003600000&account=C",
            "/v1/transfers" => "?reference=R-1",
            _ => "",
        };
        let path = route.replace("{account}", "C").replace("{node}", "C").replace("{height}", "99");
        let head = head(&(path.replace("{id}", UNKNOWN_ID) + query)).await;
        assert!(head.contains("paxbank-incomplete: node C is offline"), "{route}: {head}");
    };
    join_all(reads.map(check)).await;
    for path in ["/v1/blocks", "/v1/expiry", "/v1/members"] {
        assert_eq!(at_c.get(path).await.1["incomplete"]["cut_off"], true, "{path}");
    }
}

#[tokio::test]
async fn settled_balances_and_a_continued_pay_out_report_what_an_offline_site_has() {
    let mut bank = http::bank(100, &["A"]).await;
    succeeds(&bank, "transfer A band@A 80 --open --wait settled").await;
    succeeds(&bank, "transfer band@A C 5 --at C --wait settled").await;
    bank.settled().await;
    bank.kill("C").await;
    bank.until("A", |status| status.peers_up.len() == 1).await;
    for command in ["balance A --read settled", "balance A --at 2099-01-01"] {
        assert_eq!(succeeds(&bank, command).await["incomplete"]["not_heard"], json!(["C"]), "{command}");
    }
    let over_http = Http::of(&bank, "A").await.get("/v1/accounts/A?read=settled").await.1;
    assert_eq!(over_http["incomplete"]["not_heard"], json!(["C"]));

    let file = bank.store_directory("out.csv");
    std::fs::write(&file, "from,to\nband@A,A\n").unwrap();
    let run = format!("run {} --all --reference end", file.display());
    let held_back = ends(&bank, 3, &run).await;
    assert!(held_back.to_string().contains("has funds at C, which is unreachable"), "{held_back}");

    // Only --alone pays out a part, and no repetition calls that a success.
    let first = ends(&bank, 1, &format!("{run} --alone")).await;
    assert_eq!((&first["not_emptied"], &first["paid_before"]), (&json!(1), &json!(0)), "{first}");
    bank.run("C").await;
    bank.all_ready().await;
    let again = ends(&bank, 1, &run).await;
    assert_eq!(again["not_emptied"], 1, "{again}");
    assert_eq!(again["transfers"][0]["balance"], first["transfers"][0]["out_of_reach"]);
    assert!(succeeds(&bank, &format!("{run}-2")).await["not_emptied"].is_null());
}

//! Tests of `paxbank follow --payments`, and of the recipes in the manual that store its lines.

use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::time::{Instant, sleep, timeout};

use crate::bank::{Bank, Stores};
use crate::postgres::Postgres;
use crate::process::PATIENCE;
use crate::shares::run_json;

async fn run(bank: &Bank, command: &str) {
    let (status, answer) = run_json(bank, command).await;
    assert_eq!(status, 0, "{command}: {answer}");
}

/// Returns the lines of `paxbank follow --payments` with these arguments.
async fn follow(bank: &Bank, arguments: &[&str]) -> Vec<Value> {
    let output = bank.paxbank(&[&["follow", "--payments"], arguments].concat()).await;
    assert!(output.status.success(), "{arguments:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap().lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[tokio::test]
async fn the_feed_has_each_payment_once_and_continues_from_any_position() {
    let (bank, directory) = (Bank::start(Stores::Redb, 1_000).await, tempfile::tempdir().unwrap());
    let [file, position] = ["two.csv", "position"].map(|name| directory.path().join(name).display().to_string());
    run(&bank, "open ann@A --wait settled").await;
    run(&bank, "transfer A ann@A 50 --wait settled").await;
    run(&bank, "transfer ann@A B 5 --at B --wait settled").await;
    // These two share a block.
    std::fs::write(&file, "from,to,amount\nA,C,1\nA,C,2\n").unwrap();
    run(&bank, &format!("run {file} --together")).await;
    bank.settled().await;

    let all = follow(&bank, &["--from", "1", "--after", "", "--count", "4"]).await;
    let fields = |line: &Value| ["from", "at", "to", "amount"].map(|field| line["data"][field].clone());
    let expected = json!([["A", null, "ann@A", 50], ["ann@A", "B", "B", 5], ["A", null, "C", 1], ["A", null, "C", 2]]);
    assert_eq!(json!(all.iter().map(fields).collect::<Vec<_>>()), expected);
    for pair in all.windows(2) {
        let after = pair[0]["position"].as_str().unwrap();
        assert_eq!(follow(&bank, &["--from", "1", "--after", after, "--count", "1"]).await, pair[1..]);
    }
    assert_eq!(follow(&bank, &["--from", "1", "--position", &position, "--count", "3"]).await, all[..3]);
    assert_eq!(follow(&bank, &["--from", "1", "--position", &position, "--count", "1"]).await, all[3..]);
    assert_eq!(follow(&bank, &["--from", "1", "--account", "B", "--count", "1"]).await, all[1..2]);

    let foreign = bank.paxbank(&["follow", "--payments", "--after", "msg_0123456789abcdef_2_0"]).await;
    assert_eq!((foreign.status.code(), foreign.stdout.len()), (Some(2), 0));
    assert!(String::from_utf8(foreign.stderr).unwrap().contains("belongs to another bank"));
}

/// Returns the first code block of this language below a heading of the manual.
fn recipe(heading: &str, language: &str) -> String {
    let page = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/webhooks.md")).unwrap();
    let (_, section) = page.split_once(&format!("# {heading}\n")).unwrap();
    let (_, code) = section.split_once(&format!("```{language}\n")).unwrap();
    code.split_once("```").unwrap().0.to_owned()
}

/// A running script. Dropping it kills all its processes.
struct Script(Child);

impl Script {
    fn start(bank: &Bank, heading: &str, environment: &[(&str, &str)]) -> Self {
        let programs = Path::new(env!("CARGO_BIN_EXE_paxbank")).parent().unwrap();
        let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
        // `timeout` would leave the process group.
        let script = recipe(heading, "bash").replace("timeout ", "timeout --foreground ");
        let mut bash = Command::new("bash");
        bash.args(["-c", &script]).env("PATH", path).env("PAXBANK_NODES", bank.addresses());
        Self(bash.envs(environment.iter().copied()).stdin(Stdio::null()).process_group(0).spawn().unwrap())
    }
}

impl Drop for Script {
    fn drop(&mut self) {
        Command::new("bash").args(["-c", &format!("kill -KILL -- -{}", self.0.id())]).status().unwrap();
        self.0.wait().unwrap();
    }
}

/// Repeats a check until it returns a value.
async fn until<T>(check: impl AsyncFn() -> Result<T, String>) -> T {
    let began = Instant::now();
    loop {
        match check().await {
            Ok(value) => return value,
            Err(last) => assert!(began.elapsed() < PATIENCE, "{last}"),
        }
        sleep(Duration::from_millis(100)).await;
    }
}

/// Pays each of these amounts once, and settles them.
async fn pay(bank: &Bank, amounts: std::ops::RangeInclusive<u64>) {
    let file = tempfile::NamedTempFile::new().unwrap();
    let rows: Vec<_> = amounts.map(|amount| format!("A,B,{amount}")).collect();
    std::fs::write(&file, format!("from,to,amount\n{}\n", rows.join("\n"))).unwrap();
    run(bank, &format!("run {}", file.path().display())).await;
    bank.settled().await;
}

#[tokio::test]
async fn a_table_in_postgresql_has_each_payment_once_across_kills_of_either_side() {
    const RECIPE: &str = "Payments in PostgreSQL";
    const NOTE: &str = r"');$$\!:x€";
    let (bank, mut postgres) = (Bank::start(Stores::Redb, 1_000_000).await, Postgres::new());
    until(async || postgres.query(&recipe(RECIPE, "sql")).await).await;
    let has_rows = async |postgres: &Postgres, least: u64| {
        let count: u64 = postgres.query("SELECT count(*) FROM payments").await?.trim().parse().unwrap();
        if count >= least { Ok(()) } else { Err(format!("{count} rows instead of {least}")) }
    };
    run(&bank, &format!("transfer A C 1 --at B --note {NOTE}")).await;
    pay(&bank, 2..=300).await;
    let script = Script::start(&bank, RECIPE, &postgres.environment());
    until(async || has_rows(&postgres, 1).await).await;
    drop(script);

    let _script = Script::start(&bank, RECIPE, &postgres.environment());
    pay(&bank, 301..=600).await;
    until(async || has_rows(&postgres, 301).await).await;
    postgres.crash();
    pay(&bank, 601..=601).await;
    postgres.start();
    until(async || has_rows(&postgres, 601).await).await;
    let sums = postgres.query("SELECT count(*), count(DISTINCT amount), sum(amount) FROM payments").await;
    assert_eq!(sums.unwrap(), format!("601|601|{}\n", 601 * 602 / 2));
    let first = postgres.query("SELECT payer, site, payee, note FROM payments WHERE amount = 1").await;
    assert_eq!(first.unwrap(), format!("A|B|C|{NOTE}\n"));
}

#[tokio::test]
async fn a_topic_of_kafka_gets_the_same_lines_and_continues_after_its_last_one() {
    let kcat = |arguments: String| {
        let mut kcat = tokio::process::Command::new("kcat");
        kcat.args(arguments.split(' ')).kill_on_drop(true);
        kcat
    };
    // The mock cluster replaces the given broker, and lives as long as this producer waits for its input.
    let mut mock = kcat("-P -t idle -b 127.0.0.1:1 -X test.mock.num.brokers=1".to_owned());
    let mut mock = mock.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("tests/all.sh installs kcat");
    let mut log = BufReader::new(mock.stderr.take().unwrap()).lines();
    let brokers = loop {
        let line = timeout(PATIENCE, log.next_line()).await.unwrap().unwrap().unwrap();
        if let Some((_, address)) = line.split_once("replaced with ") {
            break address.to_owned();
        }
    };
    let messages = async |least: usize| {
        let output = kcat(format!("-C -b {brokers} -t payments -p 0 -e -q")).output().await.unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        let lines: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        if lines.len() >= least { Ok(lines) } else { Err(text) }
    };
    let bank = Bank::start(Stores::Redb, 1_000).await;
    let _script = Script::start(&bank, "Payments in Kafka", &[("BROKERS", &brokers)]);
    pay(&bank, 1..=2).await;
    until(async || messages(2).await).await;
    pay(&bank, 3..=3).await;
    assert_eq!(until(async || messages(3).await).await, follow(&bank, &["--from", "1", "--count", "3"]).await);
}

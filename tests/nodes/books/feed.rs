//! Tests of `paxbank follow --payments`, and of the recipes in the manual that store its lines.

use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader, Lines};
use tokio::process::ChildStderr;
use tokio::time::{Instant, sleep, timeout};

use crate::common::bank::{Bank, Stores};
use crate::common::commands::{run_json, succeeds};
use crate::common::disk::FaultyDisk;
use crate::common::process::PATIENCE;
use crate::manual::markdown;
use crate::postgres::Postgres;

/// Returns the lines of `paxbank follow --payments` with these arguments.
async fn follow(bank: &Bank, arguments: &[&str]) -> Vec<Value> {
    let output = bank.paxbank(&[&["follow", "--payments"], arguments].concat()).await;
    assert!(output.status.success(), "{arguments:?}: {output:?}");
    lines(&String::from_utf8(output.stdout).unwrap())
}

fn lines(text: &str) -> Vec<Value> {
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn paxbank(bank: &Bank) -> tokio::process::Command {
    let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_paxbank"));
    command.env("PAXBANK_NODES", bank.addresses()).kill_on_drop(true);
    command
}

#[tokio::test]
async fn the_feed_has_each_payment_once_and_continues_from_any_position() {
    let (bank, directory) = (Bank::start(Stores::Redb, 1_000).await, tempfile::tempdir().unwrap());
    let [file, position] = ["two.csv", "position"].map(|name| directory.path().join(name).display().to_string());
    succeeds(&bank, "open ann@A --wait settled").await;
    succeeds(&bank, "transfer A ann@A 50 --wait settled").await;
    succeeds(&bank, "transfer ann@A B 5 --at B --wait settled").await;
    // These two share a block.
    std::fs::write(&file, "from,to,amount\nA,C,1\nA,C,2\n").unwrap();
    succeeds(&bank, &format!("run {file} --together --no-reference")).await;
    bank.settled().await;

    let all = follow(&bank, &["--from", "1", "--after", "", "--count", "4"]).await;
    let fields = |line: &Value| ["from", "at", "to", "amount"].map(|field| line["data"][field].clone());
    let expected = json!([["A", null, "ann@A", 50], ["ann@A", "B", "B", 5], ["A", null, "C", 1], ["A", null, "C", 2]]);
    assert_eq!(json!(all.iter().map(fields).collect::<Vec<_>>()), expected);
    for pair in all.windows(2) {
        let after = pair[0]["position"].as_str().unwrap();
        assert_eq!(follow(&bank, &["--from", "1", "--after", after, "--count", "1"]).await, pair[1..]);
    }

    // The output of this test is a pipe, which only the command of `--exec` may have.
    let piped = bank.paxbank(&["follow", "--payments", "--from", "1", "--position", &position, "--count", "1"]).await;
    assert_eq!((piped.status.code(), piped.stdout.len(), Path::new(&position).exists()), (Some(2), 0, false));
    assert!(String::from_utf8(piped.stderr).unwrap().contains("--exec"));
    let resuming = ["--from", "1", "--position", &position, "--exec", "cat", "--count"];
    assert_eq!(follow(&bank, &[&resuming[..], &["3"]].concat()).await, all[..3]);
    assert_eq!(follow(&bank, &[&resuming[..], &["1"]].concat()).await, all[3..]);
    assert_eq!(follow(&bank, &["--from", "1", "--account", "B", "--count", "1"]).await, all[1..2]);

    let foreign = bank.paxbank(&["follow", "--payments", "--after", "msg_0123456789abcdef_2_0"]).await;
    assert_eq!((foreign.status.code(), foreign.stdout.len()), (Some(2), 0));
    assert!(String::from_utf8(foreign.stderr).unwrap().contains("belongs to another bank"));
}

/// Returns the amount of each line, and the balances of its payer and its payee.
fn balances(lines: &[Value]) -> Value {
    lines.iter().map(|line| json!(["amount", "from_balance", "to_balance"].map(|field| &line["data"][field]))).collect()
}

#[tokio::test]
async fn balances_depend_neither_on_the_start_nor_on_the_filter() {
    let (bank, directory) = (Bank::start(Stores::Redb, 1_000).await, tempfile::tempdir().unwrap());
    let [file, position] = ["two.csv", "position"].map(|name| directory.path().join(name).display().to_string());
    succeeds(&bank, "supply 3500 --at A").await;
    succeeds(&bank, "transfer A B 5 --at B --wait settled").await;
    succeeds(&bank, "hold A B 100 --wait settled").await;
    // These two share a block.
    std::fs::write(&file, "from,to,amount\nA,B,1\nA,C,2\n").unwrap();
    succeeds(&bank, &format!("run {file} --together --no-reference")).await;
    bank.settled().await;

    let one = async |arguments: &[&str]| follow(&bank, &[&["--balances", "--count", "1"], arguments].concat()).await;
    let all = follow(&bank, &["--balances", "--from", "1", "--count", "3"]).await;
    assert_eq!(balances(&all), json!([[5, 1_495, 1_005], [1, 1_494, 1_006], [2, 1_492, 1_002]]));

    assert_eq!(one(&["--from", &all[1]["data"]["height"].to_string()]).await, all[1..2]);
    assert_eq!(one(&["--after", all[1]["position"].as_str().unwrap()]).await, all[2..]);
    assert_eq!(one(&["--from", "1", "--account", "C"]).await, all[2..]);
    for line in all.chunks(1) {
        assert_eq!(one(&["--from", "1", "--position", &position, "--exec", "cat"]).await, line);
    }
    assert_eq!(bank.paxbank(&["follow", "--balances"]).await.status.code(), Some(2));
}

#[tokio::test]
async fn balances_continue_through_an_outage_and_a_restore() {
    let (mut bank, directory) = (Bank::start(Stores::Redb, 1_000).await, tempfile::tempdir().unwrap());
    let (position, backup) = (directory.path().join("position"), directory.path().join("backup"));
    pay(&bank, 1..=1).await;

    // The follower starts at the end of the chain.
    let mut follower = paxbank(&bank);
    follower.args(["follow", "--payments", "--balances", "--exec", "cat >> lines", "--position"]).arg(&position);
    let _follower = follower.current_dir(directory.path()).spawn().unwrap();
    let printed =
        async |count: usize| lines(&until(async || text_with_lines(&directory.path().join("lines"), count)).await);
    until(async || text_with_lines(&position, 1)).await;
    pay(&bank, 2..=2).await;
    printed(1).await;

    succeeds(&bank, &format!("export {}", backup.display())).await;
    restore(&mut bank, &backup).await;
    succeeds(&bank, "transfer A B 3 --wait settled").await;

    let live = printed(2).await;
    assert_eq!(balances(&live), json!([[2, 997, 1_003], [3, 994, 1_006]]));
    assert_eq!(follow(&bank, &["--balances", "--from", "1", "--count", "3"]).await[1..], live);
}

/// Kills all nodes, and restores the bank at A. Returns the fork.
async fn restore(bank: &mut Bank, backup: &Path) -> Value {
    for name in ["A", "B", "C"] {
        bank.kill(name).await;
    }
    let restored = backup.with_file_name("new").display().to_string();
    let command = format!("restore {} --continue --voters A --out {restored}", backup.display());
    let (_, mut report) = run_json(bank, &command).await;

    std::fs::remove_dir_all(bank.store_directory("A")).unwrap();
    let mut arguments = bank.arguments("A");
    let opening = arguments.iter().position(|argument| argument == "--opening").unwrap();
    arguments.splice(opening..opening + 2, ["--restored".to_owned(), restored]);
    bank.run_with("A", &arguments).await;
    bank.ready("A").await;
    report["fork"].take()
}

#[tokio::test]
async fn a_command_gets_a_batch_again_until_it_succeeds() {
    let (bank, directory) = (Bank::start(Stores::Redb, 1_000_000).await, tempfile::tempdir().unwrap());
    let folder = directory.path().display();
    let read = |name: &str| std::fs::read_to_string(directory.path().join(name)).unwrap();
    pay(&bank, 1..=1_002).await;
    let all = follow(&bank, &["--from", "1", "--count", "1002"]).await;
    let position = format!("{folder}/position");
    let fails_once = format!("cd {folder}; mkdir failed && exit 7; tee -a stored | wc -l >> sizes");
    let run = ["--from", "1", "--position", &position, "--exec", &fails_once, "--count"];
    for count in ["1001", "1"] {
        assert_eq!(follow(&bank, &[&run[..], &[count]].concat()).await, [Value::Null; 0]);
    }
    assert_eq!((lines(&read("stored")), read("sizes")), (all.clone(), "1000\n1\n1\n".to_owned()));

    // A reader that keeps the position is asked for it after a failure.
    let (after, fails) = (all[4]["position"].as_str().unwrap(), "echo $PAXBANK_AFTER; exit 7");
    let failed = bank.paxbank(&["follow", "--payments", "--after", after, "--exec", fails]).await;
    assert_eq!((failed.status.code(), failed.stdout), (Some(1), format!("{after}\n").into_bytes()));
    assert_eq!(bank.paxbank(&["follow", "--payments", "--exec", " "]).await.status.code(), Some(2));
}

#[tokio::test]
async fn the_position_is_never_ahead_of_what_the_output_file_has_synced() {
    let (bank, directory) = (Bank::start(Stores::Redb, 1_000).await, tempfile::tempdir().unwrap());
    let (disk, file) = (FaultyDisk::new(), directory.path().join("payments.jsonl"));
    let append = async |count: &str| {
        let mut command = paxbank(&bank);
        command.args(["follow", "--payments", "--from", "1", "--position", "position", "--count", count]);
        command.current_dir(directory.path()).envs(disk.environment());
        command.stdout(std::fs::File::options().append(true).create(true).open(&file).unwrap()).spawn().unwrap()
    };
    let mut follower = append("2").await;
    pay(&bank, 1..=1).await;
    let synced = until(async || text_with_lines(&file, 1)).await;
    until(async || has_moved(&directory.path().join("position"), &lines(&synced)[0])).await;
    disk.fails_to_sync();
    pay(&bank, 2..=2).await;
    assert_eq!(timeout(PATIENCE, follower.wait()).await.unwrap().unwrap().code(), Some(2));

    // The power fails, and leaves a part of the line that was not synced.
    disk.works();
    std::fs::write(&file, &text_with_lines(&file, 2).unwrap()[..synced.len() + 30]).unwrap();
    assert!(timeout(PATIENCE, append("1").await.wait()).await.unwrap().unwrap().success());

    // An editor has removed the last line feed. That line is complete, and stays.
    std::fs::write(&file, text_with_lines(&file, 2).unwrap().trim_end()).unwrap();
    pay(&bank, 3..=3).await;
    assert!(timeout(PATIENCE, append("1").await.wait()).await.unwrap().unwrap().success());
    assert_eq!(lines(&text_with_lines(&file, 3).unwrap()), follow(&bank, &["--from", "1", "--count", "3"]).await);
}

fn text_with_lines(file: &Path, least: usize) -> Result<String, String> {
    let text = std::fs::read_to_string(file).unwrap_or_default();
    if text.matches('\n').count() >= least { Ok(text) } else { Err(text) }
}

/// Checks that a position file has passed the block of this line.
fn has_moved(position: &Path, line: &Value) -> Result<(), String> {
    let text = text_with_lines(position, 1)?;
    let is_past = |position: Value| position["height"].as_u64() > line["data"]["height"].as_u64();
    if serde_json::from_str(&text).is_ok_and(is_past) { Ok(()) } else { Err(text) }
}

#[tokio::test]
async fn a_follower_of_a_quiet_bank_ends_when_its_reader_has_gone() {
    let bank = Bank::start(Stores::Redb, 1_000).await;
    for arguments in [&["follow"][..], &["follow", "--payments"]] {
        let mut follower = paxbank(&bank).args(arguments).stdout(Stdio::piped()).spawn().unwrap();
        drop(follower.stdout.take());
        assert!(timeout(PATIENCE, follower.wait()).await.expect("it ends").unwrap().success());
    }
}

/// Returns the first code block of this language below a heading of the guide or its reference.
fn recipe(heading: &str, language: &str) -> String {
    let pages = ["docs/guides/feeds.md", "docs/reference/events.md"].map(markdown::page);
    let (_, section) = pages.iter().find_map(|page| page.split_once(&format!("# {heading}\n"))).unwrap();
    let (_, code) = section.split_once(&format!("```{language}\n")).unwrap();
    code.split_once("```").unwrap().0.to_owned()
}

/// A running script. Dropping it kills all its processes.
struct Script(Child);

impl Script {
    fn start(bank: &Bank, heading: &str, directory: &Path, environment: &[(&str, &str)]) -> Self {
        let programs = Path::new(env!("CARGO_BIN_EXE_paxbank")).parent().unwrap();
        let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
        let (script, log) = (recipe(heading, "bash"), std::fs::File::create(directory.join("log")).unwrap());
        let mut bash = Command::new("bash");
        bash.args(["-c", &script]).env("PATH", path).env("PAXBANK_NODES", bank.addresses());
        bash.current_dir(directory).stderr(log);
        Self(bash.envs(environment.iter().copied()).stdin(Stdio::null()).process_group(0).spawn().unwrap())
    }

    /// Returns the number of the script's `paxbank` processes.
    fn followers(&self) -> usize {
        let stats = std::fs::read_dir("/proc").unwrap().flatten().map(|process| process.path().join("stat"));
        let group = |stat: String| stat.split_once("(paxbank) ")?.1.split(' ').nth(2)?.parse::<u32>().ok();
        stats.filter_map(|stat| group(std::fs::read_to_string(stat).ok()?)).filter(|id| *id == self.0.id()).count()
    }
}

/// Waits until the script in `directory` has reported this text so many times.
async fn reported(directory: &Path, text: &str, times: usize) {
    let log = || std::fs::read_to_string(directory.join("log")).unwrap();
    until(async || if log().matches(text).count() >= times { Ok(()) } else { Err(log()) }).await;
}

impl Drop for Script {
    fn drop(&mut self) {
        if self.0.try_wait().unwrap().is_none() {
            Command::new("bash").args(["-c", &format!("kill -KILL -- -{}", self.0.id())]).status().unwrap();
        }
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
    // A run looks for the records of unfinished runs in its folder, so other tests must not share that.
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("payments.csv");
    let rows: Vec<_> = amounts.map(|amount| format!("A,B,{amount}")).collect();
    std::fs::write(&file, format!("from,to,amount\n{}\n", rows.join("\n"))).unwrap();
    succeeds(bank, &format!("run {} --window 1000 --no-reference", file.display())).await;
    bank.settled().await;
}

#[tokio::test]
async fn a_table_in_postgresql_has_each_payment_once_across_kills_of_either_side() {
    const RECIPE: &str = "Payments in PostgreSQL";
    const NOTE: &str = r"');$$\!:x€";
    let (bank, mut postgres) = (Bank::start(Stores::Redb, 1_000_000).await, Postgres::new());
    until(async || postgres.query(&recipe(RECIPE, "sql")).await).await;
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let has_rows = async |postgres: &Postgres, least: u64| {
        let count: u64 = postgres.query("SELECT count(*) FROM payments").await?.trim().parse().unwrap();
        if count >= least { Ok(()) } else { Err(format!("{count} rows instead of {least}")) }
    };
    succeeds(&bank, &format!("transfer A C 1 --at B --note {NOTE}")).await;
    pay(&bank, 2..=300).await;
    let script = Script::start(&bank, RECIPE, directory, &postgres.environment());
    until(async || has_rows(&postgres, 1).await).await;
    drop(script);

    let script = Script::start(&bank, RECIPE, directory, &postgres.environment());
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

    // A failover loses the last rows, and the new server is read-only at first.
    let last_rows = "SELECT number FROM payments ORDER BY number DESC LIMIT 10";
    postgres.query(&format!("DELETE FROM payments WHERE number IN ({last_rows})")).await.unwrap();
    postgres.query("ALTER DATABASE postgres SET default_transaction_read_only = on").await.unwrap();
    pay(&bank, 602..=602).await;
    reported(directory, "read-only", 2).await;
    assert!(script.followers() <= 1);
    postgres.query("BEGIN READ WRITE; ALTER DATABASE postgres RESET ALL; COMMIT").await.unwrap();
    until(async || has_rows(&postgres, 602).await).await;

    // A double cannot represent this amount, which is 2^53 + 1.
    succeeds(&bank, "supply 9007199254740993 --at C").await;
    let _load = Script::start(&bank, "Balances in PostgreSQL", directory, &postgres.environment());
    let mut expected = String::new();
    for name in ["A", "B", "C"] {
        expected += &format!("{name}|{}\n", run_json(&bank, &format!("balance {name}")).await.1["total"]);
    }
    let sums = recipe("Balances in PostgreSQL", "sql");
    until(async || postgres.query(&sums).await.and_then(|found| if found == expected { Ok(()) } else { Err(found) }))
        .await;
}

#[tokio::test]
async fn a_table_in_postgresql_continues_after_a_restore_without_the_rows_above_the_fork() {
    const RECIPE: &str = "Payments in PostgreSQL";
    let (mut bank, postgres) = (Bank::start(Stores::Redb, 1_000).await, Postgres::new());
    let directory = tempfile::tempdir().unwrap();
    let (directory, folder) = (directory.path(), directory.path().display());
    let has_amounts = async |expected: &str| {
        let found = postgres.query("SELECT amount FROM payments ORDER BY number").await?;
        if found == expected { Ok(()) } else { Err(found) }
    };
    until(async || postgres.query(&recipe(RECIPE, "sql")).await).await;
    let _script = Script::start(&bank, RECIPE, directory, &postgres.environment());
    pay(&bank, 1..=1).await;
    succeeds(&bank, &format!("export {folder}/backup")).await;
    pay(&bank, 2..=2).await;
    until(async || has_amounts("1\n2\n").await).await;

    let fork = restore(&mut bank, &directory.join("backup")).await;
    succeeds(&bank, "transfer A B 3 --wait settled").await;
    reported(directory, &format!("forks at block {fork}."), 1).await;
    let step = recipe("After a restore", "sql").replace("FORK", &fork.to_string());
    postgres.query(&step).await.unwrap();
    until(async || has_amounts("1\n3\n").await).await;
}

/// The mock cluster of `kcat`. It lives as long as its producer waits for input.
struct Kafka {
    producer: tokio::process::Child,
    brokers: String,
    _log: Lines<BufReader<ChildStderr>>,
}

impl Kafka {
    fn kcat(arguments: &str) -> tokio::process::Command {
        let mut kcat = tokio::process::Command::new("kcat");
        kcat.args(arguments.split(' ')).kill_on_drop(true);
        kcat
    }

    async fn start() -> Self {
        // The mock cluster replaces the given broker.
        let mut kcat = Self::kcat("-P -t idle -b 127.0.0.1:1 -X test.mock.num.brokers=1");
        let mut producer =
            kcat.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("tests/all.sh installs kcat");
        let mut log = BufReader::new(producer.stderr.take().unwrap()).lines();
        loop {
            let line = timeout(PATIENCE, log.next_line()).await.unwrap().unwrap().unwrap();
            if let Some((_, address)) = line.split_once("replaced with ") {
                return Self { producer, brokers: address.to_owned(), _log: log };
            }
        }
    }

    fn signal(&self, name: &str) {
        let kill = format!("kill -{name} {}", self.producer.id().unwrap());
        assert!(Command::new("sh").args(["-c", &kill]).status().unwrap().success());
    }

    /// Waits for this number of messages, and returns all.
    async fn messages(&self, least: usize) -> Vec<Value> {
        let read = async || {
            let output = Self::kcat(&format!("-C -b {} -t payments -p 0 -e -q", self.brokers)).output().await.unwrap();
            let text = String::from_utf8(output.stdout).unwrap();
            if text.lines().count() >= least { Ok(lines(&text)) } else { Err(text) }
        };
        until(read).await
    }
}

#[tokio::test]
async fn a_topic_of_kafka_gets_a_failed_write_again_and_no_history_when_it_is_empty() {
    const RECIPE: &str = "Payments in Kafka";
    let (bank, kafka) = (Bank::start(Stores::Redb, 1_000).await, Kafka::start().await);
    let directory = tempfile::tempdir().unwrap();
    let (directory, settings) = (directory.path(), directory.path().join("kcat.conf"));
    std::fs::write(&settings, "message.timeout.ms=200\n").unwrap();
    kafka.signal("STOP");
    let environment = [("BROKERS", &*kafka.brokers), ("KCAT_CONFIG", settings.to_str().unwrap())];
    let script = Script::start(&bank, RECIPE, directory, &environment);
    pay(&bank, 1..=2).await;
    reported(directory, "the command of --exec has failed", 1).await;
    std::fs::write(&settings, "").unwrap();
    kafka.signal("CONT");
    let sent = kafka.messages(2).await;
    until(async || has_moved(&directory.join("kafka.position"), &sent[1])).await;
    drop(script);

    // Retention has emptied the topic.
    let emptied = Kafka::start().await;
    pay(&bank, 3..=3).await;
    let _script = Script::start(&bank, RECIPE, directory, &[("BROKERS", &emptied.brokers)]);
    assert_eq!([sent, emptied.messages(1).await].concat(), follow(&bank, &["--from", "1", "--count", "3"]).await);
}

//! Tests of `paxbank demo`, a bank in one process. Other processes can use it, and it leaves no files behind.

use std::assert_matches;
use std::ops::RangeInclusive;
use std::path::Path;
use std::process::{Output, Stdio};
use std::time::Duration;

use paxos_banking::client::{Client, ClientOptions, Outcome};
use paxos_banking::ledger::{Request, Wait};
use paxos_banking::types::Amount;
use paxos_banking::wire::wall_clock_ms;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::time::timeout;

use crate::common::orders::send_request;
use crate::common::process::PATIENCE;

/// A running demo. Its script continues as long as its stdin is open.
pub struct Demo {
    child: Child,
    script: ChildStdin,
    lines: Lines<BufReader<ChildStdout>>,
    pub nodes: String,
    /// The address of the HTTP API.
    pub url: String,
}

fn command(temporary: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_paxbank"));
    command.arg("demo").args(arguments).env("TMPDIR", temporary).env_remove("RUST_LOG").env_remove("PAXBANK_NODES");
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    command
}

impl Demo {
    /// Starts a demo, and waits until it prints the addresses of its nodes.
    pub async fn start(temporary: &Path, arguments: &[&str]) -> Self {
        Self::start_in(temporary, temporary, arguments).await
    }

    /// Like [`Self::start`], with another working directory than that of the temporary stores.
    pub async fn start_in(directory: &Path, temporary: &Path, arguments: &[&str]) -> Self {
        let mut child = command(temporary, arguments).current_dir(directory).spawn().unwrap();
        let (script, stdout) = (child.stdin.take().unwrap(), child.stdout.take().unwrap());
        let mut lines = BufReader::new(stdout).lines();
        let mut url = String::new();
        let nodes = loop {
            let line =
                timeout(PATIENCE, lines.next_line()).await.unwrap().unwrap().expect("it says where its nodes are");
            if let Some(address) = line.strip_prefix("Web console: ") {
                address.clone_into(&mut url);
            }
            if let Some(nodes) = line.strip_prefix("  export PAXBANK_NODES=") {
                break nodes.to_owned();
            }
        };
        Self { child, script, lines, nodes, url }
    }

    pub async fn line(&mut self) -> String {
        timeout(PATIENCE, self.lines.next_line()).await.unwrap().unwrap().unwrap()
    }

    pub async fn send(&mut self, line: &str) {
        self.script.write_all(format!("{line}\n").as_bytes()).await.unwrap();
    }

    /// Types commands at the prompt, and waits until they have finished. One that fails ends the demo.
    pub async fn run(&mut self, commands: &str) -> Result<(), String> {
        // Commands print any number of lines, so the help for `quit` marks their end.
        self.send(&format!("{commands}\nhelp quit")).await;

        let mut printed = Vec::new();
        while let Some(line) = timeout(PATIENCE, self.lines.next_line()).await.expect(commands).unwrap() {
            if line == "  quit" {
                return Ok(());
            }
            printed.push(line);
        }

        let mut stderr = String::new();
        self.child.stderr.take().unwrap().read_to_string(&mut stderr).await.unwrap();
        Err(format!("{commands}--- has ended the demo, which printed:\n{}\n--- stderr:\n{stderr}", printed.join("\n")))
    }

    fn signal(&self, name: &str) {
        let process = self.child.id().unwrap().to_string();
        assert!(std::process::Command::new("kill").args(["-s", name, &process]).status().unwrap().success());
    }

    /// Waits for the end. Returns the exit status and stderr.
    async fn ended(self) -> (Option<i32>, String) {
        let Self { child, script, .. } = self;
        let output: Output =
            timeout(PATIENCE, child.wait_with_output()).await.expect("it ends in bounded time").unwrap();
        drop(script);
        (output.status.code(), String::from_utf8(output.stderr).unwrap())
    }
}

fn is_empty(directory: &Path) -> bool {
    std::fs::read_dir(directory).unwrap().next().is_none()
}

#[tokio::test]
async fn another_process_joins_in_and_a_signal_ends_it_with_nothing_left() {
    for signal in ["TERM", "INT"] {
        let temporary = tempfile::tempdir().unwrap();
        let mut demo = Demo::start(temporary.path(), &[]).await;
        assert!(!is_empty(temporary.path()), "its stores are there while it runs");
        let other = Command::new(env!("CARGO_BIN_EXE_paxbank"))
            .args(["transfer", "A", "B", "30", "--wait", "settled", "--output", "json"])
            .env("PAXBANK_NODES", &demo.nodes)
            .output()
            .await
            .unwrap();
        let output: Value = serde_json::from_slice(&other.stdout).unwrap();
        assert_eq!((other.status.code(), &output["outcome"]), (Some(0), &json!("approved")), "{output}");
        demo.send("balance B").await;
        let line = demo.line().await;
        assert!(line.starts_with("B  can spend 130; "), "{line}");
        demo.signal(signal);
        let (status, stderr) = demo.ended().await;
        assert_eq!((status, stderr.as_str()), (Some(0), ""));
        assert!(is_empty(temporary.path()), "nothing is left behind");
    }
}

#[tokio::test]
async fn kept_stores_are_intact_and_the_next_demo_continues_with_them() {
    let temporary = tempfile::tempdir().unwrap();
    let kept = temporary.path().join("bank");
    let keep = ["--keep", kept.to_str().unwrap(), "--output", "json", "-c"];
    let output = command(temporary.path(), &[&keep[..], &["A B 30; B C 120; settle"]].concat()).output().await.unwrap();
    let lines: Vec<Value> =
        output.stdout.split(|b| *b == b'\n').filter_map(|l| serde_json::from_slice(l).ok()).collect();
    assert_eq!((output.status.code(), lines.len()), (Some(0), 4), "{lines:?}");
    assert_eq!(lines[0]["directory"], json!(kept.to_str().unwrap()));
    let store = format!("redb:{}", kept.display());
    let check = Command::new(env!("CARGO_BIN_EXE_paxbank")).args(["check", "--store", &store]).output().await.unwrap();
    assert_eq!(check.status.code(), Some(0), "{}", String::from_utf8_lossy(&check.stderr));
    let output = command(temporary.path(), &[&keep[..], &["balance C"]].concat()).output().await.unwrap();
    let balance: Value = serde_json::from_slice(output.stdout.split(|b| *b == b'\n').nth(1).unwrap()).unwrap();
    assert_eq!(balance["spendable"], json!(220), "{balance}");
    let other = [&["--opening", "7"][..], &keep, &["status"]].concat();
    let output = command(temporary.path(), &other).output().await.unwrap();
    assert_eq!(output.status.code(), Some(2), "another bank's stores are left alone");
    assert!(String::from_utf8(output.stdout).unwrap().contains("this store belongs to node A of bank"));
}

#[tokio::test]
async fn an_offline_till_still_counts_its_own_sales_after_the_others_have_made_a_block() {
    let script = "open x@A; transfer A x@A 80 --wait settled; transfer x@A B 10 --till B --wait settled; partition B; \
                  transfer x@A B 20 --till B; transfer x@A A 1 --wait settled; balance x@A --till B";
    let results = results_with(&[], script).await;
    assert_eq!(results.last().unwrap()["total"], 49, "{results:?}");
}

#[tokio::test]
async fn a_retail_demo_has_two_weeks_of_samples_and_never_adds_them_again() {
    const DAY_MS: u64 = 24 * 3_600 * 1_000;
    let temporary = tempfile::tempdir().unwrap();
    let keep = ["--keep", temporary.path().to_str().unwrap()];
    let retail = [&keep[..], &["--retail"]].concat();

    let first = results_with(&retail, "advance 0s; payments").await;
    let now_ms = first[0]["now_ms"].as_u64().unwrap();
    let payments = first[1]["payments"].as_array().unwrap();
    let ages = || payments.iter().map(|payment| (now_ms - payment["time_ms"].as_u64().unwrap()) / DAY_MS);
    assert_eq!((&first[0]["offset_ms"], ages().min()), (&json!(0), Some(0)));
    assert_matches!(ages().max(), Some(12 | 13));

    let sales = payments.iter().filter(|payment| payment["to"].as_str().unwrap().starts_with("sales@"));
    let listed: Vec<_> = sales.map(|sale| sale["time_ms"].as_u64().unwrap()).collect();
    let mut by_time = listed.clone();
    by_time.sort_unstable_by(|one, other| other.cmp(one));
    assert_eq!(listed[..100], by_time[..100]);

    for site in ["A", "B", "C"] {
        let has = |side: &str, name: &str| payments.iter().any(|payment| payment[side] == format!("{name}@{site}"));
        assert!(has("to", "sales") && has("from", "sales") && has("from", "cash"), "{site}");
    }
    for flags in [&retail[..], &keep] {
        assert_eq!(results_with(flags, "payments").await[0]["payments"], first[1]["payments"]);
    }
}

/// Returns the net sales of the accounts whose names begin with `sales`, in a period.
fn net_sales(payments: &[Value], sales: &str, period_ms: RangeInclusive<i64>) -> i64 {
    let in_period = payments.iter().filter(|payment| period_ms.contains(&payment["time_ms"].as_i64().unwrap()));
    let signed = in_period.map(|payment| {
        let is_sales = |side: &str| i64::from(payment[side].as_str().unwrap().starts_with(sales));
        payment["amount"].as_i64().unwrap() * (is_sales("to") - is_sales("from"))
    });
    signed.sum()
}

#[tokio::test]
async fn a_retail_demo_sells_about_as_much_as_a_week_ago_at_any_hour_and_its_cards_have_fixed_balances() {
    const MINUTE_MS: i64 = 60_000;
    const DAY_MS: i64 = 24 * 60 * MINUTE_MS;
    const WEEK_MS: i64 = 7 * DAY_MS;
    const BALANCES: [[u64; 10]; 3] = [
        [5000, 5820, 4480, 5510, 5570, 3400, 3190, 4710, 1960, 20430],
        [5000, 4200, 2400, 3390, 4460, 4340, 4620, 1190, 4810, 22030],
        [5000, 3340, 3690, 3940, 3570, 4840, 2880, 2170, 5400, 22460],
    ];

    for minute_of_day in [2, 9 * 60, 23 * 60 + 30] {
        // The demo gets a time zone in which it is that time of day.
        let utc_ms = wall_clock_ms().cast_signed();
        let ahead = (minute_of_day - utc_ms / MINUTE_MS).rem_euclid(24 * 60);
        let temporary = tempfile::tempdir().unwrap();
        let script = "advance 0s; payments; accounts card-";
        let mut demo = command(temporary.path(), &["--retail", "--output", "json", "-c", script]);
        let output = demo.env("TZ", format!("DEMO-{}:{:02}", ahead / 60, ahead % 60)).output().await.unwrap();
        assert!(output.status.success(), "{output:?}");

        let stdout = String::from_utf8(output.stdout).unwrap();
        let results: Vec<Value> = stdout.lines().skip(1).map(|line| serde_json::from_str(line).unwrap()).collect();
        let cards = results[2]["accounts"].as_array().unwrap();
        assert_eq!(cards.iter().map(|card| card["total"].as_u64().unwrap()).collect::<Vec<_>>(), BALANCES.concat());

        let now_ms = results[0]["now_ms"].as_i64().unwrap();
        let payments = results[1]["payments"].as_array().unwrap();
        let compare = |sales: &str, from_ms: i64, to_ms: i64| {
            let today = net_sales(payments, sales, from_ms..=to_ms);
            let last_week = net_sales(payments, sales, from_ms - WEEK_MS..=to_ms - WEEK_MS);
            let hours = (now_ms - from_ms) / (60 * MINUTE_MS);
            let case = format!("{sales} at minute {minute_of_day}, since {hours} hours: {today} and {last_week}");
            assert!((today - last_week).abs() <= last_week / 4, "{case}");
            today
        };

        let mut times_ms: Vec<_> = payments.iter().map(|payment| payment["time_ms"].as_i64().unwrap()).collect();
        times_ms.retain(|time_ms| now_ms - time_ms < 2 * DAY_MS);
        times_ms.sort_unstable();

        let midnight_ms = now_ms - (now_ms + ahead * MINUTE_MS) % DAY_MS;
        for sales in ["sales@", "sales@A", "sales@B", "sales@C"] {
            assert!(compare(sales, midnight_ms, now_ms) > 0);
            // The demo keeps running until the end of the day.
            compare(sales, midnight_ms, midnight_ms + DAY_MS - 1);
            // The browser is in another time zone, in which the day began between any two batches.
            for pause in times_ms.windows(2).filter(|pair| pair[1] - pair[0] > 5 * MINUTE_MS) {
                compare(sales, i64::midpoint(pause[0], pause[1]), now_ms);
            }
        }
    }
}

#[tokio::test]
async fn a_node_that_was_killed_and_one_that_was_cut_off_catch_up() {
    let temporary = tempfile::tempdir().unwrap();
    let mut demo = Demo::start(temporary.path(), &[]).await;
    for (input, wanted) in [
        ("kill C", "C has crashed"),
        ("A B 10 settled", "A→B 10  approved as entry A:1, settled in block 1"),
        ("revive C", "C has restarted"),
        ("partition A", "The network is partitioned: A | B, C."),
        // C has caught up, and is a majority together with B.
        ("C B 20 settled", "C→B 20  approved as entry C:1, settled in block 2"),
        ("A B 5", "A→B 5  approved as entry A:2"),
        ("heal", "The partition is healed"),
        ("B A 120 settled", "B→A 120  approved as entry B:1, settled in block"),
    ] {
        demo.send(input).await;
        let line = demo.line().await;
        assert!(line.trim_start().starts_with(wanted), "{input}: {line}");
        if wanted.contains("approved") {
            demo.line().await;
        }
    }
    for (wrong, wanted) in
        [("revive B", "B is already running"), ("kill D", "there is no node D; this bank has A, B, C")]
    {
        let output = command(temporary.path(), &["-c", wrong]).output().await.unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.code() == Some(2) && stderr.contains(wanted), "{wrong}: {stderr}");
    }
}

/// Runs a script in a new demo, and returns the result of each command.
pub async fn results_of(script: &str) -> Vec<Value> {
    results_with(&[], script).await
}

/// Like [`results_of`], for a demo with these flags.
pub async fn results_with(flags: &[&str], script: &str) -> Vec<Value> {
    results_ending_with(0, flags, script).await
}

/// Like [`results_with`], for a script that must end with this exit status.
pub async fn results_ending_with(status: i32, flags: &[&str], script: &str) -> Vec<Value> {
    let temporary = tempfile::tempdir().unwrap();
    let output = command(temporary.path(), &["--output", "json", "-c", script]).args(flags).output().await.unwrap();
    assert_eq!(output.status.code(), Some(status), "{script}: {output:?}");

    let stdout = String::from_utf8(output.stdout).unwrap();
    stdout.lines().skip(1).map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[tokio::test]
async fn a_failure_and_its_end_have_taken_effect_before_the_next_command() {
    for (failure, end) in [("partition C", "heal"), ("kill C", "revive C")] {
        // Reading at B makes sure that both other nodes have the block, because C may catch up with either.
        let results = results_of(&format!("{failure}; A B 5 settled; balance B; {end}; status")).await;
        let nodes = &results[4]["nodes"];

        assert_eq!(nodes["A"]["peers_up"], json!(["B", "C"]), "{end}: {nodes}");
        assert_eq!(nodes["C"]["peers_up"], json!(["A", "B"]), "{end}: {nodes}");
        assert_eq!(nodes["C"]["state"], "ready", "{end}: {nodes}");
        assert!(nodes["C"]["height"].as_u64() >= Some(1), "{end}: {nodes}");
    }
}

#[tokio::test]
async fn a_node_that_is_revived_without_a_quorum_is_ready_after_healing() {
    let results = results_of("partition C; kill C; revive C; heal; status").await;
    assert_eq!(results[4]["nodes"]["C"]["state"], "ready", "{results:?}");
}

#[tokio::test]
async fn a_stranger_pays_at_a_site_that_is_cut_off() {
    let temporary = tempfile::tempdir().unwrap();
    let mut demo = Demo::start(temporary.path(), &[]).await;
    demo.send("partition C").await;
    demo.line().await;
    let help = command(temporary.path(), &["--help"]).output().await.unwrap().stdout;
    let help = String::from_utf8(help).unwrap();
    let mut printed = Vec::new();
    for line in help.lines().skip_while(|line| !line.contains("in another terminal")).skip(1).take(2) {
        let mut other = Command::new(env!("CARGO_BIN_EXE_paxbank"));
        let output =
            other.args(line.split_whitespace().skip(1)).env("PAXBANK_NODES", &demo.nodes).output().await.unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        printed.push(String::from_utf8(output.stdout).unwrap());
    }
    assert_eq!(printed[1], "float@C  is owed 5 by 1 account; has 95 left; limit 20 (from node C)\ncard:ann@A owes 5\n");
}

#[tokio::test]
async fn the_prompt_runs_client_commands_in_the_demo_whatever_the_environment_says() {
    let temporary = tempfile::tempdir().unwrap();
    let script =
        "transfer A B 5 --reference order#1 --note 'tea; 2 cups' --wait settled; refund order#1 2 --reference R-2
        paxbank accounts card:
        find --reference order#1; help refund; balance A; refund order#9 --reference R-3";
    let mut demo = command(temporary.path(), &["--output", "json", "-c", script]);
    let output = demo.env("PAXBANK_NODES", "not an address").env("PAXBANK_TILL", "Z").output().await.unwrap();
    let stdout = String::from_utf8(output.stdout).unwrap();
    let values: Vec<Value> = stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let [_, paid, refunded, accounts, found, help, balance, unknown] = &values[..] else { panic!("{stdout}") };
    assert_eq!((&paid["outcome"], &refunded["outcome"]), (&json!("approved"), &json!("approved")), "{stdout}");
    assert_eq!(accounts["accounts"][0]["account"], "card:ann@A", "{accounts}");
    assert!(found.to_string().contains("tea; 2 cups"), "{found}");
    assert!(help["help"].as_str().unwrap().starts_with("Refunds a payment"), "{help}");
    assert_eq!(balance["account"], "A", "{balance}");
    assert_eq!((&unknown["error"]["code"], &unknown["error"]["line"]), (&json!("unknown_payment"), &json!(3)));
    assert_eq!(output.status.code(), Some(1));
}

#[tokio::test]
async fn a_new_unit_applies_to_the_rest_of_its_line() {
    let temporary = tempfile::tempdir().unwrap();
    let arguments = ["--output", "json", "--keep-going", "-c", "A B 1; unit EUR --yes; A B 5; A B 0.50"];
    let stdout = String::from_utf8(command(temporary.path(), &arguments).output().await.unwrap().stdout).unwrap();
    let values: Vec<Value> = stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let [_, before, _, ambiguous, after] = &values[..] else { panic!("{stdout}") };
    assert_eq!([&before["amount"], &after["amount"]], [1, 50], "{stdout}");
    assert_eq!(ambiguous["error"]["code"], "usage", "{stdout}");
}

#[tokio::test]
async fn the_first_command_of_a_retail_demo_has_its_currency() {
    let results = results_with(&["--retail"], "card-1004@A sales@A 4.50").await;
    assert_eq!(results[0]["amount"], 450, "{results:?}");
}

#[tokio::test]
async fn the_payment_that_the_banner_suggests_is_approved() {
    let temporary = tempfile::tempdir().unwrap();
    for flags in [&[][..], &["--retail", "--keep", "bank"]] {
        let run = async |script: &str| {
            let mut demo = command(temporary.path(), &["-c", script]);
            String::from_utf8(demo.args(flags).current_dir(&temporary).output().await.unwrap().stdout).unwrap()
        };

        let banner = run("help").await;
        assert!(banner.contains(" refund ") && banner.contains(" doctor"), "{banner}");
        let payment = banner.lines().skip_while(|line| !line.starts_with("Type help")).nth(1).expect(&banner);
        let output = run(payment).await;
        assert!(output.contains("approved as entry A:"), "{output}");
    }
}

#[tokio::test]
async fn the_nodes_restart_when_the_voters_are_named() {
    let temporary = tempfile::tempdir().unwrap();
    let demo = Demo::start(temporary.path(), &[]).await;
    for line in ["members voters A", "transfer B C 5 --wait settled"] {
        let mut other = Command::new(env!("CARGO_BIN_EXE_paxbank"));
        other.args(line.split(' ')).args(["--deadline", "30s"]).env("PAXBANK_NODES", &demo.nodes);
        let output = other.output().await.unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
    }
}

/// The stores of A and C have different blocks at a height that B, which is between them, does not reach.
#[tokio::test]
async fn two_histories_are_found_behind_a_shorter_chain() {
    let temporary = tempfile::tempdir().unwrap();
    let mixed = temporary.path().join("mixed");
    std::fs::create_dir(&mixed).unwrap();
    for (node, script) in [("A", "A B 1; settle"), ("B", "status"), ("C", "A B 2; settle")] {
        let kept = temporary.path().join(node);
        let output =
            command(temporary.path(), &["--keep", kept.to_str().unwrap(), "-c", script]).output().await.unwrap();
        assert_eq!(output.status.code(), Some(0), "{script}");
        for file in ["redb", "redb.blocks"].map(|extension| format!("{node}.{extension}")) {
            // B has no file of blocks yet.
            if node != "B" || kept.join(&file).exists() {
                std::fs::copy(kept.join(&file), mixed.join(&file)).unwrap();
            }
        }
    }
    let store = format!("redb:{}", mixed.display());
    let check = Command::new(env!("CARGO_BIN_EXE_paxbank")).args(["check", "--store", &store]).output().await.unwrap();
    let reply = String::from_utf8(check.stderr).unwrap();
    assert_eq!(check.status.code(), Some(5), "{reply}");
    assert!(reply.contains("A and C hold different blocks at height 1: two histories"), "{reply}");
}

#[tokio::test]
async fn a_script_that_fails_and_a_reader_that_goes_away_leave_nothing_behind_either() {
    let temporary = tempfile::tempdir().unwrap();
    let output = command(temporary.path(), &["-c", "A B 500; nonsense"]).output().await.unwrap();
    assert_eq!(output.status.code(), Some(2));
    let mut gone = command(temporary.path(), &["-c", "chain; A B 5; chain"]);
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    assert_eq!(gone.stdout(writer).status().await.unwrap().code(), Some(0));
    let mut demo = Demo::start(temporary.path(), &[]).await;
    demo.send("A B 5").await;
    assert!(demo.line().await.starts_with("A→B 5  approved"));
    let (_, asked) = (demo.line().await, demo.nodes.clone());
    demo.send("quit").await;
    assert_eq!(demo.ended().await.0, Some(0));
    assert!(is_empty(temporary.path()));
    let client = Client::new(asked.split(','), ClientOptions::default()).unwrap();
    let (id, from, to) = (client.new_id(), "A".parse().unwrap(), "B".parse().unwrap());
    let request = Request { id, from, to, amount: Amount::new(1), wait: Wait::Local };
    let reply = send_request(&client, request, Duration::from_millis(200)).await;
    assert!(!matches!(reply, Ok(Outcome::Approved(_))), "its ports are closed: {reply:?}");
}

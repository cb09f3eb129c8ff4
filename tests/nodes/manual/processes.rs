//! Follows the pages that run three nodes as processes: the README, the tutorial and the page on Redis.

use std::collections::BTreeMap;
use std::time::Duration;

use tempfile::TempDir;
use tokio::process::Child;
use tokio::time::{Instant, sleep};

use crate::common::process::PATIENCE;
use crate::manual::comparison::compare;
use crate::manual::markdown::{blocks_of, page};
use crate::manual::readme::README;
use crate::manual::recipes::shell;
use crate::manual::terminal::{Terminal, user_shell};

const TUTORIAL: &str = "docs/start/tutorial.md";
const REDIS: &str = "docs/operations/redis.md";
const STORES: &str = "docs/reference/stores.md";

/// The processes in the order of their commands.
const NAMES: [&str; 4] = ["redis", "A", "B", "C"];

/// The terminals of a reader, with one process in each.
struct Terminals {
    running: BTreeMap<&'static str, Child>,
    /// An `export` for all terminals, and then the command of each.
    starts: &'static str,
    host: String,
    directory: TempDir,
}

impl Terminals {
    /// Starts all processes. The ports are fixed, so each test takes a loopback address of its own, ending in `number`.
    async fn open(starts: &'static str, number: u8) -> Self {
        let directory = tempfile::tempdir().unwrap();
        std::fs::copy("redis.conf", directory.path().join("redis.conf")).unwrap();
        let [.., high, low] = std::process::id().to_be_bytes();
        let host = format!("127.{high}.{low}.{number}");
        let mut terminals = Self { running: BTreeMap::new(), starts, host, directory };
        terminals.start_all().await;
        terminals
    }

    fn with_own_host(&self, text: &str) -> String {
        let text =
            text.replace("redis-cli", "redis-cli -h 127.0.0.1").replace("redis.conf", "redis.conf --bind 127.0.0.1");
        text.replace("127.0.0.1", &self.host)
    }

    async fn start_all(&mut self) {
        for name in NAMES {
            self.start(name);
        }
        for name in &NAMES[1..] {
            self.shows(name, &format!("{name} is ready at height 0.")).await;
        }
    }

    fn start(&mut self, name: &'static str) {
        let (export, commands) = self.starts.split_once('\n').unwrap();
        let (command, _) = commands.lines().zip(NAMES).find(|(_, other)| *other == name).unwrap();
        let script = self.with_own_host(&format!("{export}\nexec {command} 2> {name}.err"));
        let screen = std::fs::File::create(self.directory.path().join(format!("{name}.out"))).unwrap();
        self.running.insert(name, user_shell(&script, self.directory.path()).stdout(screen).spawn().unwrap());
    }

    async fn kill(&mut self, name: &str) {
        self.running.remove(name).unwrap().kill().await.unwrap();
    }

    /// Waits until a process has printed all these lines, in any order.
    async fn shows(&self, name: &str, lines: &str) {
        let deadline = Instant::now() + PATIENCE;
        let read =
            |stream: &str| std::fs::read_to_string(self.directory.path().join(format!("{name}.{stream}"))).unwrap();
        for line in lines.lines() {
            while !read("out").lines().any(|printed| compare(line, printed).is_some()) {
                assert!(Instant::now() < deadline, "{line:?} is not in:\n{}{}", read("out"), read("err"));
                sleep(Duration::from_millis(50)).await;
            }
        }
    }

    async fn type_in(&self, console: &str) {
        let nodes = self.with_own_host("127.0.0.1:8001,127.0.0.1:8002,127.0.0.1:8003");
        let mut terminal = Terminal::open(self.directory.path(), &nodes);
        terminal.export("R", &self.with_own_host("redis://127.0.0.1:7777"));
        terminal.run_console(&self.with_own_host(console)).await.unwrap_or_else(|failure| panic!("{failure}"));
    }

    /// Repeats a command until it succeeds.
    async fn until(&self, command: &str) {
        self.run(&format!("until {command}; do sleep 0.1; done")).await;
    }

    /// Runs a script that must succeed, and returns its stdout.
    async fn run(&self, script: &str) -> String {
        let output = shell(&format!("set -e\n{}", self.with_own_host(script)), self.directory.path(), &[]).await;
        assert!(output.status.success(), "{script}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }
}

fn blocks<const N: usize>(path: &str, heading: &str) -> [&'static str; N] {
    blocks_of(page(path), heading).map(|(_, block)| block).collect::<Vec<_>>().try_into().unwrap()
}

#[tokio::test]
async fn a_killed_process_returns_as_a_zombie_from_its_redis() {
    let [starts, without_c] = blocks(README, "Three nodes as processes");
    let mut terminals = Terminals::open(starts, 79).await;

    terminals.kill("C").await;
    terminals.type_in(without_c).await;
    terminals.shows("A", "A→C 20 approved as entry A:1, A can still spend 80").await;

    terminals.start("C");
    terminals.shows("C", "C is ready at height ...").await;
    terminals.run("paxbank transfer C B 120 --nodes 127.0.0.1:8003").await;
    terminals.shows("C", "C→B 120 approved as entry C:1, C can still spend 0").await;

    // The page on Redis continues from here. A node may write a block a moment after it has reported it.
    terminals.until("paxbank chain A --store redis://127.0.0.1:7777 | grep 'A:1 A→C 20'").await;
    let first_example = page(REDIS).split("```").nth(1).unwrap().strip_prefix("console\n").unwrap();
    assert!(first_example.contains("A:1 A→C 20") && first_example.contains("SERVER-BLOCKCHAIN-C"));
    terminals.type_in(first_example).await;

    // The number of the block depends on whether C has already settled its payment.
    terminals.run("paxbank transfer A B 500 --nodes 127.0.0.1:8001 || test $? = 1").await;
    terminals.until("grep 'A→B 500 *A can see only 80: it runs Paxos for block [23]' A.out").await;
    terminals.until("grep 'A→B 500 *refused: Insufficient funds: 80 available' A.out").await;
}

#[tokio::test]
async fn the_tutorial_shows_a_round_the_stores_a_zombie_and_a_reset() {
    let [starts, baby, payment, round, stores, zombie, agreement, reset] =
        blocks(TUTORIAL, "Run the nodes as separate processes");
    let mut terminals = Terminals::open(starts, 80).await;
    terminals.shows("A", baby).await;

    terminals.kill("C").await;
    terminals.type_in(payment).await;
    terminals.shows("A", round).await;

    terminals.kill("B").await;
    terminals.type_in(stores).await;
    let [decoder] = blocks(STORES, "Keys and records");
    let decoded = terminals.run(&format!("python3 <<'END'\n{decoder}END")).await;
    for (key, payment) in [("SERVER-BLOCKCHAIN-A 1-0", "'A', 'C', 20]"), ("SERVER-LOG-A 2-0", "'A', 'B', 5]")] {
        assert!(decoded.lines().any(|line| line.starts_with(key) && line.contains(payment)), "{decoded}");
    }

    terminals.start("C");
    terminals.shows("C", zombie).await;
    terminals.shows("A", "C > A RECONCILE_REQUEST\nC > A R_BLOCKS_REQ 1 to 1").await;
    terminals.start("B");
    terminals.type_in(agreement).await;

    for name in NAMES.into_iter().rev() {
        terminals.kill(name).await;
    }
    terminals.run(reset).await;
    terminals.start_all().await;
    terminals.shows("A", baby).await;
}

//! A shop whose machine has a wrong clock (D7), or whose line is slow and paid by the byte (D8).

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use paxos_banking::types::TransferId;
use paxos_banking::wire::wall_clock_ms;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Command;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

use crate::common::ports::free_address;
use crate::common::preload::PreloadedLibrary;
use crate::common::process::{NodeProcess, PATIENCE, Place};

const DAY_S: i64 = 24 * 3_600;

/// The line between the shop and head office. It delays all bytes by the same time, and counts them.
#[derive(Default)]
struct Line {
    delay_ms: AtomicU64,
    bytes: AtomicU64,
}

impl Line {
    /// Returns the address that leads to `target` over this line.
    async fn to(self: Arc<Self>, target: String) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                let Ok(far) = TcpStream::connect(&target).await else { continue };
                let (from_near, to_near) = near.into_split();
                let (from_far, to_far) = far.into_split();
                tokio::spawn(self.clone().carry(from_near, to_far));
                tokio::spawn(self.clone().carry(from_far, to_near));
            }
        });
        address
    }

    async fn carry(self: Arc<Self>, mut from: OwnedReadHalf, mut to: OwnedWriteHalf) {
        let (on_the_way, mut arriving) = mpsc::unbounded_channel::<(Instant, Vec<u8>)>();
        tokio::spawn(async move {
            while let Some((due, bytes)) = arriving.recv().await {
                sleep_until(due).await;
                drop(to.write_all(&bytes).await);
            }
        });
        let mut bytes = vec![0; 1 << 16];
        while let Ok(count @ 1..) = from.read(&mut bytes).await {
            self.bytes.fetch_add(count as u64, Ordering::Relaxed);
            let due = Instant::now() + Duration::from_millis(self.delay_ms.load(Ordering::Relaxed));
            drop(on_the_way.send((due, bytes[..count].to_vec())));
        }
    }
}

/// The voter hq, and the shop north, whose customer `card` has 100.
struct Chain {
    hq: Option<NodeProcess>,
    north: Option<NodeProcess>,
    hq_flags: String,
    north_flags: String,
    hq_clients: String,
    north_http: String,
    line: Arc<Line>,
    clocks: PreloadedLibrary,
    directory: TempDir,
}

impl Chain {
    async fn start() -> Self {
        let [hq_peers, hq_clients, north_clients, north_http] = [(); 4].map(|()| free_address());
        let line = Arc::<Line>::default();
        let over_line = line.clone().to(hq_peers.clone()).await;
        let mut chain = Self {
            hq: None,
            north: None,
            hq_flags: format!(
                "--id hq --store redb:hq --opening 1000 --peer-listen {hq_peers} --client-listen {hq_clients}"
            ),
            north_flags: format!(
                "--id north --founders hq --opening 1000 --dial-out --peer hq={over_line} --client-listen {north_clients} \
                 --http-listen {north_http}"
            ),
            hq_clients,
            north_http,
            line,
            clocks: PreloadedLibrary::new(),
            directory: tempfile::tempdir().unwrap(),
        };
        chain.start_hq().await;
        chain.until("members voters hq").await;
        chain.start_north().await;
        chain.until("members add north --yes --deadline 50s").await;
        for command in ["open card@north", "open sales@north", "transfer hq card@north 100 --wait settled", "settle"] {
            chain.until(command).await;
        }
        chain
    }

    async fn run(&self, name: &str, flags: &str) -> Option<NodeProcess> {
        let arguments: Vec<_> = flags.split_whitespace().map(str::to_owned).collect();
        let enter = ["sh", "-c", r#"cd "$0" && exec "$@""#, self.directory.path().to_str().unwrap()];
        let place =
            Place { enter: enter.map(str::to_owned).into(), environment: self.clocks.environment(name), host: None };
        Some(NodeProcess::start_in(&arguments, "info", &place).await)
    }

    async fn start_hq(&mut self) {
        self.hq = self.run("hq", &self.hq_flags).await;
    }

    async fn start_north(&mut self) {
        self.north = self.run("north", &self.north_flags).await;
    }

    /// Runs a command at head office, and returns whether it has succeeded, with its JSON.
    async fn command(&self, words: &str) -> (bool, Value) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_paxbank"));
        command.args(words.split_whitespace()).args(["--nodes", &self.hq_clients, "--output", "json"]);
        let output = command.output().await.unwrap();
        (output.status.success(), serde_json::from_slice(&output.stdout).unwrap_or_default())
    }

    async fn until(&self, words: &str) -> Value {
        let began = Instant::now();
        loop {
            let (is_ok, answer) = self.command(words).await;
            if is_ok {
                return answer;
            }
            assert!(began.elapsed() < PATIENCE, "{words}: {answer}");
            sleep(Duration::from_millis(200)).await;
        }
    }

    /// Repeats a request of a till until it is answered with 200.
    async fn post(&self, path: &str, key: &str, body: &Value) -> Value {
        let began = Instant::now();
        loop {
            let mut curl = Command::new("curl");
            curl.args([
                "-s",
                "--fail-with-body",
                "-H",
                &format!("Idempotency-Key: {key}"),
                "--json",
                &body.to_string(),
            ]);
            let output = curl.arg(format!("http://{}/v1/{path}", self.north_http)).output().await.unwrap();
            if output.status.success() {
                return serde_json::from_slice(&output.stdout).unwrap();
            }
            assert!(began.elapsed() < PATIENCE, "{body}: {}", String::from_utf8_lossy(&output.stdout));
            sleep(Duration::from_millis(200)).await;
        }
    }

    /// Returns the report of the hours around now.
    async fn report(&self) -> Value {
        let [from, to] = [wall_clock_ms() - 3_600_000, wall_clock_ms() + 3_600_000]
            .map(|ms| jiff::Timestamp::from_second((ms / 1_000).cast_signed()).unwrap());
        self.until("settle").await;
        self.until(&format!("report --from {from} --to {to} --contains sales")).await
    }
}

fn sale(amount: u64) -> Value {
    json!({"from": "card@north", "to": "sales@north", "amount": amount, "at": "north", "alone": true})
}

#[tokio::test]
async fn d7_a_shop_without_a_battery_dates_its_sales_today_and_reports_name_a_guess() {
    let mut chain = Chain::start().await;
    chain.clocks.set_clock("north", 60 - i64::try_from(wall_clock_ms() / 1_000).unwrap());
    chain.north.take().unwrap().kill().await;
    chain.start_north().await;
    chain.until("transfer card@north sales@north 1 --reference r1 --wait settled").await;
    let hold = chain.post("holds", "r2", &sale(1)).await;
    assert!(hold["until_ms"].as_u64().unwrap() > wall_clock_ms(), "{hold}");
    let report = chain.report().await;
    assert_eq!((&report["lines"][0]["credits"], &report["guessed_time"]), (&json!(1), &Value::Null), "{report}");

    chain.north.take().unwrap().kill().await;
    chain.hq.take().unwrap().kill().await;
    chain.start_north().await;
    chain.post("transfers", &TransferId::from_parts(wall_clock_ms() + 600_000, 1).to_string(), &sale(2)).await;
    chain.start_hq().await;
    let began = Instant::now();
    loop {
        let report = chain.report().await;
        if report["lines"][0]["credits"] == 3 && report["guessed_time"] == json!(["north"]) {
            break;
        }
        assert!(began.elapsed() < PATIENCE, "{report}");
    }
}

#[tokio::test]
async fn d7_a_key_pays_once_although_a_wrong_clock_has_taken_it_for_a_reference_or_an_id() {
    let chain = Chain::start().await;
    let requests = [("transfers", sale(1)), ("holds", sale(2)), ("batches", json!({"transfers": [sale(4), sale(8)]}))];
    let key = |number| TransferId::from_parts(wall_clock_ms(), number).to_string();
    let mut sent = Vec::new();
    for lead_s in [0, -2 * DAY_S, 0] {
        chain.clocks.set_clock("hq", lead_s);
        let began = Instant::now();
        let expected_ms = || wall_clock_ms().saturating_add_signed(lead_s * 1_000);
        while chain.until("status").await["nodes"]["north"]["clock_ms"].as_u64().unwrap_or(0).abs_diff(expected_ms())
            > 600_000
        {
            assert!(began.elapsed() < PATIENCE, "the shop does not follow the clock of its only voter");
        }
        sent.extend(requests.iter().zip(0..).map(|(request, number)| (request, key(number))));
        for ((path, body), key) in &sent {
            chain.post(path, key, body).await;
        }
    }
    let balance = chain.until("balance card@north").await;
    assert_eq!(balance["spendable"], 100 - 3 * 15, "{balance}");
}

#[tokio::test]
async fn d8_an_idle_shop_sends_few_bytes_and_head_office_reaches_it_over_a_slow_line() {
    let chain = Chain::start().await;
    let began = Instant::now();
    // The link is idle once the last block is announced. Two full HELLOs alone have more bytes than this.
    loop {
        chain.line.bytes.store(0, Ordering::Relaxed);
        sleep(Duration::from_secs(3)).await;
        if (1..100).contains(&chain.line.bytes.load(Ordering::Relaxed)) {
            break;
        }
        assert!(began.elapsed() < PATIENCE, "{:?} bytes in three seconds", chain.line.bytes);
    }
    chain.line.delay_ms.store(750, Ordering::Relaxed);
    let order = "transfer card@north hq 1 --at north --reference web-1 --wait settled --deadline 30s";
    assert_eq!(chain.until(order).await["origin"], "north");
    let began = Instant::now();
    while chain.until("settle").await["not_heard"] != json!([]) {
        assert!(began.elapsed() < PATIENCE, "no collection waits for the shop");
    }
}

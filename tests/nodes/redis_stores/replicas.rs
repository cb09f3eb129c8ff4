//! Tests of a site with two machines, with the settings and commands of `docs/operations/two-machines.md`.

use std::assert_matches;
use std::collections::BTreeMap;
use std::time::Duration;

use paxos_banking::client::{Client, ClientOptions, Outcome, Status};
use paxos_banking::ledger::{Request, Wait};
use paxos_banking::store::{RedisAddress, RedisCredentials, RedisStore, Store, StoreError, Write, field};
use paxos_banking::types::Amount;
use tokio::process::Command;
use tokio::time::Instant;

use crate::common::bank::{Bank, account, node};
use crate::common::orders::WithoutDeadline as _;
use crate::common::process::{PATIENCE, fails_to_start};
use crate::common::proxy::{Proxy, Way};
use crate::common::redis::RedisServer;
use crate::load::Load;
use crate::manual::markdown::page;

const PAGE: &str = "docs/operations/two-machines.md";
const ALERTS: &str = include_str!("../../../deploy/alerts.yml");
const PASSWORD: &str = "PASSWORD";
const OPENING: u64 = 1_000_000;
/// The text that reports a missing replica, to people and to the alert.
const MISSING: &str = "a replica is missing";

/// Returns the first code block in this language below a heading.
fn block(heading: &str, language: &str) -> &'static str {
    let (_, section) = page(PAGE).split_once(&format!("# {heading}\n")).unwrap();
    section.split(&format!("```{language}\n")).nth(1).unwrap().split("```").next().unwrap()
}

/// Starts the Redis of a machine. The options of the test replace its port and directory.
fn machine() -> Option<RedisServer> {
    let lines = block("Configure Redis", "conf").lines().filter(|line| !line.starts_with("dir "));
    let lines = lines.map(|line| if line.starts_with("bind ") { "bind 127.0.0.1" } else { line });
    RedisServer::start_newer(&lines.collect::<Vec<_>>().join("\n"))
}

/// Runs the `redis-cli` commands of a section on the spare. `main` is HOST:PORT of the other Redis.
fn follow(heading: &str, spare: &RedisServer, main: &str) {
    for command in block(heading, "sh").lines().filter_map(|line| line.strip_prefix("redis-cli ")) {
        let command = command.replace("10.0.0.1 6379", &main.replace(':', " "));
        assert_eq!(spare.cli_as(PASSWORD, &command.split(' ').collect::<Vec<_>>()), "OK", "{command}");
    }
}

fn host_and_port(server: &RedisServer) -> String {
    format!("127.0.0.1:{}", server.port())
}

/// Returns the arguments of node A on the machine of this Redis.
fn arguments(bank: &Bank, redis: &RedisServer, replicas: u8) -> Vec<String> {
    let (mut arguments, password) = (bank.arguments("A"), redis.path().join("password"));
    std::fs::write(&password, PASSWORD).unwrap();
    let store = arguments.iter().position(|argument| argument == "--store").unwrap();
    arguments[store + 1] = redis.address_tcp();
    arguments.extend([
        format!("--redis-password-file={}", password.display()),
        format!("--redis-replicas={replicas}"),
        format!("--archive={}", redis.path().join("archive").display()),
    ]);
    arguments
}

fn lacks_replica(status: &Status) -> bool {
    status.reason.as_ref().is_some_and(|reason| reason.contains(MISSING))
}

/// Runs `paxbank doctor` for a Redis that must have one replica, and returns its output.
async fn doctor(redis: &RedisServer, password: Option<&str>) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_paxbank"));
    command.args(["doctor", "--store", &redis.address_tcp(), "--redis-replicas", "1"]);
    command.envs(password.map(|password| ("PAXBANK_REDIS_PASSWORD", password)));
    String::from_utf8(command.output().await.unwrap().stdout).unwrap()
}

/// Starts a bank whose node A runs on `main`, cuts A off from the other nodes, and lets its customers pay.
async fn site_that_is_cut_off(main: &RedisServer) -> (Bank, Load) {
    let mut bank = Bank::prepared_on(&[], OPENING).await;
    bank.run_with("A", &arguments(&bank, main, 1)).await;
    bank.run("B").await;
    bank.run("C").await;
    bank.all_ready().await;
    bank.set_around("A", Way::Cut);
    let load = Load::start_at(&bank, "A");
    load.wait_for_more(&["A"], 30).await;
    (bank, load)
}

#[tokio::test]
async fn no_approval_is_lost_with_the_main_machine_of_a_site_that_is_cut_off() {
    let Some((main, spare)) = machine().zip(machine()) else { return };
    let cable = Proxy::new().await;
    cable.set_target(&host_and_port(&main));
    follow("Connect the spare", &spare, &cable.address());
    let (mut bank, load) = site_that_is_cut_off(&main).await;
    assert!(doctor(&main, Some(PASSWORD)).await.contains("replicas connected: 1"));

    // The replica lags. Approvals from now on would be lost with the main machine.
    cable.set(Way::Frozen);
    bank.until("A", lacks_replica).await;
    assert!(ALERTS.contains(&format!("reason=~\".*{MISSING}.*\"")));
    let (code, found) = bank.json(&["doctor"]).await;
    assert!(code == 1 && found.to_string().contains(MISSING), "{found}");
    bank.kill("A").await;
    drop(main);
    cable.set(Way::Cut);

    follow("Take over", &spare, "");
    // The takeover must outlast a restart.
    spare.restart();
    assert!(doctor(&spare, Some(PASSWORD)).await.contains("a replica is missing: 0 of 1 connected"));
    bank.run_with("A", &arguments(&bank, &spare, 0)).await;
    load.wait_for_more(&["A"], 30).await;
    bank.set_around("A", Way::Open);
    load.check(&bank, OPENING).await;
}

#[tokio::test]
async fn the_old_machine_approves_nothing_after_a_takeover_while_both_run() {
    let Some((main, spare)) = machine().zip(machine()) else { return };
    follow("Connect the spare", &spare, &host_and_port(&main));
    let (mut bank, load) = site_that_is_cut_off(&main).await;

    follow("Take over", &spare, "");
    let old = bank.nodes.remove("A").unwrap();
    bank.run_with("A", &arguments(&bank, &spare, 0)).await;
    let at_old = Client::new([old.client_address.clone()], ClientOptions::default()).unwrap();
    let (from, to, amount) = (account("A"), account("B"), Amount::new(5));
    let request = Request { id: at_old.new_id(), from, to, amount, wait: Wait::Local };
    let outcome = at_old.transfer(request, Duration::from_secs(3)).await.unwrap();
    assert_matches!(outcome, Outcome::Unknown(_));

    // The tills connect again, and reach the spare.
    bank.client_way("A").set(Way::Cut);
    assert!(bank.client_of("A").status().await.is_err());
    bank.client_way("A").set(Way::Open);
    load.wait_for_more(&["A"], 30).await;
    // Both processes can reach the other nodes.
    bank.set_around("A", Way::Open);
    load.check(&bank, OPENING).await;

    old.kill().await;
    main.restart();
    let (code, log) = fails_to_start(&arguments(&bank, &main, 1)).await;
    assert!(code == Some(2) && log.contains(MISSING), "{log}");
}

/// Repeats a call of a store that a signal has interrupted, as a node does. Each child of another test sends one.
pub fn uninterrupted<T>(mut call: impl FnMut() -> Result<T, StoreError>) -> Result<T, StoreError> {
    loop {
        match call() {
            Err(error) if error.to_string().contains("Interrupted system call") => {}
            result => return result,
        }
    }
}

#[test]
fn a_hanging_replica_confirms_nothing_even_on_a_new_connection() {
    let Some((main, spare)) = machine().zip(machine()) else { return };
    follow("Connect the spare", &spare, &host_and_port(&main));
    // A node waits while its Redis sends the first copy, but a bare store does not.
    let began = Instant::now();
    while !main.cli_as(PASSWORD, &["INFO", "replication"]).contains("state=online") {
        assert!(began.elapsed() < PATIENCE, "the spare never got its copy: {}", spare.log());
    }
    let credentials = Some(RedisCredentials::new(None, PASSWORD.to_owned()));
    let address = RedisAddress { credentials, ..main.address_tcp().parse().unwrap() };
    let mut store = uninterrupted(|| RedisStore::open(address.clone(), node("A"))?.with_replicas(1)).unwrap();
    let epoch = uninterrupted(|| store.take_epoch(1)).unwrap();
    let fields = BTreeMap::from([(field::HEAD.to_owned(), Some(b"head".to_vec()))]);
    let write = Write { epoch, number: 1, head_before: None, appends: Vec::new(), trims: Vec::new(), fields };
    let assert_missing = |result: Result<_, _>| {
        assert_matches!(&result, Err(StoreError::Unknown(what)) if what.contains(MISSING));
    };

    spare.stop();
    assert_missing(uninterrupted(|| store.write(&write)));
    // The first retry loses its connection. The second finds that the main Redis has the write.
    main.cli_as(PASSWORD, &["CLIENT", "KILL", "TYPE", "normal"]);
    assert!(store.write(&write).is_err());
    assert_missing(uninterrupted(|| store.write(&write)));
    // An idle node notices it, too.
    assert_missing(uninterrupted(|| store.check_epoch(epoch)));
    spare.cont();
    uninterrupted(|| store.write(&write)).unwrap();
    uninterrupted(|| store.check_epoch(epoch)).unwrap();
}

#[tokio::test]
async fn replicas_are_refused_with_a_store_that_cannot_wait_for_them() {
    let single_node = |store: &str| {
        let arguments = "--id A --peer-listen 127.0.0.1:0 --client-listen 127.0.0.1:0 --redis-replicas 1 --store";
        arguments.split(' ').chain([store]).map(str::to_owned).collect::<Vec<_>>()
    };
    let (code, log) = fails_to_start(&single_node("memory")).await;
    assert!(code == Some(2) && log.contains("which has no replicas"), "{log}");

    let redis = RedisServer::start();
    let info = redis.cli(&["INFO", "server"]);
    let version = info.lines().find_map(|line| line.strip_prefix("redis_version:")).unwrap();
    // Debian 12 has Redis 7.0. On other machines, a unit test checks the version.
    if version.starts_with("7.0.") {
        let expected = format!("redis_version is {version}, and must be 7.2 or newer");
        let (code, log) = fails_to_start(&single_node(&redis.address_tcp())).await;
        assert!(code == Some(2) && log.contains(&expected), "{log}");
        assert!(doctor(&redis, None).await.contains(&expected));
    }
}

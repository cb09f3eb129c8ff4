//! The mistakes of a newcomer. Each gets one line of error, and then advice.

use std::io::{BufRead as _, BufReader};
use std::process::{Output, Stdio};

use paxos_banking::client::State;
use paxos_banking::ledger::Wait;

use crate::common::bank::{Bank, Stores};
use crate::common::commands::succeeds;
use crate::common::redis::RedisServer;
use crate::redis_stores::users::single_node;

fn error_lines(output: &Output) -> Vec<&str> {
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    std::str::from_utf8(&output.stderr).unwrap().lines().collect()
}

#[test]
fn an_unsafe_or_stopped_redis_is_reported_before_the_steps_that_fix_it() {
    let redis = RedisServer::start_with(&["--appendfsync", "everysec"]);
    let address = redis.address_tcp();
    let paxbank = || std::process::Command::new(env!("CARGO_BIN_EXE_paxbank"));

    let output = paxbank().arg("node").args(single_node(&address, &[])).env("RUST_LOG", "warn").output().unwrap();
    let lines = error_lines(&output);
    assert!(lines[0].ends_with("is not a safe store: appendfsync is everysec, and must be always."), "{lines:?}");
    assert_eq!(lines[2], format!("  (1) `redis-cli -p {} CONFIG SET appendfsync always`", redis.port()));

    redis.kill();
    let output = paxbank().args(["chain", "--store", &address]).output().unwrap();
    let lines = error_lines(&output);
    assert!(lines[0].starts_with(&format!("paxbank: cannot connect to {address}")), "{lines:?}");
    assert!(lines[1].contains(&format!("`redis-server redis.conf --port {}`", redis.port())), "{lines:?}");
}

#[tokio::test]
async fn an_account_without_its_site_gets_a_suggestion() {
    let bank = Bank::start(Stores::Redb, 100).await;
    succeeds(&bank, "open ann@A").await;
    bank.settled().await;

    let expected = ["paxbank: Unknown account: ann.", "An account is written NAME@SITE. Did you mean ann@A?"];
    assert_eq!(error_lines(&bank.paxbank(&["balance", "ann"]).await), expected);
    assert_eq!(error_lines(&bank.paxbank(&["shell", "-c", "balance ann"]).await), expected);
}

#[tokio::test]
async fn typical_mistakes_get_their_cause_and_advice() {
    let bank = Bank::start(Stores::Redb, 100).await;
    succeeds(&bank, "pay A ann@A 5 --open").await;
    succeeds(&bank, "open card:7@B").await;
    bank.settled().await;

    for (mistake, expected) in [
        ("pay ann B 1", "Did you mean ann@A?"),
        ("pay A ann 1", "Did you mean ann@A?"),
        ("pay A card:7 1", "Did you mean card:7@B?"),
        ("pay a B 1", "Did you mean A?"),
        ("hold ann B 1", "Did you mean ann@A?"),
        ("balance card:7", "Did you mean card:7@B?"),
        ("balance card:8", "An account is written NAME@SITE. To list the accounts"),
        ("balance Ann@A", "Unknown account: Ann@A. Did you mean ann@A?"),
        ("balance ann@a", "Unknown site: a. This bank has A, B, C. Did you mean ann@A?"),
        ("balance ann@B", "Unknown account: ann@B. Did you mean ann@A?"),
        ("statement ann", "Did you mean ann@A?"),
        ("holds card:7", "Did you mean card:7@B?"),
        ("freeze ann", "Did you mean ann@A?"),
        ("expire ann --never", "Did you mean ann@A?"),
        ("expire ann@A 2030-01-01", "The date goes after --on."),
        ("expiry ann@A", "use paxbank expire."),
        ("replace ann card:7@B", "Did you mean ann@A?"),
        ("open bob", "The account bob needs a site. Write it as NAME@SITE, such as bob@A."),
        ("open card:8", "such as card:8@A."),
        ("shell -c open\tbob", "such as bob@A."),
        ("refund R-1", "Add --reference"),
        ("status --nodes http://127.0.0.1:1", "not the URL of the HTTP API"),
        ("history ann@A", "exists: 'statement'"),
        ("create bob@A", "exists: 'open'"),
        ("shell -c history\tann@A", "Did you mean statement?"),
        ("shell -c create\tbob@A", "Did you mean open?"),
        ("import Cargo.toml", "use paxbank open."),
        ("shell -c ann\tB\t1", "Did you mean ann@A?"),
        ("shell -c pay\tA\tB", "the amount is missing"),
        ("shell -c open\tcards.csv", "cannot read cards.csv"),
    ] {
        let output = bank.paxbank(&mistake.split(' ').collect::<Vec<_>>()).await;
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(!output.status.success() && text.contains(expected), "{mistake}: {text}");
    }

    let wrong_till = bank.paxbank(&["pay", "A", "B", "1", "--till", "D"]).await;
    assert_eq!(error_lines(&wrong_till).last(), Some(&"paxbank: Unknown site: D. This bank has A, B, C."));
}

#[tokio::test]
async fn a_node_without_a_quorum_warns_once_and_reports_the_end() {
    let mut bank = Bank::prepared(Stores::Redb, 100).await;
    bank.level = "info,paxos_banking::actors::acceptor=debug";
    for name in ["A", "B", "C"] {
        bank.run(name).await;
    }
    bank.all_ready().await;

    // A keeps its ballot, so it votes for the next block without asking the others first.
    bank.kill("C").await;
    bank.approved(&bank.client(), "A", "C", 20, Wait::Settled).await;
    bank.kill("B").await;
    bank.approved(&bank.client(), "A", "B", 5, Wait::Local).await;

    bank.nodes["A"].logged("cannot be settled").await;
    let retries = || bank.nodes["A"].log().matches("the outcome of a vote is unknown").count();
    let before = retries();
    bank.until("A", |_| retries() >= before + 2).await;
    assert_eq!(bank.nodes["A"].log().matches("cannot be settled").count(), 1);

    bank.run("B").await;
    bank.nodes["A"].logged("is settled now").await;
}

#[tokio::test]
async fn a_node_with_the_wrong_store_is_told_once_to_use_its_old_one() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    bank.approved(&bank.client(), "A", "C", 20, Wait::Settled).await;
    bank.settled().await;
    bank.kill("C").await;

    let mut arguments = bank.arguments("C");
    arguments.iter_mut().find(|argument| argument.starts_with("redb:")).unwrap().push_str("-other");
    bank.level = "debug";
    bank.run_with("C", &arguments).await;
    bank.until("C", |status| status.state == State::Stopped).await;
    // After the peers have dialled C, it also dials them, and only the debug log shows those attempts.
    bank.nodes["C"].logged("members replace C; retrying").await;
    bank.nodes["C"].logged("Restart C with the same --store").await;
    bank.nodes["A"].logged("Check its --store first").await;
    let log = bank.nodes["C"].log();
    let advice = log.lines().filter(|line| line.contains("members replace") && !line.contains("DEBUG"));
    assert_eq!(advice.count(), 1, "{log}");

    bank.kill("C").await;
    bank.run("C").await;
    bank.approved(&bank.client(), "C", "B", 120, Wait::Local).await;
}

#[test]
fn the_words_of_other_servers_get_our_flags_and_commands() {
    for (typed, meant) in
        [("node --redis x", "'--store'"), ("node --listen=x", "'--peer-listen'"), ("server", "'node'")]
    {
        let output = std::process::Command::new(env!("CARGO_BIN_EXE_paxbank")).args(typed.split(' ')).output().unwrap();
        let lines = error_lines(&output);
        assert!(lines[2].ends_with(meant) && !lines.concat().contains("--redis-ca"), "{lines:?}");
    }
}

#[test]
fn a_narrating_node_says_that_it_waits_for_its_redis() {
    let hanging = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    for (address, finding) in [
        (format!("redis://{}", crate::common::ports::free_address()), "cannot connect"),
        (format!("redis://{}", hanging.local_addr().unwrap()), "has not responded yet"),
    ] {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_paxbank"));
        command.arg("node").args(single_node(&address, &["--narrate"])).env_remove("RUST_LOG");
        let mut node = command.stderr(Stdio::piped()).spawn().unwrap();

        let first_line = BufReader::new(node.stderr.take().unwrap()).lines().next().unwrap().unwrap();
        node.kill().unwrap();
        node.wait().unwrap();
        for part in ["waiting for the store", &address, finding] {
            assert!(first_line.contains(part), "{first_line}");
        }
    }
}

#[tokio::test]
async fn a_payment_that_times_out_without_a_quorum_names_the_missing_voters() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    bank.kill("B").await;
    bank.kill("C").await;
    bank.until("A", |status| status.peers_up.is_empty()).await;

    for (amount, status) in [("5", 4), ("500", 1)] {
        let output = bank.paxbank(&["transfer", "A", "B", amount, "--wait", "settled", "--deadline", "3s"]).await;
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(text.contains("no quorum to settle payments, because B and C are unreachable"), "{output:?}");
        assert_eq!(output.status.code(), Some(status));
    }
}

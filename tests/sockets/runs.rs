//! Tests of `paxbank run` as a process, with homes that remember few ids. Each line must be paid exactly once.

use std::assert_matches;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use paxos_banking::client::{Client, ClientError, ClientOptions, Order, Outcome, Receipt};
use paxos_banking::ledger::{Action, HomeLimits, Request, Wait};
use paxos_banking::node::server::Server;
use paxos_banking::types::{Amount, Height};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;

use crate::bank::{Plan, Sockets, account, node};
use crate::common::orders::WithoutDeadline as _;
use crate::common::raw_client::{Client as RawClient, PATIENCE};

const NAMES: [&str; 3] = ["A", "B", "C"];
const OPENING: u64 = 1_000_000_000;

struct Bank {
    servers: BTreeMap<&'static str, Server>,
    directory: TempDir,
}

impl Bank {
    /// Starts three nodes that remember this number of ids.
    async fn with_ids_remembered(ids_remembered_max: usize) -> Self {
        let mut sockets = BTreeMap::new();
        for name in NAMES {
            sockets.insert(name, Sockets::new().await);
        }
        let addresses: BTreeMap<_, _> = sockets.iter().map(|(name, own)| (*name, own.peer_address())).collect();
        let mut servers = BTreeMap::new();
        for (name, own) in sockets {
            let peers: Vec<_> =
                NAMES.into_iter().filter(|peer| *peer != name).map(|peer| (peer, addresses[peer].clone())).collect();
            let limits = HomeLimits { ids_remembered_max, ..HomeLimits::default() };
            servers.insert(name, Plan { opening: OPENING, limits, ..Plan::new(name, &NAMES) }.start(own, &peers).await);
        }
        for server in servers.values() {
            RawClient::greeted(server.client_address()).await.until_ready().await;
        }
        Self { servers, directory: tempfile::tempdir().unwrap() }
    }

    fn addresses(&self) -> String {
        self.servers.values().map(|server| server.client_address().to_string()).collect::<Vec<_>>().join(",")
    }

    fn client(&self) -> Client {
        Client::new(self.addresses().split(','), ClientOptions::default()).unwrap()
    }

    /// Writes a file of transfers, some of which are equal.
    fn file(&self, count: u64) -> PathBuf {
        let line = |n: u64| format!("({}, {}, {})\n", ["A", "A", "B"][n as usize % 3], "C", 1 + n % (count / 2));
        let path = self.directory.path().join("transfers");
        std::fs::write(&path, (0..count).map(line).collect::<String>()).unwrap();
        path
    }

    fn run(&self, file: &Path, arguments: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_paxbank"));
        command.arg("run").arg(file).args(arguments).env("PAXBANK_NODES", self.addresses());
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        command
    }

    /// Runs a file to its end. Returns the exit status and the JSON value on stdout.
    async fn run_to_end(&self, file: &Path, arguments: &[&str]) -> (i32, Value) {
        let mut run = self.run(file, &[arguments, &["--output", "json"]].concat());
        let output = tokio::time::timeout(2 * PATIENCE, run.output()).await.expect("it ends").unwrap();
        let value = serde_json::from_slice(&output.stdout).unwrap();
        println!("{}", String::from_utf8_lossy(&output.stderr));
        (output.status.code().unwrap(), value)
    }

    /// Counts the payments to C in the chain, by debit account and amount.
    async fn paid(&self) -> BTreeMap<(String, u64), usize> {
        let client = self.client();
        client.settle(None, PATIENCE).await.unwrap();
        let mut paid = BTreeMap::new();
        let mut chain = client.chain(None, Height(1), None, PATIENCE);
        while let Some(blocks) = chain.next().await.unwrap() {
            for entry in blocks.iter().flat_map(|block| block.runs()).flat_map(|run| run.entries()) {
                let Action::Transfer { from, to, amount } = entry.operation.action else { panic!("{entry:?}") };
                if to == account("C") {
                    *paid.entry((from.to_string(), amount.units())).or_default() += 1;
                }
            }
        }
        paid
    }
}

/// Counts the lines of a file, by debit account and amount.
fn expected_payments(file: &Path) -> BTreeMap<(String, u64), usize> {
    let mut expected_payments = BTreeMap::new();
    for line in std::fs::read_to_string(file).unwrap().lines() {
        let parts: Vec<_> = line.trim_matches(['(', ')']).split(", ").collect();
        *expected_payments.entry((parts[0].to_owned(), parts[2].parse().unwrap())).or_default() += 1;
    }
    expected_payments
}

#[actix_rt::test]
async fn r10_a_file_with_more_lines_than_the_homes_remember_ids_is_paid_exactly_once() {
    let bank = Bank::with_ids_remembered(300).await;
    let file = bank.file(3_000);
    let (status, report) = bank.run_to_end(&file, &["--window", "200"]).await;
    assert_eq!((status, &report["approved"], &report["unknown"]), (0, &json!(3_000), &json!(0)));
    assert_eq!(bank.paid().await, expected_payments(&file));
}

#[actix_rt::test]
async fn s10_a_paid_group_is_found_after_its_home_has_forgotten_an_id_that_other_sites_have_cancelled() {
    let bank = Bank::with_ids_remembered(16).await;
    let client = bank.client();
    let (card, shop) = (account("card@B"), account("A"));
    let approved_id = |receipt: Receipt| {
        assert_matches!(receipt.outcome, Outcome::Approved(_), "{receipt:?}");
        receipt.id
    };

    let loading = Order::pay(account("B"), card, Amount::new(500)).open_payee().reference("load").settled();
    approved_id(client.send(&loading).await.unwrap());

    let sale = |amount| Order::pay(card, shop, Amount::new(amount)).at(shop.home());
    approved_id(client.send(&sale(1)).await.unwrap());
    let id = client.new_id();
    let group = Order::group([sale(7).id(id), sale(3).reference("order-1")]).settled();
    let paid_ids = async || -> Vec<_> {
        client.send(&group).await.unwrap().into_iter().map(|result| approved_id(result.unwrap())).collect()
    };
    let first = paid_ids().await;
    for site in ["A", "C"] {
        client.cancel_at(id, card.at(node(site)).unwrap(), PATIENCE).await.unwrap();
    }

    for _ in 0..40 {
        client.send(&Order::pay(card, account("B"), Amount::new(1)).settled()).await.unwrap();
    }
    assert_eq!(paid_ids().await, first);
}

#[actix_rt::test]
async fn r10_a_killed_run_is_continued_by_its_name_while_others_pay_from_the_same_accounts() {
    let bank = Bank::with_ids_remembered(200).await;
    let file = bank.file(600);
    let client = bank.client();
    let (rounds, mut rounds_of_others) = tokio::sync::watch::channel(0);
    let others = tokio::task::spawn_local(async move {
        loop {
            for (from, to) in [("A", "B"), ("B", "A")] {
                let (from, to, amount) = (account(from), account(to), Amount::new(1));
                let request = Request { id: client.new_id(), from, to, amount, wait: Wait::Local };
                // The id may expire before it arrives, because the homes remember few.
                let result = client.transfer(request, PATIENCE).await;
                assert_matches!(result, Ok(_) | Err(ClientError::NotReady(_)));
            }
            rounds.send_modify(|rounds| *rounds += 1);
        }
    });
    let arguments = ["--reference", "march", "--window", "40"];
    for lines in [100, 150, 200] {
        let mut child = bank.run(&file, &arguments).spawn().unwrap();
        let mut output = BufReader::new(child.stdout.take().unwrap()).lines();
        for _ in 0..lines {
            let line = output.next_line().await.unwrap().unwrap();
            assert!(line.contains("approved") || line.contains("paid before"), "{line}");
        }
        child.kill().await.unwrap();
        // Wait until the others have used as many ids as a home remembers.
        let at_the_kill = *rounds_of_others.borrow();
        rounds_of_others.wait_for(|rounds| *rounds > at_the_kill + 200).await.unwrap();
    }
    let (status, report) = bank.run_to_end(&file, &arguments).await;
    assert!(!others.is_finished(), "they pay to the end");
    others.abort();
    assert_eq!((status, &report["approved"], &report["refused"]), (0, &json!(600), &json!(0)));
    assert_eq!(bank.paid().await, expected_payments(&file));
}

#[actix_rt::test]
async fn r10_a_run_in_order_pays_each_line_once_although_the_homes_forget_its_ids() {
    let bank = Bank::with_ids_remembered(300).await;
    let file = bank.file(900);
    let (status, report) = bank.run_to_end(&file, &[]).await;
    assert_eq!((status, &report["approved"]), (0, &json!(900)));
    assert_eq!(bank.paid().await, expected_payments(&file));
}

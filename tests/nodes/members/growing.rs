//! Tests of a bank that grows from one node to four, while customers pay and processes are killed. Then its first node
//! loses its store, and another node leaves.
//!
//! An heir is the node that takes over the accounts of a node that leaves.

use std::assert_matches;
use std::collections::BTreeMap;
use std::process::Output;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use paxos_banking::client::{Client, ClientError, ClientOptions, Outcome, State};
use paxos_banking::ledger::{Request, Wait};
use paxos_banking::types::{Amount, Height, TransferId};
use tempfile::TempDir;
use tokio::time::{Instant, timeout};

use crate::common::bank::{Bank, NAMES, Stores, account, node};
use crate::common::disk::FaultyDisk;
use crate::common::orders::send_request;
use crate::common::process::{NodeProcess, PATIENCE, Place};
use crate::operations::supervised::{next_message, notify_socket};

/// A bank that was founded by its first node, A.
struct Growing {
    directory: TempDir,
    nodes: BTreeMap<&'static str, NodeProcess>,
    /// The addresses of each node for peers and for clients.
    at: BTreeMap<&'static str, [String; 2]>,
    /// Additional settings of A.
    more: Vec<String>,
}

impl Growing {
    /// Starts or restarts a node. Restarts do not change its addresses.
    async fn run(&mut self, name: &'static str) {
        let anywhere = || ["127.0.0.1:0"; 2].map(str::to_owned);
        let [peers, clients] = self.at.get(name).cloned().unwrap_or_else(anywhere);
        let store = format!("redb:{}", self.directory.path().join(name).display());
        let own = ["--id", name, "--peer-listen", &peers, "--client-listen", &clients, "--store", &store];
        let mut arguments = own.map(str::to_owned).to_vec();
        arguments.extend(["--opening", "1000000000"].map(str::to_owned));
        if name == "A" {
            arguments.extend(self.more.clone());
        } else {
            arguments.extend(["--founders", "A"].map(str::to_owned));
            // Name the nodes that joined before. Later ones connect by themselves.
            for (peer, [at, _]) in self.at.iter().filter(|(peer, _)| **peer < name) {
                arguments.extend(["--peer".to_owned(), format!("{peer}={at}")]);
            }
        }
        let process = NodeProcess::start(&arguments, "info").await;
        self.at.insert(name, [process.peer_address.clone(), process.client_address.clone()]);
        self.nodes.insert(name, process);
    }

    async fn kill(&mut self, name: &str) {
        self.nodes.remove(name).unwrap().kill().await;
    }

    fn addresses(&self) -> String {
        self.at.values().map(|[_, clients]| clients.as_str()).collect::<Vec<_>>().join(",")
    }

    fn client(&self) -> Client {
        Client::new(self.addresses().split(','), ClientOptions::default()).unwrap()
    }

    fn paxbank(&self, arguments: &[&str]) -> impl Future<Output = Output> + use<> {
        let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_paxbank"));
        let run = command.args(arguments).env("PAXBANK_NODES", self.addresses()).output();
        async move { timeout(PATIENCE, run).await.expect("it ends in bounded time").unwrap() }
    }

    /// Settles everything, and returns the ids in the chain of a node.
    async fn settled_at(&self, name: &str) -> Vec<TransferId> {
        let (mut settled, client, began) = (Vec::new(), self.client(), Instant::now());
        loop {
            let all = client.settle(None, PATIENCE).await;
            let report = client.status().await.unwrap();
            let ready: Vec<_> = report.nodes.values().flatten().filter(|status| status.state == State::Ready).collect();
            let level = ready.windows(2).all(|pair| pair[0].tip == pair[1].tip);
            if all.is_ok() && level && ready.iter().all(|status| status.log == Some(0)) {
                break;
            }
            assert!(began.elapsed() < PATIENCE, "{report:?}");
        }
        let mut pages = client.chain(Some(node(name)), Height(1), None, PATIENCE);
        while let Some(page) = pages.next().await.unwrap() {
            let runs = page.iter().flat_map(|block| block.runs());
            settled.extend(runs.flat_map(|run| &run.operations).map(|operation| operation.id));
        }
        settled
    }

    async fn all_ready(&self) {
        let client = self.client();
        let began = Instant::now();
        loop {
            let report = client.status().await.unwrap();
            let statuses: Vec<_> = report.nodes.values().flatten().collect();
            let others = self.nodes.len() - 1;
            if statuses.len() == self.nodes.len()
                && statuses.iter().all(|status| status.state == State::Ready && status.peers_up.len() == others)
            {
                return;
            }
            assert!(began.elapsed() < PATIENCE, "{report:?}");
        }
    }
}

/// Makes payments until `over` is set. Returns the ids of the approved ones.
async fn pay(from: &'static str, wait: Wait, client: Client, over: Arc<AtomicBool>) -> Vec<TransferId> {
    let mut approved = Vec::new();
    while !over.load(Ordering::Relaxed) {
        let (from, to, amount) = (account(from), account("x@A"), Amount::new(1));
        let request = Request { id: client.new_id_for(from), from, to, amount, wait };
        match send_request(&client, request, PATIENCE).await {
            Ok(Outcome::Approved(_)) => approved.push(request.id),
            // An heir accepts only ids that are later than all ids that its predecessor can have seen, so the next one
            // succeeds. If the answer to a payment is lost, its outcome is unknown.
            Err(ClientError::NotReady(_)) | Ok(Outcome::Unknown(_)) => {}
            other => panic!("{other:?}"),
        }
    }
    approved
}

#[tokio::test]
async fn a_bank_of_one_node_grows_to_four_while_customers_pay_and_processes_are_killed() {
    let directory = tempfile::tempdir().unwrap();
    let mut bank = Growing { directory, nodes: BTreeMap::new(), at: BTreeMap::new(), more: Vec::new() };
    bank.run("A").await;
    let output = bank.paxbank(&["open", "x@A"]).await;
    assert!(output.status.success(), "{output:?}");
    let output = bank.paxbank(&["members", "add", "B", "--deadline", "1s"]).await;
    assert_eq!(output.status.code(), Some(3), "B has not shown itself: {output:?}");

    let over = Arc::new(AtomicBool::new(false));
    let paying = tokio::spawn(pay("A", Wait::Settled, bank.client(), over.clone()));
    for (name, killed) in [("B", "A"), ("C", "C"), ("D", "B")] {
        bank.run(name).await;
        let add = ["members", "add", name, "--deadline", "50s"];
        // Two operators add the node at once, and a process dies meanwhile.
        let (one, other) = (tokio::spawn(bank.paxbank(&add)), tokio::spawn(bank.paxbank(&add)));
        bank.nodes["A"].logged("the bank has changed").await;
        bank.kill(killed).await;
        bank.run(killed).await;
        for output in [one.await.unwrap(), other.await.unwrap()] {
            let logs: String = bank.nodes.values().map(NodeProcess::log).collect();
            assert!(output.status.success(), "{name}: {output:?}\n{logs}");
        }
        bank.all_ready().await;
    }
    over.store(true, Ordering::Relaxed);
    let approved = paying.await.unwrap();
    // With an empty store, A would found the bank again, until its settings name the others.
    let output = bank.paxbank(&["doctor"]).await;
    let reply = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.code() == Some(1) && reply.contains("--founders A --peer B="), "{reply}");
    let output = bank.paxbank(&["members", "add", "D"]).await;
    let reply = String::from_utf8(output.stdout).unwrap();
    let settings = reply.lines().last().unwrap();
    let others = ["B", "C", "D"].map(|name| format!(" --peer {name}={}", bank.at[name][0]));
    assert_eq!(settings, format!("--founders A{}", others.concat()));
    bank.kill("A").await;
    bank.more = settings.split(' ').map(str::to_owned).collect();
    bank.run("A").await;
    bank.all_ready().await;
    let output = bank.paxbank(&["doctor"]).await;
    assert!(output.status.success(), "{output:?}");
    bank.more.clear();

    let client = bank.client();
    for home in ["B", "C", "D"] {
        let output = bank.paxbank(&["open", home]).await;
        assert!(output.status.success(), "{output:?}");
        for (from, to) in [("x@A", home), (home, "A")] {
            let (from, to, amount) = (account(from), account(to), Amount::new(1));
            let request = Request { id: client.new_id(), from, to, amount, wait: Wait::Settled };
            let outcome = send_request(&client, request, PATIENCE).await.unwrap();
            assert_matches!(outcome, Outcome::Approved(_));
        }
    }
    let settled = bank.settled_at("D").await;
    for id in &approved {
        assert_eq!(settled.iter().filter(|other| *other == id).count(), 1, "{id} was approved, and is there once");
    }
    let output = bank.paxbank(&["verify"]).await;
    assert!(output.status.success(), "{output:?}");

    the_first_node_loses_its_store(&mut bank).await;
    a_node_leaves_and_another_serves_its_customers(&mut bank).await;
}

/// Checks that the first node does not found a new bank after the loss of its store, although it knows no other node.
async fn the_first_node_loses_its_store(bank: &mut Growing) {
    let stdout_of = |output: Output| String::from_utf8(output.stdout).unwrap();
    let before = stdout_of(bank.paxbank(&["balance", "A"]).await);
    bank.kill("A").await;
    std::fs::remove_dir_all(bank.directory.path().join("A")).unwrap();
    bank.run("A").await;
    bank.nodes["A"].logged("knows this node with another store").await;
    let output = bank.paxbank(&["members", "replace", "A", "--yes", "--deadline", "50s"]).await;
    assert!(output.status.success(), "{output:?}\n{}", bank.nodes["A"].log());
    bank.all_ready().await;
    let settled = |text: &str| text.split("settled ").nth(1).and_then(|rest| rest.split(' ').next()).map(str::to_owned);
    let after = stdout_of(bank.paxbank(&["balance", "A"]).await);
    assert!(settled(&before).is_some() && settled(&before) == settled(&after), "{before} {after}");
}

async fn a_node_leaves_and_another_serves_its_customers(bank: &mut Growing) {
    let remove = ["members", "remove", "D", "--heir", "B", "--yes", "--deadline", "50s"];
    // The customers of D pay until it leaves, and then at its heir.
    let output = bank.paxbank(&["transfer", "A", "D", "100000", "--wait", "settled"]).await;
    assert!(output.status.success(), "{output:?}");
    let over = Arc::new(AtomicBool::new(false));
    let paying = tokio::spawn(pay("D", Wait::Local, bank.client(), over.clone()));
    for _ in 0..2 {
        let output = bank.paxbank(&remove).await;
        assert!(output.status.success(), "{output:?}");
    }
    let output = bank.paxbank(&["members", "add", "D"]).await;
    let reply = String::from_utf8(output.stderr).unwrap();
    assert!(
        output.status.code() == Some(2) && reply.contains("D has left the bank, and its name cannot be reused"),
        "{reply}"
    );
    let output = bank.paxbank(&["transfer", "D", "A", "1", "--wait", "settled"]).await;
    assert!(output.status.success(), "{output:?}");
    over.store(true, Ordering::Relaxed);
    let approved = paying.await.unwrap();
    assert!(!approved.is_empty());
    let output = bank.paxbank(&["settle"]).await;
    assert!(output.status.success(), "{output:?}");
    let settled = bank.settled_at("B").await;
    assert!(approved.iter().all(|id| settled.contains(id)), "an approved payment is lost");
    bank.kill("D").await;
    let output = bank.paxbank(&["balance", "D", "--read", "local"]).await;
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(text.contains("(from node B)"), "{text} {:?}", output.stderr);
    // Somebody starts the removed node again.
    bank.run("D").await;
    let alone = Client::new([bank.at["D"][1].clone()], ClientOptions::default()).unwrap();
    let began = Instant::now();
    loop {
        // This can fail while the node restarts itself.
        let report = alone.status().await;
        let status = report.as_ref().ok().and_then(|report| report.nodes.get(&node("D"))?.as_ref());
        if status.and_then(|status| status.reason.as_ref()).is_some_and(|reason| reason.contains("has left the bank")) {
            break;
        }
        assert!(began.elapsed() < PATIENCE, "{report:?}");
    }
}

#[tokio::test]
async fn a_node_whose_disk_is_slow_outlives_a_change_of_the_nodes() {
    let mut bank = Bank::prepared(Stores::Redb, 100).await;
    let disk = FaultyDisk::new();
    let directory = tempfile::tempdir().unwrap();
    let (systemd, environment) = notify_socket(directory.path());
    let environment = disk.environment().into_iter().chain(environment).collect();
    bank.places.insert("A", Place { environment, ..Place::default() });
    for name in NAMES {
        bank.run(name).await;
    }
    bank.all_ready().await;
    let (status, upgraded) = bank.json(&["upgrade"]).await;
    assert_eq!(status, 0, "{upgraded}");
    disk.syncs_in(Duration::from_secs(2));
    let remove = bank.paxbank(&["members", "remove", "C", "--heir", "B", "--yes"]);
    let again = async {
        bank.nodes["A"].logged("the bank has changed").await;
        // Closing the store takes longer than a start waits for a store that is in use.
        bank.nodes["A"].logged("waiting for the store to be closed").await;
        // systemd kills a process that sends nothing for a minute. Only new messages count.
        systemd.set_nonblocking(true).unwrap();
        while systemd.recv(&mut [0; 1_000]).is_ok() {}
        systemd.set_nonblocking(false).unwrap();
        while !next_message(&systemd, "WATCHDOG=1\n").contains("starting again") {}
        disk.works();
        bank.ready("A").await;
    };
    futures_util::future::join(remove, again).await;
}

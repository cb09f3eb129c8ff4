//! A bank of three processes, with stores that outlive them. There are proxies between the nodes, and in front of each
//! client port.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Output;
use std::time::Duration;

use paxos_banking::client::{Client, ClientOptions, Outcome, State, Status, StatusReport};
use paxos_banking::ledger::{Answer, Approval, Block, Details, Request, Wait};
use paxos_banking::types::{AccountId, Amount, Height, NodeId};
use paxos_banking::wire::client::{CallBody, Transfer};
use serde_json::Value;
use tempfile::TempDir;
use tokio::time::Instant;

use super::certificates::Authority;
use super::orders::send_request;
use super::process::{NodeProcess, PATIENCE, Place};
use super::proxy::{Proxy, Way};
use super::redis::RedisServer;

pub const NAMES: [&str; 3] = ["A", "B", "C"];

/// The ports for peers and for clients, if a node has its own address.
const PORTS: [u16; 2] = [7001, 8001];

pub fn node(name: &str) -> NodeId {
    name.parse().unwrap()
}

pub fn account(name: &str) -> AccountId {
    name.parse().unwrap()
}

/// The stores of the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stores {
    Redb,
    /// A Redis server for each node.
    Redis,
    /// A Redis server with TLS for each node.
    RedisTls,
}

pub struct Bank {
    directory: TempDir,
    opening: u64,
    /// The log level of the nodes.
    pub level: &'static str,
    /// The environment and host of each node. Nodes with their own address are reached directly, without a proxy.
    pub places: BTreeMap<&'static str, Place>,
    /// The proxies between the nodes, by the connecting node and its target.
    ways: BTreeMap<(&'static str, &'static str), Proxy>,
    client_ways: BTreeMap<&'static str, Proxy>,
    pub redis: BTreeMap<&'static str, RedisServer>,
    /// The authority that has signed the certificates of the Redis servers.
    authority: Option<Authority>,
    pub nodes: BTreeMap<&'static str, NodeProcess>,
}

impl Bank {
    /// Starts three nodes, and waits until they are ready.
    pub async fn start(stores: Stores, opening: u64) -> Self {
        let mut bank = Self::prepared(stores, opening).await;
        for name in NAMES {
            bank.run(name).await;
        }
        bank.all_ready().await;
        bank
    }

    /// Prepares a bank without starting its nodes.
    pub async fn prepared(stores: Stores, opening: u64) -> Self {
        let on_redis: &[&str] = if stores == Stores::Redb { &[] } else { &NAMES };
        let authority = (stores == Stores::RedisTls).then(Authority::new);
        Self::prepared_with(on_redis, authority, opening).await
    }

    /// Like [`Self::prepared`], with a Redis server for each of these nodes, and files for the others.
    pub async fn prepared_on(on_redis: &[&str], opening: u64) -> Self {
        Self::prepared_with(on_redis, None, opening).await
    }

    /// Like [`Self::prepared_on`]. With an authority, the Redis servers use TLS.
    async fn prepared_with(on_redis: &[&str], authority: Option<Authority>, opening: u64) -> Self {
        let mut ways = BTreeMap::new();
        let mut client_ways = BTreeMap::new();
        let mut redis = BTreeMap::new();
        if let Some(authority) = &authority {
            authority.sign("server", "IP:127.0.0.1");
        }
        for name in NAMES {
            client_ways.insert(name, Proxy::new().await);
            if on_redis.contains(&name) {
                let server = authority.as_ref().map_or_else(RedisServer::start, |authority| {
                    RedisServer::start_tls(&authority.of_server("server", "no"))
                });
                redis.insert(name, server);
            }
            for peer in NAMES.into_iter().filter(|peer| *peer != name) {
                ways.insert((name, peer), Proxy::new().await);
            }
        }
        let directory = tempfile::tempdir().unwrap();
        let (places, nodes) = (BTreeMap::new(), BTreeMap::new());
        Self { directory, opening, level: "info", places, ways, client_ways, redis, authority, nodes }
    }

    pub fn arguments(&self, name: &'static str) -> Vec<String> {
        let [peers, clients] = self.own_addresses(name).unwrap_or_else(|| ["127.0.0.1:0"; 2].map(str::to_owned));
        let mut arguments: Vec<String> =
            ["--id", name, "--peer-listen", &peers, "--client-listen", &clients].map(str::to_owned).into();
        arguments.extend(["--client-advertise".to_owned(), self.client_address(name)]);
        arguments.extend(["--opening".to_owned(), self.opening.to_string()]);
        let store = match (self.redis.get(name), &self.authority) {
            (Some(redis), Some(authority)) => {
                arguments.extend(["--redis-ca".to_owned(), authority.file("ca.pem")]);
                redis.address_tls()
            }
            (Some(redis), None) => redis.address_tcp(),
            (None, _) => format!("redb:{}", self.store_directory(name).display()),
        };
        arguments.extend(["--store".to_owned(), store]);
        for peer in NAMES.into_iter().filter(|peer| *peer != name) {
            let address =
                self.own_addresses(peer).map_or_else(|| self.ways[&(name, peer)].address(), |[peers, _]| peers);
            arguments.extend(["--peer".to_owned(), format!("{peer}={address}")]);
        }
        arguments
    }

    /// Returns the arguments of a node whose bank begins with these accounts.
    pub fn arguments_with(&self, name: &'static str, accounts: &[(&str, u64)]) -> Vec<String> {
        let genesis = self.directory.path().join("genesis.toml");
        let accounts: String = accounts.iter().map(|(account, amount)| format!("\"{account}\" = {amount}\n")).collect();
        std::fs::write(&genesis, format!("nodes = [\"A\", \"B\", \"C\"]\n\n[accounts]\n{accounts}")).unwrap();
        let mut arguments = self.arguments(name);
        let opening = arguments.iter().position(|argument| argument == "--opening").unwrap();
        arguments.splice(opening..opening + 2, ["--genesis".to_owned(), genesis.display().to_string()]);
        arguments
    }

    /// Returns the addresses for peers and for clients, if a node has its own address.
    fn own_addresses(&self, name: &str) -> Option<[String; 2]> {
        let host = self.places.get(name)?.host.as_ref()?;
        Some(PORTS.map(|port| format!("{host}:{port}")))
    }

    /// Returns the address for clients. Restarts do not change it.
    pub fn client_address(&self, name: &str) -> String {
        self.own_addresses(name).map_or_else(|| self.client_ways[name].address(), |[_, clients]| clients)
    }

    /// Returns the authority that has signed the certificates of the Redis servers.
    pub fn authority(&self) -> &Authority {
        self.authority.as_ref().expect("its stores are behind TLS")
    }

    pub fn store_directory(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Starts a node with its store.
    pub async fn run(&mut self, name: &'static str) {
        self.run_with(name, &self.arguments(name)).await;
    }

    /// Starts a node with these arguments.
    pub async fn run_with(&mut self, name: &'static str, arguments: &[String]) {
        let place = self.places.get(name).cloned().unwrap_or_default();
        let process = NodeProcess::start_in(arguments, self.level, &place).await;
        self.client_ways[name].set_target(&process.client_address);
        for peer in NAMES.into_iter().filter(|peer| *peer != name) {
            self.ways[&(peer, name)].set_target(&process.peer_address);
        }
        self.nodes.insert(name, process);
    }

    pub async fn kill(&mut self, name: &str) {
        self.nodes.remove(name).unwrap().kill().await;
    }

    /// Sets both proxies between two nodes.
    pub fn set_between(&self, one: &'static str, other: &'static str, way: Way) {
        self.ways[&(one, other)].set(way);
        self.ways[&(other, one)].set(way);
    }

    /// Sets all proxies between a node and the others.
    pub fn set_around(&self, name: &'static str, way: Way) {
        for peer in NAMES.into_iter().filter(|peer| *peer != name) {
            self.set_between(name, peer, way);
        }
    }

    /// Returns the proxy that two nodes use. The node with the smaller name connects to the other one.
    pub fn way(&self, one: &'static str, other: &'static str) -> &Proxy {
        &self.ways[&(one.min(other), one.max(other))]
    }

    /// Returns the proxy between a node and its clients.
    pub fn client_way(&self, name: &str) -> &Proxy {
        &self.client_ways[name]
    }

    /// Returns the addresses of all nodes for clients. Restarts do not change them.
    pub fn addresses(&self) -> String {
        NAMES.map(|name| self.client_address(name)).join(",")
    }

    pub fn client(&self) -> Client {
        let options = ClientOptions { try_within: Duration::from_secs(2), ..ClientOptions::default() };
        Client::new(NAMES.map(|name| self.client_address(name)), options).unwrap()
    }

    /// Creates a client that knows only this node.
    pub fn client_of(&self, name: &str) -> Client {
        Client::new([self.client_address(name)], ClientOptions::default()).unwrap()
    }

    /// Waits until the status of a node matches, and returns it.
    pub async fn until(&self, name: &'static str, wanted: impl Fn(&Status) -> bool) -> Status {
        let client = self.client_of(name);
        let began = Instant::now();
        let mut last = None;
        while began.elapsed() < PATIENCE {
            if let Ok(report) = client.status().await
                && let Some(Some(status)) = report.nodes.get(&node(name))
            {
                if wanted(status) {
                    return status.clone();
                }
                last = Some(status.clone());
            }
            tokio::task::yield_now().await;
        }
        let log = self.nodes.get(name).map_or_default(NodeProcess::log);
        panic!("{name} is still {last:?}; its log:\n{log}");
    }

    pub async fn ready(&self, name: &'static str) {
        self.until(name, |status| status.state == State::Ready).await;
    }

    /// Waits until all nodes are ready, and connected to each other.
    pub async fn all_ready(&self) {
        for name in NAMES {
            self.until(name, |status| status.state == State::Ready && status.peers_up.len() == 2).await;
        }
    }

    /// Makes a transfer that must be approved.
    pub async fn approved(&self, client: &Client, from: &str, to: &str, amount: u64, wait: Wait) -> Approval {
        match self.transfer(client, from, to, amount, wait).await {
            Outcome::Approved(approval) => approval,
            other => panic!("{other:?}"),
        }
    }

    pub async fn transfer(&self, client: &Client, from: &str, to: &str, amount: u64, wait: Wait) -> Outcome {
        let amount = Amount::new(amount);
        let request = Request { id: client.new_id(), from: account(from), to: account(to), amount, wait };
        send_request(client, request, PATIENCE).await.unwrap()
    }

    /// Has the home of the payer's part approve a request, although a client might choose another site for it.
    pub async fn approved_at_site(&self, transfer: Transfer, details: Details, wait: Wait) -> Approval {
        let Transfer(_, part, ..) = transfer;
        let mut site = super::raw_client::Client::greeted(self.client_address(&part.home().to_string())).await;

        let (transfers, details) = (vec![transfer], vec![(0, details)]);
        let tag = site.send(CallBody::Pay { wait, within_ms: 30_000, until_ms: u64::MAX, transfers, details }).await;
        match site.outcomes(tag, 1).await[&0] {
            Answer::Approved(approval) => approval,
            ref other => panic!("{transfer:?}: {other:?}"),
        }
    }

    /// Settles everything. Waits until all nodes have the same tip and empty logs, and returns the height.
    pub async fn settled(&self) -> Height {
        let client = self.client();
        let began = Instant::now();
        loop {
            let settled = client.settle(None, PATIENCE).await;
            let report = client.status().await.unwrap();
            let statuses: Vec<&Status> = report.nodes.values().flatten().collect();
            let level = statuses.windows(2).all(|pair| pair[0].tip == pair[1].tip);
            if settled.is_ok() && statuses.len() == 3 && level && statuses.iter().all(|status| status.log == Some(0)) {
                return statuses[0].height;
            }
            assert!(began.elapsed() < PATIENCE, "never settled, {settled:?}:{}", describe_nodes(&report));
        }
    }

    /// Returns the whole chain of a node.
    pub async fn chain(&self, name: &str) -> Vec<Block> {
        let mut pages = self.client_of(name).chain(Some(node(name)), Height(1), None, PATIENCE);
        let mut blocks = Vec::new();
        while let Some(page) = pages.next().await.unwrap() {
            blocks.extend(page.iter().map(|block| (**block).clone()));
        }
        blocks
    }

    /// Runs a `paxbank` command with this bank.
    pub async fn paxbank(&self, arguments: &[&str]) -> Output {
        let run = tokio::process::Command::new(env!("CARGO_BIN_EXE_paxbank"))
            .args(arguments)
            .env("PAXBANK_NODES", self.addresses())
            .output();
        tokio::time::timeout(PATIENCE, run).await.expect("it ends in bounded time").unwrap()
    }

    /// Runs a command that `paxbank` has printed, as a person does who copies it into a shell.
    pub async fn shell(&self, line: &str) -> Output {
        let script = format!("paxbank() {{ \"$0\" \"$@\"; }}; {line}");
        let mut shell = tokio::process::Command::new("sh");
        shell.args(["-c", &script, env!("CARGO_BIN_EXE_paxbank")]).env("PAXBANK_NODES", self.addresses());
        tokio::time::timeout(PATIENCE, shell.output()).await.expect("it ends in bounded time").unwrap()
    }

    /// Runs a command with `--output json`. Returns its exit status and the JSON value on stdout.
    pub async fn json(&self, arguments: &[&str]) -> (i32, Value) {
        let output = self.paxbank(&[arguments, &["--output", "json"]].concat()).await;
        let text = String::from_utf8(output.stdout).unwrap();
        let value = serde_json::from_str(&text).unwrap_or_else(|error| panic!("{arguments:?}: {error}: {text:?}"));
        (output.status.code().unwrap(), value)
    }
}

/// Describes the state of each node in one line, for a bank that does not settle everything.
fn describe_nodes(report: &StatusReport) -> String {
    let line = |(node, status): (&NodeId, &Option<Status>)| match status {
        None => format!("\n  {node}: not heard"),
        Some(Status { state, height, log, reason, .. }) => {
            let unsettled = log.map_or("unknown".to_owned(), |log| log.to_string());
            let reason = reason.as_deref().unwrap_or("says nothing is wrong");
            format!("\n  {node}: {state:?} at height {height}, unsettled {unsettled}, {reason}")
        }
    };
    report.nodes.iter().map(line).collect()
}

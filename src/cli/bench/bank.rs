//! A bank to measure. Its nodes are processes with a temporary directory, which is deleted at the end.

use std::fs::{self, File};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::time::{Instant, sleep};

use super::BenchStore;
use super::accounts::{LoadAccounts, float};
use super::redis_server::Redis;
use crate::cli::{CommandFailure, certs};
use crate::client::{Client, ClientOptions};
use crate::node::demo::TcpProxy;
use crate::node::port::Port;
use crate::platform::children::terminate;
use crate::store::RedisStore;
use crate::types::{AccountId, NodeId};
use crate::wire::access::Identity;
use crate::wire::client::{State, Status};

/// Time for nodes to start, stop or catch up.
const TIMEOUT: Duration = Duration::from_secs(600);

/// Time for the nodes to stop after their measurement. They are killed then.
const LAST_STOP_WITHIN: Duration = Duration::from_secs(10);

/// Pause between two status queries while a node starts, stops or catches up.
const POLL: Duration = Duration::from_millis(2);

/// Name of the callers in the certificates.
const CALLER: &str = "bench";

/// The genesis file and the folder of certificates in the temporary directory.
const GENESIS: &str = "genesis.toml";
const KEYS: &str = "keys";

/// Settings of a bank to measure.
pub(super) struct BankSettings<'a> {
    /// Number of nodes.
    pub(super) processes: usize,
    pub(super) accounts: LoadAccounts,
    pub(super) store: BenchStore,
    /// The directory in which the temporary one is created.
    pub(super) parent: Option<&'a Path>,
    /// True if the nodes and callers have certificates.
    pub(super) is_secured: bool,
    /// True if the first node serves HTTP. With certificates, the callers there are a till.
    pub(super) serves_http: bool,
    /// Time that a message from one node to another and back takes at least.
    pub(super) round_trip: Duration,
    /// The limit up to which each node advances money out of its [`float`].
    pub(super) advance: Option<u64>,
    /// True if holds and pack accounts get advances too.
    pub(super) advances_to_calls: bool,
}

/// A node: its arguments, and its process while it runs.
struct NodeProcess {
    id: NodeId,
    client_address: String,
    arguments: Vec<String>,
    process: Option<Child>,
}

/// A bank whose nodes were started by this process.
pub(super) struct LocalBank {
    members: Vec<NodeProcess>,
    accounts: LoadAccounts,
    /// The port for peers and the port for clients of each node, and then the one for HTTP.
    ports: Vec<Port>,
    /// Connections with a delay between the nodes, if there is to be one, each with the indexes of its two nodes.
    wires: Vec<([usize; 2], TcpProxy)>,
    /// The Redis server, if the nodes keep their data in one.
    redis: Option<Redis>,
    /// The callers' certificate, if the nodes require one.
    identity: Option<Identity>,
    /// The token of the till, if the first node serves HTTPS.
    till_token: Option<String>,
    /// Must be the last field, so that the directory is deleted after all processes have ended.
    directory: TempDir,
}

impl LocalBank {
    /// Starts the nodes of a bank, and waits until all are ready.
    pub(super) async fn start(settings: BankSettings<'_>) -> Result<Self, CommandFailure> {
        let place = settings.parent.map_or_else(std::env::temp_dir, Path::to_owned);
        let cannot = |error| {
            CommandFailure::usage(format!("no directory can be made for the nodes in {}: {error}", place.display()))
        };
        let directory = tempfile::Builder::new().prefix("paxbank-bench-").tempdir_in(&place).map_err(cannot)?;

        let names = ["A", "B", "C", "D", "E"].iter().take(settings.processes);
        let ids: Vec<NodeId> = names.filter_map(|name| name.parse().ok()).collect();
        fs::write(directory.path().join(GENESIS), settings.accounts.genesis_file(&ids)).map_err(cannot)?;

        let redis = match settings.store {
            BenchStore::Redis | BenchStore::Archive => Some(Redis::start(directory.path()).await?),
            BenchStore::Redb | BenchStore::Memory => None,
        };

        // Each node gets a port for peers and one for clients, in this order. The port for HTTP comes last.
        let ports = (0..2 * ids.len() + usize::from(settings.serves_http)).map(|_| Port::reserve());
        let ports: Vec<_> = ports.collect::<Result<_, _>>().map_err(no_port)?;

        let has_till = settings.is_secured && settings.serves_http;
        let till_token = has_till.then(certs::token::new_token).transpose().map_err(CommandFailure::usage)?;
        let make_keys = || certs::make(&directory.path().join(KEYS), &ids, CALLER, till_token.as_deref());
        let identity = settings.is_secured.then(make_keys).transpose().map_err(CommandFailure::usage)?;

        let mut bank = Self {
            members: Vec::new(),
            accounts: settings.accounts,
            ports,
            wires: Vec::new(),
            redis,
            identity,
            till_token,
            directory,
        };
        for index in 0..ids.len() {
            let member = bank.new_member(&settings, &ids, index).await?;
            bank.members.push(member);
        }
        for index in 0..ids.len() {
            bank.launch(index)?;
        }

        bank.wait_for_all(|status| status.state == State::Ready && status.peers_up.len() + 1 == ids.len()).await?;
        Ok(bank)
    }

    /// Creates a node with its arguments, and its delayed connections to the others. Does not start its process.
    async fn new_member(
        &mut self,
        settings: &BankSettings<'_>,
        ids: &[NodeId],
        index: usize,
    ) -> Result<NodeProcess, CommandFailure> {
        let addresses: Vec<_> = self.ports.iter().map(|port| port.address().to_string()).collect();
        let id = ids[index];
        let client_address = addresses[2 * index + 1].clone();
        let keys = self.path().join(KEYS);

        let mut arguments = vec!["node".to_owned()];
        let mut flag = |name: &str, value: String| arguments.extend([format!("--{name}"), value]);
        flag("id", id.to_string());
        flag("peer-listen", addresses[2 * index].clone());
        flag("client-listen", client_address.clone());
        flag("store", self.store_address(settings.store, id));
        if settings.store == BenchStore::Archive {
            flag("archive", self.path().join("archive").display().to_string());
        }
        flag("genesis", self.path().join(GENESIS).display().to_string());

        // To simulate a distance, a proxy on the way to each peer delays each direction by half of the round trip.
        for (other, peer) in ids.iter().enumerate().filter(|(other, _)| *other != index) {
            let mut address = addresses[2 * other].clone();
            if !settings.round_trip.is_zero() {
                let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.map_err(no_port)?;
                let there = address.parse().map_err(|error| no_port(std::io::Error::other(error)))?;
                let wire = TcpProxy::new(listener, there, settings.round_trip / 2).map_err(no_port)?;
                address = wire.address().to_string();
                self.wires.push(([index, other], wire));
            }
            flag("peer", format!("{peer}={address}"));
        }

        if index == 0
            && let Some(http) = addresses.get(2 * ids.len())
        {
            flag("http-listen", http.clone());
        }
        if let Some(limit) = settings.advance {
            flag("advance", format!("{}={limit}", float(id)));
        }
        if settings.advances_to_calls {
            flag("advance-also", "holds,packs".to_owned());
        }
        if settings.is_secured {
            flag("identity", keys.join(format!("{id}.pem")).display().to_string());
            flag("access", keys.join("access.toml").display().to_string());
        }

        Ok(NodeProcess { id, client_address, arguments, process: None })
    }

    fn store_address(&self, store: BenchStore, id: NodeId) -> String {
        match store {
            BenchStore::Redb => format!("redb:{}", self.path().join(id.as_str()).display()),
            BenchStore::Memory => "memory".to_owned(),
            BenchStore::Redis | BenchStore::Archive => self.redis_address().unwrap_or_default(),
        }
    }

    pub(super) fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Returns the address at which the first node serves HTTP, if it does.
    pub(super) fn http(&self) -> Option<String> {
        self.ports.get(2 * self.len()).map(|port| port.address().to_string())
    }

    /// Returns the socket of the Redis, if there is one.
    pub(super) fn redis_socket(&self) -> Option<PathBuf> {
        self.redis.as_ref().map(|redis| redis.socket.clone())
    }

    fn redis_address(&self) -> Option<String> {
        self.redis.as_ref().map(|redis| format!("unix:{}", redis.socket.display()))
    }

    /// Returns the used memory of the Redis, if there is one.
    pub(super) fn redis_memory(&self) -> Option<u64> {
        RedisStore::memory(&self.redis_address()?.parse().ok()?).ok().map(|memory| memory.used)
    }

    pub(super) fn id(&self, index: usize) -> NodeId {
        self.members[index].id
    }

    /// Returns the accounts of a node that a load uses.
    pub(super) fn accounts_at(&self, index: usize) -> Vec<AccountId> {
        self.accounts.at(self.id(index)).collect()
    }

    pub(super) fn address(&self, index: usize) -> &str {
        &self.members[index].client_address
    }

    pub(super) fn len(&self) -> usize {
        self.members.len()
    }

    /// Returns the process ids of the running nodes and of the Redis.
    pub(super) fn processes(&self) -> Vec<u32> {
        let nodes = self.members.iter().filter_map(|member| member.process.as_ref());
        nodes.chain(self.redis.as_ref().map(|redis| &redis.process)).map(Child::id).collect()
    }

    pub(super) fn client(&self) -> Result<Client, CommandFailure> {
        self.client_at(self.members.iter().map(|member| member.client_address.clone()))
    }

    fn client_at(&self, addresses: impl Iterator<Item = String>) -> Result<Client, CommandFailure> {
        Client::with_optional_identity(addresses, ClientOptions::default(), self.identity())
            .map_err(CommandFailure::from)
    }

    /// Returns the callers' certificate, if the nodes require one.
    pub(super) fn identity(&self) -> Option<Identity> {
        self.identity.clone()
    }

    /// Returns the identity of the till, if the bank has one.
    pub(super) fn till(&self) -> Option<Identity> {
        Some(self.identity.as_ref()?.without_key().with_token(self.till_token.as_ref()?))
    }

    pub(super) fn client_of(&self, index: usize) -> Result<Client, CommandFailure> {
        self.client_at(std::iter::once(self.address(index).to_owned()))
    }

    /// Starts the process of a node.
    pub(super) fn launch(&mut self, index: usize) -> Result<(), CommandFailure> {
        let cannot = |error: std::io::Error| CommandFailure::usage(format!("a node cannot be started: {error}"));
        let program = std::env::current_exe().map_err(cannot)?;
        let member = &mut self.members[index];
        let log = self.directory.path().join(format!("{}.log", member.id));
        let log = File::options().create(true).append(true).open(log).map_err(cannot)?;
        let mut command = Command::new(program);
        // These settings are for the user's own nodes, but the number of threads is worth measuring.
        for (name, _) in std::env::vars_os() {
            if name.to_string_lossy().starts_with("PAXBANK_") && name != "PAXBANK_HTTP_THREADS" {
                command.env_remove(name);
            }
        }
        command.args(&member.arguments).env("RUST_LOG", "warn").stdin(Stdio::null()).stdout(Stdio::null());
        member.process = Some(command.stderr(log).spawn().map_err(cannot)?);
        Ok(())
    }

    /// Closes the delayed connections of a node and rejects new ones, or accepts them again.
    pub(super) fn cut_off(&self, index: usize, is_cut: bool) {
        for (nodes, wire) in &self.wires {
            if nodes.contains(&index) {
                wire.cut(is_cut);
            }
        }
    }

    /// Kills the process of a node.
    pub(super) fn kill(&mut self, index: usize) {
        if let Some(mut process) = self.members[index].process.take() {
            // An error means that the process has already ended.
            let _ = process.kill();
            let _ = process.wait();
        }
    }

    /// Stops a node in order, and waits until its process has ended.
    pub(super) async fn stop(&mut self, index: usize) -> Result<(), CommandFailure> {
        let Some(mut process) = self.members[index].process.take() else { return Ok(()) };
        terminate(&mut process);
        let until = Instant::now() + TIMEOUT;
        while Instant::now() < until {
            if process.try_wait().is_ok_and(|ended| ended.is_some()) {
                return Ok(());
            }
            sleep(POLL).await;
        }
        let _ = process.kill();
        Err(self.failure_with_log(index, "does not stop"))
    }

    /// Waits until each running node has had the wanted status once. Returns these statuses.
    pub(super) async fn wait_for_all(
        &mut self,
        wanted: impl Fn(&Status) -> bool,
    ) -> Result<Vec<Status>, CommandFailure> {
        let mut statuses = Vec::new();
        for index in 0..self.members.len() {
            if self.members[index].process.is_some() {
                statuses.push(self.until(index, &wanted).await?);
            }
        }
        Ok(statuses)
    }

    /// Waits until a node has the wanted status.
    pub(super) async fn until(
        &mut self,
        index: usize,
        wanted: impl Fn(&Status) -> bool,
    ) -> Result<Status, CommandFailure> {
        let until = Instant::now() + TIMEOUT;
        let client = self.client_of(index)?;
        while Instant::now() < until {
            let member = &mut self.members[index];
            if let Some(process) = &mut member.process
                && process.try_wait().is_ok_and(|ended| ended.is_some())
            {
                return Err(self.failure_with_log(index, "ended"));
            }
            if let Some(status) = self.status_by(&client, index).await.filter(&wanted) {
                return Ok(status);
            }
            sleep(POLL).await;
        }
        Err(self.failure_with_log(index, "did not reach the expected state"))
    }

    /// Waits until the index of a node has read its file, and answers.
    pub(super) async fn until_indexed(&self, index: usize) -> Result<(), CommandFailure> {
        let client = self.client_of(index)?;
        let account = AccountId::of_node(self.id(index));
        let until = Instant::now() + TIMEOUT;
        // The client would pause longer and longer between the tries of one call.
        while client.balance_at(account, 0, 10 * POLL).await.is_err() {
            if Instant::now() > until {
                return Err(self.failure_with_log(index, "has no index"));
            }
            sleep(POLL).await;
        }
        Ok(())
    }

    /// Returns the status of a node, if it answers.
    pub(super) async fn status(&self, index: usize) -> Option<Status> {
        self.status_by(&self.client_of(index).ok()?, index).await
    }

    async fn status_by(&self, client: &Client, index: usize) -> Option<Status> {
        client.status().await.ok()?.nodes.remove(&self.members[index].id)?
    }

    fn failure_with_log(&self, index: usize, what: &str) -> CommandFailure {
        let id = self.members[index].id;
        let log = fs::read_to_string(self.path().join(format!("{id}.log"))).unwrap_or_default();
        let last = log.lines().last().unwrap_or("it logged nothing").to_owned();
        CommandFailure::usage(format!("node {id} {what}: {last}"))
    }
}

impl Drop for LocalBank {
    /// Lets the nodes end by themselves, because only then a program for training writes its profile.
    fn drop(&mut self) {
        let mut running: Vec<_> = self.members.iter_mut().filter_map(|member| member.process.as_mut()).collect();
        for process in &mut running {
            terminate(process);
        }
        for _ in 0..LAST_STOP_WITHIN.div_duration_f32(POLL) as u32 {
            running.retain_mut(|process| matches!(process.try_wait(), Ok(None)));
            if running.is_empty() {
                break;
            }
            #[expect(clippy::disallowed_methods, reason = "a destructor cannot wait for a task")]
            std::thread::sleep(POLL);
        }
        for index in 0..self.members.len() {
            self.kill(index);
        }
    }
}

fn no_port(error: std::io::Error) -> CommandFailure {
    CommandFailure::usage(format!("no port of {} is free: {error}", Ipv4Addr::LOCALHOST))
}

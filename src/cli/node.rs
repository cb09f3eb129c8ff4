//! `paxbank node`: runs one node of a bank until a signal arrives.
//!
//! The node starts again within its process when it is *outdated*: the bank has other nodes now, or has admitted a new
//! store for it. A *comeback* is such a restart of a shop whose bank was lost and restored (B8). The shop gets a new
//! store, and its `Repeater` makes the approvals again that the restored bank lacks.

mod access;
mod comeback;
mod failed_start;
pub(super) mod flags;
pub(super) mod http;
pub(super) mod kept;
mod origin;
mod room;
mod sockets;
mod store_advice;
mod supervisor;

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use clap::Args;
use serde_json::json;
use tokio::net::TcpListener;
use tokio::time::{Instant, sleep};
use tracing::{Level, info, warn};

use self::comeback::{Comeback, Repeater};
pub(super) use self::flags::NodeFlags;
use self::flags::{Excused, LogFormat, not_reachable};
use self::http::Served;
use self::kept::KeptSettings;
use self::room::watch_free_space;
use self::sockets::warn_if_exposed;
pub(super) use self::sockets::{listen, local_address};
pub(super) use self::store_advice::cannot_start;
use self::store_advice::{add_configured_bank, warn_of_another_store};
use self::supervisor::{KeepAlive, Supervisor};
use super::signals::Signals;
use super::{CommandFailure, Report, log};
use crate::actors::listener::allow_more_files;
use crate::actors::network::{AdmittedStore, NetworkTiming};
use crate::ledger::Genesis;
use crate::node::server::{MoreListeners, Server, ServerConfig};
use crate::node::{NodeConfig, Others, Timing, abort_on_panic};
use crate::store::{Disk, STORE_WAIT, Store, StoreAddress, StoreError, patiently};
use crate::types::entropy::Entropy;
use crate::types::{Hash, NodeId, nodes_text};
use crate::wire::client::{State, Status};

/// Time that a node waits for other nodes at its start.
///
/// If it was the first node of its bank and has lost its store, the nodes that were added later connect within this
/// time. They try twice a second.
const LISTEN_FIRST: Duration = Duration::from_secs(1);

/// A duration that no process reaches.
const NEVER: Duration = Duration::from_secs(100 * 365 * 24 * 3_600);

/// Runs one node: it approves payments out of its accounts, and settles them with its peers.
#[derive(Args)]
#[command(before_long_help = flags::EXAMPLES, after_long_help = flags::NOTES)]
pub(super) struct RunNode {
    #[command(flatten)]
    flags: NodeFlags,
}

impl RunNode {
    pub(super) fn run(self) -> Result<Report, CommandFailure> {
        abort_on_panic();
        allow_more_files();
        let mut flags = self.flags;
        log::to_stderr(flags.log_format == LogFormat::Json, Level::INFO)?;
        sockets::raise_files_limit();
        let mut previous = PreviousRun::default();
        let mut keep_alive = None;
        loop {
            let system = actix_rt::System::new();
            let exit_at_once = Cell::new(false);
            let ended = system.block_on(serve(flags.clone(), previous.clone(), keep_alive.take(), &exit_at_once));
            if exit_at_once.get() {
                // Dropping the system would wait for the store.
                std::mem::forget(system);
            }
            match ended? {
                NodeEnd::Stopped(report) => return Ok(report),
                // The actors and sockets of the node have ended with the system.
                NodeEnd::Outdated { ports, met, admitted, keep_alive: until_restarted } => {
                    if let (Some(admitted), Some(mut comeback)) = (&admitted, flags.comeback()?) {
                        let lost_bank = flags.origin()?.cluster();
                        comeback.begin(lost_bank, admitted.genesis.cluster())?;
                    }
                    previous.admitted = admitted;
                    keep_alive = Some(until_restarted);
                    previous.met.extend(met);
                    previous.was_running = true;
                    info!(node = %flags.id, "the bank has changed: starting again");
                    flags.keep_ports(ports);
                }
            }
        }
    }
}

/// State from an earlier run of the node in this process.
#[derive(Clone, Default)]
struct PreviousRun {
    was_running: bool,
    /// Nodes that connected, and knew this node with another store.
    met: BTreeSet<NodeId>,
    /// The store to create for a restored bank.
    admitted: Option<Box<AdmittedStore>>,
}

/// Result of a node's run.
enum NodeEnd {
    /// The node has stopped.
    Stopped(Report),
    /// The bank has other nodes now, or has admitted this node's store. The node starts again in the same process.
    Outdated {
        ports: BoundPorts,
        /// Nodes that connected, and knew this node with another store.
        met: BTreeSet<NodeId>,
        /// The store to create for a restored bank.
        admitted: Option<Box<AdmittedStore>>,
        /// Signs of life for the supervisor until the node serves clients again.
        keep_alive: KeepAlive,
    },
}

/// The ports on which a running node listens.
#[derive(Clone, Copy)]
struct BoundPorts {
    peers: u16,
    clients: u16,
    http: Option<u16>,
}

/// Returns the address with another port.
fn at_port(listen: &str, port: u16) -> String {
    listen.rsplit_once(':').map_or_else(|| listen.to_owned(), |(host, _)| format!("{host}:{port}"))
}

/// Runs a node until a signal arrives or it has to start again. Sets `exit_at_once` if the process must not wait for its
/// store.
async fn serve(
    flags: NodeFlags,
    previous: PreviousRun,
    keep_alive: Option<KeepAlive>,
    exit_at_once: &Cell<bool>,
) -> Result<NodeEnd, CommandFailure> {
    // Signals during the start also end the node.
    let mut signals = Signals::new()?;
    let id = flags.id;
    // Only a shop with an embedded store can make a comeback.
    let can_come_back = matches!(flags.store(), Ok(StoreAddress::Redb(_)));
    let mut start = Box::pin(start(flags.clone(), previous));
    let (server, http) = tokio::select! {
        biased;
        signal = signals.next() => {
            info!("{signal}: stopped before the start was over");
            exit_at_once.set(true);
            // The start may be reading a long chain. Abandoning it is safe.
            std::mem::forget(start);
            return Ok(NodeEnd::Stopped(Report { human: String::new(), json: json!({ "node": id, "state": null }) }));
        }
        started = &mut start => match started {
            Ok(started) => started,
            Err(failure) => {
                flags.report_failed_start(&failure.message).await;
                return Err(failure);
            }
        },
    };
    drop(keep_alive);
    until_signal(server, http, can_come_back, signals, exit_at_once).await
}

/// Binds the ports, opens and prepares the store, and starts the node and its HTTP server.
async fn start(mut flags: NodeFlags, previous: PreviousRun) -> Result<(Server, Option<Served>), CommandFailure> {
    flags.check_addresses()?;
    let peers = flags.peers()?;
    let origin = flags.origin()?;
    let store = flags.store()?;

    // Listen first. A second process of the same node fails here, before it takes the store from the first one.
    let mut peer_listeners = listen(flags.peer_listen(), "--peer-listen").await?;
    let mut client_listeners = listen(&flags.client_listen, "--client-listen").await?;
    // An unfinished comeback may have to move the old store aside, so it resumes before the store is opened.
    let repeater = flags.comeback()?.map(Comeback::resume).transpose()?.flatten();
    let access = flags.load_access()?;
    flags.dial_out |= access.as_ref().is_some_and(|access| access.now().identity().is_limited());
    let http = flags.http_sockets(access.as_ref()).await?;
    if access.is_none() {
        warn_if_exposed(&peer_listeners)?;
        warn_if_exposed(&client_listeners)?;
    }
    let peer_listener = peer_listeners.remove(0);
    let client_listener = client_listeners.remove(0);
    let client_address = (!flags.dial_out).then(|| flags.advertised(&client_listener)).transpose()?;

    let address = flags.redis.log_in(store).map_err(CommandFailure::usage)?;
    let id = flags.id;
    let cluster = origin.cluster();
    let configured_bank = origin.describe();
    let store_failure = |error: &StoreError| add_configured_bank(cannot_start(error), error, &configured_bank);
    let directory = address.directory().cloned();
    let mut store =
        open_store(&address, &flags, cluster, previous.was_running).await.map_err(|error| store_failure(&error))?;
    if let Some(admitted) = previous.admitted {
        origin::create_admitted(&mut *store, id, *admitted).await.map_err(|error| store_failure(&error))?;
    }
    let genesis = origin.prepare(&mut *store, &flags, access.as_ref(), store_failure).await?;
    flags.check_floats(&genesis)?;

    let has_no_address = |node: &&NodeId| !flags.dial_out && **node != id && !peers.contains_key(node);
    let without_address = genesis.nodes().iter().filter(has_no_address).copied().collect();
    let kept = flags.kept_settings()?;
    let voter_addresses = kept.as_ref().map(KeptSettings::addresses).unwrap_or_default();
    let others = flags.others(&genesis, peers.keys().chain(voter_addresses.keys()), previous.met);
    let mut timing = Timing::default();
    if flags.wait_for_peers {
        timing.reconcile.give_up = NEVER;
    }
    let config = ServerConfig {
        node: NodeConfig {
            force_admission: flags.force_admission == Excused::Few,
            timing,
            client_address,
            ..NodeConfig::new(id, genesis)
        },
        store,
        peer_listener,
        client_listener,
        peers,
        network: NetworkTiming::default(),
    };
    let more = MoreListeners {
        peers: peer_listeners,
        clients: client_listeners,
        others,
        access: access.clone(),
        room: directory.clone().map(watch_free_space),
        floats: flags.floats,
        kept_names: flags.kept_names.into_iter().collect(),
        voter_addresses,
        voter_aliases: kept.as_ref().map(KeptSettings::aliases).unwrap_or_default(),
        sets_process_time: true,
        own_client: repeater.as_ref().map(Repeater::own_client),
        keeper: kept.map(KeptSettings::start_keeper).transpose()?,
    };

    let server = Server::start_at(config, more, Entropy::from_os()).await.map_err(|error| store_failure(&error))?;
    warn_of_missing_peers(&server, without_address);
    if let Some(repeater) = repeater {
        repeater.start(&server, access.as_ref())?;
    }
    let http = http.map(|sockets| sockets.serve(&server, access, directory.into_iter().collect())).transpose()?;
    Ok((server, http))
}

/// Opens the store of a node. Waits until the node's previous run in this process has closed it.
async fn open_store(
    address: &StoreAddress,
    flags: &NodeFlags,
    cluster: Hash,
    was_running: bool,
) -> Result<Box<dyn Store>, StoreError> {
    let id = flags.id;
    // Opening an embedded store reads and checks all of it, so a separate check would read it twice.
    if !matches!(address, StoreAddress::Redb(_)) {
        patiently(STORE_WAIT, || address.check(id, cluster)).await?;
    }
    warn_of_another_store(address, id);
    let open = || address.open_with_replicas(id, &Disk::new(), flags.redis_replicas);
    let mut store = patiently(STORE_WAIT, open).await;
    let mut logged = Instant::now();
    while was_running && matches!(store, Err(StoreError::Locked { .. })) {
        if logged.elapsed() >= STORE_WAIT {
            logged = Instant::now();
            info!("waiting for the store to be closed: its disk is slow, or another process has it");
        }
        sleep(Duration::from_millis(20)).await;
        store = patiently(STORE_WAIT, open).await;
    }
    store
}

/// Warns if the node has no peers, or must wait until peers without a configured address connect.
fn warn_of_missing_peers(server: &Server, mut without_address: Vec<NodeId>) {
    if server.node().links().is_empty() {
        warn!("a bank of one node: its chain has no replica; name the others with --peer, or add some");
    }
    without_address.retain(|node| server.node().summary().nodes.contains(node));
    if !without_address.is_empty() {
        let names = nodes_text(&without_address);
        warn!("no --peer says where {names} is: this node waits for it to connect, if it has not left the bank");
    }
}

impl NodeFlags {
    /// Makes the next start use the same ports. The system may have chosen them, and others know them by now.
    fn keep_ports(&mut self, ports: BoundPorts) {
        self.peer_listen = Some(at_port(self.peer_listen(), ports.peers));
        self.client_listen = at_port(&self.client_listen, ports.clients);
        self.http_listen = self.http_listen.take().zip(ports.http).map(|(at, port)| at_port(&at, port));
    }

    /// Returns the facts about the bank that these settings add to the genesis. `named` are the peers with an address.
    fn others<'a>(&self, genesis: &Genesis, named: impl Iterator<Item = &'a NodeId>, met: BTreeSet<NodeId>) -> Others {
        let names = named.copied().filter(|peer| self.dial_out || !genesis.nodes().contains(peer)).collect();
        let never_came = self.never_came();
        let no_new_bank = self.no_new_bank;
        let dials_out = self.dial_out;
        Others { never_came, no_new_bank, dials_out, ..Others::new(names, met, LISTEN_FIRST) }
    }

    /// Returns the address that the node announces to clients.
    fn advertised(&self, listener: &TcpListener) -> Result<String, CommandFailure> {
        if let Some(address) = &self.client_advertise {
            return Ok(address.clone());
        }
        let at = local_address(listener)?;
        if at.ip().is_unspecified() {
            return Err(not_reachable(at));
        }
        // Keep a host name, so that clients resolve it. Replace port 0 by the port that the system has chosen.
        let host = self.client_listen.rsplit_once(':').map_or(self.client_listen.as_str(), |(host, _)| host);
        Ok(format!("{host}:{}", at.port()))
    }
}

/// Waits until the node has to start again: with links to further nodes, or with a new store in a restored bank.
/// Returns the fields `met` and `admitted` of [`NodeEnd::Outdated`].
async fn until_outdated(server: &Server, can_come_back: bool) -> (BTreeSet<NodeId>, Option<Box<AdmittedStore>>) {
    tokio::select! {
        biased;
        met = server.let_in() => (met, None),
        Some(admitted) = server.returned(), if can_come_back => (BTreeSet::new(), Some(admitted.into())),
    }
}

/// Serves until a signal arrives.
///
/// A node that has stopped for good still reports its status until then, and its process fails afterwards. If another
/// process has taken the store, this process ends by itself. A supervisor may start it again, and it then takes the
/// store back from a process that was started by mistake.
async fn until_signal(
    server: Server,
    http: Option<Served>,
    can_come_back: bool,
    mut signals: Signals,
    exit_at_once: &Cell<bool>,
) -> Result<NodeEnd, CommandFailure> {
    let supervisor = Supervisor::of_environment();
    let cause = tokio::select! {
        biased;
        signal = signals.next() => signal,
        never = supervisor.watch(&server) => match never {},
        () = server.overtaken() => "another process of this node took over",
        (met, admitted) = until_outdated(&server, can_come_back) => {
            let keep_alive = supervisor.starting_again();
            let ports = BoundPorts {
                peers: server.peer_address().port(),
                clients: server.client_address().port(),
                http: http.as_ref().map(|http| http.address().port()),
            };
            if let Some(http) = http {
                http.stop(false).await;
            }
            server.stop_to_start_again().await;
            return Ok(NodeEnd::Outdated { ports, met, admitted, keep_alive });
        }
    };
    supervisor.stopping();
    let Ok(status) = server.status().await else {
        return Err(CommandFailure::damage("the node ended without reporting a reason"));
    };
    let Status { node, state, mut height, mut tip, reason, .. } = status;
    info!("{cause}: stopping; a second signal ends this process at once");
    let stopped = async {
        // HTTP requests in progress still get their answers.
        if let Some(http) = http {
            http.stop(true).await;
        }
        server.drain_site().await;
        // A shop settles its last sales while it drains.
        if let Ok(drained) = server.status().await {
            height = drained.height;
            tip = drained.tip;
        }
        server.stop().await
    };
    tokio::select! {
        biased;
        closed = stopped => exit_at_once.set(!closed),
        _ = signals.next() => {
            warn!("ended at once");
            exit_at_once.set(true);
        }
    }
    if state == State::Stopped {
        return Err(CommandFailure::damage(reason.unwrap_or_default()));
    }
    info!(%height, "stopped");
    let json = json!({ "node": node, "state": state.name(), "height": height, "tip": tip });
    Ok(NodeEnd::Stopped(Report { human: String::new(), json }))
}

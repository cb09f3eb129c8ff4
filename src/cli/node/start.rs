//! Starts a node from its flags: first its ports, then its store, then its actors and its HTTP server.

use std::time::Duration;

use tokio::net::TcpListener;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::comeback::{Comeback, Repeater};
use super::flags::{Excused, NodeFlags, not_reachable};
use super::http::Served;
use super::kept::KeptSettings;
use super::origin::BankOrigin;
use super::room::watch_free_space;
use super::sockets::{listen, local_address};
use super::store_advice::{add_configured_bank, cannot_start, warn_of_another_store};
use super::{PreviousRun, origin};
use crate::actors::board::Room;
use crate::actors::network::NetworkTiming;
use crate::cli::CommandFailure;
use crate::ledger::Genesis;
use crate::node::server::{Server, ServerConfig};
use crate::node::{NodeConfig, Timing};
use crate::store::index_folder::IndexFolder;
use crate::store::room::DiskUse;
use crate::store::{Disk, STORE_WAIT, Store, StoreAddress, StoreError, patiently};
use crate::types::entropy::Entropy;
use crate::types::{NodeId, nodes_text};

/// Time that a node waits for other nodes at its start.
///
/// If it was the first node of its bank and has lost its store, the nodes that were added later connect within this
/// time.
const LISTEN_FIRST: Duration = Duration::from_secs(1);
const _: () = assert!(2 * NetworkTiming::DEFAULT.retry_max.as_millis() <= LISTEN_FIRST.as_millis());

/// A duration that no process reaches.
const NEVER: Duration = Duration::from_hours(100 * 365 * 24);

/// Binds the ports, opens and prepares the store, and starts the node and its HTTP server.
pub(super) async fn start(
    mut flags: NodeFlags,
    previous: PreviousRun,
) -> Result<(Server, Option<Served>), CommandFailure> {
    flags.check_addresses()?;
    let peers = flags.peers()?;
    let origin = flags.origin()?;
    let store = flags.store()?;

    // Listen first. A second process of the same node fails here, before it takes the store from the first one.
    let mut peer_listeners = listen(flags.peer_listen(), "--peer-listen").await?;
    let mut client_listeners = previous.client_sockets.listen(&flags.client_listen).await?;
    // An unfinished comeback may have to move the old store aside, so it resumes before the store is opened.
    let repeater = flags.comeback()?.map(Comeback::resume).transpose()?.flatten();
    let address = flags.redis.log_in(store).map_err(CommandFailure::usage)?;
    flags.guard_new_ledger(&origin, &address).await?;
    if let Some(kept) = flags.kept_settings()? {
        kept.read_copy(&address).await?;
    }
    let access = flags.load_access()?;
    flags.dial_out |= access.as_ref().is_some_and(|access| access.now().identity().is_limited());
    #[cfg(feature = "http")]
    let _allocator = super::memory::StartingAllocator::new(flags.dial_out);
    let http = flags.http_sockets(access.as_ref()).await?;
    if access.is_none() {
        flags.check_plain_listeners("--peer-listen", &peer_listeners)?;
        flags.check_plain_listeners("--client-listen", &client_listeners)?;
    }
    let peer_listener = peer_listeners.remove(0);
    let client_listener = client_listeners.remove(0);
    let client_address = (!flags.dial_out).then(|| flags.advertised(&client_listener)).transpose()?;

    let id = flags.id;
    let is_guarded_by_shops = flags.is_guarded_by_shops(&origin);
    let configured_bank = origin.describe();
    let store_failure = |error: &StoreError| add_configured_bank(cannot_start(error), error, &configured_bank);
    let (directory, disk_use) = match address.directory() {
        Some(directory) => (directory.clone(), DiskUse::Store),
        None => (IndexFolder::parent(), DiskUse::Index),
    };
    let mut store =
        open_store(&address, &flags, &origin, previous.was_running).await.map_err(|error| store_failure(&error))?;
    if let Some(admitted) = previous.admitted {
        origin::create_admitted(&mut *store, id, *admitted).await.map_err(|error| store_failure(&error))?;
    }
    let genesis = origin.prepare(&mut *store, &flags, access.as_ref(), store_failure).await?;
    flags.check_floats(&genesis)?;

    let has_no_address = |node: &&NodeId| !flags.dial_out && **node != id && !peers.contains_key(node);
    let without_address = genesis.nodes().iter().filter(has_no_address).copied().collect();
    let kept = flags.kept_settings()?;
    let voter_addresses = kept.as_ref().map_or_default(KeptSettings::addresses);
    let named = peers.keys().chain(voter_addresses.keys());
    let node = NodeConfig { client_address, met: previous.met, ..flags.node_config(genesis, named) };
    let disk = watch_free_space(directory.clone(), disk_use);
    let config = ServerConfig {
        more_peer_listeners: peer_listeners,
        more_client_listeners: client_listeners,
        peers,
        access: access.clone(),
        room: Room { disk_use, free: Some(disk.free), little: Some(disk.little), ..Room::default() },
        floats: flags.floats,
        advance_also: super::flags::union_of(&flags.advance_also),
        overdrafts: flags.overdrafts,
        kept_names: flags.kept_names.into_iter().collect(),
        voter_addresses,
        voter_aliases: kept.as_ref().map_or_default(KeptSettings::aliases),
        sets_process_time: true,
        is_guarded_by_shops,
        own_client: repeater.as_ref().map(Repeater::own_client),
        keeper: kept.map(|kept| kept.start_keeper(address.clone())).transpose()?,
        ..ServerConfig::new(node, store, peer_listener, client_listener)
    };

    let server = Server::start(config, Entropy::from_os()).await.map_err(|error| store_failure(&error))?;
    warn_of_missing_peers(&server, without_address);
    if let Some(repeater) = repeater {
        repeater.start(&server, access.as_ref())?;
    }
    let http = http.map(|sockets| sockets.serve(&server, access, vec![directory])).transpose()?;
    Ok((server, http))
}

/// Opens the store of a node. Waits until the node's previous run in this process has closed it.
async fn open_store(
    address: &StoreAddress,
    flags: &NodeFlags,
    origin: &BankOrigin,
    was_running: bool,
) -> Result<Box<dyn Store>, StoreError> {
    let id = flags.id;
    // Opening an embedded store reads and checks all of it, so a separate check would read it twice.
    if !matches!(address, StoreAddress::Redb(_)) {
        patiently(STORE_WAIT, || origin.accept_store(flags, address.check(id, origin.cluster()))).await?;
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
        warn!(
            "this bank has only one node, so its chain has no replica; list the other nodes with --peer, or add some"
        );
    }
    without_address.retain(|node| server.node().summary().nodes.contains(node));
    if !without_address.is_empty() {
        let names = nodes_text(&without_address);
        warn!(
            "no --peer has the address of {names}, so this node waits for an incoming connection, unless that node has \
             left the bank"
        );
    }
}

impl NodeFlags {
    /// Returns the configuration of the node. `named` are the peers with an address.
    fn node_config<'a>(&self, genesis: Genesis, named: impl Iterator<Item = &'a NodeId>) -> NodeConfig {
        let mut timing = Timing::default();
        if self.wait_for_peers {
            timing.reconcile.give_up = NEVER;
        }

        NodeConfig {
            timing,
            force_admission: self.force_admission == Excused::Few,
            other_nodes: named.copied().filter(|peer| self.dial_out || !genesis.nodes().contains(peer)).collect(),
            listen_first: LISTEN_FIRST,
            never_came: self.never_came(),
            no_new_bank: self.no_new_bank,
            dials_out: self.dial_out,
            ..NodeConfig::new(self.id, genesis)
        }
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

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
#[cfg(feature = "http")]
mod memory;
mod new_ledger;
mod origin;
mod room;
mod sockets;
mod start;
mod store_advice;
mod supervisor;
mod temporary;

use std::cell::Cell;
use std::collections::BTreeSet;

use clap::Args;
use serde_json::json;
use tracing::{Level, info, warn};

use self::flags::LogFormat;
pub(super) use self::flags::NodeFlags;
use self::http::Served;
pub(super) use self::new_ledger::SettingSources;
pub(super) use self::origin::create_restored_store;
use self::sockets::ClientSockets;
pub(super) use self::sockets::open_listeners;
use self::start::start;
pub(super) use self::store_advice::cannot_start;
pub use self::store_advice::check_stores_are_free;
use self::supervisor::{KeepAlive, Supervisor};
pub(super) use self::temporary::with_temporary_node;
use super::config::unknown_variable_warning;
use super::signals::Signals;
use super::{CommandFailure, Output, Report, log};
use crate::actors::network::AdmittedStore;
use crate::node::abort_on_panic;
use crate::node::server::Server;
use crate::platform::process::raise_files_limit;
use crate::store::StoreAddress;
use crate::types::NodeId;
use crate::wire::client::{State, Status};

/// Runs a node, which approves payments for its site and settles them with its peers.
#[derive(Args)]
#[command(before_long_help = flags::EXAMPLES, after_long_help = flags::NOTES)]
pub(super) struct RunNode {
    #[command(flatten)]
    pub(super) flags: NodeFlags,
}

impl RunNode {
    pub(super) fn run(self, output: Output) -> Result<Report, CommandFailure> {
        abort_on_panic();
        raise_files_limit();
        let mut flags = self.flags;
        // The narration tells the routine events better than the log, whose lines would interrupt it.
        let level = if flags.narrate { Level::WARN } else { Level::INFO };
        log::to_stderr(flags.log_format == LogFormat::Json, level)?;
        for name in &flags.sources.unknown_variables {
            warn!(node = %flags.id, "{}", unknown_variable_warning(name));
        }
        if flags.narrate {
            if output == Output::Json {
                return Err(CommandFailure::usage("--narrate and --output json both use stdout. Remove one of them."));
            }
            log::narrate_to_stdout();
        }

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
                // The actors and connections of the node have ended with the system.
                NodeEnd::Outdated { ports, met, admitted, keep_alive: until_restarted } => {
                    if let (Some(admitted), Some(mut comeback)) = (&admitted, flags.comeback()?) {
                        comeback.begin(admitted.lost_bank, admitted.genesis.cluster())?;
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
    client_sockets: ClientSockets,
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

/// The ports that a node closes for a restart.
#[derive(Clone, Copy)]
struct BoundPorts {
    peers: u16,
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
    let client_sockets = previous.client_sockets.clone();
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
    until_signal(server, http, client_sockets, can_come_back, signals, exit_at_once).await
}

impl NodeFlags {
    /// Makes the next start use the same ports. The system may have chosen them, and others know them by now.
    fn keep_ports(&mut self, ports: BoundPorts) {
        self.peer_listen = Some(at_port(self.peer_listen(), ports.peers));
        self.http_listen = self.http_listen.take().zip(ports.http).map(|(at, port)| at_port(&at, port));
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
    client_sockets: ClientSockets,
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
    client_sockets.release();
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
            warn!("stopped immediately");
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

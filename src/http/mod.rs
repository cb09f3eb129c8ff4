//! The HTTP server, for programs in any language and for monitors: JSON under `/v1`, described by `/openapi.json`.
//!
//! - [`Http::start`] serves on sockets, with the settings in a [`Front`]; [`Http::stop`] ends that
//! - [`Application`] is the server without its sockets, which `simulated` runs in virtual time
//! - [`Watched`] gives it the node whose status and metrics it shows
//! - [`routes`] lists the handlers, one file for each kind of request; `console` serves the web console
//!
//! The server is a client of the bank, like `paxbank`. It passes each call on to the node that decides, with the token of
//! the caller. Orders for its own node take a shortcut. It runs on threads of its own, beside that of the node.

mod attempts;
mod callers;
mod console;
mod console_data;
mod openapi;
mod operating;
mod orders;
mod reading;
mod requests;
mod server;
pub mod simulated;
mod streams;

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use actix_web::body::MessageBody;
use actix_web::dev::{ServiceFactory, ServiceRequest, ServiceResponse};
use actix_web::middleware::from_fn;
use actix_web::{App, web};
use utoipa::openapi::OpenApi;
use utoipa_actix_web::AppExt as _;

use self::callers::clients::Clients;
use self::callers::pool::ClientPool;
pub(crate) use self::console_data::demo::DemoFront;
use self::console_data::{demo, now, tour};
use self::operating::{metrics, nodes, probes, watch};
use self::orders::{batches, cancel, hold_ends, holds, payments, refunds, schedules, states};
use self::reading::{accounts, chain, cut_off, debts, journal, lists, report, statement_csv, tables, totals, turnover};
use self::requests::{answer, body, guard, waiting};
use self::server::Server;
pub(crate) use self::server::default_threads;
use self::server::roll_call::RollCalls;
use self::streams::events;
use crate::actors::shared::steady::SteadyClock;
use crate::client::OwnNode;
use crate::node::monitor::Monitor;
use crate::types::NodeId;
use crate::types::entropy::Entropy;
use crate::wire::access::Access;

/// Maximum number of connections. Further ones wait until another one is closed.
pub(crate) const CONNECTIONS_MAX: usize = 2_048;

/// Timeout for the head of a request.
const HEAD_WITHIN: Duration = Duration::from_secs(10);

/// Time after which a connection is closed if it is idle, or if its client reads nothing of a response.
const QUIET_MAX: Duration = Duration::from_secs(75);

/// Time limit for running requests when the node stops.
const SHUTDOWN_WITHIN: Duration = Duration::from_secs(2);

/// Returns the monitor of the node whose status counts now. In a demo, that node may be restarted.
pub(crate) type Watched = Arc<dyn Fn() -> Monitor + Send + Sync>;

/// Settings of the HTTP server.
pub(crate) struct Front {
    /// Addresses of the node's client port. A server that outlives its nodes, as in a demo, has the ports of several
    /// nodes.
    pub(crate) clients_at: Vec<SocketAddr>,
    /// Access control. Without it, only clients on this machine can connect, and they may do everything.
    pub(crate) access: Option<Access>,
    /// Returns the monitor of the node.
    pub(crate) monitor: Watched,
    /// Directories with the node's durable data, which may become full.
    pub(crate) disks: Vec<PathBuf>,
    /// Present if the server belongs to a demo.
    pub(crate) demo: Option<DemoFront>,
}

/// A running HTTP server.
pub(crate) struct Http {
    server: Server,
    address: SocketAddr,
}

impl Http {
    /// Starts a server on these sockets, which have the same port. `threads` threads serve its connections.
    pub(crate) fn start(listeners: Vec<std::net::TcpListener>, threads: usize, front: Front) -> io::Result<Self> {
        let address = listeners.first().ok_or(io::ErrorKind::AddrNotAvailable)?.local_addr()?;
        let tls = front.access.as_ref().map(Access::for_browsers).transpose()?;

        let watched = front.monitor.clone();
        let own_node: OwnNode = Arc::new(move |node, shortcut| Box::pin(watched().take_shortcut(node, shortcut)));
        let (roll_calls, call_requests) = RollCalls::open();
        let application =
            Application::new(front, own_node, roll_calls, SteadyClock::of_this_machine(), Entropy::from_os());

        let server = Server::start(listeners, tls, threads, call_requests, move || application.into_app())?;
        Ok(Self { server, address })
    }

    /// Returns the address of the first socket.
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Stops the server. If `is_graceful` is set, running requests have some time to finish.
    pub(crate) async fn stop(self, is_graceful: bool) {
        self.server.stop(is_graceful).await;
    }
}

/// The routes and their state, without sockets. The server and the simulation both run it.
#[derive(Clone)]
struct Application {
    site: NodeId,
    server_state: web::Data<ServerState>,
    guard: web::Data<guard::Guard>,
    api: web::Data<OpenApi>,
    demo: Option<DemoFront>,
    clock: SteadyClock,
}

impl Application {
    fn new(front: Front, own_node: OwnNode, roll_calls: RollCalls, clock: SteadyClock, entropy: Entropy) -> Self {
        let Front { clients_at, access, monitor, disks, demo } = front;
        let site = monitor().node();

        let nodes_at = clients_at.into_iter().map(|at| local_address(at).to_string()).collect();
        let pool = ClientPool::new(nodes_at, own_node, cut_off::seen_height(monitor.clone()), entropy);

        let server_state = web::Data::new(ServerState {
            site,
            clients: Clients::new(pool, access.clone(), monitor.clone(), roll_calls),
            streams: events::Streams::new(monitor.clone()),
            metrics: metrics::Metrics::new(monitor, disks, access.clone()),
            catching_up: probes::CatchingUp::default(),
            tour: tour::Tour::default(),
            now: now::Now::default(),
        });
        let guard = web::Data::new(guard::Guard::new(access));
        let api = web::Data::new(openapi::document());
        Self { site, server_state, guard, api, demo, clock }
    }

    /// Registers the routes. Call this on each thread that serves them, whose pauses it begins to watch.
    fn into_app(
        self,
    ) -> App<
        impl ServiceFactory<
            ServiceRequest,
            Config = (),
            Response = ServiceResponse<impl MessageBody>,
            Error = actix_web::Error,
            InitError = (),
        >,
    > {
        let Self { site, server_state, guard, api, demo, clock } = self;
        App::new()
            // These come first, because the scope `/v1` answers for all paths below it.
            .configure(|config| {
                if let Some(demo) = &demo {
                    demo::routes(config, demo.orders.clone());
                }
            })
            .into_utoipa_app()
            .configure(routes)
            .into_app()
            .configure(|config| console::routes(config, site, demo.as_ref()))
            .app_data(server_state)
            .app_data(guard)
            .app_data(api)
            .app_data(body::config())
            .app_data(waiting::LoopWatch::start(clock))
            .app_data(web::PathConfig::default().error_handler(answer::wrong_path))
            .app_data(web::QueryConfig::default().error_handler(answer::wrong_query))
            .default_service(web::to(openapi::reject_unmatched))
            .wrap(from_fn(guard::check))
    }
}

/// Returns the maximum number of connections: [`CONNECTIONS_MAX`], or an eighth of the files that the process may open,
/// if that is less. Peers, clients and the store need files too.
fn connections(files: Option<u64>) -> usize {
    // Each connection has two files: its socket, and the watch of it.
    let eighth = files.and_then(|files| usize::try_from(files / 8).ok());
    eighth.map_or(CONNECTIONS_MAX, |eighth| eighth.clamp(1, CONNECTIONS_MAX))
}

/// State that the handlers of all threads share.
struct ServerState {
    site: NodeId,
    clients: Arc<Clients>,
    streams: events::Streams,
    metrics: metrics::Metrics,
    catching_up: probes::CatchingUp,
    tour: tour::Tour,
    now: now::Now,
}

/// Adds the routes that the OpenAPI document describes. They are tried in this order, so sales come first.
fn routes(config: &mut utoipa_actix_web::service_config::ServiceConfig<'_>) {
    // Each route with a parameter costs a regular expression for the requests that pass it.
    let api = utoipa_actix_web::scope("/v1");

    // Payments and holds
    let api = api
        .service(payments::make_transfer)
        .service(batches::make_transfers)
        .service(refunds::refund_payment)
        .service(payments::find_transfers)
        .service(holds::hold_money)
        .service(hold_ends::charge_hold)
        .service(payments::get_transfer)
        .service(cancel::cancel_transfer)
        .service(lists::list_payments)
        .service(tables::download_payments)
        .service(totals::get_payment_totals)
        .service(hold_ends::replace_hold)
        .service(hold_ends::release_hold)
        .service(holds::get_holds);

    // Accounts and reports
    let api = api
        .service(accounts::open_account)
        .service(lists::list_accounts)
        .service(tables::download_accounts)
        .service(report::get_report)
        .service(report::download_report)
        .service(journal::download_journal)
        .service(turnover::get_turnover)
        .service(states::set_state)
        .service(states::replace_account)
        .service(schedules::get_rules)
        .service(schedules::set_rule)
        .service(schedules::set_end)
        .service(schedules::set_refill)
        .service(accounts::get_balance)
        .service(debts::get_debts)
        .service(accounts::get_whole_statement)
        .service(statement_csv::download_statement)
        .service(accounts::get_statement)
        .service(events::follow_account);

    // The chain and the nodes
    let api = api
        .service(chain::get_blocks)
        .service(chain::get_block)
        .service(chain::get_log)
        .service(events::follow_blocks)
        .service(nodes::get_status)
        .service(nodes::settle)
        .service(nodes::upgrade)
        .service(nodes::supply)
        .service(nodes::get_members)
        .service(watch::get_messages)
        .service(watch::get_rights)
        .service(nodes::name_voters)
        .service(nodes::add_member)
        .service(nodes::replace_member)
        .service(nodes::remove_member);

    config
        .service(api)
        .service(openapi::get_document)
        .service(probes::get_livez)
        .service(probes::get_readyz)
        .service(probes::get_caught_up)
        .service(probes::get_caught_up_or_alone)
        .service(metrics::get_metrics);
}

/// Returns the address at which programs on this machine reach a listening socket.
fn local_address(at: SocketAddr) -> SocketAddr {
    let ip = match at.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(ip) if ip.is_unspecified() => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    };
    SocketAddr::new(ip, at.port())
}

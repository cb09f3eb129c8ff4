//! The probes of supervisors and load balancers: liveness and readiness.

use std::sync::atomic::{AtomicBool, Ordering};

use actix_web::http::StatusCode;
use actix_web::http::header::ContentType;
use actix_web::{HttpResponse, get, web};

use crate::http::ServerState;
use crate::node::monitor::Monitor;
use crate::wire::client::{State, Status};

/// Time without a link after which a node stops counting on a peer to catch up with, in milliseconds.
const ALONE_AFTER_MS: u64 = 5_000;

/// Checks that the process responds.
#[utoipa::path(
    tag = "monitoring",
    responses(
        (status = 200, description = "The process responds.", body = String),
        (status = 503, description = "The process is stopping.", body = String),
    )
)]
#[get("/livez")]
pub(in crate::http) async fn get_livez(server_state: web::Data<ServerState>) -> HttpResponse {
    // A restart does not help a node that has stopped for good: its status has the reason.
    match (server_state.metrics.monitor)().status().await {
        Ok(_) => word(StatusCode::OK, "alive"),
        Err(_) => word(StatusCode::SERVICE_UNAVAILABLE, "stopping"),
    }
}

/// Checks that the node serves all of its customers.
#[utoipa::path(
    tag = "monitoring",
    responses(
        (status = 200, description = "The node is ready.", body = String),
        (status = 503, description = "The node is not ready. The body is its state, `cannot_write`, `drained`, `suspended` or `no_index`.", body = String),
    )
)]
#[get("/readyz")]
pub(in crate::http) async fn get_readyz(server_state: web::Data<ServerState>) -> HttpResponse {
    readiness(ready_status(&(server_state.metrics.monitor)()).await.map(drop))
}

/// Checks that the node is ready, and has caught up since its start.
#[utoipa::path(
    tag = "monitoring",
    responses(
        (status = 200, description = "The node is ready, and has reached a majority and fetched its blocks.", body = String),
        (status = 503, description = "The body is that of `/readyz`, or `catching_up`.", body = String),
    )
)]
#[get("/readyz/caught-up")]
pub(in crate::http) async fn get_caught_up(server_state: web::Data<ServerState>) -> HttpResponse {
    let status = ready_status(&(server_state.metrics.monitor)()).await;
    readiness(status.and_then(|status| server_state.catching_up.is_over(&status).ok_or("catching_up")))
}

/// Checks the same as `/readyz/caught-up`, but also passes after 5 seconds without a majority.
#[utoipa::path(
    tag = "monitoring",
    responses(
        (status = 200, description = "The node is ready, and has caught up or is offline.", body = String),
        (status = 503, description = "The body is that of `/readyz`, or `catching_up`.", body = String),
    )
)]
#[get("/readyz/caught-up-or-alone")]
pub(in crate::http) async fn get_caught_up_or_alone(server_state: web::Data<ServerState>) -> HttpResponse {
    let status = ready_status(&(server_state.metrics.monitor)()).await;
    let can_serve = |status| server_state.catching_up.is_over(&status) || is_alone(&status);
    readiness(status.and_then(|status| can_serve(status).ok_or("catching_up")))
}

/// Returns true if the node has had no majority for a while. It may be the only one that still approves payments.
fn is_alone(status: &Status) -> bool {
    let recent = status.peers.iter().filter(|(_, peer)| peer.away_ms.is_none_or(|away_ms| away_ms < ALONE_AFTER_MS));
    !status.are_a_majority(recent.map(|(peer, _)| peer).chain([&status.node]))
}

/// The time after a start in which a node cannot stand in for another one, although it may serve its customers.
#[derive(Default)]
pub(in crate::http) struct CatchingUp {
    is_over: AtomicBool,
}

impl CatchingUp {
    /// Returns true from the first status on that has a majority and no missing block. If the majority is lost later,
    /// the node still approves payments, so it must keep its clients.
    fn is_over(&self, status: &Status) -> bool {
        let is_level = status.behind == 0 && status.are_a_majority(status.peers_up.iter().chain([&status.node]));
        self.is_over.fetch_or(is_level, Ordering::Relaxed) || is_level
    }
}

/// Returns the status of a node that serves all of its customers, or the word for its state.
async fn ready_status(monitor: &Monitor) -> Result<Status, &'static str> {
    let status = monitor.status().await.map_err(|_| "stopping")?;
    if status.state != State::Ready {
        return Err(status.state.name());
    }
    monitor.hindrance_name().await.map_or(Ok(status), Err)
}

fn readiness(result: Result<(), &str>) -> HttpResponse {
    match result {
        Ok(()) => word(StatusCode::OK, State::Ready.name()),
        Err(state) => word(StatusCode::SERVICE_UNAVAILABLE, state),
    }
}

fn word(status: StatusCode, word: &str) -> HttpResponse {
    HttpResponse::build(status).content_type(ContentType::plaintext()).body(format!("{word}\n"))
}

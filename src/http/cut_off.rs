//! The answers of a node that is cut off or behind. They say so, and they do not wait for blocks that cannot come.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use actix_web::dev::ServiceResponse;
use actix_web::http::header::{HeaderName, HeaderValue};
use actix_web::http::{Method, StatusCode};
use actix_web::web;
use tokio::time::sleep;

use super::{ServerState, Watched};
use crate::client::{Client, Gaps};
use crate::output::json::GapsJson;
use crate::types::NodeId;

pub(super) const INCOMPLETE: HeaderName = HeaderName::from_static("paxbank-incomplete");

/// Time for which a node that is cut off still demands a height that it has seen at another node.
const HEIGHT_KEPT_FOR: Duration = Duration::from_secs(1);

/// Adds the header [`INCOMPLETE`] to any answer about the bank, if the node of this server may lack blocks.
pub(super) async fn add_header<Body>(response: &mut ServiceResponse<Body>) {
    let request = response.request();
    let is_answer = response.status().is_success() || response.status() == StatusCode::NOT_FOUND;
    // A request without a route may be without a token.
    let is_read =
        request.method() == Method::GET && request.match_pattern().is_some_and(|route| route.starts_with("/v1/"));
    if !is_answer || !is_read || response.headers().contains_key(INCOMPLETE) {
        return;
    }
    let server_state = request.app_data::<web::Data<ServerState>>().expect("the server has it").clone();
    let gaps = server_state.streams.feed.gaps().await;
    if let Some(text) = gaps.and_then(|gaps| HeaderValue::try_from(gaps.text(gaps.node)).ok()) {
        response.headers_mut().insert(INCOMPLETE, text);
    }
}

/// Returns the field `incomplete` for an answer out of the chain of this node, as [`Client::chain_gaps`] does.
pub(super) async fn incomplete(client: &Client, node: Option<NodeId>) -> Option<GapsJson> {
    let gaps = client.chain_gaps(node).await?;
    GapsJson::of(gaps.node, Some(&gaps.told))
}

/// Returns the greatest height that any client of the server has seen, below which no node answers its reads.
///
/// A task lowers it to the height of the server's own node while that is cut off. Otherwise one read at head office,
/// just before the connection fails, would keep a shop from reading its own cards for the whole outage.
pub(super) fn seen_height(monitor: Watched) -> Arc<AtomicU64> {
    let seen = Arc::default();
    actix_rt::spawn(lower_while_cut_off(Arc::downgrade(&seen), monitor));
    seen
}

async fn lower_while_cut_off(seen: Weak<AtomicU64>, monitor: Watched) {
    while let Some(seen) = seen.upgrade() {
        let before = seen.load(Ordering::Relaxed);
        sleep(HEIGHT_KEPT_FOR).await;
        if let Ok(status) = monitor().status().await
            && Gaps::of(&status).is_some_and(|gaps| gaps.is_cut_off)
        {
            // A height that has risen meanwhile comes from a node that still answers.
            let _ = seen.compare_exchange(before, before.min(status.height.0), Ordering::Relaxed, Ordering::Relaxed);
        }
    }
}

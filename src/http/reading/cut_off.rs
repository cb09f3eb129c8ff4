//! The answers of a node that is cut off or behind. They say so, and they do not wait for blocks that cannot come.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use actix_web::dev::ServiceResponse;
use actix_web::http::header::{HeaderMap, HeaderName, HeaderValue};
use actix_web::http::{Method, StatusCode};
use actix_web::{FromRequest as _, HttpRequest, ResponseError as _, web};
use tokio::time::sleep;

use crate::client::{Client, Gaps};
use crate::http::callers::clients::HttpCaller;
use crate::http::requests::answer::Problem;
use crate::http::{ServerState, Watched};
use crate::output::json::{GapsJson, NextStep, Vantage};
use crate::types::NodeId;
use crate::wire::client::State;

pub(super) const INCOMPLETE: HeaderName = HeaderName::from_static("paxbank-incomplete");

const NEXT_STEP: HeaderName = HeaderName::from_static("paxbank-next-step");

/// Time for which a node that is cut off still demands a height that it has seen at another node.
const HEIGHT_KEPT_FOR: Duration = Duration::from_secs(1);

/// Marks a read, and any answer that something does not exist, if the node of this server may lack blocks, or the home
/// of an unknown account is unreachable.
pub(in crate::http) async fn mark(response: &mut ServiceResponse) {
    let is_missing = response.status() == StatusCode::NOT_FOUND;
    let is_read = response.request().method() == Method::GET;
    let is_from_chain = is_missing || is_read && response.status().is_success();
    // A request without a route may be without a token.
    if !is_from_chain || !response.request().match_pattern().is_some_and(|route| route.starts_with("/v1/")) {
        return;
    }
    let gaps = server_state(response.request()).streams.feed.gaps().await;

    let vantage = if gaps.is_some() { vantage_while_cut_off(response.request()) } else { Vantage::Connected };
    match response.response().error().and_then(|error| error.as_error::<Problem>()).cloned() {
        Some(problem) => {
            let problem = if is_read { problem.of_read() } else { problem };
            *response.response_mut() = problem.seen_from(vantage).error_response();
        }
        None => add_next_step(response.headers_mut(), NextStep::Final.seen_from(vantage)),
    }

    if is_read
        && let Some(gaps) = gaps
        && !response.headers().contains_key(INCOMPLETE)
        && let Ok(text) = HeaderValue::try_from(gaps.text(gaps.node))
    {
        response.headers_mut().insert(INCOMPLETE, text);
    }
}

/// States the step of a successful read, unless the step is `final` or its handler has stated one.
pub(in crate::http) fn add_next_step(headers: &mut HeaderMap, step: NextStep) {
    if step != NextStep::Final && !headers.contains_key(NEXT_STEP) {
        headers.insert(NEXT_STEP, HeaderValue::from_static(step.name()));
    }
}

/// Returns the present position of this server's node, for the caller of a request.
pub(in crate::http) async fn vantage(request: &HttpRequest) -> Vantage {
    match server_state(request).streams.feed.gaps().await {
        Some(_) => vantage_while_cut_off(request),
        None => Vantage::Connected,
    }
}

fn vantage_while_cut_off(request: &HttpRequest) -> Vantage {
    let till_site = HttpCaller::extract(request).into_inner().ok().and_then(|caller| caller.till_site());
    if till_site == Some(server_state(request).site) { Vantage::OwnSite } else { Vantage::CutOff }
}

/// Returns true if the node serves without a quorum, so that a request should wait for a block only if it says so. A
/// node that is only starting or behind gets its blocks soon.
pub(in crate::http) fn is_offline(request: &HttpRequest) -> impl Future<Output = bool> + use<> {
    let server_state = server_state(request).clone();
    async move {
        // The fast path asks no actor. Its answer may be from before the node reconnected, so an outage is confirmed.
        let feed = &server_state.streams.feed;
        feed.gaps().await.is_some_and(|gaps| gaps.is_cut_off)
            && feed
                .present_status()
                .await
                .is_some_and(|status| status.state == State::Ready && !status.reaches_majority())
    }
}

fn server_state(request: &HttpRequest) -> &web::Data<ServerState> {
    request.app_data().expect("the server has it")
}

/// Returns the field `incomplete` for an answer out of the chain of this node, as [`Client::chain_gaps`] does.
pub(in crate::http) async fn incomplete(client: &Client, node: Option<NodeId>) -> Option<GapsJson> {
    let gaps = client.chain_gaps(node).await?;
    GapsJson::of(gaps.node, Some(&gaps.told))
}

/// Returns the greatest height that any client of the server has seen, below which no node answers its reads.
///
/// A task lowers it to the height of the server's own node while that is cut off. Otherwise one read at head office,
/// just before the connection fails, would keep a shop from reading its own cards for the whole outage.
pub(in crate::http) fn seen_height(monitor: Watched) -> Arc<AtomicU64> {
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

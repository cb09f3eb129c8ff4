//! Requests of a demo's visitors, who kill nodes, restart them, cut the links between them, and move the clock.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use actix_web::http::header::{DATE, HeaderMap, HeaderName, HeaderValue};
use actix_web::web::ServiceConfig;
use actix_web::{HttpResponse, web};
use serde::Deserialize;

use crate::http::requests::answer::Problem;
use crate::http::requests::body::Body;
use crate::node::demo::{DemoError, DemoOrder, DemoState, Link, Orders};
use crate::output::json::Code;
use crate::types::NodeId;
use crate::wire::clock::{test_clock_offset_ms, wall_clock_ms};

const CLOCK_OFFSET: HeaderName = HeaderName::from_static("paxbank-clock-offset");
const TEST_CLOCK: HeaderName = HeaderName::from_static("paxbank-test-clock");

/// The settings that only the servers of a demo have.
#[derive(Clone)]
pub(crate) struct DemoFront {
    /// Executes the orders of visitors.
    pub(crate) orders: Orders,
    /// The port of each site's server, so that the consoles can link to each other.
    pub(crate) ports: BTreeMap<NodeId, u16>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct AdvanceBody {
    by: String,
}

/// Marks the response of a demo, whose clock can jump at any time. Adds the offset and the time once it has moved.
pub(in crate::http) fn add_clock_headers(headers: &mut HeaderMap) {
    let Some(offset_ms) = test_clock_offset_ms() else { return };
    headers.insert(TEST_CLOCK, HeaderValue::from_static("true"));
    if offset_ms == 0 {
        return;
    }
    headers.insert(CLOCK_OFFSET, offset_ms.into());

    let date = httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_millis(wall_clock_ms()));
    if let Ok(date) = HeaderValue::try_from(date) {
        headers.insert(DATE, date);
    }
}

/// Passes an order to the demo, and responds once it has taken effect.
async fn give(orders: &Orders, order: DemoOrder) -> Result<HttpResponse, Problem> {
    respond(orders.give(vec![order]).await)
}

fn respond(state: Result<DemoState, DemoError>) -> Result<HttpResponse, Problem> {
    match state {
        Ok(standing) => Ok(HttpResponse::Ok().json(standing)),
        Err(error @ DemoError::Unknown(..)) => Err(Problem::not_found(Code::UNKNOWN_NODE, error.to_string())),
        Err(error) => Err(Problem::busy(error.to_string())),
    }
}

async fn look(orders: web::Data<Orders>) -> Result<HttpResponse, Problem> {
    respond(orders.look().await)
}

async fn kill(orders: web::Data<Orders>, node: web::Path<NodeId>) -> Result<HttpResponse, Problem> {
    give(&orders, DemoOrder::Kill(*node)).await
}

async fn revive(orders: web::Data<Orders>, node: web::Path<NodeId>) -> Result<HttpResponse, Problem> {
    give(&orders, DemoOrder::Revive(*node)).await
}

async fn cut(orders: web::Data<Orders>, link: web::Path<Link>) -> Result<HttpResponse, Problem> {
    give(&orders, DemoOrder::Wire(*link, true)).await
}

async fn heal(orders: web::Data<Orders>, link: web::Path<Link>) -> Result<HttpResponse, Problem> {
    give(&orders, DemoOrder::Wire(*link, false)).await
}

async fn advance(orders: web::Data<Orders>, Body(body): Body<AdvanceBody>) -> Result<HttpResponse, Problem> {
    let jump = body.by.parse().map_err(|why| Problem::usage(format!("Invalid field by: {why}.")))?;
    match orders.advance(jump).await {
        Ok(advanced) => Ok(HttpResponse::Ok().json(advanced.to_json())),
        Err(error @ DemoError::TooFar) => Err(Problem::usage(format!("Invalid field by: {error}."))),
        Err(error) => Err(Problem::busy(error.to_string())),
    }
}

/// Adds the routes for orders. The OpenAPI document does not have them, because they are not part of the bank.
pub(in crate::http) fn routes(config: &mut ServiceConfig, orders: Orders) {
    config
        .app_data(web::Data::new(orders))
        .route("/demo", web::get().to(look))
        .route("/v1/demo/advance", web::post().to(advance))
        .route("/demo/links/{one}/{other}/cut", web::post().to(cut))
        .route("/demo/links/{one}/{other}/heal", web::post().to(heal))
        .route("/demo/nodes/{node}/kill", web::post().to(kill))
        .route("/demo/nodes/{node}/revive", web::post().to(revive));
}

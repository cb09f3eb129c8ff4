//! Requests of a demo's visitors, who kill nodes, restart them, and cut the links between them.

use actix_web::web::ServiceConfig;
use actix_web::{HttpResponse, web};

use super::answer::Problem;
use crate::node::demo::{DemoError, DemoOrder, DemoState, Link, Orders};
use crate::types::NodeId;

/// Passes an order to the demo, and responds once it has taken effect.
async fn give(orders: &Orders, order: DemoOrder) -> Result<HttpResponse, Problem> {
    respond(orders.give(vec![order]).await)
}

fn respond(state: Result<DemoState, DemoError>) -> Result<HttpResponse, Problem> {
    match state {
        Ok(standing) => Ok(HttpResponse::Ok().json(standing)),
        Err(error @ DemoError::Unknown(..)) => Err(Problem::not_found("unknown_node", error.to_string())),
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

/// Adds the routes for orders. The OpenAPI document does not have them, because they are not part of the bank.
pub(super) fn routes(config: &mut ServiceConfig, orders: Orders) {
    config
        .app_data(web::Data::new(orders))
        .route("/demo", web::get().to(look))
        .route("/demo/links/{one}/{other}/cut", web::post().to(cut))
        .route("/demo/links/{one}/{other}/heal", web::post().to(heal))
        .route("/demo/nodes/{node}/kill", web::post().to(kill))
        .route("/demo/nodes/{node}/revive", web::post().to(revive));
}

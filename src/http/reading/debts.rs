//! The request for the list of who owes a float what.
//!
//! A *float* is an account out of which a site advances money to its customers.

use std::sync::Arc;

use actix_web::{get, web};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::client::Client;
use crate::http::ServerState;
use crate::http::callers::clients::HttpCaller;
use crate::http::callers::till::PathAccount;
use crate::http::requests::answer::{Problem, Problems};
use crate::http::requests::waiting::Within;
use crate::output::json::{DebtJson, FloatJson};
use crate::types::AccountId;
use crate::wire::client::LIST_PAGE_MAX;

/// Parameters of a list of debts.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::http) struct DebtsParams {
    /// The site balance after which the page begins: `next` of the previous page [default: the first page].
    after: Option<AccountId>,
    /// Maximum number of debts.
    #[param(minimum = 1, maximum = 1000, default = 1000)]
    count: Option<usize>,
    /// Timeout in milliseconds.
    #[serde(default)]
    #[param(value_type = u64, minimum = 500, maximum = 60000, default = 10000)]
    within_ms: Within,
}

/// A float, and a page of the debts to it.
#[derive(Serialize, ToSchema)]
#[schema(as = Debts)]
pub(in crate::http) struct FloatDebts {
    #[serde(flatten)]
    float: FloatJson,
    /// The open debts.
    debts: Vec<DebtJson>,
    /// The value of `after` for the next page; `null` on the last.
    #[schema(required)]
    next: Option<AccountId>,
}

/// Lists the unpaid advances of a float.
///
/// A site advances money from its float while it is offline, or as an overdraft, and collects it later.
#[utoipa::path(
    tag = "accounts",
    params(("account" = AccountId, Path, description = "The float."), DebtsParams),
    responses((status = 200, description = "The open debts.", body = FloatDebts), Problems)
)]
#[get("/accounts/{account}/debts")]
pub(in crate::http) async fn get_debts(
    caller: HttpCaller,
    account: PathAccount,
    params: web::Query<DebtsParams>,
    server_state: web::Data<ServerState>,
) -> Result<web::Json<FloatDebts>, Problem> {
    let count = params.count.unwrap_or(LIST_PAGE_MAX);
    if !(1..=LIST_PAGE_MAX).contains(&count) {
        return Err(Problem::usage(format!("count must be between 1 and {LIST_PAGE_MAX}")));
    }

    // Only an offline site knows its latest advances, so it answers even if a longer chain was seen at another node.
    let borrowed = caller.in_time().client().await?;
    let mut client = Client::clone(&borrowed);
    let gaps = server_state.streams.feed.gaps().await;
    if gaps.is_some_and(|gaps| gaps.told.is_cut_off && gaps.node == account.home()) {
        client = client.sharing_seen_height(Arc::default());
    }

    let page = client.debts(*account, params.after, count, params.within_ms.0).await?;
    let debts = page.told.debts.iter().map(|debt| DebtJson::new(debt, &page.told)).collect();
    Ok(web::Json(FloatDebts { float: FloatJson::new(&page, &client.known_units()), debts, next: page.told.next }))
}

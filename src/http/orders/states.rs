//! Requests that freeze, close, reopen or replace an account.
//!
//! A replacement is a freeze that names a *successor*: the account that gets the money of the old one.

use actix_web::{HttpRequest, HttpResponse, post, web};
use serde::Deserialize;
use utoipa::ToSchema;

use super::changes::change_account;
use super::payments::{outcome_response, send_change};
use crate::client::{AccountChange, Client, Order};
use crate::http::attempts::key::{AnyKey, names_of};
use crate::http::callers::clients::HttpCaller;
use crate::http::callers::till::PathAccount;
use crate::http::requests::answer::{Problem, Problems};
use crate::http::requests::body::Body;
use crate::http::requests::waiting::SettleParams;
use crate::ledger::{AccountState, Details};
use crate::output::json::OutcomeJson;
use crate::types::{AccountId, NodeId, ShortName, TransferId};

/// The new state of an account.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::http) struct NewState {
    /// `frozen`: nothing can be paid out of the account. `closed`: nothing can be paid into it either. `open`: no
    /// restrictions.
    state: AccountState,
    /// The only site to ask. A site freezes the whole account, and undoes only its own freeze [default: the account's
    /// home site, or another site if that does not respond; all sites to reopen].
    #[serde(default)]
    at: Option<NodeId>,
    /// Id of the change. Retries must repeat it [default: a new id].
    #[serde(default)]
    id: Option<TransferId>,
    /// An idempotency key of up to 64 bytes. A retry with the same reference changes nothing, and returns the current
    /// state.
    #[serde(default)]
    #[schema(max_length = 64)]
    reference: Option<String>,
}

/// Freezes, closes or reopens an account.
///
/// Approved payments and existing holds stay valid. Only an account without money and without holds can be closed.
///
/// Any site can freeze an account, even while its home site is offline. `not_heard` lists the unreachable sites.
#[utoipa::path(
    tag = "accounts",
    params(("account" = AccountId, Path, description = "The account."), SettleParams, AnyKey),
    request_body = NewState,
    responses(
        (status = 200, description = "The state is changed.", body = OutcomeJson),
        (status = 202, description = "The state is changed, and not settled yet; or a site that did not respond keeps the account frozen.", body = OutcomeJson),
        (status = 409, description = "The change is refused.", body = OutcomeJson),
        (status = 504, description = "The outcome is unknown after the timeout. Retry with the same `id`.", body = OutcomeJson),
        Problems,
    )
)]
#[post("/accounts/{account}/state")]
pub(in crate::http) async fn set_state(
    caller: HttpCaller,
    account: PathAccount,
    settling: web::Query<SettleParams>,
    request: HttpRequest,
    new: Body<NewState>,
) -> Result<HttpResponse, Problem> {
    change_state(caller, &request, settling.into_inner(), *account, new.0, None).await
}

/// The account that takes the place of another one.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::http) struct NewSuccessor {
    /// The new account, which must be open.
    to: ShortName,
    /// The only site to ask [default: the old account's home site, or another site if that does not respond].
    #[serde(default)]
    at: Option<NodeId>,
    /// Id of the request [default: a new id].
    #[serde(default)]
    id: Option<TransferId>,
    /// An idempotency key of up to 64 bytes. A retry with the same reference changes nothing.
    #[serde(default)]
    #[schema(max_length = 64)]
    reference: Option<String>,
}

/// Replaces a lost card.
///
/// Freezes the account, repays its advances, and moves the rest to the new account, whose `balance` is returned.
/// Unreachable sites (`not_heard`) move their funds when they reconnect. Later credits and debts are forwarded too,
/// until the old account is reopened. An unused new account gets the old one's expiry date. Refills follow the card,
/// except those in `stranded_refills`. Requires permission to freeze the old account, and to debit both.
#[utoipa::path(
    tag = "accounts",
    params(("account" = AccountId, Path, description = "The old account."), SettleParams, AnyKey),
    request_body = NewSuccessor,
    responses(
        (status = 200, description = "The account is replaced.", body = OutcomeJson),
        (status = 202, description = "The account is replaced, and the other sites do not know it yet.", body = OutcomeJson),
        (status = 409, description = "The request is refused, and nothing is frozen.", body = OutcomeJson),
        (status = 504, description = "The outcome is unknown after the timeout. Repeat the request.", body = OutcomeJson),
        Problems,
    )
)]
#[post("/accounts/{account}/replace")]
pub(in crate::http) async fn replace_account(
    caller: HttpCaller,
    account: PathAccount,
    settling: web::Query<SettleParams>,
    request: HttpRequest,
    new: Body<NewSuccessor>,
) -> Result<HttpResponse, Problem> {
    let NewSuccessor { to, at, id, reference } = new.0;
    let to = caller.full_name(to).await?;
    let freeze = NewState { state: AccountState::Frozen, at, id, reference };
    change_state(caller, &request, settling.into_inner(), *account, freeze, Some(to)).await
}

async fn change_state(
    caller: HttpCaller,
    request: &HttpRequest,
    settling: SettleParams,
    account: AccountId,
    NewState { state, at, id, reference }: NewState,
    successor: Option<AccountId>,
) -> Result<HttpResponse, Problem> {
    let (id, reference) = names_of(request, id, reference.as_deref())?;
    let order = successor.map_or_else(|| Order::set_state(account, state), |new| Order::replace(account, new));
    let order = if let Some(site) = at { order.at(site) } else { order };
    let order = settling.apply(order, id, reference.as_deref());
    let details = Details { reference, successor: successor.map(Into::into), ..Details::default() };

    let set = async move |client: &Client, order: &Order<AccountChange>| send_change(client, order, &details).await;
    let outcome = change_account(caller, request, &settling, order, set).await?;
    Ok(outcome_response(&outcome))
}

//! The request that replaces a lost card.

use actix_web::{HttpRequest, HttpResponse, post, web};
use serde::Deserialize;
use utoipa::ToSchema;

use super::answer::{Problem, Problems};
use super::body::Body;
use super::clients::HttpCaller;
use super::key::{AnyKey, names_of};
use super::payments::{send_until_decided, status_of};
use super::pool::Borrowed;
use super::waiting::SettleParams;
use crate::client::json::OutcomeJson;
use crate::ledger::{AccountState, Action, Details, Wait};
use crate::types::{AccountId, NodeId, TransferId};

/// The account that takes the place of another one.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewSuccessor {
    /// The new account, which must be open.
    to: AccountId,
    /// The only site to ask [default: the home of the old account, or another site if that does not respond].
    #[serde(default)]
    at: Option<NodeId>,
    /// Id of the request [default: a new id].
    #[serde(default)]
    id: Option<TransferId>,
    /// A name for the request, up to 64 bytes. A retry with the same one changes nothing.
    #[serde(default)]
    #[schema(max_length = 64)]
    reference: Option<String>,
}

/// Replaces a lost card.
///
/// Freezes the account, pays its debts, and moves the rest to the new one, whose `balance` the answer has. The sites in
/// `not_heard` move their money when they return. Later money and debts follow, until the account is reopened. The
/// caller needs the rights to freeze the old account, and to debit both.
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
pub(super) async fn replace_account(
    caller: HttpCaller,
    account: web::Path<AccountId>,
    settling: web::Query<SettleParams>,
    request: HttpRequest,
    new: Body<NewSuccessor>,
) -> Result<HttpResponse, Problem> {
    let (NewSuccessor { to, at, id, reference }, SettleParams { wait, within_ms }) = (new.0, settling.into_inner());
    let (id, reference) = names_of(&request, id, reference.as_deref())?;
    let (account, wait) = (*account, wait.map_or(Wait::Settled, Wait::from));
    let part = at.map(|site| account.at(site)).transpose().map_err(|error| Problem::usage(error.to_string()))?;
    let action = Action::Set { account, state: AccountState::Frozen };
    let replace = move |client: Borrowed| async move {
        let details = Details { reference, successor: Some(to.into()), ..Details::default() };
        let given = (id.unwrap_or_else(|| client.new_id_for(part.unwrap_or(account))), id.is_some());
        let send =
            |id, left| client.replace_account((id, details.reference.as_deref()), (account, part), to, wait, left);
        send_until_decided(&client, given, (action, Some(&details)), (wait, within_ms.0), send).await
    };
    let outcome = caller.run_to_completion(replace).await??;
    Ok(HttpResponse::build(status_of(&outcome)).json(outcome))
}

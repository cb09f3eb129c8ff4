//! The request that cancels a payment at every site that could make it.
//!
//! A *site* is a node at which an account can pay. Each decides for itself, so all of them have to refuse the id.

use std::time::Duration;

use actix_web::http::StatusCode;
use actix_web::{HttpResponse, post, web};
use serde::Deserialize;
use utoipa::ToSchema;

use super::payments::{self, is_far_ahead};
use crate::client::{Client, ClientError, Outcome};
use crate::http::callers::clients::HttpCaller;
use crate::http::callers::pool::Borrowed;
use crate::http::requests::answer::{Problem, Problems};
use crate::http::requests::body::Body;
use crate::http::requests::waiting::TimeoutParams;
use crate::ledger::Wait;
use crate::output::json::{OutcomeCode, OutcomeJson, Purpose};
use crate::service::TimedOrder;
use crate::types::{AccountId, NodeId, ShortList, TransferId};

/// Time limit for looking up the request that used the id.
const LOOKUP_WITHIN: Duration = Duration::from_secs(3);

/// The payer of a payment.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = Payer)]
pub(in crate::http) struct PayerBody {
    /// The account that should pay or be opened. Of several payers, the list or any one.
    from: ShortList,
    /// The only site that was asked to pay; its answer is final [default: all sites are asked].
    #[serde(default)]
    at: Option<NodeId>,
}

/// Cancels a payment, unless it was already approved.
///
/// Afterwards every site refuses the id permanently. The outcomes `refused` and `approved` are final.
#[utoipa::path(
    tag = "payments",
    params(("id" = TransferId, Path, description = "The id of the request."), TimeoutParams),
    request_body = PayerBody,
    responses(
        (status = 200, description = "The outcome: `refused`, or `approved` if it was too late.", body = OutcomeJson),
        (status = 409, description = "Another account has paid with this id. Name all payers.", body = OutcomeJson),
        (status = 504, description = "A site did not answer in time, and may still pay. Retry.", body = OutcomeJson),
        Problems,
    )
)]
#[post("/transfers/{id}/cancel")]
pub(in crate::http) async fn cancel_transfer(
    caller: HttpCaller,
    id: web::Path<TransferId>,
    key: web::Path<String>,
    timeout: web::Query<TimeoutParams>,
    payer: Body<PayerBody>,
) -> Result<HttpResponse, Problem> {
    let PayerBody { from, at } = payer.0;
    let id = *id;
    let caller = if at.is_none() || at == caller.till_site() { caller.in_time() } else { caller };
    let from = caller.full_names(from).await?;
    let payers = payments::payers(&from, at)?;
    let within = timeout.within_ms.0;
    let cancel = move |client: Borrowed| async move {
        for account in from.iter() {
            check_cancellable(&client, id, account, within).await?;
        }
        let receipt = client.cancel_each(id, &payers, within).await?;
        if !receipt.is_approved()
            && let Some(objection) = client.objection_to_cancelling(&key, &from).await
        {
            return Err(Problem::usage(objection));
        }
        let findings = match receipt.outcome {
            Outcome::Unknown(_) => None,
            _ => client.search_id(id, payers[0], within.min(LOOKUP_WITHIN)).await.ok(),
        };
        let named = payers[0].account().unwrap_or(from.first());
        Ok::<_, Problem>(OutcomeJson::of_cancelling(&client, id, named, &payers, &receipt, findings.as_ref()).await)
    };
    let mut outcome = caller.run_to_completion(TimedOrder::start(Wait::Local, Some(id), None), cancel).await??;
    outcome.state_next_step(Purpose::GivingUp);

    let status = match outcome.outcome {
        OutcomeCode::Unknown if outcome.others.is_empty() => StatusCode::GATEWAY_TIMEOUT,
        OutcomeCode::Unknown => StatusCode::CONFLICT,
        _ => StatusCode::OK,
    };
    Ok(HttpResponse::build(status).json(outcome))
}

/// Rejects a cancellation that no retry would complete: of an account whose node the bank lacks, or of an unused id
/// that no site accepts for another day.
async fn check_cancellable(client: &Client, id: TransferId, from: AccountId, within: Duration) -> Result<(), Problem> {
    match client.check_node(from.home(), within).await {
        Err(error @ ClientError::UnknownNode(_)) => return Err(Problem::usage(format!("from: {error}"))),
        checked => checked?,
    }
    if is_far_ahead(id) && client.find_from(id, from.whole(), within).await?.found.is_empty() {
        return Err(Problem::usage(format!(
            "The time in the id {id} is more than a day ahead, so no site accepts it yet. Nothing was cancelled. \
             Check the id and the clocks."
        )));
    }
    Ok(())
}

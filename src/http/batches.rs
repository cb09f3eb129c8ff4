//! Requests with many payments, which are independent of each other or made as a group.

use std::time::Duration;

use actix_web::http::StatusCode;
use actix_web::{HttpRequest, HttpResponse, post, web};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use utoipa::ToSchema;

use super::answer::{Problem, Problems};
use super::body::{Body, Object};
use super::clients::{Borrowed, HttpCaller};
use super::key::{AnyKey, Key};
use super::new_payment::{Checked, NewPayment};
use super::payments::{asked, outcome_of_receipt, status_of};
use super::units::{check_unambiguous, check_units};
use super::waiting::WaitParams;
use crate::client::json::{OutcomeCode, OutcomeJson, ReasonJson};
use crate::client::{Client, Payment};
use crate::ledger::extras::TOGETHER_MAX;
use crate::ledger::{Cause, NOTE_BYTES_MAX, REFERENCE_BYTES_MAX, Wait};
use crate::wire::client::{DESCRIBED_MAX, TRANSFERS_MAX};

/// Many payments.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewPayments {
    /// The payments, which are decided in this order: up to 8,192, or 2,048 if any has a reference, a note, a refund or
    /// a hold.
    #[schema(value_type = Vec<NewPayment>, min_items = 1, max_items = 8192)]
    transfers: Vec<Object<NewPayment>>,
    /// Make either all payments or none: up to 1,000, out of accounts of one node. Each payment can spend money that
    /// the payments before it have brought.
    #[serde(default)]
    together: bool,
}

/// The outcome of each payment.
#[derive(Serialize, ToSchema)]
#[schema(as = Outcomes)]
pub(super) struct BatchOutcomes {
    /// The outcomes, in the order of the request.
    outcomes: Vec<OutcomeJson>,
}

/// Makes many payments. Some of them may be refused, unless they are made `together`.
///
/// With the header `Idempotency-Key`, the same list can be sent again, and no payment is made twice. A ULID or a UUID of
/// version 7 determines the ids. With any other key, each payment without a reference gets `KEY#0`, `KEY#1` and so on.
#[utoipa::path(
    tag = "payments",
    params(WaitParams, AnyKey),
    request_body = NewPayments,
    responses(
        (status = 200, description = "The outcome of each payment. With `together`, all are paid.", body = BatchOutcomes),
        (status = 202, description = "With `together`: all are paid, and not settled yet.", body = BatchOutcomes),
        (status = 409, description = "With `together`: none is paid.", body = BatchOutcomes),
        (status = 504, description = "With `together`: the outcome is unknown. Retry with the same key.", body = BatchOutcomes),
        Problems,
    )
)]
#[post("/batches")]
pub(super) async fn make_transfers(
    caller: HttpCaller,
    request: HttpRequest,
    waiting: web::Query<WaitParams>,
    payments: Body<NewPayments>,
) -> Result<HttpResponse, Problem> {
    let WaitParams { wait, within_ms } = waiting.into_inner();
    let together = payments.0.together;
    let transfers: Vec<NewPayment> = payments.0.transfers.into_iter().map(|new| new.0).collect();
    let key = Key::of_any_time(&request)?;
    check_unambiguous(&caller, transfers.iter().filter_map(NewPayment::units)).await?;
    let is_described = |new: &NewPayment| {
        new.reference.is_some() || new.note.is_some() || new.refund_of.is_some() || new.from_hold.is_some()
    };
    let limit = match together {
        true => TOGETHER_MAX,
        false if transfers.iter().any(is_described) => DESCRIBED_MAX,
        false => TRANSFERS_MAX,
    };
    if transfers.is_empty() || transfers.len() > limit {
        return Err(Problem::usage(format!(
            "{} payments in one request; the allowed number is 1 to {limit}",
            transfers.len()
        )));
    }
    if let Some(index) = transfers.iter().position(NewPayment::is_too_long) {
        let limit =
            format!("a reference has up to {REFERENCE_BYTES_MAX} characters, and a note up to {NOTE_BYTES_MAX}");
        return Err(Problem::usage(format!("transfers[{index}]: {limit}; nothing is paid")));
    }
    if let Some(index) = transfers.iter().position(NewPayment::is_balancing) {
        let advice =
            "send a payment with `up_to`, `fill_to`, `all`, `alone` or a list of accounts on its own, to /v1/transfers";
        return Err(Problem::usage(format!("transfers[{index}]: {advice}; nothing is paid")));
    }
    let terms = (wait.into(), within_ms.left(&request));
    if together {
        let outcomes = caller.run_to_completion(move |client| pay_together(client, transfers, key, terms)).await??;
        // A group has a single result, so the first status that is not 200 describes all of its payments.
        let status = outcomes.iter().map(status_of).find(|status| *status != StatusCode::OK);
        return Ok(HttpResponse::build(status.unwrap_or(StatusCode::OK)).json(BatchOutcomes { outcomes }));
    }
    let outcomes = caller.run_to_completion(move |client| pay_all(client, transfers, key, terms)).await??;
    Ok(HttpResponse::Ok().json(BatchOutcomes { outcomes }))
}

/// Checks the payments of a list. Returns each payment that can be sent, and the outcome of each that cannot.
///
/// The holds that they name are looked up concurrently.
async fn check_all(
    transfers: Vec<NewPayment>,
    key: Option<&Key>,
    client: &Client,
    within: Duration,
) -> Result<Vec<Checked>, Problem> {
    check_units(client, &transfers).await?;
    let prepared = transfers.into_iter().zip(0..).map(|(new, index)| {
        let key = key.filter(|key| matches!(key, Key::Id(_)) || !new.has_reference()).map(|key| key.at(index));
        new.prepare((key, true), client, within)
    });
    Ok(join_all(prepared).await.into_iter().collect::<Result<_, _>>()?)
}

async fn pay_together(
    client: Borrowed,
    transfers: Vec<NewPayment>,
    key: Option<Key>,
    (wait, within): (Wait, Duration),
) -> Result<Vec<OutcomeJson>, Problem> {
    let until = Instant::now() + within;
    // The reference that a key makes is no invoice: only the site that this group names is ever asked to pay it.
    let are_invoices: Vec<_> = transfers.iter().map(NewPayment::has_reference).collect();
    let checked = check_all(transfers, key.as_ref(), &client, within).await?;
    let within = until.saturating_duration_since(Instant::now());
    let payments: Vec<_> = checked.iter().flatten().map(|(_, payment)| payment.clone()).collect();
    let payers: Vec<_> = payments.iter().map(|payment| payment.from).collect();
    let has_one_home = client.find_two_homes(&payers, within).await.is_none();
    let has_order_at_site =
        payments.iter().zip(are_invoices).any(|(one, is_invoice)| is_invoice && one.is_order_at_site());
    if payments.len() < checked.len() || !has_one_home || has_order_at_site {
        let why = match has_one_home {
            true if has_order_at_site => "payments that are made together at another site take no reference",
            true => "another payment of the same group cannot be sent",
            false => "payments that are made together come out of accounts of one node",
        };
        let not_sent = |(_, payment): (_, Payment)| {
            let reason = ReasonJson::new(Cause::Together.code(), Some(why.to_owned()));
            let (action, details) = asked(&payment);
            OutcomeJson::without_entry(payment.id, OutcomeCode::NotSent, reason).asked(&action, details)
        };
        return Ok(checked.into_iter().map(|checked| checked.map_or_else(|refused| *refused, not_sent)).collect());
    }
    let results = client.pay_together(&payments, wait, within).await?;
    let outcomes = payments
        .iter()
        .zip(results)
        .map(|(payment, result)| outcome_of_receipt(payment.id, asked(payment), wait, result));
    Ok(outcomes.collect::<Result<_, _>>()?)
}

async fn pay_all(
    client: Borrowed,
    transfers: Vec<NewPayment>,
    key: Option<Key>,
    (wait, within): (Wait, Duration),
) -> Result<Vec<OutcomeJson>, Problem> {
    let until = Instant::now() + within;
    let checked = check_all(transfers, key.as_ref(), &client, within).await?;
    let within = until.saturating_duration_since(Instant::now());
    let payments: Vec<_> = checked.iter().flatten().map(|(_, payment)| payment.clone()).collect();
    let results = client.pay_all(&payments, wait, within).await;
    let outcome = |(payment, result): (&Payment, _)| match outcome_of_receipt(payment.id, asked(payment), wait, result)
    {
        Ok(outcome) => outcome,
        Err(error) => {
            let reason = ReasonJson::new(error.code(), Some(error.to_string()));
            let Payment { id, from, to, amount, .. } = payment;
            // All errors that reach this line mean that nothing was executed.
            OutcomeJson::without_entry(*id, OutcomeCode::NotSent, reason).moving(*from, *to, *amount)
        }
    };
    let mut results = payments.iter().zip(results).map(outcome);
    let outcomes = checked.iter().filter_map(|checked| match checked {
        Ok(_) => results.next(),
        Err(refused) => Some((**refused).clone()),
    });
    Ok(outcomes.collect())
}

//! Requests for single payments, and the outcomes that all orders share.
//!
//! A *site* is a node that can pay out of an account: its home, or another node that has a part of its money. A *leg*
//! is the client's form of one payment or hold.

use std::slice;

use actix_web::http::StatusCode;
use actix_web::http::header::HeaderValue;
use actix_web::{HttpRequest, HttpResponse, get, post, web};
use serde::{Deserialize, Serialize};
use utoipa::IntoParams;

use super::new_payment::{NewPayment, Sendable, unsendable};
use super::repeats;
use super::units::{check_unambiguous, check_units};
use crate::client::{
    self, AccountChange, CheckedLeg, Client, ClientError, Details, Intent, Order, PreparedLeg, Receipt,
};
use crate::http::attempts::key::{AnyKey, DAY_MS, Key};
use crate::http::attempts::key_readings::{KeyReadings, KeyUse};
use crate::http::attempts::refusals::{Recorded, Refusals};
use crate::http::attempts::timing;
use crate::http::callers::clients::HttpCaller;
use crate::http::callers::pool::{Borrowed, Sharing};
use crate::http::reading::cut_off;
use crate::http::requests::answer::{Problem, Problems};
use crate::http::requests::body::Body;
use crate::http::requests::large;
use crate::http::requests::waiting::{OrderTerms, WaitParams, Within};
use crate::ledger::{Action, REFERENCE_BYTES_MAX, Wait};
use crate::output::json::{self, Code, NextStep, OutcomeCode, OutcomeJson, Purpose, ReasonJson};
use crate::types::text::printable;
use crate::types::{AccountList, NodeId, TransferId, UnitTable};
use crate::wire::wall_clock_ms;

/// Age up to which the caller's id counts as that of a sale in progress.
const RECENT_ID_MS: u64 = 60_000;

/// Message for a request to give up that differs from its order.
pub(super) const OTHER_ORDER: &str = "The reference or id belongs to a different request, which may have been paid. To \
    give up on that order, send exactly the same request.";

/// Makes a payment.
///
/// Send the same `reference` and the same `id` for as long as `next_step` is `repeat`. To try again after a
/// refusal, keep the reference and take a new id. A site makes the payment only once, however often it gets the same
/// `id`, `reference` or `Idempotency-Key` header. Retry at the same site, because the tills of two sites can each pay
/// one reference.
#[utoipa::path(
    tag = "payments",
    params(WaitParams, AnyKey),
    request_body = NewPayment,
    responses(
        (status = 200, description = "The payment is made.", body = OutcomeJson),
        (status = 202, description = "The payment is made, and not settled yet.", body = OutcomeJson),
        (status = 409, description = "The payment is not made.", body = OutcomeJson),
        (status = 504, description = "The outcome is unknown after the timeout. Repeat the request. The body has `error` instead of `id` if an earlier attempt is still in progress.", body = OutcomeJson),
        Problems,
    )
)]
#[post("/transfers")]
pub(in crate::http) async fn make_transfer(
    caller: HttpCaller,
    request: HttpRequest,
    waiting: web::Query<WaitParams>,
    payment: Body<Box<NewPayment>>,
) -> Result<HttpResponse, Problem> {
    pay(caller, &request, waiting.terms(&request), payment.0).await
}

/// Makes a single payment, charge or refund. The payment is boxed, because each future on its way would copy it.
pub(in crate::http) async fn pay(
    caller: HttpCaller,
    request: &HttpRequest,
    terms: OrderTerms,
    mut payment: Box<NewPayment>,
) -> Result<HttpResponse, Problem> {
    let key_use = match payment.from_hold {
        Some(hold) => KeyUse::Charge { hold, has_accounts: !payment.is_short() },
        None => KeyUse::Payment,
    };
    let readings = KeyReadings::of(request, key_use)?;
    let key = readings.present.as_ref();
    repeats::check_order(&payment, key, terms)?;

    let caller = caller.in_time_unless_settling(terms.wait);
    let turn = caller.queue(slice::from_ref(&payment), key, terms.deadline);
    let timed = timing::start(slice::from_ref(&payment), key, terms);
    let sharing = sharing_for(&payment, key);
    check_unambiguous(&caller, payment.units().into_iter()).await?;

    let in_turn = async move |client: Borrowed, refusals: &mut Refusals| {
        // The fast path of a sale with a key. An attempt that may be given up has more steps than one call.
        if let Some(key) = readings.to_check_in_order(&payment)
            && terms.intent == Intent::Pay
            && refusals.of_others.is_empty()
            && let Some(result) = pay_if_key_is_new(&client, refusals, &payment, key, terms).await
        {
            return result;
        }

        let key = readings.choose(&client, slice::from_ref(&payment), terms.left()).await?;
        match payment_order(&mut payment, key, &client, terms) {
            Ok(order) => decide(&client, refusals, &payment, &order, &mut order.prepare(&client).await).await,
            Err(outcome) => Ok(Recorded::invalid(outcome)),
        }
    };
    let outcome = caller.run_order(timed, sharing, |client| turn.run(client, in_turn)).await??;

    check_given_up(terms, &outcome)?;
    Ok(outcome_response(&outcome))
}

/// Sends a sale together with the questions about its key (K6). Returns `None` if they must be asked first.
async fn pay_if_key_is_new(
    client: &Client,
    refusals: &mut Refusals,
    sale: &NewPayment,
    (key, text): (&Key, &str),
    terms: OrderTerms,
) -> Option<Result<Recorded<Box<OutcomeJson>>, Problem>> {
    let order = payment_order(&mut sale.clone(), Some(key.clone()), client, terms).ok()?;
    let mut prepared = order.prepare_with_questions(client, text).await?;
    match decide(client, refusals, sale, &order, &mut prepared).await {
        Err(problem) if problem.needs_key_check() => None,
        result => Some(result),
    }
}

fn payment_order(payment: &mut NewPayment, key: Option<Key>, client: &Client, terms: OrderTerms) -> Sendable<Order> {
    let leg = payment.take_leg(key.as_ref(), client)?;
    Ok(terms.order(leg, Vec::from_iter(key.and_then(Key::into_reference))))
}

/// Checks the unit of a prepared payment, and sends the payment or gives it up.
async fn decide(
    client: &Client,
    refusals: &mut Refusals,
    payment: &NewPayment,
    order: &Order,
    prepared: &mut PreparedLeg<'_>,
) -> Result<Recorded<Box<OutcomeJson>>, Problem> {
    check_units(client, payment.unit.as_deref().map(|unit| (unit, &*prepared.leg)).as_slice()).await?;
    refusals.decide(order, prepared, async |prepared| send(client, prepared).await).await
}

/// Lets a sale or a new hold share its client. Other orders may search the chain, which would delay the questions of a
/// shared client.
pub(super) fn sharing_for(payment: &NewPayment, key: Option<&Key>) -> Sharing {
    let id = if let Some(Key::Id(id)) = key { Some(*id) } else { payment.id };
    let is_recent = id.is_none_or(|id| id.unix_ms() + RECENT_ID_MS > wall_clock_ms());
    if is_recent && payment.is_sale() { Sharing::Always } else { Sharing::IfNeeded }
}

/// Fails if a request to give up differs from the attempts that it should end. The caller would take that refusal for
/// proof that nothing was paid.
pub(super) fn check_given_up(terms: OrderTerms, outcome: &OutcomeJson) -> Result<(), Problem> {
    if terms.intent == Intent::GiveUp && outcome.has_code(Code::CONFLICT) {
        return Err(Problem::new(StatusCode::BAD_REQUEST, Code::OTHER_ORDER, OTHER_ORDER));
    }
    Ok(())
}

/// Returns the response with the outcome of a single order.
pub(in crate::http) fn outcome_response(outcome: &OutcomeJson) -> HttpResponse {
    debug_assert!(outcome.next_step.is_some(), "every outcome over HTTP states its next step");
    json_response(status_of(outcome), outcome, 1)
}

/// Returns the response with so many outcomes.
pub(super) fn json_response(status: StatusCode, body: &impl Serialize, outcomes: usize) -> HttpResponse {
    const USUAL_OUTCOME_BYTES: usize = 384;
    let mut bytes = Vec::with_capacity(outcomes * USUAL_OUTCOME_BYTES);
    serde_json::to_writer(&mut bytes, body).expect("outcomes are plain data");
    HttpResponse::build(status).content_type(HeaderValue::from_static("application/json")).body(bytes)
}

/// Sends an order with one leg, and returns its outcome.
pub(in crate::http) async fn send(client: &Client, prepared: &PreparedLeg<'_>) -> Result<Box<OutcomeJson>, Problem> {
    match prepared.send(&|_, _| {}).await {
        // The home of the new card may be the unreachable site, so the message must not blame that of the payer.
        Ok((_, (_, Err(error @ ClientError::NoNode(_))))) if prepared.leg.opens_payee => {
            Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, &error, format!("The payment was not sent: {error}")))
        }
        Ok((ref leg, (id, ref result))) => {
            let mut outcome = outcome_of_order(id, asked(leg), prepared.delivery.wait, result, &client.known_units())?;
            outcome.keep_to_leg(leg);
            if leg.may_be_outdated(result) && client.can_renew_void(leg, result, prepared.delivery).await {
                outcome.mark_outdated_void();
            }
            Ok(outcome)
        }
        Err(error) => unsendable(&prepared.leg, error, client),
    }
}

/// An action to decide, and its details.
pub(in crate::http) type AskedAction<'a> = (Action, Option<&'a Details>);

pub(in crate::http) fn asked(leg: &CheckedLeg) -> AskedAction<'_> {
    (leg.action(), Some(&leg.details))
}

/// Sends a change of an account, and returns its outcome with these details.
pub(super) async fn send_change(
    client: &Client,
    order: &Order<AccountChange>,
    details: &Details,
) -> Result<Box<OutcomeJson>, Problem> {
    let (id, result) = order.prepare(client).await?.send(&drop).await;
    outcome_of_order(id, (order.action(), Some(details)), order.wait, &result, &client.known_units())
}

/// Like [`outcome_of_receipt`], for a request that is an order of its own.
fn outcome_of_order(
    id: TransferId,
    asked: AskedAction<'_>,
    wait: Wait,
    result: &Result<Receipt, ClientError>,
    units: &UnitTable,
) -> Result<Box<OutcomeJson>, Problem> {
    match result {
        Err(error @ ClientError::NoNode(_)) => Err(Problem::no_home(asked.0.account(), error)),
        _ => Ok(outcome_of_receipt(id, asked, wait, result, units)?),
    }
}

/// Turns the result of a request into its outcome. A conflict is a refusal.
pub(super) fn outcome_of_receipt(
    id: TransferId,
    (action, details): AskedAction<'_>,
    wait: Wait,
    result: &Result<Receipt, ClientError>,
    units: &UnitTable,
) -> Result<Box<OutcomeJson>, ClientError> {
    let payer = result.as_ref().ok().and_then(|receipt| receipt.payer);
    let mut outcome = match result {
        Ok(receipt) => OutcomeJson::boxed(id, receipt, action.account(), units),
        Err(error @ ClientError::Conflict(_)) => {
            let reference = details.and_then(|details| details.reference.as_deref());
            let reason = ReasonJson::new(error, Some(conflict(id, &action, reference)));
            OutcomeJson::without_entry(id, OutcomeCode::Refused, reason).into()
        }
        Err(error) => too_early(id, error.clone())?.into(),
    };
    outcome.note_wait(wait);
    outcome.add_request((&action, details), payer, units);
    Ok(outcome)
}

/// Returns the outcome of a request that failed for the future time in its id, or else the error. The home accepts such an
/// id only when the clocks have reached that time, so a retry does not help.
pub(in crate::http) fn too_early(id: TransferId, error: ClientError) -> Result<OutcomeJson, ClientError> {
    match error {
        ClientError::NotReady(_) if is_far_ahead(id) => {
            let mut reason = ReasonJson::new(Code::CLOCK, Some(error.to_string()));
            reason.id_ahead = true;
            Ok(OutcomeJson::without_entry(id, OutcomeCode::NotSent, reason))
        }
        _ => Err(error),
    }
}

fn conflict(id: TransferId, action: &Action, reference: Option<&str>) -> String {
    let from = action.account();
    let what = if matches!(action, Action::Transfer { .. }) { "payment" } else { "request" };
    match reference.map(printable) {
        Some(reference) => format!(
            "Reference {reference} or the id {id} was already used by {from} for a different {what}. Nothing was paid \
             now. Look up the earlier {what} by its reference, and use a new idempotency key only for a new one."
        ),
        None => format!(
            "The id {id} was already used by {from} for a different {what}. Nothing was paid. Use a new id for each \
             new {what}."
        ),
    }
}

/// Returns the HTTP status for an outcome.
pub(super) fn status_of(outcome: &OutcomeJson) -> StatusCode {
    match outcome.outcome {
        OutcomeCode::Approved if outcome.reason.is_some() || outcome.reach.is_incomplete() => StatusCode::ACCEPTED,
        OutcomeCode::Approved => StatusCode::OK,
        OutcomeCode::Refused | OutcomeCode::NotSent => StatusCode::CONFLICT,
        OutcomeCode::Unknown => StatusCode::GATEWAY_TIMEOUT,
    }
}

/// Parameters of a search by id.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::http) struct PayerQuery {
    /// The account that should pay or be opened. Of several payers, any one, or all with commas [default: any account].
    #[param(required = false)]
    from: Option<String>,
    /// The only site that was asked to pay; its answer is final [default: all sites are asked].
    #[param(required = false)]
    at: Option<NodeId>,
    /// Timeout in milliseconds.
    #[serde(default)]
    #[param(value_type = u64, minimum = 500, maximum = 60000, default = 10000)]
    within_ms: Within,
}

/// Returns the outcome of a payment or an opening, by its id.
///
/// Other accounts may have used the same id. With `from`, the answer is only about the payment of that account.
#[utoipa::path(
    tag = "payments",
    params(("id" = TransferId, Path, description = "The id of the request."), PayerQuery),
    responses((status = 200, description = "The outcome.", body = OutcomeJson), Problems)
)]
#[get("/transfers/{id}")]
pub(in crate::http) async fn get_transfer(
    caller: HttpCaller,
    request: HttpRequest,
    id: web::Path<TransferId>,
    params: web::Query<PayerQuery>,
) -> Result<HttpResponse, Problem> {
    let PayerQuery { from, at, within_ms } = params.into_inner();
    let from = from.map(|from| from.parse().map_err(|error| Problem::usage(format!("from: {error}")))).transpose()?;
    let payers = match from {
        Some(from) => payers(&caller.full_names(from).await?, at)?,
        None => vec![client::Payer::Any],
    };

    let client = caller.in_time().client().await?;
    let mut outcome = OutcomeJson::look_up(&client, *id, &payers, within_ms.0).await?;
    outcome.state_next_step(Purpose::Lookup(cut_off::vantage(&request).await));

    let mut response = json_response(StatusCode::OK, &outcome, 1);
    cut_off::add_next_step(response.headers_mut(), outcome.next_step.unwrap_or(NextStep::Final));
    Ok(response)
}

pub(in crate::http) fn payers(from: &AccountList, at: Option<NodeId>) -> Result<Vec<client::Payer>, Problem> {
    client::Payer::of_list(from, at).map_err(|error| Problem::usage(error.to_string()))
}

/// Returns true if no home accepts a new id with this time for another day.
pub(super) fn is_far_ahead(id: TransferId) -> bool {
    id.unix_ms() > wall_clock_ms() + DAY_MS
}

/// Parameters of a search by reference.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::http) struct ReferenceQuery {
    /// The reference or the `Idempotency-Key`, as it was given with the request.
    #[param(min_length = 1, max_length = 64)]
    reference: String,
    /// Timeout in milliseconds.
    #[serde(default)]
    #[param(value_type = u64, minimum = 500, maximum = 60000, default = 10000)]
    within_ms: Within,
    /// The point at which the page begins: `next` of the previous page [default: the first page].
    before: Option<String>,
}

/// Lists the payments with a reference, out of any account.
///
/// The key of a payment or a batch finds its payments too, and the reference of a hold finds its charge.
///
/// Only the node that approved a payment knows it before a block settles it. Nodes that could not be asked are listed
/// in `not_heard`; payments may be missing then.
#[utoipa::path(
    tag = "payments",
    params(ReferenceQuery),
    responses((status = 200, description = "The payments that were found.", body = json::PaymentsJson), Problems)
)]
#[get("/transfers")]
pub(in crate::http) async fn find_transfers(
    caller: HttpCaller,
    query: web::Query<ReferenceQuery>,
) -> Result<HttpResponse, Problem> {
    let client = caller.in_time().client().await?;
    let reference = query.reference.trim();
    if reference.is_empty() || reference.len() > REFERENCE_BYTES_MAX {
        return Err(Problem::usage(format!("a reference must have between 1 and {REFERENCE_BYTES_MAX} bytes")));
    }
    let before = query.before.as_deref().map(str::parse::<client::PaymentCursor>).transpose();
    let before = before.map_err(|error| Problem::usage(format!("before: {error}")))?;
    let findings = client.find_by_name(reference, before, query.within_ms.0).await?;
    let units = client.known_units();
    Ok(large::json(findings.found.len(), move || json::PaymentsJson::new(&findings, &units)).await)
}

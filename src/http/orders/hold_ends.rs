//! Requests that end a hold: its charge, its replacement and its release. The id of the hold is enough (Q4).

use actix_web::{HttpRequest, HttpResponse, post, web};
use serde::Deserialize;
use tokio::time::Instant;
use utoipa::ToSchema;

use super::holds::{HoldTerms, make_hold};
use super::new_payment::{AmountField, NewPayment, given_amount};
use super::payments::{outcome_response, pay, send};
use super::short_bodies::Release;
use crate::client::{Client, Details, Intent, OneLeg, PreparedLeg, Refusal};
use crate::http::attempts::key::{AnyKey, Key, checked_reference};
use crate::http::attempts::key_readings::{KeyReadings, KeyUse};
use crate::http::attempts::refusals::Refusals;
use crate::http::attempts::timing;
use crate::http::callers::clients::HttpCaller;
use crate::http::callers::pool::Borrowed;
use crate::http::requests::answer::{Problem, Problems};
use crate::http::requests::body::{Body, OptionalBody};
use crate::http::requests::waiting::{HoldParams, OrderTerms, TimeoutParams, WaitParams};
use crate::ledger::Manner;
use crate::output::json::{self, OutcomeJson};
use crate::types::{Amount, NodeId, ShortList, ShortName, TransferId};

/// A payment out of a hold.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::http) struct NewCharge {
    /// The amount, as a whole number of the minor unit, and at most that of the hold. 0 releases the hold.
    amount: json::UnitsOrZero,
    /// Name of the unit in which the amount is meant. The request fails if the hold has another one.
    unit: Option<String>,
    /// Purpose of the payment, up to 64 bytes. It may be the reference of the hold.
    #[schema(max_length = 64)]
    reference: Option<String>,
    /// Any other text, up to 140 bytes.
    #[schema(max_length = 140)]
    note: Option<String>,
    /// Id of the payment [default: a new id].
    id: Option<TransferId>,
    /// The site of the hold, which is then the only one that is asked [default: that of a till, or else all].
    at: Option<NodeId>,
    /// Your own keys and values, by which payments are filtered and totalled. A charge of 0 does not store them.
    metadata: Option<json::NewMetadata>,
    /// Keep the rest reserved, as a new hold whose id is `rest_hold`. Needs a `reference` or an `Idempotency-Key` of its
    /// own, an amount above 0, and the permission to debit the payers.
    #[serde(default)]
    keep: bool,
}

/// Charges a hold, which ends it for all its payers.
///
/// The rest of the funds is released immediately, unless `keep` is set. A retry with the same `id`, `reference` or
/// `Idempotency-Key` header returns the first answer. The key may be that of the hold. Any other charge is refused with
/// `not_held`.
#[utoipa::path(
    tag = "holds",
    params(("id" = TransferId, Path, description = "The id of the hold."), WaitParams, AnyKey),
    request_body = NewCharge,
    responses(
        (status = 200, description = "The payment is made.", body = OutcomeJson),
        (status = 202, description = "The payment is made, and not settled yet.", body = OutcomeJson),
        (status = 409, description = "The payment is not made.", body = OutcomeJson),
        (status = 504, description = "The outcome is unknown after the timeout. Retry with the same key.", body = OutcomeJson),
        Problems,
    )
)]
#[post("/holds/{id}/charge")]
pub(in crate::http) async fn charge_hold(
    caller: HttpCaller,
    request: HttpRequest,
    hold: web::Path<TransferId>,
    waiting: web::Query<WaitParams>,
    charge: Body<NewCharge>,
) -> Result<HttpResponse, Problem> {
    let NewCharge { amount, unit, reference, note, id, at, metadata, keep } = charge.0;
    let amount = AmountField::Given(amount.0);
    let charge = NewPayment { amount, unit, reference, note, id, at, metadata, keep, ..NewPayment::default() };
    pay(caller, &request, waiting.terms(&request), Box::new(NewPayment { from_hold: Some(*hold), ..charge })).await
}

/// A hold that takes the place of another one.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::http) struct NewReplacement {
    /// The amount, as a whole number of the minor unit. If it is omitted, it is the whole amount of the old hold. It
    /// cannot be `null`.
    #[serde(default, deserialize_with = "given_amount")]
    #[schema(nullable = false)]
    amount: Option<json::Units>,
    /// Name of the unit in which the amount is meant. The request fails if the hold has another one.
    unit: Option<String>,
    /// Expiry time in milliseconds since 1970, up to 400 days ahead [default: that of the old hold].
    #[schema(value_type = Option<u64>)]
    until_ms: Option<f64>,
    /// An idempotency key for the new hold, up to 64 bytes. It must differ from that of the old hold.
    #[schema(max_length = 64)]
    reference: Option<String>,
    /// Purpose of the hold, up to 140 bytes [default: that of the old hold].
    #[schema(max_length = 140)]
    note: Option<String>,
    /// Id of the new hold [default: a new id].
    id: Option<TransferId>,
    /// The site of the hold, which is then the only one that is asked [default: that of a till, or else all].
    at: Option<NodeId>,
    /// Hold as much as the payers have, up to `amount`.
    #[serde(default)]
    up_to: bool,
}

/// Extends, raises or lowers a hold.
///
/// The hold ends, and one of the same accounts with a new id begins, in one step. If that is refused, the old one stays. The
/// header `Idempotency-Key` may be that of the old hold.
#[utoipa::path(
    tag = "holds",
    params(("id" = TransferId, Path, description = "The id of the old hold."), HoldParams, AnyKey),
    request_body = NewReplacement,
    responses(
        (status = 200, description = "The hold is replaced.", body = OutcomeJson),
        (status = 202, description = "The hold is replaced, and that is not settled yet.", body = OutcomeJson),
        (status = 409, description = "The new hold is refused.", body = OutcomeJson),
        (status = 504, description = "The outcome is unknown after the timeout. Retry with the same key.", body = OutcomeJson),
        Problems,
    )
)]
#[post("/holds/{id}/replace")]
pub(in crate::http) async fn replace_hold(
    caller: HttpCaller,
    request: HttpRequest,
    hold: web::Path<TransferId>,
    settling: web::Query<HoldParams>,
    new: Body<NewReplacement>,
) -> Result<HttpResponse, Problem> {
    let NewReplacement { amount, unit, until_ms, reference, note, id, at, up_to } = new.0;
    let payment = NewPayment { amount: amount.into(), unit, reference, note, id, at, up_to, ..NewPayment::default() };
    let terms = HoldTerms {
        readings: KeyReadings::of(&request, KeyUse::Replacement(*hold))?,
        until_ms,
        instead_of: Some(*hold),
    };
    make_hold(caller, &request, settling.terms(&request), payment, terms).await
}

/// The accounts of a hold. Both can be left out, and so can the whole body, unless several holds have the id.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = Ends)]
pub(in crate::http) struct HoldAccounts {
    /// The account whose money is held. Of a hold over a list, that list or any one of its accounts.
    #[schema(required, nullable = false)]
    from: Option<ShortList>,
    /// The payee.
    #[schema(required, nullable = false)]
    to: Option<ShortName>,
    /// The site of the hold, which is then the only one that is asked [default: the site is searched].
    #[serde(default)]
    at: Option<NodeId>,
    /// An idempotency key of up to 64 bytes. A retry with the same reference returns the first answer.
    #[serde(default)]
    #[schema(max_length = 64)]
    reference: Option<String>,
}

/// Releases a hold without charging it.
///
/// The funds of all its payers are available immediately. If the hold has already ended, the answer is `not_held`. A
/// retry with the same `reference` or `Idempotency-Key` header returns the first answer.
#[utoipa::path(
    tag = "holds",
    params(("id" = TransferId, Path, description = "The id of the hold."), TimeoutParams, AnyKey),
    request_body = Release,
    responses(
        (status = 200, description = "The hold has ended.", body = OutcomeJson),
        (status = 409, description = "The hold does not exist, or has already ended.", body = OutcomeJson),
        (status = 504, description = "The outcome is unknown after the timeout. Retry with the same key.", body = OutcomeJson),
        Problems,
    )
)]
#[post("/holds/{id}/release")]
pub(in crate::http) async fn release_hold(
    caller: HttpCaller,
    request: HttpRequest,
    hold: web::Path<TransferId>,
    timeout: web::Query<TimeoutParams>,
    ends: OptionalBody<HoldAccounts>,
) -> Result<HttpResponse, Problem> {
    let HoldAccounts { from, to, at: site, reference } = ends.0;
    let terms = OrderTerms { wait: None, deadline: Instant::now() + timeout.within_ms.0, intent: Intent::Pay };
    let hold = *hold;
    let leg = match (from, to) {
        (Some(from), Some(to)) => OneLeg::new(from.0, to.0.into(), Amount::ZERO),
        (None, None) => OneLeg::short(None, Some(Amount::ZERO)),
        _ => return Err(Problem::usage("send both `from` and `to`, or neither")),
    };
    let has_accounts = leg.lookup.is_none();
    let key = KeyReadings::of(&request, KeyUse::Release { hold, has_accounts })?.present;
    let reference = release_reference(reference.as_deref(), key.as_ref())?;

    // The queue and the timing identify an order by its payments, so the release is described as one.
    let as_payment =
        NewPayment { from_hold: Some(hold), reference: reference.clone().map(Into::into), ..NewPayment::default() };
    let payments = [Box::new(as_payment)];
    let caller = caller.in_time_unless_settling(terms.wait);
    let turn = caller.queue(&payments, key.as_ref(), terms.deadline);
    let timed = timing::start(&payments, key.as_ref(), terms);

    let release = async move |client: Borrowed, refusals: &mut Refusals| {
        let id = key.as_ref().map(|key| key.release_id(hold));
        let manner = Manner { is_alone: site.is_some(), ..Manner::default() };
        let details = Details { reference, ..Details::default() }.out_of(hold);
        let order = terms.order(OneLeg { id, site, manner, details, ..leg }, Vec::new());
        let mut prepared = order.prepare(&client).await;

        // The caller cannot renew an id that is derived from its key, so no refusal may be remembered under that id.
        let is_id_derived = matches!(key, Some(Key::Reference(_)));
        let mut as_sent = order.clone();
        if is_id_derived {
            as_sent.legs.id = None;
        }
        refusals
            .decide(&as_sent, &mut prepared, async |release| send_release(&client, release, is_id_derived).await)
            .await
    };
    let outcome = caller.run_to_completion(timed, |client| turn.run(client, release)).await??;
    Ok(outcome_response(&outcome))
}

/// Returns the reference of a release: the one in its body, or else its key, if that is not an id.
fn release_reference(in_body: Option<&str>, key: Option<&Key>) -> Result<Option<Box<str>>, Problem> {
    match (checked_reference(in_body)?, key) {
        (None, Some(Key::Reference(key))) => checked_reference(Some(key.as_str())),
        (reference, _) => Ok(reference),
    }
}

/// Sends a release, and repeats it with a new id if the site can no longer approve the id that is derived from its key.
///
/// The derived id has the time of the hold, so a busy site may have forgotten it. The site also refuses it for good if
/// an earlier attempt with it has missed its deadline.
async fn send_release(
    client: &Client,
    release: &mut PreparedLeg<'_>,
    is_id_derived: bool,
) -> Result<Box<OutcomeJson>, Problem> {
    let outcome = send(client, release).await?;
    let is_id_forgotten = outcome.has_code(&Refusal::Expired);
    let is_id_refused = outcome.has_code(&Refusal::TooLate) && outcome.id_known;
    let needs_new_id = is_id_derived && (is_id_forgotten || is_id_refused);
    if !needs_new_id {
        return Ok(outcome);
    }

    release.leg.to_mut().id = None;
    send(client, release).await
}

//! Requests for payments. Each payment is made only once, however often it is sent.
//!
//! A site is a node that can pay out of an account: its home, or another node that has a share of its money.

use std::cell::Cell;
use std::time::Duration;

use actix_web::http::StatusCode;
use actix_web::{HttpRequest, HttpResponse, get, post, web};
use serde::Deserialize;
use tokio::time::Instant;
use utoipa::{IntoParams, ToSchema};

use super::answer::{Problem, Problems};
use super::body::Body;
use super::clients::{Borrowed, HttpCaller};
use super::key::{DAY_MS, Key, OneKey};
use super::units::{check_unambiguous, check_units};
use super::waiting::{WaitParams, Within};
use crate::client::json::{self, OutcomeCode, OutcomeJson, ReasonJson};
use crate::client::{self, Client, ClientError, Details, Draft, DraftError, Payment, Receipt};
use crate::ledger::{Action, Manner, NOTE_BYTES_MAX, REFERENCE_BYTES_MAX, SiteError, Wait};
use crate::types::{AccountId, NodeId, TransferId};
use crate::wire::wall_clock_ms;

/// A payment to make.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewPayment {
    /// The account that pays.
    pub(super) from: AccountId,
    /// The site that pays, out of its part of the account [default: the account's home]. With a reference, the
    /// account's home pays, and another site only while that node cannot decide. Retry such a payment at the
    /// site that has answered.
    #[serde(default)]
    pub(super) at: Option<NodeId>,
    /// The payee.
    pub(super) to: AccountId,
    /// The site at which the payee gets the money, for a top-up or a refund [default: the payee's own node]. Name the
    /// site that pays: the payee can spend the money there at once, even while it is cut off.
    #[serde(default)]
    pub(super) to_at: Option<NodeId>,
    /// The amount, as a whole number of the unit's smallest part.
    pub(super) amount: json::Units,
    /// Name of the unit in which the amount is meant. The request fails if the payer counts in another one.
    #[serde(default)]
    pub(super) unit: Option<String>,
    /// Id of the payment. Retries must repeat it [default: a new id].
    #[serde(default)]
    pub(super) id: Option<TransferId>,
    /// Purpose of the payment, such as the number of an invoice, up to 64 bytes. An account pays each reference only
    /// once.
    #[serde(default)]
    #[schema(max_length = 64)]
    pub(super) reference: Option<String>,
    /// Any other text, up to 140 bytes.
    #[serde(default)]
    #[schema(max_length = 140)]
    pub(super) note: Option<String>,
    /// Id of the payment that this one refunds, in full or in part.
    #[serde(default)]
    pub(super) refund_of: Option<TransferId>,
    /// Id of the hold that the money comes from. The hold ends with this payment, and the rest of its money is
    /// available at once.
    #[serde(default)]
    pub(super) from_hold: Option<TransferId>,
    /// Pay as much as the payer has, up to `amount`. The answer has the paid `amount`, and the `rest`. Not for refunds,
    /// out of holds, or in batches.
    #[serde(default)]
    pub(super) up_to: bool,
    /// The site `at` decides, whatever the reference or the key, and does not wait for a line that is down. If it has
    /// too little then, the reason is `cut_off`. Send retries to the same site. For a refund, `at` is the payer's own
    /// node. Not out of holds, or in batches.
    #[serde(default)]
    pub(super) alone: bool,
}

/// A payment that can be sent, with the id that the request gave it, or the outcome of a payment that cannot be sent.
pub(super) type Checked = Result<(Option<TransferId>, Payment), Box<OutcomeJson>>;

impl NewPayment {
    /// Returns true if a text has more characters than it may have bytes.
    pub(super) fn is_too_long(&self) -> bool {
        let texts = [(&self.reference, REFERENCE_BYTES_MAX), (&self.note, NOTE_BYTES_MAX)];
        texts.into_iter().any(|(text, most)| text.as_ref().is_some_and(|text| text.chars().count() > most))
    }

    /// Checks the payment, and returns it with the id from the body or the header.
    pub(super) async fn prepare(
        self,
        (key, is_in_batch): (Option<Key>, bool),
        client: &Client,
        within: Duration,
    ) -> Result<Checked, ClientError> {
        let draft = match self.draft(key.as_ref(), client) {
            Ok(draft) => Draft { is_in_batch, ..draft },
            Err(outcome) => return Ok(Err(outcome)),
        };
        let Draft { id, from, to, amount, .. } = draft;
        let why = match client.prepare(draft, within).await {
            Ok(payment) => return Ok(Ok((id, payment))),
            Err(DraftError::Client(error)) => return Err(error),
            Err(DraftError::Site(SiteError::ReferenceOutOfHold)) if matches!(key, Some(Key::Reference(_))) => {
                "out of a hold at another site, the header Idempotency-Key must be a ULID or a UUID of version 7; any \
                 other key counts only at the account's own node"
                    .to_owned()
            }
            Err(DraftError::Site(error)) => error.to_string(),
        };
        let (id, reason) = (id.unwrap_or_else(|| client.new_id_for(from)), ReasonJson::new("at", Some(why)));
        Ok(Err(Box::new(OutcomeJson::without_entry(id, OutcomeCode::Refused, reason).moving(from, to, amount))))
    }

    /// Joins the body and the header Idempotency-Key.
    fn draft(self, key: Option<&Key>, client: &Client) -> Result<Draft, Box<OutcomeJson>> {
        let Self { from, at, to, to_at, amount, id, reference, note, refund_of, from_hold, up_to, alone, .. } = self;
        let ended = |kind, id: Option<TransferId>, code, why| {
            let id = id.unwrap_or_else(|| client.new_id_for(from));
            Box::new(OutcomeJson::without_entry(id, kind, ReasonJson::new(code, Some(why))).moving(
                from,
                to,
                amount.amount,
            ))
        };
        let refused = |id, code, why| ended(OutcomeCode::Refused, id, code, why);
        let given = |text: Option<String>| text.filter(|text| !text.trim().is_empty());
        let (note, mut id, mut reference) = (given(note), id, given(reference));
        match key {
            Some(Key::Id(key)) if id.is_some_and(|id| id != *key) => {
                // The payment may already have been made under either of the two ids.
                let why = "`id` and the header Idempotency-Key name two payments, and nothing was sent; send one of them, and keep it \
                           through retries";
                return Err(ended(OutcomeCode::NotSent, id, "key", why.to_owned()));
            }
            Some(Key::Id(key)) => id = Some(*key),
            Some(Key::Reference(_)) if reference.is_some() => {
                let why = "the reference already identifies the payment, without the header Idempotency-Key; to send \
                           both, generate a ULID or a UUID of version 7 for the header";
                return Err(refused(id, "key", why.to_owned()));
            }
            Some(Key::Reference(key)) => reference = Some(key.clone()),
            None => {}
        }
        let details = Details::new(&reference.unwrap_or_default(), &note.unwrap_or_default(), refund_of);
        let details = details.map_err(|error| refused(id, "details", error.to_string()))?;
        if up_to && (refund_of.is_some() || from_hold.is_some()) {
            let why = "`up_to` cannot be combined with `refund_of` or `from_hold`";
            return Err(refused(id, "details", why.to_owned()));
        }
        if alone && (at.is_none() || from_hold.is_some()) {
            let why = "`alone` needs the site that decides in `at`, and cannot be combined with `from_hold`";
            return Err(ended(OutcomeCode::NotSent, id, "at", why.to_owned()));
        }
        let to = to_at.map_or(Ok(to), |site| to.at(site)).map_err(|error| refused(id, "at", error.to_string()))?;
        let details = Details { from_hold, ..details };
        Ok(Draft { id, site: at, details, ..Draft::new(from, to, amount.amount) })
    }
}

/// Makes a payment out of an account of any node.
///
/// The payment is made only once, however often it is sent with the same `id`, the same header `Idempotency-Key` or the
/// same `reference`. Without any of these, each request is a new payment.
#[utoipa::path(
    tag = "payments",
    params(WaitParams, OneKey),
    request_body = NewPayment,
    responses(
        (status = 200, description = "The payment is made.", body = OutcomeJson),
        (status = 202, description = "The payment is made, and not settled yet.", body = OutcomeJson),
        (status = 409, description = "The payment is not made.", body = OutcomeJson),
        (status = 504, description = "The outcome is unknown after the timeout. Retry with the same `id`.", body = OutcomeJson),
        Problems,
    )
)]
#[post("/transfers")]
pub(super) async fn make_transfer(
    caller: HttpCaller,
    request: HttpRequest,
    waiting: web::Query<WaitParams>,
    payment: Body<NewPayment>,
) -> Result<HttpResponse, Problem> {
    let (WaitParams { wait, within_ms }, key) = (waiting.into_inner(), Key::of(&request)?);
    let until = Instant::now() + within_ms.left(&request);
    check_unambiguous(&caller, std::iter::once(&payment.0.amount)).await?;
    let pay = move |client: Borrowed| async move {
        check_units(&client, std::slice::from_ref(&payment.0)).await?;
        let manner = Manner { pays_part: payment.0.up_to, is_alone: payment.0.alone };
        let checked = payment.0.prepare((key, false), &client, within_ms.0).await?;
        let left = until.saturating_duration_since(Instant::now());
        let (given, payment) = match checked {
            Ok(checked) => checked,
            Err(refused) => return Ok(*refused),
        };
        let (client, payment, wait) = (&client, &payment, wait.into());
        let pay =
            |id, left| async move { client.send_as((&Payment { id, ..payment.clone() }, manner), wait, left).await };
        let asked = (payment.action_as(manner), Some(&payment.details));
        send_until_decided(client, (payment.id, given.is_some()), asked, (wait, left), pay).await
    };
    let outcome = caller.run_to_completion(pay).await??;
    Ok(HttpResponse::build(status_of(&outcome)).json(outcome))
}

/// Sends a payment under the given id. Without one, uses a new id that the home accepts.
pub(super) async fn send(
    client: &Client,
    payment: (Option<TransferId>, Payment),
    wait: Wait,
    within: Duration,
) -> Result<OutcomeJson, Problem> {
    let pay = async |payment: Payment, left| client.send(&payment, wait, left).await;
    send_with(client, payment, (wait, within), pay).await
}

/// Like [`send`], with `pay` as the call of the client.
pub(super) async fn send_with(
    client: &Client,
    (given, payment): (Option<TransferId>, Payment),
    (wait, within): (Wait, Duration),
    pay: impl AsyncFn(Payment, Duration) -> Result<Receipt, ClientError>,
) -> Result<OutcomeJson, Problem> {
    let pay = |id, left| pay(Payment { id, ..payment.clone() }, left);
    send_until_decided(client, (payment.id, given.is_some()), asked(&payment), (wait, within), pay).await
}

/// An action to decide, and its details.
pub(super) type AskedAction<'a> = (Action, Option<&'a Details>);

pub(super) fn asked(payment: &Payment) -> AskedAction<'_> {
    (payment.action(), Some(&payment.details))
}

/// Sends a request until it is decided. Unless the caller gave the id, it is replaced if the home does not accept its
/// time.
pub(super) async fn send_until_decided<F: Future<Output = Result<Receipt, ClientError>>>(
    client: &Client,
    (id, is_given): (TransferId, bool),
    asked: AskedAction<'_>,
    (wait, within): (Wait, Duration),
    send: impl Fn(TransferId, Duration) -> F,
) -> Result<OutcomeJson, Problem> {
    let id = Cell::new(id);
    match client.send_with_valid_id((&id, is_given), asked.0, within, send, |_| {}).await {
        Err(error @ ClientError::NoNode(_)) => Err(Problem::no_home(asked.0.account(), &error)),
        result => Ok(outcome_of_receipt(id.get(), asked, wait, result)?),
    }
}

pub(super) fn outcome_of_receipt(
    id: TransferId,
    (action, details): AskedAction<'_>,
    wait: Wait,
    result: Result<Receipt, ClientError>,
) -> Result<OutcomeJson, ClientError> {
    let payer = result.as_ref().ok().and_then(|receipt| receipt.payer);
    let outcome = match result {
        Ok(receipt) => OutcomeJson::of(id, &receipt, action.account()).waited_for(wait),
        Err(error @ ClientError::Conflict(_)) => {
            let has_reference = details.is_some_and(|details| details.reference.is_some());
            let reason = ReasonJson::new(error.code(), Some(conflict(id, action.account(), has_reference)));
            OutcomeJson::without_entry(id, OutcomeCode::Refused, reason)
        }
        Err(error) => return Ok(too_early(id, error)?.asked(&action, details)),
    };
    let outcome = outcome.asked(&action, details);
    let from = payer.or(outcome.from);
    Ok(outcome.paid_by(from))
}

/// Returns the outcome of a request that failed for the future time in its id, or else the error. The home accepts such an
/// id only when the clocks have reached that time, so a retry does not help.
pub(super) fn too_early(id: TransferId, error: ClientError) -> Result<OutcomeJson, ClientError> {
    match error {
        ClientError::NotReady(_) if is_far_ahead(id) => {
            Ok(OutcomeJson::without_entry(id, OutcomeCode::NotSent, ReasonJson::new("clock", Some(error.to_string()))))
        }
        _ => Err(error),
    }
}

fn conflict(id: TransferId, from: AccountId, has_reference: bool) -> String {
    match has_reference {
        true => format!(
            "the id {id}, or the reference, was used before by {from} for another payment; an Idempotency-Key that is not \
             an id counts as the reference"
        ),
        false => format!("the id {id} was used before by {from} for another payment; a new payment needs a new id"),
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
pub(super) struct PayerQuery {
    /// The account that should pay or be opened [default: any account].
    #[param(required = false)]
    from: Option<AccountId>,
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
pub(super) async fn get_transfer(
    caller: HttpCaller,
    id: web::Path<TransferId>,
    params: web::Query<PayerQuery>,
) -> Result<web::Json<OutcomeJson>, Problem> {
    let PayerQuery { from, at, within_ms } = params.into_inner();
    let payer = from.map_or(Ok(client::Payer::Any), |from| payer(from, at))?;
    let client = caller.client().await?;
    Ok(web::Json(OutcomeJson::look_up(&client, *id, payer, within_ms.0).await?))
}

pub(super) fn payer(from: AccountId, at: Option<NodeId>) -> Result<client::Payer, Problem> {
    client::Payer::new(from, at).map_err(|error| Problem::usage(error.to_string()))
}

/// Returns true if no home accepts a new id with this time for another day.
pub(super) fn is_far_ahead(id: TransferId) -> bool {
    id.unix_ms() > wall_clock_ms() + DAY_MS
}

/// Parameters of a search by reference.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct ReferenceQuery {
    /// The reference, as it was given with the payment.
    #[param(min_length = 1, max_length = 64)]
    reference: String,
    /// Timeout in milliseconds.
    #[serde(default)]
    #[param(value_type = u64, minimum = 500, maximum = 60000, default = 10000)]
    within_ms: Within,
}

/// Lists the payments with a reference, out of any account.
///
/// Only the node that approved a payment knows it before a block settles it. Nodes that could not be asked are listed
/// in `not_heard`; payments may be missing then.
#[utoipa::path(
    tag = "payments",
    params(ReferenceQuery),
    responses((status = 200, description = "The payments that were found.", body = json::PaymentsJson), Problems)
)]
#[get("/transfers")]
pub(super) async fn find_transfers(
    caller: HttpCaller,
    query: web::Query<ReferenceQuery>,
) -> Result<web::Json<json::PaymentsJson>, Problem> {
    let client = caller.client().await?;
    let reference = query.reference.trim();
    if reference.is_empty() || reference.len() > REFERENCE_BYTES_MAX {
        return Err(Problem::usage(format!("a reference has 1 to {REFERENCE_BYTES_MAX} bytes")));
    }
    Ok(web::Json((&client.find_referred(reference, query.within_ms.0).await?).into()))
}

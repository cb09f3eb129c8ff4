//! Requests with many payments, which are independent of each other or made as a group.
//!
//! A checked payment is a *leg*. The *key* of a list is its header `Idempotency-Key` or its `reference`: with the same
//! key, a retry pays nothing twice.

use std::time::Duration;

use actix_web::http::StatusCode;
use actix_web::{HttpRequest, HttpResponse, post, web};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::answer::{Problem, Problems};
use super::body::{Body, Object};
use super::clients::HttpCaller;
use super::key::{AnyKey, Key, checked_reference};
use super::key_readings::{KeyReadings, KeyUse};
use super::new_payment::{NewPayment, key_conflict, unsendable};
use super::payments::{asked, json_response, outcome_of_receipt, status_of};
use super::pool::Borrowed;
use super::short_bodies::BatchPayment;
use super::units::{check_unambiguous, check_units};
use super::waiting::WaitParams;
use crate::client::{CheckedLeg, Client, Delivery, OneLeg, OrderError, Refusal};
use crate::ledger::extras::TOGETHER_MAX;
use crate::ledger::{NOTE_BYTES_MAX, REFERENCE_BYTES_MAX, Wait};
use crate::output::json::{OutcomeCode, OutcomeJson, ReasonJson};
use crate::wire::client::{DESCRIBED_MAX, TRANSFERS_MAX};

/// Many payments.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewPayments {
    /// The payments, which are decided in this order: up to 8,192, or 2,048 if any has a reference, a note, a refund or
    /// a hold.
    #[schema(value_type = Vec<BatchPayment>, min_items = 1, max_items = 8192)]
    transfers: Vec<Object<Box<NewPayment>>>,
    /// Make all payments atomically, or none. They can have up to 1,000 payers, at one site. Each payment can spend
    /// what earlier ones have credited.
    #[serde(default)]
    together: bool,
    /// Each payment has `alone`, and so needs its `at`.
    #[serde(default)]
    alone: bool,
    /// An idempotency key for the whole list, up to 64 bytes. It works like an `Idempotency-Key` that is not an id, and
    /// takes precedence over that header.
    #[serde(default)]
    #[schema(max_length = 64)]
    reference: Option<String>,
}

/// Payments and outcomes are large, and are moved several times.
type Payments = Vec<Box<NewPayment>>;
type Outcomes = Vec<Box<OutcomeJson>>;

/// The outcome of each payment.
#[derive(Serialize, ToSchema)]
#[schema(as = Outcomes)]
pub(super) struct BatchOutcomes {
    /// The outcomes, in the order of the request.
    #[schema(value_type = Vec<OutcomeJson>)]
    outcomes: Outcomes,
}

/// Makes many payments. Some of them may be refused, unless they are made `together`.
///
/// With the header `Idempotency-Key`, the same list can be sent again, and no payment is made twice. A ULID or a UUID of
/// version 7 determines the ids. With any other key, each payment without a reference gets `KEY#0`, `KEY#1` and so on.
/// The same key with more or other payments is a conflict, and pays nothing.
#[utoipa::path(
    tag = "payments",
    params(WaitParams, AnyKey),
    request_body = NewPayments,
    responses(
        (status = 200, description = "The outcome of each payment. With `together`, all are paid.", body = BatchOutcomes),
        (status = 202, description = "With `together`: all are paid, and not settled yet.", body = BatchOutcomes),
        (status = 409, description = "None is paid: the key was used for other payments, or one of those `together` is refused.", body = BatchOutcomes),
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
    let NewPayments { transfers, together, alone, reference } = payments.0;
    let mut transfers: Vec<_> = transfers.into_iter().map(|Object(new)| new).collect();
    transfers.iter_mut().for_each(|new| new.alone = alone.then_some(true).or(new.alone));
    let reference = checked_reference(reference.as_deref())?.map(|text| Key::Reference(text.into()));
    let key = Key::of_any_age(&request)?;
    let until = tokio::time::Instant::now() + within_ms.left(&request);
    let turn = caller.queue(&transfers, reference.as_ref().or(key.as_ref()), until);
    let readings = KeyReadings::new(&request, key)?;
    check_unambiguous(&caller, transfers.iter().filter_map(|new| new.units())).await?;
    let is_described = |new: &NewPayment| {
        new.reference.is_some() || new.note.is_some() || new.refund_of.or(new.from_hold).is_some() || new.of.is_some()
    };
    let limit = match together {
        true => TOGETHER_MAX,
        false if transfers.iter().any(|new| is_described(new)) => DESCRIBED_MAX,
        false => TRANSFERS_MAX,
    };
    if transfers.is_empty() || transfers.len() > limit {
        return Err(Problem::usage(format!(
            "The request has {} payments, but must have between 1 and {limit}.",
            transfers.len()
        )));
    }
    if let Some(index) = transfers.iter().position(|new| new.is_too_long()) {
        let limit =
            format!("a reference has up to {REFERENCE_BYTES_MAX} characters, and a note up to {NOTE_BYTES_MAX}");
        return Err(Problem::usage(format!("transfers[{index}]: {limit}. Nothing was paid.")));
    }
    let left = move || until.saturating_duration_since(tokio::time::Instant::now());
    let pay_all = move |client: Borrowed| async move {
        let key = readings.choose(&client, &transfers, KeyUse::Batch, left()).await?;
        let keys = key.into_iter().chain(reference).collect();
        pay(client, transfers, keys, together, (wait.into(), left())).await
    };
    let has_unknown = |result: &ListResult<Outcomes>| matches!(result, ListResult::Done(all) if all.iter().any(|one| one.outcome == OutcomeCode::Unknown));
    let pay_all = |client| turn.run(async move || pay_all(client).await, has_unknown);
    let outcomes = match caller.run_to_completion(pay_all).await?? {
        ListResult::Done(outcomes) => outcomes,
        ListResult::KeyUsed(outcomes) => return Ok(HttpResponse::Conflict().json(BatchOutcomes { outcomes })),
    };
    // A group has a single result, so the first status that is not 200 describes all of its payments.
    let status =
        outcomes.iter().filter(|_| together).map(|outcome| status_of(outcome)).find(|status| *status != StatusCode::OK);
    let count = outcomes.len();
    Ok(json_response(status.unwrap_or(StatusCode::OK), &BatchOutcomes { outcomes }, count))
}

/// The result of a step with a list of payments.
enum ListResult<T> {
    Done(T),
    /// The key of the list was used for other payments. These are the outcomes that say so.
    KeyUsed(Outcomes),
}

/// The outcomes of payments that are not sent. Inserted at their positions in turn, they complete the other outcomes.
#[derive(Default)]
struct Unsent(Vec<(usize, Box<OutcomeJson>)>);

impl Unsent {
    fn complete(self, mut others: Outcomes) -> Outcomes {
        self.0.into_iter().for_each(|(position, outcome)| others.insert(position, outcome));
        others
    }
}

/// The payments of a list as legs.
struct ListedLegs {
    legs: Vec<OneLeg>,
    /// The units that payments name, each with the position of its leg.
    units: Vec<(String, usize)>,
    unsent: Unsent,
}

impl ListedLegs {
    fn new(transfers: Payments, key: Option<&Key>, client: &Client) -> Self {
        let mut list = Self { legs: Vec::with_capacity(transfers.len()), units: Vec::new(), unsent: Unsent::default() };
        for (position, mut new) in transfers.into_iter().enumerate() {
            match new.take_leg(key.map(|key| key.at(position as u64)).as_ref(), client) {
                Ok(leg) => {
                    list.legs.push(leg);
                    list.units.extend(new.unit.take().map(|unit| (unit, list.legs.len() - 1)));
                }
                Err(outcome) => list.unsent.0.push((position, outcome)),
            }
        }
        list
    }
}

/// Checks the payments of a list. Returns the legs that can be sent, and the outcomes of the others.
///
/// The last of the `keys` names the payments.
async fn check_all(
    client: &Client,
    transfers: Payments,
    keys: &[Key],
    delivery: Delivery,
) -> Result<ListResult<(Vec<CheckedLeg>, Unsent)>, Problem> {
    let ListedLegs { mut legs, units, unsent } = ListedLegs::new(transfers, keys.last(), client);
    let texts: Vec<_> = keys.iter().map(Key::text).collect();
    let are_keys_valid = client.expand_batch(&mut legs, &texts, delivery.left()).await;
    let units: Vec<_> = units.iter().map(|(unit, position)| (unit.as_str(), &legs[*position])).collect();
    check_units(client, &units).await?;
    if !are_keys_valid {
        return Ok(ListResult::KeyUsed(unsent.complete(legs.iter().map(|leg| key_conflict(leg, client)).collect())));
    }
    let checked = client.check_legs(&legs, delivery.together, delivery.left()).await;
    let failed = checked.errors.into_iter().map(|(at, error)| Ok((at, unsendable(&legs[at], error, client)?)));
    let unsent = failed.chain(unsent.0.into_iter().map(Ok)).collect::<Result<_, Problem>>()?;
    Ok(ListResult::Done((checked.sendable, Unsent(unsent))))
}

async fn pay(
    client: Borrowed,
    transfers: Payments,
    keys: Vec<Key>,
    together: bool,
    (wait, within): (Wait, Duration),
) -> Result<ListResult<Outcomes>, Problem> {
    let delivery = Delivery::new(wait, within).together(together);
    let (legs, unsent) = match check_all(&client, transfers, &keys, delivery).await? {
        ListResult::Done(checked) => checked,
        ListResult::KeyUsed(conflicts) => return Ok(ListResult::KeyUsed(conflicts)),
    };
    let not_sent = |leg: &CheckedLeg, code: &str, why: String| {
        let outcome = OutcomeJson::without_entry(leg.id(), OutcomeCode::NotSent, ReasonJson::new(code, Some(why)));
        Box::new(outcome.asked(&leg.action(), Some(&leg.payment.details)).of_leg(leg))
    };
    let objection = match together {
        true if !unsent.0.is_empty() => Some("Another payment of the same group cannot be sent.".to_owned()),
        true => client.check_group(&legs, delivery.left()).await.err().as_ref().map(OrderError::to_string),
        false => None,
    };
    let mut outcomes = Vec::with_capacity(legs.len());
    if let Some(why) = objection {
        outcomes.extend(legs.iter().map(|leg| not_sent(leg, Refusal::Together.code(), why.clone())));
    } else {
        for (leg, result) in legs.iter().zip(&client.send_legs(&legs, delivery).await) {
            outcomes.push(match outcome_of_receipt(leg.id(), asked(leg), wait, result) {
                Ok(mut outcome) => {
                    outcome.keep_to_leg(leg);
                    outcome
                }
                Err(error) if together => return Err(error.into()),
                // All errors that reach this line mean that nothing was executed.
                Err(error) => not_sent(leg, error.code(), error.to_string()),
            });
        }
    }
    Ok(ListResult::Done(unsent.complete(outcomes)))
}

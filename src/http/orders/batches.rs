//! Requests with many payments, which are independent of each other or made as a group.
//!
//! A checked payment is a *leg*. The *key* of a list is its header `Idempotency-Key` or its `reference`: with the same
//! key, a retry pays nothing twice.
//!
//! A group, a malformed request, a wrong unit and a used key fail as a whole. Any other failure is the outcome of its row.

use actix_web::http::StatusCode;
use actix_web::{HttpRequest, HttpResponse, post, web};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::new_payment::{NewPayment, is_failed_search, key_conflict, unsendable_row};
use super::payments::{OTHER_ORDER, asked, check_given_up, json_response, outcome_of_receipt, status_of};
use super::repeats;
use super::short_bodies::BatchPayment;
use super::units::{check_unambiguous, check_units};
use crate::client::{
    BatchObjection, CheckedLeg, Client, ClientError, Delivery, Intent, ManyLegs, OneLeg, OrderError, PreparedLegs,
    Receipt, Refusal,
};
use crate::http::attempts::key::{AnyKey, Key, checked_reference};
use crate::http::attempts::key_readings::{KeyReadings, KeyUse};
use crate::http::attempts::refusals::{Recorded, Refusals};
use crate::http::attempts::timing;
use crate::http::callers::clients::HttpCaller;
use crate::http::callers::pool::Borrowed;
use crate::http::requests::answer::{Problem, Problems};
use crate::http::requests::body::{Body, Object};
use crate::http::requests::waiting::{OrderTerms, WaitParams};
use crate::ledger::extras::TOGETHER_MAX;
use crate::ledger::{NOTE_BYTES_MAX, REFERENCE_BYTES_MAX, Wait};
use crate::output::json::{Code, NextStep, OutcomeCode, OutcomeJson, Purpose, ReasonJson};
use crate::types::UnitTable;
use crate::wire::client::{DESCRIBED_MAX, TRANSFERS_MAX};

/// Many payments.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::http) struct NewPayments {
    /// The payments, which are decided in this order: up to 8,192, or 2,048 if any has a reference, a note, metadata,
    /// a refund or a hold.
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
pub(in crate::http) struct BatchOutcomes {
    /// The outcomes, in the order of the request.
    #[schema(value_type = Vec<OutcomeJson>)]
    outcomes: Outcomes,
}

/// Makes many payments. Some of them may be refused, unless they are made `together`.
///
/// With the header `Idempotency-Key`, the same list can be sent to the same site again, and no payment is made twice. A
/// ULID or a UUID of version 7 determines the ids. With any other key, each payment without a reference gets `KEY#0`,
/// `KEY#1` and so on. The same key with added, dropped, changed or sorted payments is a conflict, except in the cases
/// that the header's description lists. `GET /v1/transfers?reference=KEY` then lists what the earlier request has paid.
#[utoipa::path(
    tag = "payments",
    params(WaitParams, AnyKey),
    request_body = NewPayments,
    responses(
        (status = 200, description = "The outcome of each payment. With `together`, all are paid.", body = BatchOutcomes),
        (status = 202, description = "With `together`: all are paid, and not settled yet.", body = BatchOutcomes),
        (status = 409, description = "None is paid: the key was used for other payments, or one of those `together` is refused.", body = BatchOutcomes),
        (status = 504, description = "The outcome of a group is unknown, or the body has an `error` because an earlier attempt is still in progress. Retry with the same key.", body = BatchOutcomes),
        Problems,
    )
)]
#[post("/batches")]
pub(in crate::http) async fn make_transfers(
    caller: HttpCaller,
    request: HttpRequest,
    waiting: web::Query<WaitParams>,
    payments: Body<NewPayments>,
) -> Result<HttpResponse, Problem> {
    let terms = waiting.terms(&request);
    let NewPayments { transfers, together, alone, reference } = payments.0;
    let mut transfers: Vec<_> = transfers.into_iter().map(|Object(new)| new).collect();
    if alone {
        for new in &mut transfers {
            new.alone = Some(true);
        }
    }
    let reference = checked_reference(reference.as_deref())?.map(|text| Key::Reference(text.into()));
    let readings = KeyReadings::of(&request, KeyUse::Batch)?;
    let key = reference.as_ref().or(readings.present.as_ref());
    check_limits(&transfers, together)?;
    repeats::check_batch(&transfers, key, terms)?;

    let turn = caller.queue(&transfers, key, terms.deadline);
    let timed = timing::start(&transfers, key, terms);
    check_unambiguous(&caller, transfers.iter().filter_map(|new| new.units())).await?;

    let pay_all = async move |client: Borrowed, refusals: &mut Refusals| {
        let key = readings.choose(&client, &transfers, terms.left()).await?;
        let keys: Vec<_> = key.into_iter().chain(reference).collect();
        pay(&client, transfers, &keys, together, terms, refusals).await
    };
    let (status, outcomes) = caller.run_to_completion(timed, |client| turn.run(client, pay_all)).await??;

    let count = outcomes.len();
    Ok(json_response(status, &BatchOutcomes { outcomes }, count))
}

/// Checks the number of payments, and the lengths of their texts.
fn check_limits(transfers: &Payments, together: bool) -> Result<(), Problem> {
    let is_described = |new: &NewPayment| {
        let has_metadata = new.metadata.as_ref().is_some_and(|metadata| !metadata.0.is_empty());
        let has_text = new.reference.is_some() || new.note.is_some() || has_metadata;
        has_text || new.refund_of.or(new.from_hold).is_some() || new.of.is_some()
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
    Ok(())
}

/// The outcomes of payments that are not sent. Inserted at their positions in turn, they complete the other outcomes.
#[derive(Default)]
struct Unsent(Vec<(usize, Box<OutcomeJson>)>);

impl Unsent {
    fn complete(self, mut others: Outcomes) -> Outcomes {
        for (position, outcome) in self.0 {
            others.insert(position, outcome);
        }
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
            let is_positional = key.is_some() && new.own_reference().is_none();
            match new.take_leg(key.map(|key| key.at(position as u64)).as_ref(), client) {
                Ok(mut leg) => {
                    leg.position = is_positional.then_some(position);
                    list.legs.push(leg);
                    list.units.extend(new.unit.take().map(|unit| (unit, list.legs.len() - 1)));
                }
                Err(outcome) => list.unsent.0.push((position, Recorded::invalid(outcome).into_inner())),
            }
        }
        list
    }
}

/// Sends the payments of a list, which the last of the `keys` names. Returns the status and the outcomes.
async fn pay(
    client: &Client,
    transfers: Payments,
    keys: &[Key],
    together: bool,
    terms: OrderTerms,
    refusals: &mut Refusals,
) -> Result<Recorded<(StatusCode, Outcomes)>, Problem> {
    let ListedLegs { legs, units, unsent } = ListedLegs::new(transfers, keys.last(), client);
    let order = terms.order(ManyLegs { legs, together, key: None }, keys.iter().map(Key::text).collect());
    let mut batch = order.prepare(client).await?;

    let units: Vec<_> = units.iter().map(|(unit, position)| (unit.as_str(), &batch.legs[*position])).collect();
    check_units(client, &units).await?;

    let lacks_rows = !unsent.0.is_empty();
    let mut sender =
        BatchSender { client, terms, wait: order.wait, together, lacks_rows, is_key_used: false, failed: Vec::new() };
    let recorded = refusals.decide_all(&order, &mut batch, async |batch| sender.send(batch).await).await?;
    Ok(recorded.map(|outcomes| sender.finish(outcomes, unsent)))
}

/// Turns the legs of one list into their outcomes.
struct BatchSender<'a> {
    client: &'a Client,
    terms: OrderTerms,
    wait: Wait,
    together: bool,
    /// True if some payments of the list are too invalid to be legs.
    lacks_rows: bool,
    is_key_used: bool,
    /// The legs that have failed without a word about their earlier attempts, by their positions.
    failed: Vec<(usize, OrderError)>,
}

impl BatchSender<'_> {
    /// Returns an outcome for each leg. An error means that nothing was paid.
    async fn send(&mut self, batch: &PreparedLegs<'_>) -> Result<Outcomes, Problem> {
        // This step can fail the whole request, so it comes before anything is sent.
        let invalid = self.describe_invalid(batch)?;

        // A lost store may have approved the whole group, so none of its legs may look unpaid.
        if self.together && batch.checked.errors.values().any(|error| *error == OrderError::MayBeLost) {
            return batch.legs.iter().map(|leg| unsendable_row(leg, OrderError::MayBeLost, self.client)).collect();
        }

        let none_sent = |why: &str| {
            let reason = ReasonJson::new(&Refusal::Together, Some(why.to_owned()));
            let units = self.client.known_units();
            batch.checked.sendable.iter().map(|leg| not_sent(leg, reason.clone(), &units)).collect()
        };
        let outcomes: Outcomes = if self.together && (self.lacks_rows || !invalid.0.is_empty()) {
            invalid.complete(none_sent("Another payment of the same group cannot be sent."))
        } else {
            match batch.send().await {
                Ok(results) => invalid.complete(self.describe_results(batch, &results).await?),
                Err(BatchObjection::Group(error)) => invalid.complete(none_sent(&error.to_string())),
                Err(BatchObjection::KeyUsed(key)) => {
                    self.is_key_used = true;
                    self.failed.clear();
                    batch.legs.iter().map(|leg| key_conflict(leg, Some(&key), self.client)).collect()
                }
            }
        };

        if self.together || self.is_key_used {
            outcomes.iter().try_for_each(|outcome| check_given_up(self.terms, outcome))?;
        }
        self.check_any_permitted(outcomes.len())?;
        Ok(outcomes)
    }

    fn describe_invalid(&mut self, batch: &PreparedLegs<'_>) -> Result<Unsent, Problem> {
        let mut invalid = Unsent::default();
        for (&position, error) in &batch.checked.errors {
            if is_failed_search(error) {
                self.fail(position, error.clone())?;
            }
            invalid.0.push((position, unsendable_row(&batch.legs[position], error.clone(), self.client)?));
        }
        Ok(invalid)
    }

    async fn describe_results(
        &mut self,
        batch: &PreparedLegs<'_>,
        results: &[Result<Receipt, ClientError>],
    ) -> Result<Outcomes, Problem> {
        let positions = (0..).filter(|position| !batch.checked.errors.contains_key(position));
        let delivery = Delivery::new(self.wait, self.terms.left());
        let units = self.client.known_units();

        let mut outcomes = Vec::with_capacity(results.len());
        for ((leg, result), position) in batch.checked.sendable.iter().zip(results).zip(positions) {
            let mut outcome = match outcome_of_receipt(leg.id, asked(leg), self.wait, result, &units) {
                Ok(outcome) => outcome,
                // All errors that reach this line mean that this attempt has executed nothing.
                Err(error) => {
                    let mut reason = ReasonJson::new(&error, Some(error.to_string()));
                    reason.id_ahead = error.is_id_ahead();
                    if self.together || self.terms.intent == Intent::GiveUp {
                        self.fail(position, error.into())?;
                    }
                    not_sent(leg, reason, &units)
                }
            };

            outcome.keep_to_leg(leg);
            if leg.may_be_outdated(result) && self.client.can_renew_void(leg, result, delivery).await {
                outcome.mark_outdated_void();
            }
            outcomes.push(outcome);
        }
        Ok(outcomes)
    }

    /// Records a failure that leaves a leg in doubt. It is the error of a whole group.
    fn fail(&mut self, position: usize, error: OrderError) -> Result<(), Problem> {
        if self.together {
            return Err(error.into());
        }
        self.failed.push((position, error));
        Ok(())
    }

    /// Fails if all legs have failed for good, so that the error stops no other row. Released packages give up on their
    /// forbidden rows in a request of their own, and would repeat it until their deadline if its rows were unknown.
    fn check_any_permitted(&self, legs: usize) -> Result<(), Problem> {
        let is_lasting = |error| matches!(Code::from(error).step(), NextStep::Final | NextStep::Person);
        match self.failed.first() {
            Some((_, first)) if self.failed.len() == legs && self.failed.iter().all(|(_, error)| is_lasting(error)) => {
                Err(first.clone().into())
            }
            _ => Ok(()),
        }
    }

    /// Returns the status, and the outcomes of all rows as the caller gets them.
    fn finish(self, mut outcomes: Outcomes, unsent: Unsent) -> (StatusCode, Outcomes) {
        // These rows become unknown only now, because no site can approve them, so they must not keep the turn.
        for (position, _) in self.failed {
            leave_in_doubt(&mut outcomes[position]);
        }
        if self.terms.intent == Intent::GiveUp {
            for outcome in outcomes.iter_mut().filter(|outcome| outcome.has_code(Code::CONFLICT)) {
                outcome.reason = Some(ReasonJson::new(Code::OTHER_ORDER, Some(OTHER_ORDER.to_owned())).into());
                leave_in_doubt(outcome);
            }
        }

        let mut outcomes = unsent.complete(outcomes);
        if !self.together {
            return (if self.is_key_used { StatusCode::CONFLICT } else { StatusCode::OK }, outcomes);
        }

        // A group has a single result, so the first status that is not 200 describes all of its payments.
        OutcomeJson::share_next_step(&mut outcomes);
        let status = outcomes.iter().map(|outcome| status_of(outcome)).find(|status| *status != StatusCode::OK);
        (status.unwrap_or(StatusCode::OK), outcomes)
    }
}

fn not_sent(leg: &CheckedLeg, reason: ReasonJson, units: &UnitTable) -> Box<OutcomeJson> {
    let outcome = OutcomeJson::without_entry(leg.id, OutcomeCode::NotSent, reason);
    Box::new(outcome.asked(&leg.action(), Some(&leg.details), units).of_leg(leg))
}

/// Reports a row as unknown. Released packages would take `not_sent` for proof that no earlier attempt has paid.
fn leave_in_doubt(outcome: &mut OutcomeJson) {
    outcome.outcome = OutcomeCode::Unknown;
    outcome.state_next_step(Purpose::Row);
}

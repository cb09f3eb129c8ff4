//! Requests that make and list holds: money that is reserved for a payee, who can be paid out of it later.

use std::borrow::Cow;
use std::collections::BTreeSet;

use actix_web::{HttpRequest, HttpResponse, get, post, web};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::new_payment::{AmountField, NewPayment, given_flag, unsent};
use super::payments::{check_given_up, outcome_response, send, sharing_for};
use super::repeats;
use super::units::{check_unambiguous, check_units};
use crate::client::keys::reference_for;
use crate::client::{Client, Details, FromNode, LegKind, OneLeg, PreparedLeg};
use crate::http::attempts::key::{AnyKey, Key, id_at};
use crate::http::attempts::key_readings::{KeyReadings, KeyUse};
use crate::http::attempts::refusals::{Recorded, Refusals};
use crate::http::attempts::timing;
use crate::http::callers::clients::HttpCaller;
use crate::http::callers::pool::{Borrowed, Sharing};
use crate::http::callers::till::PathAccount;
use crate::http::reading::cut_off;
use crate::http::requests::answer::{Problem, Problems};
use crate::http::requests::body::Body;
use crate::http::requests::large;
use crate::http::requests::waiting::{HoldParams, OrderTerms, Within};
use crate::ledger::{Action, Manner, Wait};
use crate::output::json::{self, Code, HoldJson, OutcomeCode, OutcomeJson};
use crate::types::{AccountId, Amount, Height, NodeId, ShortList, ShortName, TransferId};
use crate::wire::client::{FailureCode, HOLDS_TOLD_MAX};
use crate::wire::wall_clock_ms;

/// A hold to create.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::http) struct NewHold {
    /// The account whose money is held. Up to 8 accounts each hold what they have, in their order, until the amount is
    /// reached. The answer has the `parts`.
    from: ShortList,
    /// The site that holds the funds, from its site balance [default: the account's home site].
    #[serde(default)]
    at: Option<NodeId>,
    /// The payee. No other account can be paid out of the hold.
    to: ShortName,
    /// The amount, as a whole number of the minor unit.
    amount: json::Units,
    /// Name of the unit in which the amount is meant. The request fails if the account counts in another one.
    #[serde(default)]
    unit: Option<String>,
    /// Expiry time in milliseconds since 1970, up to 400 days ahead [default: the end of the seventh day after the date
    /// in the id, in UTC].
    #[serde(default)]
    #[schema(value_type = Option<u64>)]
    until_ms: Option<f64>,
    /// Id of the hold. Retries must repeat it [default: a new id].
    #[serde(default)]
    id: Option<TransferId>,
    /// An idempotency key of up to 64 bytes, such as an order number. The charge may use the same reference.
    #[serde(default)]
    #[schema(max_length = 64)]
    reference: Option<String>,
    /// Purpose of the hold, up to 140 bytes.
    #[serde(default)]
    #[schema(max_length = 140)]
    note: Option<String>,
    /// Id of a hold for the same payee that this one replaces atomically. If the new hold is refused, the old one
    /// stays. The expiry time and the note default to those of the old hold.
    #[serde(default)]
    instead_of: Option<TransferId>,
    /// Hold as much as the payers have, up to `amount`. The answer has the held `amount`, and the `rest`.
    #[serde(default)]
    up_to: bool,
    /// Approve locally at the site `at`, without waiting for unreachable sites. `wait` then defaults to `local`. Send
    /// retries to the same site.
    #[serde(default, deserialize_with = "given_flag")]
    #[schema(nullable = false)]
    alone: Option<bool>,
}

/// Reserves funds for a payee (an authorization hold).
///
/// The funds stay in the account, but nothing else can spend them. A hold ends when it is charged, replaced or
/// released, or when it expires. A retry with the same `id`, `reference` or `Idempotency-Key` header reserves nothing
/// twice, and returns the `hold_state`.
#[utoipa::path(
    tag = "holds",
    params(HoldParams, AnyKey),
    request_body = NewHold,
    responses(
        (status = 200, description = "The money is held.", body = OutcomeJson),
        (status = 202, description = "The money is held, and not settled yet.", body = OutcomeJson),
        (status = 409, description = "The hold is refused.", body = OutcomeJson),
        (status = 504, description = "The outcome is unknown after the timeout. Repeat the request. The body has `error` instead of `id` if an earlier attempt is still in progress.", body = OutcomeJson),
        Problems,
    )
)]
#[post("/holds")]
pub(in crate::http) async fn hold_money(
    caller: HttpCaller,
    request: HttpRequest,
    settling: web::Query<HoldParams>,
    hold: Body<NewHold>,
) -> Result<HttpResponse, Problem> {
    let NewHold { from, at, to, amount, unit, until_ms, id, reference, note, instead_of, up_to, alone } = hold.0;
    let payment = NewPayment {
        from: Some(from),
        at,
        to: Some(ShortList(to.0.into())),
        amount: AmountField::Given(amount),
        unit,
        id,
        reference,
        note,
        up_to,
        alone,
        ..NewPayment::default()
    };
    let terms = HoldTerms { readings: KeyReadings::of(&request, KeyUse::Hold)?, until_ms, instead_of };
    make_hold(caller, &request, settling.terms(&request), payment, terms).await
}

/// The properties of a request for a hold that a payment lacks.
pub(in crate::http) struct HoldTerms {
    pub(in crate::http) readings: KeyReadings,
    pub(in crate::http) until_ms: Option<f64>,
    pub(in crate::http) instead_of: Option<TransferId>,
}

pub(super) async fn make_hold(
    caller: HttpCaller,
    request: &HttpRequest,
    terms: OrderTerms,
    payment: NewPayment,
    HoldTerms { readings, until_ms, instead_of }: HoldTerms,
) -> Result<HttpResponse, Problem> {
    let key = readings.present.as_ref();
    // A replacement ends the old hold, so its copy is refused.
    if instead_of.is_none() {
        repeats::check_order(&payment, key, terms)?;
    }

    let mut payment = Box::new(payment);
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "an invalid time becomes one in the past, or too far ahead"
    )]
    let until_ms = until_ms.map(|until_ms| until_ms as u64);
    let caller = caller.in_time_unless_settling(terms.wait);
    let turn = caller.queue(std::slice::from_ref(&payment), key, terms.deadline);
    let timed = timing::start(std::slice::from_ref(&payment), key, terms);
    check_unambiguous(&caller, payment.units().into_iter()).await?;

    let has_reference = payment.own_reference().is_some();
    // The questions about a key that is an id would delay those of a shared client.
    let may_share = instead_of.is_none() && !matches!(key, Some(Key::Id(_)));
    let sharing = if may_share { sharing_for(&payment, key) } else { Sharing::IfNeeded };
    let is_offline = cut_off::is_offline(request);
    let hold = async move |client: Borrowed, refusals: &mut Refusals| {
        let key = readings.choose(&client, std::slice::from_ref(&payment), terms.left()).await?;
        let leg = match payment.take_leg(key.as_ref(), &client) {
            Ok(leg) => leg,
            Err(outcome) => return Ok(Recorded::invalid(outcome)),
        };
        let details = match until_ms {
            Some(until_ms) => leg.details.held_until(until_ms),
            None => leg.details,
        };
        let leg = OneLeg { kind: LegKind::hold(instead_of), details, ..leg };
        let order = terms.order(leg, Vec::from_iter(key.and_then(Key::into_reference)));

        let mut hold = order.prepare(&client).await;
        hold.wait_for(terms.wait);
        check_units(&client, payment.unit.as_deref().map(|unit| (unit, &*hold.leg)).as_slice()).await?;

        // A hold with an id or a reference may be a retry, and its home repeats the first answer.
        let is_new = hold.leg.id.is_none() && hold.leg.details.reference.is_none();
        if is_new && until_ms.is_some_and(|until_ms| until_ms <= wall_clock_ms()) {
            let why = "`until_ms` is in the past. It must be in milliseconds since 1970.".to_owned();
            return Ok(Recorded::invalid(unsent(&hold.leg, &client, (OutcomeCode::NotSent, Code::UNTIL), why)));
        }

        let wanted = hold.delivery.wait;
        if terms.wait.is_none() && wanted == Wait::Settled && is_offline.await {
            hold.delivery.wait = Wait::Local;
        }

        let send_hold = async |hold: &mut PreparedLeg<'_>| {
            let mut outcome = match order.keys.first() {
                Some(key) if !has_reference && hold.leg.fault.is_none() => hold_with_key(&client, key, hold).await?,
                _ => send(&client, hold).await?,
            };
            outcome.note_wait(wanted);
            Ok(outcome)
        };
        refusals.decide(&order, &mut hold, send_hold).await
    };
    let outcome = caller.run_order(timed, sharing, |client| turn.run(client, hold)).await??;
    check_given_up(terms, &outcome)?;
    Ok(outcome_response(&outcome))
}

/// Makes a hold whose reference is the key of its request.
///
/// Below format level 6, a hold cannot have a reference (K5), so only its id identifies a retry. Unless the caller has
/// given an id, the bank then stores the key in a *key record*, which is an entry that pays nothing. Each retry finds
/// that record, and derives the same id for the hold from it.
async fn hold_with_key(client: &Client, key: &str, hold: &PreparedLeg<'_>) -> Result<Box<OutcomeJson>, Problem> {
    let key_record = Details { reference: Some(reference_for(key, "hold").into()), ..Details::default() };

    // An earlier try may have stored a key record. Use it even if the bank has since reached level 6, or the money
    // would be held twice.
    if hold.leg.id.is_none()
        && let Some(record_id) = find_key_record(client, hold, &key_record).await?
    {
        return send(client, &identified_by(hold, hold_id_from(record_id))).await;
    }

    // The usual case ends here, because the bank can store the reference.
    match send(client, hold).await {
        Err(problem) if problem.has_code(FailureCode::Version.name()) => {}
        result => return result,
    }

    // The level is too low, so an id takes the place of the reference.
    if let Some(given_id) = hold.leg.id {
        return send(client, &identified_by(hold, given_id)).await;
    }

    let recorded = send(client, &key_record_order(hold, key_record)).await?;
    let id = hold_id_from(recorded.id);
    if recorded.outcome != OutcomeCode::Approved {
        // The caller knows nothing of the record, so report the record's outcome as the hold's.
        let asked = Action::Hold { from: hold.leg.from.first(), to: hold.leg.to.first(), amount: hold.leg.amount };
        return Ok(Box::new(OutcomeJson { id, ..*recorded }.asked(&asked, None, &client.known_units())));
    }
    send(client, &identified_by(hold, id)).await
}

/// Returns the id of the key record, if an earlier try of this hold has stored it.
async fn find_key_record(
    client: &Client,
    hold: &PreparedLeg<'_>,
    key_record: &Details,
) -> Result<Option<TransferId>, Problem> {
    let payer = hold.leg.from.first();
    let part = hold.leg.site.and_then(|site| payer.at(site).ok()).unwrap_or(payer);
    let found = client.find_use(part, key_record, hold.delivery.left()).await?;
    Ok(found.map(|(id, _amount)| id))
}

/// Returns the order that stores the key record of a hold.
fn key_record_order<'a>(hold: &PreparedLeg<'a>, key_record: Details) -> PreparedLeg<'a> {
    let mut order = hold.clone();
    order.leg = Cow::Owned(OneLeg {
        kind: LegKind::Record,
        site: hold.leg.site,
        manner: Manner { is_up_to: false, ..hold.leg.manner },
        details: key_record,
        ..OneLeg::new(hold.leg.from.first().into(), hold.leg.to.first().into(), Amount::ZERO)
    });
    order.delivery.wait = Wait::Local;
    order
}

fn hold_id_from(record_id: TransferId) -> TransferId {
    id_at(record_id, 0)
}

/// Returns the hold with this id instead of its reference.
fn identified_by<'a>(hold: &PreparedLeg<'a>, id: TransferId) -> PreparedLeg<'a> {
    let mut hold = hold.clone();
    let leg = hold.leg.to_mut();
    leg.id = Some(id);
    leg.details.reference = None;
    hold
}

/// Parameters of a list of holds.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::http) struct HoldsParams {
    /// The hold after which the page begins: `next` of the previous page [default: the first page].
    after: Option<String>,
    /// Maximum number of holds.
    #[param(minimum = 1, maximum = 40000, default = 40000)]
    count: Option<usize>,
    /// Timeout in milliseconds.
    #[serde(default)]
    #[param(value_type = u64, minimum = 500, maximum = 60000, default = 10000)]
    within_ms: Within,
}

/// Reads `next` of a page of holds: the payer and the id, with a colon between them.
fn parse_next(text: &str) -> Result<(AccountId, TransferId), Problem> {
    let hold = text.rsplit_once(':').and_then(|(from, id)| Some((from.parse().ok()?, id.parse().ok()?)));
    hold.ok_or_else(|| Problem::usage("after must be the value of `next` from the previous page"))
}

/// The holds of an account.
#[derive(Serialize, ToSchema)]
#[schema(as = Holds)]
pub(in crate::http) struct AccountHolds {
    /// The account.
    account: AccountId,
    /// Holds on money of this account, and holds for which it is the payee.
    holds: Vec<HoldJson>,
    /// The node that answered.
    node: NodeId,
    /// Height of its chain.
    height: Height,
    /// Nodes that did not respond. Their holds are as of `height`.
    not_heard: BTreeSet<NodeId>,
    /// The value of `after` for the next page; `null` on the last.
    #[schema(required)]
    next: Option<String>,
}

/// Lists the open holds on an account's money, and those for which it is the payee.
///
/// The list has the holds of all sites, by payer and id.
#[utoipa::path(
    tag = "holds",
    params(("account" = AccountId, Path, description = "The account."), HoldsParams),
    responses((status = 200, description = "The open holds.", body = AccountHolds), Problems)
)]
#[get("/accounts/{account}/holds")]
pub(in crate::http) async fn get_holds(
    caller: HttpCaller,
    account: PathAccount,
    params: web::Query<HoldsParams>,
) -> Result<HttpResponse, Problem> {
    let after = params.after.as_deref().map(parse_next).transpose()?;
    let count = params.count.unwrap_or(HOLDS_TOLD_MAX);
    if !(1..=HOLDS_TOLD_MAX).contains(&count) {
        return Err(Problem::usage(format!("count must be between 1 and {HOLDS_TOLD_MAX}")));
    }
    let client = caller.in_time().client().await?;
    let FromNode { node, told: page } = client.hold_page(*account, after, count, params.within_ms.0).await?;
    let units = client.known_units();
    drop(client);
    let account = *account;

    let response = large::json(page.holds.len(), move || AccountHolds {
        account,
        holds: page.holds.iter().map(|hold| HoldJson::new(hold, &units)).collect(),
        node,
        height: page.height,
        not_heard: page.not_heard,
        next: page.next.map(|(from, id)| format!("{from}:{id}")),
    });
    Ok(response.await)
}

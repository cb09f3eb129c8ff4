//! Requests for the bank's rules of expiry, and for the end and the refill of an account.

use std::iter::once;
use std::time::Duration;

use actix_web::{HttpRequest, HttpResponse, get, post, web};
use serde::{Deserialize, Deserializer, Serialize};
use tokio::time::Instant;
use utoipa::{IntoResponses, ToSchema};

use super::changes::change_account;
use super::payments::{outcome_response, send_change};
use super::units::{check_unambiguous, check_units_of};
use crate::client::{AccountChange, Client, Order, RuleSetting};
use crate::http::attempts::key::{AnyKey, names_of};
use crate::http::callers::clients::HttpCaller;
use crate::http::callers::till::PathAccount;
use crate::http::operating::nodes::{NotPossible, not_possible};
use crate::http::requests::answer::{Problem, Problems};
use crate::http::requests::body::Body;
use crate::http::requests::waiting::{SettleParams, TimeoutParams};
use crate::ledger::{Details, End, ExpiryRule, Refill, ZoneName};
use crate::output::json::ScheduleNotesJson;
use crate::output::json::{GapsJson, OutcomeCode, OutcomeJson, RuleJson, Units};
use crate::types::{AccountId, NodeId, ShortName, TransferId, UnitTable};

/// Earliest time that a request may name: March 1973. Smaller numbers count seconds, as many other systems do.
const TIME_MS_MIN: u64 = 100_000_000_000;

/// A rule by which accounts expire.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::http) struct NewRule {
    /// The accounts that can expire, as a prefix followed by a star.
    #[schema(example = "gift-*")]
    accounts: String,
    /// The account that gets their money when they have expired.
    rest_to: AccountId,
    /// Accounts that are opened from now on expire after this time, at the end of the day: `90d`, `2w`, `18mo`, `3y`.
    #[serde(default, deserialize_with = "given")]
    #[schema(value_type = Option<String>)]
    after: Setting<String>,
    /// The time zone of that day, such as `Europe/Berlin` [default: UTC].
    #[serde(default, deserialize_with = "given")]
    #[schema(value_type = Option<String>)]
    zone: Setting<String>,
    /// The grace period between an account's expiry and the sweep of its funds, in milliseconds [default: that of the
    /// present rule, or else 30 days, or one day with `packs`].
    #[serde(default, deserialize_with = "given")]
    #[schema(value_type = Option<u64>)]
    grace_ms: Setting<u64>,
    /// If true, each top-up extends its account's expiry date to `after` from that day [default: false].
    #[serde(default, deserialize_with = "given")]
    #[schema(value_type = Option<bool>)]
    renew: Setting<bool>,
    /// If true, new accounts do not expire as a whole. Instead, each load expires `after` its own day, and the earliest
    /// is spent first. Existing accounts get no packs. This needs `after`, and excludes `renew` [default: false].
    #[serde(default, deserialize_with = "given")]
    #[schema(value_type = Option<bool>)]
    packs: Setting<bool>,
    /// Confirms a shorter `after` for pack accounts, whose new credits can then last as long as their older packs.
    #[serde(default)]
    shorten: bool,
}

/// A field whose absence differs from `null`, which asks for the default.
#[derive(Debug, Default)]
struct Setting<T> {
    is_given: bool,
    value: Option<T>,
}

fn given<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Setting<T>, D::Error> {
    Ok(Setting { is_given: true, value: Option::deserialize(deserializer)? })
}

impl NewRule {
    fn to_rule(&self) -> Result<ExpiryRule, Problem> {
        let mut rule = ExpiryRule::for_pattern(&self.accounts, self.rest_to).map_err(wrong("accounts"))?;
        rule.after = self.after.value.as_deref().map(str::parse).transpose().map_err(wrong("after"))?;
        rule.zone = zone_name(self.zone.value.clone())?.unwrap_or_default();
        rule.renew = self.renew.value.unwrap_or_default();
        rule.packs = self.packs.value.unwrap_or_default();
        rule.check_options().map_err(Problem::usage)?;

        // `null` asks for the default, whatever the stored rule has.
        rule.grace_ms = self.grace_ms.value.unwrap_or(rule.grace_ms);
        if self.grace_ms.is_given { complete(rule, &[], &UnitTable::default()) } else { Ok(rule) }
    }

    /// Returns the name of a setting's field, unless the request has that field.
    fn omitted_field(&self, setting: RuleSetting) -> Option<&'static str> {
        let (name, is_given) = match setting {
            RuleSetting::After => ("after", self.after.is_given),
            RuleSetting::Zone => ("zone", self.zone.is_given),
            RuleSetting::Renew => ("renew", self.renew.is_given),
            RuleSetting::Packs => ("packs", self.packs.is_given),
        };
        (!is_given).then_some(name)
    }

    /// Fails if `rule` would reset a setting of a `stored` rule only because this request omits it.
    async fn check_resets(
        &self,
        client: &Client,
        stored: &[ExpiryRule],
        rule: &ExpiryRule,
        within: Duration,
    ) -> Result<(), Problem> {
        let is_given = |setting| self.omitted_field(setting).is_none();
        let Some(resets) = client.rule_resets(stored, rule, is_given, within).await? else { return Ok(()) };

        let fields: Vec<_> = resets.settings.iter().filter_map(|setting| self.omitted_field(*setting)).collect();
        Err(Problem::usage(format!(
            "The request omits settings of the rule for {}*, which would return to their defaults: {}.{} Send their \
             present values to keep them, or null to reset them.",
            resets.old.prefix,
            fields.join(", "),
            resets.effect_on_packs()
        )))
    }
}

/// Fills in the omitted grace period of a rule.
fn complete(rule: ExpiryRule, stored: &[ExpiryRule], units: &UnitTable) -> Result<ExpiryRule, Problem> {
    rule.completed(stored, units).map_err(|error| Problem::usage(format!("{error} Send grace_ms.")))
}

/// Rules of expiry.
#[derive(Serialize, ToSchema)]
pub(in crate::http) struct RuleList {
    /// The rules. If several cover an account, the one with the longest prefix applies.
    rules: Vec<RuleJson>,
    /// Present if the node that answered may lack blocks.
    #[serde(skip_serializing_if = "Option::is_none")]
    incomplete: Option<GapsJson>,
}

/// Lists the rules by which accounts expire.
#[utoipa::path(
    tag = "accounts",
    params(TimeoutParams),
    responses((status = 200, description = "All rules.", body = RuleList), Problems)
)]
#[get("/expiry")]
pub(in crate::http) async fn get_rules(
    caller: HttpCaller,
    timeout: web::Query<TimeoutParams>,
) -> Result<web::Json<RuleList>, Problem> {
    let client = caller.in_time().client().await?;
    let rules = client.expiry_rules(timeout.within_ms.0).await?;
    let incomplete = crate::http::reading::cut_off::incomplete(&client, None).await;
    Ok(web::Json(RuleList { rules: rules.iter().map(RuleJson::from).collect(), incomplete }))
}

/// Sets the rule by which some accounts expire. It replaces an earlier one with the same `accounts`.
///
/// A change keeps an omitted `grace_ms`, but needs that field if it adds `packs`. It is rejected if it omits another
/// setting whose stored value is not the default. To reset a setting, send `null` or `false`. A shorter term for packs
/// needs `shorten`.
#[utoipa::path(
    tag = "accounts",
    params(TimeoutParams),
    request_body = NewRule,
    responses((status = 200, description = "The rule that was set.", body = RuleList), NotPossible, Problems)
)]
#[post("/expiry")]
pub(in crate::http) async fn set_rule(
    caller: HttpCaller,
    timeout: web::Query<TimeoutParams>,
    new: Body<NewRule>,
) -> Result<web::Json<RuleList>, Problem> {
    let rule = new.0.to_rule()?;
    let client = caller.client().await?;
    let within = timeout.within_ms.0;
    let began = Instant::now();

    let stored = client.expiry_rules(within / 2).await.map_err(not_possible)?;
    let rule = complete(rule, &stored, &client.known_units())?;
    new.0.check_resets(&client, &stored, &rule, within / 2).await?;
    if !new.0.shorten
        && let Some(cause) = client.shortened_term(&stored, &rule, within / 4).await?
    {
        return Err(Problem::usage(format!("{cause} To shorten the term anyway, send \"shorten\": true.")));
    }

    client.set_expiry_rule(rule.clone(), within.saturating_sub(began.elapsed())).await.map_err(not_possible)?;
    Ok(web::Json(RuleList { rules: vec![RuleJson::from(&rule)], incomplete: None }))
}

/// The outcomes of a change of an account.
#[derive(IntoResponses)]
#[expect(dead_code, reason = "for the OpenAPI document")]
enum Changed {
    /// The account is changed.
    #[response(status = 200)]
    Settled(OutcomeJson),
    /// The account is changed, and that is not settled yet.
    #[response(status = 202)]
    Unsettled(OutcomeJson),
    /// The change is refused.
    #[response(status = 409)]
    Refused(OutcomeJson),
    /// The outcome is unknown after the timeout. Retry with the same `id`.
    #[response(status = 504)]
    Unknown(OutcomeJson),
}

/// The new expiry date of an account.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::http) struct NewEnd {
    /// Expiry time of the account, in milliseconds since 1970.
    expires_ms: Option<u64>,
    /// Instead of `expires_ms`: removes the expiry date.
    #[serde(default)]
    never_expires: bool,
    /// The only site to ask [default: the account's home site, or another site if that does not respond].
    at: Option<NodeId>,
    /// Id of the change. Retries must repeat it [default: a new id].
    id: Option<TransferId>,
    /// An idempotency key of up to 64 bytes. A retry with the same reference changes nothing.
    reference: Option<String>,
}

/// Sets, changes or removes the expiry date of an account.
///
/// An expiry rule must cover the account. A later date makes an expired account valid again, and `swept` lists the
/// payments that took its funds.
#[utoipa::path(
    tag = "accounts",
    params(("account" = AccountId, Path, description = "The account."), SettleParams, AnyKey),
    request_body = NewEnd,
    responses(Changed, Problems)
)]
#[post("/accounts/{account}/expiry")]
pub(in crate::http) async fn set_end(
    caller: HttpCaller,
    account: PathAccount,
    settling: web::Query<SettleParams>,
    request: HttpRequest,
    new: Body<NewEnd>,
) -> Result<HttpResponse, Problem> {
    let NewEnd { expires_ms, never_expires, at, id, reference } = new.0;
    let end = end_of(expires_ms, never_expires)?.ok_or_else(|| Problem::usage("give expires_ms, or never_expires"))?;
    let mut order = Order::expire(*account, end);
    if let Some(site) = at {
        order = order.at(site);
    }
    send(caller, &request, order, names_of(&request, id, reference.as_deref())?, &settling).await
}

/// The new refill of an account.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::http) struct NewRefill {
    /// The total to which the account is filled.
    total: Option<Units>,
    /// The account that pays. It has the same home site.
    from: Option<ShortName>,
    /// `day`, `week`, `month` or `year`.
    every: Option<String>,
    /// The time zone of the periods, such as `Europe/Berlin`. Send it with `start_ms` or `next_ms`, whose date in this
    /// zone becomes the day of each refill [default: that of the present refill, or UTC].
    zone: Option<String>,
    /// The beginning of any one period, in milliseconds since 1970 [default: that of the present refill, or today].
    start_ms: Option<u64>,
    /// The time of the next refill, at most one period ahead, in milliseconds since 1970. Without `start_ms`, a period
    /// begins there [default: at once for a new refill, and else the next period].
    next_ms: Option<u64>,
    /// If the payer has insufficient funds, pay as much as it has [default: as in the present refill, or false].
    #[schema(nullable = false)]
    up_to: Option<bool>,
    /// Instead of `total`, `from` and `every`: stops the refills.
    #[serde(default)]
    stop: bool,
    /// Id of the change. Retries must repeat it [default: a new id].
    id: Option<TransferId>,
    /// An idempotency key of up to 64 bytes. A retry with the same reference changes nothing.
    reference: Option<String>,
    /// Name of the unit in which `total` is meant. The request fails if the account counts in another one.
    unit: Option<String>,
}

/// Sets or stops the periodic top-up of an account.
///
/// The first refill is made immediately. A change takes effect in the next period unless it has `next_ms`, because no
/// period is paid twice. The response gives that time as `next_refill_ms`.
#[utoipa::path(
    tag = "accounts",
    params(("account" = AccountId, Path, description = "The account."), SettleParams, AnyKey),
    request_body = NewRefill,
    responses(Changed, Problems)
)]
#[post("/accounts/{account}/refill")]
pub(in crate::http) async fn set_refill(
    caller: HttpCaller,
    account: PathAccount,
    settling: web::Query<SettleParams>,
    request: HttpRequest,
    new: Body<NewRefill>,
) -> Result<HttpResponse, Problem> {
    let NewRefill { total, from, every, zone, start_ms, next_ms, up_to, stop, id, reference, unit } = new.0;
    let order = match (total, from, every) {
        (None, None, None) if stop => Order::stop_refill(*account),
        (Some(total), Some(source), Some(every)) if !stop => {
            check_unambiguous(&caller, once(&total)).await?;
            if let Some(unit) = &unit {
                check_units_of(&*caller.client().await?, &[(unit.as_str(), *account)]).await?;
            }

            let source = caller.full_name(source).await?;
            let mut refill = Refill::new(source, total.amount, every.parse().map_err(wrong("every"))?);
            refill.start_ms = checked_time("start_ms", start_ms)?;
            refill.wanted_next_ms = checked_time("next_ms", next_ms)?;

            let zone = zone_name(zone)?;
            let present = match (&zone, up_to) {
                (Some(_), Some(_)) => None,
                _ => match caller.client().await?.refill_of(*account, settling.within_ms.0).await {
                    // The site refuses the order, as it does any change of an unknown account.
                    Err(error) if error.is_unknown_account() => None,
                    present => present?,
                },
            };
            refill.up_to = up_to.unwrap_or(present.as_ref().is_some_and(|present| present.up_to));
            refill.zone = zone.or(present.map(|present| present.zone)).unwrap_or_default();
            Order::refill(*account, refill)
        }
        _ => return Err(Problem::usage("give total, from and every; or only stop")),
    };
    send(caller, &request, order, names_of(&request, id, reference.as_deref())?, &settling).await
}

async fn send(
    caller: HttpCaller,
    request: &HttpRequest,
    order: Order<AccountChange>,
    (id, reference): (Option<TransferId>, Option<Box<str>>),
    settling: &SettleParams,
) -> Result<HttpResponse, Problem> {
    let order = settling.apply(order, id, reference.as_deref());
    let change = async move |client: &Client, order: &Order<AccountChange>| {
        let mut outcome = send_change(client, order, &Details { reference, ..Details::default() }).await?;
        if outcome.outcome == OutcomeCode::Approved {
            outcome.schedule_notes = ScheduleNotesJson::read(client, order, outcome.height.is_some()).await;
        }
        Ok(outcome)
    };
    let outcome = change_account(caller, request, settling, order, change).await?;

    // The entry is a transfer of 0, which means nothing to the caller.
    let outcome = OutcomeJson { from: None, to: None, amount: None, amount_text: None, ..*outcome };
    Ok(outcome_response(&outcome))
}

/// Returns the end that the fields of a request name, if any.
pub(in crate::http) fn end_of(expires_ms: Option<u64>, never_expires: bool) -> Result<Option<End>, Problem> {
    match (checked_time("expires_ms", expires_ms)?, never_expires) {
        (Some(_), true) => Err(Problem::usage("give expires_ms or never_expires, not both")),
        (end_ms, _) => Ok(end_ms.map(End::At).or(never_expires.then_some(End::Never))),
    }
}

fn checked_time(field: &'static str, time_ms: Option<u64>) -> Result<Option<u64>, Problem> {
    match time_ms {
        Some(..TIME_MS_MIN) => Err(wrong(field)("This time is before 1974. Use milliseconds, not seconds.")),
        _ => Ok(time_ms),
    }
}

fn zone_name(name: Option<String>) -> Result<Option<ZoneName>, Problem> {
    let known = |name: String| ZoneName::new(&name).ok_or("Unknown time zone. Use a name such as Europe/Berlin.");
    name.map(known).transpose().map_err(wrong("zone"))
}

/// Returns a function that makes the response for a mistake in a field.
fn wrong(field: &'static str) -> impl Fn(&'static str) -> Problem {
    move |mistake| Problem::usage(format!("{field}: {mistake}"))
}

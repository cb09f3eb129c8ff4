//! The request for turnover by hour, day or site.

use std::collections::BTreeMap;

use actix_web::{get, web};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan as _};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::{IntoParams, ToSchema};

use super::tables::time_zone;
use crate::client::{FromNode, Sellers, Turnover, TurnoverQuery};
use crate::http::callers::clients::HttpCaller;
use crate::http::requests::answer::{Problem, Problems};
use crate::http::requests::queries::{Queries, TimeParam, query_flag};
use crate::http::requests::waiting::TimeoutParams;
use crate::output::json::{GapsJson, UnitJson, sum};
use crate::types::{AccountId, Height, NodeId, ShortName, UnitWord};
use crate::wire::turnover::PERIODS_MAX;

/// The subject of each line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum TurnoverBy {
    Hour,
    #[default]
    Day,
    Site,
}

/// Parameters of a request for turnover.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::http) struct TurnoverParams {
    /// Beginning of the period, in milliseconds since 1970: a full quarter of an hour.
    #[param(value_type = u64, multiple_of = 900000)]
    from_ms: TimeParam,
    /// End of the period, likewise. Payments of this time are excluded.
    #[param(value_type = u64, multiple_of = 900000)]
    to_ms: TimeParam,
    /// A line for each hour or day, of which there are at most 1,000, or for each home site.
    #[serde(default)]
    #[param(inline, default = "day")]
    by: TurnoverBy,
    /// Time zone of the days, such as `Europe/Berlin` [default: UTC].
    #[param(required = false)]
    zone: Option<String>,
    /// Only this account.
    #[param(required = false)]
    account: Option<ShortName>,
    /// Only the account with this name at each site, such as `sales`, as far as the caller may read them.
    #[param(required = false, pattern = "^[A-Za-z0-9_.:-]{1,46}$")]
    name: Option<String>,
    /// Also counts the payments that this node has approved, and that is not settled yet.
    #[serde(default, deserialize_with = "query_flag")]
    #[param(default = false)]
    unsettled: bool,
}

/// The turnover of a period.
#[derive(Serialize, ToSchema)]
#[schema(as = Turnover)]
pub(in crate::http) struct TurnoverResponse {
    /// Height of the chain that the sums cover.
    height: Height,
    /// The node that answered.
    node: NodeId,
    /// Present if entries may be missing, because the node is behind, cannot reach a site, or a site is over its
    /// limits.
    #[serde(skip_serializing_if = "Option::is_none")]
    incomplete: Option<GapsJson>,
    /// The lines that have a payment or a refund, ordered by time or site. Each unit has its own.
    lines: Vec<TurnoverLineJson>,
    /// The sums of all lines, for each unit that has any.
    totals: Vec<TurnoverLineJson>,
}

/// Sums in the minor unit, such as cents.
#[derive(Serialize, ToSchema)]
#[schema(as = TurnoverLine)]
struct TurnoverLineJson {
    /// Beginning of the line's hour or day, or of the whole period. Hours count from the `from_ms` of the request.
    from_ms: u64,
    /// In a line by site: the home site of the accounts.
    #[serde(skip_serializing_if = "Option::is_none")]
    site: Option<NodeId>,
    /// The unit of the sums. Absent for the bank's own unit.
    #[serde(skip_serializing_if = "Option::is_none")]
    unit: Option<UnitJson>,
    /// Number of payments that came in. One with several payers counts once.
    payments: u64,
    /// Number of these payments that is not settled yet.
    unsettled: u64,
    /// The sum of the payments.
    #[schema(value_type = u64)]
    amount: Value,
    /// `amount` as a text.
    #[schema(value_type = String)]
    amount_text: Value,
    /// Number of refunds that went out.
    refunds: u64,
    /// The sum of the refunds.
    #[schema(value_type = u64)]
    refunded: Value,
    /// `refunded` as a text.
    #[schema(value_type = String)]
    refunded_text: Value,
}

/// Sums up received payments and their refunds, by hour, day or site.
///
/// The node keeps these sums, so it need not read the payments. Without `account` or `name`, the caller needs
/// permission to read all accounts. Moves, advances, repayments and new money do not count.
#[utoipa::path(
    tag = "payments",
    params(TurnoverParams, TimeoutParams),
    responses((status = 200, description = "The sums.", body = TurnoverResponse), Problems)
)]
#[get("/turnover")]
pub(in crate::http) async fn get_turnover(
    caller: HttpCaller,
    params: Queries<TurnoverParams, TimeoutParams>,
) -> Result<web::Json<TurnoverResponse>, Problem> {
    let query = params.0.query(caller.full_name_if_given(params.0.account).await?)?;
    let client = caller.in_time().client().await?;
    let FromNode { node, told: page } = client.turnover(&query, params.1.within_ms.0).await?;
    let units = client.units(params.1.within_ms.0).await?;

    // A further unit is identified by the prefix of its accounts' names. The bank's own unit has none.
    let json = |period: usize, site, word: Option<UnitWord>, sums: Turnover| {
        let further = units.further().iter().find(|further| Some(further.word) == word);
        let from_ms = query.edges_ms[period];
        let unit = further.and_then(|further| UnitJson::new(further.unit));
        let [amount, amount_text] = sum(sums.amount);
        let [refunded, refunded_text] = sum(sums.refunded);
        let Turnover { payments, unsettled, refunds, .. } = sums;
        TurnoverLineJson {
            from_ms,
            site,
            unit,
            payments,
            unsettled,
            amount,
            amount_text,
            refunds,
            refunded,
            refunded_text,
        }
    };

    let mut totals = BTreeMap::<_, Turnover>::new();
    for line in &page.lines {
        *totals.entry(line.word).or_default() += line.sums;
    }
    Ok(web::Json(TurnoverResponse {
        height: page.height,
        node,
        incomplete: GapsJson::of(node, page.gaps.as_ref()),
        lines: page.lines.iter().map(|line| json(line.period, line.site, line.word, line.sums)).collect(),
        totals: totals.into_iter().map(|(word, sums)| json(0, None, word, sums)).collect(),
    }))
}

impl TurnoverParams {
    fn query(&self, account: Option<AccountId>) -> Result<TurnoverQuery, Problem> {
        let of = match (account, self.name.as_deref()) {
            (None, None) => Sellers::All,
            (Some(account), None) => Sellers::Account(account),
            (None, Some(name)) => match AccountId::without_home(name) {
                Ok(_) => Sellers::Named(name.into()),
                Err(error) => return Err(Problem::usage(format!("name: {error}"))),
            },
            (Some(_), Some(_)) => return Err(Problem::usage("give either account or name")),
        };
        let zone = time_zone(self.zone.as_deref())?;
        let to_ms = self.to_ms.0;
        let next = |start_ms: &u64| self.by.next_start(*start_ms, &zone).filter(|next_ms| *next_ms < to_ms);
        // The edges are the beginning of each line's period, and then the end of the last one.
        let edges_ms = std::iter::successors(Some(self.from_ms.0), next).take(PERIODS_MAX + 1).chain([to_ms]).collect();
        let query = TurnoverQuery { edges_ms, of, by_site: self.by == TurnoverBy::Site, unsettled: self.unsettled };
        query.mistake().map_or(Ok(query), |mistake| Err(Problem::usage(mistake)))
    }
}

impl TurnoverBy {
    /// Returns the beginning of the next line's period. Not every day has 24 hours.
    fn next_start(self, start_ms: u64, zone: &TimeZone) -> Option<u64> {
        let start = Timestamp::from_millisecond(start_ms.try_into().ok()?).ok()?;
        let next = match self {
            Self::Hour => start.checked_add(1.hour()).ok()?,
            Self::Day => start.to_zoned_datetime(zone.clone()).tomorrow().ok()?.start_of_day().ok()?.timestamp(),
            Self::Site => return None,
        };
        next.as_millisecond().try_into().ok()
    }
}

//! Requests for the report of a period.

use std::collections::BTreeMap;
use std::time::Duration;

use actix_web::{HttpResponse, get};
use serde::{Deserialize, Serialize};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;
use utoipa::{IntoParams, ToSchema};

use super::tables::{TableParams, attachment, lines};
use crate::client::{FromNode, PeriodReport, ReportQuery};
use crate::http::callers::clients::HttpCaller;
use crate::http::requests::answer::{Problem, Problems};
use crate::http::requests::large;
use crate::http::requests::queries::{Queries, TimeParam, period, query_flag};
use crate::http::requests::waiting::TimeoutParams;
use crate::output::json::{GapsJson, ReportLineJson, SiteOffJson};
use crate::types::{Height, NodeId};
use crate::wire::offload::offload;

/// Permits for reports in progress. Each has all its accounts in memory.
static REPORTS: Semaphore = Semaphore::const_new(2);

/// The subject of each line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum LinesBy {
    #[default]
    Account,
    Site,
}

/// Parameters of a report.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::http) struct ReportParams {
    /// Beginning of the period, in milliseconds since 1970.
    #[param(value_type = u64)]
    from_ms: TimeParam,
    /// End of the period, in milliseconds since 1970. Entries of this time are excluded.
    #[param(value_type = u64)]
    to_ms: TimeParam,
    /// A line for each account, or for all accounts of each site.
    #[serde(default)]
    #[param(inline, default = "account")]
    by: LinesBy,
    /// Also counts the entries that this node has approved, and that is not settled yet.
    #[serde(default, deserialize_with = "query_flag")]
    #[param(default = false)]
    unsettled: bool,
    /// Only the accounts of this home site.
    #[param(required = false)]
    site: Option<NodeId>,
    /// Only the lines whose name contains this text. Case does not matter. With `by=site`, a text that is in no site's
    /// name selects the accounts that are added up.
    #[param(required = false)]
    contains: Option<String>,
    /// Only the lines with money that came in or went out.
    #[serde(default, deserialize_with = "query_flag")]
    #[param(default = false)]
    moved: bool,
}

/// The sums of a period.
#[derive(Serialize, ToSchema)]
#[schema(as = Report)]
pub(in crate::http) struct ReportResponse {
    /// Beginning of the period.
    from_ms: u64,
    /// End of the period.
    to_ms: u64,
    /// Height of the chain that the report covers.
    height: Height,
    /// The node that answered.
    node: NodeId,
    /// The sites to which that node has no link.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(required = false)]
    sites_off: BTreeMap<String, SiteOffJson>,
    /// The sites that had to estimate the time of some sales, which may be missing, or belong to another period.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    guessed_time: Vec<NodeId>,
    /// Present if entries may be missing: the node lacks blocks, a site was not heard since the end of the period, or
    /// a site is unreachable while the period is running.
    #[serde(skip_serializing_if = "Option::is_none")]
    incomplete: Option<GapsJson>,
    /// The lines that have a balance or a payment, ordered by unit and then by name.
    lines: Vec<ReportLineJson>,
    /// The sums of all lines, for each unit.
    totals: Vec<ReportLineJson>,
    /// Present if `site` or `contains` matches nothing: an explanation for people.
    #[serde(skip_serializing_if = "Option::is_none")]
    notice: Option<&'static str>,
}

/// Sums up all accounts for a period: balance before, credits, debits, balance after.
///
/// The report has the accounts that the caller may read. The timeout is for each page that the node sums up.
/// Transfers between the sites of an account are left out.
#[utoipa::path(
    tag = "accounts",
    params(ReportParams, TimeoutParams),
    responses((status = 200, description = "The report.", body = ReportResponse), Problems)
)]
#[get("/report")]
pub(in crate::http) async fn get_report(
    caller: HttpCaller,
    params: Queries<ReportParams, TimeoutParams>,
) -> Result<HttpResponse, Problem> {
    let (FromNode { node, told: report }, _permit) =
        make_report(&caller.in_time(), &params.0, params.1.within_ms.0).await?;

    let response = large::json(report.lines.len(), move || ReportResponse {
        from_ms: report.query.period_ms.start,
        to_ms: report.query.period_ms.end,
        height: report.height,
        node,
        sites_off: SiteOffJson::of_sites(&report.sites_off),
        guessed_time: report.guessed_time.iter().copied().collect(),
        incomplete: GapsJson::of(node, report.gaps.as_ref()),
        lines: report.lines.iter().map(|line| ReportLineJson::new(&report, line)).collect(),
        totals: ReportLineJson::totals(&report),
        notice: report.notice(),
    });
    Ok(response.await)
}

/// Returns the lines of a report as CSV.
///
/// The header `Paxbank-Incomplete` is present if entries of some site may be missing.
#[utoipa::path(
    tag = "accounts",
    params(ReportParams, TableParams),
    responses((status = 200, description = "The table.", body = String, content_type = "text/csv"), Problems)
)]
#[get("/report.csv")]
pub(in crate::http) async fn download_report(
    caller: HttpCaller,
    params: Queries<ReportParams, TableParams>,
) -> Result<HttpResponse, Problem> {
    let (dialect, _) = params.1.form()?;
    let (FromNode { node, told: report }, _permit) = make_report(&caller, &params.0, params.1.within_ms.0).await?;

    let head = attachment("report", node, report.gaps.as_ref());
    let table = offload(report.lines.len(), move || {
        let rows = report.lines.iter().map(|line| dialect.report_row(&report, line));
        lines(std::iter::once(dialect.report_header(&report)).chain(rows))
    });
    Ok(large::with_body(head, table.await))
}

/// Returns a report with its permit, which the caller keeps while it encodes the report.
async fn make_report(
    caller: &HttpCaller,
    &ReportParams { from_ms, to_ms, by, unsettled, site, ref contains, moved }: &ReportParams,
    within: Duration,
) -> Result<(FromNode<PeriodReport>, SemaphorePermit<'static>), Problem> {
    let period_ms = period(from_ms, to_ms)?;
    let Ok(Ok(permit)) = timeout(within, REPORTS.acquire()).await else {
        return Err(Problem::busy("other reports are in progress; retry"));
    };
    let contains = contains.as_deref().map(Into::into);
    let query = ReportQuery { period_ms, by_site: by == LinesBy::Site, unsettled, site, contains, moved };
    Ok((caller.client().await?.report(&query, within).await?, permit))
}

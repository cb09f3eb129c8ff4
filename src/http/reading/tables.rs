//! Whole lists as CSV files. They are sent page by page, so that no list has to fit into memory.

use std::rc::Rc;

use actix_web::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use actix_web::web::Bytes;
use actix_web::{HttpRequest, HttpResponse, HttpResponseBuilder, get};
use futures_util::StreamExt as _;
use futures_util::stream::{iter, try_unfold};
use jiff::tz::{TimeZone, TimeZoneDatabase};
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};

use super::lists::{AccountConditions, PaymentConditions};
use super::metadata::{MetadataColumns, MetadataFilter};
use crate::client::{AccountsQuery, FromNode, Gaps, PaymentsQuery, PeriodCheck};
use crate::http::callers::clients::HttpCaller;
use crate::http::requests::answer::{Problem, Problems};
use crate::http::requests::queries::{Queries, QueryParams};
use crate::http::requests::waiting::Within;
use crate::output::csv::{Dialect, ExpiryColumns};
use crate::types::NodeId;
use crate::wire::client::LIST_PAGE_MAX;

/// The program that reads a table.
#[derive(Clone, Copy, Debug, Default, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
#[schema(as = TableReader)]
enum CsvConsumer {
    #[default]
    Programs,
    Excel,
    ExcelSemicolon,
}

/// Parameters of any table.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::http) struct TableParams {
    /// The program that reads the table. `excel-semicolon` is for countries that write 1,5 instead of 1.5.
    #[serde(default, rename = "for")]
    #[param(inline, default = "programs")]
    reader: CsvConsumer,
    /// Time zone of the times in the table, such as `Europe/Berlin` [default: UTC].
    #[param(required = false)]
    zone: Option<String>,
    /// Timeout for each page of the CSV file, in milliseconds.
    #[serde(default)]
    #[param(value_type = u64, minimum = 500, maximum = 60000, default = 10000)]
    pub(in crate::http) within_ms: Within,
}

impl TableParams {
    /// Returns the form of the table, and the zone of its times.
    pub(in crate::http) fn form(&self) -> Result<(Dialect, TimeZone), Problem> {
        let dialect = match self.reader {
            CsvConsumer::Programs => Dialect::Programs,
            CsvConsumer::Excel => Dialect::Excel,
            CsvConsumer::ExcelSemicolon => Dialect::ExcelSemicolon,
        };
        Ok((dialect, time_zone(self.zone.as_deref())?))
    }
}

/// Returns the time zone of the parameter `zone`.
pub(super) fn time_zone(name: Option<&str>) -> Result<TimeZone, Problem> {
    let zone = name.map_or(Ok(TimeZone::UTC), |name| TimeZoneDatabase::bundled().get(name));
    zone.map_err(|_| Problem::usage("zone: unknown time zone. Use a name such as Europe/Berlin."))
}

/// Returns all settled accounts that the caller may read and that meet the conditions, as CSV.
///
/// If a later part cannot be read, the connection is closed before the end of the body. The header `Paxbank-Incomplete`
/// is present if entries of some site may be missing.
#[utoipa::path(
    tag = "accounts",
    params(AccountConditions, TableParams),
    responses((status = 200, description = "The table.", body = String, content_type = "text/csv"), Problems)
)]
#[get("/accounts.csv")]
pub(in crate::http) async fn download_accounts(
    caller: HttpCaller,
    params: Queries<AccountConditions, TableParams>,
) -> Result<HttpResponse, Problem> {
    let Queries(conditions, table) = params;
    let caller = Rc::new(caller);
    let (dialect, zone) = table.form()?;
    let within = table.within_ms.0;
    let query = AccountsQuery { count: LIST_PAGE_MAX as u64, ..conditions.query()? };

    let mut expiry = None;
    if let Some(before_ms) = query.expires_before_ms {
        let levels = caller.client().await?.ready_levels(within).await?;
        expiry = Some(ExpiryColumns { before_ms, zone, has_packs: levels.has_packs });
    }
    let header = dialect.accounts_header(expiry.as_ref());

    let fetch = move |query: AccountsQuery| {
        let caller = caller.clone();
        let expiry = expiry.clone();
        async move {
            let client = caller.client().await?;
            let FromNode { node, told: page } = client.list_accounts(&query, within).await?;
            let units = client.known_units();
            let rows = lines(page.accounts.iter().map(|listed| dialect.account_row(listed, expiry.as_ref(), &units)));
            let next = page.next.map(|after| AccountsQuery { after: Some(after), seen: page.height, ..query });
            Ok(TableChunk { node, gaps: page.gaps, rows, next })
        }
    };
    download("accounts", header, query, fetch).await
}

/// Returns all payments that the caller may read and that meet the conditions, as CSV, the last settled first.
///
/// If a later part cannot be read, the connection is closed before the end of the body. The header `Paxbank-Incomplete`
/// is present if entries of some site may be missing.
#[utoipa::path(
    tag = "payments",
    params(PaymentConditions, TableParams, MetadataFilter, MetadataColumns),
    responses((status = 200, description = "The table.", body = String, content_type = "text/csv"), Problems)
)]
#[get("/payments.csv")]
pub(in crate::http) async fn download_payments(
    caller: HttpCaller,
    request: HttpRequest,
) -> Result<HttpResponse, Problem> {
    let mut params = QueryParams::of(&request);
    let table: TableParams = params.take()?;
    let columns = MetadataColumns::take(&mut params)?.unwrap_or_default();
    let all = PaymentConditions::read(params, &caller).await?;

    let caller = Rc::new(caller);
    let (dialect, zone) = table.form()?;
    let within = table.within_ms.0;
    let header = dialect.payments_header(&zone, &columns);
    let fetch = move |query: PaymentsQuery| {
        let caller = caller.clone();
        let zone = zone.clone();
        let columns = columns.clone();
        async move {
            let client = caller.client().await?;
            let check = match query.before {
                None => client.check_period(query.to_ms, query.unsettled, within).await?,
                Some(_) => PeriodCheck::default(),
            };
            let FromNode { node, told: mut page } = client.list_payments(&query, within).await?;
            check.correct(&mut page.gaps, page.height);

            let units = client.known_units();
            let rows = lines(page.payments.iter().map(|payment| dialect.payment_row(payment, &zone, &columns, &units)));
            let next = page.next.map(|before| PaymentsQuery { before: Some(before), ..query });
            Ok(TableChunk { node, gaps: page.gaps, rows, next })
        }
    };
    download("payments", header, PaymentsQuery { count: LIST_PAGE_MAX as u64, ..all }, fetch).await
}

/// The rows of one page, and the query for the next.
struct TableChunk<Query> {
    node: NodeId,
    gaps: Option<Gaps>,
    rows: Bytes,
    next: Option<Query>,
}

/// Returns a response that fetches each further page when the caller has received the previous one. A slow caller
/// occupies no client of the pool in between.
async fn download<Query: 'static, F: Future<Output = Result<TableChunk<Query>, Problem>> + 'static>(
    name: &str,
    header: String,
    query: Query,
    fetch: impl Fn(Query) -> F + 'static,
) -> Result<HttpResponse, Problem> {
    let TableChunk { node, gaps, rows, next } = fetch(query).await?;
    let rest = try_unfold(next, move |next| {
        let chunk = next.map(&fetch);
        async move {
            let Some(chunk) = chunk else { return Ok::<_, Problem>(None) };
            chunk.await.map(|chunk| Some((chunk.rows, chunk.next)))
        }
    });
    Ok(attachment(name, node, gaps.as_ref()).streaming(iter([Ok(lines([header])), Ok(rows)]).chain(rest)))
}

/// The header of a file that lacks only shops which have stopped with everything settled.
const ONLY_CLOSED: &str = "paxbank-only-closed";

/// Returns the head of a response with a table.
pub(super) fn attachment(name: &str, node: NodeId, gaps: Option<&Gaps>) -> HttpResponseBuilder {
    let mut response = HttpResponse::Ok();
    response.insert_header((CONTENT_TYPE, "text/csv; charset=utf-8"));
    response.insert_header((CONTENT_DISPOSITION, format!("attachment; filename=\"{name}.csv\"")));
    if let Some(gaps) = gaps {
        response.insert_header((super::cut_off::INCOMPLETE, gaps.text(node)));
        if gaps.are_only_closed_shops() {
            response.insert_header((ONLY_CLOSED, "true"));
        }
    }
    response
}

/// Joins rows, each with its line feed.
pub(in crate::http) fn lines(rows: impl IntoIterator<Item = String>) -> Bytes {
    rows.into_iter().map(|row| row + "\n").collect::<String>().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_marked_if_it_lacks_only_closed_shops() {
        let [hq, north, south]: [NodeId; 3] = ["hq", "north", "south"].map(|name| name.parse().unwrap());
        let is_marked = |gaps: Gaps| attachment("list", hq, Some(&gaps)).finish().headers().contains_key(ONLY_CLOSED);
        let closed = || Gaps { not_heard: [south].into(), closed: [south].into(), ..Gaps::default() };

        assert!(is_marked(closed()));
        assert!(!is_marked(Gaps { not_heard: [north, south].into(), ..closed() }));
        assert!(!is_marked(Gaps { is_behind: true, ..closed() }));
        assert!(!is_marked(Gaps { is_cut_off: true, ..closed() }));
    }
}

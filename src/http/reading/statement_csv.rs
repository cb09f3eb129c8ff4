//! An account's statement as a CSV file. It is sent page by page, so that no statement has to fit into memory.

use actix_web::web::Bytes;
use actix_web::{HttpRequest, HttpResponse, get};
use futures_util::StreamExt as _;
use futures_util::stream::{iter, try_unfold};
use serde::Deserialize;
use utoipa::IntoParams;

use super::metadata::MetadataColumns;
use super::tables::{TableParams, attachment, lines};
use crate::client::{StatementEntry, WholeStatement};
use crate::http::callers::clients::HttpCaller;
use crate::http::callers::till::PathAccount;
use crate::http::requests::answer::{Problem, Problems};
use crate::http::requests::queries::{QueryParams, TimeParam, period, query_flag};
use crate::output::statement::{RunningBalance, StatementCsv, opening_entry};
use crate::types::AccountId;
use crate::wire::client::STATEMENT_PAGE_MAX;

/// The entries that a statement's file includes.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::http) struct StatementConditions {
    /// Beginning of the period, in milliseconds since 1970. If given, the last row has the opening balance.
    #[param(value_type = u64, required = false)]
    from_ms: Option<TimeParam>,
    /// End of the period, in milliseconds since 1970. Entries of this time are excluded [default: no end].
    #[param(value_type = u64, required = false)]
    to_ms: Option<TimeParam>,
    /// Answer from this node, and start with its unsettled entries.
    #[serde(default, deserialize_with = "query_flag")]
    #[param(default = false)]
    unsettled: bool,
}

/// Returns the statement of an account as CSV.
///
/// The file is the one that `paxbank statement --csv` writes, with the newest entry first. If a later part cannot be
/// read, the connection is closed before the end of the body. The header `Paxbank-Incomplete` is present if entries of
/// some site may be missing.
#[utoipa::path(
    tag = "accounts",
    params(
        ("account" = AccountId, Path, description = "The account."),
        StatementConditions,
        TableParams,
        MetadataColumns
    ),
    responses((status = 200, description = "The table.", body = String, content_type = "text/csv"), Problems)
)]
#[get("/accounts/{account}/statement.csv")]
pub(in crate::http) async fn download_statement(
    caller: HttpCaller,
    account: PathAccount,
    request: HttpRequest,
) -> Result<HttpResponse, Problem> {
    let mut params = QueryParams::of(&request);
    let table: TableParams = params.take()?;
    let metadata_columns = MetadataColumns::take(&mut params)?.unwrap_or_default();
    let StatementConditions { from_ms, to_ms, unsettled } = params.rest()?;
    let (dialect, zone) = table.form()?;
    let period_ms = period(from_ms.unwrap_or_default(), to_ms.unwrap_or(TimeParam(u64::MAX)))?;

    let client = caller.client().await?;
    let check = client.check_period(period_ms.end, unsettled, table.within_ms.0).await?;
    let mut statement = match unsettled {
        true => client.site_statement(*account, period_ms, table.within_ms.0).await?,
        false => client.whole_statement(*account, period_ms, table.within_ms.0).await?,
    };
    let unit = client.known_units().of(*account);
    drop(client);
    let first_page = &mut statement.head.told;
    check.correct(&mut first_page.gaps, first_page.height);

    let mut response = attachment("statement", statement.head.node, statement.head.told.gaps.as_ref());
    let csv = StatementCsv { dialect, unit, zone, metadata_columns };
    let header = lines([csv.header()]);
    let balance = RunningBalance::closing(&statement);
    let download = Download { caller, statement, csv, balance, opening: from_ms.map(|ms| opening_entry(ms.0)) };
    Ok(response.streaming(iter([Ok(header)]).chain(try_unfold(download, Download::next_chunk))))
}

/// A statement whose next part is read when the caller has received the previous one. A slow caller occupies no client
/// of the pool in between.
struct Download {
    caller: HttpCaller,
    statement: WholeStatement,
    csv: StatementCsv,
    /// The balance in the next row.
    balance: RunningBalance,
    /// The row that follows all entries, until it is sent.
    opening: Option<StatementEntry>,
}

impl Download {
    async fn next_chunk(mut self) -> Result<Option<(Bytes, Self)>, Problem> {
        let client = self.caller.client().await?;
        self.statement.continue_with(&client);

        let mut rows = Vec::new();
        while rows.len() < STATEMENT_PAGE_MAX
            && let Some(entry) = self.statement.next().await?.or_else(|| self.opening.take())
        {
            rows.push(self.csv.row(&entry, self.balance));
            self.balance = self.balance.before(&entry);
        }
        Ok((!rows.is_empty()).then(|| (lines(rows), self)))
    }
}

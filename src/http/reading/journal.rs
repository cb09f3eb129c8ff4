//! The download of the journal of a period.

use actix_web::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use actix_web::web::Bytes;
use actix_web::{HttpRequest, HttpResponse, get};
use futures_util::StreamExt as _;
use futures_util::stream::{iter, try_unfold};
use serde::Deserialize;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::task::yield_now;
use tokio::time::timeout;
use utoipa::IntoParams;

use super::metadata::MetadataColumns;
use super::tables::{TableParams, attachment};
use crate::http::callers::clients::HttpCaller;
use crate::http::requests::answer::{Problem, Problems};
use crate::http::requests::large;
use crate::http::requests::queries::{QueryParams, TimeParam, period, query_flag};
use crate::output::journal::{Journal, JournalFormat, JournalQuery, JournalWriter, Prefix};
use crate::wire::offload::offload;

/// Permits for downloads of journals. Each has the balances of all accounts in memory.
static JOURNALS: Semaphore = Semaphore::const_new(2);

/// Parameters of a journal.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::http) struct JournalParams {
    /// Beginning of the period, in milliseconds since 1970.
    #[param(value_type = u64)]
    from_ms: TimeParam,
    /// End of the period, in milliseconds since 1970. Entries of this time are excluded.
    #[param(value_type = u64)]
    to_ms: TimeParam,
    /// The format of the journal.
    #[serde(default)]
    #[param(inline, default = "csv")]
    format: JournalFormat,
    /// Adds up the movements by date, kind, site and account prefix.
    #[serde(default, deserialize_with = "query_flag")]
    #[param(default = false)]
    summary: bool,
    /// The account prefixes of a summary, separated by commas. Other names are cut after their first hyphen or colon.
    #[param(required = false)]
    prefix: Option<String>,
}

impl JournalParams {
    fn summary(&self) -> Result<Option<Vec<Prefix>>, Problem> {
        if self.prefix.is_some() && !self.summary {
            return Err(Problem::usage("prefix applies only to a summary; add summary=true"));
        }
        let prefixes = self.prefix.iter().flat_map(|list| list.split(',')).map(str::parse::<Prefix>);
        let prefixes = prefixes.collect::<Result<_, _>>().map_err(Problem::usage)?;
        Ok(self.summary.then_some(prefixes))
    }
}

/// Returns the double-entry journal of a period: opening balances, and every settled movement of value, oldest first.
///
/// The caller needs the permission to read all accounts. If a later part cannot be read, the connection is closed before
/// the end of the body. The header `Paxbank-Incomplete` is present if entries of some site may be missing.
#[utoipa::path(
    tag = "accounts",
    params(JournalParams, TableParams, MetadataColumns),
    responses(
        (status = 200, description = "The journal.", content((String = "text/csv"), (String = "text/plain"))),
        Problems
    )
)]
#[get("/journal")]
pub(in crate::http) async fn download_journal(
    caller: HttpCaller,
    request: HttpRequest,
) -> Result<HttpResponse, Problem> {
    let mut params = QueryParams::of(&request);
    let table: TableParams = params.take()?;
    let columns = MetadataColumns::take(&mut params)?;
    let params: JournalParams = params.rest()?;
    if columns.is_some() && (params.summary || params.format != JournalFormat::Csv) {
        return Err(Problem::usage("metadata_columns applies only to CSV, and not to a summary."));
    }

    let (dialect, zone) = table.form()?;
    let query = JournalQuery { period_ms: period(params.from_ms, params.to_ms)?, zone, summary: params.summary()? };
    let Ok(Ok(permit)) = timeout(table.within_ms.0, JOURNALS.acquire()).await else {
        return Err(Problem::busy("other journals are being downloaded; retry"));
    };
    let journal = Journal::open(&*caller.client().await?, query, table.within_ms.0).await?;
    let mut response = attachment("journal", journal.coverage().node, journal.coverage().gaps.as_ref());
    let extension = match params.format {
        JournalFormat::Csv => None,
        JournalFormat::Hledger => Some("hledger"),
        JournalFormat::Beancount => Some("beancount"),
    };
    if let Some(extension) = extension {
        response.insert_header((CONTENT_TYPE, "text/plain; charset=utf-8"));
        response.insert_header((CONTENT_DISPOSITION, format!("attachment; filename=\"journal.{extension}\"")));
    }
    let writer = JournalWriter::new(params.format, dialect, columns.unwrap_or_default());
    let header = Bytes::from(writer.header(&journal));
    let download = Download { caller, journal, writer, _permit: permit };
    Ok(response.streaming(large::in_pieces(iter([Ok(header)]).chain(try_unfold(download, Download::next_chunk)))))
}

/// A journal whose next part is read when the caller has received the previous one.
struct Download {
    caller: HttpCaller,
    journal: Journal,
    writer: JournalWriter,
    _permit: SemaphorePermit<'static>,
}

impl Download {
    async fn next_chunk(mut self) -> Result<Option<(Bytes, Self)>, Problem> {
        let client = self.caller.client().await?;
        while let Some(records) = self.journal.next(&client).await? {
            let postings = records.iter().map(|record| record.postings().len()).sum();
            let mut writer = self.writer;
            let (text, writer) = offload(postings, move || (writer.records(&records), writer)).await;
            self.writer = writer;

            // An empty chunk would end the body.
            if !text.is_empty() {
                return Ok(Some((text.into(), self)));
            }
            yield_now().await;
        }
        Ok(None)
    }
}

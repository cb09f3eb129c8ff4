//! Prints a long result as it arrives, with no more than a page of it in memory.

use std::fmt::Display;
use std::time::Duration;

use clap::Args;
use serde_json::{Value, json};

use crate::cli::csv::Dialect;
use crate::cli::moment::PeriodArgs;
use crate::cli::{CommandFailure, Finished, Output, Printed, print, remark};
use crate::client::{AcceptedClosures, Client, ClientError, Coverage, Gaps, PriorSettlement};
use crate::output::json::{GapsJson, SiteOffJson};
use crate::types::time::parse_duration;
use crate::types::{Height, NodeId};
use crate::wire::client::LIST_PAGE_MAX;

/// Output format of a listing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::cli::commands) enum ListFormat {
    /// Text for people, with one item per line.
    Text,
    /// A JSON object with one item per line.
    Json,
    /// A JSON object on a single line, for programs that get several results and read each line as one.
    JsonLine,
}

impl From<Output> for ListFormat {
    fn from(output: Output) -> Self {
        match output {
            Output::Human => Self::Text,
            Output::Json => Self::Json,
        }
    }
}

/// Maximum length of a list.
#[derive(Args, Clone, Copy)]
pub(in crate::cli::commands) struct ListLimit {
    /// Print at most this many rows [default: all].
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
}

impl ListLimit {
    /// Returns the number of rows to ask for.
    fn page_len(self) -> u64 {
        self.limit.unwrap_or(u64::MAX).min(LIST_PAGE_MAX as u64)
    }

    /// Counts printed rows. Returns true if there is room for more.
    fn count_rows(&mut self, rows: usize) -> bool {
        self.limit = self.limit.map(|left| left.saturating_sub(rows as u64));
        self.limit != Some(0)
    }
}

/// The flag for the unsettled entries of a site.
#[derive(Args, Clone, Copy)]
pub(in crate::cli::commands) struct UnsettledArgs {
    /// Also list, and mark, the entries that the first node in --nodes has approved but not settled yet.
    #[arg(long = "unsettled")]
    pub(in crate::cli::commands) is_wanted: bool,
}

/// The flags for shops that were closed at the end of a period.
#[derive(Args, Clone)]
pub(in crate::cli::commands) struct ClosedArgs {
    /// Shops that have sold nothing since they shut down. The result counts as complete without them, but only if they
    /// stopped with everything settled.
    #[arg(long = "closed", value_name = "SITE,...", value_delimiter = ',')]
    shops: Vec<NodeId>,
    /// Like --closed, for each shop that shut down at most this long before the end of the period, or before now if
    /// that is earlier. A nightly job passes just over the time from closing to midnight, such as 6h.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    closed_within: Option<Duration>,
}

impl ClosedArgs {
    pub(in crate::cli::commands) fn accepted(&self) -> AcceptedClosures {
        AcceptedClosures { shops: self.shops.clone(), within: self.closed_within }
    }

    /// Settles before a list or a statement that goes into the books: CSV of a period with an end, or any with a flag.
    pub(in crate::cli::commands) async fn settle_for_list(
        &self,
        client: &Client,
        period: &PeriodArgs,
        csv: Option<Dialect>,
        unsettled: UnsettledArgs,
        within: Duration,
    ) -> Result<Option<PriorSettlement>, CommandFailure> {
        let is_export = csv.is_some() && period.to.is_some();
        let closures = self.accepted();
        if !is_export && closures.is_empty() {
            return Ok(None);
        }
        Ok(Some(client.settle_for_period(&period.range()?, unsettled.is_wanted, &closures, within).await?))
    }
}

/// Reports why the answer of a node may lack entries: on stderr for people, and in the returned field for JSON.
///
/// `unsettled` is the flag `--unsettled` of the command, if it has one.
pub(in crate::cli::commands) fn report_gaps(
    layout: ListFormat,
    node: NodeId,
    gaps: Option<&Gaps>,
    unsettled: Option<UnsettledArgs>,
) -> Option<(&'static str, Value)> {
    let gaps = gaps?;
    if layout == ListFormat::Text {
        let lacks_own = (gaps.is_cut_off || gaps.waiting.contains(&node))
            && unsettled.is_some_and(|unsettled| !unsettled.is_wanted);
        remark(format_args!("{}{}", gaps.text(node), if lacks_own { "; --unsettled includes its own" } else { "" }));
    }
    Some(("incomplete", json!(GapsJson::of(node, Some(gaps)))))
}

/// Gives the books of a period the exit status 4 if entries may be missing, because CSV has no place for that warning.
pub(in crate::cli::commands) fn with_status_of_gaps(finished: Finished, gaps: Option<&Gaps>) -> Finished {
    if finished.status == 0 && gaps.is_some() { Finished { status: 4, ..finished } } else { finished }
}

/// The form in which the rows of a [`PagedList`] are printed.
pub(in crate::cli::commands) trait RowForm {
    type Row;

    /// Returns the line above the rows. `first` are the first rows, and `is_all` is true if no others follow.
    fn header(&mut self, first: &[Self::Row], is_all: bool) -> Option<String>;

    fn line(&self, row: &Self::Row) -> String;

    fn json(row: &Self::Row) -> Value;
}

/// A page of a [`PagedList`].
pub(in crate::cli::commands) struct ListPage<Row, Cursor> {
    pub(in crate::cli::commands) node: NodeId,
    pub(in crate::cli::commands) height: Height,
    pub(in crate::cli::commands) rows: Vec<Row>,
    pub(in crate::cli::commands) next: Option<Cursor>,
    pub(in crate::cli::commands) gaps: Option<Gaps>,
}

/// The texts of a list that nodes return page by page.
pub(in crate::cli::commands) struct PagedList {
    /// Name of the array in JSON.
    pub(in crate::cli::commands) items: &'static str,
    /// Advice that is followed by the cursor, if the limit has ended the list.
    pub(in crate::cli::commands) more_text: &'static str,
    /// The text for a list without rows, or `None` for a table, which has its header then.
    pub(in crate::cli::commands) empty_text: Option<&'static str>,
    pub(in crate::cli::commands) unsettled: Option<UnsettledArgs>,
}

impl PagedList {
    /// Prints all pages, up to the limit. `fetch` gets the cursor of the previous page and a number of rows.
    pub(in crate::cli::commands) async fn print<Form: RowForm, Cursor: Copy + Display>(
        self,
        layout: ListFormat,
        mut limit: ListLimit,
        fetch: impl AsyncFn(Option<Cursor>, u64) -> Result<ListPage<Form::Row, Cursor>, ClientError>,
        mut form: Form,
    ) -> Result<Finished, CommandFailure> {
        let mut page = fetch(None, limit.page_len()).await?;
        let mut head = vec![("height", json!(page.height)), ("node", json!(page.node))];
        head.extend(report_gaps(layout, page.node, page.gaps.as_ref(), self.unsettled));
        let mut listing = Listing::begin(layout, &head, self.items);

        loop {
            let has_room = limit.count_rows(page.rows.len());
            let is_last = !has_room || page.next.is_none();
            let needs_header = listing.count == 0 && (!page.rows.is_empty() || self.empty_text.is_none());
            if layout == ListFormat::Text
                && needs_header
                && let Some(header) = form.header(&page.rows, is_last)
            {
                listing.item(|| header, || Value::Null);
            }
            for row in &page.rows {
                listing.item(|| form.line(row), || Form::json(row));
            }

            if is_last || !listing.is_read() {
                break;
            }
            page = match fetch(page.next, limit.page_len()).await {
                Ok(page) => page,
                Err(error) => return listing.fail(error.into()),
            };
        }

        let next = page.next.map(|next| next.to_string());
        if let Some(next) = &next
            && layout == ListFormat::Text
            && listing.is_read()
        {
            remark(format_args!("{} {next}", self.more_text));
        }
        Ok(listing.end_with(&[("next", json!(next))], self.empty_text.unwrap_or_default()))
    }
}

/// Prints items line by line.
///
/// As JSON, the result is a single object: `{"HEAD": ..., "ITEMS": [...]}`. If an item cannot be fetched, the object
/// ends with an `error` field.
pub(in crate::cli::commands) struct Listing {
    layout: ListFormat,
    count: usize,
    /// Result of printing so far. A reader such as `head` may close the output early.
    printed: Printed,
}

impl Listing {
    /// Prints the first fields of the object, and begins the array `items`.
    pub(in crate::cli::commands) fn begin(layout: ListFormat, head: &[(&str, Value)], items: &str) -> Self {
        let mut listing = Self { layout, count: 0, printed: Printed::Yes };
        if layout != ListFormat::Text {
            let head: String = head.iter().map(|(name, value)| format!("{}:{value},", json!(name))).collect();
            listing.print_line(&format!("{{{head}{}:[", json!(items)));
        }
        listing
    }

    /// Begins a listing about a period. Reports what it may lack: on stderr for people, and in its first fields for JSON.
    pub(in crate::cli::commands) fn begin_period(output: Output, coverage: &Coverage, items: &str) -> Self {
        let Coverage { period_ms, node, height, gaps, sites_off, guessed_time } = coverage;
        if output == Output::Human {
            for warning in coverage.warnings() {
                remark(warning);
            }
        }
        let mut head = vec![("from_ms", json!(period_ms.start)), ("to_ms", json!(period_ms.end))];
        head.extend([("height", json!(height)), ("node", json!(node))]);
        head.extend(GapsJson::of(*node, gaps.as_ref()).map(|gaps| ("incomplete", json!(gaps))));
        head.extend((!sites_off.is_empty()).then(|| ("sites_off", json!(SiteOffJson::of_sites(sites_off)))));
        head.extend((!guessed_time.is_empty()).then(|| ("guessed_time", json!(guessed_time))));
        Self::begin(output.into(), &head, items)
    }

    fn print_line(&mut self, text: &str) {
        let end = if self.layout == ListFormat::JsonLine { "" } else { "\n" };
        self.print(&format!("{text}{end}"));
    }

    /// Prints a text, unless printing has failed before. A failure does not end the process, because a session must go
    /// on and finish what it began.
    fn print(&mut self, text: &str) {
        if self.is_read() {
            self.printed = print(text);
        }
    }

    /// Returns true if the output is still read.
    pub(in crate::cli::commands) fn is_read(&self) -> bool {
        self.printed == Printed::Yes
    }

    pub(in crate::cli::commands) fn item(&mut self, human: impl FnOnce() -> String, json: impl FnOnce() -> Value) {
        let comma = if self.count == 0 { "" } else { "," };
        self.count += 1;
        match self.layout {
            ListFormat::Text => self.print_line(&human()),
            ListFormat::Json | ListFormat::JsonLine => self.print_line(&format!("{comma}{}", json())),
        }
    }

    /// Ends the listing. People see `empty_text` if there was no item.
    pub(in crate::cli::commands) fn end(self, empty_text: &str) -> Finished {
        self.end_with(&[], empty_text)
    }

    /// Like [`Self::end`], with more fields of the object that are known only now.
    pub(in crate::cli::commands) fn end_with(mut self, fields: &[(&str, Value)], empty_text: &str) -> Finished {
        match self.layout {
            ListFormat::Json | ListFormat::JsonLine => {
                let fields: String = fields.iter().map(|(name, value)| format!(",{}:{value}", json!(name))).collect();
                self.print(&format!("]{fields}}}\n"));
            }
            ListFormat::Text if self.count == 0 => self.print_line(empty_text),
            ListFormat::Text => {}
        }
        Finished { report: None, status: if self.printed == Printed::Failed { 2 } else { 0 } }
    }

    /// Ends the listing early because of an error.
    pub(in crate::cli::commands) fn fail(mut self, failure: CommandFailure) -> Result<Finished, CommandFailure> {
        if self.layout == ListFormat::Text {
            return Err(failure);
        }
        let CommandFailure { code, status, message } = failure;
        self.print(&format!("],\"error\":{}}}\n", json!({ "code": code, "message": message })));
        Ok(Finished { report: None, status })
    }
}

//! `paxbank log`: shows the entries that a home has approved, and that no block holds yet.

use std::time::Duration;

use clap::Args;
use serde_json::{Value, json};

use crate::cli::commands::shared::columns::Columns;
use crate::cli::commands::shared::listing::{ListFormat, Listing};
use crate::cli::commands::whole_chain::stored::{StoreArgs, read_failure};
use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::{CommandFailure, Finished, Output};
use crate::client::Client;
use crate::ledger::{Entry, Extras};
use crate::output::json;
use crate::output::render::wording::is_for_terminal;
use crate::output::render::{action_text, details_text, log_text};
use crate::types::{NodeId, UnitTable};

const EXAMPLES: &str = "Examples:
  paxbank log A
  paxbank log A --store redis://127.0.0.1:6379/0
  paxbank log A --output json";

const NOTES: &str = "Exit status: 0 success, 2 usage error, 3 no node could answer, 5 the store is damaged.";

/// Shows the entries that a node has approved but not settled yet.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct ShowLog {
    /// The node.
    node: NodeId,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
    #[command(flatten)]
    store: StoreArgs,
}

impl ShowLog {
    pub(in crate::cli::commands) async fn run(self, output: Output) -> Result<Finished, CommandFailure> {
        let Some(mut reader) = self.store.open(Some(self.node))? else {
            return show(&self.nodes.client()?, self.node, self.deadline.deadline, output.into()).await;
        };

        let (entries, extras) = reader.log().map_err(|error| read_failure(self.node, &error))?;
        let mut listing = LogListing::begin(reader.node, output.into());
        listing.print_page(&entries, &extras);
        Ok(listing.end())
    }
}

/// Prints the log of a node page by page.
pub(in crate::cli::commands) async fn show(
    client: &Client,
    node: NodeId,
    within: Duration,
    layout: ListFormat,
) -> Result<Finished, CommandFailure> {
    let mut pages = client.log(node, within);
    // The first page is fetched before anything is printed, so that most errors appear alone.
    let mut page = pages.next_with_extras().await?;
    let mut listing = LogListing::begin(node, layout);
    while let Some((entries, extras)) = page
        && listing.lines.is_read()
    {
        listing.print_page(&entries, &extras);
        page = match pages.next_with_extras().await {
            Ok(page) => page,
            Err(error) => return listing.lines.fail(error.into()),
        };
    }
    Ok(listing.end())
}

/// Prints the entries of a log, as a table if a person reads them.
struct LogListing {
    lines: Listing,
    is_table: bool,
    /// The columns of the table, which fit its first page.
    columns: Option<Columns<4>>,
}

impl LogListing {
    const LABELS: [&'static str; 4] = ["entry", "action", "id", "details"];

    fn begin(node: NodeId, layout: ListFormat) -> Self {
        let lines = Listing::begin(layout, &[("node", json!(node))], "entries");
        Self { lines, is_table: layout == ListFormat::Text && is_for_terminal(), columns: None }
    }

    fn print_page(&mut self, entries: &[Entry], extras: &Extras) {
        let row = |entry: &Entry| {
            let details = details_text(extras.details(entry.seq)).trim_start().to_owned();
            [format!("{}:{}", entry.origin, entry.seq), action_text(entry), entry.operation.id.to_string(), details]
        };
        if self.is_table && self.columns.is_none() && !entries.is_empty() {
            let columns = Columns::fitting(Self::LABELS, &entries.iter().map(row).collect::<Vec<_>>());
            self.lines.item(|| columns.line(&Self::LABELS), || Value::Null);
            self.columns = Some(columns);
        }

        for (entry, time_ms) in entries.iter().zip(extras.times_ms()) {
            let details = extras.details(entry.seq);
            let text = || match &self.columns {
                Some(columns) => columns.line(&row(entry)),
                None => log_text(entry) + &details_text(details),
            };
            self.lines
                .item(text, || json::value(&json::EntryJson::new(entry, time_ms, details, &UnitTable::current())));
        }
    }

    fn end(self) -> Finished {
        self.lines.end("Nothing is unsettled.")
    }
}

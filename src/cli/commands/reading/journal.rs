//! `paxbank journal`: writes the double-entry journal of a period.

use clap::Args;
use serde_json::Value;

use crate::cli::commands::shared::listing::{ClosedArgs, Listing, with_status_of_gaps};
use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::csv::{CsvArgs, Dialect};
use crate::cli::moment::{Moment, Zone, moment};
use crate::cli::{CommandFailure, Finished, Output};
use crate::ledger::metadata::MetadataKeys;
use crate::output::journal::{Journal, JournalFormat, JournalQuery, JournalWriter, Prefix, Record};
use crate::output::json;

const EXAMPLES: &str = "Examples:
  paxbank journal --from 2026-11-01 --to 2026-11-30 --csv=excel > november.csv
  paxbank journal --from 2026-11-01 --to 2026-11-30 --format hledger > november.journal
  paxbank journal --from 2026-11-01 --to 2026-11-30 --zone Europe/Berlin --summary";

const NOTES: &str = "\
The journal has the opening balances and every settled movement of value, oldest first. Each movement debits its payer
and credits its payee. Moves between the site balances of one account are left out. The client needs the permission to
read all accounts.

The command first settles the payments of all reachable sites, if there is a quorum. If payments may still be missing,
for example because a site is offline, stderr says so, and JSON has the field incomplete.

Exit status: 0 the journal was written to its end, 2 usage error, 3 no node could answer, 4 the journal was written,
but is incomplete.";

/// Writes the double-entry journal of a period, as CSV or for hledger or Beancount.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct WriteJournal {
    /// The first date, such as 2026-11-01, or a time.
    #[arg(long, value_name = "DATE", value_parser = moment)]
    from: Moment,
    /// The last date (inclusive), or a time.
    #[arg(long, value_name = "DATE", value_parser = moment)]
    to: Moment,
    /// The format of the journal [default: csv].
    #[arg(long, value_enum)]
    format: Option<JournalFormat>,
    /// Add up the movements by date, kind, site and account prefix. A prefix ends with the first hyphen or colon of a
    /// name, so all card-* accounts of a site become one account.
    #[arg(long)]
    summary: bool,
    /// In a summary, add up the accounts whose names begin with this text. The longest matching prefix wins.
    #[arg(long, value_name = "TEXT", value_delimiter = ',', requires = "summary")]
    prefix: Vec<Prefix>,
    #[command(flatten)]
    closed: ClosedArgs,
    #[command(flatten)]
    csv: CsvArgs,
    /// In CSV, add a column metadata.KEY for each of these keys.
    #[arg(long, value_name = "KEY,...", conflicts_with = "summary")]
    metadata_columns: Option<MetadataKeys>,
    #[command(flatten)]
    zone: Zone,
    /// How long to keep trying for the settlement and for each page of the journal, such as 500ms, 10s or 2m.
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl WriteJournal {
    pub(in crate::cli::commands) async fn run(self, output: Output) -> Result<Finished, CommandFailure> {
        let mut writer = self.writer(output)?;
        let query = JournalQuery {
            period_ms: self.zone.period(Some(&self.from), Some(&self.to))?,
            zone: self.zone.rules().clone(),
            summary: self.summary.then_some(self.prefix),
        };

        let client = self.nodes.client()?;
        let settlement =
            client.settle_for_period(&query.period_ms, false, &self.closed.accepted(), self.deadline.deadline).await?;
        let mut journal = Journal::open(&client, query, self.deadline.deadline).await?;
        let coverage = journal.coverage_mut();
        settlement.add_gaps(&mut coverage.gaps, coverage.height);

        let mut listing = Listing::begin_period(output, journal.coverage(), "entries");
        if output == Output::Human {
            print_lines(&mut listing, &writer.header(&journal));
        }
        while listing.is_read() {
            let records = match journal.next(&client).await {
                Ok(Some(records)) => records,
                Ok(None) => break,
                Err(error) => return listing.fail(error.into()),
            };
            if output == Output::Human {
                print_lines(&mut listing, &writer.records(&records));
                continue;
            }
            for record in &records {
                if let Record::Entry(entry) = record {
                    listing.item(String::new, || json::journal_entry(entry));
                }
            }
        }
        Ok(with_status_of_gaps(listing.end(""), journal.coverage().gaps.as_ref()))
    }

    fn writer(&self, output: Output) -> Result<JournalWriter, CommandFailure> {
        let dialect = self.csv.dialect(output)?;
        let format = self.format.unwrap_or_default();
        if self.format.is_some() && output == Output::Json {
            return Err(CommandFailure::usage("--format and --output json both choose a format; give one of them"));
        }
        if dialect.is_some() && format != JournalFormat::Csv {
            return Err(CommandFailure::usage("--csv and --format choose different formats; give one of them"));
        }
        if self.metadata_columns.is_some() && (format != JournalFormat::Csv || output == Output::Json) {
            return Err(CommandFailure::usage(
                "--metadata-columns is only for CSV. The other formats have all metadata.",
            ));
        }

        let metadata_columns = self.metadata_columns.clone().unwrap_or_default();
        Ok(JournalWriter::new(format, dialect.unwrap_or(Dialect::Programs), metadata_columns))
    }
}

/// Prints many lines as one item, because a write for each line would take longer than reading the journal.
fn print_lines(listing: &mut Listing, lines: &str) {
    if let Some(lines) = lines.strip_suffix('\n') {
        listing.item(|| lines.to_owned(), Value::default);
    }
}

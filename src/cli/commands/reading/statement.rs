//! `paxbank statement`: lists the settled entries of an account.

use clap::Args;
use serde_json::{Value, json};

use crate::cli::commands::money::hold;
use crate::cli::commands::shared::listing::{ListFormat, Listing, UnsettledArgs, report_gaps};
use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::csv::{CsvArgs, Dialect};
use crate::cli::moment::{Moment, PeriodArgs, Zone};
use crate::cli::{CommandFailure, Finished, Output, remark};
use crate::client::{Client, FromNode, Hold, StatementEntry, StatementPage};
use crate::ledger::Details;
use crate::ledger::metadata::MetadataKeys;
use crate::output::json;
use crate::output::render::details_text;
use crate::types::{AccountId, Amount, ShortName, Unit};
use crate::wire::client::HOLDS_TOLD_MAX;

const EXAMPLES: &str = "Examples:
  paxbank statement alice@A
  paxbank statement alice@A --from 2026-11-01 --to 2026-11-30
  paxbank statement alice@A --from 2026-11-01 --csv > november.csv
  paxbank statement alice@A --csv=excel > alice.csv";

const NOTES: &str = "\
The first line shows the closing balance of the period, and the last line the opening balance. Between them are the
entries of the period in reverse chain order, each with the running balance. Funds that are currently held are
shown below the first line, unless --to is another day.

The statement covers all sites of the account, even those that are offline. To see a single site balance, give the
name that it has in the chain, such as alice..A@B.

An entry's time is when its site approved it, by that site's clock (before format level 2, the time in its id). Dates
are in UTC unless you give --zone. A site that was offline can still add entries to a past month, so a statement shows
the chain height that it is based on. If it may be incomplete, a warning on stderr says why and names the sites
(incomplete in JSON).

Exit status: 0 success, 1 unknown account, 2 usage error or no node has an index, 3 no node could answer.";

/// Lists the settled entries of an account, with a running balance.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct ShowStatement {
    /// The account, as NAME@SITE. A is short for A@A, the account of node A itself.
    #[arg(value_parser = |name: &str| name.parse().map(|ShortName(account)| account))]
    pub(in crate::cli::commands) account: AccountId,
    #[command(flatten)]
    period: PeriodArgs,
    #[command(flatten)]
    unsettled: UnsettledArgs,
    #[command(flatten)]
    csv: CsvArgs,
    /// In CSV, add a column metadata.KEY for each of these keys.
    #[arg(long, value_name = "KEY,...", requires = "csv")]
    metadata_columns: Option<MetadataKeys>,
    /// How long to keep trying for each page, such as 500ms, 10s or 2m.
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    pub(in crate::cli::commands) nodes: NodesArgs,
}

impl ShowStatement {
    pub(in crate::cli::commands) async fn run(mut self, output: Output) -> Result<Finished, CommandFailure> {
        let csv = self.csv.dialect(output)?;
        let period = self.period.range()?;

        // The first pages are fetched before anything is printed, so that most errors appear alone.
        let client = self.nodes.client()?;
        let within = self.deadline.deadline;
        self.account = client.full_name(ShortName(self.account), within).await?;
        let mut statement = match self.unsettled.is_wanted {
            true => client.site_statement(self.account, period, within).await?,
            false => client.whole_statement(self.account, period, within).await?,
        };
        // Only the current holds are known.
        let holds = match self.period.to {
            None => self.holds(&client, &statement.head).await,
            Some(_) => Vec::new(),
        };

        let keys = self.metadata_columns.take().unwrap_or_default();
        let mut listing = self.begin(&statement.head, &holds, output.into(), csv, &keys);
        let row = |entry: &StatementEntry, balance: RunningBalance| match csv {
            Some(dialect) => csv_row(entry, balance, Unit::of(self.account), &self.period.zone, dialect, &keys),
            None => line(entry, balance, Unit::of(self.account), &self.period.zone),
        };

        // The rows go back in time, so the balance begins at the end of the period.
        let mut balance = RunningBalance::of(statement.head.told.settled, statement.head.told.uncovered);
        balance.0 += statement.unsettled_change;
        while listing.is_read() {
            let entry = match statement.next().await {
                Ok(Some(entry)) => entry,
                Ok(None) => break,
                Err(error) => return listing.fail(error.into()),
            };
            listing.item(
                || row(&entry, balance),
                || {
                    let mut value = json::value(&json::StatementEntryJson::new(self.account, &entry));
                    let [number, text] = json::sum(balance.0);
                    value["balance"] = number;
                    value["balance_text"] = text;
                    value
                },
            );
            balance = balance.before(&entry);
        }

        if let (Some(from), ListFormat::Text) = (&self.period.from, ListFormat::from(output)) {
            let details = Details::new("", "opening balance", None).ok();
            let opening =
                StatementEntry { time_ms: Some(self.period.zone.of(from).0), details, ..StatementEntry::new(0) };
            listing.item(|| row(&opening, balance), || Value::Null);
        }
        let [opening, opening_text] = json::sum(balance.0);
        Ok(listing.end_with(&[("opening", opening), ("opening_text", opening_text)], ""))
    }

    /// Returns the holds on the account, from the node that has answered. An old node knows none.
    async fn holds(&self, client: &Client, head: &FromNode<StatementPage>) -> Vec<Hold> {
        // A node that is cut off and catching up lists no holds, and the other nodes may be unreachable.
        if head.gaps.as_ref().is_some_and(|gaps| gaps.is_cut_off && gaps.is_behind) {
            return Vec::new();
        }
        let page = client.hold_page_from(head.node, self.account, None, HOLDS_TOLD_MAX, self.deadline.deadline).await;
        let mut holds = page.map(|page| page.told.holds).unwrap_or_default();
        holds.retain(|hold| hold.from.whole() == self.account.whole());
        holds
    }

    /// Prints the head of the statement: its account, the height of the chain that it includes, the holds, and the
    /// columns.
    fn begin(
        &self,
        FromNode { node, told }: &FromNode<StatementPage>,
        holds: &[Hold],
        layout: ListFormat,
        csv: Option<Dialect>,
        metadata_columns: &MetadataKeys,
    ) -> Listing {
        let height = told.height;
        let settled = told.settled.unwrap_or_default();
        let day = |moment: &Option<Moment>| json!(moment.as_ref().map(|moment| &moment.text));
        let mut head = vec![
            ("account", json!(self.account)),
            ("from", day(&self.period.from)),
            ("to", day(&self.period.to)),
            ("height", json!(height)),
            ("node", json!(node)),
            ("settled", json!(settled)),
            ("settled_text", json!(settled.to_string())),
            ("holds", json!(holds.iter().map(json::HoldJson::from).collect::<Vec<_>>())),
        ];
        head.extend(json::UnitJson::further_of(self.account).map(|unit| ("unit", json!(unit))));
        head.extend(report_gaps(layout, *node, told.gaps.as_ref(), Some(self.unsettled)));
        let mut listing = Listing::begin(layout, &head, "entries");
        if layout == ListFormat::Text {
            let end = self.period.to.as_ref().map_or(String::new(), |to| format!(" at the end of {}", to.text));
            let held: String = holds.iter().map(|hold| format!("\n{}", hold::line(hold, &self.period.zone))).collect();
            let heading = format!(
                "{}  settled {}{end}, by the chain up to height {height} (from node {node}){held}",
                self.account,
                Unit::of(self.account).show(settled)
            );
            if let Some(dialect) = csv {
                // In the table, this text would look like a row.
                remark(heading);
                let mut columns = CSV_COLUMNS;
                if self.period.zone.name() != "UTC" {
                    columns[0] = "time";
                }
                listing.item(|| dialect.header_with_metadata(&columns, metadata_columns), || Value::Null);
            } else {
                listing.item(|| format!("{heading}\n{}", table_header(&self.period.zone)), || Value::Null);
            }
        }
        listing
    }
}

/// Balance after an entry, counting the entries of the statement and all entries before its period.
///
/// The rows therefore add up, from the balance before the first to that after the last, although the chain may have
/// entries of other times between them. It is negative if money was spent before it came in, by these times.
#[derive(Clone, Copy)]
struct RunningBalance(i128);

impl RunningBalance {
    /// Returns the balance at the end of the period. `uncovered` is what the account had paid by then out of money that
    /// came in later.
    fn of(settled: Option<Amount>, uncovered: Option<Amount>) -> Self {
        let units = |amount: Option<Amount>| i128::from(amount.unwrap_or_default().units());
        Self(units(settled) - units(uncovered))
    }

    /// Returns the balance before an entry.
    fn before(self, StatementEntry { credit, debit, .. }: &StatementEntry) -> Self {
        Self(self.0 - i128::from(credit.units()) + i128::from(debit.units()))
    }
}

const CSV_COLUMNS: [&str; 10] =
    ["time_utc", "credit", "debit", "balance", "other", "id", "height", "reference", "note", "refund_of"];

fn csv_row(
    entry: &StatementEntry,
    balance: RunningBalance,
    unit: Unit,
    zone: &Zone,
    dialect: Dialect,
    metadata_columns: &MetadataKeys,
) -> String {
    let StatementEntry { height, time_ms, id, other, credit, debit, details, .. } = entry;
    let Details { reference, note, refund_of, debt, due, metadata, .. } = details.clone().unwrap_or_default();
    // Entries that the bank makes by itself have no notes, so their label needs no column of its own.
    let label = debt.map(|mark| mark.name()).or(due.map(|mark| mark.name()));
    let note = label.map(|label| format!("[{label}]").into_boxed_str()).or(note);
    let [reference, note] = [reference, note].map(Option::unwrap_or_default);
    let refund_of = refund_of.map(|id| id.to_string()).unwrap_or_default();
    // The account is written in full, because spreadsheets take some names of nodes for dates.
    let other = other.map(AccountId::whole).map(|other| format!("{}@{}", other.name(), other.home()));
    let other = other.unwrap_or_default();
    let id = id.map(|id| id.to_string()).unwrap_or_default();
    let cells = [
        time_ms.map(|time_ms| zone.text(time_ms)).unwrap_or_default().into(),
        dialect.sum(unit, credit.units().into()),
        dialect.sum(unit, debit.units().into()),
        dialect.sum(unit, balance.0),
        dialect.text(&other),
        dialect.text(&id),
        if entry.is_unsettled { "unsettled".into() } else { height.to_string().into() },
        dialect.text(&reference),
        dialect.text(&note),
        dialect.text(&refund_of),
    ];
    dialect.row(cells.into_iter().chain(dialect.metadata_cells(&metadata, metadata_columns)))
}

fn table_header(zone: &Zone) -> String {
    format!(
        "{:<19}  {:>12}  {:>12}  {:>12}  {:<20}  id",
        format!("time ({})", zone.name()),
        "credit",
        "debit",
        "balance",
        "other account"
    )
}

fn line(entry: &StatementEntry, balance: RunningBalance, unit: Unit, zone: &Zone) -> String {
    let StatementEntry { time_ms, id, other, credit, debit, details, .. } = entry;
    let time = time_ms.map_or_else(|| "genesis".to_owned(), |time_ms| zone.text(time_ms));
    let [credit, debit] = [credit, debit].map(|amount| match amount.units() {
        0 => String::new(),
        units => unit.signed_digits(units.into()),
    });
    let balance = unit.signed_digits(balance.0);
    let other = match other {
        Some(other) => other.whole().to_string(),
        None if entry.id.is_some() && entry.credit > Amount::ZERO => "(new money)".to_owned(),
        // The row of the period's opening balance has its label in the details.
        None if id.is_none() && details.is_some() => String::new(),
        None => "(opening)".to_owned(),
    };
    let other = entry.site.map_or_else(|| other.clone(), |site| format!("{other} at {site}"));
    let id = id.map(|id| id.to_string()).unwrap_or_default();
    let details = details_text(details.as_ref());
    let mark = if entry.is_unsettled { "  unsettled" } else { "" };
    let line = format!("{time:<19}  {credit:>12}  {debit:>12}  {balance:>12}  {other:<20}  {id}{details}{mark}");
    line.trim_end().to_owned()
}

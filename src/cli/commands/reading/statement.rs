//! `paxbank statement`: lists the settled entries of an account.

use clap::Args;
use serde_json::{Value, json};

use crate::cli::commands::money::hold;
use crate::cli::commands::shared::listing::{
    ClosedArgs, ListFormat, Listing, UnsettledArgs, report_gaps, with_status_of_gaps,
};
use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::csv::CsvArgs;
use crate::cli::moment::{Moment, PeriodArgs, Zone};
use crate::cli::{CommandFailure, Finished, Output, remark};
use crate::client::{Client, FromNode, Hold, StatementEntry, StatementPage};
use crate::ledger::metadata::MetadataKeys;
use crate::output::json;
use crate::output::render::details_text;
use crate::output::statement::{RunningBalance, StatementCsv, opening_entry};
use crate::types::{AccountId, Amount, ShortName, Unit, UnitTable};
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
(incomplete in JSON). With --closed, --closed-within, or both --csv and --to, the command settles first and exits as
paxbank report does.

Exit status: 0 success, 1 unknown account, 2 usage error or no node has an index, 3 no node could answer, 4 the
statement was printed after settling, but is incomplete.";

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
    closed: ClosedArgs,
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
        let dialect = self.csv.dialect(output)?;
        let period = self.period.range()?;

        // The first pages are fetched before anything is printed, so that most errors appear alone.
        let client = self.nodes.client()?;
        let within = self.deadline.deadline;
        self.account = client.full_name(ShortName(self.account), within).await?;
        let settlement = self.closed.settle_for_list(&client, &self.period, dialect, self.unsettled, within).await?;
        let check = client.check_period(period.end, self.unsettled.is_wanted, within).await?;
        let mut statement = match self.unsettled.is_wanted {
            true => client.site_statement(self.account, period, within).await?,
            false => client.whole_statement(self.account, period, within).await?,
        };
        let page = &mut statement.head.told;
        check.correct(&mut page.gaps, page.height);
        if let Some(settlement) = &settlement {
            settlement.add_gaps(&mut page.gaps, page.height);
        }

        // Only the current holds are known.
        let holds = match self.period.to {
            None => self.holds(&client, &statement.head).await,
            Some(_) => Vec::new(),
        };

        let unit = Unit::of(self.account);
        let metadata_columns = self.metadata_columns.take().unwrap_or_default();
        let zone = self.period.zone.rules().clone();
        let csv = dialect.map(|dialect| StatementCsv { dialect, unit, zone, metadata_columns });
        let mut listing = self.begin(&statement.head, &holds, output.into(), csv.as_ref());
        let row = |entry: &StatementEntry, balance: RunningBalance| match &csv {
            Some(csv) => csv.row(entry, balance),
            None => line(entry, balance, unit, &self.period.zone),
        };

        let mut balance = RunningBalance::closing(&statement);
        while listing.is_read() {
            let entry = match statement.next().await {
                Ok(Some(entry)) => entry,
                Ok(None) => break,
                Err(error) => return listing.fail(error.into()),
            };
            listing.item(
                || row(&entry, balance),
                || {
                    let mut value =
                        json::value(&json::StatementEntryJson::new(self.account, &entry, &UnitTable::current()));
                    let [number, text] = json::sum(balance.0);
                    value["balance"] = number;
                    value["balance_text"] = text;
                    value
                },
            );
            balance = balance.before(&entry);
        }

        if let (Some(from), ListFormat::Text) = (&self.period.from, ListFormat::from(output)) {
            let opening = opening_entry(self.period.zone.of(from).0);
            listing.item(|| row(&opening, balance), || Value::Null);
        }
        let [opening, opening_text] = json::sum(balance.0);
        let finished = listing.end_with(&[("opening", opening), ("opening_text", opening_text)], "");
        Ok(if settlement.is_some() { with_status_of_gaps(finished, statement.head.gaps.as_ref()) } else { finished })
    }

    /// Returns the holds on the account, from the node that has answered.
    async fn holds(&self, client: &Client, head: &FromNode<StatementPage>) -> Vec<Hold> {
        // A node that is cut off and catching up lists no holds, and the other nodes may be unreachable.
        if head.gaps.as_ref().is_some_and(|gaps| gaps.is_cut_off && gaps.is_behind) {
            return Vec::new();
        }
        let page = client.hold_page_from(head.node, self.account, None, HOLDS_TOLD_MAX, self.deadline.deadline).await;
        let mut holds = page.map_or_default(|page| page.told.holds);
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
        csv: Option<&StatementCsv>,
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
            (
                "holds",
                json!(holds.iter().map(|hold| json::HoldJson::new(hold, &UnitTable::current())).collect::<Vec<_>>()),
            ),
        ];
        head.extend(json::UnitJson::further_of(self.account, &UnitTable::current()).map(|unit| ("unit", json!(unit))));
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
            if let Some(csv) = csv {
                // In the table, this text would look like a row.
                remark(heading);
                listing.item(|| csv.header(), || Value::Null);
            } else {
                listing.item(|| format!("{heading}\n{}", table_header(&self.period.zone)), || Value::Null);
            }
        }
        listing
    }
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
    let id = id.map_or_default(|id| id.to_string());
    let details = details_text(details.as_ref());
    let mark = if entry.is_unsettled { "  unsettled" } else { "" };
    let line = format!("{time:<19}  {credit:>12}  {debit:>12}  {balance:>12}  {other:<20}  {id}{details}{mark}");
    line.trim_end().to_owned()
}

//! `paxbank clearing`: shows what the sites owe each other for a period.

use clap::Args;
use serde_json::{Value, json};

use crate::cli::commands::shared::listing::{ClosedArgs, Listing, with_status_of_gaps};
use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::csv::{CsvArgs, Dialect};
use crate::cli::moment::{Moment, Zone, moment};
use crate::cli::{CommandFailure, Finished, Output, remark};
use crate::client::{ClearingLine, ClearingQuery};
use crate::output::json;
use crate::types::NodeId;

const EXAMPLES: &str = "Examples:
  paxbank clearing --from 2026-11-01 --to 2026-11-30 --contains card-
  paxbank clearing --from 2026-11-01 --to 2026-11-30 --site north --csv=excel > north.csv";

const NOTES: &str = "\
Each line has what the accounts of one site paid to the accounts of another site, the refunds that went back, and the
net sum. The column owes offsets the opposite direction: it is what the first site owes the second, and is negative if
the second site owes the first. Advances, repayments and sweeps are left out. The client needs the permission to read
all accounts.

The command first settles the payments of all reachable sites, if there is a quorum. If payments may still be missing,
for example because a site is offline, stderr says so, and JSON has the field incomplete.

Exit status: 0 success, 2 usage error, 3 no node could answer, 4 the lines were printed, but are incomplete.";

const COLUMNS: [&str; 7] = ["from", "to", "paid", "refunded", "net", "owes", "unit"];

/// Shows what each site's accounts spent at each other site in a period, net of refunds.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct ShowClearing {
    /// The first date, such as 2026-11-01, or a time.
    #[arg(long, value_name = "DATE", value_parser = moment)]
    from: Moment,
    /// The last date (inclusive), or a time.
    #[arg(long, value_name = "DATE", value_parser = moment)]
    to: Moment,
    /// Only the lines with this site on either side.
    #[arg(long, value_name = "NODE")]
    site: Option<NodeId>,
    /// Only the payments and refunds whose payer or payee has this text in its name.
    #[arg(long, value_name = "TEXT")]
    contains: Option<String>,
    #[command(flatten)]
    closed: ClosedArgs,
    #[command(flatten)]
    csv: CsvArgs,
    #[command(flatten)]
    zone: Zone,
    /// How long to keep trying for the settlement and for each page of payments, such as 500ms, 10s or 2m.
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl ShowClearing {
    pub(in crate::cli::commands) async fn run(self, output: Output) -> Result<Finished, CommandFailure> {
        let csv = self.csv.dialect(output)?;
        let period_ms = self.zone.period(Some(&self.from), Some(&self.to))?;
        let query = ClearingQuery { period_ms, site: self.site, contains: self.contains };

        let client = self.nodes.client()?;
        let settlement =
            client.settle_for_period(&query.period_ms, false, &self.closed.accepted(), self.deadline.deadline).await?;
        let mut clearing = client.clearing(&query, self.deadline.deadline).await?;
        settlement.add_gaps(&mut clearing.coverage.gaps, clearing.coverage.height);
        let gaps = clearing.coverage.gaps.as_ref();

        let mut listing = Listing::begin_period(output, &clearing.coverage, "lines");
        let notice = clearing.lines.is_empty().then_some(if query.site.is_some() || query.contains.is_some() {
            "No payment between sites in this period matches the filter."
        } else {
            "There was no payment between sites in this period."
        });
        if output == Output::Json {
            for line in &clearing.lines {
                listing.item(String::new, || json::clearing_line(line));
            }
            let finished = listing.end_with(notice.map(|notice| ("notice", json!(notice))).as_slice(), "");
            return Ok(with_status_of_gaps(finished, gaps));
        }
        if let Some(notice) = notice {
            remark(notice);
        }
        let rows = match csv {
            Some(dialect) => csv_rows(dialect, &clearing.lines),
            None => aligned_rows(&clearing.lines),
        };
        for row in rows {
            listing.item(|| row, Value::default);
        }
        Ok(with_status_of_gaps(listing.end(""), gaps))
    }
}

fn csv_rows(dialect: Dialect, lines: &[ClearingLine]) -> Vec<String> {
    let rows = lines.iter().map(|line| {
        let sites = [&line.from, &line.to].map(|site| dialect.text(site.as_str()));
        let figures = line.figures().map(|(_, figure)| dialect.sum(line.unit, figure));
        dialect.row(sites.into_iter().chain(figures).chain([dialect.text(line.unit.name())]))
    });
    std::iter::once(dialect.header(COLUMNS)).chain(rows).collect()
}

fn aligned_rows(lines: &[ClearingLine]) -> Vec<String> {
    let row = |[from, to, paid, refunded, net, owes, unit]: [&str; 7]| {
        format!("{from:<16}  {to:<16}  {paid:>14}  {refunded:>14}  {net:>14}  {owes:>14}  {unit}").trim_end().to_owned()
    };
    let rows = lines.iter().map(|line| {
        let [paid, refunded, net, owes] = line.figures().map(|(_, figure)| line.unit.signed_digits(figure));
        row([line.from.as_str(), line.to.as_str(), &paid, &refunded, &net, &owes, line.unit.name()])
    });
    std::iter::once(row(COLUMNS)).chain(rows).collect()
}

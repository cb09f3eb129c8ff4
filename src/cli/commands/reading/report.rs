//! `paxbank report`: sums up the credits and debits of all accounts for a period.

use clap::{Args, ValueEnum};
use serde_json::{Value, json};

use crate::cli::commands::shared::listing::{ClosedArgs, Listing, UnsettledArgs, report_gaps, with_status_of_gaps};
use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::csv::CsvArgs;
use crate::cli::moment::{Moment, Zone, moment};
use crate::cli::{CommandFailure, Finished, Output, remark};
use crate::client::{FromNode, GUESSED_TIME, LastHeard, PeriodReport, PeriodSums, ReportLine, ReportQuery};
use crate::output::json::{self, ReportLineJson, SiteOffJson};
use crate::types::NodeId;

const EXAMPLES: &str = "Examples:
  paxbank report --from 2026-11-01 --to 2026-11-30
  paxbank report --from 2026-11-01 --to 2026-11-30 --zone Europe/Berlin --csv=excel > november.csv
  paxbank report --from 2026-11-01 --to 2026-11-30 --by site
  paxbank report --from 2026-11-01 --to 2026-11-30 --by site --contains card-";

const NOTES: &str = "\
Each line shows an account's opening balance, credits, debits and closing balance across all sites, as in its
statement. Moves between its sites are omitted. So are accounts that the client may not read, and those without a
balance or payments. Money that paxbank supply issued in the period enters in the column new_money of the line
(new money), and is debited there. Each unit has its own lines and totals.

Advances and their repayments count as neither credits nor debits, and their net amount is in the column advances. The
columns refills and breakage (the funds of expired accounts) work the same way, if the period has any. With
--unsettled, two more columns show the credits and debits that are not settled yet.

The command first settles the payments of all reachable sites, if there is a quorum. If payments may still be missing,
stderr says why and lists the sites (incomplete in JSON). A period that has ended is complete only if every site was
heard after its end, by that site's clock, and a running one needs every site connected. If shops are off at night,
use --closed-within, and for a long closure --closed. Stderr also shows the last contact with each offline site
(sites_off), and the sites that had to estimate the time of sales (guessed_time).

Exit status: 0 success, 2 usage error, 3 no node could answer, 4 the report was printed, but is incomplete.";

/// Narrowest column of names, and of figures.
const NAME_WIDTH_MIN: usize = 24;
const FIGURE_WIDTH_MIN: usize = 14;

/// Reports each account's opening balance, credits, debits and closing balance for a period.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct MakeReport {
    /// The first date, such as 2026-11-01, or a time.
    #[arg(long, value_name = "DAY", value_parser = moment)]
    from: Moment,
    /// The last date (inclusive), or a time.
    #[arg(long, value_name = "DAY", value_parser = moment)]
    to: Moment,
    /// Print a line for each account, or for all accounts of a site.
    #[arg(long, value_enum, default_value_t)]
    by: ReportGrouping,
    /// Only accounts with this home site, such as a shop.
    #[arg(long, value_name = "NODE")]
    site: Option<NodeId>,
    /// Only the lines whose name contains this text. With --by site, a text that is in no site's name selects the
    /// accounts that are added up.
    #[arg(long, value_name = "TEXT")]
    contains: Option<String>,
    /// Only lines with credits or debits.
    #[arg(long)]
    moved: bool,
    #[command(flatten)]
    unsettled: UnsettledArgs,
    #[command(flatten)]
    closed: ClosedArgs,
    #[command(flatten)]
    csv: CsvArgs,
    #[command(flatten)]
    zone: Zone,
    /// How long to keep trying for the settlement and for each page of the report, such as 500ms, 10s or 2m.
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum ReportGrouping {
    #[default]
    Account,
    Site,
}

impl MakeReport {
    pub(in crate::cli::commands) async fn run(self, output: Output) -> Result<Finished, CommandFailure> {
        let csv = self.csv.dialect(output)?;
        let query = ReportQuery {
            period_ms: self.zone.period(Some(&self.from), Some(&self.to))?,
            by_site: self.by == ReportGrouping::Site,
            unsettled: self.unsettled.is_wanted,
            site: self.site,
            contains: self.contains.map(Into::into),
            moved: self.moved,
        };

        let client = self.nodes.client()?;
        let FromNode { node, told: report } =
            client.settled_report(&query, &self.closed.accepted(), self.deadline.deadline).await?;

        let from = &self.from.text;
        let to = &self.to.text;
        let height = report.height;
        let mut head = vec![("from", json!(from)), ("to", json!(to)), ("height", json!(height)), ("node", json!(node))];
        head.extend(report_gaps(output.into(), node, report.gaps.as_ref(), Some(self.unsettled)));

        // Warnings about the report are fields of the JSON. People get them on stderr, apart from the rows.
        match output {
            Output::Json if report.sites_off.is_empty() => {}
            Output::Json => head.push(("sites_off", json!(SiteOffJson::of_sites(&report.sites_off)))),
            Output::Human => {
                for (site, last) in &report.sites_off {
                    remark(format_args!("{site}: {}", LastHeard::text(*last)));
                }
            }
        }
        match output {
            Output::Json if report.guessed_time.is_empty() => {}
            Output::Json => head.push(("guessed_time", json!(report.guessed_time))),
            Output::Human => {
                for site in &report.guessed_time {
                    remark(format_args!("{site}: {GUESSED_TIME}"));
                }
            }
        }
        match (output, report.notice()) {
            (_, None) => {}
            (Output::Json, Some(notice)) => head.push(("notice", json!(notice))),
            (Output::Human, Some(notice)) => remark(notice),
        }

        let mut listing = Listing::begin(output.into(), &head, "lines");
        let log = if query.unsettled { format!(" and the log of {node}") } else { String::new() };
        let period = format!("{from} to {to}, {}, by the chain up to height {height}{log}", self.zone.name());
        let rows = match (output, csv) {
            (Output::Json, _) => {
                for line in &report.lines {
                    listing.item(String::new, || json::value(&ReportLineJson::new(&report, line)));
                }
                let finished = listing.end_with(&[("totals", json!(ReportLineJson::totals(&report)))], "");
                return Ok(with_status_of_gaps(finished, report.gaps.as_ref()));
            }
            (Output::Human, Some(dialect)) => {
                remark(period);
                let rows = report.lines.iter().map(|line| dialect.report_row(&report, line));
                std::iter::once(dialect.report_header(&report)).chain(rows).collect::<Vec<_>>()
            }
            (Output::Human, None) => std::iter::once(period).chain(aligned_rows(&report)).collect(),
        };
        for row in rows {
            listing.item(|| row, || Value::Null);
        }
        Ok(with_status_of_gaps(listing.end(""), report.gaps.as_ref()))
    }
}

/// Returns the titles, and the lines of each unit with their total. Each column is as wide as its longest cell.
fn aligned_rows(report: &PeriodReport) -> Vec<String> {
    let mut lines: Vec<ReportLine> = Vec::new();
    for unit in report.units.iter() {
        lines.extend(report.lines.iter().filter(|line| line.unit == unit).cloned().chain([report.total(unit)]));
    }
    // People add up from left to right, so the balance after the period follows the advances.
    let figures = |sums: &PeriodSums| {
        let mut figures = report.figures(sums);
        figures.sort_by_key(|(title, _)| (title.starts_with("unsettled"), *title == "after"));
        figures
    };
    let digits = |line: &ReportLine| -> Vec<String> {
        figures(&line.sums).into_iter().map(|(_, figure)| line.unit.signed_digits(figure)).collect()
    };
    let titles: Vec<_> = figures(&PeriodSums::default()).into_iter().map(|(title, _)| title.to_owned()).collect();
    let name_width = lines.iter().map(|line| line.name.len()).fold(NAME_WIDTH_MIN, usize::max);
    let width = lines.iter().flat_map(digits).map(|figure| figure.len()).fold(FIGURE_WIDTH_MIN, usize::max);
    let row = |name: &str, figures: Vec<String>, unit: &str| {
        let cells =
            figures.iter().zip(&titles).map(|(cell, title)| format!("{cell:>width$}", width = width.max(title.len())));
        let row = format!("{name:<name_width$}  {}  {unit}", cells.collect::<Vec<_>>().join("  "));
        row.trim_end().to_owned()
    };
    let names_units = !report.units.further().is_empty();
    let rows = lines.iter().map(|line| row(&line.name, digits(line), if names_units { line.unit.name() } else { "" }));
    std::iter::once(row(report.name_title(), titles.clone(), "")).chain(rows).collect()
}

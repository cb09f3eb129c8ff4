//! `paxbank report`: sums up the credits and debits of all accounts for a period.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use clap::{Args, ValueEnum};
use serde_json::{Value, json};

use super::listing::Listing;
use super::{DeadlineArgs, NodesArgs};
use crate::cli::csv::Dialect;
use crate::cli::moment::{Moment, Zone, moment};
use crate::cli::{Failure, Finished, Output, remark};
use crate::client::State;
use crate::client::json::{self, UnitJson};
use crate::ledger::{Action, Block, Change, Genesis};
use crate::types::{AccountId, Amount, Height, Unit, UnitTable};

const EXAMPLES: &str = "Examples:
  paxbank report --from 2026-11-01 --to 2026-11-30
  paxbank report --from 2026-11-01 --to 2026-11-30 --zone Europe/Berlin --csv=excel > november.csv
  paxbank report --from 2026-11-01 --to 2026-11-30 --by site";

const NOTES: &str = "\
Each line has the balance before the period, what came in, what went out, and the balance after it, as the statement
of the account has them. The whole chain is read for that. An account that several sites can spend has one line,
without the moves between its sites. Accounts without a balance or payments are left out. Money that supply made
in the period comes out of the line (new money).

Each unit of the bank has its own lines and sums, and they name it.

Exit status: 0 answered, 2 wrong use, 3 no node could answer.";

const COLUMNS: [&str; 4] = ["before", "credits", "debits", "after"];

/// The name of the line out of which new money is paid. No account or site can have it.
const NEW_MONEY: &str = "(new money)";

/// Sums up all accounts for a period: balance before, credits, debits, balance after.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct MakeReport {
    /// The first day, such as 2026-11-01, or a time.
    #[arg(long, value_name = "DAY", value_parser = moment)]
    from: Moment,
    /// The last day, or a time.
    #[arg(long, value_name = "DAY", value_parser = moment)]
    to: Moment,
    /// Print a line for each account, or for all accounts of a site.
    #[arg(long, value_enum, default_value_t)]
    by: ReportGrouping,
    /// Print a table, for programs or for a spreadsheet.
    #[arg(long, value_name = "FOR", num_args = 0..=1, require_equals = true, default_missing_value = "programs")]
    csv: Option<Dialect>,
    #[command(flatten)]
    zone: Zone,
    /// How long to try for each page of the chain before giving up: 500ms, 10s, 2m.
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

/// Sums of a line of the report.
///
/// `before` is negative if more had gone out than come in before the period, by the times of the entries.
#[derive(Clone, Copy, Default)]
struct PeriodSums {
    before: i128,
    credits: i128,
    debits: i128,
}

impl PeriodSums {
    /// Returns the sums in the order of [`COLUMNS`].
    fn figures(self) -> [i128; 4] {
        [self.before, self.credits, self.debits, self.before + self.credits - self.debits]
    }

    fn json(self, key: &str, line: &str, further_unit: Option<Unit>) -> Value {
        let mut json = json!({ key: line });
        if let Some(unit) = further_unit {
            json["unit"] = json!(UnitJson::new(unit));
        }
        for (column, figure) in COLUMNS.into_iter().zip(self.figures()) {
            [json[column], json[format!("{column}_text")]] = json::sum(figure);
        }
        json
    }

    fn add(&mut self, other: Self) {
        self.before += other.before;
        self.credits += other.credits;
        self.debits += other.debits;
    }

    fn is_empty(self) -> bool {
        (self.before, self.credits, self.debits) == (0, 0, 0)
    }
}

/// The sums of all accounts for a period, as far as the chain was read.
struct PeriodTally {
    period_ms: Range<u64>,
    by_account: BTreeMap<AccountId, PeriodSums>,
    /// All accounts of the bank.
    opened: BTreeSet<AccountId>,
    /// The money that was created in the period, by the account that got it.
    created: BTreeMap<AccountId, i128>,
}

impl PeriodTally {
    fn new(genesis: &Genesis, period_ms: Range<u64>) -> Self {
        let sums = |opening: Amount| PeriodSums { before: opening.units().into(), ..PeriodSums::default() };
        let by_account = genesis.opening().iter().map(|(account, opening)| (*account, sums(*opening))).collect();
        Self { period_ms, by_account, opened: genesis.opening().keys().copied().collect(), created: BTreeMap::new() }
    }

    fn add(&mut self, block: &Block) {
        if let Some(Change::Supply(more)) = block.change() {
            let (time_ms, amount) = (more.id.unix_ms(), i128::from(more.added().units()));
            self.book(more.to, time_ms, amount);
            *self.created.entry(more.to).or_default() += if self.period_ms.contains(&time_ms) { amount } else { 0 };
        }
        for (entry, time_ms, _) in block.entries() {
            let time_ms = time_ms.unwrap_or(entry.operation.id.unix_ms());
            match entry.operation.action {
                Action::Open { account } => drop(self.opened.insert(account)),
                Action::Transfer { from, to, amount } if self.purse_of(from) != self.purse_of(to) => {
                    self.book(from, time_ms, -i128::from(amount.units()));
                    self.book(to, time_ms, amount.units().into());
                }
                _ => {}
            }
        }
    }

    /// Adds a credit to an account, or a debit if `amount` is negative.
    fn book(&mut self, account: AccountId, time_ms: u64, amount: i128) {
        let sums = self.by_account.entry(account).or_default();
        match time_ms {
            _ if time_ms < self.period_ms.start => sums.before += amount,
            _ if time_ms >= self.period_ms.end => {}
            _ if amount < 0 => sums.debits -= amount,
            _ => sums.credits += amount,
        }
    }

    /// Returns the purse of a share: the account of whose money the share is one site's part. An account with the name
    /// of a share is one only if that account exists (S1).
    fn purse_of(&self, account: AccountId) -> AccountId {
        Some(account.purse()).filter(|whole| self.opened.contains(whole)).unwrap_or(account)
    }

    /// Returns the lines of one of these units that have any sums, with their names.
    fn lines(&self, grouping: ReportGrouping, units: &UnitTable, unit: Unit) -> Vec<(String, PeriodSums)> {
        let mut by_name: BTreeMap<String, PeriodSums> = BTreeMap::new();
        for (account, sums) in self.by_account.iter().filter(|(account, _)| units.of(**account) == unit) {
            let account = self.purse_of(*account);
            let name = match grouping {
                ReportGrouping::Account => format!("{}@{}", account.name(), account.home()),
                ReportGrouping::Site => account.home().to_string(),
            };
            by_name.entry(name).or_default().add(*sums);
        }
        // New money is paid out of a line of its own, so that each credit has its debit.
        let created = self.created.iter().filter(|(account, _)| units.of(**account) == unit).map(|(_, sum)| sum).sum();
        let created = PeriodSums { before: created, credits: 0, debits: created };
        by_name.into_iter().chain([(NEW_MONEY.to_owned(), created)]).filter(|(_, sums)| !sums.is_empty()).collect()
    }
}

impl MakeReport {
    pub(super) async fn run(self, output: Output) -> Result<Finished, Failure> {
        if self.csv.is_some() && output == Output::Json {
            return Err(Failure::usage("--csv and --output json are two forms of one result; give one of them"));
        }
        let (tally, height) = self.read_chain(self.zone.period(Some(&self.from), Some(&self.to))?).await?;
        Ok(self.print(&tally, &UnitTable::spoken(UnitTable::clone), height, output))
    }

    /// Returns the sums of the period, and the height of the chain that they include.
    async fn read_chain(&self, period_ms: Range<u64>) -> Result<(PeriodTally, Height), Failure> {
        let (client, within) = (self.nodes.client()?, self.deadline.deadline);
        let mut tally = PeriodTally::new(&client.genesis(None, within).await?.told, period_ms);
        // The node with the longest chain is asked, because others may lack the last blocks of a period that just
        // ended.
        let nodes = client.status().await?.nodes;
        let ready = nodes.iter().filter_map(|(node, status)| Some((node, status.as_ref()?)));
        let ready = ready.filter(|(_, status)| status.state == State::Ready);
        let longest = ready.max_by_key(|(_, status)| status.height).map(|(node, _)| *node);
        let (mut pages, mut height) = (client.chain(longest, Height(1), None, within), Height(0));
        while let Some(blocks) = pages.next().await? {
            for block in blocks {
                height = block.height();
                tally.add(&block);
            }
        }
        Ok((tally, height))
    }

    fn print(&self, tally: &PeriodTally, units: &UnitTable, height: Height, output: Output) -> Finished {
        let name = if self.by == ReportGrouping::Site { "site" } else { "account" };
        let head = [("from", json!(self.from.text)), ("to", json!(self.to.text)), ("height", json!(height))];
        let mut listing = Listing::begin(output.into(), &head, "lines");
        let period =
            format!("{} to {}, {}, by the chain up to height {height}", self.from.text, self.to.text, self.zone.name());
        let has_several = !units.further().is_empty();
        if output == Output::Human {
            let [before, credits, debits, after] = COLUMNS;
            match self.csv {
                Some(dialect) => {
                    remark(period);
                    let header = || match has_several {
                        true => dialect.header([name, before, credits, debits, after, "unit"]),
                        false => dialect.header([name, before, credits, debits, after]),
                    };
                    listing.item(header, || Value::Null);
                }
                None => listing.item(|| format!("{period}\n{}", text(name, COLUMNS)), || Value::Null),
            }
        }
        for unit in units.iter() {
            let (mut total, further) = (PeriodSums::default(), Some(unit).filter(|unit| *unit != units.own()));
            for (line, sums) in tally.lines(self.by, units, unit) {
                total.add(sums);
                listing.item(|| self.row(&line, sums, unit, has_several), || sums.json(name, &line, further));
            }
            if output == Output::Human && self.csv.is_none() {
                listing.item(|| self.row("all", total, unit, has_several), || Value::Null);
            }
        }
        listing.end("")
    }

    fn row(&self, line: &str, sums: PeriodSums, unit: Unit, names_unit: bool) -> String {
        match self.csv {
            Some(dialect) => {
                let [before, credits, debits, after] = sums.figures().map(|figure| dialect.sum(unit, figure));
                match names_unit {
                    true => dialect.row([dialect.text(line), before, credits, debits, after, unit.name().into()]),
                    false => dialect.row([dialect.text(line), before, credits, debits, after]),
                }
            }
            None => {
                let row = text(line, sums.figures().map(|sum| unit.signed_digits(sum)).each_ref().map(String::as_str));
                if names_unit && !unit.is_none() { format!("{row}  {}", unit.name()) } else { row }
            }
        }
    }
}

fn text(name: &str, [before, credits, debits, after]: [&str; 4]) -> String {
    format!("{name:<24}  {before:>14}  {credits:>14}  {debits:>14}  {after:>14}")
}

//! `paxbank genesis`: converts a table of customers into the genesis file of a new bank.

use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::Args;
use serde_json::{Value, json};

use super::source::{opened, shown};
use crate::cli::consent::Consent;
use crate::cli::{CommandFailure, Finished, Output, Report, remark};
use crate::input::account_sheet::{AccountSheet, Renamed, TableError, ignore_flag};
use crate::input::table::{TableOptions, parse_only};
use crate::output::render::set_totals;
use crate::types::text::{brief, printable};
use crate::types::{FurtherUnit, NodeId, Unit, UnitTable, UnitWord};
use crate::wire::clock::system_clock_ms;

const EXAMPLES: &str = "Examples:
  paxbank genesis customers.csv --nodes A,B,C --unit EUR:2 > genesis.toml      balances such as 12.50
  paxbank genesis customers.csv --nodes A,B,C --home A     accounts without a home are at A
  paxbank genesis customers.csv --nodes A,B,C --expect-total 9500 --expect-rows 120      fails unless both match
  paxbank node --genesis genesis.toml --id A ...           at every node, with the same file";

const NOTES: &str = "\
The genesis file defines the nodes and opening balances of a new bank. Each row of the input is an account and its
balance, such as alice@A,250. A header may name the columns account, home and balance in any order, so that the
account is alice and the home is A. Other columns are ignored, and listed on stderr. Cells are separated by commas,
semicolons or tabs. Balances are in the bank's unit, such as 12.50, or whole numbers without --unit.

Names that are not valid for an account are transliterated to ASCII, and reported on stderr. Ambiguous input is
rejected with its line number: for example, two rows for one account, 50 in a unit with decimals, an account without a
home site, or a total that does not add up. Titles and correct totals are skipped, and listed on stderr.

A card whose status is not known to be good gets no balance. The command asks if a status is unknown, because it cannot
load that card later, and before it leaves out expiry dates, which a genesis file cannot have. A script stops instead,
unless it passes --yes. --only names the good states, or selects a part of the list, as in paxbank open. A column that
--ignore-column names is not examined.

Exit status: 0 success, 2 usage error, an invalid row or an unanswered question.";

/// Largest number of changed names on stderr.
const RENAMED_SHOWN_MAX: usize = 20;

/// Creates the genesis file of a new bank from a CSV file or spreadsheet of balances.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct MakeGenesis {
    /// A CSV, TSV, text or spreadsheet file, or - for stdin.
    file: PathBuf,
    /// The names of all nodes, separated by commas. Their number must be odd.
    #[arg(long, value_name = "NODE,...", value_delimiter = ',', required = true)]
    nodes: Vec<NodeId>,
    /// The home site of accounts for which the file gives none.
    #[arg(long, value_name = "NODE")]
    home: Option<NodeId>,
    /// The unit of the bank and of the balances, as a name and its decimals, such as EUR:2 [default: whole numbers].
    #[arg(long, value_name = "NAME:DECIMALS")]
    unit: Option<Unit>,
    /// An additional unit and its accounts, such as 'pts-*=PTS:0'. May be repeated.
    #[arg(long, value_name = "WORD-*=UNIT", value_parser = parse_further_unit)]
    further_unit: Vec<FurtherUnit>,
    /// Give money only to the rows that have one of these values in this column, such as Status=active.
    /// May be repeated.
    #[arg(long, value_name = "TITLE=VALUE,...", value_parser = parse_only)]
    only: Vec<String>,
    /// Answer all questions with yes, such as whether hidden cells are meant. A rejected file stays rejected.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    table: TableOptions,
}

fn parse_further_unit(text: &str) -> Result<FurtherUnit, String> {
    let (accounts, unit) = text.split_once('=').ok_or("write the accounts and their unit, such as 'pts-*=PTS:0'")?;
    let word = UnitWord::from_pattern(accounts).map_err(|error| error.to_string())?;
    Ok(FurtherUnit::new(word, unit.parse::<Unit>().map_err(|error| error.to_string())?))
}

impl MakeGenesis {
    pub(in crate::cli) fn run(self, output: Output) -> Result<Finished, CommandFailure> {
        let nodes: BTreeSet<NodeId> = self.nodes.into_iter().collect();
        let units = UnitTable::new(self.unit.unwrap_or_default()).with(self.further_unit);
        units.map_err(|error| CommandFailure::usage(format!("--further-unit: {error}")))?.make_current();
        if let Some(home) = self.home.filter(|home| !nodes.contains(home)) {
            return Err(CommandFailure::usage(format!("--home: {home} is not one of the nodes in --nodes")));
        }

        let name = shown(&self.file);
        let options = TableOptions { drops_notes: true, only: self.only, now_ms: system_clock_ms(), ..self.table };
        let (input, options) = opened(&self.file, &options)?;
        let invalid = |error: TableError| CommandFailure::usage(format!("{name}, {error}"));
        let mut table = AccountSheet::read_with_options(input, &nodes, self.home, &options).map_err(invalid)?;
        table.withhold_inactive(|_| false).map_err(invalid)?;
        let genesis = table.genesis(&nodes).map_err(|error| CommandFailure::usage(format!("--nodes: {error}")))?;

        report_reading(&table, "the file has each old name in a comment");
        if let Some(left_out) = table.inactive.left_out_text() {
            remark(left_out);
        }
        if !table.notes.is_empty() {
            remark("the notes are left out, because an opening balance has none");
        }
        let doubts = [table.doubts.clone(), doubts_of_columns(&table)].concat();
        Consent::new(self.yes, output).confirm_reading(&doubts)?;

        let human = format!(
            "# The bank {}, out of {}.\n# What nobody owns yet needs an account, \
             too, such as \"treasury@{}\".\n{}",
            genesis.id(),
            printable(&name),
            nodes.iter().next().map_or("A", NodeId::as_str),
            table.toml(&nodes)
        );
        let mut json = json!({
            "cluster": genesis.id(), "accounts": genesis.balances().len(),
            "renamed": renamed_json(&table), "skipped": table.skipped.json(), "genesis": human,
            "inactive": table.inactive.json(), "left_out": table.inactive.left_out.len(),
        });
        set_totals(&mut json, genesis.totals());
        Ok(Report { human, json }.into())
    }
}

/// Returns the doubts about the columns that a genesis file has no place for.
fn doubts_of_columns(table: &AccountSheet) -> Vec<String> {
    let left_out = &table.left_out;
    let titles: BTreeSet<_> =
        left_out.expiry_titles().chain(left_out.titles_with_mixed_dates(system_clock_ms())).collect();
    let date_doubt = |title: &str| {
        format!(
            "The column {:?} seems to have expiry dates, but no account of a genesis file expires. To keep the dates, \
             import these accounts later with paxbank open. If the dates do not matter, pass {}.",
            brief(title, 40),
            ignore_flag(title)
        )
    };

    titles.into_iter().map(date_doubt).chain(table.unknown_states()).collect()
}

/// Prints the warnings about a table and its first changed names on stderr. `hint` says where the other names are.
pub(super) fn report_reading(table: &AccountSheet, hint: &str) {
    for warning in table.warnings() {
        remark(warning);
    }
    let renamed = table.renamed();
    for renamed in renamed.iter().take(RENAMED_SHOWN_MAX) {
        let written = printable(&renamed.written);
        remark(format_args!("line {}: \"{written}\" becomes {}", renamed.line, renamed.account));
    }
    if renamed.len() > RENAMED_SHOWN_MAX {
        remark(format_args!("and {} more; {hint}", renamed.len() - RENAMED_SHOWN_MAX));
    }
}

pub(super) fn renamed_json(table: &AccountSheet) -> Value {
    let json = |Renamed { line, written, account, .. }: &Renamed| json!({ "line": line, "written": written, "account": account });
    table.renamed().into_iter().map(json).collect()
}

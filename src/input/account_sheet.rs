//! Reads new accounts from a table of customers and balances, as a spreadsheet saves it.

mod arithmetic;
mod card_names;
mod card_numbers;
mod columns;
mod inactive;
mod left_out;
mod name_forms;
mod other_names;
mod qualifiers;
mod reader;
mod rows;
mod states;
mod sums;
mod suspects;
mod words;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::io::Read;

pub(crate) use self::card_names::BetterName;
pub(crate) use self::card_numbers::{CODE_LENGTH_MIN, is_bare_number, is_lower_case_code, number_after_word};
use self::inactive::InactiveRows;
use self::left_out::LeftOutColumns;
pub(crate) use self::left_out::ignore_flag;
pub(crate) use self::other_names::OtherName;
use self::other_names::OtherNames;
use self::reader::TableReader;
pub(crate) use self::rows::former_account;
pub(crate) use self::suspects::SuspectedSum;
use crate::input::genesis_file::beginning;
use crate::input::table::{ColumnUses, RoundNumber, SkippedRows, TableOptions, as_text, repaired_spellings};
use crate::ledger::{Genesis, GenesisError, ZoneName};
use crate::types::names::error::{EMAIL_ADVICE, is_email_address};
use crate::types::text::printable;
use crate::types::text_file::TextError;
use crate::types::{AccountId, Amount, NodeId, Unit, UnitTable};

/// An error in the table of a new bank.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {what}")]
#[non_exhaustive]
pub struct TableError {
    /// Number of the line, from 1 on.
    pub line: u64,
    /// The reason and advice.
    pub what: String,
}

/// An account whose name differs from the one in the table, because that is not a valid name.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Renamed {
    /// Number of the line, from 1 on.
    pub line: u64,
    /// The name in the table.
    pub written: String,
    /// The account.
    pub account: AccountId,
    /// The name in the table, without its home.
    name: String,
}

/// A row that may have named another account before, because its accents are garbled, or because an earlier release
/// ignored the formats and the merged cells of a workbook.
#[derive(Debug)]
pub(crate) struct RespelledRow {
    pub(crate) line: u64,
    pub(crate) account: AccountId,
    pub(crate) former: AccountId,
}

/// The cells of a row about the end and the refill of its account. The bank's rules determine how they are read.
#[derive(Debug)]
pub(crate) struct ScheduleCells {
    pub(crate) line: u64,
    pub(crate) account: AccountId,
    /// `None` if the table has no such column.
    pub(crate) expires: Option<String>,
    /// The zone that the title of that column names.
    pub(crate) expires_zone: Option<ZoneName>,
    /// True if the table has the column `refill to`, in which an empty cell means no refill.
    pub(crate) names_refill: bool,
    /// True if the table has a column of balances.
    pub(crate) has_balance: bool,
    pub(crate) refill_to: Option<Amount>,
    pub(crate) refill_every: Option<String>,
    pub(crate) refill_from: Option<String>,
    pub(crate) refill_start: Option<String>,
    pub(crate) refill_next: Option<String>,
}

/// The accounts of a table.
#[derive(Debug, Default)]
pub struct AccountSheet {
    /// The accounts with their balances, in the order of the table.
    accounts: Vec<(AccountId, Amount)>,
    pub(crate) line_by_account: BTreeMap<AccountId, u64>,
    renamed: BTreeMap<AccountId, Renamed>,
    /// The texts in the column note, which may be too long for a payment.
    pub(crate) notes: BTreeMap<AccountId, String>,
    pub(crate) schedules: Vec<ScheduleCells>,
    /// The sums of the balances, by the name of their unit.
    pub(crate) totals: BTreeMap<String, (Unit, Amount)>,
    /// The balances that [`Self::take_balances`] has removed from these sums.
    taken: Vec<(AccountId, Amount)>,
    pub(crate) columns: ColumnUses,
    pub(crate) left_out: LeftOutColumns,
    /// Empty until [`Self::withhold_inactive`] has judged the rows.
    pub(crate) inactive: InactiveRows,
    pub(crate) skipped: SkippedRows,
    /// Sentences about doubtful readings, which the user must confirm.
    pub(crate) doubts: Vec<String>,
    pub(crate) respelled: Vec<RespelledRow>,
    pub(crate) other_names: OtherNames,
    /// The first names that a spreadsheet may have rounded, although the table does not prove it.
    pub(crate) doubtful: Vec<(RoundNumber, AccountId)>,
    /// True if all names have points between their thousands. Only accounts that exist may be named so.
    pub(crate) has_dotted_numbers: bool,
    /// The prefix that bare card numbers have got, or an empty text.
    pub(crate) prefix: String,
    /// The accounts whose cells lack that prefix.
    prefixed: BTreeSet<AccountId>,
    /// The rows that are probably sums. Only accounts that are already loaded may have such a row.
    pub(crate) suspected_sums: Vec<SuspectedSum>,
    /// The rows whose amounts match a sum, perhaps by coincidence.
    possible_sums: Vec<SuspectedSum>,
    /// True if some accounts are listed below a header without a column of balances.
    pub(crate) lacks_balances: bool,
    /// Sentences about lines and amounts that could be read in another way.
    reading_warnings: Vec<String>,
    /// A sentence about unused columns that may have expiry dates.
    pub(crate) expiry_hint: Option<String>,
}

impl AccountSheet {
    /// Reads a table. Accounts are written as `alice@A`, or as `alice` with a column for the home. `home` is the home
    /// of all other accounts.
    ///
    /// # Errors
    /// The first row that is invalid or ambiguous.
    pub fn read(input: impl Read, nodes: &BTreeSet<NodeId>, home: Option<NodeId>) -> Result<Self, TableError> {
        Self::read_with_options(input, nodes, home, &TableOptions { drops_notes: true, ..TableOptions::default() })
    }

    /// Reads a file that may be a workbook as `paxbank open` does, for tests.
    ///
    /// # Errors
    /// Returns the error message of that command.
    #[doc(hidden)]
    pub fn read_workbook(file: Vec<u8>, nodes: &BTreeSet<NodeId>, visible_only: bool) -> Result<Self, String> {
        let options = TableOptions { allows_schedules: true, visible_only, ..TableOptions::default() };
        let (input, options) = as_text(Box::new(std::io::Cursor::new(file)), &options)?;
        Self::read_with_options(input, nodes, None, &options).map_err(|error| error.to_string())
    }

    pub(crate) fn read_with_options(
        input: impl Read,
        nodes: &BTreeSet<NodeId>,
        home: Option<NodeId>,
        options: &TableOptions,
    ) -> Result<Self, TableError> {
        let options = TableOptions { nodes: nodes.clone(), ..options.clone() };
        let (input, options) = options
            .look_ahead(input, |input, options| TableReader::new(nodes, home, &options).find_decimal_marks(input))
            .map_err(|error| TableError { line: 1, what: format!("the file cannot be read: {error}") })?;

        let table = TableReader::new(nodes, home, &options).read(input)?;
        if options.may_name_existing_accounts {
            return Ok(table);
        }
        match table.accounts.first() {
            Some((first, _)) if table.has_dotted_numbers => Err(table.dotted_number_error(*first)),
            _ => table.check_not_garbled().map(|()| table),
        }
    }

    /// Fails if a row has the name of another one with garbled accents.
    pub(crate) fn check_not_garbled(&self) -> Result<(), TableError> {
        for RespelledRow { line, account, former } in &self.respelled {
            if let Some(other) = self.renamed.get(former)
                && repaired_spellings(self.spelling(account)).contains(&other.name)
            {
                let what = format!("this row has the name of line {} with garbled accents", other.line);
                return Err(TableError { line: *line, what });
            }
        }
        Ok(())
    }

    /// Returns sentences about the parts of the table that may not have been read as its author expects.
    pub(crate) fn warnings(&self) -> impl Iterator<Item = String> {
        let address = self.renamed().into_iter().find(|renamed| is_email_address(&renamed.name));
        let address = address.map(|renamed| format!("line {}: {EMAIL_ADVICE}", renamed.line));
        let reading = self.reading_warnings.iter().chain(&self.expiry_hint).cloned();
        let no_balances = "there is no column balance, so nothing is loaded; to name one, add --column balance=TITLE";
        let reading = reading.chain(self.lacks_balances.then(|| no_balances.to_owned()));
        let skipped = self.skipped.sentences().into_iter();
        let names = [address, self.prefixed_words_warning(), self.scanner_warning()].into_iter().flatten();
        let rows = skipped.chain(self.columns.left_out()).chain(reading).chain(self.sum_warnings());
        rows.chain(names).chain(self.state_warnings())
    }

    /// Returns the error for an account of a table that [`Self::has_dotted_numbers`].
    pub(crate) fn dotted_number_error(&self, account: AccountId) -> TableError {
        let name = account.name().strip_prefix(&self.prefix).unwrap_or(account.name());
        let what = format!(
            "{name:?} has points between its thousands, so no card would match its account. Write {} in a column that \
             is formatted as text, or write '{name} if the points are part of the name",
            name.replace('.', "")
        );
        TableError { line: self.line_by_account[&account], what }
    }

    /// Returns the name of an account as the table spells it, without its home.
    pub(crate) fn spelling<'a>(&'a self, account: &'a AccountId) -> &'a str {
        self.renamed.get(account).map_or(account.name(), |renamed| &renamed.name)
    }

    /// Returns the accounts with their balances, in the order of the table.
    pub(crate) fn accounts(&self) -> &[(AccountId, Amount)] {
        &self.accounts
    }

    /// Sets the balances of some accounts to 0. Returns those that had money, with their former balances.
    pub(crate) fn take_balances(&mut self, is_wanted: impl Fn(AccountId) -> bool) -> Vec<(AccountId, Amount)> {
        let mut taken = Vec::new();
        for (account, balance) in &mut self.accounts {
            if let Some((_, total)) = self.totals.get_mut(Unit::of(*account).name())
                && *balance > Amount::ZERO
                && is_wanted(*account)
            {
                *total = Amount::new(total.units() - balance.units());
                taken.push((*account, std::mem::take(balance)));
            }
        }

        self.taken.extend(&taken);
        taken
    }

    /// Returns the accounts whose names differ from those in the table, in the order of the table.
    pub fn renamed(&self) -> Vec<&Renamed> {
        let mut renamed: Vec<_> = self.renamed.values().collect();
        renamed.sort_by_key(|renamed| renamed.line);
        renamed
    }

    /// Returns the genesis of a bank with these accounts and those of the nodes, which are empty if the table does not
    /// name them.
    ///
    /// # Errors
    /// The nodes or the balances are invalid.
    pub fn genesis(&self, nodes: &BTreeSet<NodeId>) -> Result<Genesis, GenesisError> {
        let own = nodes.iter().map(|node| (AccountId::of_node(*node), Amount::ZERO));
        let opening = own.chain(self.accounts.iter().copied());
        Genesis::with_units(nodes.iter().copied(), opening, &UnitTable::current())
    }

    /// Returns the text of a genesis file with the same accounts.
    pub fn toml(&self, nodes: &BTreeSet<NodeId>) -> String {
        let units = UnitTable::current();
        let mut text = beginning(nodes, &units);
        let mut line = |account: AccountId, amount: Amount, comment: String| {
            // Writing to a string cannot fail.
            let _ = writeln!(text, "{:?} = {}{comment}", account.to_string(), units.of(account).digits(amount));
        };
        let listed: BTreeSet<_> = self.accounts.iter().map(|(account, _)| *account).collect();
        let own = nodes.iter().map(|node| AccountId::of_node(*node)).filter(|account| !listed.contains(account));
        for account in own {
            line(account, Amount::ZERO, String::new());
        }
        for (account, amount) in &self.accounts {
            let written = self.renamed.get(account).map(|renamed| format!(" # {}", printable(&renamed.written)));
            line(*account, *amount, written.unwrap_or_default());
        }
        text
    }
}

impl From<TextError> for TableError {
    fn from(TextError { line, fault }: TextError) -> Self {
        Self { line, what: fault.to_string() }
    }
}

#[cfg(test)]
mod tests;

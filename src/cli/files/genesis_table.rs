//! Reads new accounts from a table of customers and balances, as a spreadsheet saves it.

mod sums;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::io::Read;

use self::sums::RowSums;
use crate::cli::files::genesis_file::beginning;
use crate::cli::files::table::{
    Amounts, Cell, CellContent, Column, ColumnCount, Header, Identifiers, Separator, cells, heading, is_empty,
    split_number, without_margins,
};
use crate::ledger::{Genesis, GenesisError};
use crate::types::text::printable;
use crate::types::text_file::{TextError, TextReader};
use crate::types::{AccountId, Amount, NodeId, Unit, UnitTable};

/// Maximum length of a row in bytes.
const ROW_BYTES_MAX: usize = 64 << 10;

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
}

/// The accounts of a table.
#[derive(Debug, Default)]
pub struct GenesisTable {
    /// The accounts with their balances, in the order of the table.
    accounts: Vec<(AccountId, Amount)>,
    renamed: BTreeMap<AccountId, Renamed>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum GenesisColumnKind {
    Account,
    Home,
    Balance,
    Note,
}

const COLUMNS: [Column<GenesisColumnKind>; 4] = [
    Column {
        kind: GenesisColumnKind::Account,
        names: &[
            "account",
            "name",
            "accountname",
            "customer",
            "customername",
            "client",
            "holder",
            "owner",
            "card",
            "cardnumber",
        ],
        number: ColumnCount::One,
        // Some customers have a # in their names.
        content: CellContent::Text,
    },
    Column {
        kind: GenesisColumnKind::Home,
        names: &["home", "homenode", "node", "branch"],
        number: ColumnCount::AtMostOne,
        content: CellContent::Name,
    },
    Column {
        kind: GenesisColumnKind::Balance,
        names: &["balance", "openingbalance", "opening", "amount", "sum"],
        number: ColumnCount::One,
        content: CellContent::Amount,
    },
    Column {
        kind: GenesisColumnKind::Note,
        names: &["note", "notes", "comment", "comments", "description", "remark", "remarks", "text"],
        number: ColumnCount::Any,
        content: CellContent::Text,
    },
];

/// Message for a row whose balance is the sum of others.
const SUM: &str = "is this the sum of the rows above, and no account? delete it, or move it up if it is an account";

/// The cells of a row that define an account.
struct Row<'a> {
    account: Cell<'a>,
    home: Option<Cell<'a>>,
    balance: Cell<'a>,
    separator: Separator,
}

/// The account in a row.
struct OpeningAccount {
    account: AccountId,
    balance: Amount,
    /// Its name in the table.
    written: String,
    is_renamed: bool,
    /// True if the row names the home of the account.
    has_home: bool,
}

impl GenesisTable {
    /// Reads a table. Accounts are written as `alice@A`, or as `alice` with a column for the home. `home` is the home
    /// of all other accounts.
    ///
    /// # Errors
    /// The first row that is invalid or ambiguous.
    pub fn read(input: impl Read, nodes: &BTreeSet<NodeId>, home: Option<NodeId>) -> Result<Self, TableError> {
        let (mut lines, mut reader) = (TextReader::new(input, ROW_BYTES_MAX), TableReader::new(nodes, home));
        while let Some(line) = lines.next_line()? {
            let number = line.number();
            // Notes may be in any code page, but names may not.
            let text = String::from_utf8_lossy(line.bytes());
            match reader.read_row(number, &text) {
                Ok(Some(opening)) => {
                    if opening.written.contains(char::REPLACEMENT_CHARACTER) {
                        line.text()?;
                    }
                    reader.add(number, opening).map_err(|what| TableError { line: number, what })?;
                }
                Ok(None) => reader.check_nothing_above_header()?,
                Err(what) => {
                    line.text()?;
                    let text = text.into_owned();
                    let what = reader.advice_on_heading(&text, &mut lines).unwrap_or(what);
                    return Err(TableError { line: number, what });
                }
            }
        }
        reader.finish()
    }

    /// Returns the accounts with their balances, in the order of the table.
    pub(crate) fn accounts(&self) -> &[(AccountId, Amount)] {
        &self.accounts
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
        Genesis::with_units(nodes.iter().copied(), opening, &UnitTable::spoken(UnitTable::clone))
    }

    /// Returns the text of a genesis file with the same accounts.
    pub fn toml(&self, nodes: &BTreeSet<NodeId>) -> String {
        let units = UnitTable::spoken(UnitTable::clone);
        let mut text = beginning(nodes, &units);
        let mut line = |account: AccountId, amount: Amount, comment: String| {
            // Writing to a string cannot fail.
            let _ = writeln!(text, "{:?} = {}{comment}", account.to_string(), units.of(account).digits(amount));
        };
        let listed: BTreeSet<_> = self.accounts.iter().map(|(account, _)| *account).collect();
        let own = nodes.iter().map(|node| AccountId::of_node(*node)).filter(|account| !listed.contains(account));
        own.for_each(|account| line(account, Amount::ZERO, String::new()));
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

/// A table that is being read.
struct TableReader<'a> {
    nodes: &'a BTreeSet<NodeId>,
    /// The home of accounts that name none.
    home: Option<NodeId>,
    header: Option<Header<GenesisColumnKind>>,
    /// The line of the first header.
    header_line: Option<u64>,
    table: GenesisTable,
    line_by_account: BTreeMap<AccountId, u64>,
    names: Identifiers,
    balances: Amounts,
    /// The sums of the rows, by the name of their unit.
    sums: BTreeMap<String, RowSums>,
    /// The line of the last account, if its balance may be the sum of the others.
    last_sum: Option<u64>,
}

impl<'a> TableReader<'a> {
    fn new(nodes: &'a BTreeSet<NodeId>, home: Option<NodeId>) -> Self {
        let (header, header_line, table, line_by_account, sums, last_sum) = Default::default();
        let (names, balances) = (Identifiers::new("name"), Amounts::default());
        Self { nodes, home, header, header_line, table, line_by_account, names, balances, sums, last_sum }
    }

    /// Returns the account in a row, or `None` for an empty row, a comment, or a header, which is kept for the rows
    /// below.
    fn read_row(&mut self, line: u64, text: &str) -> Result<Option<OpeningAccount>, String> {
        // A header cannot be an account, because it has no amount.
        if let Some(header) = Header::read(text, &COLUMNS) {
            self.header = Some(header?);
            self.header_line.get_or_insert(line);
            self.balances.next_table();
            return Ok(None);
        }
        let Some(row) = row(text, self.header.as_ref())? else { return Ok(None) };
        let account = account(&row, self.nodes, self.home);
        let unit = account.as_ref().map_or_else(|_| Unit::spoken(), |(account, _)| Unit::of(*account));
        let amount = without_apostrophe(&row.balance.text);
        let balance = self.balances.read(line, unit, amount);
        // The name of a sum has no unit. Its amount may be in that of the row above.
        let above = self.table.accounts.last().map(|(account, _)| Unit::of(*account)).filter(|above| *above != unit);
        let in_unit_above = above.and_then(|above| Some((above, above.read(amount).ok()?)));
        for (unit, balance) in balance.iter().map(|balance| (unit, *balance)).chain(in_unit_above) {
            let sums = self.sums_in(unit);
            if account.is_err() && sums.is_sum(balance, false) || is_total(&row.account.text) && balance == sums.all {
                return Err(SUM.to_owned());
            }
        }
        let (account, is_renamed) = account?;
        let balance = balance.map_err(|error| format!("{account}: {error}"))?;
        let has_home = row.home.is_some() || row.account.text.contains('@');
        Ok(Some(OpeningAccount { account, balance, written: row.account.text.into_owned(), is_renamed, has_home }))
    }

    fn add(&mut self, line: u64, opening: OpeningAccount) -> Result<(), String> {
        let OpeningAccount { account, balance, written, is_renamed, has_home } = opening;
        if let Some(before) = self.line_by_account.insert(account, line) {
            return Err(format!(
                "{written:?} is the account {account}, as line {before} is; keep one, or give one another name"
            ));
        }
        // Spreadsheets do not change a name with its home, because that is neither a number nor a day.
        if !written.contains('@') {
            self.names.add(line, &written)?;
        }
        let sums = self.sums_in(Unit::of(account));
        let is_sum = sums.is_sum(balance, has_home);
        sums.add(balance)?;
        self.last_sum = is_sum.then_some(line);
        self.table.accounts.push((account, balance));
        if is_renamed {
            self.table.renamed.insert(account, Renamed { line, written, account });
        }
        Ok(())
    }

    fn sums_in(&mut self, unit: Unit) -> &mut RowSums {
        self.sums.entry(unit.name().to_owned()).or_default()
    }

    /// Fails if the first account is above the header. It may be a title such as `Customers 2026`.
    fn check_nothing_above_header(&self) -> Result<(), TableError> {
        let first = self.table.accounts.first().map(|(account, _)| self.line_by_account[account]);
        match first.zip(self.header_line) {
            Some((line, header)) if line < header => {
                let what = format!("this stands above the header in line {header}; delete it, or move it below");
                Err(TableError { line, what })
            }
            _ => Ok(()),
        }
    }

    /// Returns advice for an invalid row that may be a title, or a header in another language.
    fn advice_on_heading(&self, text: &str, below: &mut TextReader<impl Read>) -> Option<String> {
        if self.header.is_some() || self.table.accounts.len() > 1 {
            return None;
        }
        let shown: String = text.trim().chars().take(60).collect();
        heading(text, below, &COLUMNS).map(|advice| format!("{shown:?} is not an account with its balance; {advice}"))
    }

    /// Returns the table, unless a whole column shows a mistake.
    fn finish(mut self) -> Result<GenesisTable, TableError> {
        let ambiguous = self.balances.end().map(|(line, error)| (line, error.to_string()));
        let sum = self.last_sum.map(|line| (line, SUM.to_owned()));
        let empty = || (1, "the table has no accounts; write rows such as alice@A,250".to_owned());
        let mistake = ambiguous.or(sum).or(self.names.changed()).or(self.table.accounts.is_empty().then(empty));
        mistake.map_or(Ok(self.table), |(line, what)| Err(TableError { line, what }))
    }
}

/// Splits a row into its cells. Returns `None` for an empty row or a comment.
fn row<'a>(text: &'a str, header: Option<&Header<GenesisColumnKind>>) -> Result<Option<Row<'a>>, String> {
    if is_empty(text) {
        return Ok(None);
    }
    let no_row = || {
        let shown: String = text.trim().chars().take(60).collect();
        format!(
            "{shown:?} is not an account with its balance; write alice@A,250, or begin with a header such as \
             account,home,balance"
        )
    };
    let separator = Separator::of(text);
    let Some(header) = header else {
        let cells = cells(text, separator, |_| false)?;
        return match without_margins(&cells) {
            [] => Ok(None),
            [account, rest @ .., balance] if rest.len() < 2 && balance.text.contains(|c: char| c.is_ascii_digit()) => {
                let home = rest.first().filter(|home| !home.text.is_empty()).cloned();
                Ok(Some(Row { account: account.clone(), home, balance: balance.clone(), separator }))
            }
            _ => Err(no_row()),
        };
    };
    let cells = header.cells(text)?;
    if cells.iter().all(|cell| cell.text.is_empty()) {
        return Ok(None);
    }
    let cell = |kind| header.position(kind).and_then(|at| cells.get(at)).filter(|cell| !cell.text.is_empty()).cloned();
    match (cell(GenesisColumnKind::Account), cell(GenesisColumnKind::Balance)) {
        (Some(account), Some(balance)) => {
            Ok(Some(Row { account, home: cell(GenesisColumnKind::Home), balance, separator }))
        }
        (None, _) => Err("the account is missing; write its name, or delete the row".to_owned()),
        (Some(account), None) => {
            Err(format!("the balance of {:?} is missing; write 0 for an empty account", account.text))
        }
    }
}

/// Returns the text of a cell without the apostrophe that only marks it as text.
fn without_apostrophe(text: &str) -> &str {
    text.strip_prefix('\'').unwrap_or(text)
}

/// Returns the account in a row, and true if its name had to be changed.
fn account(row: &Row<'_>, nodes: &BTreeSet<NodeId>, home: Option<NodeId>) -> Result<(AccountId, bool), String> {
    let node = |text: &str| {
        let found = nodes.iter().find(|node| node.as_str() == text).copied();
        let all = nodes.iter().map(NodeId::as_str).collect::<Vec<_>>().join(", ");
        found.ok_or_else(|| format!("the home {text:?} is none of the nodes {all}; write one of them"))
    };
    let written = without_apostrophe(&row.account.text);
    // In alice@1,1,000 the second cell is not a home, but a part of the balance.
    let parted = row.home.as_ref().and_then(|home| split_number(home, &row.balance, row.separator));
    let parted = parted.map(|(balance, instead)| {
        format!("the balance {balance:?} has a comma between its digits; write {instead}, if it means that")
    });
    let has_zero = row.balance.text.len() > 1 && row.balance.text.starts_with('0');
    let named = match (row.home.as_ref().map(|home| node(&home.text)), parted) {
        (Some(Err(_)), Some(parted)) => return Err(parted),
        (Some(_), Some(parted)) if written.contains('@') || has_zero => return Err(parted),
        (named, _) => named.transpose()?,
    };
    let (name, home) = match written.rsplit_once('@') {
        Some((name, home)) => {
            let home = node(home.trim())?;
            if named.is_some_and(|named| named != home) {
                return Err(format!("{written:?} names another home than the column home; keep one of the two"));
            }
            (name, home)
        }
        None => match named.or_else(|| node(written).ok()).or(home) {
            Some(home) => (written, home),
            None if nodes.len() == 1 => (written, node(nodes.iter().next().map_or("", NodeId::as_str))?),
            None => {
                return Err(format!(
                    "{written:?} has no home; write it as NAME@NODE, add a column home, or give all such accounts one with \
                     --home"
                ));
            }
        },
    };
    if let Ok(account) = AccountId::new(name, home) {
        return Ok((account, false));
    }
    let plain = plain(name);
    if plain.is_empty() {
        return Err(format!("{written:?} has no letter that a name may have; names are ASCII letters and digits"));
    }
    AccountId::new(&plain, home).map(|account| (account, true)).map_err(|error| error.to_string())
}

/// Returns a name in ASCII letters and digits, with a dash for all other characters between them.
fn plain(name: &str) -> String {
    let ascii = deunicode::deunicode(name);
    let words = ascii.split(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '_' | '.'));
    words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join("-")
}

fn is_total(name: &str) -> bool {
    let name = name.split('@').next().unwrap_or_default().trim_end_matches(':').to_lowercase();
    matches!(name.as_str(), "total" | "totals" | "sum" | "grand total")
}

#[cfg(test)]
#[path = "genesis_table_tests.rs"]
mod tests;

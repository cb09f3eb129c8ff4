//! The flags that say how a table is read.

use std::collections::BTreeSet;
use std::sync::Arc;

use clap::Args;
use encoding_rs::{Encoding, UTF_8};

use super::columns::{is_title, is_title_among};
use super::control::ControlTotals;
use super::workbook::Sheet;
use super::{DateOrder, Denomination, ProvenMark};
use crate::types::{AccountId, NameError, NodeId};

/// Facts about a table that its header does not tell.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TableOptions {
    /// The encoding of a text file without a byte order mark, such as windows-1252 or shift_jis [default: utf-8].
    #[arg(long, value_name = "LABEL", value_parser = parse_encoding)]
    pub encoding: Option<&'static Encoding>,
    /// The sheet of a workbook, if several have rows.
    #[arg(long, value_name = "NAME")]
    pub sheet: Option<String>,
    /// Leaves out the hidden and filtered rows and columns of a workbook.
    #[arg(long)]
    pub visible_only: bool,
    /// Reads the column with this title as COLUMN, such as amount=Betrag. May be repeated.
    #[arg(long = "column", value_name = "COLUMN=TITLE", value_parser = parse_choice)]
    pub chosen: Vec<ColumnChoice>,
    /// Leaves out the columns with these titles.
    #[arg(long = "ignore-column", value_name = "TITLE,...", value_delimiter = ',')]
    pub ignored: Vec<String>,
    /// The unit of the amounts in the file: with EUR, 25 is 25.00 EUR; with cents, it is 0.25 EUR.
    #[arg(long, value_name = "UNIT|cents")]
    pub amounts_in: Option<Denomination>,
    #[command(flatten)]
    pub control: ControlTotals,
    /// The cells of the sheet, if the file is a workbook.
    #[arg(skip)]
    pub cells: Option<Arc<Sheet>>,
    /// The nodes of the bank, which tell accounts from the words of a title. Empty if they are not known.
    #[arg(skip)]
    pub nodes: BTreeSet<NodeId>,
    /// The home of the accounts that a table of payments names without one.
    #[arg(skip)]
    pub payments_home: Option<NodeId>,
    /// The decimal marks of the tables in the file, if it was read before.
    #[arg(skip)]
    pub decimal_marks: Vec<ProvenMark>,
    /// True if the file is only read to find these marks. A doubtful amount is no error then.
    #[arg(skip)]
    pub only_finds_marks: bool,
    /// True if a cell of a transfer may have a list of accounts.
    #[arg(skip)]
    pub allows_lists: bool,
    /// True if transfers have no amounts, because a flag replaces them.
    #[arg(skip)]
    pub lacks_amounts: bool,
    /// True if the column `at` leaves the payers of a transfer as they are, because the caller chooses their parts.
    #[arg(skip)]
    pub leaves_payers: bool,
    /// True if a table of accounts may have columns for ends and refills.
    #[arg(skip)]
    pub allows_schedules: bool,
    /// True if a table of accounts needs no column of balances.
    #[arg(skip)]
    pub may_omit_amounts: bool,
    /// True if the caller checks names such as `6.004.711`, and rows that look like sums, against a ledger.
    #[arg(skip)]
    pub may_name_existing_accounts: bool,
    /// True if the caller does not use the notes.
    #[arg(skip)]
    pub drops_notes: bool,
    /// The prefix for bare card numbers in a table of accounts.
    #[arg(skip)]
    pub prefix: String,
    /// The `--only` flags for a table of accounts.
    #[arg(skip)]
    pub only: Vec<String>,
    /// The current time, in milliseconds since 1970. A date that marks a card as dead must be in the past.
    #[arg(skip)]
    pub now_ms: u64,
    /// The order of day and month in such dates, if the user has named it.
    #[arg(skip)]
    pub date_order: Option<DateOrder>,
}

/// A column that the user has named.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ColumnChoice {
    /// The name that the bank has for the column.
    pub name: String,
    /// The cell of the header.
    pub title: String,
}

fn parse_choice(text: &str) -> Result<ColumnChoice, &'static str> {
    match text.split_once('=').map(|(name, title)| (name.trim(), title.trim())) {
        Some((name, title)) if !name.is_empty() && !title.is_empty() => {
            Ok(ColumnChoice { name: name.to_owned(), title: title.to_owned() })
        }
        _ => Err("write the column and its title in the header, such as amount=Betrag"),
    }
}

fn parse_encoding(label: &str) -> Result<&'static Encoding, &'static str> {
    Encoding::for_label_no_replacement(label.as_bytes())
        .ok_or("unknown encoding. Use a WHATWG label, such as windows-1252, windows-1250, macintosh or shift_jis")
}

impl TableOptions {
    /// Returns the encoding that the user has named, unless it is the default. The text of a workbook is always UTF-8.
    pub(super) fn named_encoding(&self) -> Option<&'static Encoding> {
        self.encoding.filter(|encoding| *encoding != UTF_8 && self.cells.is_none())
    }

    /// Reads the payer or the payee of a payment. The name of a node is always that node's own account.
    pub(crate) fn read_account(&self, text: &str) -> Result<AccountId, NameError> {
        let is_complete = || text.contains('@') || self.nodes.iter().any(|node| node.as_str() == text);
        match self.payments_home {
            Some(home) if !is_complete() => AccountId::new(text, home),
            _ => text.parse(),
        }
    }

    /// Returns true if a flag is about the columns.
    pub(crate) fn names_columns(&self) -> bool {
        !self.chosen.is_empty() || !self.ignored.is_empty()
    }

    /// Returns true if a flag is about the column with this title.
    pub(crate) fn names_column(&self, title: &str) -> bool {
        self.chosen.iter().map(|choice| &choice.title).chain(&self.ignored).any(|given| is_title(given, title))
    }

    /// Returns the `--column` flag for one of a header's `titles`.
    pub(super) fn choice_for(&self, title: &str, titles: &[String]) -> Option<&ColumnChoice> {
        self.chosen.iter().find(|choice| is_title_among(&choice.title, title, titles))
    }

    /// Fails if the flags name columns. For a file that has turned out to have no header.
    pub(crate) fn check_without_header(&self) -> Result<(), String> {
        match self.chosen.first() {
            Some(ColumnChoice { title, .. }) => Err(format!("no header has the column {title:?}; correct --column")),
            None if !self.only.is_empty() => Err("--only needs a header, such as card,balance,status".to_owned()),
            None => Ok(()),
        }
    }
}

//! Reads rows of tables as people save them: with commas, semicolons, tabs, vertical bars or blanks between cells.
//!
//! The crate `csv` is not used, because it lacks the checks that protect money. It does not tell which cells had
//! quotes, lets an unclosed quote swallow the rows below, and knows neither aligned columns nor comments after a cell.
//!
//! - [`RowReader`] returns the text of each row, also if it has several lines. `decoding` notices a wrong encoding.
//! - [`Separator::of`] finds the separator of a row, and [`cells`] splits the row into [`Cell`]s.
//! - [`Header`] reads a first row that names the [`Column`]s of a [`Layout`], and finds their cells in the other rows.
//!   [`TableOptions`] are the flags that name further ones.
//! - [`Amounts`] reads a column of amounts, in the [`Denomination`] that its title or a flag names.
//!   [`RivalColumns`] notices if another column may have the right amounts.
//! - [`Dates`] reads a column of dates, and [`DateColumns`] notices unknown columns that have dates.
//! - [`as_text`] turns the sheet of a workbook into such rows, and [`SheetReader`] applies the formats of its cells.
//! - [`RowReader::skip_titles`] and [`Totals`] skip the rows that are not data, which [`SkippedRows`] lists.
//!   [`Totals`] also checks that the totals of the file and of the flags cover all other rows.
//! - [`Identifiers`] notices values that a spreadsheet has changed, and [`number_spelled_by`] compares spellings.

use std::borrow::Cow;
use std::collections::BTreeSet;

use crate::output::csv::{begins_with_month, is_error, is_formula, is_misread};
use crate::types::currency::is_currency;
use crate::types::{NodeId, Unit};

mod amounts;
mod column_uses;
mod columns;
mod control;
mod date_columns;
mod date_text;
mod dates;
mod decoding;
mod denomination;
mod header;
mod identifier_form;
mod identifiers;
mod long_numbers;
mod marks;
mod options;
mod prompt_output;
mod rivals;
mod row_reader;
mod sheet_reader;
mod shown_dates;
mod shown_numbers;
mod skipped;
mod spellings;
mod sum_labels;
mod titles;
mod totals;
mod wanted_values;
mod workbook;

pub(crate) use amounts::{Amounts, CellAmountError, StatedBalance};
pub(crate) use column_uses::ColumnUses;
pub(crate) use columns::{CellContent, CellRole, Column, ColumnCount, ColumnKind, Fallback, Layout};
pub(crate) use date_columns::{DateColumns, split_date_title};
pub(crate) use dates::{DateOrder, Dates, days_in, is_between_1970_and, is_damaged_date, is_month, is_never};
pub(crate) use denomination::Denomination;
pub(crate) use header::{Header, heading};
pub(crate) use identifier_form::{check_not_destroyed, is_changed};
pub(crate) use identifiers::Identifiers;
pub(crate) use long_numbers::{DIGITS_KEPT, RoundNumber, may_be_rounded};
pub(crate) use marks::ProvenMark;
pub(crate) use options::TableOptions;
pub(crate) use rivals::RivalColumns;
pub(crate) use row_reader::{RowReader, RowText};
pub(crate) use sheet_reader::SheetReader;
use shown_numbers::ShownNumber;
pub(crate) use skipped::SkippedRows;
pub(crate) use spellings::{garbled_spelling, number_spelled_by, repaired_spellings, usual_spellings};
pub(crate) use sum_labels::SumLabel;
pub(crate) use totals::{TotalSource, Totals, TotalsCandidate};
pub(crate) use wanted_values::{WantedValue, WantedValues, parse_only};
pub(crate) use workbook::as_text;
use workbook::check_readable;

/// The error for a row that ends within a cell.
const OPEN_QUOTE: &str =
    "a quoted cell is not closed in this line. Write the row on one line, and use \"\" for a quote inside a cell";

/// The text that PostgreSQL and MySQL write for an empty cell.
pub(crate) const NULL_MARK: &str = "\\N";

/// The characters that may stand between cells, apart from blanks.
pub(crate) const SEPARATORS: [char; 4] = [',', ';', '\t', '|'];

/// The separator between the cells of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Separator {
    Character(char),
    Blanks,
}

/// A cell, without the blanks and quotes around it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cell<'a> {
    pub text: Cow<'a, str>,
    pub is_quoted: bool,
    pub kind: CellType,
}

/// The type of a cell. Only a workbook has others than text.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum CellType {
    #[default]
    Text,
    /// A text that was typed with an apostrophe before it, so that no spreadsheet has changed it.
    TypedText,
    /// A number in a column of amounts. The text of the cell is its value, with a point before the decimals.
    Number(Box<ShownNumber>),
    /// An identifier that has lost the grouping or the zero decimals of its format. Holds the text with them.
    Ungrouped(Box<str>),
}

impl<'a> Cell<'a> {
    /// Returns a text that had no quotes around it.
    pub(crate) fn plain(text: &'a str) -> Self {
        Self { text: text.into(), ..Self::default() }
    }

    /// Returns the text as the sheet shows it, which is how release 0.9.0 read identifiers.
    pub(crate) fn shown(&self) -> &str {
        if let CellType::Ungrouped(shown) = &self.kind { shown } else { self.text.trim() }
    }
}

impl Separator {
    const BAR: Self = Self::Character('|');

    /// Returns the separator of a row whose cells contain separators only in quotes. A tab after a comma only aligns
    /// the cells, and a vertical bar among commas may be part of a text.
    pub(crate) fn of(row: &str) -> Self {
        let mut is_quoted = false;
        // The last character that is no blank and no tab.
        let mut before = ',';
        let mut found = Self::Blanks;
        let mut bars = 0;
        let mut commas = 0;
        for (at, character) in row.char_indices() {
            match character {
                '"' => is_quoted = !is_quoted,
                _ if is_quoted => {}
                '#' if failed_formula(&row[at..], at == 0).is_none() => break,
                ';' => return Self::Character(';'),
                '\t' if before != ',' => found = Self::Character('\t'),
                ',' => commas += 1,
                '|' => bars += 1,
                _ => {}
            }
            if !matches!(character, ' ' | '\t') {
                before = character;
            }
        }

        let ends_with_amount = || row.rsplit('|').next().is_some_and(|last| may_be_amount(last.trim()));
        match found {
            Self::Blanks if bars > commas || bars > 0 && ends_with_amount() => Self::BAR,
            Self::Blanks if commas > 0 => Self::Character(','),
            found => found,
        }
    }

    fn is(self, character: char) -> bool {
        match self {
            Self::Character(separator) => character == separator,
            Self::Blanks => character.is_whitespace(),
        }
    }
}

/// Splits a row into cells, up to its `#` comment. `is_text` returns true for the columns that may have any text. In
/// their cells, a `#` does not begin a comment.
///
/// # Errors
/// A quote is opened and not closed, or a cell has the error of a formula instead of its value.
pub(crate) fn cells(row: &str, separator: Separator, is_text: impl Fn(usize) -> bool) -> Result<Vec<Cell<'_>>, String> {
    const USUAL_CELLS: usize = 8;
    let mut cells = Vec::with_capacity(USUAL_CELLS);

    // Several blanks are a single separator. Blanks at both ends of the row are not separators.
    let mut rest = if separator == Separator::Blanks { row.trim() } else { row };
    loop {
        rest = rest
            .trim_start_matches(|c: char| c.is_whitespace() && (separator == Separator::Blanks || !separator.is(c)));
        let is_text = is_text(cells.len());

        // In a text cell between blanks, a # that stands alone begins a comment. Directly before a word, it belongs to
        // the text.
        let is_comment = |after: &str| !is_text || after.is_empty() || after.starts_with(char::is_whitespace);
        if separator == Separator::Blanks && (rest.is_empty() || rest.strip_prefix('#').is_some_and(is_comment)) {
            return Ok(cells);
        }

        if !is_text && let Some(error) = failed_formula(rest, cells.is_empty()) {
            let number = cells.len() + 1;
            return Err(format!(
                "a spreadsheet wrote {error:?} instead of cell {number}; correct the cell, and save again"
            ));
        }

        let (cell, after) = match quoted(rest, separator)? {
            Some((text, after)) => (Cell { text, is_quoted: true, kind: CellType::Text }, after),
            None => {
                let end = rest.find(|c| separator.is(c) || c == '#' && !is_text).unwrap_or(rest.len());
                (Cell::plain(rest[..end].trim_end()), &rest[end..])
            }
        };
        if !is_text {
            check_readable(&cell)?;
        }
        cells.push(cell);

        let mut after = after.chars();
        match after.next() {
            Some(next) if separator.is(next) => rest = after.as_str(),
            _ => return Ok(cells),
        }
    }
}

/// Returns the cell at the beginning of `rest` if it is the error of a formula, such as `#DIV/0!`, and not a comment.
fn failed_formula(rest: &str, is_first_cell: bool) -> Option<&str> {
    let name = rest.strip_prefix('#')?;
    let end = name.find(SEPARATORS);
    let name = name[..end.unwrap_or(name.len())].trim_end();
    // Lines such as #TODO! and ##### are comments.
    let is_comment = name.contains(char::is_lowercase) || is_first_cell && (end.is_none() || name.starts_with('#'));
    (is_error(name) && !is_comment).then(|| &rest[..=name.len()])
}

/// Returns the text of a cell in quotes at the beginning of `row`, and the rest of the row. Returns `None` if the cell
/// is not in quotes.
fn quoted(row: &str, separator: Separator) -> Result<Option<(Cow<'_, str>, &str)>, String> {
    let Some(inner) = row.strip_prefix('"') else { return Ok(None) };
    let mut from = 0;
    let end = loop {
        let Some(at) = inner[from..].find('"') else { return Err(OPEN_QUOTE.to_owned()) };
        // Two quotes stand for a single one in the text.
        match inner[from + at + 1..].starts_with('"') {
            true => from += at + 2,
            false => break from + at,
        }
    };
    let after = &inner[end + 1..];
    let next = after.trim_start_matches(|c: char| c.is_whitespace() && !separator.is(c));
    if next.chars().next().is_some_and(|c| !separator.is(c) && c != '#') {
        return Ok(None);
    }
    let text = inner[..end].trim();
    let text = if text.contains('"') { text.replace("\"\"", "\"").into() } else { text.into() };
    Ok(Some((text, next)))
}

/// Returns the cells without the empty ones at both ends, because a table may be anywhere on its sheet.
pub(crate) fn without_margins<'a, 'b>(mut cells: &'b [Cell<'a>]) -> &'b [Cell<'a>] {
    while let [first, rest @ ..] = cells
        && first.text.is_empty()
    {
        cells = rest;
    }
    while let [rest @ .., last] = cells
        && last.text.is_empty()
    {
        cells = rest;
    }
    cells
}

/// Returns the number that was probably split into two cells, as it was written, and advice on how to write it. In a
/// row with commas between its cells, 4,50 and 1,000 are two cells each. Returns `None` if the cells look unrelated.
pub(crate) fn split_number(first: &Cell<'_>, second: &Cell<'_>, separator: Separator) -> Option<(String, String)> {
    let length = second.text.find(|c: char| !c.is_ascii_digit()).unwrap_or(second.text.len());
    let (digits, rest) = second.text.split_at(length);
    // The number may have a currency, as in €12,50 and EUR 1,250.00.
    let unsigned = without_plus(&first.text);
    let (currency, whole) = unsigned.split_at(unsigned.find(|c: char| c.is_ascii_digit()).unwrap_or(0));
    let names_unit =
        |name: &str| name.is_empty() || is_currency(name) || Unit::current().name().eq_ignore_ascii_case(name);
    let is_thousand = length == 3 && matches!(whole.len(), 1..=3);
    let rest = match rest.strip_prefix('.') {
        Some(fraction) if is_thousand => fraction.trim_start_matches(|c: char| c.is_ascii_digit()),
        _ => rest,
    };
    let is_number = !whole.is_empty() && whole.bytes().all(|byte| byte.is_ascii_digit()) && names_unit(currency.trim());
    let is_split = is_number && matches!(length, 1..=3) && (rest.is_empty() || is_currency(rest));
    let between = match separator {
        Separator::Character(',') => ',',
        Separator::Blanks if is_thousand => ' ',
        _ => return None,
    };
    let written = || format!("{}{between}{}", first.text, second.text);
    let fraction = Unit::current().fraction();
    let instead = match is_thousand && second.text.len() == length {
        true => format!("{}{digits}{fraction}", first.text),
        false if fraction.is_empty() => "it without a comma".to_owned(),
        false => "it with a point, or in quotes".to_owned(),
    };
    (is_split && !first.is_quoted && !second.is_quoted).then(|| (written(), instead))
}

/// Returns an amount without the plus sign that some banks write before it.
fn without_plus(amount: &str) -> &str {
    amount.strip_prefix('+').map_or(amount, str::trim_start)
}

/// Returns true if a cell is an amount in some unit.
fn may_be_amount(text: &str) -> bool {
    Unit::may_read(without_plus(text))
}

/// Returns true for the characters at both ends of a row that belong to no cell.
pub(crate) fn is_margin(character: char) -> bool {
    character.is_whitespace() || SEPARATORS.contains(&character)
}

/// Returns true if no cell of a row has text, or if the row only names the separator, as in `sep=;`, which spreadsheets
/// write.
pub(crate) fn is_empty(row: &str) -> bool {
    let text = row.trim_matches(|c| is_margin(c) || c == '"');
    text.is_empty() || text.eq_ignore_ascii_case("sep=")
}

/// Returns true if a text is the name of one of these nodes, or of an account at one. If the nodes are not known, any
/// name with a home counts.
pub(crate) fn names_account(text: &str, nodes: &BTreeSet<NodeId>) -> bool {
    let home = text.rsplit('@').next().unwrap_or_default().trim_start_matches('\'');
    if nodes.is_empty() { text.contains('@') } else { nodes.iter().any(|node| node.as_str() == home) }
}

/// Returns a text without the signs that only mark it as text: an apostrophe before it, or `="..."` around it. A second
/// apostrophe belongs to the text.
pub(crate) fn without_mark(text: &str) -> &str {
    if let Some(inner) = text.strip_prefix("=\"").and_then(|text| text.strip_suffix('"')) {
        return inner;
    }
    match text.strip_prefix('\'') {
        Some(unmarked) if has_mark(text) => unmarked,
        _ => text,
    }
}

/// Returns true if an apostrophe before this text would only mark it as text.
pub(crate) fn has_mark(text: &str) -> bool {
    let text = text.trim_start_matches('\'');
    is_misread(text) || is_changed(text)
}

/// Like [`without_mark`], for a note. An apostrophe before words belongs to them: `'90s night`.
pub(crate) fn note_without_mark(text: &str) -> &str {
    if text.starts_with('\'') && !note_has_mark(text) { text } else { without_mark(text) }
}

/// Returns true if an apostrophe before this note would only mark it as text.
pub(crate) fn note_has_mark(text: &str) -> bool {
    let text = text.trim_start_matches('\'');
    // Days and numbers have short words too: 5 May, 1E5, 9:30 AM.
    let is_word = |letters: &str| letters.chars().count() > 3 && !begins_with_month(letters);
    let has_words = text.split(|c: char| !c.is_alphabetic()).any(is_word);
    is_formula(text) || is_changed(text) || !has_words && is_misread(text)
}

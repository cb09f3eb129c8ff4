//! The columns of a table, and the header that determines their order.

use std::io::Read;

use super::{Cell, Separator, cells, split_number};
use crate::types::currency::is_currency;
use crate::types::text_file::TextReader;

/// Number of lines below a possible title in which a header is searched.
const TITLE_LINES_MAX: usize = 5;

/// A column that a table may have.
#[derive(Debug)]
pub(crate) struct Column<K: 'static> {
    pub kind: K,
    /// Names of the column in headers, in lower case and without blanks. Messages use the first one.
    pub names: &'static [&'static str],
    pub number: ColumnCount,
    pub content: CellContent,
}

/// The content of a column's cells.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CellContent {
    /// A name or an id.
    Name,
    Amount,
    /// Any text, in which a `#` does not begin a comment.
    Text,
}

/// The allowed number of columns of a kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ColumnCount {
    One,
    AtMostOne,
    /// Any number. Their cells are ignored.
    Any,
}

/// The header of a table, with its columns in their order.
#[derive(Debug)]
pub(crate) struct Header<K: 'static> {
    separator: Separator,
    /// The columns by position; `None` for an empty cell of the header.
    columns: Vec<Option<&'static Column<K>>>,
}

impl<K: Copy + PartialEq> Header<K> {
    /// Reads a header. Returns `None` if the row is not a header: fewer than two of its cells name required columns.
    ///
    /// # Errors
    /// A column is unknown, missing or duplicated.
    pub(crate) fn read(row: &str, known: &'static [Column<K>]) -> Option<Result<Self, String>> {
        if row.trim_start().starts_with('#') {
            return None;
        }
        // A # may belong to a name, as in "Reference #", or begin a comment after the last name. Try both.
        let whole = Self::read_cells(row, known, true);
        if matches!(whole, Some(Ok(_))) || !row.contains('#') {
            return whole;
        }
        Self::read_cells(row, known, false).filter(Result::is_ok).or(whole)
    }

    fn read_cells(row: &str, known: &'static [Column<K>], is_text: bool) -> Option<Result<Self, String>> {
        let separator = Separator::of(&row.replace('#', ""));
        let cells = cells(row, separator, |_| is_text).ok()?;
        let find = |cell: &Cell<'_>| {
            let name = cell.text.split('#').next().unwrap_or_default();
            let name: String = name.chars().filter(|c| !matches!(c, ' ' | '_' | '-' | '.')).collect();
            let name = name.to_lowercase();
            known.iter().find(|column| column.names.contains(&name.as_str()))
        };
        let columns: Vec<_> = cells.iter().map(find).collect();
        if columns.iter().flatten().filter(|column| column.number == ColumnCount::One).count() < 2 {
            return None;
        }
        let names = || known.iter().map(|column| column.names[0]).collect::<Vec<_>>().join(", ");
        let unknown = cells.iter().zip(&columns).find(|(cell, column)| column.is_none() && !cell.text.is_empty());
        if let Some((cell, _)) = unknown {
            let name: String = cell.text.chars().take(40).collect();
            return Some(Err(format!("unknown column {name:?}; delete it, or rename it to one of {}", names())));
        }
        for column in known {
            let name = column.names[0];
            let count = columns.iter().flatten().filter(|found| found.kind == column.kind).count();
            match (column.number, count) {
                (ColumnCount::One, 0) => {
                    return Some(Err(format!("there is no column {name}; the columns are {}", names())));
                }
                (ColumnCount::One | ColumnCount::AtMostOne, 2..) => {
                    return Some(Err(format!("{count} columns are {name}; keep the one that counts")));
                }
                _ => {}
            }
        }
        Some(Ok(Self { separator, columns }))
    }

    /// Returns the cells of a row below the header, or none for a comment. If the names in the header are separated by
    /// blanks, the rows may have any separator.
    ///
    /// # Errors
    /// A cell has no column, is malformed, or is ambiguous.
    pub(crate) fn cells<'a>(&self, row: &'a str) -> Result<Vec<Cell<'a>>, String> {
        let separator = if self.separator == Separator::Blanks { Separator::of(row) } else { self.separator };
        let is_text = |at| self.column(at).is_some_and(|column| column.content == CellContent::Text);
        let cells = cells(row, separator, is_text)?;
        if is_text(0) && row.trim_start().starts_with('#') {
            let last =
                self.columns.iter().rposition(|column| column.is_some_and(|column| column.number == ColumnCount::One));
            let is_whole = last.is_some_and(|last| cells.len() > last) && cells[1..].iter().any(|c| !c.text.is_empty());
            return match is_whole {
                true => Err(
                    "this row begins with #: is it a comment or a row? delete it, or put its first cell in quotes, \
                             or move that column after the others"
                        .to_owned(),
                ),
                false => Ok(Vec::new()),
            };
        }
        self.check_amount(&cells, separator)?;
        match (0..cells.len()).find(|at| !cells[*at].text.is_empty() && self.column(*at).is_none()) {
            None => Ok(cells),
            Some(at) => {
                let text: String = cells[at].text.chars().take(40).collect();
                Err(format!("the header names no column for cell {}, {text:?}", at + 1))
            }
        }
    }

    /// Returns an error if the amount may have been split into two cells, as 4,50 is between commas.
    fn check_amount(&self, cells: &[Cell<'_>], separator: Separator) -> Result<(), String> {
        let is_amount =
            |column: &Option<&Column<K>>| column.is_some_and(|column| column.content == CellContent::Amount);
        let Some(at) = self.columns.iter().position(is_amount) else { return Ok(()) };
        let Some([first, second]) = cells.get(at..at + 2) else { return Ok(()) };
        let Some((written, instead)) = split_number(first, second, separator) else { return Ok(()) };
        let (first, second) = (&first.text, &second.text);
        match self.column(at + 1) {
            Some(column) if column.content == CellContent::Text => Err(format!(
                "this may be {first} with the {} {second:?}, or {written:?}; write {instead}, or the {0} in quotes, or semicolons \
                 between the cells",
                column.names[0]
            )),
            Some(_) => Ok(()),
            None => {
                let between = if separator == Separator::Blanks { "blank" } else { "comma" };
                Err(format!(
                    "{written:?} has a {between} between its digits; write {instead}, if it means that, or name the column \
                     of {second:?} in the header"
                ))
            }
        }
    }

    fn column(&self, at: usize) -> Option<&'static Column<K>> {
        self.columns.get(at).copied().flatten()
    }

    /// Returns the position of the column of a kind.
    pub(crate) fn position(&self, kind: K) -> Option<usize> {
        self.columns.iter().position(|column| column.is_some_and(|column| column.kind == kind))
    }
}

/// Returns advice for the first row of a table that cannot be read, if the row may be a title above the header, or a
/// header in another language. Otherwise returns `None`.
///
/// Lines that are searched for the header are consumed.
pub(crate) fn heading<K: Copy + PartialEq>(
    row: &str,
    lines: &mut TextReader<impl Read>,
    known: &'static [Column<K>],
) -> Option<String> {
    let needed: Vec<_> = known.iter().filter(|column| column.number == ColumnCount::One).map(|c| c.names[0]).collect();
    // A cell may name a column if it begins with a letter and is not an amount with a currency.
    let is_name = |cell: &Cell<'_>| {
        let letters = cell.text.trim_end_matches(|c: char| !c.is_alphabetic());
        cell.text.starts_with(char::is_alphabetic) && (letters == cell.text || !is_currency(letters))
    };
    let is_header = |cells: &[Cell<'_>]| cells.len() >= needed.len() && cells.iter().all(is_name);
    let found = filled(row);
    let (is_foreign, is_short) = (is_header(&found), found.len() < needed.len());
    let is_sentence = Separator::of(row) == Separator::Blanks && found.len() > needed.len();
    if row.trim_start().starts_with('#')
        || Header::read(row, known).is_some()
        || !(is_foreign || is_short || is_sentence)
    {
        return None;
    }
    for _ in 0..TITLE_LINES_MAX {
        let Ok(Some(line)) = lines.next_line() else { break };
        let below = String::from_utf8_lossy(line.bytes());
        if Header::read(&below, known).is_some() || !is_foreign && is_header(&filled(&below)) {
            return Some(format!("this stands above the header in line {}; delete it", line.number()));
        }
    }
    is_foreign.then(|| format!("if it is the header, name its columns {}", needed.join(", ")))
}

/// Returns the cells of a row that are not empty.
fn filled(row: &str) -> Vec<Cell<'_>> {
    let cells = cells(row, Separator::of(row), |_| false).unwrap_or_default();
    cells.into_iter().filter(|cell| !cell.text.is_empty()).collect()
}

//! Skips the titles above the header of a table: the rows that cannot be data, such as the name of a report.
//!
//! A row *may be data* if it names an account of the bank, or has enough cells and an amount among them. Such a row is
//! never skipped.

use std::io::Read;

use super::sheet_reader::row_of;
use super::skipped::excerpt;
use super::workbook::Position;
use super::{
    Cell, CellRole, ColumnKind, Header, Layout, RowReader, RowText, Separator, SkippedRows, TableOptions, cells,
    is_empty, names_account,
};
use crate::types::Unit;
use crate::types::currency::is_currency;
use crate::types::text_file::TextError;

/// Number of rows that may be data, after which the search for a header ends.
const DATA_ROWS_MAX: usize = 5;

/// Maximum number of line breaks in the cells of a header.
const HEADER_BREAKS_MAX: usize = 30;

/// The memory for the rows above a header, in bytes.
const SEARCHED_BYTES_MAX: usize = 2 << 20;

/// Whole numbers that are more likely the year in a title than the balance of a first account.
const YEARS: std::ops::Range<u16> = 2010..2050;

/// The line of a doubtful row, and advice.
type Doubt = (u64, String);

/// The first rows of a file.
struct Beginning<'a, K: 'static> {
    layout: &'static Layout<K>,
    options: &'a TableOptions,
    rows: Vec<RowText>,
    /// The index of the header in `rows`, and the header unless it has a mistake.
    header: Option<(usize, Option<Header<K>>)>,
}

impl<R: Read> RowReader<R> {
    /// Skips the titles at the beginning of the file, and adds them to `skipped`.
    ///
    /// # Errors
    /// A row may be a title as well as data.
    pub(crate) fn skip_titles<K: ColumnKind>(
        &mut self,
        layout: &'static Layout<K>,
        options: &TableOptions,
        skipped: &mut SkippedRows,
    ) -> Result<(), Doubt> {
        let mut beginning = Beginning { layout, options, rows: Vec::new(), header: None };
        let error = beginning.read(self).err();
        beginning.check_hidden_header()?;
        let titles = match &beginning.header {
            Some((index, header)) => beginning.count_titles(*index, header.as_ref())?,
            None => beginning.check_first_row().map(|()| 0)?,
        };
        let mut kept = Vec::new();
        for (index, row) in beginning.rows.into_iter().enumerate() {
            if index < titles && !is_comment(&row) {
                skipped.add_title(row.line, &row.text)
            } else {
                kept.push(Ok(row))
            }
        }
        self.put_back(kept.into_iter().chain(error.map(Err)));
        Ok(())
    }
}

impl<K: ColumnKind> Beginning<'_, K> {
    /// Reads up to the header. A title such as `Gift card balance` looks like one, so the last before the data counts.
    fn read(&mut self, reader: &mut RowReader<impl Read>) -> Result<(), TextError> {
        let mut bytes = 0;
        let mut data_rows = 0;
        while let Some(mut row) = reader.next_line()? {
            if self.header.is_none() && is_empty(&row.text) {
                continue;
            }
            self.complete_header(&mut row, reader);
            reader.follow_rule(&mut row, |text| Header::read(text, self.layout, self.options).is_some());
            let is_over = match self.header_in(&row) {
                Some(header) => {
                    let has_all_columns =
                        |header: &Header<K>| header.amount_position().is_some() || self.options.lacks_amounts;
                    let is_certain = header.as_ref().is_ok_and(has_all_columns) && !self.is_one_text(&row);
                    self.header = Some((self.rows.len(), header.ok()));
                    is_certain
                }
                None if self.fits_header(&row) || self.may_be_data(&row) => {
                    data_rows += 1;
                    self.header.is_some() || data_rows > DATA_ROWS_MAX
                }
                None => false,
            };
            bytes += size_of::<RowText>() + row.text.len();
            self.rows.push(row);
            if is_over || bytes > SEARCHED_BYTES_MAX {
                break;
            }
        }
        Ok(())
    }

    /// Appends the next lines to a row if it begins a header whose quoted cells have line breaks.
    fn complete_header(&self, row: &mut RowText, reader: &mut RowReader<impl Read>) {
        let has_open_quote = |text: &str| text.matches('"').count() % 2 == 1;
        if !has_open_quote(&row.text) || Header::read(&row.text, self.layout, self.options).is_some() {
            return;
        }

        let mut joined = row.text.clone();
        let mut below = Vec::new();
        while has_open_quote(&joined)
            && below.len() < HEADER_BREAKS_MAX
            && let Some(next) = reader.next_line().transpose()
        {
            below.push(next);
            // A quote that was not closed must not swallow any data.
            match below.last() {
                Some(Ok(next)) if !self.may_be_data(next) => joined.extend([" ", &next.text]),
                _ => break,
            }
        }

        if !has_open_quote(&joined) && Header::read(&joined, self.layout, self.options).is_some() {
            row.text = joined;
        } else {
            reader.put_back(below.into_iter());
        }
    }

    /// Reads a row as a header, unless the header so far is the better one.
    fn header_in(&self, row: &RowText) -> Option<Result<Header<K>, String>> {
        let header = Header::read(&row.text, self.layout, self.options)?;
        if self.fits_header(row) {
            return None;
        }

        let is_better = match &self.header {
            Some((_, Some(_))) => {
                !self.is_one_text(row) && header.as_ref().map_or(true, |new| new.amount_position().is_some())
            }
            _ => true,
        };
        is_better.then_some(header)
    }

    /// Returns true if a row has an amount below the header so far, or a code if that header has no amounts.
    fn fits_header(&self, row: &RowText) -> bool {
        let Some((_, Some(header))) = &self.header else { return false };
        match header.amount_position() {
            Some(_) => header.has_amount(&row.text),
            None => {
                Separator::of(&row.text) != Separator::Blanks && filled(&row.text).iter().any(is_code)
                    || is_code(&Cell::plain(&row.text))
            }
        }
    }

    /// Returns the number of rows at the beginning that are titles or comments. `index` is that of the header.
    fn count_titles(&self, index: usize, header: Option<&Header<K>>) -> Result<usize, Doubt> {
        let header_row = &self.rows[index];
        // Titles such as `Gift cards | 2026` have vertical bars, even if the table has none.
        let has_bars = |row: &RowText| Separator::of(&row.text) == Separator::BAR;
        let is_prose = |row: &RowText| self.is_one_text(row) || has_bars(row) && !has_bars(header_row);
        let is_doubtful = |row: &RowText| match self.is_one_text(header_row) {
            true => {
                self.may_be_data(row) || !is_comment(row) && header.is_some_and(|header| header.has_amount(&row.text))
            }
            false => self.may_be_data(row) && (!is_prose(row) || self.begins_with_account(row)),
        };
        let Some(first) = self.rows[..index].iter().position(is_doubtful) else { return Ok(index) };
        let row = &self.rows[first];
        // Files of payments may be joined, of which the first has no header.
        if self.layout.accounts_per_row() > 1 && self.begins_with_account(row) {
            return Ok(first);
        }
        let what = format!(
            "this row is above the header in line {}. Delete it, or move it below: {:?} may be a title, but could be \
             data, too",
            header_row.line,
            excerpt(&row.text)
        );
        Err((row.line, what))
    }

    /// Fails if a file without a header begins with a title that could be read as data, such as `Vouchers 2026`.
    fn check_first_row(&self) -> Result<(), Doubt> {
        let mut rows = self.rows.iter().filter(|row| !is_comment(row));
        let (Some(first), Some(second)) = (rows.next(), rows.next()) else { return Ok(()) };
        let words = filled(&first.text);
        let [name, .., amount] = &words[..] else { return Ok(()) };
        let is_year = amount.text.parse().is_ok_and(|year| YEARS.contains(&year));
        let stands_out = self.is_one_text(first) && !self.is_one_text(second) && is_amount(&amount.text)
            || is_year && words.len() == 2 && !is_code(name) && filled(&second.text).first().is_some_and(is_code);
        if !stands_out || name.text.starts_with('\'') || self.begins_with_account(first) {
            return Ok(());
        }
        let what = format!(
            "{:?} may be a title, above rows without a header; delete it or add a header, or write it like the other \
             rows, with its home, if it is data",
            excerpt(&first.text)
        );
        Err((first.line, what))
    }

    /// Fails if `--visible-only` would leave out the header, or a column that keeps rows from being paid twice.
    fn check_hidden_header(&self) -> Result<(), Doubt> {
        let Some(sheet) = self.options.cells.as_ref().filter(|sheet| sheet.leaves_out_hidden) else { return Ok(()) };
        let lines = match &self.header {
            Some((index, _)) => self.rows[*index].line..=self.rows[*index].line,
            None => 1..=self.rows.last().map_or(0, |row| row.line),
        };
        for line in lines {
            let row = row_of(line);
            let Some(Ok(header)) = Header::read(&sheet.line(row, true), self.layout, self.options) else { continue };
            if sheet.hidden_rows.contains(row) {
                return Err((line, "the header is hidden; show it, or leave out --visible-only".to_owned()));
            }
            for (at, column) in header.read_columns() {
                let cell = Position { row, column: at as u32 };
                if sheet.is_hidden(cell) && matches!(column.kind.role(), CellRole::Identifier | CellRole::Setting) {
                    let name = column.names[0];
                    let what = format!(
                        "the hidden column of the cell {cell} has the {name} of each row, without which a row may be \
                         paid again or wrongly; show the column, or leave it out with --ignore-column TITLE"
                    );
                    return Err((line, what));
                }
            }
        }
        Ok(())
    }

    fn may_be_data(&self, row: &RowText) -> bool {
        let cells = filled(&row.text);
        // A label, as in `Year: 2026`.
        if is_comment(row) || cells.first().is_none_or(|first| first.text.ends_with(':')) {
            return false;
        }
        let has_amount = cells.len() > self.layout.accounts_per_row() && cells.iter().any(|cell| is_amount(&cell.text));
        self.begins_with_account(row) || has_amount && Separator::of(&row.text) != Separator::Blanks
    }

    /// Returns true if one of the first two cells of a row is an account, and the row is not a sentence.
    fn begins_with_account(&self, row: &RowText) -> bool {
        let text = row.text.split('#').next().unwrap_or_default().replace(['(', ')', '"'], "");
        let cells = filled(&text);
        let nodes = &self.options.nodes;
        let name = |index: usize| cells.get(index).is_some_and(|cell| names_account(&cell.text, nodes));
        let ends_with_amount = cells.last().is_some_and(|cell| is_amount(&cell.text));
        let has_other_words = cells.len() > 3 || cells.len() > 1 && !name(1) && !ends_with_amount;
        let is_sentence = Separator::of(&text) == Separator::Blanks && has_other_words;
        let is_payment = cells.len() == 3 && ends_with_amount;
        // Without the nodes of the bank, any word may be an account.
        !is_sentence && (name(0) || cells.len() > 2 && name(1) || nodes.is_empty() && is_payment)
    }

    /// Returns true for a row that is a single cell of a sheet, or has only blanks between its words.
    fn is_one_text(&self, row: &RowText) -> bool {
        match &self.options.cells {
            Some(sheet) if !sheet.has_columns(row_of(row.line)) && self.has_sheet_columns() => true,
            _ => Separator::of(&row.text) == Separator::Blanks,
        }
    }

    /// Returns false for a sheet that has whole lines of a CSV file in its first column.
    fn has_sheet_columns(&self) -> bool {
        let has_columns =
            |row: &RowText| self.options.cells.as_ref().is_some_and(|sheet| sheet.has_columns(row_of(row.line)));
        self.rows.last().is_some_and(has_columns)
    }
}

fn is_comment(row: &RowText) -> bool {
    row.text.trim_start().starts_with('#') || is_empty(&row.text)
}

/// Returns true for a single word with a digit, such as the number of a card.
fn is_code(cell: &Cell<'_>) -> bool {
    cell.text.contains(|c: char| c.is_ascii_digit()) && !cell.text.contains(char::is_whitespace)
}

/// Returns true for a number, with or without a currency. `December 2026` is none.
fn is_amount(text: &str) -> bool {
    let is_unit =
        |word: &str| word.is_empty() || is_currency(word) || word.eq_ignore_ascii_case(Unit::current().name());
    let text = text.trim_start_matches(['\'', '-', '+']);
    Unit::may_read(text) && text.split(|c: char| !c.is_alphabetic()).all(is_unit)
}

/// Returns the cells of a row that are not empty.
pub(super) fn filled(row: &str) -> Vec<Cell<'_>> {
    let separator = Separator::of(row);
    let cells = cells(row, separator, |_| false).or_else(|_| cells(row, separator, |_| true)).unwrap_or_default();
    cells.into_iter().filter(|cell| !cell.text.is_empty()).collect()
}

//! Reads the cells of a sheet as its author sees them, or names the cell that cannot be read that way.
//!
//! The line of a row has only the values of its cells. Once the column of a cell is known, its [`CellRole`] decides
//! what the format of the cell means, and whether the cell may be merged with others.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::civil::{DateTime, Time};

use super::shown_dates::{DateCells, ShownDate};
use super::shown_numbers::{ShownNumber, shown_identifier};
use super::spellings::without_grouping;
use super::workbook::{CellValue, Formula, LOCAL_CURRENCY, Position, Runs, Sheet, SheetCell, UNCOMPUTED, column_name};
use super::{Cell, CellRole, CellType, ColumnKind, Header, TableOptions};

/// Number of runs of rows or columns that a message names.
const RUNS_SHOWN: usize = 20;

/// The sheet of a table, and what its rows have shown so far. Does nothing for a table in text.
#[derive(Debug, Default)]
pub(crate) struct SheetReader {
    sheet: Option<Arc<Sheet>>,
    /// The hidden rows and columns that were read.
    hidden_rows: Runs,
    hidden_columns: Runs,
    dates: DateCells,
    first_data_row: Option<u32>,
    /// The columns in which a formula's result of 0 has turned out to be trustworthy.
    computed_columns: BTreeSet<u32>,
    /// For the columns that were searched: true if any of their numbers has a fraction.
    has_fractions: BTreeMap<u32, bool>,
}

impl SheetReader {
    pub(crate) fn new(options: &TableOptions) -> Self {
        Self { sheet: options.cells.clone(), ..Self::default() }
    }

    /// Returns true if a line is the row of a sheet, with a column for each of its cells.
    pub(crate) fn has_columns(&self, line: u64) -> bool {
        self.sheet.as_ref().is_some_and(|sheet| sheet.has_columns(row_of(line)))
    }

    pub(crate) fn is_workbook(&self) -> bool {
        self.sheet.is_some()
    }

    /// Returns the formula of a cell if it may add up the data rows above it.
    pub(super) fn sum_formula(&self, line: u64, column: usize) -> Option<Formula> {
        let sheet = self.sheet.as_ref()?;
        let first = self.first_data_row?;
        match sheet.cell(position(line, column))?.formula? {
            // The amount cannot tell whether this is a total, because hidden rows may or may not count.
            Formula::NamedSum if sheet.hidden_rows.iter().len() > 0 => Some(Formula::SumAbove { row: first }),
            Formula::SumAbove { row } if row < first => None,
            Formula::Other => None,
            sum => Some(sum),
        }
    }

    /// Fails if a cell has a formula with the result 0.
    pub(super) fn check_no_placeholder(&self, line: u64, column: usize) -> Result<(), String> {
        let at = position(line, column);
        match self.sheet.as_ref().and_then(|sheet| sheet.cell(at)) {
            Some(cell) if cell.may_be_placeholder => Err(format!("the cell {at} {UNCOMPUTED}")),
            _ => Ok(()),
        }
    }

    /// Fails unless the formula of another data row shows that the column of a cell was computed.
    fn check_computed(&mut self, sheet: &Sheet, at: Position) -> Result<(), String> {
        let first = self.first_data_row.unwrap_or(at.row);
        let is_data = |(other, cell): (&Position, &SheetCell)| {
            let may_be_total = match cell.formula {
                Some(Formula::SumAbove { row }) => row >= first,
                formula => formula == Some(Formula::NamedSum),
            };
            other.column == at.column && other.row >= first && !may_be_total
        };
        if !self.computed_columns.contains(&at.column) && !sheet.computed_cells().any(is_data) {
            return Err(format!("the cell {at} {UNCOMPUTED}"));
        }
        self.computed_columns.insert(at.column);
        Ok(())
    }

    /// Replaces the values in the columns that are read by what the sheet shows there.
    pub(crate) fn read_below<K: ColumnKind>(
        &mut self,
        header: &Header<K>,
        line: u64,
        cells: &mut Vec<Cell<'_>>,
    ) -> Result<(), String> {
        self.read(line, cells, header.read_columns().map(|(at, column)| (at, column.kind.role())))
    }

    /// Like [`Self::read_below`], without a header. The `roles` begin at the first cell that is not empty.
    pub(crate) fn read_in_order(
        &mut self,
        roles: &[CellRole],
        line: u64,
        cells: &mut Vec<Cell<'_>>,
    ) -> Result<(), String> {
        let first = cells.iter().position(|cell| !cell.text.is_empty()).unwrap_or(0);
        self.read(line, cells, (first..).zip(roles.iter().copied()))
    }

    /// Returns the text that a row shows in one column, which need not be a known one.
    pub(crate) fn shown_text(&mut self, line: u64, cells: &[Cell<'_>], column: usize) -> Result<String, String> {
        let mut cells = Cow::Borrowed(cells);
        if self.is_workbook() {
            self.add_row(line);
            self.read(line, cells.to_mut(), std::iter::once((column, CellRole::Metadata)))?;
        }
        Ok(cells.get(column).map_or_default(|cell| cell.text.to_string()))
    }

    /// Notes that a row is read, whatever its form is.
    pub(crate) fn add_row(&mut self, line: u64) {
        let row = row_of(line);
        self.first_data_row.get_or_insert(row);
        if self.sheet.as_ref().is_some_and(|sheet| sheet.hidden_rows.contains(row)) {
            self.hidden_rows.insert(row..row + 1);
        }
    }

    fn read(
        &mut self,
        line: u64,
        cells: &mut Vec<Cell<'_>>,
        roles: impl Iterator<Item = (usize, CellRole)>,
    ) -> Result<(), String> {
        let Some(sheet) = self.sheet.clone() else { return Ok(()) };

        // A lone cell in the first column may hold a whole line of a CSV file, which has been split already.
        let first = position(line, 0);
        let is_unsplit = |cell: &SheetCell| matches!(&cells[..], [only] if only.text == cell.value_text(first));
        if !self.has_columns(line) && !sheet.cell(first).is_some_and(is_unsplit) {
            return Ok(());
        }

        for (column, role) in roles {
            let at = position(line, column);
            let source = source_of(&sheet, at, role)?;
            let mut seen = Cell::default();
            if let Some(cell) = sheet.cell(source) {
                if cell.may_be_placeholder {
                    self.check_computed(&sheet, source)?;
                }
                seen = self.read_cell(cell, source, role).map_err(|fault| format!("the cell {source} {fault}"))?;
                // People hide accounts and references to save room, and no payment works without them.
                if role != CellRole::Identifier && sheet.hidden_columns.contains(at.column) {
                    self.hidden_columns.insert(at.column..at.column + 1);
                }
            }
            cells.resize(cells.len().max(column + 1), Cell::default());
            cells[column] = seen;
        }
        Ok(())
    }

    /// Reads a cell. The error follows the name of the cell in a message.
    fn read_cell(&mut self, cell: &SheetCell, at: Position, role: CellRole) -> Result<Cell<'static>, String> {
        let shown = cell.shown.as_deref();
        let seen_text = || shown.filter(|shown| !shown.is_empty()).map_or(cell.value_text(at), Into::into).into_owned();

        let mut kind = CellType::Text;
        let text = match (&cell.value, role) {
            (CellValue::Unusable(fault), _) => return Err(fault.to_string()),
            (CellValue::Text { text, .. }, CellRole::Date) => {
                self.dates.add_text(at, text);
                seen_text()
            }
            (CellValue::Text { is_typed: true, .. }, _) => {
                kind = CellType::TypedText;
                seen_text()
            }
            (CellValue::Number(digits), CellRole::Note | CellRole::Metadata) if shown.is_none() => digits.to_string(),
            (CellValue::Number(digits), CellRole::Metadata) if !digits.contains('.') && !cell.is_pattern => {
                self.whole_number(at, digits, seen_text()).replace(LOCAL_CURRENCY, "")
            }
            (CellValue::Number(_), CellRole::Note | CellRole::Metadata) => seen_text().replace(LOCAL_CURRENCY, ""),
            (CellValue::Date { time, .. }, CellRole::Metadata) if is_whole_day(*time) && seen_text().contains(':') => {
                time.date().to_string()
            }
            (CellValue::Text { .. }, _) | (_, CellRole::Note | CellRole::Metadata) => seen_text(),
            (CellValue::Number(digits), CellRole::Amount) => {
                kind = CellType::Number(Box::new(ShownNumber::new(at, digits, shown)?));
                digits.to_string()
            }
            (CellValue::Number(digits), CellRole::Identifier | CellRole::Setting) if !cell.is_pattern => {
                let shown = shown_identifier(digits, shown)?;
                let text = without_grouping(digits, &shown).replace(LOCAL_CURRENCY, "");
                if text != shown {
                    kind = CellType::Ungrouped(shown.replace(LOCAL_CURRENCY, "$").into());
                }
                text
            }
            (CellValue::Number(digits), _) => shown_identifier(digits, shown)?,
            (&CellValue::Date { time, is_utc, has_local_format }, CellRole::Date) => {
                let date = ShownDate::new(time, shown)?;
                self.dates.add_date(at, &date, has_local_format);
                date.text(is_utc)
            }
            (CellValue::Date { .. }, CellRole::Amount) => {
                return Err(format!("shows the date {:?} instead of an amount; type it again", seen_text()));
            }
            (CellValue::Date { .. }, _) => {
                return Err(format!(
                    "is the date {:?}, but a spreadsheet may have made a day of a code such as 2026-12; give its \
                     column the format text, and fill it again",
                    seen_text()
                ));
            }
        };

        // The cell counts as quoted, because it cannot be one half of a number that a comma has split.
        Ok(Cell { text: text.into(), is_quoted: true, kind })
    }

    /// Returns a whole number in metadata without the grouping and the zero decimals of its format. Among fractions,
    /// such as prices, it keeps its decimals like the other cells.
    fn whole_number(&mut self, at: Position, value: &str, shown: String) -> String {
        let plain = without_grouping(value, &shown);
        let digits = |text: &str| text.bytes().filter(u8::is_ascii_digit).count();
        let shows_decimals = digits(&shown) > digits(&plain);
        let search = || self.sheet.as_ref().is_some_and(|sheet| sheet.has_fraction_in(at.column));
        if shows_decimals && *self.has_fractions.entry(at.column).or_insert_with(search) { shown } else { plain }
    }

    /// Returns the first mistake that only a whole column shows, with its line.
    pub(crate) fn mistake(&self) -> Option<(u64, String)> {
        self.dates.mistake().map(|(at, what)| (u64::from(at.row) + 1, what))
    }

    /// Returns a sentence about the hidden cells that were read, which the user must confirm.
    pub(crate) fn doubt(&self) -> Option<String> {
        let places = places(&self.hidden_rows, &self.hidden_columns)?;
        Some(format!("Hidden or filtered cells are read, too: {places}. To leave them out, pass --visible-only."))
    }

    /// Returns a sentence about the hidden cells that `--visible-only` has left out.
    pub(crate) fn warning(&self) -> Option<String> {
        let sheet = self.sheet.as_ref().filter(|sheet| sheet.leaves_out_hidden)?;
        let mut rows = Runs::default();
        let mut columns = Runs::default();
        for Position { row, column } in sheet.hidden_cells() {
            if sheet.hidden_rows.contains(row) { rows.insert(row..row + 1) } else { columns.insert(column..column + 1) }
        }
        Some(format!("hidden or filtered cells are left out: {}", places(&rows, &columns)?))
    }
}

/// Returns true for a date at midnight. A cell with only a time of day has the first date that spreadsheets know.
fn is_whole_day(time: DateTime) -> bool {
    time.time() == Time::midnight() && time.year() > 1904
}

pub(super) fn row_of(line: u64) -> u32 {
    u32::try_from(line.saturating_sub(1)).unwrap_or(u32::MAX)
}

fn position(line: u64, column: usize) -> Position {
    Position { row: row_of(line), column: u32::try_from(column).unwrap_or(u32::MAX) }
}

/// Returns the cell whose value the sheet shows at a position: that one, or the first of its merged area.
fn source_of(sheet: &Sheet, at: Position, role: CellRole) -> Result<Position, String> {
    let Some(area) = sheet.merged_area(at) else { return Ok(at) };
    let is_shared = matches!(role, CellRole::Setting | CellRole::Date | CellRole::Note | CellRole::Metadata);
    // A cell that is only made wider still belongs to a single row, and to its first column.
    let is_clear = area.first.column == at.column && (is_shared || area.first.row == area.last.row);
    if is_clear || sheet.cell(area.first).is_none() {
        return Ok(area.first);
    }
    Err(format!(
        "the cells {}:{} are merged, so it is unclear what the cell {at} holds; unmerge them, and fill each one",
        area.first, area.last
    ))
}

/// Names rows and columns: `rows 3, 7-9 and column B`. Returns `None` if there are none.
fn places(rows: &Runs, columns: &Runs) -> Option<String> {
    let list = |noun: &str, runs: &Runs, name: fn(u32) -> String| {
        let plural = if runs.iter().len() > 1 || runs.iter().next()?.len() > 1 { "s" } else { "" };
        let names = runs.iter().take(RUNS_SHOWN).map(|run| match run.len() {
            1 => name(run.start),
            _ => format!("{}-{}", name(run.start), name(run.end - 1)),
        });
        let more = (runs.iter().len() > RUNS_SHOWN).then(|| "...".to_owned());
        Some(format!("{noun}{plural} {}", names.chain(more).collect::<Vec<_>>().join(", ")))
    };
    let lists = [list("row", rows, |row| (row + 1).to_string()), list("column", columns, column_name)];
    lists.into_iter().flatten().reduce(|rows, columns| format!("{rows} and {columns}"))
}

//! The cells of a sheet, with its hidden rows and columns and its merged areas.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;

use super::formulas::UNCOMPUTED;
use super::size::{BYTES_MAX, CELLS_MAX, too_large, too_many_cells};
use super::unreadable;
use super::values::{CellValue, SheetCell, StoredCell};

/// The number of rows and of columns that any sheet has at most.
const ROWS_MAX: u32 = 1 << 20;
const COLUMNS_MAX: u32 = 1 << 14;

/// The place of a cell. Rows and columns count from 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    pub row: u32,
    pub column: u32,
}

/// A rectangle of merged cells, which shows the value of its first one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MergedArea {
    pub first: Position,
    pub last: Position,
}

/// A set of rows or of columns, as the end of each run by its start. Runs do not overlap.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Runs(BTreeMap<u32, u32>);

/// A sheet of a workbook.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Sheet {
    /// The cells that are not empty.
    cells: BTreeMap<Position, SheetCell>,
    /// The merged areas, by each of their columns and their first row.
    merged: BTreeMap<(u32, u32), MergedArea>,
    pub hidden_rows: Runs,
    pub hidden_columns: Runs,
    /// True if the text of the sheet lacks its hidden cells.
    pub leaves_out_hidden: bool,
    size: SheetSize,
}

/// The memory that cells take. A merged area counts as one cell for each of its columns.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct SheetSize {
    cells: u64,
    bytes: u64,
}

impl Sheet {
    /// Returns an empty sheet that shares its limits with this one, for a file whose sheets are all in memory.
    pub(super) fn next_of_file(&self) -> Self {
        Self { size: self.size, ..Self::default() }
    }

    /// Adds a cell that the file has once for all these rows and columns.
    pub(super) fn add_repeated(
        &mut self,
        rows: Range<u32>,
        columns: Range<u32>,
        stored: &StoredCell<'_>,
    ) -> Result<(), String> {
        let Some(cell) = SheetCell::new(stored) else { return Ok(()) };
        self.reserve(rows.len() as u64 * columns.len() as u64, cell.bytes())?;
        if rows.end > ROWS_MAX || columns.end > COLUMNS_MAX {
            return Err(unreadable("a cell is outside of its sheet"));
        }
        for row in rows {
            for column in columns.clone() {
                self.cells.entry(Position { row, column }).or_insert_with(|| cell.clone());
            }
        }
        Ok(())
    }

    pub(super) fn add(&mut self, Position { row, column }: Position, stored: &StoredCell<'_>) -> Result<(), String> {
        let single = |index: u32| index.min(ROWS_MAX)..index.min(ROWS_MAX) + 1;
        self.add_repeated(single(row), single(column), stored)
    }

    pub(super) fn merge(&mut self, first: Position, last: Position) -> Result<(), String> {
        if first != last && first.row <= last.row {
            for column in first.column..=last.column.min(COLUMNS_MAX) {
                self.reserve(1, 0)?;
                self.merged.insert((column, first.row), MergedArea { first, last });
            }
        }
        Ok(())
    }

    fn reserve(&mut self, cells: u64, bytes_each: u64) -> Result<(), String> {
        self.size.cells = self.size.cells.saturating_add(cells);
        self.size.bytes = self.size.bytes.saturating_add(cells.saturating_mul(bytes_each));
        if self.size.cells > CELLS_MAX {
            return Err(too_many_cells());
        }
        if self.size.bytes > BYTES_MAX { Err(too_large()) } else { Ok(()) }
    }

    /// Discards the results of 0 in the columns in which no formula has another result.
    pub(super) fn discard_placeholders(&mut self) {
        let computed: BTreeSet<_> = self.computed_cells().map(|(at, _)| at.column).collect();
        for (at, cell) in &mut self.cells {
            if cell.may_be_placeholder && !computed.contains(&at.column) {
                cell.value = CellValue::Unusable(UNCOMPUTED.into());
            }
        }
    }

    /// Returns the formulas whose results show that they were computed.
    pub(crate) fn computed_cells(&self) -> impl Iterator<Item = (&Position, &SheetCell)> {
        self.cells.iter().filter(|(_, cell)| cell.is_computed())
    }

    /// Returns true if any text lacks the mark of an apostrophe.
    pub(crate) fn has_untyped_text(&self) -> bool {
        self.cells.values().any(|cell| matches!(cell.value, CellValue::Text { is_typed: false, .. }))
    }

    /// Returns true if a column has a number that is not whole.
    pub(crate) fn has_fraction_in(&self, column: u32) -> bool {
        let is_fraction = |cell: &SheetCell| matches!(&cell.value, CellValue::Number(digits) if digits.contains('.'));
        self.cells.iter().any(|(at, cell)| at.column == column && is_fraction(cell))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.cells.is_empty()
    }

    pub(crate) fn cell(&self, at: Position) -> Option<&SheetCell> {
        self.cells.get(&at)
    }

    pub(crate) fn merged_area(&self, at: Position) -> Option<MergedArea> {
        let (_, area) = self.merged.range((at.column, 0)..=(at.column, at.row)).next_back()?;
        (at.row <= area.last.row).then_some(*area)
    }

    pub(crate) fn is_hidden(&self, at: Position) -> bool {
        self.hidden_rows.contains(at.row) || self.hidden_columns.contains(at.column)
    }

    /// Returns the positions of the hidden cells that are not empty.
    pub(crate) fn hidden_cells(&self) -> impl Iterator<Item = Position> {
        self.cells.keys().copied().filter(|at| self.is_hidden(*at))
    }

    /// Returns true if the line of a row has separators between its cells. Otherwise the row has a single text in its
    /// first column, which may be a title, a comment, or a whole payment such as (A, B, 4).
    pub(crate) fn has_columns(&self, row: u32) -> bool {
        self.row(row, !self.leaves_out_hidden).any(|(at, _)| at.column > 0)
    }

    fn row(&self, row: u32, with_hidden: bool) -> impl Iterator<Item = (&Position, &SheetCell)> {
        let cells = self.cells.range(Position { row, column: 0 }..=Position { row, column: COLUMNS_MAX });
        cells.filter(move |(at, _)| with_hidden || !self.is_hidden(**at))
    }

    /// Returns the values of a row, with semicolons between them.
    pub(crate) fn line(&self, row: u32, with_hidden: bool) -> String {
        let is_whole_line = self.row(row, with_hidden).all(|(at, _)| at.column == 0);
        let mut line = String::new();
        let mut last_column = 0;
        for (at, cell) in self.row(row, with_hidden) {
            line.extend(std::iter::repeat_n(';', (at.column - last_column) as usize));
            last_column = at.column;
            let text = cell.value_text(*at);
            if text.contains([';', '"', '#']) && !is_whole_line {
                line.extend(["\"", &text.replace('"', "\"\""), "\""]);
            } else {
                line.push_str(&text);
            }
        }
        line
    }

    /// Returns a line for each row, up to the last one that has cells.
    pub(super) fn text(&self) -> Result<String, String> {
        let mut text = String::new();
        let mut last_row = 0;
        let mut next = self.cells.keys().next();
        while let Some(&Position { row, .. }) = next {
            text.extend(std::iter::repeat_n('\n', (row - last_row) as usize));
            last_row = row;
            text.push_str(&self.line(row, !self.leaves_out_hidden));
            if text.len() as u64 > BYTES_MAX {
                return Err(too_large());
            }
            next = self.cells.range(Position { row: row + 1, column: 0 }..).next().map(|(at, _)| at);
        }
        Ok(text)
    }
}

impl Runs {
    pub(crate) fn insert(&mut self, Range { mut start, mut end }: Range<u32>) {
        // Takes over the runs that overlap or touch the new one.
        while let Some((&other_start, &other_end)) = self.0.range(..=end).next_back().filter(|run| *run.1 >= start) {
            self.0.remove(&other_start);
            start = start.min(other_start);
            end = end.max(other_end);
        }
        self.0.extend((start < end).then_some((start, end)));
    }

    pub(crate) fn contains(&self, index: u32) -> bool {
        self.0.range(..=index).next_back().is_some_and(|(_, end)| index < *end)
    }

    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = Range<u32>> {
        self.0.iter().map(|(start, end)| *start..*end)
    }
}

impl Position {
    /// Reads the name of a cell, such as `B7` or `$B$7`.
    pub(super) fn parse(name: &str) -> Option<Self> {
        let name = name.replace('$', "").to_ascii_uppercase();
        let (letters, digits) = name.split_at(name.find(|c: char| !c.is_ascii_uppercase()).filter(|at| *at <= 3)?);
        let column = letters.bytes().fold(0, |column, letter| column * 26 + u32::from(letter - b'A') + 1);
        Some(Self { row: digits.parse::<u32>().ok()?.checked_sub(1)?, column: column.checked_sub(1)? })
    }
}

impl From<(u32, u32)> for Position {
    fn from((row, column): (u32, u32)) -> Self {
        Self { row, column }
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", column_name(self.column), u64::from(self.row) + 1)
    }
}

pub(crate) fn column_name(column: u32) -> String {
    let before = if column < 26 { String::new() } else { column_name(column / 26 - 1) };
    format!("{before}{}", char::from(b'A' + (column % 26) as u8))
}

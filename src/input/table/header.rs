//! The header of a table, which determines the order of its columns.
//!
//! A *title* is a cell of the header. `K` is the enum of the columns that this kind of table may have.

use std::borrow::Cow;
use std::io::Read;
use std::ops::Range;

use super::columns::{Matches, listed, metadata_key};
use super::titles::filled;
use super::{
    Cell, CellContent, CellRole, Column, ColumnCount, ColumnKind, Denomination, Layout, OPEN_QUOTE, RowReader,
    Separator, TableOptions, cells, check_readable, may_be_amount, split_number,
};
use crate::ledger::metadata::MetadataKeys;
use crate::types::Unit;
use crate::types::currency::is_currency;
use crate::types::text::brief;

/// Number of lines below a possible title in which a header is searched.
const TITLE_LINES_MAX: usize = 5;

/// The title that pandas gives to its index column when it reads its own file again.
const INDEX_TITLE: &str = "Unnamed: 0";

/// Maximum number of digits in an index column. A longer number may be that of a card.
const INDEX_DIGITS_MAX: usize = 7;

/// The header of a table, with its columns in their order.
#[derive(Debug)]
pub(crate) struct Header<K: 'static> {
    separator: Separator,
    titles: Vec<String>,
    /// The columns by position; `None` for an empty cell of the header, and for a column that is left out.
    columns: Vec<Option<&'static Column<K>>>,
    denomination: Option<Denomination>,
    /// The positions of the unknown columns that may have better amounts than the column that is read.
    rivals: Vec<usize>,
    /// The metadata key of each column that has one, with its position.
    metadata_keys: Vec<(usize, String)>,
    /// True if `--expect-total` checks the sum of the amounts.
    has_control_total: bool,
}

impl<K: Copy + PartialEq> Header<K> {
    /// Reads a header. Returns `None` if the row is not a header.
    ///
    /// # Errors
    /// A column is unknown, missing or ambiguous.
    pub(crate) fn read(row: &str, layout: &'static Layout<K>, options: &TableOptions) -> Option<Result<Self, String>> {
        // A # alone is the title of a column that numbers the rows.
        if row.trim_start().strip_prefix('#').is_some_and(|rest| !rest.starts_with([',', ';', '|'])) {
            return None;
        }
        // A # may belong to a name, as in "Reference #", or begin a comment after the last name. Try both.
        let whole = Self::read_cells(row, layout, options, true);
        if matches!(whole, Some(Ok(_))) || !row.contains('#') {
            return whole;
        }
        let is_comment = |(before, comment): (&str, &str)| {
            before.ends_with(char::is_whitespace) && comment.trim_start_matches(' ').starts_with(char::is_alphanumeric)
        };
        match Self::read_cells(row, layout, options, false) {
            // The comment after a row may have words such as from and to.
            None if row.split_once('#').is_some_and(is_comment) => None,
            before_comment => before_comment.filter(Result::is_ok).or(whole),
        }
    }

    fn read_cells(
        row: &str,
        layout: &'static Layout<K>,
        options: &TableOptions,
        is_text: bool,
    ) -> Option<Result<Self, String>> {
        let separator = Separator::of(&row.replace('#', ""));
        let mut titles: Vec<String> =
            cells(row, separator, |_| is_text).ok()?.into_iter().map(|cell| cell.text.into_owned()).collect();
        if !layout.allows_others && !options.names_column(INDEX_TITLE) {
            for title in titles.iter_mut().filter(|title| *title == INDEX_TITLE) {
                title.clear();
            }
        }

        // Between blanks, unknown words are a title of the sheet, or parts of other names.
        let allows_others = layout.allows_others && separator != Separator::Blanks;
        let matches = Matches::of(&titles, layout, options)?;
        let mut rivals = matches.rivals_of_amount();
        rivals.retain(|at| titles[*at] != INDEX_TITLE);
        let columns = matches.assign(allows_others);
        Some(columns.and_then(|columns| {
            let mut header = Self {
                separator,
                titles,
                columns,
                denomination: None,
                rivals,
                metadata_keys: Vec::new(),
                has_control_total: options.control.has_total(),
            };
            header.denomination = header.amount_position().and_then(|at| Denomination::split(&header.titles[at]).1);
            header.metadata_keys = header.find_metadata_keys(options)?;
            Ok(header)
        }))
    }

    /// Returns the keys of the metadata columns, each from `--column` or from its title. They must be valid and differ.
    fn find_metadata_keys(&self, options: &TableOptions) -> Result<Vec<(usize, String)>, String> {
        let mut keys = Vec::new();
        for (at, _) in self.read_columns().filter(|(_, column)| column.number == ColumnCount::PerKey) {
            let title = &self.titles[at];
            let name = options.choice_for(title, &self.titles).map_or(title, |choice| &choice.name);
            keys.push((at, metadata_key(name).unwrap_or_default().to_owned()));
        }

        MetadataKeys::new(keys.iter().map(|(_, key)| key.as_str())).map_err(|error| error.to_string())?;
        Ok(keys)
    }

    /// Returns the metadata key of each column that has one, with its position.
    pub(crate) fn metadata_keys(&self) -> &[(usize, String)] {
        &self.metadata_keys
    }

    /// Returns the denomination that the title of the amounts names.
    pub(crate) fn denomination(&self) -> Option<&Denomination> {
        self.denomination.as_ref()
    }

    /// Returns each title, with the name of the column that it is read as.
    pub(super) fn uses(&self) -> impl Iterator<Item = (&str, Option<String>)> {
        self.titles.iter().enumerate().filter(|(_, title)| !title.is_empty()).map(|(at, title)| {
            let name = match self.metadata_keys.iter().find(|(position, _)| *position == at) {
                Some((_, key)) => Some(format!("metadata.{key}")),
                None => {
                    self.column(at).filter(|column| self.is_read(at, column)).map(|column| column.names[0].to_owned())
                }
            };
            (title.as_str(), name)
        })
    }

    /// Returns the title of the amounts, and the unknown columns that may have better ones, each with its position.
    pub(super) fn rivals_of_amount(&self) -> Option<(&str, Vec<(usize, &str)>)> {
        if self.rivals.is_empty() {
            return None;
        }
        let at = self.amount_position()?;
        Some((&self.titles[at], self.rivals.iter().map(|at| (*at, self.titles[*at].as_str())).collect()))
    }

    /// Fails if the header names no amounts, and a cell of a row suggests that an unknown column has them.
    pub(crate) fn check_no_amount(&self, name: &str, cells: &[Cell<'_>]) -> Result<(), String> {
        let has_number = |at: &&usize| cells.get(**at).is_some_and(|cell| Unit::may_read(&cell.text));
        let Some(at) = self.rivals.iter().find(has_number) else { return Ok(()) };
        Err(format!(
            "there is no column {name} among {}, but {:?} has numbers. Read it with --column {name}=TITLE, or leave it \
             out with --ignore-column TITLE",
            listed(&self.titles),
            self.titles[*at]
        ))
    }

    /// Returns true if a line is written like the row that begins above it, and not like prose that continues a quoted
    /// text. `Harbour Road, 18` has a blank in its name and one after its comma, and `card-1,25` has none.
    pub(super) fn is_row_like(&self, line: &str, above: &str) -> bool {
        let before_quote = above.rsplit_once('"').map_or(above, |(before, _)| before);
        let cells = self.split(line).unwrap_or_default();
        let cells_above = self.split(before_quote).unwrap_or_default();
        let has_blank = |cell: &Cell<'_>| cell.text.contains(char::is_whitespace);
        let is_filled_alike = |at: usize| {
            let cell = cells.get(at).filter(|cell| !cell.text.is_empty());
            cell.is_some_and(|cell| !has_blank(cell) || cells_above.get(at).is_none_or(has_blank))
        };
        let is_spaced = |row: &str| match self.separator {
            Separator::Character(separator) => row.split(separator).skip(1).all(|cell| cell.starts_with(' ')),
            Separator::Blanks => false,
        };
        let mut required =
            (0..self.columns.len()).filter(|at| self.column(*at).is_some_and(|c| c.number == ColumnCount::One));
        let is_filled =
            |at| if Some(at) == self.amount_position() { self.has_amount(line) } else { is_filled_alike(at) };
        let is_spaced_alike = || !is_spaced(line) || is_spaced(before_quote);
        required.all(is_filled) && is_spaced_alike()
    }

    /// Returns true if a row ends within a quoted cell, as one does whose text has a line break.
    pub(super) fn ends_within_cell(&self, row: &str) -> bool {
        row.contains('"') && self.split(row).is_err_and(|error| error == OPEN_QUOTE)
    }

    /// Returns true if a row has a number in the column of the amounts. Then it is no header and no part of a text.
    pub(crate) fn has_amount(&self, row: &str) -> bool {
        let cells = self.split(row).unwrap_or_default();
        let amount = self.amount_position().and_then(|at| cells.get(at));
        amount.is_some_and(|cell| may_be_amount(&cell.text) && !self.titles.iter().any(|title| *title == cell.text))
    }

    /// Returns true if a line ends a quoted text before the column of the amounts, as `all the best",3` does.
    pub(super) fn closes_quote_before_amount(&self, line: &str) -> bool {
        let cells = self.split(line).unwrap_or_default();
        cells.iter().take(self.amount_position().unwrap_or(0)).any(|cell| !cell.is_quoted && cell.text.ends_with('"'))
    }

    fn separator_of(&self, row: &str) -> Separator {
        if self.separator == Separator::Blanks { Separator::of(row) } else { self.separator }
    }

    fn split<'a>(&self, row: &'a str) -> Result<Vec<Cell<'a>>, String> {
        cells(row, self.separator_of(row), |at| self.is_text(at))
    }

    /// Splits a row without judging its cells.
    pub(super) fn split_as_texts<'a>(&self, row: &'a str) -> Option<Vec<Cell<'a>>> {
        cells(row, self.separator_of(row), |_| true).ok()
    }

    fn is_text(&self, at: usize) -> bool {
        self.column(at).map_or_else(
            || self.has_title(at),
            |column| matches!(column.content, CellContent::Text | CellContent::Date),
        )
    }

    fn has_title(&self, at: usize) -> bool {
        self.titles.get(at).is_some_and(|title| !title.is_empty())
    }

    pub(super) fn amount_position(&self) -> Option<usize> {
        self.columns.iter().position(|column| column.is_some_and(|column| column.content == CellContent::Amount))
    }

    /// Returns the cells of a row below the header, or none for a comment. If the names in the header are separated by
    /// blanks, the rows may have any separator.
    ///
    /// # Errors
    /// A cell has no column, is malformed, or is ambiguous.
    pub(crate) fn cells<'a>(&self, row: &'a str) -> Result<Vec<Cell<'a>>, String> {
        let cells = self.split(row)?;
        // The `#` may begin a comment, or the text of the first cell.
        if self.is_text(0) && row.trim_start().starts_with('#') {
            let last =
                self.columns.iter().rposition(|column| column.is_some_and(|column| column.number == ColumnCount::One));
            let is_whole = last.is_some_and(|last| cells.len() > last) && cells[1..].iter().any(|c| !c.text.is_empty());
            return match is_whole {
                true => {
                    Err("this row begins with #, so it could be a comment or data. Delete it, put its first cell in \
                         quotes, or move that column after the others"
                        .to_owned())
                }
                false => Ok(Vec::new()),
            };
        }
        let is_read = |at: &usize| self.column(*at).is_some_and(|column| column.number != ColumnCount::Ignored);
        (0..cells.len()).filter(is_read).try_for_each(|at| check_readable(&cells[at]))?;
        self.check_amount(&cells, self.separator_of(row))?;

        let has_column = |at: usize| self.has_title(at) || at < self.margin() && index_in(&cells[at]).is_some();
        match (0..cells.len()).find(|at| !cells[*at].text.is_empty() && !has_column(*at)) {
            None => Ok(cells),
            Some(at) => {
                let text: String = cells[at].text.chars().take(40).collect();
                let advice = match at < self.margin() {
                    true => ". Give that column a title, such as card or reference, or the title comment to skip it",
                    false => "",
                };
                Err(format!("the header names no column for cell {}, {text:?}{advice}", at + 1))
            }
        }
    }

    /// Returns the number of columns before the first title. They are empty, or number the rows as pandas does.
    pub(crate) fn margin(&self) -> usize {
        self.titles.iter().take_while(|title| title.is_empty()).count()
    }

    /// Returns the positions of the columns before the first title, and of one that pandas has titled for lack of a name.
    pub(crate) fn untitled_positions(&self, options: &TableOptions) -> Range<usize> {
        let is_untitled = |title: &&String| title.is_empty() || *title == INDEX_TITLE && !options.names_column(title);
        0..self.titles.iter().take_while(is_untitled).count()
    }

    /// Returns true if a column is only read because the header has no better title, and no flag has chosen it.
    pub(crate) fn has_fallback_title(&self, kind: K, options: &TableOptions) -> bool {
        let Some(at) = self.position(kind) else { return false };
        let title = &self.titles[at];
        options.choice_for(title, &self.titles).is_none()
            && self.column(at).is_some_and(|column| column.is_fallback(title))
    }

    /// Returns the number of a row in the index column.
    pub(crate) fn index_of(&self, cells: &[Cell<'_>]) -> Option<u32> {
        index_in(cells.get(self.margin().checked_sub(1)?)?)
    }

    /// Returns an error if the amount may have been split into two cells, as 4,50 is between commas.
    fn check_amount(&self, cells: &[Cell<'_>], separator: Separator) -> Result<(), String> {
        let Some(at) = self.amount_position() else { return Ok(()) };
        let Some([first, second]) = cells.get(at..at + 2) else { return Ok(()) };
        let Some((written, instead)) = split_number(first, second, separator) else { return Ok(()) };

        let first = &first.text;
        let second = &second.text;
        match self.column(at + 1) {
            // Numbers are common in metadata, and amounts without their decimals would not add up to the total.
            Some(column) if column.number == ColumnCount::PerKey && self.has_control_total => Ok(()),
            Some(column) if self.is_text(at + 1) => {
                let title = brief(&self.titles[at + 1], 40);
                let confirmation = match column.number {
                    ColumnCount::PerKey => ", or confirm the amounts with --expect-total",
                    _ => "",
                };
                Err(format!(
                    "this may be {first} with the {title} {second:?}, or {written:?}; write {instead}, or the {title} in \
                     quotes, or semicolons between the cells{confirmation}"
                ))
            }
            Some(_) => Ok(()),
            // A program writes every cell of a row, so a split amount would be one cell too many.
            None if self.has_title(at + 1) && cells.len() == self.titles.len() => Ok(()),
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

    /// Returns the columns whose cells are read, with their positions.
    pub(super) fn read_columns(&self) -> impl Iterator<Item = (usize, &'static Column<K>)> {
        let columns = self.columns.iter().enumerate().filter_map(|(at, column)| Some((at, (*column)?)));
        columns.filter(|(at, column)| self.is_read(*at, column))
    }

    fn is_read(&self, at: usize, column: &Column<K>) -> bool {
        match column.number {
            ColumnCount::Ignored => false,
            ColumnCount::PerKey => true,
            ColumnCount::One | ColumnCount::AtMostOne | ColumnCount::First => self.position(column.kind) == Some(at),
        }
    }

    /// Returns the titles of the columns that are read, and their cells in a row, each with the role of its column.
    pub(super) fn used_texts<'a>(&'a self, row: &'a str) -> Vec<(CellRole, Cow<'a, str>)>
    where
        K: ColumnKind,
    {
        let cells = self.cells(row).unwrap_or_default();
        let mut texts = Vec::new();
        for (at, column) in self.read_columns() {
            texts.push((column.kind.role(), self.titles[at].as_str().into()));
            texts.extend(cells.get(at).map(|cell| (column.kind.role(), cell.text.clone())));
        }
        texts
    }

    /// Returns the positions of the columns that name the accounts of a row.
    pub(super) fn account_positions(&self) -> impl Iterator<Item = usize>
    where
        K: ColumnKind,
    {
        self.read_columns().filter(|(_, column)| column.is_account()).map(|(at, _)| at)
    }

    pub(super) fn titles(&self) -> &[String] {
        &self.titles
    }

    /// Returns the title of the column at a position.
    pub(crate) fn title_at(&self, at: usize) -> &str {
        &self.titles[at]
    }

    /// Returns the title of the column of a kind.
    pub(crate) fn title(&self, kind: K) -> Option<&str> {
        Some(&self.titles[self.position(kind)?])
    }

    /// Returns the titles of the columns that are not read, with their positions.
    pub(crate) fn unread_titles(&self) -> impl Iterator<Item = (usize, &str)> {
        let titles = self.titles.iter().map(String::as_str).enumerate();
        titles.filter(|(at, title)| !title.is_empty() && !self.column(*at).is_some_and(|one| self.is_read(*at, one)))
    }

    /// Returns the titles that name no known column, with their positions.
    pub(crate) fn unknown_titles(&self) -> impl Iterator<Item = (usize, &str)> {
        let titles = self.titles.iter().map(String::as_str).enumerate();
        titles.filter(|(at, title)| self.column(*at).is_none() && !title.is_empty())
    }

    /// Returns the position of the column of a kind.
    pub(crate) fn position(&self, kind: K) -> Option<usize> {
        self.columns.iter().position(|column| column.is_some_and(|column| column.kind == kind))
    }
}

fn index_in(cell: &Cell<'_>) -> Option<u32> {
    let is_padded = cell.text.len() > 1 && cell.text.starts_with('0');
    if is_padded || cell.text.len() > INDEX_DIGITS_MAX {
        return None;
    }
    cell.text.parse().ok()
}

/// Returns advice for the first row of a table that cannot be read, if the row may be a header in another
/// language, or a title above one. Otherwise returns `None`.
///
/// Lines that are searched for the header are consumed.
pub(crate) fn heading<K: Copy + PartialEq>(
    row: &str,
    lines: &mut RowReader<impl Read>,
    layout: &'static Layout<K>,
    options: &TableOptions,
) -> Option<String> {
    let needed = layout.columns.iter().filter(|column| column.number == ColumnCount::One);
    let needed: Vec<_> = needed.map(|column| column.names[0]).collect();

    // A cell may name a column if it begins with a letter and is not an amount with a currency.
    let is_name = |cell: &Cell<'_>| {
        let letters = cell.text.trim_end_matches(|c: char| !c.is_alphabetic());
        cell.text.starts_with(char::is_alphabetic) && (letters == cell.text || !is_currency(letters))
    };
    let is_header = |cells: &[Cell<'_>]| cells.len() >= needed.len() && cells.iter().all(is_name);

    let found = filled(row);
    let is_foreign = is_header(&found);
    let is_short = found.len() < needed.len();
    let is_sentence = Separator::of(row) == Separator::Blanks && found.len() > needed.len();
    if row.trim_start().starts_with('#')
        || Header::read(row, layout, options).is_some()
        || !(is_foreign || is_short || is_sentence)
    {
        return None;
    }

    let flags: String = needed.iter().map(|name| format!(" --column {name}=TITLE")).collect();
    let advice = format!("name its columns {}, or give{flags}", needed.join(", "));
    for _ in 0..TITLE_LINES_MAX {
        let Ok(Some(below)) = lines.next_line() else { break };
        if Header::read(&below.text, layout, options).is_some() {
            return Some(format!("this row is above the header in line {}. Delete it", below.line));
        }
        if is_header(&filled(&below.text)) && (!is_foreign || Separator::of(row) == Separator::Blanks) {
            return Some(format!("if it is a title, and line {} is the header, {advice}", below.line));
        }
    }

    if is_foreign {
        return Some(format!("if it is the header, {advice}"));
    }
    let is_title = matches!(&found[..], [only] if only.text.contains(' '));
    is_title.then(|| "if it is a title, delete it, or add a header below it".to_owned())
}

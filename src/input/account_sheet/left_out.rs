//! Examines the columns that are neither read nor named by a flag, and those that `--only` names.
//!
//! `states` judges those that say whether a card is alive, and `qualifiers` those that change what a balance means.
//! This file also notices expiry dates under an unknown title, which are the only dates both past and future.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use jiff::SignedDuration;
use jiff::civil::Date;
use jiff::tz::TimeZone;

use super::TableError;
use super::columns::{GenesisColumnKind, is_expiry_title};
use super::inactive::{LISTED_MAX, StateCell};
use super::qualifiers::QualifierColumn;
use super::rows::{RowBalance, without_apostrophe};
use super::states::StateColumn;
use crate::input::table::{
    Cell, DateOrder, Header, SheetReader, TableOptions, WantedValues, days_in, is_damaged_date, is_never,
};
use crate::types::AccountId;
use crate::types::shell::option;
use crate::types::text::brief;
use crate::types::time::timestamp;

/// Length of the longest cell that may be a date.
const DATE_BYTES_MAX: usize = 100;

/// The offset of the time zone in which each day begins first.
const EASTMOST: SignedDuration = SignedDuration::from_hours(14);

/// The unread columns of a file.
#[derive(Debug, Default)]
pub(crate) struct LeftOutColumns {
    columns: Vec<LeftOutColumn>,
    /// The index of each column, by its title and that of the balances beside it. A file may repeat its header.
    by_titles: BTreeMap<(String, String), usize>,
    /// The position and the index of each column in the current table.
    current: Vec<(usize, usize)>,
    /// True if the current table has a column of expiry dates that is read.
    reads_expiry: bool,
    /// Reads the cells of filtered columns, whose values the user knows as a workbook shows them.
    sheet: SheetReader,
    /// The latest date that is today anywhere.
    today: Date,
    date_order: Option<DateOrder>,
}

#[derive(Debug)]
struct LeftOutColumn {
    title: String,
    states: Option<StateColumn>,
    qualifiers: QualifierColumn,
    /// Number of cells with a value, in the tables whose expiry dates are not read.
    filled: u64,
    /// The dates in these cells with the day first, the month first and the year first.
    dates: [DateRange; 3],
}

#[derive(Clone, Copy, Debug, Default)]
struct DateRange {
    count: u64,
    earliest: Option<Date>,
    latest: Option<Date>,
}

impl LeftOutColumns {
    /// Begins the table below a header. Fails if that header does not fit the `--only` flags.
    pub(super) fn next_table(
        &mut self,
        header: &Header<GenesisColumnKind>,
        options: &TableOptions,
    ) -> Result<(), String> {
        let balance_title = header.title(GenesisColumnKind::Balance).unwrap_or_default();
        self.reads_expiry = header.position(GenesisColumnKind::Expires).is_some();
        self.sheet = SheetReader::new(options);

        let now = timestamp(options.now_ms);
        self.today = TimeZone::UTC.to_datetime(now.checked_add(EASTMOST).unwrap_or(now)).date();
        self.date_order = options.date_order;

        let mut wanted = WantedValues::by_position(header, &options.only)?;
        let unnamed = header.unread_titles().filter(|(_, title)| !options.names_column(title));
        let positions: BTreeSet<_> = unnamed.map(|(at, _)| at).chain(wanted.keys().copied()).collect();

        self.current.clear();
        for at in positions {
            let title = header.title_at(at);
            let index = self.by_titles.entry((title.to_owned(), balance_title.to_owned())).or_insert_with(|| {
                self.columns.push(LeftOutColumn::new(title, balance_title, wanted.remove(&at)));
                self.columns.len() - 1
            });
            self.current.push((at, *index));
        }
        Ok(())
    }

    /// Returns true if the cells of a row show that it is dead or left out.
    pub(super) fn excludes(&mut self, line: u64, cells: &[Cell<'_>]) -> Result<bool, String> {
        for (at, index) in &self.current {
            let column = &self.columns[*index];
            if let Some(states) = &column.states
                && states.excludes(&column.text(&mut self.sheet, line, cells, *at)?, self.today, self.date_order)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Fails if a cell may be a date that cannot be decoded, because that could hide an expired card.
    pub(super) fn add_row(&mut self, row: RowBalance, cells: &[Cell<'_>]) -> Result<(), String> {
        for (at, index) in &self.current {
            let column = &mut self.columns[*index];
            let text = &*column.text(&mut self.sheet, row.line, cells, *at)?;
            if let Some(states) = &mut column.states {
                states.add(row.line, text)?;
            }
            if is_never(text) {
                continue;
            }

            column.qualifiers.add(row, text);
            if column.is_filtered() {
                continue;
            }

            if text.len() <= DATE_BYTES_MAX && is_damaged_date(text) {
                return Err(format!("the date {text:?} cannot be decoded"));
            }
            if !self.reads_expiry {
                column.add_date(text);
            }
        }
        Ok(())
    }

    /// Fails if a column shows that a balance is in another currency, or is a debt.
    pub(super) fn check_qualifiers(&self) -> Result<(), TableError> {
        for column @ LeftOutColumn { title, qualifiers, .. } in &self.columns {
            let Some((line, what)) = qualifiers.mistake() else { continue };
            let advice = match column.is_filtered() {
                false => format!(". If that column means something else, pass {}", ignore_flag(title)),
                true if qualifiers.is_certainly_of_units() => String::new(),
                true => continue,
            };
            return Err(TableError { line, what: format!("in the column {:?}, {what}{advice}", brief(title, 40)) });
        }
        Ok(())
    }

    /// Returns the changes of the file's totals for the excluded rows that a column marks as debts, or as amounts in
    /// another currency.
    pub(super) fn corrections_of_totals(&self) -> BTreeMap<AccountId, i128> {
        let qualifiers = || self.columns.iter().map(|column| &column.qualifiers);
        let change = |row: RowBalance, factor: i128| (row.account, factor * i128::from(row.balance.units()));

        // A debt in another currency does not count at all, so the currencies come last.
        let debts = qualifiers().flat_map(QualifierColumn::excluded_debts).map(|row| change(row, -2));
        let foreign = qualifiers().flat_map(QualifierColumn::excluded_in_other_units).map(|row| change(row, -1));
        let mut corrections: BTreeMap<_, _> = debts.collect();
        corrections.extend(foreign);
        corrections
    }

    /// Returns the titles of the columns that say whether a card is alive.
    pub(super) fn state_titles(&self) -> impl Iterator<Item = &str> {
        self.state_columns().filter(|(_, states)| states.is_judged()).map(|(title, _)| title)
    }

    /// Returns the columns that may say whether a card is alive, with their titles.
    pub(super) fn state_columns(&self) -> impl Iterator<Item = (&str, &StateColumn)> {
        self.columns.iter().filter_map(|column| Some((column.title.as_str(), column.states.as_ref()?)))
    }

    /// Returns a clause that lists the most frequent values of one of the [`Self::state_columns`], with their counts.
    pub(super) fn values_text(&self, title: &str) -> String {
        let mut counts = BTreeMap::<&str, usize>::new();
        for (_, states) in self.state_columns().filter(|(other, _)| *other == title) {
            for (value, lines) in states.values() {
                *counts.entry(value).or_default() += lines.len();
            }
        }
        let mut counts: Vec<_> = counts.into_iter().collect();
        counts.sort_by_key(|(_, count)| Reverse(*count));

        let shown = counts.iter().take(LISTED_MAX).map(|(value, count)| format!("{:?} ({count})", brief(value, 80)));
        let more = (counts.len() > LISTED_MAX).then(|| format!("and {} more", counts.len() - LISTED_MAX));
        format!("column {:?} has {}", brief(title, 80), shown.chain(more).collect::<Vec<_>>().join(", "))
    }

    /// Returns the gravest cell of each line whose card is not known to be alive.
    pub(super) fn states_by_line(&self) -> BTreeMap<u64, StateCell> {
        let mut by_line = BTreeMap::new();
        for (title, states) in self.state_columns() {
            for (value, verdict, lines) in states.findings(self.today, self.date_order) {
                for line in lines {
                    if by_line.get(line).is_none_or(|earlier: &StateCell| verdict > earlier.verdict) {
                        by_line.insert(*line, StateCell { title: title.to_owned(), value: value.to_owned(), verdict });
                    }
                }
            }
        }
        by_line
    }

    /// Returns the titles of the columns that have both past and future dates.
    pub(crate) fn titles_with_mixed_dates(&self, now_ms: u64) -> impl Iterator<Item = &str> {
        let today = TimeZone::UTC.to_datetime(timestamp(now_ms)).date();
        let columns = self.columns.iter().filter(move |column| column.has_mixed_dates(today));
        columns.map(|column| column.title.as_str())
    }

    /// Returns the titles of the columns with dates that `paxbank open` would read as expiry dates.
    pub(crate) fn expiry_titles(&self) -> impl Iterator<Item = &str> {
        let columns = self.columns.iter().filter(|column| column.filled > 0 && is_expiry_title(&column.title));
        columns.map(|column| column.title.as_str())
    }
}

/// Returns the flag that leaves out a column on purpose.
pub(crate) fn ignore_flag(title: &str) -> String {
    // The flag takes a list, and titles are compared without their commas.
    option("ignore-column", brief(&title.replace(',', ""), 80))
}

impl LeftOutColumn {
    fn new(title: &str, balance_title: &str, wanted: Option<WantedValues>) -> Self {
        Self {
            title: title.to_owned(),
            states: StateColumn::new(title, balance_title, wanted),
            qualifiers: QualifierColumn::new(title),
            filled: 0,
            dates: Default::default(),
        }
    }

    fn is_filtered(&self) -> bool {
        self.states.as_ref().is_some_and(StateColumn::is_filtered)
    }

    /// Returns this column's cell, which is at the position `at`.
    fn text<'a>(
        &self,
        sheet: &mut SheetReader,
        line: u64,
        cells: &'a [Cell<'_>],
        at: usize,
    ) -> Result<Cow<'a, str>, String> {
        Ok(match self.is_filtered() {
            true => without_apostrophe(&sheet.shown_text(line, cells, at)?).to_owned().into(),
            false => cells.get(at).map_or("", |cell| without_apostrophe(&cell.text)).into(),
        })
    }

    fn add_date(&mut self, text: &str) {
        self.filled += 1;
        if text.len() > DATE_BYTES_MAX {
            return;
        }

        for (day, range) in days_in(text).into_iter().zip(&mut self.dates) {
            let Some(day) = day else { continue };
            range.count += 1;
            range.earliest = Some(range.earliest.unwrap_or(day).min(day));
            range.latest = range.latest.max(Some(day));
        }
    }

    /// Returns true if most cells are dates, which are both past and future in each order that fits them best.
    fn has_mixed_dates(&self, today: Date) -> bool {
        // A short year of birth, as in 12/03/85, is read as a future one.
        let letters = self.title.to_lowercase().replace(|c: char| !c.is_alphabetic(), "");
        if letters.contains("birth") || letters == "dob" || self.states.as_ref().is_some_and(StateColumn::is_marker) {
            return false;
        }

        // Many dates with a short year also fit with the year first, which few systems write.
        let [day_first, month_first, year_first] = self.dates;
        let usual_count = day_first.count.max(month_first.count);
        let ranges = if year_first.count > usual_count { &self.dates[2..] } else { &self.dates[..2] };
        let count = usual_count.max(year_first.count);

        // In the east, today's sales have the date that is tomorrow in UTC.
        let tomorrow = today.tomorrow().ok();
        let is_mixed = |range: &DateRange| range.earliest < Some(today) && range.latest > tomorrow;
        2 * count > self.filled && ranges.iter().filter(|range| range.count == count).all(is_mixed)
    }
}

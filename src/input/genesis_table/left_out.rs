//! Notices columns that are left out, although they show that some cards must not be spent.
//!
//! Titles can be in any language, so the cells decide. Only expiry dates lie both in the past and in the future, and a
//! state such as `blocked` is no name of a cashier or a place.

use std::collections::BTreeMap;

use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;

use super::columns::{GenesisColumnKind, is_expiry_title};
use super::rows::without_apostrophe;
use crate::input::table::{Cell, DateOrder, Header, TableOptions, day_in, is_never, possible_day};
use crate::types::AccountId;
use crate::types::shell::option;
use crate::types::text::brief;

/// States of a card that must not be spent, in lower case.
#[rustfmt::skip]
const DEAD_STATES: &[&str] = &[
    "disabled", "blocked", "frozen", "closed", "inactive", "deactivated", "suspended", "locked", "cancelled",
    "canceled", "void", "voided", "revoked", "terminated", "deleted", "expired", "invalid", "lost", "stolen",
    "gesperrt", "deaktiviert", "inaktiv", "storniert", "abgelaufen", "geschlossen", "bloqué", "bloquée", "désactivé",
    "désactivée", "bloqueado", "bloqueada", "desactivado", "desactivada", "bloccato", "bloccata", "geblokkeerd",
];

/// Titles of columns in which a no marks such a card.
const LIVE_TITLES: [&str; 3] = ["active", "enabled", "valid"];

const YES: [&str; 7] = ["true", "t", "yes", "y", "1", "x", "ja"];
const NO: [&str; 6] = ["false", "f", "no", "n", "0", "nein"];

/// Length of the longest cell that may be a date or a state.
const CELL_BYTES_MAX: usize = 60;

const ORDERS: [DateOrder; 3] = [DateOrder::DayFirst, DateOrder::MonthFirst, DateOrder::YearFirst];

/// The columns of a file that are neither read nor named by a flag.
#[derive(Debug, Default)]
pub(crate) struct LeftOutColumns {
    by_title: BTreeMap<String, LeftOutColumn>,
    /// The positions and titles of such columns in the current table.
    current: Vec<(usize, String)>,
    dead_by_line: BTreeMap<u64, DeadState>,
}

#[derive(Debug)]
struct LeftOutColumn {
    /// The letters of the title in lower case, without a leading `is`.
    key: String,
    /// Number of cells with a value.
    filled: u64,
    /// The dates in each of [`ORDERS`].
    dates: [DateRange; 3],
    /// The days of earlier cells in each of [`ORDERS`]. Most days occur in many rows, and reading one is slow.
    readings_by_day: BTreeMap<Box<str>, [Option<Date>; 3]>,
}

#[derive(Clone, Copy, Debug, Default)]
struct DateRange {
    count: u64,
    earliest: Option<Date>,
    latest: Option<Date>,
}

/// A cell that marks the card in its row as dead.
#[derive(Debug)]
struct DeadState {
    title: String,
    value: String,
}

impl LeftOutColumns {
    /// Begins the table below a header.
    pub(super) fn next_table(&mut self, header: &Header<GenesisColumnKind>, options: &TableOptions) {
        let titles = header.unread_titles().filter(|(_, title)| !options.names_column(title));
        self.current = titles.map(|(at, title)| (at, title.to_owned())).collect();

        for (_, title) in &self.current {
            self.by_title.entry(title.clone()).or_insert_with(|| LeftOutColumn::new(title));
        }
    }

    pub(super) fn add_row(&mut self, line: u64, cells: &[Cell<'_>]) {
        for (at, title) in &self.current {
            let Some((cell, column)) = cells.get(*at).zip(self.by_title.get_mut(title)) else { continue };
            let text = without_apostrophe(&cell.text);
            if text.is_empty() || text.len() > CELL_BYTES_MAX {
                continue;
            }

            let is_date = column.add_date(text);
            if column.is_dead_state(text, is_date) {
                let state = || DeadState { title: title.clone(), value: text.to_owned() };
                self.dead_by_line.entry(line).or_insert_with(state);
            }
        }
    }

    /// Returns the titles of the columns that have both past and future dates.
    pub(crate) fn titles_with_mixed_dates(&self, now_ms: u64) -> impl Iterator<Item = &str> {
        let now = i64::try_from(now_ms).ok().and_then(|now_ms| Timestamp::from_millisecond(now_ms).ok());
        let today = TimeZone::UTC.to_datetime(now.unwrap_or_default()).date();
        let columns = self.by_title.iter().filter(move |(_, column)| column.has_mixed_dates(today));
        columns.map(|(title, _)| title.as_str())
    }

    /// Returns the titles of the columns with dates that `paxbank open` would read as expiry dates.
    pub(crate) fn expiry_titles(&self) -> impl Iterator<Item = &str> {
        let columns = self.by_title.iter().filter(|(title, column)| column.filled > 0 && is_expiry_title(title));
        columns.map(|(title, _)| title.as_str())
    }

    /// Returns true if a cell in this line marks its card as dead.
    pub(crate) fn is_dead(&self, line: u64) -> bool {
        self.dead_by_line.contains_key(&line)
    }

    /// Returns the reason to stop if the account in this line gets money, and the line marks it as dead.
    pub(crate) fn dead_state_doubt(&self, line: u64, account: AccountId) -> Option<String> {
        let DeadState { title, value } = self.dead_by_line.get(&line)?;
        Some(format!(
            "{account} would get money, although line {line} has {value:?} in the column {:?}. Delete the rows of such \
             cards, or pass {} if that column does not matter.",
            brief(title, 40),
            ignore_flag(title)
        ))
    }
}

fn is_dead(word: &str) -> bool {
    // A file in Windows-1252 is accepted if only left-out columns have accents, which are then undecodable.
    DEAD_STATES.contains(&word) || !word.is_ascii() && DEAD_STATES.contains(&word.replace('\u{fffd}', "é").as_str())
}

/// Returns the flag that leaves out a column on purpose.
pub(crate) fn ignore_flag(title: &str) -> String {
    // The flag takes a list, and titles are compared without their commas.
    option("ignore-column", brief(&title.replace(',', ""), 80))
}

impl LeftOutColumn {
    fn new(title: &str) -> Self {
        let letters: String = title.to_lowercase().chars().filter(|c| c.is_alphabetic()).collect();
        let key = letters.strip_prefix("is").unwrap_or(&letters).to_owned();
        Self { key, filled: 0, dates: Default::default(), readings_by_day: BTreeMap::new() }
    }

    /// Counts a cell, and returns true if it is a date.
    fn add_date(&mut self, text: &str) -> bool {
        if is_never(text) {
            return false;
        }
        self.filled += 1;

        // Every telephone number of ten digits would be a Unix time.
        if !text.contains(|c: char| c.is_ascii_digit()) || (text.len() != 8 && text.parse::<u64>().is_ok()) {
            return false;
        }

        let Some(day) = possible_day(text) else { return false };
        let readings = self.readings_of(day);
        for (reading, range) in readings.into_iter().zip(&mut self.dates) {
            let Some(day) = reading else { continue };
            range.count += 1;
            range.earliest = Some(range.earliest.unwrap_or(day).min(day));
            range.latest = range.latest.max(Some(day));
        }
        readings != [None; 3]
    }

    fn readings_of(&mut self, day: &str) -> [Option<Date>; 3] {
        if let Some(readings) = self.readings_by_day.get(day) {
            return *readings;
        }

        let readings = ORDERS.map(|order| day_in(day, order));
        if readings != [None; 3] {
            self.readings_by_day.insert(day.into(), readings);
        }
        readings
    }

    fn is_dead_state(&self, text: &str, is_date: bool) -> bool {
        let text = text.to_lowercase();

        // A reason may follow the state, as in `Blocked (fraud)`. `Frozen Foods` is a customer.
        let bytes = text.as_bytes();
        let end = (0..bytes.len())
            .find(|at| matches!(bytes[*at..], [b'(' | b':' | b',' | b';', ..] | [b' ', b'-', b' ', ..]));
        let state = &text[..end.unwrap_or(text.len())];

        // The state may also be the title of a flag, or of a date such as `Disabled at`.
        let is_dead_since = || ["at", "on", "date"].iter().filter_map(|end| self.key.strip_suffix(end)).any(is_dead);
        is_dead(state.trim())
            || (YES.contains(&text.as_str()) && is_dead(&self.key))
            || (NO.contains(&text.as_str()) && LIVE_TITLES.contains(&self.key.as_str()))
            || (is_date && is_dead_since())
    }

    /// Returns true if most cells are dates, which are both past and future in each order that fits them best.
    fn has_mixed_dates(&self, today: Date) -> bool {
        // A short year of birth, as in 12/03/85, is read as a future one.
        if self.key.contains("birth") || self.key == "dob" {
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

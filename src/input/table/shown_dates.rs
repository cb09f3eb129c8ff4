//! Compares the value of a date cell with the text that its format shows, and with the texts in its column.

use std::collections::BTreeMap;

use jiff::civil::{DateTime, Time};

use super::dates::{DateOrder, order_in};
use super::workbook::Position;
use crate::types::text::brief;

/// A date cell, as far as its format shows it.
pub(super) struct ShownDate {
    /// The time is midnight if the format shows none.
    time: DateTime,
    /// The order of day and month, if both are shown as numbers, and before the year.
    order: Option<DateOrder>,
}

impl ShownDate {
    /// Fails if the cell shows only a part of its date, such as a month.
    pub(super) fn new(time: DateTime, shown: Option<&str>) -> Result<Self, String> {
        let Some(shown) = shown else { return Ok(Self { time, order: None }) };
        let date_words = shown.split([' ', 'T']).filter(|word| !word.contains(':'));
        let numbers = date_words.flat_map(|word| word.split(|c: char| !c.is_ascii_digit()));
        let numbers: Vec<u32> = numbers.filter_map(|number| number.parse().ok()).collect();
        let [day, month] = [time.day(), time.month()].map(|number| u32::from(number.unsigned_abs()));
        let is_complete = match numbers[..] {
            [] => false,
            // Seven or eight digits, as in 20270331.
            [joined] => joined >= 1_000_000,
            [_, _] => numbers.contains(&day) && shown.contains(char::is_alphabetic),
            _ => true,
        };
        if !is_complete {
            return Err(format!(
                "holds the date {}, but its format shows only {:?}; give it a format with day, month and year, and \
                 check the date",
                time.date(),
                brief(shown, 40)
            ));
        }
        let order = match numbers[..] {
            [first, second, _, ..] if day != month && [first, second] == [day, month] => Some(DateOrder::DayFirst),
            [first, second, _, ..] if day != month && [first, second] == [month, day] => Some(DateOrder::MonthFirst),
            _ => None,
        };
        let shows_time = shown.contains(':') || numbers.len() > 3;
        Ok(Self { time: if shows_time { time } else { time.date().into() }, order })
    }

    /// Returns the date in ISO 8601. Midnight stands for the whole day, so it has no zone.
    pub(super) fn text(&self, is_utc: bool) -> String {
        let zone = if is_utc && self.time.time() != Time::midnight() { "Z" } else { "" };
        format!("{}{zone}", self.time.strftime("%Y-%m-%d %H:%M:%S"))
    }
}

/// Notices a column that a spreadsheet has converted only in part. An American one takes the European 03/04/2027 for
/// 4 March, and leaves 31/03/2027 a text. The column still looks right.
#[derive(Debug, Default)]
pub(super) struct DateCells(BTreeMap<u32, DateColumn>);

#[derive(Debug, Default)]
struct DateColumn {
    /// The first text that shows an order of day and month.
    text: Option<(Position, String, DateOrder)>,
    /// The first date cells that show the day first, and the month first.
    day_first: Option<Position>,
    month_first: Option<Position>,
    /// The first date cell whose format has no fixed order, and whose day and month could be swapped.
    swappable: Option<Position>,
    /// True if a date cell has a day above 12, so that it was not made by swapping.
    has_late_day: bool,
}

impl DateCells {
    pub(super) fn add_text(&mut self, at: Position, text: &str) {
        let column = self.0.entry(at.column).or_default();
        column.text = column.text.take().or_else(|| Some((at, brief(text, 40), order_in(text)?)));
    }

    pub(super) fn add_date(&mut self, at: Position, date: &ShownDate, has_local_format: bool) {
        let column = self.0.entry(at.column).or_default();
        column.has_late_day |= date.time.day() > 12;
        let first = match date.order {
            Some(DateOrder::DayFirst) => &mut column.day_first,
            Some(_) => &mut column.month_first,
            None if has_local_format && date.time.day() != date.time.month() => &mut column.swappable,
            None => return,
        };
        first.get_or_insert(at);
    }

    /// Returns the first text whose order contradicts the date cells of its column, and advice.
    pub(super) fn mistake(&self) -> Option<(Position, String)> {
        self.0.values().find_map(|column| {
            let (at, text, order) = column.text.as_ref()?;
            let (first, contrary) = match order {
                DateOrder::DayFirst => ("day", column.month_first),
                _ => ("month", column.day_first),
            };
            let swappable = if column.has_late_day { None } else { column.swappable };
            let date = contrary.or(swappable)?;
            let what = format!(
                "the cell {at} is the text {text:?} with the {first} first, among date cells such as {date} whose day \
                 and month may have been swapped; check those, and write all dates like 2027-03-31"
            );
            Some((*at, what))
        })
    }
}

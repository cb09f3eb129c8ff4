//! The value of a cell, and the text that the sheet shows for it.

use std::borrow::Cow;

use calamine::{Data, ExcelDateTime, ExcelDateTimeType};
use jiff::civil::{Date, DateTime, Time};
use jiff::{SignedDuration, Unit};

use super::Position;
use super::formulas::{Formula, UNCOMPUTED, is_zero};
use super::number_format::NumberFormat;
use crate::input::table::{Cell, DIGITS_KEPT, may_be_rounded};
use crate::types::number::DecimalMark;
use crate::types::text::brief;

/// The beginning of a cell that has a message instead of a value. Unicode keeps this character out of all texts.
///
/// Only the header tells whether such a cell matters: its column may be left out.
const UNREADABLE: char = '\u{fdd0}';

const SECONDS_PER_DAY: f64 = 86_400.0;

/// A cell as its file has it.
pub(super) struct StoredCell<'a> {
    /// `None` for a formula whose result was never computed.
    pub value: Option<&'a Data>,
    pub look: Look<'a>,
    /// True if the cell was typed with an apostrophe before it, which marks it as text.
    pub is_typed: bool,
    pub formula: Option<Formula>,
}

/// The source of the text that a cell shows.
#[derive(Clone, Copy)]
pub(super) enum Look<'a> {
    General,
    Format(&'a NumberFormat),
    /// The file has the text itself.
    Shown {
        text: &'a str,
        is_pattern: bool,
    },
}

/// A cell that is not empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SheetCell {
    pub value: CellValue,
    /// The text that the sheet shows, if the format of the cell changes its value. It is empty if the format shows
    /// nothing, or has a feature that is not supported.
    pub shown: Option<Box<str>>,
    /// True if the blanks and points among the shown digits are literal text, as in the format `000 000`.
    pub is_pattern: bool,
    pub formula: Option<Formula>,
    /// True for a formula with the result 0, which may never have been computed.
    pub may_be_placeholder: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CellValue {
    Text {
        text: Box<str>,
        is_typed: bool,
    },
    /// The 15 digits that a spreadsheet keeps, with a point and without an exponent.
    Number(Box<str>),
    Date {
        time: DateTime,
        is_utc: bool,
        /// True if the order of day and month depends on the computer that opens the file.
        has_local_format: bool,
    },
    /// The reason why the cell has no value, and advice.
    Unusable(Box<str>),
}

/// Fails if a workbook has no usable value for a cell.
pub(in crate::input::table) fn check_readable(cell: &Cell<'_>) -> Result<(), String> {
    cell.text.strip_prefix(UNREADABLE).map_or(Ok(()), |message| Err(brief(message, 240)))
}

impl SheetCell {
    /// Returns `None` for an empty cell.
    pub(super) fn new(stored: &StoredCell<'_>) -> Option<Self> {
        let value = match stored.value {
            Some(value) => CellValue::new(value, stored),
            None => Err(UNCOMPUTED.to_owned()),
        };
        let value = value.unwrap_or_else(|fault| CellValue::Unusable(fault.into()));
        let shown = match (&value, stored.look) {
            (CellValue::Text { text, .. }, _) if text.is_empty() => return None,
            (_, Look::General) | (CellValue::Unusable(_), _) => None,
            (_, Look::Shown { text, .. }) => Some(text.to_owned()),
            (CellValue::Text { text, .. }, Look::Format(format)) => format.show_text(text),
            (CellValue::Number(digits), Look::Format(format)) => Some(format.show_number(digits).unwrap_or_default()),
            (CellValue::Date { time, .. }, Look::Format(format)) => format.show_date(*time),
        };
        let shown = shown.map(|shown| one_line(&shown)).filter(|shown| Some(&**shown) != value.text());

        let is_pattern = match stored.look {
            Look::General => false,
            Look::Format(format) => format.is_pattern(),
            Look::Shown { is_pattern, .. } => is_pattern,
        };
        let may_be_placeholder = stored.formula.is_some() && stored.value.is_some_and(is_zero);
        Some(Self { value, shown, is_pattern, formula: stored.formula, may_be_placeholder })
    }

    /// Returns true for a formula whose result shows that it was computed.
    pub(crate) fn is_computed(&self) -> bool {
        self.formula.is_some() && !self.may_be_placeholder && !matches!(self.value, CellValue::Unusable(_))
    }

    /// Returns the size of its texts.
    pub(super) fn bytes(&self) -> u64 {
        [self.value.text(), self.shown.as_deref()].into_iter().flatten().map(|text| text.len() as u64).sum()
    }

    /// Returns the value as text, whatever its format is. Releases up to 0.8.0 read only this text.
    pub(crate) fn value_text(&self, at: Position) -> Cow<'_, str> {
        match &self.value {
            // A long number that is stored as text has kept its digits.
            CellValue::Text { text, .. } if may_be_rounded(text) => format!("'{text}").into(),
            // The point of 1.125 could otherwise be taken for a separator of thousands.
            CellValue::Number(digits) if DecimalMark::doubtful_in(digits).is_some() => format!("{digits}0").into(),
            CellValue::Text { text, .. } | CellValue::Number(text) => Cow::Borrowed(text),
            CellValue::Date { time, .. } => time.strftime("%Y-%m-%d %H:%M:%S").to_string().into(),
            CellValue::Unusable(fault) => format!("{UNREADABLE}the cell {at} {fault}").into(),
        }
    }
}

impl CellValue {
    fn new(value: &Data, stored: &StoredCell<'_>) -> Result<Self, String> {
        let text = |text: &str| Self::Text { text: one_line(text), is_typed: stored.is_typed };
        let date = |time: Option<DateTime>, is_utc| {
            let has_local_format = matches!(stored.look, Look::Format(format) if format.is_local);
            let time = time.ok_or("is formatted as a date, but is not a valid date")?;
            Ok::<_, String>(Self::Date { time, is_utc, has_local_format })
        };
        Ok(match value {
            Data::Empty => text(""),
            Data::String(string) => text(string),
            Data::Bool(is_true) => text(&is_true.to_string().to_uppercase()),
            Data::Int(number) => Self::Number(number.to_string().into()),
            Data::Float(number) => Self::Number(kept_digits(*number)?.into()),
            Data::DateTime(time) if time.is_datetime() => date(civil_time(time), false)?,
            Data::DateTimeIso(iso) => date(iso_time(iso), iso.ends_with('Z'))?,
            Data::DateTime(_) | Data::DurationIso(_) => return Err("has a duration; give it another format".to_owned()),
            Data::Error(error) => {
                return Err(format!("has the error {}; correct it, and save again", brief(&error.to_string(), 40)));
            }
        })
    }

    fn text(&self) -> Option<&str> {
        match self {
            Self::Text { text, .. } | Self::Number(text) => Some(text),
            Self::Date { .. } | Self::Unusable(_) => None,
        }
    }
}

fn one_line(text: &str) -> Box<str> {
    text.replace(|c: char| c.is_control() || c == UNREADABLE, " ").trim().into()
}

/// Writes a number with the 15 digits that a spreadsheet keeps, and without an exponent.
fn kept_digits(number: f64) -> Result<String, String> {
    if !number.is_finite() || number.abs() >= 1e15 {
        return Err(format!(
            "is a number, of which a spreadsheet keeps only {DIGITS_KEPT} digits; give its column the format text, and \
             fill it again"
        ));
    }
    Ok(format!("{number:.*e}", DIGITS_KEPT - 1).parse().unwrap_or(number).to_string())
}

fn civil_time(time: &ExcelDateTime) -> Option<DateTime> {
    // The last day that spreadsheets know is 9999-12-31.
    let days = Some(time.as_f64()).filter(|days| (0.0..2_958_466.0).contains(days))?;
    // calamine may round the last moment of a day up to the next day, so it gets only the whole days.
    let is_1904 = *time == ExcelDateTime::new(days, ExcelDateTimeType::DateTime, true);
    let (year, month, day, ..) =
        ExcelDateTime::new(days.floor(), ExcelDateTimeType::DateTime, is_1904).to_ymd_hms_milli();
    let day = Date::new(year.try_into().ok()?, month.try_into().ok()?, day.try_into().ok()?).ok()?;
    let seconds = (days.fract() * SECONDS_PER_DAY).round().min(SECONDS_PER_DAY - 1.0);
    Some(day.to_datetime(Time::midnight() + SignedDuration::from_secs(seconds as i64)))
}

/// Reads a time in ISO 8601, and rounds it to a second of the same day.
fn iso_time(text: &str) -> Option<DateTime> {
    let time: DateTime = text.trim_end_matches('Z').parse().ok()?;
    let rounded = time.round(Unit::Second).ok().filter(|rounded| rounded.date() == time.date());
    Some(rounded.unwrap_or(time.date().at(23, 59, 59, 0)))
}

//! Reads a column of expiry dates, as shop systems and spreadsheets write them.

use std::ops::RangeInclusive;

use clap::ValueEnum;
use jiff::Timestamp;
use jiff::civil::Date;

use super::NULL_MARK;
use super::date_text::{DateText, DayNumbers, day_fields, is_number, split_time};
use crate::input::moment::{Moment, moment};
use crate::types::text::brief;

/// Texts that say that a card does not expire.
#[rustfmt::skip]
const NEVER: &[&str] = &[
    "", "-", "--", "0", "n/a", "na", "no", "none", "null", "nil", "never", "never expires", "no expiry",
    "no expiration", "does not expire", "unlimited", "infinity", NULL_MARK,
];

/// Beginnings of the days that databases write instead of none.
const NEVER_DAYS: [&str; 3] = ["0000-", "0001-", "9999-"];

/// Years that are only plausible in the Thai calendar, which is 543 years ahead.
const THAI_YEARS: RangeInclusive<i16> = 2500..=2699;

const ORDERS: [DateOrder; 3] = [DateOrder::DayFirst, DateOrder::MonthFirst, DateOrder::YearFirst];

/// The order of the numbers in dates such as 03/04/2027.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[expect(clippy::enum_variant_names, reason = "these are the values of a flag")]
pub(crate) enum DateOrder {
    /// 03/04/2027 is 3 April.
    DayFirst,
    /// 03/04/2027 is 4 March.
    MonthFirst,
    /// 27/03/04 is 4 March 2027.
    YearFirst,
}

/// A column of dates, with the order of day and month that all its cells have.
#[derive(Debug)]
pub(crate) struct Dates {
    order: Option<DateOrder>,
    /// The line that has proved the order, unless a flag gave it.
    proof: Option<u64>,
    /// True if a cell was read whose day and month could be swapped.
    has_relied_on_order: bool,
    /// The first cell that is another day with the year first, unless a flag or another cell excludes that order.
    short_year: Option<String>,
}

impl Dates {
    /// Finds the order of a column: the given one, or that of the first cell that can be read in only one way.
    pub(crate) fn new<'a>(given: Option<DateOrder>, cells: impl Iterator<Item = (u64, &'a str)> + Clone) -> Self {
        let proven = |(line, text)| match readings(text) {
            [Some(_), None] => Some((DateOrder::DayFirst, line)),
            [None, Some(_)] => Some((DateOrder::MonthFirst, line)),
            _ => None,
        };
        let (order, proof) = if given.is_some() { (given, None) } else { cells.clone().find_map(proven).unzip() };
        let year_first = |text| reading(text, DateOrder::YearFirst);
        let mut texts = cells.map(|(_, text)| text).filter(|text| !is_never(text));
        let may_be_year_first = given.is_none() && texts.clone().all(|text| year_first(text).is_some());
        let short_year = texts.find(|text| may_be_year_first && !readings(text).contains(&year_first(text)));
        Self { order, proof, has_relied_on_order: false, short_year: short_year.map(str::to_owned) }
    }

    /// Reads a cell. Returns `None` if it is empty, or says that there is no end.
    pub(crate) fn read(&mut self, text: &str) -> Result<Option<Moment>, String> {
        if is_never(text) {
            return Ok(None);
        }

        let shown = brief(text, 40);
        let stated = if self.proof.is_none() { self.order } else { None };
        let iso = match (readings(text), self.order) {
            _ if let Some(iso) = stated.and_then(|order| reading_as(text, order, true)) => iso,
            (_, Some(DateOrder::YearFirst)) => {
                return Err(format!("{shown:?} is not a date with the year first. Write it like 2027-03-31"));
            }
            ([None, None], _) => {
                let flag = match ORDERS.iter().any(|order| reading_as(text, *order, true).is_some()) {
                    true => ", or state its order with --date-order year-first, day-first or month-first",
                    false => "",
                };
                return Err(format!("{shown:?} is not a date. Write it like 2027-03-31, or never{flag}"));
            }
            ([Some(one), Some(other)], _) if one == other => one,
            // Countries that write points put the day first.
            ([Some(day_first), Some(_)], None) if has_points(text) => day_first,
            ([Some(one), Some(other)], None) => {
                return Err(format!(
                    "day and month could be swapped: {shown:?} is {one} or {other}, and no other row shows which. Pass \
                     --date-order day-first or --date-order month-first"
                ));
            }
            ([Some(iso), other], Some(DateOrder::DayFirst)) | ([other, Some(iso)], Some(DateOrder::MonthFirst)) => {
                self.has_relied_on_order |= other.is_some();
                iso
            }
            _ => {
                let source = self.proof.map_or("--date-order".to_owned(), |line| format!("line {line}"));
                return Err(format!(
                    "{shown:?} has day and month in another order than {source}; write all dates like 2027-03-31"
                ));
            }
        };

        if let Some(year) = iso.get(..4).and_then(|year| year.parse().ok()).filter(|year| THAI_YEARS.contains(year)) {
            return Err(format!(
                "{shown:?} seems to have a Thai year. Write {} instead of {year}, or never if the card does not expire",
                year - 543
            ));
        }
        if NEVER_DAYS.iter().any(|day| iso.starts_with(day)) { Ok(None) } else { moment(&iso).map(Some) }
    }

    /// Returns the readings of a cell in the orders that neither a flag nor another cell excludes.
    pub(crate) fn other_readings(&self, text: &str) -> impl Iterator<Item = Moment> {
        let month_first = self.order.is_none().then_some(DateOrder::MonthFirst);
        let year_first = self.short_year.is_some().then_some(DateOrder::YearFirst);
        month_first.into_iter().chain(year_first).filter_map(move |order| moment(&reading(text, order)?).ok())
    }

    /// Returns sentences about the order, if one cell has decided it for others, or if the year could come first.
    pub(crate) fn warnings(&self) -> impl Iterator<Item = String> {
        let first = if self.order == Some(DateOrder::MonthFirst) { "month" } else { "day" };
        let line = if self.has_relied_on_order { self.proof } else { None };
        let proven = line.map(|line| format!("the dates are read with the {first} first, as in line {line}"));
        let year = self.short_year.as_ref().map(|text| {
            format!(
                "dates such as {text:?} are read with the year last; if it comes first, add --date-order year-first"
            )
        });
        proven.into_iter().chain(year)
    }
}

/// Returns true if a cell is empty, or says that there is no end.
pub(crate) fn is_never(text: &str) -> bool {
    NEVER.iter().any(|never| text.eq_ignore_ascii_case(never))
}

/// Returns true if a cell is a date in some order.
pub(super) fn is_date(text: &str) -> bool {
    ORDERS.iter().any(|order| reading(text, *order).is_some())
}

/// Returns true if a cell has a month instead of a day.
pub(crate) fn is_month(text: &str) -> bool {
    DateText::split(text).is_some_and(|date| date.is_month()) && is_date(text)
}

/// Returns the day in a cell with the day first, the month first and the year first, whatever its time is.
///
/// Unix times do not count, because telephone numbers look the same.
pub(crate) fn days_in(text: &str) -> [Option<Date>; 3] {
    // The fast path: most cells of other kinds have too few digits.
    if text.bytes().filter(u8::is_ascii_digit).nth(2).is_none() || needs_stated_order(text) {
        return [None; 3];
    }
    let Some(date) = DateText::split(text) else { return [None; 3] };
    ORDERS.map(|order| date.day(order, false).filter(|day| day.year >= 1970)?.date())
}

/// Returns true if a cell may be a day after 1970 that is not later than `last`. Some systems write 1970 for none.
/// A `stated` order decides each date that fits it.
pub(crate) fn is_between_1970_and(last: Date, text: &str, stated: Option<DateOrder>) -> bool {
    let is_between = |day: DayNumbers| {
        let year = if THAI_YEARS.contains(&day.year) { day.year - 543 } else { day.year };
        year > 1970 && DayNumbers { year, ..day }.date().is_some_and(|day| day <= last)
    };

    // An amount such as 12.2020 or 150100 is no date here.
    let unix_time = unix_time(text).map(|time| time.to_string());
    let Some(date) = DateText::split(unix_time.as_deref().unwrap_or(text)) else { return false };
    if date.is_month() || needs_stated_order(text) {
        return false;
    }

    match stated.and_then(|order| date.day(order, true)).filter(|day| day.date().is_some()) {
        Some(day) => is_between(day),
        None => ORDERS.iter().filter_map(|order| date.day(*order, true)).any(is_between),
    }
}

/// Returns true if a cell has the shape of a date, and bytes that could not be decoded.
pub(crate) fn is_damaged_date(text: &str) -> bool {
    if text.is_ascii() || !text.contains(char::REPLACEMENT_CHARACTER) {
        return false;
    }

    // The bytes may be an accent in a name that we know, or a no-break space.
    let is_date_with = |letter: &str| days_in(&text.replace(char::REPLACEMENT_CHARACTER, letter)) != [None; 3];
    if ["a", "c", "e", "i", "o", "u", " "].into_iter().any(is_date_with) {
        return true;
    }

    // The damaged bytes may also be the name of a month in another script, or the signs for year, month and day.
    let (day, _) = split_time(text);
    let numbers: Vec<_> = day.split(|c: char| !c.is_ascii_digit()).filter(|number| !number.is_empty()).collect();
    let iso = match numbers[..] {
        [year, month, number] if year.len() == 4 && day.starts_with(year) => format!("{year}-{month}-{number}"),
        [number, year] if day.starts_with(number) && day_fields(day).count() <= 4 && year.starts_with("20") => {
            format!("{year}-01-{number}")
        }
        _ => return false,
    };
    iso.find('-') == Some(4) && is_date(&iso)
}

/// Returns the order of day and month that a cell proves, or that its points suggest.
pub(super) fn order_in(text: &str) -> Option<DateOrder> {
    match readings(text) {
        [Some(_), None] => Some(DateOrder::DayFirst),
        [None, Some(_)] => Some(DateOrder::MonthFirst),
        [Some(one), Some(other)] if one != other && has_points(text) => Some(DateOrder::DayFirst),
        _ => None,
    }
}

fn has_points(text: &str) -> bool {
    text.split(' ').next().is_some_and(|day| day.contains('.'))
}

/// Returns a cell in ISO 8601: read with the day first, and with the month first.
fn readings(text: &str) -> [Option<String>; 2] {
    [DateOrder::DayFirst, DateOrder::MonthFirst].map(|order| reading(text, order))
}

/// Returns a cell in ISO 8601, in an order that the user has not stated.
fn reading(text: &str, order: DateOrder) -> Option<String> {
    reading_as(text, order, false)
}

fn reading_as(text: &str, order: DateOrder, is_stated: bool) -> Option<String> {
    iso_text(text, order, is_stated).filter(|iso| match NEVER_DAYS.iter().find_map(|year| iso.strip_prefix(year)) {
        // No moment can have such a year. The rest of 12/31/9999 still proves an order.
        Some(rest) => rest.starts_with("00-00") || moment(&format!("2000-{rest}")).is_ok(),
        None => moment(iso).is_ok(),
    })
}

fn iso_text(text: &str, order: DateOrder, is_stated: bool) -> Option<String> {
    if let Some(time) = unix_time(text) {
        return Some(time.to_string());
    }
    if needs_stated_order(text) && !is_stated {
        return None;
    }

    let date = DateText::split(text)?;
    let DayNumbers { year, month, day } = date.day(order, is_stated)?;
    Some(format!("{year:04}-{month:02}-{day:02}{}", date.iso_time()?))
}

fn unix_time(text: &str) -> Option<Timestamp> {
    match text.len() {
        10 if is_number(text) => Timestamp::from_second(text.parse().ok()?).ok(),
        13 if is_number(text) => Timestamp::from_millisecond(text.parse().ok()?).ok(),
        _ => None,
    }
}

/// Returns true for digits such as 310328 and 31032028, which could be any number.
fn needs_stated_order(text: &str) -> bool {
    is_number(text) && (text.len() == 6 || (text.len() == 8 && &text[4..6] > "12"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the days of a column, and its warnings.
    fn read(column: &str, order: Option<DateOrder>) -> Result<(Vec<String>, String), String> {
        let mut dates = Dates::new(order, column.split(' ').map(|text| (2, text)));
        let days: Result<Vec<_>, _> = column.split(' ').map(|text| dates.read(text)).collect();
        Ok((days?.into_iter().flatten().map(|day| day.text).collect(), dates.warnings().collect()))
    }

    #[test]
    fn names_of_months_and_weekdays_are_read_if_they_leave_no_doubt() {
        let day = |text| Dates::new(None, std::iter::once((2, text))).read(text).map(|day| day.unwrap().text);
        for text in [
            "31 März 2027",
            "31. Mrz 27",
            "31-mars-27",
            "31st March 2027",
            "Wednesday, March 31, 2027",
            "Mi., 31.03.2027",
            "miércoles, 31 de marzo de 2027",
            "2027年3月31日",
        ] {
            assert_eq!(day(text).as_deref(), Ok("2027-03-31"), "{text}");
        }
        assert_eq!(day("31-Dez-27").as_deref(), Ok("2027-12-31"));
        for wrong in ["1 jui 2027", "1 ma 2027", "Monday, March 31, 2027", "until 31 March 2027"] {
            assert!(day(wrong).is_err(), "{wrong}");
        }
    }

    /// Returns a single cell in ISO 8601.
    fn iso(text: &str, order: Option<DateOrder>) -> Result<String, String> {
        let moment = Dates::new(order, std::iter::once((2, text))).read(text)?;
        Ok(moment.map_or("never".to_owned(), |moment| moment.text))
    }

    #[test]
    fn the_forms_of_windows_java_javascript_and_databases_are_read() {
        for (text, expected) in [
            ("31/03/2048 11:59:59 p. m.", "2048-03-31T23:59:59"),
            ("31/03/2048 12:00:00\u{a0}a.\u{a0}m.", "2048-03-31"),
            ("31.3.2048 23.59.59", "2048-03-31T23:59:59"),
            ("31. 3. 2048 klo 9.05", "2048-03-31T09:05:00"),
            ("31-03-2048 11.59.59.5 PM +02:00", "2048-03-31T23:59:59.5+02:00"),
            ("Di. 31.03.48", "2048-03-31"),
            ("Tue Mar 31 23:59:59 UTC 2048", "2048-03-31T23:59:59Z"),
            ("Tue Mar 31 23:59:59 CEST 2048", "2048-03-31T23:59:59+02"),
            ("Tue Mar 31 23:59:59 GMT-03:00 2048", "2048-03-31T23:59:59-03:00"),
            ("Tue Mar 31 2048 23:59:59 GMT+0530 (India Standard Time)", "2048-03-31T23:59:59+0530"),
            ("03/2048", "2048-03-31"),
            ("Feb 2048", "2048-02-29"),
            ("12/9999", "never"),
            ("\\N", "never"),
        ] {
            assert_eq!(iso(text, None).as_deref(), Ok(expected), "{text}");
        }
        for wrong in ["13/2048", "03/48", "Tue Mar 31 23:59:59 CST 2048", "31.3.2048 25.00", "310348", "31032048"] {
            assert!(iso(wrong, None).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_stated_order_decides_every_date_that_does_not_begin_with_a_long_year() {
        for (text, expected) in [
            ("11-03-28", ["2028-03-11", "2028-11-03", "2011-03-28"]),
            ("11.03.28", ["2028-03-11", "2028-11-03", "2011-03-28"]),
            ("110328", ["2028-03-11", "2028-11-03", "2011-03-28"]),
            ("11-Mar-28", ["2028-03-11", "2028-03-11", "2011-03-28"]),
            ("11 Mar 2028", ["2028-03-11"; 3]),
            ("2028-03-11", ["2028-03-11"; 3]),
            ("20280311", ["2028-03-11"; 3]),
        ] {
            assert_eq!(ORDERS.map(|order| iso(text, Some(order)).unwrap()), expected, "{text}");
        }
        assert_eq!(iso("11032028", Some(DateOrder::MonthFirst)).as_deref(), Ok("2028-11-03"));
        assert!(iso("15-03-28", Some(DateOrder::MonthFirst)).is_err());
    }

    #[test]
    fn thai_years_are_rejected_but_other_far_years_are_not() {
        for text in ["31/03/2564", "2500-01-01", "12/2699"] {
            assert!(iso(text, None).unwrap_err().contains("Thai year"), "{text}");
        }
        assert!(["2499-12-31", "2700-01-01", "31/12/2999"].iter().all(|text| iso(text, None).is_ok()));
    }

    #[test]
    fn undecodable_bytes_matter_in_a_date_but_not_in_an_address() {
        let is_damaged = |text: &str| is_damaged_date(&text.replace('?', "\u{fffd}"));
        for date in ["31 M?rz 2020", "d?c. 2020", "31-ao?t-20", "31.01.2020?10:00", "31 ????? 2020", "2020?N3??31??"] {
            assert!(is_damaged(date), "{date}");
        }
        for other in ["M?ller", "Hauptstra?e 12-14", "12 Rue Andr? 75001", "M?hlweg 12, 2020", "31 March 2020"] {
            assert!(!is_damaged(other), "{other}");
        }
    }

    #[test]
    fn a_short_year_that_could_come_first_is_named_until_a_flag_or_a_cell_decides() {
        let (days, warnings) = read("30/03/15 never 31/12/28", None).unwrap();
        assert_eq!(days, ["2015-03-30", "2028-12-31"]);
        assert!(warnings.contains("--date-order year-first"), "{warnings}");
        for (column, order) in
            [("30/03/15 31/12/45", None), ("30/03/2015", None), ("30/03/15", Some(DateOrder::DayFirst))]
        {
            assert_eq!(read(column, order).unwrap().1, "", "{column}");
        }
        let (days, warnings) = read("30/03/15 31-12-28 2027-01-02", Some(DateOrder::YearFirst)).unwrap();
        assert_eq!((days.join(" "), warnings), ("2030-03-15 2031-12-28 2027-01-02".to_owned(), String::new()));
        assert!(read("30-03-15", None).unwrap_err().contains("--date-order year-first"));
        assert!(read("15/03/2030", Some(DateOrder::YearFirst)).is_err());
    }
}

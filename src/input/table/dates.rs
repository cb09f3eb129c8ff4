//! Reads a column of expiry dates, as shop systems and spreadsheets write them.

use clap::ValueEnum;
use deunicode::deunicode;
use jiff::Timestamp;
use jiff::civil::{Date, Time};

use crate::input::moment::{Moment, moment};
use crate::types::text::brief;

/// Texts that say that a card does not expire.
#[rustfmt::skip]
const NEVER: &[&str] = &[
    "", "-", "0", "n/a", "na", "no", "none", "null", "nil", "never", "never expires", "no expiry", "no expiration",
    "does not expire", "unlimited",
];

/// Beginnings of the days that databases write instead of none.
const NEVER_DAYS: [&str; 3] = ["0000-", "0001-", "9999-"];

/// The names of each month without accents, in English, German, French, Spanish, Italian, Portuguese, Dutch and the
/// Scandinavian languages. The beginning of a name counts too, such as `Januar`.
const MONTHS: [&str; 12] = [
    "january januari janner janvier enero gennaio janeiro",
    "february februari fevrier febrero febbraio fevereiro",
    "march marzo maerz mrz mars marco maart mrt marts",
    "april avril abril aprile",
    "mayo maio maggio mei maj",
    "june junio juin giugno junho",
    "july julio juillet luglio julho",
    "augustus augusti aout agosto",
    "september septembre septiembre settembre setembro",
    "october oktober octobre octubre ottobre outubro",
    "november novembre noviembre novembro",
    "december dezember decembre diciembre dicembre dezembro desember",
];

/// The names of each day of the week, from Monday on.
const WEEKDAYS: [&str; 7] = [
    "monday montag lundi lunes lunedi segunda maandag mandag",
    "tuesday dienstag mardi martes martedi terca dinsdag tirsdag tisdag",
    "wednesday mittwoch mercredi miercoles mercoledi quarta woensdag onsdag",
    "thursday donnerstag jeudi jueves giovedi quinta donderdag torsdag",
    "friday freitag vendredi viernes venerdi sexta vrijdag fredag",
    "saturday samstag samedi sabado sabato zaterdag lordag",
    "sunday sonntag dimanche domingo domenica zondag sondag",
];

/// Words in long dates that say nothing, as in `31 de marzo de 2027`.
const FILLERS: [&str; 5] = ["de", "den", "of", "at", "feira"];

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
        let iso = match (readings(text), self.order) {
            (_, Some(DateOrder::YearFirst)) => reading(text, DateOrder::YearFirst)
                .ok_or_else(|| format!("{shown:?} is not a date with the year first. Write it like 2027-03-31"))?,
            ([None, None], _) => {
                let is_year_first = reading(text, DateOrder::YearFirst).is_some();
                let flag = if is_year_first { "; if the year comes first, give --date-order year-first" } else { "" };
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
    DateOrder::value_variants().iter().any(|order| reading(text, *order).is_some())
}

/// Returns a cell without its time, or `None` if the rest can be a day in no order.
pub(crate) fn possible_day(text: &str) -> Option<&str> {
    let (day, _) = split_time(text);
    let has_only_digits = text.bytes().all(|byte| byte.is_ascii_digit());
    (has_only_digits || (3..=4).contains(&day_fields(day).count())).then_some(day)
}

/// Returns the day that a cell has in one order, without its time.
pub(crate) fn day_in(text: &str, order: DateOrder) -> Option<Date> {
    reading(text, order)?.get(..10)?.parse().ok()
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

fn reading(text: &str, order: DateOrder) -> Option<String> {
    iso_text(text, order).filter(|iso| match NEVER_DAYS.iter().find_map(|year| iso.strip_prefix(year)) {
        // No moment can have such a year. The rest of 12/31/9999 still proves an order.
        Some(rest) => rest.starts_with("00-00") || moment(&format!("2000-{rest}")).is_ok(),
        None => moment(iso).is_ok(),
    })
}

fn iso_text(text: &str, order: DateOrder) -> Option<String> {
    if text.bytes().all(|byte| byte.is_ascii_digit()) {
        return match text.len() {
            8 => Some(format!("{}-{}-{}", &text[..4], &text[4..6], &text[6..])),
            10 => Some(Timestamp::from_second(text.parse().ok()?).ok()?.to_string()),
            13 => Some(Timestamp::from_millisecond(text.parse().ok()?).ok()?.to_string()),
            _ => None,
        };
    }

    let (day, time) = split_time(text);
    Some(iso_day(day, order)? + &iso_time(time)?)
}

/// Splits a cell into its day and its time, which begins with the digits before the first colon.
fn split_time(text: &str) -> (&str, &str) {
    let day_length = text
        .split_once(':')
        .map_or(text.len(), |(before, _)| before.trim_end_matches(|c: char| c.is_ascii_digit()).len());
    let (day, time) = text.split_at(day_length);
    (day.trim_end_matches('T'), time)
}

fn day_fields(day: &str) -> impl Iterator<Item = &str> {
    let fields = day.split(|c: char| c.is_whitespace() || matches!(c, '-' | '/' | '.' | ',' | '年' | '月' | '日'));
    fields.filter(|field| !field.is_empty() && !FILLERS.contains(field))
}

fn iso_day(text: &str, order: DateOrder) -> Option<String> {
    let fields: Vec<_> = day_fields(text).collect();
    let (weekday, [first, second, third]) = match fields.split_last_chunk::<3>()? {
        ([], date) => (None, *date),
        ([weekday], date) => (Some(*weekday), *date),
        _ => return None,
    };

    let is_name = |field: &str| field.starts_with(char::is_alphabetic);
    let [year, month, day] = match order {
        _ if is_name(first) => [third, first, second],
        _ if first.len() == 4 && !first.ends_with(char::is_alphabetic) => [first, second, third],
        _ if is_name(second) => [third, second, first],
        DateOrder::YearFirst => [first, second, third],
        // In 27-03-31, the year could also be the first number.
        _ if third.len() == 2 && text.contains('-') => return None,
        DateOrder::DayFirst => [third, second, first],
        DateOrder::MonthFirst => [third, first, second],
    };

    let month = month.parse().ok().or_else(|| month_named(month))?;
    let day: u8 = day.trim_end_matches(['s', 't', 'n', 'd', 'r', 'h', 'e']).parse().ok()?;
    let century = if year.len() == 2 { "20" } else { "" };
    let iso = format!("{century}{year}-{month:02}-{day:02}");

    // If the day of the week contradicts the date, either of them may be meant.
    if let Some(weekday) = weekday {
        let index = iso.parse::<Date>().ok()?.weekday().to_monday_zero_offset();
        return begins_one_of(WEEKDAYS[usize::from(index.unsigned_abs())], weekday).then_some(iso);
    }
    Some(iso)
}

/// Returns the number of the only month whose name begins with a word of at least three letters.
fn month_named(word: &str) -> Option<usize> {
    let mut months = (1..=MONTHS.len()).filter(|month| begins_one_of(MONTHS[month - 1], word));
    let month = months.next()?;
    (word.chars().count() >= 3 && months.next().is_none()).then_some(month)
}

fn begins_one_of(names: &str, word: &str) -> bool {
    let word = deunicode(word).to_lowercase();
    !word.is_empty() && names.split(' ').any(|name| name.starts_with(&word))
}

/// Returns the text that follows the day in ISO 8601. It is empty for midnight, which spreadsheets add to a mere day.
fn iso_time(text: &str) -> Option<String> {
    if text.is_empty() {
        return Some(String::new());
    }
    let text = text.to_uppercase().replace(char::is_whitespace, "");
    let (hour, rest) = text.split_once(':')?;
    let (minutes, rest) = rest.split_at(rest.find(|c: char| !matches!(c, '0'..='9' | ':' | '.')).unwrap_or(rest.len()));
    let hour: u8 = hour.parse().ok()?;
    let (hour, offset) = match rest.split_at_checked(2) {
        Some(("AM", offset)) => (hour % 12, offset),
        Some(("PM", offset)) => (hour % 12 + 12, offset),
        _ => (hour, rest),
    };
    let time: Time = format!("{hour:02}:{minutes}").parse().ok()?;
    Some(match offset {
        "" if time == Time::midnight() => String::new(),
        "UTC" | "GMT" => format!("T{time}Z"),
        _ => format!("T{time}{offset}"),
    })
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

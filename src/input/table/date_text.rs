//! Splits the text of a date into its day and its time, and reads both.
//!
//! Every cell of an unread column comes here, so finding a day allocates nothing unless the text has names.

use deunicode::deunicode;
use jiff::civil::{Date, Time};

use super::dates::DateOrder;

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
const FILLERS: [&str; 7] = ["de", "den", "of", "at", "feira", "kl", "klo"];

/// The abbreviations of time zones that have one common meaning, with their offsets. Only Java's form may have one.
#[rustfmt::skip]
const ZONES: [(&str, &str); 13] = [
    ("WET", "+00"), ("WEST", "+01"), ("CET", "+01"), ("CEST", "+02"), ("EET", "+02"), ("EEST", "+03"), ("JST", "+09"),
    ("EST", "-05"), ("EDT", "-04"), ("MST", "-07"), ("MDT", "-06"), ("PST", "-08"), ("PDT", "-07"),
];

/// The text of a date, in parts whose order is not known yet.
pub(super) struct DateText<'a> {
    weekday: Option<&'a str>,
    fields: Fields<'a>,
    has_dashes: bool,
    time: &'a str,
    /// True if the year follows the time, as Java writes it: `Tue Mar 31 23:59:59 UTC 2048`.
    has_late_year: bool,
}

#[derive(Clone, Copy)]
enum Fields<'a> {
    Day([&'a str; 3]),
    /// A month and its year, as they are printed on a card. They stand for the month's last day.
    Month([&'a str; 2]),
}

/// The numbers of a day, which may be one that databases write instead of none, such as 0000-00-00.
#[derive(Clone, Copy)]
pub(super) struct DayNumbers {
    pub(super) year: i16,
    pub(super) month: i8,
    pub(super) day: i8,
}

impl DayNumbers {
    pub(super) fn date(self) -> Option<Date> {
        Date::new(self.year, self.month, self.day).ok()
    }
}

impl<'a> DateText<'a> {
    /// Returns `None` if a text has too few or too many parts for a date.
    pub(super) fn split(text: &'a str) -> Option<Self> {
        if matches!(text.len(), 6 | 8) && is_number(text) {
            return Some(Self::of_digits(text));
        }

        let (day, time) = split_time(text);
        let (time, late_year) = match time.rsplit_once(' ') {
            Some((time, year)) if is_long_year(year) => (time, Some(year)),
            _ => (time, None),
        };

        let mut all = day_fields(day).chain(late_year);
        let (weekday, fields) = match std::array::from_fn(|_| all.next()) {
            [Some(one), Some(other), None, _, _] if time.is_empty() => (None, Fields::Month([one, other])),
            [Some(first), Some(second), Some(third), None, _] => (None, Fields::Day([first, second, third])),
            [weekday, Some(first), Some(second), Some(third), None] => (weekday, Fields::Day([first, second, third])),
            _ => return None,
        };
        Some(Self { weekday, fields, has_dashes: day.contains('-'), time, has_late_year: late_year.is_some() })
    }

    /// Splits six or eight digits. The end of `31122028` is its year, because no month has the number 20.
    fn of_digits(text: &'a str) -> Self {
        let (first, second) = if text.len() == 8 && &text[4..6] <= "12" { (4, 6) } else { (2, 4) };
        let fields = Fields::Day([&text[..first], &text[first..second], &text[second..]]);
        Self { weekday: None, fields, has_dashes: false, time: "", has_late_year: false }
    }

    pub(super) fn is_month(&self) -> bool {
        matches!(self.fields, Fields::Month(_))
    }

    /// Reads the day in one order. Unless the user has stated that order, forms that only it would explain are none.
    pub(super) fn day(&self, order: DateOrder, is_stated: bool) -> Option<DayNumbers> {
        let [first, second, third] = match self.fields {
            Fields::Day(fields) => fields,
            Fields::Month([one, other]) => return last_day(one, other).or_else(|| last_day(other, one)),
        };

        let is_name = |field: &str| field.starts_with(char::is_alphabetic);
        let is_year_first = order == DateOrder::YearFirst;
        let [year, month, day] = match order {
            _ if is_name(first) => [third, first, second],
            _ if is_long_year(first) => [first, second, third],
            _ if is_name(second) && !(is_stated && is_year_first && third.len() <= 2) => [third, second, first],
            DateOrder::YearFirst => [first, second, third],
            // In 27-03-31, the year could also be the first number.
            _ if third.len() == 2 && self.has_dashes && !is_stated => return None,
            DateOrder::DayFirst => [third, second, first],
            DateOrder::MonthFirst => [third, first, second],
        };

        let year = match year.len() {
            2 if is_number(year) => 2000 + year.parse::<i16>().ok()?,
            4 if is_number(year) => year.parse().ok()?,
            _ => return None,
        };
        let day = day.trim_end_matches(['s', 't', 'n', 'd', 'r', 'h', 'e']).parse().ok().filter(|day| *day <= 31)?;
        let numbers = DayNumbers { year, month: month_of(month)?, day };

        // If the day of the week contradicts the date, either of them may be meant.
        let Some(weekday) = self.weekday else { return Some(numbers) };
        let index = numbers.date()?.weekday().to_monday_zero_offset();
        begins_one_of(WEEKDAYS[usize::from(index.unsigned_abs())], &folded(weekday)).then_some(numbers)
    }

    /// Returns the text that follows the day in ISO 8601. It is empty for midnight, which spreadsheets add to a mere day.
    pub(super) fn iso_time(&self) -> Option<String> {
        if self.time.is_empty() {
            return Some(String::new());
        }

        // JavaScript adds the name of the zone to its offset.
        let text = match self.time.split_once('(') {
            Some((before, _)) if before.contains("GMT") => before,
            _ => self.time,
        };
        let text = text.to_uppercase().replace(char::is_whitespace, "");
        let (clock, rest) = text.split_at(text.find(|c| !matches!(c, '0'..='9' | ':' | '.')).unwrap_or(text.len()));
        let clock = if clock.contains(':') { clock.to_owned() } else { clock.replacen('.', ":", 2) };
        let (hour, minutes) = clock.split_once(':')?;
        let hour: u8 = hour.parse().ok()?;

        let rest = rest.replace('.', "");
        let (hour, zone) = match rest.split_at_checked(2) {
            Some(("AM", zone)) => (hour % 12, zone),
            Some(("PM", zone)) => (hour % 12 + 12, zone),
            _ => (hour, rest.as_str()),
        };
        let time: Time = format!("{hour:02}:{minutes}").parse().ok()?;

        let offset = match zone.strip_prefix("UTC").or(zone.strip_prefix("GMT")) {
            Some("") => "Z",
            Some(offset) => offset,
            None if self.has_late_year => ZONES.iter().find(|(name, _)| *name == zone).map_or(zone, |(_, at)| at),
            None => zone,
        };
        Some(if offset.is_empty() && time == Time::midnight() { String::new() } else { format!("T{time}{offset}") })
    }
}

/// Splits a cell into its day and its time. The hour ends at the first colon, or at a point after a whole day.
pub(super) fn split_time(text: &str) -> (&str, &str) {
    let bytes = text.as_bytes();
    for at in memchr::memchr2_iter(b':', b'.', bytes) {
        let (day, time) = text.split_at(text[..at].trim_end_matches(|c: char| c.is_ascii_digit()).len());
        let is_hour = || {
            matches!(at - day.len(), 1..=2)
                && day.ends_with(char::is_whitespace)
                && bytes.get(at + 1).is_some_and(u8::is_ascii_digit)
                && day_fields(day).nth(2).is_some()
        };
        if bytes[at] == b':' || is_hour() {
            return (day.trim_end_matches('T'), time);
        }
    }
    (text.trim_end_matches('T'), "")
}

pub(super) fn day_fields(day: &str) -> impl Iterator<Item = &str> {
    let fields = day.split(|c: char| c.is_whitespace() || matches!(c, '-' | '/' | '.' | ',' | '年' | '月' | '日'));
    fields.filter(|field| !field.is_empty() && !FILLERS.contains(field))
}

pub(super) fn is_number(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_long_year(field: &str) -> bool {
    field.len() == 4 && is_number(field)
}

fn last_day(month: &str, year: &str) -> Option<DayNumbers> {
    if !is_long_year(year) {
        return None;
    }
    let year = year.parse().ok()?;
    let month = month_of(month)?;
    Some(DayNumbers { year, month, day: Date::new(year, month, 1).ok()?.days_in_month() })
}

/// Reads the number of a month, or a word of at least three letters with which the name of only one month begins.
fn month_of(field: &str) -> Option<i8> {
    if is_number(field) {
        return field.parse().ok().filter(|month| *month <= 12 && field.len() <= 2);
    }
    if field.chars().count() < 3 || !field.chars().all(char::is_alphabetic) {
        return None;
    }

    let word = folded(field);
    let mut months = (1..=12).zip(MONTHS).filter(|(_, names)| begins_one_of(names, &word));
    let (month, _) = months.next()?;
    months.next().is_none().then_some(month)
}

fn folded(word: &str) -> String {
    deunicode(word).to_lowercase()
}

fn begins_one_of(names: &str, word: &str) -> bool {
    !word.is_empty() && names.split(' ').any(|name| name.starts_with(word))
}

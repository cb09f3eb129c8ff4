//! Recognizes the forms that spreadsheets give to an identifier, such as `5711.0` or `Dec-26`, from the value alone.

use deunicode::deunicode;

use super::long_numbers::{DIGITS_KEPT, may_be_rounded};
use crate::output::csv::is_error;

/// Maximum length of a changed identifier. Spreadsheets create no longer ones.
const LENGTH_MAX: usize = 40;

/// The beginnings of months as spreadsheets write them, without accents. Codes in capitals, such as DEC-26, are typed.
/// `set` and `out` are missing, because codes begin with them.
const MONTHS: &str = "Jan Feb Mar Apr May Jun Jul Aug Sep Sept Oct Nov Dec Mrz Mai Okt Dez janv fevr mars avr mai juin \
                      juil aout sept oct nov dec ene feb mar abr may jun jul ago sep dic gen apr mag giu lug mrt mei aug okt \
                      jan fev dez maj des";
const TRUTHS: [&str; 11] =
    ["TRUE", "FALSE", "WAHR", "FALSCH", "VRAI", "FAUX", "VERDADERO", "FALSO", "VERDADEIRO", "WAAR", "ONWAAR"];
/// An empty cell, as data tools write it.
const MISSING: [&str; 7] = ["nan", "NaN", "NaT", "<NA>", "None", "NULL", "null"];
const MIDNIGHTS: [&str; 3] = ["00:00", "0:00", "12:00:00 AM"];

/// The form of a value, which shows whether a spreadsheet has changed it.
#[derive(Debug, PartialEq)]
pub(super) enum Form {
    /// A value that is rejected whatever else the column has.
    Changed(SpreadsheetChange),
    WholeNumber,
    /// A single digit with a fraction of zeros, such as 7.0. The column decides.
    Decimal(SpreadsheetChange),
    /// Groups of three digits that people also type, such as 5.711. The column decides.
    Grouped(SpreadsheetChange),
    /// Three numbers that may be a day. True if that is the first of a month: read with the day first, and read with
    /// the month first.
    Day([bool; 2]),
    Other,
}

#[derive(Debug, PartialEq)]
pub(super) struct SpreadsheetChange {
    what: &'static str,
    /// The earlier value, if it is certain.
    before: Option<String>,
}

impl SpreadsheetChange {
    pub(super) fn message(&self, noun: &str, text: &str) -> String {
        let Self { what, before } = self;
        let before = before.as_deref().unwrap_or("it as it was before");
        format!(
            "a spreadsheet {what} the {noun} {text:?}. Write {before} in a column that is formatted as text, or write \
             '{text} if the value is correct"
        )
    }
}

pub(super) const A_DAY: SpreadsheetChange = SpreadsheetChange { what: "made a date of", before: None };
pub(super) const ROUNDING: SpreadsheetChange = SpreadsheetChange { what: "kept only 15 digits of", before: None };

/// Returns true if people never type such an identifier, but spreadsheets create it.
pub(crate) fn is_changed(text: &str) -> bool {
    matches!(form(text), Form::Changed(_))
}

/// Rejects a value that a spreadsheet has destroyed, such as `#N/A` or `1.23457E+15`. Dates and decimals are accepted.
pub(crate) fn check_not_destroyed(noun: &str, text: &str) -> Result<(), String> {
    let is_destroyed = text.strip_prefix('#').is_some_and(is_error) || is_shortened(text);
    match form(text) {
        Form::Changed(change) if is_destroyed || change == ROUNDING => Err(change.message(noun, text)),
        _ => Ok(()),
    }
}

pub(super) fn form(text: &str) -> Form {
    let changed = |what| Form::Changed(SpreadsheetChange { what, before: None });
    if text.len() > LENGTH_MAX {
        return Form::Other;
    }
    if text.bytes().all(|byte| byte.is_ascii_digit()) {
        // Up to two zeros after the kept digits may be chance. `LongNumbers` judges those by their column.
        let is_rounded = text.len() > DIGITS_KEPT + 2 && may_be_rounded(text);
        return if is_rounded { Form::Changed(ROUNDING) } else { Form::WholeNumber };
    }
    match text.strip_prefix('#') {
        Some(name) if is_error(name) => return changed("could not compute"),
        None if is_shortened(text) => return changed("shortened"),
        _ if TRUTHS.contains(&text) => return changed("made a boolean of"),
        _ if MISSING.contains(&text) => return changed("had no text for"),
        _ => {}
    }
    number(text).or_else(|| day(text)).unwrap_or(Form::Other)
}

/// Returns true for a number with an exponent, such as 1.23457E+15 or 5.70E-05.
fn is_shortened(text: &str) -> bool {
    let Some((digits, exponent)) = text.split_once(['e', 'E']) else { return false };
    let is_written_so = exponent.starts_with('+') || exponent.starts_with('-') && digits.contains(['.', ',']);
    is_written_so && text.replace(',', ".").parse::<f64>().is_ok()
}

/// Reads a number with a fraction, or with something between its thousands.
fn number(text: &str) -> Option<Form> {
    let is_separator = |c: char| matches!(c, '.' | ',' | '\'' | '’') || c.is_whitespace();
    let separators: Vec<char> = text.chars().filter(|c| !c.is_ascii_digit()).collect();
    // The runs of digits: 5.711,00 has 5, 711 and 00.
    let groups: Vec<&str> = text.split(is_separator).collect();
    let is_number = groups.iter().all(|group| !group.is_empty() && group.bytes().all(|byte| byte.is_ascii_digit()));
    let first = *groups.first()?;
    let last = *groups.last()?;
    // Spreadsheets do not begin numbers with a zero.
    if !is_number || groups.len() < 2 || first.starts_with('0') {
        return None;
    }

    let has_zero_fraction = last.bytes().all(|byte| byte == b'0') && matches!(separators.last(), Some('.' | ','));
    let are_thousands = |groups: &[&str]| first.len() <= 3 && groups.iter().skip(1).all(|group| group.len() == 3);
    let are_same = |separators: &[char]| separators.iter().all(|c| *c == separators[0]);
    let whole_groups = &groups[..groups.len() - 1];
    let (decimal_separator, thousands_separators) = separators.split_last()?;
    let is_grouped_before_fraction = || {
        are_thousands(whole_groups)
            && are_same(thousands_separators)
            && !thousands_separators.contains(decimal_separator)
    };
    // The number ends in `.0` or `,00`, after plain digits or after thousands with another separator.
    let is_whole_with_decimals = has_zero_fraction && (whole_groups.len() == 1 || is_grouped_before_fraction());

    Some(if are_thousands(&groups) && are_same(&separators) {
        let change = SpreadsheetChange { what: "put something between the digits of", before: Some(groups.concat()) };
        // People type such values too: versions have points, and a comma may separate two numbers.
        let is_typed = matches!(separators[0], '.' | ' ') || (separators[..] == [','] && first.len() == 3);
        if is_typed { Form::Grouped(change) } else { Form::Changed(change) }
    } else if is_whole_with_decimals {
        let change = SpreadsheetChange { what: "made a decimal number of", before: Some(whole_groups.concat()) };
        // 7.0 may be a version, but 5711.0 hardly is.
        if whole_groups.concat().len() == 1 { Form::Decimal(change) } else { Form::Changed(change) }
    } else {
        Form::Other
    })
}

/// Reads a day or a month, in numbers or with the name of the month.
fn day(text: &str) -> Option<Form> {
    // A date with the time of midnight.
    if let Some((day, time)) = text.split_once([' ', 'T'])
        && MIDNIGHTS.iter().any(|midnight| time.starts_with(midnight))
        && numbers(day).is_some()
    {
        return Some(Form::Changed(A_DAY));
    }

    // A date of three numbers.
    if let Some([first, second, year]) = numbers(text) {
        let is_day = (1900..2100).contains(&year) && (1..=31).contains(&first) && (1..=31).contains(&second);
        // The locale is unknown, so either number may be the month.
        let is_day = is_day && first.min(second) <= 12;
        let is_first = [first == 1 && second <= 12, second == 1 && first <= 12].map(|is_first| is_first && is_day);
        // With slashes or hyphens, the value may be a number in a series, such as 3/12/2026. The column decides.
        return Some(match text.contains('.') {
            true if is_day => Form::Changed(A_DAY),
            true => Form::Other,
            false => Form::Day(is_first),
        });
    }

    // A date with the name of its month.
    let plain = deunicode(text);
    let is_separator = |c: char| matches!(c, '-' | '/' | '.' | ' ');
    let groups: Vec<&str> = plain.split(is_separator).filter(|group| !group.is_empty()).collect();
    // In small letters, a month with a blank is a word.
    let is_month = |group: &str| {
        let is_word = group.starts_with(|c: char| c.is_ascii_lowercase()) && plain.contains(' ');
        !is_word && MONTHS.split(' ').any(|month| month == group)
    };
    let is_day = |group: &str| group.parse().is_ok_and(|day: u8| (1..=31).contains(&day)) && group.len() <= 2;
    let is_year = |group: &str| matches!(group.len(), 2 | 4) && group.bytes().all(|byte| byte.is_ascii_digit());

    let is_changed = match groups[..] {
        [first, second] => is_day(first) && is_month(second) || second.len() == 2 && is_year(second) && is_month(first),
        [day, month, year] => is_day(day) && is_month(month) && is_year(year),
        _ => false,
    };
    is_changed.then_some(Form::Changed(A_DAY))
}

/// Returns the three numbers of a day.
fn numbers(text: &str) -> Option<[u16; 3]> {
    let sign = text.chars().find(|c| !c.is_ascii_digit()).filter(|c| matches!(c, '.' | '/' | '-'))?;
    let groups: Vec<u16> = text.split(sign).map(|group| group.parse::<u16>().ok()).collect::<Option<_>>()?;
    groups.try_into().ok()
}

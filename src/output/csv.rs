//! Writes CSV rows for programs and spreadsheets. Texts stay texts there, and never become formulas or dates.

mod misread;
mod tables;

use std::borrow::Cow;

use clap::ValueEnum;
use deunicode::deunicode;

pub(crate) use self::misread::{begins_with_month, is_error, is_formula, is_misread};
pub(crate) use self::tables::{ExpiryColumns, time_in, time_title};
use crate::types::Unit;
use crate::types::currency::is_currency;

/// The form of a table, named after the program that reads it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Dialect {
    /// UTF-8 and commas. Texts that look like a number, a date or a formula begin with an apostrophe.
    Programs,
    /// For Excel and LibreOffice.
    Excel,
    /// For Excel in countries that write 1,5 instead of 1.5. Semicolons separate the cells.
    ExcelSemicolon,
}

/// Protects texts that a spreadsheet would change. It is nearly invisible, no number or formula begins with it, and
/// readers of the text remove it like any other blank.
const HAIR_SPACE: char = '\u{200a}';

impl Dialect {
    /// Returns the first row, with the names of the columns.
    pub(crate) fn header<'a>(self, names: impl IntoIterator<Item = &'a str>) -> String {
        // Without a byte order mark, Excel expects a legacy code page.
        let mark = if self == Self::Programs { "" } else { "\u{feff}" };
        format!("{mark}{}", self.row(names.into_iter().map(Into::into)))
    }

    /// Returns a row without its line feed. Cells are numbers, or results of [`Dialect::text`].
    pub(crate) fn row<'a>(self, cells: impl IntoIterator<Item = Cow<'a, str>>) -> String {
        let cells: Vec<_> = cells.into_iter().collect();
        match self {
            Self::Programs => cells.join(","),
            Self::Excel => cells.join(",") + "\r",
            Self::ExcelSemicolon => cells.join(";") + "\r",
        }
    }

    /// Returns the cell of a sum, which may be negative.
    pub(crate) fn sum(self, unit: Unit, sum: i128) -> Cow<'static, str> {
        let digits = unit.signed_digits(sum);
        if self == Self::ExcelSemicolon { digits.replace('.', ",").into() } else { digits.into() }
    }

    /// Returns the cell of an untrusted text.
    pub(crate) fn text(self, text: &str) -> Cow<'_, str> {
        match self {
            _ if text.is_empty() => text.into(),
            // A reader removes one apostrophe before such a text, so a text that has its own gets another one.
            Self::Programs => marked(text, is_misread(text.trim_start_matches('\''))),
            _ if is_changed_by_spreadsheets(text) => format!("\"{HAIR_SPACE}{}\"", text.replace('"', "\"\"")).into(),
            _ => quoted(text.into()),
        }
    }
}

/// Returns the cell of a text. The *mark* is an apostrophe before it, which tells a reader that the cell is a text.
pub(crate) fn marked(text: &str, needs_mark: bool) -> Cow<'_, str> {
    quoted(if needs_mark { format!("'{text}").into() } else { text.into() })
}

fn quoted(text: Cow<'_, str>) -> Cow<'_, str> {
    match text.contains([',', ';', '"', '\n', '\r']) {
        true => format!("\"{}\"", text.replace('"', "\"\"")).into(),
        false => text,
    }
}

/// Returns true if a spreadsheet in any language would compute a text, or read it as a number, a date or a truth value.
fn is_changed_by_spreadsheets(text: &str) -> bool {
    // Without accents: the beginnings of the names of months, and the words for true and false.
    const MONTHS: &str = "jan feb mar apr may jun jul aug sep oct nov dec mai okt dez fev avr jui aou ene abr ago dic gen \
                          mag giu lug set ott out mrt mei maj des sty lut kwi cze lip sie wrz paz lis gru oca sub nis haz \
                          tem agu eyl eki kas ara";
    const TRUTHS: &str = "true false wahr falsch vrai faux verdadero falso vero verdadeiro waar onwaar prawda falsz sant \
                          falskt sann usann sand falsk tosi epatosi dogru yanlis pravda nepravda igaz hamis";
    let plain = deunicode(text).to_lowercase();
    let is_month = || MONTHS.split(' ').any(|month| plain.starts_with(month));
    // The Latin letters end before U+0250.
    let is_in_latin = text.starts_with(|c: char| c < '\u{250}');
    let has_digit = text.contains(char::is_numeric);
    match text.chars().next() {
        // Some spreadsheets take it for their own mark, and drop it.
        Some('\'') => true,
        // An account, such as `1001@A`.
        Some(first) if first.is_alphanumeric() && text.contains('@') => false,
        // `Mai 5` is a date, and `R-1042` is not. `MONTHS` has only Latin names, so any other script may be a date.
        Some(first) if first.is_alphabetic() && has_digit => !is_in_latin || is_month(),
        // Digits outside ASCII, such as `１２`.
        Some(first) if first.is_numeric() && !first.is_ascii() => true,
        // A time, a date or an amount without a blank, such as `9am`, `5May26` or `5kr`.
        Some(first) if first.is_ascii_digit() && is_number_with_word(text, MONTHS) => true,
        // A number, a date or a truth value, such as `007`, `3/4` or `Wahr`.
        Some(first) if first.is_alphanumeric() => is_misread(text) || TRUTHS.split(' ').any(|truth| truth == plain),
        // `#DIV/0!` is an error value, but `#17` stays a text.
        Some('#') => is_error(&text[1..]),
        // Any other first character may begin a number or a formula: `(5)`, `$5`, `=1+1`.
        _ => has_digit || is_misread(text),
    }
}

/// Returns true if the only word among the digits of a text is a half of the day, a month or a currency.
fn is_number_with_word(text: &str, months: &str) -> bool {
    let word = text.trim_matches(|c: char| c.is_ascii_digit());
    let plain = deunicode(word).to_lowercase();
    let is_month = || plain.chars().all(char::is_alphabetic) && months.split(' ').any(|month| plain.starts_with(month));
    // East Asian times and days have a sign after each number: `9時30分`.
    let is_east_asian = word.contains(['時', '时', '點', '点', '시']);
    matches!(plain.as_str(), "am" | "pm" | "a" | "p") || is_month() || is_currency(word) || is_east_asian
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_that_look_like_formulas_or_numbers_are_escaped() {
        let cells = [
            ("bob@B", "bob@B"),
            ("-x@A", "'-x@A"),
            ("=1+1", "'=1+1"),
            ("1E5", "'1E5"),
            ("00000000000000000000000001", "'00000000000000000000000001"),
            ("01ARZ3NDEKTSV4RRFFQ69G5FAV", "01ARZ3NDEKTSV4RRFFQ69G5FAV"),
            ("2026-11-30", "'2026-11-30"),
            ("3/4", "'3/4"),
            ("2026年1月1日", "'2026年1月1日"),
            ("＝SUM(A:A)", "'＝SUM(A:A)"),
            ("Mar 5", "'Mar 5"),
            ("'tis", "'tis"),
            ("'=1", "''=1"),
            ("1001@A", "1001@A"),
            ("R-1042", "R-1042"),
            ("a,b", "\"a,b\""),
            ("=\"x\"", "\"'=\"\"x\"\"\""),
            ("two\nlines", "\"two\nlines\""),
            ("", ""),
        ];
        for (given, expected) in cells {
            assert_eq!(Dialect::Programs.text(given), expected);
        }
    }

    #[test]
    fn a_spreadsheet_in_any_language_shows_a_text_as_it_is() {
        for changed in [
            "(5)",
            "TRUE",
            "Wahr",
            "Mai 5",
            "Mär-5",
            "5 Mai",
            "май 5",
            "=1+1",
            "+49 30",
            "-5% off",
            "@x",
            "1E5",
            "007",
            "$5",
            ",5",
            "12%",
            "9am",
            "11PM",
            "5May",
            "1Okt2026",
            "9時30分",
            "5kr",
            "3/4",
            "2026-11-30",
            "１２",
            "2026年1月1日",
            "＝SUM(A:A)",
            "＠SUM(A:A)",
            "＋SUM(A:A)",
            "－SUM(A:A)",
            "#DIV/0!",
            "'tis",
        ] {
            assert_eq!(Dialect::Excel.text(changed), format!("\"\u{200a}{changed}\""));
        }
        for kept in [
            "R-1042",
            "INV#7",
            "#17",
            "bob@B",
            "1001@A",
            "01ARZ3NDEKTSV4RRFFQ69G5FAV",
            "01MARXMBX7506K5J91W4GYF9VR",
            "1st",
            "rent",
            "Miete für Mai",
            "ไทย",
        ] {
            assert_eq!(Dialect::Excel.text(kept), kept);
        }
        assert_eq!(Dialect::Excel.text("a, \"b\""), "\"a, \"\"b\"\"\"");
        assert_eq!(Dialect::Excel.header(["id", "note"]), "\u{feff}id,note\r");
        assert_eq!(Dialect::ExcelSemicolon.row(["1".into(), Dialect::ExcelSemicolon.text("a;b")]), "1;\"a;b\"\r");
    }
}

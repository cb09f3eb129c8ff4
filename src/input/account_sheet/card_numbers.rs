//! Detects tables that would lose the numbers of their cards. Money in an account with another name is of no use to the
//! holder of the card.

use std::collections::BTreeMap;
use std::ops::Range;

use deunicode::deunicode;

use super::columns::GenesisColumnKind;
use super::rows::without_apostrophe;
use crate::input::table::{Cell, CellType, Header, SEPARATORS, TableOptions, is_changed};
use crate::types::text::brief;

/// Number of X's or `#` that make a mask. Fewer occur in ordinary codes, such as `XX-1234` and `#1234`.
const MASK_LETTERS_MIN: usize = 4;

/// Number of consecutive digits that make a card number even beside words, as in `GC 1001`.
const NUMBER_DIGITS_MIN: usize = 4;

/// The least number of letters and digits in a card code.
pub(crate) const CODE_LENGTH_MIN: usize = 8;

/// The columns without a title before the first one that has a title. They are left out if they count the rows.
#[derive(Default)]
pub(super) struct UntitledColumns {
    /// The positions to check. There are none if the header leaves no doubt about the column of the accounts.
    positions: Range<usize>,
    header_line: u64,
    /// The last number of each column, and its line.
    last_by_position: BTreeMap<usize, (u64, u64)>,
}

impl UntitledColumns {
    pub(super) fn next_table(&mut self, line: u64, header: &Header<GenesisColumnKind>, options: &TableOptions) {
        let is_doubtful = header.has_fallback_title(GenesisColumnKind::Account, options);
        self.positions = if is_doubtful { header.untitled_positions(options) } else { 0..0 };
        self.header_line = line;
    }

    /// Fails unless the untitled cells of a row go on counting the rows from 0 or 1.
    pub(super) fn check(
        &mut self,
        line: u64,
        header: &Header<GenesisColumnKind>,
        cells: &[Cell<'_>],
    ) -> Result<(), String> {
        for at in self.positions.clone() {
            let Some(cell) = cells.get(at).filter(|cell| !cell.text.is_empty()) else { continue };

            // The lines in between may have had numbers too, such as subtotals and hidden rows.
            let last = self.last_by_position.get(&at).copied();
            let continues =
                |number: u64| last.is_some_and(|(last, last_line)| number > last && number - last <= line - last_line);
            let is_first = last.is_none_or(|(_, last_line)| last_line < self.header_line);
            let begins = |number: u64| is_first && number <= line - self.header_line;

            let Some(number) = cell.text.parse().ok().filter(|number| continues(*number) || begins(*number)) else {
                let title = brief(header.title(GenesisColumnKind::Account).unwrap_or_default(), 40);
                return Err(format!(
                    "column {} has no title, and {:?} does not count the rows, so it may be the number of a card. To \
                     use that column, give it the title card. To skip it and name the accounts after {title:?}, pass \
                     --column {:?}",
                    at + 1,
                    brief(&cell.text, 40),
                    format!("account={title}")
                ));
            };
            self.last_by_position.insert(at, (number, line));
        }
        Ok(())
    }
}

/// Returns true for a number or a code, such as `1001`, `KX7F3HJQ` or `GC-1001`, and false for a name that starts with
/// a word, such as `gift-1`, `sales` or `Anna-Li`.
pub(crate) fn is_bare_number(name: &str) -> bool {
    let first = name.split(['-', '_', ':', '.']).next().unwrap_or_default();
    let has_digit = first.contains(|c: char| c.is_ascii_digit());
    let is_word = first.contains(char::is_lowercase) && !has_digit && !first.chars().skip(1).any(char::is_uppercase);

    // The first group of a UUID may happen to have only letters.
    let is_hexadecimal = first.len() >= 8 && first.bytes().all(|byte| byte.is_ascii_hexdigit());
    !name.is_empty() && (!is_word || is_hexadecimal)
}

/// Returns true for a code such as `yith-4h7c-9e2b`, even if it starts with a word.
pub(crate) fn is_lower_case_code(name: &str) -> bool {
    has_lower_case_after_digit(name) && code_length(name) >= CODE_LENGTH_MIN
}

/// Returns true if a name has a pair such as `4h`, which is common in random codes and rare in other names.
pub(super) fn has_lower_case_after_digit(name: &str) -> bool {
    name.as_bytes().array_windows().any(|[first, second]| first.is_ascii_digit() && second.is_ascii_lowercase())
}

/// Returns the number of letters and digits in a name.
pub(super) fn code_length(name: &str) -> usize {
    name.bytes().filter(u8::is_ascii_alphanumeric).count()
}

/// Returns the digits of a name such as `gift-1001`, which consists of a word and a number.
pub(crate) fn number_after_word(name: &str) -> Option<&str> {
    let (_, digits) = name.split_once(['-', '_', ':', '.'])?;
    let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    (is_number && !is_bare_number(name)).then_some(digits)
}

/// Returns true for a number with two or more points between its thousands, unless an apostrophe confirms it.
pub(super) fn is_dotted_number(name: &Cell<'_>) -> bool {
    let groups: Vec<_> = name.text.split('.').collect();
    let [first, thousands @ ..] = &groups[..] else { return false };
    let is_grouped = (1..=3).contains(&first.len()) && thousands.iter().all(|group| group.len() == 3);
    let is_number = !first.starts_with('0') && name.text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    is_number && is_grouped && thousands.len() >= 2 && name.kind != CellType::TypedText
}

/// Fails for a row such as `####1234,25`, which would otherwise be skipped as a comment.
pub(super) fn check_comment(row: &str) -> Result<(), String> {
    let (name, rest) = row.trim().split_once(SEPARATORS).unwrap_or((row.trim(), ""));

    // Comments such as `#### 2026` and `#### North, 2026` have a space after their marks.
    let is_one_word = !name.contains(' ');
    let is_row = match rest.contains(|c: char| c.is_ascii_digit()) {
        true => is_one_word || !name.contains(char::is_alphabetic),
        false => is_one_word && name.ends_with(|c: char| c.is_ascii_digit()),
    };
    if is_row && name.starts_with("####") { check_not_masked(&Cell::plain(name)) } else { Ok(()) }
}

/// Fails for a name such as `****1234`, unless an apostrophe confirms it.
pub(super) fn check_not_masked(name: &Cell<'_>) -> Result<(), String> {
    let written = &*name.text;
    let is_confirmed = written.starts_with('\'') || name.kind == CellType::TypedText;
    if is_confirmed || !is_masked(written.rsplit_once('@').map_or(written, |(name, _)| name)) {
        return Ok(());
    }
    let shown = brief(written, 60);
    // In a file without a header, `#` begins a comment unless it is in quotes.
    let quote = if written.contains('#') { "\"" } else { "" };
    Err(format!(
        "{shown:?} is a masked number, so no card would match its account. Export the full numbers, or write \
         {quote}'{shown}{quote} if that is the name of the account"
    ))
}

/// Fails for a cell such as `60010002,60010007`, whose numbers would become the name of a single account.
pub(super) fn check_single_number(name: &Cell<'_>) -> Result<(), String> {
    let written = without_apostrophe(&name.text);
    let number = written.rsplit_once('@').map_or(written, |(number, _)| number);

    // `Identifiers` judges the forms that a spreadsheet gives to one number, such as 60,010,002 and 5711,00.
    if !has_several_numbers(written) || has_thousands_commas(number) || is_changed(number) {
        return Ok(());
    }
    Err(format!(
        "{:?} has several numbers, so no card would match its account. Give each card a row with its own balance. If \
         this is one number, write it as its card has it",
        brief(written, 60)
    ))
}

fn has_thousands_commas(name: &str) -> bool {
    let Some((first, thousands)) = name.split_once(',') else { return false };
    let leading_digits = first.bytes().rev().take_while(u8::is_ascii_digit).count();
    let is_thousand = |group: &str| group.len() == 3 && group.bytes().all(|byte| byte.is_ascii_digit());
    (1..=3).contains(&leading_digits) && thousands.split(',').all(is_thousand)
}

fn has_several_numbers(name: &str) -> bool {
    let is_number = |part: &&str| {
        let has_digit = |word: &str| word.contains(|c: char| c.is_ascii_digit());
        let has_long_number = part.split(|c: char| !c.is_ascii_digit()).any(|digits| digits.len() >= NUMBER_DIGITS_MIN);
        has_long_number || (has_digit(part) && part.split_whitespace().all(has_digit))
    };
    name.split([',', ';', '|', '，', '；', '｜', '、']).filter(is_number).count() > 1
}

fn is_masked(name: &str) -> bool {
    // The fast path: most names have no character of a mask.
    if name.is_ascii() && !name.contains(['*', '.', 'X', 'x', '#']) {
        return false;
    }
    if name.contains("####") {
        return true;
    }

    let name = with_stars(name);
    let (Some((before, _)), Some((_, after))) = (name.split_once('*'), name.rsplit_once('*')) else { return false };
    let digits = |text: &str| text.bytes().filter(u8::is_ascii_digit).count();
    match name.matches('*').count() {
        // Stars also decorate names, so the rest must look like a part of a number.
        3.. => digits(before) >= 4 || digits(after) >= 2 || before.is_empty() && after.len() == 4,
        _ => before.is_empty() && after.len() >= 3 && digits(after) == after.len(),
    }
}

/// Returns the letters and digits of a name, with a star for each character that may hide one.
fn with_stars(name: &str) -> String {
    // Bullets become stars here, and an ellipsis becomes three points.
    let mut ascii = deunicode(name).replace("...", "***");
    if ascii.matches('#').count() >= MASK_LETTERS_MIN {
        ascii = ascii.replace('#', "*");
    }
    let groups = || ascii.split(|c: char| !c.is_ascii_alphanumeric() && c != '*');

    // Among other letters, an X belongs to a word or to a random code.
    let has_only_x = |group: &&str| {
        group.trim_matches(|c: char| c.is_ascii_digit()).bytes().all(|byte| byte.eq_ignore_ascii_case(&b'x'))
    };
    let letters: usize = groups().filter(has_only_x).map(|group| group.matches(['X', 'x']).count()).sum();
    let is_mask = |group: &str| letters >= MASK_LETTERS_MIN && has_only_x(&group);
    groups().map(|group| if is_mask(group) { group.replace(['X', 'x'], "*") } else { group.to_owned() }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn masked_numbers_are_told_from_names_and_codes() {
        let masked = "****1234|*1234|...1234|…1234|•••• •••• •••• 77f3|●●●● abcd|6004 **** **** 1234|600471******1234|\
                      6004-****|GC-****-12|Visa ****1234|XXXX-XXXX-5678|xxxxxxxxxxxx1234|XXXX1234|6004XXXXXXXX1234|\
                      XXX-XX-1234|XXXX-XXXX-XXXX-ABCD|=\"****1234\"|××××1234|####1234|GC-####|###-##-1234";
        for name in masked.split('|') {
            assert!(is_masked(name), "{name}");
        }

        let ordinary = "6004711|XX-1234|X1234|XXL-1234|AB7XXXX9Q2|Exxon 2026|XXXX Brewery|Louis XXX|M*A*S*H|5* Hotel 12|\
                        Hotel Adler *****|*** VIP ***|Col·legi 2024|card.1234|#1234|###1234|Müller, Anna";
        for name in ordinary.split('|') {
            assert!(!is_masked(name), "{name}");
        }
    }
}

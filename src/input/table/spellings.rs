//! The spellings of a number that identifies a card or an invoice: `100123`, `100,123`, `100.123,00` or `00100123`.
//! A text has another spelling too, if a spreadsheet has garbled its accents.

use encoding_rs::{Encoding, GBK, MACINTOSH, SHIFT_JIS, WINDOWS_1250, WINDOWS_1251, WINDOWS_1252};

/// The code pages in which a spreadsheet may have read a UTF-8 file.
static CODE_PAGES: [&Encoding; 6] = [WINDOWS_1252, WINDOWS_1250, WINDOWS_1251, MACINTOSH, SHIFT_JIS, GBK];

/// Maximum number of times that a text may have been garbled. Each time at least doubles the length of its accents.
const GARBLINGS_MAX: usize = 6;

/// Maximum length of a text that is searched for a number, in bytes. No name or reference is that long.
const LENGTH_MAX: usize = 255;

/// Returns the text that a cell shows for `value`, without the grouping and the zero decimals of its format, which
/// depend on the locale. Padding zeros and literal text remain.
pub(super) fn without_grouping(value: &str, shown: &str) -> String {
    if shown.len() > LENGTH_MAX {
        return shown.to_owned();
    }

    let value = value.trim_start_matches('-');
    let (whole, fraction) = value.split_once('.').unwrap_or((value, ""));

    // Literal text may have digits too, so the number can begin at any run of digits.
    let respelled = |start: usize| {
        let (before, rest) = shown.split_at(start);
        if before.ends_with(is_digit) {
            return None;
        }
        let (digits, rest) = split_whole(rest, whole)?;
        let after = strip_decimals(rest, fraction)?;
        Some([before, &digits, &value[whole.len()..], after].concat())
    };
    let mut starts = shown.match_indices(is_digit).map(|(at, _)| at);
    starts.find_map(respelled).unwrap_or_else(|| shown.to_owned())
}

/// Splits the number `whole` off the beginning of a text. Returns its digits with their padding, and the rest.
fn split_whole<'a>(mut text: &'a str, whole: &str) -> Option<(String, &'a str)> {
    let mut groups = Vec::new();
    loop {
        let (group, rest) = text.split_at(text.find(|c| !is_digit(c)).unwrap_or(text.len()));
        groups.push(group);
        let digits = groups.concat();
        if digits.trim_start_matches('0') == whole.trim_start_matches('0') {
            // The format `# ##0` separates only the last thousands, so the first group can have any length.
            groups[0] = "";
            return are_thousands(&groups).then_some((digits, rest));
        }
        text = rest.strip_prefix(is_separator)?;
    }
}

/// Returns a text without the decimals at its beginning, which must be `fraction` and any number of zeros.
fn strip_decimals<'a>(text: &'a str, fraction: &str) -> Option<&'a str> {
    // The format `0.##` shows its point even without decimals.
    let decimals = text.strip_prefix(['.', ',']).filter(|rest| rest.is_empty() || rest.starts_with(is_digit));
    let rest = decimals.and_then(|decimals| decimals.strip_prefix(fraction)).map(|rest| rest.trim_start_matches('0'));
    rest.filter(|rest| !rest.starts_with(is_digit)).or(fraction.is_empty().then_some(text))
}

/// Returns the number that a name or a reference consists of, whatever its padding, grouping and zero decimals are.
/// In the name of an account, dashes have replaced the separators.
pub(crate) fn number_spelled_by(text: &str) -> Option<u64> {
    // The fast paths: a word, and plain digits.
    if !text.starts_with(is_digit) {
        return None;
    }
    if let Ok(number) = text.parse() {
        return Some(number);
    }

    let grouped = |text: &str| {
        let groups: Vec<_> = text.split(|c| is_separator(c) || c == '-').collect();
        let is_card_number = groups[0].len() <= 4 && groups[1..].iter().all(|group| group.len() == 4);
        let number = groups.concat().parse().ok()?;
        (is_card_number || are_thousands(&groups)).then_some(number)
    };
    match text.rsplit_once(['.', ',']) {
        // In 100,000, the zeros are thousands. In 100,123.000, they are decimals.
        Some((whole, "000")) if whole.len() <= 3 || whole.contains(&text[whole.len()..=whole.len()]) => grouped(text),
        Some((whole, "0" | "00" | "000")) => grouped(whole),
        _ => grouped(text),
    }
}

/// Returns the plain digits of a number, and its spellings with the common separators of thousands.
pub(crate) fn usual_spellings(number: u64) -> Vec<String> {
    let digits = number.to_string();
    let groups: Vec<_> = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy).collect();
    let mut spellings = Vec::from(["", ",", ".", " "].map(|separator| groups.join(separator)));
    spellings.dedup();
    spellings
}

/// Returns the texts of which a spreadsheet would have made this one by reading UTF-8 in a code page, once or more
/// often: `März` for `MÃ¤rz`. That is no proof, because real words such as `KRÍŽ` have the same form.
pub(crate) fn repaired_spellings(text: &str) -> Vec<String> {
    let mut spellings = Vec::new();
    for code_page in CODE_PAGES {
        let repairs = std::iter::successors(repair(text, code_page), |text| repair(text, code_page));
        for repaired in repairs.take(GARBLINGS_MAX) {
            if !spellings.contains(&repaired) {
                spellings.push(repaired);
            }
        }
    }
    spellings
}

fn repair(text: &str, code_page: &'static Encoding) -> Option<String> {
    if text.is_ascii() {
        return None;
    }
    let (bytes, _, has_other_characters) = code_page.encode(text);
    if has_other_characters {
        return None;
    }

    // A garbled `à` is `Ã` or `Ă` and a no-break space, which is trimmed at the end of a cell.
    let trimmed = (text.ends_with(['Ã', 'Ă']) && bytes.ends_with(&[0xc3])).then_some(0xa0);
    String::from_utf8(bytes.iter().copied().chain(trimmed).collect()).ok()
}

/// Returns the text that a spreadsheet makes of this one by reading UTF-8 as Windows-1252: `MÃ¤rz` for `März`.
pub(crate) fn garbled_spelling(text: &str) -> String {
    WINDOWS_1252.decode_without_bom_handling(text.as_bytes()).0.into_owned()
}

/// Returns true for a single group of digits, and for groups of thousands. India groups by hundreds above the first.
fn are_thousands(groups: &[&str]) -> bool {
    let [first, middle @ .., last] = groups else { return true };
    let is_grouped_by = |size| first.len() <= size && middle.iter().all(|group| group.len() == size);
    last.len() == 3 && (is_grouped_by(3) || is_grouped_by(2))
}

fn is_digit(c: char) -> bool {
    c.is_ascii_digit()
}

fn is_separator(c: char) -> bool {
    matches!(c, ',' | '.' | '\'' | '’') || c.is_whitespace()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_has_one_spelling_in_every_locale() {
        for shown in ["100,123", "100.123,00", "100\u{202f}123", "100’123.0", "1,00,123", "100,123.000", "100123.00"]
        {
            assert_eq!(without_grouping("100123", shown), "100123");
            assert_eq!(number_spelled_by(shown), Some(100_123), "{shown}");
        }
    }

    #[test]
    fn only_what_the_format_has_added_is_dropped() {
        for (value, shown, expected) in [
            ("100", "100.000", "100"),
            ("100000", "100.000", "100000"),
            ("1234567", "1234 567", "1234567"),
            ("571", "000,571", "000571"),
            ("571", "2026.571", "2026.571"),
            ("1571", "No. 26 1,571.00/a", "No. 26 1571/a"),
            ("57100", "571.00", "571.00"),
            ("60001234", "6000 1234", "6000 1234"),
            ("1200.5", "1.200,50", "1200.5"),
        ] {
            assert_eq!(without_grouping(value, shown), expected);
        }
    }

    #[test]
    fn only_garbled_accents_are_repaired() {
        assert_eq!(repaired_spellings(&garbled_spelling("März-17")), ["März-17"]);
        for (code_page, clean) in CODE_PAGES.into_iter().zip(["März", "Září", "Март", "März", "März", "三月"])
        {
            let garbled = code_page.decode_without_bom_handling(clean.as_bytes()).0;
            assert!(repaired_spellings(&garbled).contains(&clean.to_owned()), "{garbled}");
        }
        assert_eq!(repaired_spellings("MÃƒÂ¤rz"), ["MÃ¤rz", "März"]);
        assert_eq!(repaired_spellings("CittÃ"), ["Città"]);
        assert!(["R-17", "März", "Café", "Příspěvek"].iter().all(|text| repaired_spellings(text).is_empty()));
    }

    #[test]
    fn dates_versions_and_codes_are_no_spellings_of_a_number() {
        assert_eq!(["2026-1-12", "1.10", "12-3", "R-100", "100a", ""].map(number_spelled_by), [None; 6]);
        assert_eq!(["1,000,000", "0100-0000", "01000000"].map(number_spelled_by), [Some(1_000_000); 3]);
        assert_eq!(usual_spellings(1_001), ["1001", "1,001", "1.001", "1 001"]);
    }
}

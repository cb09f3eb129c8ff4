//! Makes untrusted texts safe for terminals, logs and clients, and searches in them.

use serde::{Deserialize as _, Deserializer};
use unicode_normalization::UnicodeNormalization as _;
use unicode_normalization::char::is_combining_mark;

/// Escapes all characters that are invisible, or that control a terminal, a line or the reading direction. Texts in any script
/// stay as they are, and so do escape sequences.
pub fn printable(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for c in text.chars() {
        match is_visible(c, shown.chars().next_back()) {
            true => shown.push(c),
            false => shown.extend(c.escape_debug()),
        }
    }
    shown
}

/// Returns true if a character is visible as itself after `before`.
pub(super) fn is_visible(c: char, before: Option<char>) -> bool {
    match c {
        '"' | '\'' | '\\' | ' '..='~' => true,
        // Joiners shape Persian and Hindi letters, and emoji. Elsewhere they are invisible.
        '\u{200c}' | '\u{200d}' => before.is_some_and(|before| before >= '\u{590}'),
        c if c.is_whitespace() => !c.is_control() && !matches!(c, '\u{2028}' | '\u{2029}'),
        // Accents and vowel signs need a letter before them.
        c if is_combining_mark(c) => before.is_some(),
        // `escape_debug` leaves printable characters alone.
        c => c.escape_debug().len() == 1,
    }
}

/// Returns true if a text has no control character, and no replacement character, which makes different texts equal.
#[inline]
pub(crate) fn is_readable_line(text: &str) -> bool {
    let is_plain = text.bytes().fold(true, |is_plain, byte| is_plain & (b' '..=b'~').contains(&byte));
    is_plain || !text.contains(|c: char| c.is_control() || c == char::REPLACEMENT_CHARACTER)
}

/// Escapes a text like [`printable`], and cuts it to a number of characters.
pub fn brief(text: &str, characters: usize) -> String {
    let cut: String = text.chars().take(characters).collect();
    printable(&cut).chars().take(characters).collect()
}

/// Appends a sentence to a message that may or may not end with a full stop, such as the error of another program.
pub(crate) fn followed_by(message: impl std::fmt::Display, sentence: &str) -> String {
    let message = message.to_string();
    format!("{message}{} {sentence}", if message.ends_with(['.', '?']) { "" } else { "." })
}

/// A text to search for, whatever its case and its encoding in Unicode. Accents count.
pub(crate) struct SearchText<'a> {
    literal: &'a str,
    folded: String,
}

impl<'a> SearchText<'a> {
    pub(crate) fn new(literal: &'a str) -> Self {
        Self { literal, folded: folded(literal) }
    }

    /// Returns true if `text` contains the search text.
    pub(crate) fn is_in(&self, text: &str) -> bool {
        // A literal part may end between a letter and its accent.
        text.contains(self.literal) || folded(text).contains(&self.folded)
    }
}

/// Returns the form that all spellings of a text share. Unlike `str::to_lowercase`, it treats a letter the same at the
/// end of a text.
fn folded(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }
    // Converting to capitals and back joins ß with ss, ς with σ, and ı with i.
    let letters = text.nfkd().flat_map(char::to_lowercase).flat_map(char::to_uppercase).flat_map(char::to_lowercase);
    let mut before = ' ';
    // These marks exist in only one case: the dot of the Turkish İ, and the accent that Greek capitals leave out.
    let is_kept =
        |c: &char| !matches!((std::mem::replace(&mut before, *c), c), ('i', '\u{307}') | ('α'..='ω', '\u{301}'));
    letters.filter(is_kept).nfc().collect()
}

/// Deserializes an untrusted text, escaped like [`printable`].
pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    Ok(printable(&String::deserialize(deserializer)?))
}

/// Deserializes an optional untrusted text. The field needs a default.
pub(crate) fn deserialize_option<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    Ok(Option::<String>::deserialize(deserializer)?.map(|text| printable(&text)))
}

/// The longest accepted address of a node, in bytes: a host name and a port.
pub(crate) const ADDRESS_BYTES_MAX: usize = 280;

/// The end of the address of a site that only dials out. It is no port, so no program looks the name before it up.
pub(crate) const DIALS_OUT: &str = ":dials-out";

pub(crate) fn is_dial_out(address: &str) -> bool {
    address.ends_with(DIALS_OUT)
}

/// Returns true if the text can be an address. It is sent to clients and printed, so other characters are rejected.
pub(crate) fn is_address(text: &str) -> bool {
    text.len() <= ADDRESS_BYTES_MAX && text.bytes().all(|byte| byte.is_ascii_graphic())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_invisible_and_control_characters_are_escaped() {
        let shown = [
            ("plain \"text\", it's C:\\", "plain \"text\", it's C:\\"),
            ("żółć → 1", "żółć → 1"),
            ("Zoe\u{308} ที่นี่ हिन्दी שָׁלוֹם 山田\u{3000}太郎", "Zoe\u{308} ที่นี่ हिन्दी שָׁלוֹם 山田\u{3000}太郎"),
            ("می\u{200c}خواهم 👩\u{200d}🌾", "می\u{200c}خواهم 👩\u{200d}🌾"),
            ("R\u{200d}1 \u{202e}\u{200d} \u{ad}\u{61c}", "R\\u{200d}1 \\u{202e}\\u{200d} \\u{ad}\\u{61c}"),
            ("\u{301}a", "\\u{301}a"),
            ("\u{1b}[2Jgone", "\\u{1b}[2Jgone"),
            ("one\r\ntwo\t\0", "one\\r\\ntwo\\t\\0"),
            ("C1 \u{9b}31m", "C1 \\u{9b}31m"),
            ("pay \u{202e}ecila\u{2066}", "pay \\u{202e}ecila\\u{2066}"),
            ("a\u{200b}b\u{feff}\u{2028}", "a\\u{200b}b\\u{feff}\\u{2028}"),
        ];
        for (text, expected) in shown {
            assert_eq!(printable(text), expected);
            assert_eq!(printable(expected), expected, "once is enough");
        }
    }

    #[test]
    fn a_search_ignores_case_and_encoding_but_not_accents() {
        for (text, search) in [
            ("ΔΩΡΟ ΠΑΣΧΑ", "ΠΑΣ"),
            ("ΟΔΟΣ", "σ"),
            ("Πάσχα", "ΠΑΣΧΑ"),
            ("İZMİR şubesi", "izmir"),
            ("ışık", "IŞIK"),
            ("Große Tasse", "GROSSE"),
            ("GROẞE", "große"),
            ("Cre\u{300}me", "CRÈME"),
            ("Crème", "cre\u{300}"),
            ("Cafe\u{301}", "Cafe"),
            ("\u{1112}\u{1161}\u{11ab}글", "한"),
            ("ＲＯＯＭ\u{a0}１２", "room 12"),
        ] {
            assert!(SearchText::new(search).is_in(text), "{search} in {text}");
        }
        for (text, search) in [("Ärmel", "armel"), ("Café", "cafe"), ("한글", "하"), ("room 12", "room 13")] {
            assert!(!SearchText::new(search).is_in(text), "{search} in {text}");
        }
    }

    #[test]
    fn a_long_text_is_truncated() {
        assert_eq!(brief(&"\u{1b}".repeat(1_000), 10), "\\u{1b}\\u{1");
        assert_eq!(brief("short", 10), "short");
    }
}

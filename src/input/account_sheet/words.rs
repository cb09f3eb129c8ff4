//! Compares titles and cells with lists of words, whatever their case, accents and punctuation are.

use deunicode::deunicode_char;

/// Stands for a letter that could not be decoded.
const ANY_LETTER: u8 = b'?';

/// Words in lower case and without accents, separated by spaces. A phrase is written as one word.
#[derive(Clone, Copy)]
pub(super) struct WordList(pub(super) &'static str);

impl WordList {
    pub(super) fn iter(self) -> impl Iterator<Item = &'static str> {
        self.0.split(' ')
    }

    /// Returns true if the list has one of the results of [`words_of`].
    ///
    /// A file in a code page is accepted if only unread columns have accents, so a few letters may be undecodable.
    pub(super) fn has(self, word: &str) -> bool {
        let is_legible = 2 * word.bytes().filter(|letter| *letter == ANY_LETTER).count() < word.len();
        let is_match = |listed: &str| {
            listed.len() == word.len() && listed.bytes().zip(word.bytes()).all(|(a, b)| a == b || b == ANY_LETTER)
        };
        is_legible && self.iter().any(is_match)
    }

    /// Returns true if a text contains one of the words, also inside a compound such as `Restguthaben`.
    pub(super) fn occurs_in(self, text: &str) -> bool {
        self.iter().any(|listed| text.contains(listed))
    }

    /// Removes the listed words, and returns true if there were any.
    pub(super) fn remove_from(self, words: &mut Vec<String>) -> bool {
        let count = words.len();
        words.retain(|word| !self.has(word));
        words.len() < count
    }
}

/// Returns the words of a text in lower case and without accents. A capital after a small letter begins a word.
pub(super) fn words_of(text: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut before = ' ';
    for character in text.chars() {
        if character.is_uppercase() && before.is_lowercase() {
            spaced.push(' ');
        }
        match character {
            char::REPLACEMENT_CHARACTER => spaced.push(ANY_LETTER.into()),
            _ if character.is_alphanumeric() => spaced.push_str(deunicode_char(character).unwrap_or("_")),
            _ => spaced.push(' '),
        }
        before = character;
    }
    spaced.split_whitespace().map(str::to_ascii_lowercase).collect()
}

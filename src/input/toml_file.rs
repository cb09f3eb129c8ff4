//! Reads TOML files that people write. Errors name the line and the fix.

use std::fmt;
use std::fs::File;
use std::path::{Path, PathBuf};

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::types::text_file::{TextError, TextReader};

/// Longest line, in bytes. All accounts of a bank may be in one line.
const LINE_BYTES_MAX: usize = 64 << 20;

/// A line of a file, for messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FilePosition {
    /// The path of the file, as the user wrote it.
    pub file: PathBuf,
    /// The number of the line, from 1.
    pub line: usize,
}

impl fmt::Display for FilePosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, line {}", self.file.display(), self.line)
    }
}

/// Why a TOML file cannot be used. Messages never repeat a line of the file, because it could contain a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TomlFileError {
    /// The file is missing, unreadable or not text.
    #[error("{file} cannot be read: {why}. Pass a text file that this user may read", file = file.display())]
    Unreadable {
        /// The path of the file, as the user wrote it.
        file: PathBuf,
        /// The error of the system.
        why: String,
    },
    /// The text is not TOML.
    #[error("{place}: this is not TOML: {what}. Write KEY = VALUE, and put quotes around strings and keys with an @")]
    Syntax {
        /// The file and line.
        place: FilePosition,
        /// The error of the parser.
        what: String,
    },
    /// A key is unknown.
    #[error("{place}: there is no key {key:?}; {hint}")]
    UnknownKey {
        /// The file and line.
        place: FilePosition,
        /// The key.
        key: String,
        /// The likely key, or all known keys.
        hint: String,
    },
    /// A value has the wrong type.
    #[error("{place}: {key} must be {expected}, but is {found}")]
    WrongType {
        /// The file and line.
        place: FilePosition,
        /// The key.
        key: String,
        /// The expected type, with an example.
        expected: &'static str,
        /// The type found.
        found: &'static str,
    },
    /// A required key is missing.
    #[error("{file}: the key {key} is missing; give {expected}", file = file.display())]
    Missing {
        /// The path of the file, as the user wrote it.
        file: PathBuf,
        /// The key.
        key: &'static str,
        /// The expected value, with an example.
        expected: &'static str,
    },
}

/// The text of a file, and its path for messages.
pub(crate) struct TomlText<'a> {
    path: &'a Path,
    text: String,
}

impl<'a> TomlText<'a> {
    pub(crate) fn read(path: &'a Path) -> Result<Self, TomlFileError> {
        let unreadable = |why: String| TomlFileError::Unreadable { file: path.to_owned(), why };
        let file = File::open(path).map_err(|error| unreadable(error.to_string()))?;
        let text = read_text(file).map_err(|error| unreadable(error.to_string()))?;
        Ok(Self { path, text })
    }

    /// Creates a file from a text that is already read.
    pub(crate) fn new(path: &'a Path, text: &str) -> Self {
        Self { path, text: text.to_owned() }
    }

    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    pub(crate) fn path(&self) -> &'a Path {
        self.path
    }

    pub(crate) fn parse(&self) -> Result<DeTable<'_>, TomlFileError> {
        DeTable::parse(&self.text).map(Spanned::into_inner).map_err(|error| {
            let at = error.span().map_or(0, |span| span.start);
            // Messages of the parser may have several lines.
            let what = error.message().split_whitespace().collect::<Vec<_>>().join(" ");
            TomlFileError::Syntax { place: self.place(at), what }
        })
    }

    /// Returns the text without these keys and their values.
    pub(crate) fn without(&self, keys: &[&str]) -> Result<String, TomlFileError> {
        let table = self.parse()?;
        let named = table.iter().filter(|(key, _)| keys.contains(&key.get_ref().as_ref()));
        let spans: Vec<_> = named.map(|(key, value)| key.span().start..value.span().end).collect();
        let kept = self.text.char_indices().filter(|(at, _)| !spans.iter().any(|span| span.contains(at)));
        Ok(kept.map(|(_, character)| character).collect())
    }

    /// Returns the line with the byte `at`.
    pub(crate) fn place(&self, at: usize) -> FilePosition {
        let before = self.text.bytes().take(at);
        FilePosition { file: self.path.to_owned(), line: 1 + before.filter(|byte| *byte == b'\n').count() }
    }

    pub(crate) fn wrong_type(
        &self,
        key: impl Into<String>,
        value: &Spanned<DeValue<'_>>,
        expected: &'static str,
    ) -> TomlFileError {
        let place = self.place(value.span().start);
        let found = kind(value.get_ref());
        TomlFileError::WrongType { place, key: key.into(), expected, found }
    }

    pub(crate) fn missing(&self, key: &'static str, expected: &'static str) -> TomlFileError {
        TomlFileError::Missing { file: self.path.to_owned(), key, expected }
    }

    /// Rejects the first unknown key of a table.
    pub(crate) fn check_keys(&self, table: &DeTable<'_>, known: &[&str]) -> Result<(), TomlFileError> {
        let unknown = table.keys().filter(|key| !known.contains(&key.get_ref().as_ref()));
        let Some(key) = unknown.min_by_key(|key| key.span().start) else { return Ok(()) };
        let place = self.place(key.span().start);
        let name = key.get_ref().to_string();
        let hint = match nearest(&name, known) {
            Some(near) => format!("did you mean {near}?"),
            None => format!("known keys are {}", known.join(", ")),
        };
        Err(TomlFileError::UnknownKey { place, key: name, hint })
    }
}

fn read_text(file: File) -> Result<String, TextError> {
    let mut lines = TextReader::new(file, LINE_BYTES_MAX);
    let mut text = String::new();
    while let Some(line) = lines.next_line()? {
        text.push_str(line.code()?);
        text.push('\n');
    }
    Ok(text)
}

/// Returns the type of a value in words.
pub(crate) fn kind(value: &DeValue<'_>) -> &'static str {
    match value {
        DeValue::String(_) => "a string",
        DeValue::Integer(_) => "a whole number",
        DeValue::Float(_) => "a number with a fraction or an exponent",
        DeValue::Boolean(_) => "true or false",
        DeValue::Datetime(_) => "a date or time",
        DeValue::Array(_) => "a list",
        DeValue::Table(_) => "a table",
    }
}

/// Returns the decimal digits of a whole number of any size. The number may also be written as a text.
pub(crate) fn whole_number(value: &DeValue<'_>) -> Option<String> {
    match value {
        DeValue::String(text) => Some(text.to_string()),
        DeValue::Integer(number) => {
            let digits = number.as_str();
            let digits = digits.strip_prefix('+').unwrap_or(digits);
            match number.radix() {
                10 => Some(digits.to_owned()),
                radix => u64::from_str_radix(digits, radix).ok().map(|number| number.to_string()),
            }
        }
        _ => None,
    }
}

/// Returns a number as it is written, whole or with decimals. The number may also be written as a text.
pub(crate) fn number(value: &DeValue<'_>) -> Option<String> {
    if let DeValue::Float(number) = value { Some(number.as_str().to_owned()) } else { whole_number(value) }
}

/// Returns the known name that was most likely meant.
pub(crate) fn nearest<'a>(wrong: &str, known: &[&'a str]) -> Option<&'a str> {
    let wrong = wrong.to_lowercase().replace('_', "-");
    let distance = |name: &str| strsim::damerau_levenshtein(&wrong, name);
    let near = known.iter().copied().min_by_key(|name| distance(name))?;
    // If more than a third of the letters differ, a guess would mislead.
    (distance(near) <= near.len().div_ceil(3).max(2)).then_some(near)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(text: &str) -> TomlText<'static> {
        TomlText::new(Path::new("bank.toml"), text)
    }

    #[test]
    fn a_syntax_error_names_the_line_without_quoting_it() {
        let message = text("a = 1\nb = redis://someone:hunter2@host\n").parse().unwrap_err().to_string();
        assert!(message.starts_with("bank.toml, line 2: this is not TOML"), "{message}");
        assert!(!message.contains("hunter2"), "{message}");
        let message = text("a = 1\na = 2\n").parse().unwrap_err().to_string();
        assert!(message.contains("line 2") && message.contains("duplicate"), "{message}");
    }

    #[test]
    fn an_unknown_key_comes_with_the_nearest_one() {
        let known = ["peer-listen", "peer", "store"];
        let hint = |line: &str| {
            let file = text(line);
            let table = file.parse().unwrap();
            file.check_keys(&table, &known).map_err(|error| error.to_string())
        };
        assert_eq!(hint("store = 1"), Ok(()));
        for (line, expected) in [
            ("peer_listen = 1", "bank.toml, line 1: there is no key \"peer_listen\"; did you mean peer-listen?"),
            ("\npeers = 1", "bank.toml, line 2: there is no key \"peers\"; did you mean peer?"),
            ("sotre = 1", "bank.toml, line 1: there is no key \"sotre\"; did you mean store?"),
            ("colour = 1", "bank.toml, line 1: there is no key \"colour\"; known keys are peer-listen, peer, store"),
        ] {
            assert_eq!(hint(line), Err(expected.to_owned()));
        }
    }

    #[test]
    fn whole_numbers_are_read_in_every_form_of_toml() {
        let file = text("a = 1_000\nb = 0xff\nc = +5\nd = -5\ne = 18446744073709551615\nf = \"7\"\ng = 1.5");
        let table = file.parse().unwrap();
        let read = |key: &str| whole_number(table[key].get_ref());
        let expected =
            [("a", "1000"), ("b", "255"), ("c", "5"), ("d", "-5"), ("e", "18446744073709551615"), ("f", "7")];
        for (key, digits) in expected {
            assert_eq!(read(key).as_deref(), Some(digits));
        }
        assert_eq!(read("g"), None);
    }

    #[test]
    fn a_file_that_cannot_be_read_is_named() {
        let message = TomlText::read(Path::new("/nowhere/bank.toml")).err().unwrap().to_string();
        assert!(message.starts_with("/nowhere/bank.toml cannot be read"), "{message}");
    }
}

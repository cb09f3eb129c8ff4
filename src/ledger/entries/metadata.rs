//! The metadata of a payment: the caller's own keys and values, such as `model=large` (R21).
//!
//! Metadata is written once, with its payment. No decision reads it, so it is part of neither a checkpoint nor a state
//! hash, and sites that were offline have nothing to merge.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use unicode_normalization::UnicodeNormalization as _;

use crate::types::text::{brief, is_readable_line};

/// The largest number of pairs in one payment.
pub(crate) const METADATA_PAIRS_MAX: usize = 16;

/// The largest length of all keys and values together, with which the largest batch still fits into one call.
pub(crate) const METADATA_BYTES_MAX: usize = 256;

/// The largest length of the stored text, which adds `=` to each pair, and a line break between two pairs.
pub(crate) const STORED_METADATA_BYTES_MAX: usize = METADATA_BYTES_MAX + 2 * METADATA_PAIRS_MAX - 1;

const KEY_BYTES_MAX: usize = 40;

/// The largest number of keys in a [`MetadataKeys`].
const LISTED_KEYS_MAX: usize = 64;

/// The keys and values that a caller has attached to a payment. **They can never be erased.**
///
/// There are up to 16 pairs, with 256 bytes of keys and values in total. A key has 1 to 40 ASCII letters, digits, `_` or
/// `-`, and a value is one line of text. Case matters in both. Programs that show a value must escape it.
///
/// ```
/// # use paxos_banking::ledger::Metadata;
/// let metadata = Metadata::new([("team", "t-7"), ("model", "large")])?;
/// assert_eq!(metadata.get("model"), Some("large"));
/// assert_eq!(metadata.iter().collect::<Vec<_>>(), [("model", "large"), ("team", "t-7")]);
/// # Ok::<(), paxos_banking::ledger::MetadataError>(())
/// ```
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct Metadata {
    /// Lines of `key=value`, sorted by key. All copies of a payment share them, and no pairs need no allocation.
    lines: Option<Arc<str>>,
}

/// The reason why keys and values cannot be [`Metadata`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum MetadataError {
    /// The key is empty, is too long, or has a character that is not allowed.
    #[error("\"{0}\" is not a valid metadata key. Use 1 to {KEY_BYTES_MAX} ASCII letters, digits, _ or -")]
    InvalidKey(String),
    /// The key occurs twice.
    #[error("the metadata key {0} is given twice. Give each key once")]
    DuplicateKey(String),
    /// The value of this key is empty.
    #[error("the metadata key {0} has an empty value, which no payment has. Give a value, or leave the key out")]
    EmptyValue(String),
    /// The value of this key is not one line of text.
    #[error("the metadata value of {0} has a line break, a tab or an unreadable character. Use one line of UTF-8")]
    InvalidValue(String),
    /// There are more keys than this limit.
    #[error("there are too many metadata keys. Use at most {0}")]
    TooManyKeys(usize),
    /// The keys and values have this many bytes, which exceeds the limit.
    #[error("the metadata has {0} bytes of keys and values, but the limit is {METADATA_BYTES_MAX}")]
    TooLong(usize),
}

impl Metadata {
    /// Creates metadata from keys and values. The values are trimmed and normalized to NFC.
    ///
    /// # Errors
    ///
    /// [`MetadataError`]. An empty value is an error too, because a filter that omitted it would match every payment.
    pub fn new<K: AsRef<str>, V: AsRef<str>>(pairs: impl IntoIterator<Item = (K, V)>) -> Result<Self, MetadataError> {
        Self::exactly(pairs.into_iter().map(|(key, value)| (key, normalize(value.as_ref()))))
    }

    /// Creates the metadata of a new payment, like [`Metadata::new`], but omits the pairs whose values are empty.
    pub(crate) fn of_payment<K: AsRef<str>, V: AsRef<str>>(
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Self, MetadataError> {
        let pairs: Vec<_> = pairs.into_iter().map(|(key, value)| (key, normalize(value.as_ref()))).collect();
        let mut by_key = sort_by_key(&pairs)?;
        by_key.retain(|_, value| !value.is_empty());
        Self::of_sorted(&by_key)
    }

    /// Creates metadata with unchanged values, as an export has them. Versions of Unicode differ in how they trim and
    /// normalize, and a block must keep its hash.
    pub(crate) fn exactly<K: AsRef<str>>(pairs: impl IntoIterator<Item = (K, String)>) -> Result<Self, MetadataError> {
        let pairs: Vec<_> = pairs.into_iter().collect();
        Self::of_sorted(&sort_by_key(&pairs)?)
    }

    fn of_sorted(by_key: &BTreeMap<&str, &str>) -> Result<Self, MetadataError> {
        check_pairs(by_key.iter().map(|(key, value)| (*key, *value)))?;
        let lines: Vec<_> = by_key.iter().map(|(key, value)| [*key, "=", *value].concat()).collect();
        Ok(Self { lines: (!lines.is_empty()).then(|| lines.join("\n").into()) })
    }

    /// Reads the stored text. Returns `None` unless it is the only spelling of some metadata, which then has one hash.
    pub(crate) fn from_stored(text: &str) -> Option<Self> {
        let is_valid = (1..=STORED_METADATA_BYTES_MAX).contains(&text.len())
            && !text.ends_with('\n')
            && check_pairs(pairs_in(text)).is_ok()
            && pairs_in(text).is_sorted_by(|(key, _), (next, _)| key < next);
        is_valid.then(|| Self { lines: Some(text.into()) })
    }

    /// Returns the stored text, which is empty if there are no pairs.
    pub(crate) fn as_stored(&self) -> &str {
        self.lines.as_deref().unwrap_or_default()
    }

    /// Returns true if there are no pairs.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.lines.is_none()
    }

    /// Returns the value of a key.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.iter().find(|(own, _)| *own == key).map(|(_, value)| value)
    }

    /// Returns the keys and values, sorted by key.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        pairs_in(self.as_stored())
    }

    /// Returns true if this metadata has all pairs of `filter`.
    pub(crate) fn matches(&self, filter: &Self) -> bool {
        filter.is_empty() || filter.iter().all(|(key, value)| self.get(key) == Some(value))
    }
}

fn pairs_in(mut lines: &str) -> impl Iterator<Item = (&str, &str)> {
    std::iter::from_fn(move || {
        if lines.is_empty() {
            return None;
        }
        let (line, rest) = split_at_ascii(lines, b'\n');
        lines = rest;
        Some(split_at_ascii(line, b'='))
    })
}

/// Returns the texts before and after the first `separator`. For a few bytes, this is quicker than [`str::split_once`].
fn split_at_ascii(text: &str, separator: u8) -> (&str, &str) {
    text.bytes().position(|byte| byte == separator).map_or((text, ""), |at| (&text[..at], &text[at + 1..]))
}

fn normalize(value: &str) -> String {
    if value.is_ascii() { value.trim().to_owned() } else { value.trim().nfc().collect() }
}

fn sort_by_key<K: AsRef<str>>(pairs: &[(K, String)]) -> Result<BTreeMap<&str, &str>, MetadataError> {
    let mut by_key = BTreeMap::new();
    for (key, value) in pairs {
        let key: &str = key.as_ref();
        check_key(key)?;
        if by_key.insert(key, value.as_str()).is_some() {
            return Err(MetadataError::DuplicateKey(key.to_owned()));
        }
    }
    Ok(by_key)
}

fn check_pairs<'a>(pairs: impl Iterator<Item = (&'a str, &'a str)>) -> Result<(), MetadataError> {
    let mut bytes = 0;
    for (index, (key, value)) in pairs.enumerate() {
        check_key(key)?;
        match value {
            _ if index == METADATA_PAIRS_MAX => return Err(MetadataError::TooManyKeys(METADATA_PAIRS_MAX)),
            "" => return Err(MetadataError::EmptyValue(key.to_owned())),
            _ if !is_readable_line(value) => return Err(MetadataError::InvalidValue(key.to_owned())),
            _ => bytes += key.len() + value.len(),
        }
    }
    if bytes <= METADATA_BYTES_MAX { Ok(()) } else { Err(MetadataError::TooLong(bytes)) }
}

fn check_key(key: &str) -> Result<(), MetadataError> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-');
    let is_valid = (1..=KEY_BYTES_MAX).contains(&key.len()) && key.bytes().all(is_allowed);
    is_valid.ok_or_else(|| MetadataError::InvalidKey(brief(key, 2 * KEY_BYTES_MAX)))
}

impl fmt::Debug for Metadata {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

/// Writes the stored text, or nothing (`nil`) if there are no pairs. For a JSON object, collect [`Metadata::iter`].
impl Serialize for Metadata {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.lines.as_deref().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Metadata {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let Some(text) = Option::<String>::deserialize(deserializer)? else { return Ok(Self::default()) };
        Self::from_stored(&text).ok_or_else(|| de::Error::custom("metadata must be valid, sorted lines of key=value"))
    }
}

/// Different metadata keys in the order that a user has chosen, such as the columns of a table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct MetadataKeys(Vec<String>);

impl MetadataKeys {
    pub(crate) fn new<'a>(keys: impl IntoIterator<Item = &'a str>) -> Result<Self, MetadataError> {
        let mut list: Vec<String> = Vec::new();
        for key in keys {
            check_key(key)?;
            if list.iter().any(|earlier| earlier == key) {
                return Err(MetadataError::DuplicateKey(key.to_owned()));
            }
            if list.len() == LISTED_KEYS_MAX {
                return Err(MetadataError::TooManyKeys(LISTED_KEYS_MAX));
            }
            list.push(key.to_owned());
        }
        Ok(Self(list))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(String::as_str)
    }
}

/// Reads keys that are separated by commas.
impl FromStr for MetadataKeys {
    type Err = MetadataError;

    fn from_str(text: &str) -> Result<Self, MetadataError> {
        Self::new(text.split(',').map(str::trim))
    }
}

#[cfg(test)]
mod tests;

//! Names of nodes, accounts and clients. They are `Copy`, because large batches move millions of them without
//! allocations.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::hash::Part;
use super::{Hasher, TransferId};

/// Longest node name, in bytes.
pub const NODE_NAME_BYTES_MAX: usize = 16;
/// Longest account name before its `@home`, in bytes.
pub const ACCOUNT_NAME_BYTES_MAX: usize = 32;

/// Number of characters that an error repeats of a name that is too long.
const SHOWN_CHARACTERS: usize = 12;

/// Why a text is no name of a node or an account.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// The name is empty.
    #[error("a name is empty; give at least one character")]
    Empty,
    /// The name is too long.
    #[error("the name that begins {name:?}… is too long ({bytes} bytes, {max} are allowed); {}", shorter(.name, *.max))]
    TooLong {
        /// The beginning of the name as given, or all of a UUID.
        name: String,
        /// Its length, in bytes.
        bytes: usize,
        /// The limit, in bytes.
        max: usize,
    },
    /// The name contains something else than letters, digits, `-`, `_` and `.`.
    #[error("the name {name:?} holds {character:?}; names are made of ASCII letters, digits, '-', '_' and '.'")]
    Character {
        /// The name as given.
        name: String,
        /// The first character that is not allowed.
        character: char,
    },
}

/// Returns advice for a name that is longer than `max` bytes.
fn shorter(name: &str, max: usize) -> String {
    match ulid_of(name) {
        Some(ulid) if max == ACCOUNT_NAME_BYTES_MAX => {
            format!("a UUID fits if it is written as the ULID of the same value: {ulid}")
        }
        _ => "write a shorter one".to_owned(),
    }
}

/// Returns the ULID with the value of a UUID, which may have dashes and braces. It has 26 characters instead of 36.
pub(super) fn ulid_of(uuid: &str) -> Option<TransferId> {
    let digits = uuid.trim_matches(['{', '}']).replace('-', "");
    let is_uuid = uuid.len() <= 38 && digits.len() == 32 && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
    u128::from_str_radix(&digits, 16).ok().filter(|_| is_uuid).map(TransferId::from)
}

/// True for each byte that a name may contain.
const ALLOWED: [bool; 256] = {
    let mut allowed = [false; 256];
    let mut byte = 0_u8;
    while byte < 128 {
        allowed[byte as usize] = byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
        byte += 1;
    }
    allowed
};

/// Up to `N` ASCII bytes, padded with zeros. So the derived order is that of the texts. `N` is a multiple of 16.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Name<const N: usize>([u8; N]);

impl<const N: usize> std::hash::Hash for Name<N> {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        // Numbers are quicker to hash than a slice, and the length is always the same.
        let (parts, _) = self.0.as_chunks::<16>();
        parts.iter().for_each(|part| state.write_u128(u128::from_le_bytes(*part)));
    }
}

impl<const N: usize> Name<N> {
    fn parse(text: &str) -> Result<Self, NameError> {
        if text.is_empty() {
            return Err(NameError::Empty);
        }
        if text.len() > N {
            let shown = if ulid_of(text).is_some() { text.len() } else { SHOWN_CHARACTERS };
            let name = text.chars().take(shown).collect();
            return Err(NameError::TooLong { name, bytes: text.len(), max: N });
        }
        if let Some(place) = text.bytes().position(|byte| !ALLOWED[usize::from(byte)]) {
            // All characters before it have one byte, so this is a character boundary.
            let character = text[place..].chars().next().unwrap_or_default();
            return Err(NameError::Character { name: text.to_owned(), character });
        }
        let mut bytes = [0; N];
        bytes[..text.len()].copy_from_slice(text.as_bytes());
        Ok(Self(bytes))
    }

    /// Creates a name from allowed bytes. Returns `None` if there are none or too many.
    fn of_allowed(bytes: &[u8]) -> Option<Self> {
        let mut name = [0; N];
        name.get_mut(..bytes.len())?.copy_from_slice(bytes);
        (!bytes.is_empty()).then_some(Self(name))
    }

    fn len(&self) -> usize {
        // Checks 16 bytes at a time, because this runs for each transfer that is stored, sent or hashed.
        let (parts, _) = self.0.as_chunks::<16>();
        let mut length = 0;
        for (index, part) in parts.iter().enumerate() {
            let part = u128::from_le_bytes(*part);
            if part != 0 {
                length = (index + 1) * 16 - part.leading_zeros() as usize / 8;
            }
        }
        length
    }

    fn as_bytes(&self) -> &[u8] {
        &self.0[..self.len()]
    }

    fn as_str(&self) -> &str {
        std::str::from_utf8(self.as_bytes()).expect("names are ASCII: parse() let nothing else in")
    }
}

/// The name of a node, at most [`NODE_NAME_BYTES_MAX`] bytes. Nodes are ordered by name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(Name<NODE_NAME_BYTES_MAX>);

impl NodeId {
    /// The name as text.
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        self.0.as_bytes()
    }

    /// Returns the node with this name, or `None` if the name is invalid. [`str::parse`] returns the reason.
    pub(crate) fn from_text(text: &[u8]) -> Option<Self> {
        let is_name = text.iter().all(|byte| ALLOWED[usize::from(*byte)]);
        Name::of_allowed(text).filter(|_| is_name).map(Self)
    }
}

impl FromStr for NodeId {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        Name::parse(text).map(Self)
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The name of a client in its certificate and in access files, at most [`ACCOUNT_NAME_BYTES_MAX`] bytes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClientName(Name<ACCOUNT_NAME_BYTES_MAX>);

impl ClientName {
    /// The name as text.
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }
}

impl FromStr for ClientName {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        Name::parse(text).map(Self)
    }
}

impl fmt::Display for ClientName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl fmt::Debug for ClientName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// An account with its home, the only node that may debit it: `alice@A`. The account `A@A` is written `A`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AccountId {
    home: NodeId,
    name: Name<ACCOUNT_NAME_BYTES_MAX>,
}

impl AccountId {
    /// Sorts before all accounts, as the beginning of a range.
    pub(crate) const FIRST: Self =
        Self { home: NodeId(Name([0; NODE_NAME_BYTES_MAX])), name: Name([0; ACCOUNT_NAME_BYTES_MAX]) };

    /// Creates the account `name@home`.
    pub fn new(name: &str, home: NodeId) -> Result<Self, NameError> {
        Ok(Self { home, name: Name::parse(name)? })
    }

    /// Creates an account from parts of valid names. Returns `None` if the name is too long.
    pub(super) fn of_parts(parts: &[&str], home: NodeId) -> Option<Self> {
        let (mut name, mut length) = ([0; ACCOUNT_NAME_BYTES_MAX], 0);
        for part in parts {
            name.get_mut(length..length + part.len())?.copy_from_slice(part.as_bytes());
            length += part.len();
        }
        Some(Self { home, name: Name(name) })
    }

    /// Returns the account that a node name alone stands for.
    pub fn of_node(home: NodeId) -> Self {
        Self::new(home.as_str(), home).expect("a node name fits an account name")
    }

    /// Returns the account with this name, or `None` if the name is invalid. [`str::parse`] returns the reason.
    pub(crate) fn from_text(text: &[u8]) -> Option<Self> {
        let not_allowed = |byte: &u8| !ALLOWED[usize::from(*byte)];
        let end = text.iter().position(not_allowed).unwrap_or(text.len());
        match text.split_at(end) {
            (name, []) => NodeId::from_text(name).map(Self::of_node),
            (name, [b'@', home @ ..]) => Some(Self { home: NodeId::from_text(home)?, name: Name::of_allowed(name)? }),
            _ => None,
        }
    }

    /// Returns the node after the `@`. It is the home, unless it has left the bank.
    pub fn home(&self) -> NodeId {
        self.home
    }

    /// Returns the part before the `@`.
    pub fn name(&self) -> &str {
        self.name.as_str()
    }

    /// The largest number of bytes that an account adds to the input of a hash.
    pub(crate) const HASHED_BYTES_MAX: usize = 8 + ACCOUNT_NAME_BYTES_MAX + 8 + NODE_NAME_BYTES_MAX;

    /// Adds name and home to a hash.
    pub(crate) fn hash_into(&self, hasher: &mut Hasher) {
        hasher.part::<{ Self::HASHED_BYTES_MAX }>(|part| self.put_into(part));
    }

    /// Adds name and home to a part of a hash's input.
    pub(crate) fn put_into<const N: usize>(&self, part: &mut Part<N>) {
        part.bytes(&self.name.0, self.name.len());
        part.bytes(&self.home.0.0, self.home.0.len());
    }
}

impl FromStr for AccountId {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        if let Some(account) = Self::from_text(text.as_bytes()) {
            return Ok(account);
        }
        match text.split_once('@') {
            Some((name, home)) => Self::new(name, home.parse()?),
            None => Ok(Self::of_node(text.parse()?)),
        }
    }
}

impl fmt::Display for AccountId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.name() == self.home.as_str() {
            return f.pad(self.name());
        }
        write!(f, "{}@{}", self.name(), self.home)
    }
}

impl fmt::Debug for AccountId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Serialize for NodeId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl Serialize for AccountId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // Equals `Display`, but is quicker: this runs for each transfer that is stored or sent. Names are copied with
        // their padding, because copies of a constant length are quick.
        let (name, home) = (self.name.as_bytes(), self.home.as_bytes());
        let mut text = [0; ACCOUNT_NAME_BYTES_MAX + 1 + NODE_NAME_BYTES_MAX];
        text[..ACCOUNT_NAME_BYTES_MAX].copy_from_slice(&self.name.0);
        let mut length = name.len();
        if name != home {
            text[length] = b'@';
            text[length + 1..][..NODE_NAME_BYTES_MAX].copy_from_slice(&self.home.0.0);
            length += 1 + home.len();
        }
        serializer.serialize_str(std::str::from_utf8(&text[..length]).expect("names are ASCII"))
    }
}

impl<'de> Deserialize<'de> for NodeId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_str(FromText(std::marker::PhantomData))
    }
}

impl<'de> Deserialize<'de> for AccountId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_str(FromText(std::marker::PhantomData))
    }
}

/// Deserializes a name from a text.
struct FromText<T>(std::marker::PhantomData<T>);

impl<T: FromStr<Err = NameError>> serde::de::Visitor<'_> for FromText<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the name of a node or an account")
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<T, E> {
        text.parse().map_err(E::custom)
    }
}

/// Returns the names of nodes as text: `A, B`.
pub fn nodes_text<'a>(nodes: impl IntoIterator<Item = &'a NodeId>) -> String {
    nodes.into_iter().map(NodeId::as_str).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bare_node_name_is_the_nodes_own_account() {
        let account: AccountId = "A".parse().unwrap();
        assert_eq!(account, "A@A".parse().unwrap());
        assert_eq!(account.to_string(), "A");
        assert_eq!("alice@A".parse::<AccountId>().unwrap().to_string(), "alice@A");
    }

    #[test]
    fn names_order_as_their_texts_do() {
        let mut names: Vec<NodeId> = ["B", "A1", "A", "a", "AB"].iter().map(|n| n.parse().unwrap()).collect();
        names.sort();
        assert_eq!(names.iter().map(NodeId::as_str).collect::<Vec<_>>(), ["A", "A1", "AB", "B", "a"]);
    }

    #[test]
    fn an_invalid_name_is_refused_with_the_reason() {
        assert_eq!("".parse::<NodeId>(), Err(NameError::Empty));
        assert_eq!("a@".parse::<AccountId>(), Err(NameError::Empty));
        assert!(matches!("a b".parse::<AccountId>(), Err(NameError::Character { character: ' ', .. })));
        assert!(matches!("x@y@z".parse::<AccountId>(), Err(NameError::Character { character: '@', .. })));
        assert!(matches!("a\u{0}".parse::<NodeId>(), Err(NameError::Character { .. })));
        let long = "seventeen-letters".parse::<NodeId>().unwrap_err().to_string();
        let expected =
            "the name that begins \"seventeen-le\"… is too long (17 bytes, 16 are allowed); write a shorter one";
        assert_eq!(long, expected);
    }

    #[test]
    fn a_uuid_gets_the_advice_to_be_a_ulid_which_every_site_can_spend() {
        let (uuid, ulid) = ("01563e3a-b5d3-d676-4c61-efb99302bd5b", "01ARZ3NDEKTSV4RRFFQ69G5FAV");
        for name in [uuid.to_owned(), format!("{{{}}}", uuid.to_uppercase())] {
            let message = format!("{name}@A").parse::<AccountId>().unwrap_err().to_string();
            assert!(message.ends_with(&format!("the ULID of the same value: {ulid}")), "{message}");
        }
        let at_site = |name: &str| format!("{name}@East").parse::<AccountId>().unwrap().at("North".parse().unwrap());
        assert!(at_site(ulid).is_ok());
        let message = at_site(&uuid.replace('-', "")).unwrap_err().to_string();
        assert!(message.ends_with(ulid), "{message}");
    }
}

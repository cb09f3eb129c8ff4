//! Names of nodes, accounts and clients. They are `Copy`, because large batches move millions of them without
//! allocations.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Hasher;
use super::codec::{ValueWriter, append_padded};

pub(crate) mod error;
pub(crate) mod fragment;
pub(crate) mod packed;
mod padded;

pub use error::NameError;
use padded::{ACCOUNT_BYTES, NODE_BYTES, Name};

/// Longest node name, in bytes.
pub const NODE_NAME_BYTES_MAX: usize = 16;
/// Longest account name before its `@home`, in bytes. Only the name of a remote part can be longer.
pub const ACCOUNT_NAME_BYTES_MAX: usize = 46;
/// Longest name of a remote part before its `@site`, in bytes: that of its account, two dots, and the account's node.
pub const PART_NAME_BYTES_MAX: usize = ACCOUNT_NAME_BYTES_MAX + 2 + NODE_NAME_BYTES_MAX;

/// Longest client name, in bytes.
const CLIENT_NAME_BYTES_MAX: usize = 32;

/// The name of a node, at most 16 bytes. Nodes are ordered by name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(Name<NODE_NAME_BYTES_MAX>);

impl NodeId {
    /// The empty name, which no node can have.
    pub(super) const EMPTY: Self = Self(Name([0; NODE_NAME_BYTES_MAX]));

    /// The name as text.
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        self.0.as_bytes()
    }

    /// Returns the node with this name, or `None` if the name is invalid. [`str::parse`] returns the reason.
    #[inline]
    pub(crate) fn from_text(text: &[u8]) -> Option<Self> {
        let name = Name::of_allowed(text)?;
        NODE_BYTES.first_other(text).is_none().then_some(Self(name))
    }

    /// Returns the end of the error message for a node that the bank lacks: advice if the name may be the domain of an
    /// e-mail address, and otherwise nothing.
    pub(crate) fn advice_if_domain(&self) -> String {
        error::advice_if_domain(self.as_str())
    }
}

impl FromStr for NodeId {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        Name::parse(text, &NODE_BYTES, NODE_NAME_BYTES_MAX).map(Self)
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

/// The name of a client in its certificate and in access files, at most 32 bytes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClientName(Name<CLIENT_NAME_BYTES_MAX>);

impl ClientName {
    /// The name as text.
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }
}

impl FromStr for ClientName {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        Name::parse(text, &NODE_BYTES, CLIENT_NAME_BYTES_MAX).map(Self)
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
    name: Name<PART_NAME_BYTES_MAX>,
}

impl AccountId {
    /// Sorts before all accounts, as the beginning of a range.
    pub(crate) const FIRST: Self = Self { home: NodeId::EMPTY, name: Name([0; PART_NAME_BYTES_MAX]) };

    /// Creates the account `name@home`.
    pub fn new(name: &str, home: NodeId) -> Result<Self, NameError> {
        let name_up_to = |max| Name::parse(name, &ACCOUNT_BYTES, max).map(|name| Self { home, name });
        // Only the name of a remote part may exceed the limit of accounts.
        name_up_to(ACCOUNT_NAME_BYTES_MAX).or_else(|error| {
            name_up_to(PART_NAME_BYTES_MAX).ok().filter(|remote_part| remote_part.is_remote_part()).ok_or(error)
        })
    }

    /// Creates an account by joining pieces of valid names. Returns `None` if the name is too long.
    pub(super) fn of_texts(texts: &[&str], home: NodeId) -> Option<Self> {
        let mut name = [0; PART_NAME_BYTES_MAX];
        let mut length = 0;
        for text in texts {
            name.get_mut(length..length + text.len())?.copy_from_slice(text.as_bytes());
            length += text.len();
        }
        Some(Self { home, name: Name(name) })
    }

    /// Returns the account with the first bytes of this name, or `None` if no account can have that many.
    pub(super) fn with_name_cut(&self, length: usize) -> Option<Self> {
        let name = Name::of_allowed(self.name.0[..ACCOUNT_NAME_BYTES_MAX].get(..length)?)?;
        Some(Self { name, home: self.home })
    }

    pub(super) fn name_bytes(&self) -> &[u8] {
        self.name.as_bytes()
    }

    pub(super) fn with_home(self, home: NodeId) -> Self {
        Self { home, ..self }
    }

    /// Returns the account that a node name alone stands for.
    pub fn of_node(home: NodeId) -> Self {
        Self::new(home.as_str(), home).expect("a node name fits an account name")
    }

    /// Returns the account with this name, or `None` if the name is invalid. [`str::parse`] returns the reason.
    #[inline(always)]
    pub(crate) fn from_text(text: &[u8]) -> Option<Self> {
        match text.split_at(ACCOUNT_BYTES.first_other(text).unwrap_or(text.len())) {
            (name, []) => NodeId::from_text(name).map(Self::of_node),
            (name, [b'@', home @ ..]) => {
                if name.len() > ACCOUNT_NAME_BYTES_MAX && !Self::is_name_of_part(name, home) {
                    return None;
                }
                Some(Self { home: NodeId::from_text(home)?, name: Name::of_allowed(name)? })
            }
            _ => None,
        }
    }

    #[cold]
    fn is_name_of_part(name: &[u8], home: &[u8]) -> bool {
        NodeId::from_text(home)
            .zip(Name::of_allowed(name))
            .is_some_and(|(home, name)| Self { home, name }.is_remote_part())
    }

    /// Returns the node after the `@`. It is the home, unless it has left the bank.
    #[inline]
    pub fn home(&self) -> NodeId {
        self.home
    }

    /// Returns the part before the `@`.
    pub fn name(&self) -> &str {
        self.name.as_str()
    }

    /// Returns true if the name has more than 32 bytes, or a colon. Such a name needs format level 5 (N2).
    #[inline]
    pub(crate) fn is_extended(&self) -> bool {
        self.name.is_extended()
    }

    /// Returns true if the part before the `@` has a dot.
    #[inline]
    pub(super) fn has_dot(&self) -> bool {
        self.name.contains(b'.')
    }

    /// Adds name and home to a hash.
    #[inline(always)]
    pub(crate) fn hash_into(&self, hasher: &mut Hasher) {
        hasher.padded(&self.name.0, self.name.len()).padded(&self.home.0.0, self.home.0.len());
    }

    /// Writes the account with the bytes that serde gives it.
    #[inline]
    pub(crate) fn write(&self, to: &mut ValueWriter<'_>) {
        let name_len = self.name.len();
        let home_len = self.home.0.len();
        // `A@A` is written as `A`.
        if name_len == home_len && self.name.0.starts_with(&self.home.0.0) {
            return append_padded(to.text_of(home_len), &self.home.0.0, home_len);
        }
        let text = to.text_of(name_len + 1 + home_len);
        append_padded(text, &self.name.0, name_len);
        text.push(b'@');
        append_padded(text, &self.home.0.0, home_len);
    }
}

impl FromStr for AccountId {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        if let Some(account) = Self::from_text(text.as_bytes()) {
            return Ok(account);
        }
        if let Some(error) = NameError::of_email_address(text) {
            return Err(error);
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
        // Equals `Display`, but is quicker: this runs for each transfer that a client sends. Names are copied with
        // their padding, because copies of a constant length are quick.
        let name = self.name.as_bytes();
        let home = self.home.as_bytes();
        let mut text = [0; PART_NAME_BYTES_MAX + 1 + NODE_NAME_BYTES_MAX];
        text[..PART_NAME_BYTES_MAX].copy_from_slice(&self.name.0);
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
pub(super) struct FromText<T>(pub(super) std::marker::PhantomData<T>);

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

/// Returns a clause about sites without a connection: `C is unreachable`, or `A, B and C are unreachable`.
pub(crate) fn unreachable_text<'a>(sites: impl IntoIterator<Item = &'a NodeId>) -> String {
    let sites = nodes_text(sites);
    match sites.rsplit_once(", ") {
        Some((others, last)) => format!("{others} and {last} are unreachable"),
        None => format!("{sites} is unreachable"),
    }
}

/// Returns a clause about sites that may only be slow: `A, B and C did not respond in time`.
pub(crate) fn unresponsive_text<'a>(sites: impl IntoIterator<Item = &'a NodeId>) -> String {
    let sites = nodes_text(sites);
    match sites.rsplit_once(", ") {
        Some((others, last)) => format!("{others} and {last} did not respond in time"),
        None => format!("{sites} did not respond in time"),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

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
        assert_matches!("a b".parse::<AccountId>(), Err(NameError::Character { character: ' ', .. }));
        assert_matches!("x@y@z".parse::<AccountId>(), Err(NameError::Character { character: '@', .. }));
        assert_matches!("a\u{0}".parse::<NodeId>(), Err(NameError::Character { .. }));
        let long = "seventeen-letters".parse::<NodeId>().unwrap_err().to_string();
        let expected = "the name that begins \"seventeen-le\"… is too long (17 bytes, 16 are allowed); write a shorter";
        assert!(long.starts_with(expected), "{long}");
        assert!("a:b".parse::<NodeId>().is_err() && "a:b".parse::<ClientName>().is_err());
        assert!("x".repeat(33).parse::<ClientName>().is_err() && "x@a:b".parse::<AccountId>().is_err());
    }

    #[test]
    fn n1_only_a_remote_part_has_a_name_of_more_than_46_bytes() {
        let name = "customer:01563e3a-b5d3-d676-4c61-efb99302bd5b0";
        for text in [format!("{name}@A"), format!("{name}..{}@B", "n".repeat(16))] {
            assert_eq!(text.parse::<AccountId>().unwrap().to_string(), text);
        }
        for text in [format!("{name}1@A"), format!("{name}..A@A"), format!("{name}1..A@B"), format!("{name}{name}@A")] {
            let message = text.parse::<AccountId>().unwrap_err().to_string();
            assert!(message.contains("46 are allowed") && message.contains("UUID"), "{message}");
        }
    }

    #[test]
    fn n2_a_name_is_extended_by_its_length_or_a_colon() {
        let is_extended = |name: String| format!("{name}@A").parse::<AccountId>().unwrap().is_extended();
        assert_eq!([1, 32, 33, 46].map(|length| is_extended("a".repeat(length))), [false, false, true, true]);
        assert!([0, 15, 16, 31].iter().all(|before| is_extended("a".repeat(*before) + ":")));
    }

    #[test]
    fn an_email_address_gets_the_advice_to_use_a_number() {
        let long = format!("{}@example.com@A", "a".repeat(60));
        for text in ["ann@example.com@A", "ann+shop@example.com", "ann@mail.example-shop.co.uk", &long] {
            let message = text.parse::<AccountId>().unwrap_err().to_string();
            assert!(message.contains("permanently") && message.contains("customer's number"), "{message}");
        }
        let advice = |node: &str| node.parse::<NodeId>().unwrap().advice_if_domain();
        assert!(advice("example.com").contains("customer's number") && advice("eu.1").is_empty());
    }
}

//! Patterns for the names of accounts.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

use super::{AccountId, NodeId};

/// A pattern `NAME@HOME`. Either side can be `*` for all, and a name can end in `*`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AccountPattern {
    /// The whole name, or its beginning if `is_prefix` is set.
    name: Box<str>,
    is_prefix: bool,
    home: Option<NodeId>,
}

impl FromStr for AccountPattern {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = |why: String| format!("{text:?} names no accounts: {why}");
        let Some((name, home)) = text.split_once('@') else {
            if text.ends_with('*') {
                return Err(wrong(format!("write {text}@* for all nodes")));
            }
            let account: AccountId = text.parse().map_err(|error| wrong(format!("{error}")))?;
            return Ok(Self { name: account.name().into(), is_prefix: false, home: Some(account.home()) });
        };
        let home = match home {
            "*" => None,
            home => Some(home.parse().map_err(|error| wrong(format!("{error}")))?),
        };
        let (name, is_prefix) = name.strip_suffix('*').map_or((name, false), |beginning| (beginning, true));
        if !(is_prefix && name.is_empty()) {
            // The home does not matter for the check of the name.
            let any = || "A".parse().expect("a node's name");
            AccountId::new(name, home.unwrap_or_else(any)).map_err(|error| wrong(format!("{error}")))?;
        }
        Ok(Self { name: name.into(), is_prefix, home })
    }
}

impl fmt::Display for AccountPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let home = self.home.as_ref().map_or("*", NodeId::as_str);
        match self.is_prefix {
            true => write!(f, "{}*@{home}", self.name),
            false if *self.name == *home => f.write_str(home),
            false => write!(f, "{}@{home}", self.name),
        }
    }
}

impl AccountPattern {
    /// Returns true if the account has such a name and home.
    pub fn matches(&self, account: AccountId) -> bool {
        self.compare_name(account).is_eq() && self.home.is_none_or(|home| home == account.home())
    }

    /// Returns whether the name of an account comes before the names that the pattern matches, is one of them, or comes
    /// after them.
    pub fn compare_name(&self, account: AccountId) -> Ordering {
        let is_in_range = self.is_prefix && account.name().starts_with(&*self.name);
        if is_in_range { Ordering::Equal } else { account.name().cmp(&self.name) }
    }

    /// Returns the text before the star of a pattern such as `card-*@*`.
    pub(crate) fn prefix(&self) -> Option<&str> {
        (self.is_prefix && !self.name.is_empty()).then_some(&*self.name)
    }

    /// Returns true if the pattern has no star.
    pub fn is_one(&self) -> bool {
        !self.is_prefix && self.home.is_some()
    }

    /// Returns true if the pattern matches accounts of this home only.
    #[doc(hidden)]
    pub fn is_at(&self, home: NodeId) -> bool {
        self.home == Some(home)
    }

    /// Returns true for `*@*`.
    pub fn is_all(&self) -> bool {
        self.home.is_none() && self.is_prefix && self.name.is_empty()
    }
}

//! Patterns for the accounts that a right covers.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use crate::types::{AccountId, NodeId};
use crate::wire::access::ordinary::OrdinaryAccounts;

/// A pattern for accounts, `NAME@HOME`. Either side can be `*` for all, and a name can end in `*`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Accounts {
    /// The whole name, or its beginning if `is_prefix` is set.
    name: Box<str>,
    is_prefix: bool,
    home: Option<NodeId>,
    /// Exceptions: accounts that the pattern does not match.
    except: Arc<[Self]>,
    // Released programs name all fields of `Grants`, so it can get no more. Its patterns carry the next three.
    /// The largest transfers from these accounts as people write them, such as `50.00` and `500 PTS`. Their values
    /// depend on the units of the bank, which may be named after the file was read.
    pub(super) most: Arc<[Box<str>]>,
    /// True if the pattern grants freezing these accounts, and not opening them.
    is_for_freezing: bool,
    /// True if a site may advance what these accounts lack for a payment (A5).
    pub(super) gets_advances: bool,
}

impl FromStr for Accounts {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = |why: String| format!("{text:?} names no accounts: {why}");
        let Some((name, home)) = text.split_once('@') else {
            if text.ends_with('*') {
                return Err(wrong(format!("write {text}@* for all nodes")));
            }
            let account: AccountId = text.parse().map_err(|error| wrong(format!("{error}")))?;
            return Ok(Self::new(account.name(), false, Some(account.home())));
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
        Ok(Self::new(name, is_prefix, home))
    }
}

/// Writes the pattern as in an access file, without the exceptions.
impl fmt::Display for Accounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let home = self.home.as_ref().map_or("*", NodeId::as_str);
        match self.is_prefix {
            true => write!(f, "{}*@{home}", self.name),
            false if *self.name == *home => f.write_str(home),
            false => write!(f, "{}@{home}", self.name),
        }
    }
}

impl Accounts {
    fn new(name: &str, is_prefix: bool, home: Option<NodeId>) -> Self {
        Self {
            name: name.into(),
            is_prefix,
            home,
            except: Arc::default(),
            most: Arc::default(),
            is_for_freezing: false,
            gets_advances: false,
        }
    }

    pub(super) fn for_freezing(self) -> Self {
        Self { is_for_freezing: true, ..self }
    }

    pub(super) fn is_for_freezing(&self) -> bool {
        self.is_for_freezing
    }

    /// Sets the exceptions of the pattern.
    #[must_use]
    pub fn except(self, except: Arc<[Self]>) -> Self {
        Self { except, ..self }
    }

    /// Returns the exceptions of the pattern.
    pub fn excepted(&self) -> &[Self] {
        &self.except
    }

    /// Returns true if the pattern covers an account, in grants and in exceptions.
    ///
    /// A remote part counts as its account, and not as one of its site's own accounts. Its full name means the remote
    /// part alone. (A remote part is the money of an account that another node, its site, can spend.)
    fn covers(&self, account: AccountId, ordinary: &OrdinaryAccounts) -> bool {
        let is_named = !self.is_prefix && self.home.is_some() && self.matches_name(account);
        (is_named || self.matches_name(ordinary.whole_of(account))) && !any_covers(&self.except, account, ordinary)
    }

    fn matches_name(&self, account: AccountId) -> bool {
        let has_name = match self.is_prefix {
            true => account.name().starts_with(&*self.name),
            false => *account.name() == *self.name,
        };
        has_name && self.home.is_none_or(|home| home == account.home())
    }

    /// Returns whether the name of an account comes before the names that the pattern matches, is one of them, or comes
    /// after them.
    pub(super) fn compare_name(&self, account: AccountId) -> Ordering {
        let is_in_range = self.is_prefix && account.name().starts_with(&*self.name);
        if is_in_range { Ordering::Equal } else { account.name().cmp(&self.name) }
    }

    pub(super) fn is_all(&self) -> bool {
        self.home.is_none() && self.is_prefix && self.name.is_empty() && self.except.is_empty()
    }
}

pub(super) fn any_covers(accounts: &[Accounts], account: AccountId, ordinary: &OrdinaryAccounts) -> bool {
    accounts.iter().any(|accounts| accounts.covers(account, ordinary))
}

//! The chart of accounts: the account of a journal to which each account of the bank is posted.

use std::str::FromStr;

use crate::types::{AccountId, NodeId};

/// An account of a journal.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum JournalAccount {
    /// An account of the bank with its money at all sites, or a group of accounts, whose name ends with `*`.
    Bank { site: NodeId, name: Box<str> },
    /// The other side of the money that `supply` created in the period.
    NewMoney,
    /// The other side of the opening balances.
    OpeningBalances,
}

impl JournalAccount {
    /// Returns the name as a report has it: `card-7@north`, or `(new money)`.
    pub(crate) fn name(&self) -> String {
        match self {
            Self::Bank { site, name } => [name, "@", site.as_str()].concat(),
            Self::NewMoney => "(new money)".to_owned(),
            Self::OpeningBalances => "(opening balances)".to_owned(),
        }
    }

    pub(crate) fn site(&self) -> Option<&NodeId> {
        if let Self::Bank { site, .. } = self { Some(site) } else { None }
    }
}

/// The beginning of the names of accounts that a summary adds up. It may be empty.
#[derive(Clone, Debug)]
pub(crate) struct Prefix(String);

impl FromStr for Prefix {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let prefix = text.strip_suffix('*').unwrap_or(text);
        if text.is_empty() || !prefix.chars().all(|c| c.is_ascii_alphanumeric() || "-_.:".contains(c)) {
            return Err("a prefix is the beginning of an account's name without its site, such as gift or card-");
        }
        Ok(Self(prefix.to_owned()))
    }
}

pub(super) struct Chart {
    /// The prefixes that the user has named; `None` if each account is posted by itself.
    prefixes: Option<Vec<Prefix>>,
}

impl Chart {
    pub(super) fn new(prefixes: Option<Vec<Prefix>>) -> Self {
        Self { prefixes }
    }

    pub(super) fn account_of(&self, account: AccountId) -> JournalAccount {
        let name = match self.prefix_of(&account) {
            Some(prefix) => [prefix, "*"].concat().into(),
            None => account.name().into(),
        };
        JournalAccount::Bank { site: account.home(), name }
    }

    /// Returns the longest named prefix of an account, or else its name up to the first hyphen or colon.
    fn prefix_of<'a>(&self, account: &'a AccountId) -> Option<&'a str> {
        let name = account.name();
        let named = self.prefixes.as_ref()?.iter().filter(|prefix| name.starts_with(&prefix.0));
        if let Some(length) = named.map(|prefix| prefix.0.len()).max() {
            return Some(&name[..length]);
        }

        // A site's own account is no group, even if the site is called `new-york`.
        if name == account.home().as_str() {
            return None;
        }
        name.find(['-', ':']).map(|at| &name[..=at])
    }
}

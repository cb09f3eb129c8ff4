//! Accounts as requests name them. A till may leave out the home of its site's accounts (Q2).
//!
//! A name without `@` is read as the account of a node, if a node could have it. Any other one gets an empty home.

use std::str::FromStr;

use serde::de::{self, Deserialize, Deserializer};

use super::{AccountId, AccountList, ListError, NameError, NodeId};

/// An account that may lack its home.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ShortName(pub(crate) AccountId);

/// A list whose accounts may lack their homes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ShortList(pub(crate) AccountList);

impl AccountId {
    /// Creates an account whose home is not known yet. Fails if no account can have this name.
    pub(crate) fn without_home(name: &str) -> Result<Self, NameError> {
        Self::new(name, NodeId::EMPTY)
    }

    /// Returns true for a name that only a till may use.
    pub(crate) fn lacks_home(&self) -> bool {
        self.home() == NodeId::EMPTY
    }

    /// Returns true if the account is written without `@`.
    pub(crate) fn is_short(&self) -> bool {
        self.lacks_home() || self.name() == self.home().as_str()
    }
}

impl ShortName {
    /// Returns the account as all clients but tills mean it.
    pub(crate) fn in_full(self) -> Result<AccountId, NameError> {
        if self.0.lacks_home() { self.0.name().parse() } else { Ok(self.0) }
    }
}

impl FromStr for ShortName {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        text.parse().or_else(|error| AccountId::without_home(text).map_err(|_| error)).map(Self)
    }
}

impl FromStr for ShortList {
    type Err = ListError;

    fn from_str(text: &str) -> Result<Self, ListError> {
        let names = text.split(',').map(|name| if text.contains(',') { name.trim() } else { name }.parse());
        let names: Vec<ShortName> = names.collect::<Result<_, _>>()?;
        AccountList::new(names.into_iter().map(|name| name.0)).map(Self)
    }
}

impl<'de> Deserialize<'de> for ShortName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_str(super::names::FromText(std::marker::PhantomData))
    }
}

impl<'de> Deserialize<'de> for AccountList {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let ShortList(list) = ShortList::deserialize(deserializer)?;
        list.try_map(|account| ShortName(account).in_full()).map_err(de::Error::custom)
    }
}

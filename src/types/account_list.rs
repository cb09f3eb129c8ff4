//! The accounts that pay one price, in their order.

use std::fmt;
use std::str::FromStr;

use serde::de::{self, Deserialize, Deserializer, SeqAccess, Visitor};

use super::{AccountId, NameError, ShortList, ShortName};

/// Maximum number of accounts that pay one price.
pub const PAYERS_MAX: usize = 8;

/// A list of 1 to 8 different accounts. People write them with commas, and programs as an array.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccountList {
    first: AccountId,
    others: Vec<AccountId>,
}

/// The reason why accounts are no [`AccountList`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ListError {
    /// A name is invalid.
    #[error(transparent)]
    Name(#[from] NameError),
    /// The list is empty or too long.
    #[error("a list has 1 to {PAYERS_MAX} accounts")]
    Length,
    /// The list has an account twice, or two parts of it.
    #[error("the list has {0} twice; name each account once")]
    Twice(AccountId),
}

impl AccountList {
    /// Creates a list.
    ///
    /// # Errors
    /// [`ListError`].
    pub fn new(accounts: impl IntoIterator<Item = AccountId>) -> Result<Self, ListError> {
        let mut accounts = accounts.into_iter();
        let mut list = Self::from(accounts.next().ok_or(ListError::Length)?);
        accounts.try_for_each(|account| list.push(account))?;
        Ok(list)
    }

    fn push(&mut self, account: AccountId) -> Result<(), ListError> {
        if self.iter().any(|other| other.whole() == account.whole()) {
            return Err(ListError::Twice(account.whole()));
        }
        self.others.push(account);
        if self.others.len() < PAYERS_MAX { Ok(()) } else { Err(ListError::Length) }
    }

    /// Returns the first account.
    pub fn first(&self) -> AccountId {
        self.first
    }

    /// Returns the accounts after the first.
    pub fn others(&self) -> &[AccountId] {
        &self.others
    }

    /// Returns all accounts.
    pub fn iter(&self) -> impl Iterator<Item = AccountId> {
        std::iter::once(self.first).chain(self.others.iter().copied())
    }

    /// Returns the list with another account in the place of each.
    pub(crate) fn try_map(&self, map: impl Fn(AccountId) -> Result<AccountId, NameError>) -> Result<Self, ListError> {
        let mut list = Self::from(map(self.first)?);
        self.others.iter().try_for_each(|account| list.push(map(*account)?))?;
        Ok(list)
    }
}

impl From<AccountId> for AccountList {
    fn from(first: AccountId) -> Self {
        Self { first, others: Vec::new() }
    }
}

impl fmt::Display for AccountList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.first)?;
        self.others.iter().try_for_each(|account| write!(f, ",{account}"))
    }
}

impl FromStr for AccountList {
    type Err = ListError;

    fn from_str(text: &str) -> Result<Self, ListError> {
        text.parse::<ShortList>()?.0.try_map(|account| ShortName(account).in_full())
    }
}

impl<'de> Deserialize<'de> for ShortList {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(OneOrSeveral).map(Self)
    }
}

struct OneOrSeveral;

impl<'de> Visitor<'de> for OneOrSeveral {
    type Value = AccountList;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an account, or a list of accounts")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<AccountList, E> {
        text.parse().map(|ShortName(account)| account.into()).map_err(E::custom)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut accounts: A) -> Result<AccountList, A::Error> {
        let ShortName(first) = accounts.next_element()?.ok_or_else(|| de::Error::custom(ListError::Length))?;
        let mut list = AccountList::from(first);
        while let Some(ShortName(account)) = accounts.next_element()? {
            list.push(account).map_err(de::Error::custom)?;
        }
        Ok(list)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::types::entropy::Entropy;

    #[test]
    fn a_list_has_one_to_eight_different_accounts() {
        let read = |text: &str| text.parse::<AccountList>().map(|list| list.iter().count());
        assert_eq!((read("A"), read("promo@A, ann@A"), read("A,B,C,D,E,F,G,H")), (Ok(1), Ok(2), Ok(8)));
        assert_eq!(read("A,B,C,D,E,F,G,H,I"), Err(ListError::Length));
        assert_eq!(read("ann@A,ann..A@B"), Err(ListError::Twice("ann@A".parse().unwrap())));
        assert_matches!(read("ann@A,"), Err(ListError::Name(_)));
    }

    #[test]
    fn any_text_is_rejected_or_read_with_all_its_accounts() {
        let (mut entropy, pieces) = (Entropy::from_seed(1), ["A", "B", "x@", "..", ",", ",", " ", "\u{e9}"]);
        for _ in 0..5_000 {
            let count = entropy.below(12);
            let text: String = (0..count).map(|_| pieces[usize::try_from(entropy.below(8)).unwrap()]).collect();
            if let Ok(list) = text.parse::<AccountList>() {
                assert_eq!(list.iter().count(), text.split(',').count(), "{text:?}");
            }
        }
    }
}

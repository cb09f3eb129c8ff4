//! Patterns for the accounts that a right in an access file covers.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use crate::types::{AccountId, AccountPattern};
use crate::wire::access::bank_facts::BankFacts;

/// A pattern for accounts, `NAME@HOME`. Either side can be `*` for all, and a name can end in `*`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GrantedAccounts {
    pub(in crate::wire::access) pattern: AccountPattern,
    /// Exceptions: accounts that the pattern does not match.
    except: Arc<[Self]>,
}

impl FromStr for GrantedAccounts {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Ok(Self { pattern: text.parse()?, except: Arc::default() })
    }
}

/// Writes the pattern as in an access file, without the exceptions.
impl fmt::Display for GrantedAccounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.pattern.fmt(f)
    }
}

impl GrantedAccounts {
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
    fn covers(&self, account: AccountId, facts: &BankFacts) -> bool {
        let is_named = self.pattern.is_one() && self.pattern.matches(account);
        (is_named || self.pattern.matches(facts.whole_of(account))) && !any_covers(&self.except, account, facts)
    }

    /// Like [`AccountPattern::compare_name`].
    pub(super) fn compare_name(&self, account: AccountId) -> Ordering {
        self.pattern.compare_name(account)
    }

    pub(super) fn is_all(&self) -> bool {
        self.pattern.is_all() && self.except.is_empty()
    }
}

pub(super) fn any_covers(accounts: &[GrantedAccounts], account: AccountId, facts: &BankFacts) -> bool {
    accounts.iter().any(|accounts| accounts.covers(account, facts))
}

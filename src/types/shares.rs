//! Names of shares. Other sites spend an account's money from shares: `alice..A@B` is the part of `alice@A` that site B
//! can spend. An account and its shares are a purse.
//!
//! These functions see only names. Earlier releases opened ordinary accounts with such names, so an account is a share
//! only if the account of the share exists (S1): see `Bank::share_of`.

use super::{AccountId, NodeId};

/// Separates the name of the account from its home in the name of a share. The last one counts.
const OF: &str = "..";

/// The account has no share at this site, because that would have no valid name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{site} can spend nothing of {account}: {}", self.why())]
#[non_exhaustive]
pub struct NoShare {
    /// The account.
    pub account: AccountId,
    /// The site.
    pub site: NodeId,
}

impl NoShare {
    fn why(self) -> &'static str {
        match self.account.is_share() {
            true => "it is already the share of one site; name the account itself",
            false => {
                "the name of a share joins the account's name and its node with two dots, and these have dots where \
                 they meet; pay from the account without a site"
            }
        }
    }
}

impl AccountId {
    /// Returns the account from which a site spends the money of this one: its share there, or the account itself at
    /// its home.
    ///
    /// # Errors
    /// [`NoShare`] if the name of the share would read as the share of another account. A share has no shares.
    pub fn at(self, site: NodeId) -> Result<Self, NoShare> {
        if site == self.home() && !self.is_share() {
            return Ok(self);
        }
        let share = Self::of_parts(&[self.name(), OF, self.home().as_str()], site);
        let is_read_back = |share: &Self| !self.is_share() && share.whole() == Some(self);
        share.filter(is_read_back).ok_or(NoShare { account: self, site })
    }

    /// Returns the account that a share belongs to, by its name. Any other account belongs to itself.
    #[must_use]
    pub fn purse(self) -> Self {
        self.whole().unwrap_or(self)
    }

    /// Returns true if the account has the name of a share.
    pub fn is_share(self) -> bool {
        self.whole().is_some()
    }

    /// Returns true for a share whose name is extended although that of its account is not. Banks of earlier releases
    /// have such accounts, and cannot have these shares (N2).
    pub(crate) fn is_extended_share(self) -> bool {
        self.is_extended() && !self.purse().is_extended()
    }

    /// Returns true if the shares of this account have extended names, although its own name is not extended.
    #[cfg(feature = "node")]
    pub(crate) fn has_extended_shares(self) -> bool {
        let share = Self::of_parts(&[self.name(), OF, self.home().as_str()], self.home());
        !self.is_extended() && !self.is_share() && share.is_some_and(|share| share.is_extended())
    }

    fn whole(self) -> Option<Self> {
        // The fast path of nearly all names.
        if !self.has_dot() {
            return None;
        }
        let (name, home) = self.name().rsplit_once(OF)?;
        let whole = Self::new(name, home.parse().ok()?).ok()?;
        (whole.home() != self.home() && !whole.is_share()).then_some(whole)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn account(text: &str) -> AccountId {
        text.parse().unwrap()
    }

    fn at(account_text: &str, site: &str) -> Option<String> {
        account(account_text).at(site.parse().unwrap()).ok().map(|share| share.to_string())
    }

    #[test]
    fn a_share_is_named_after_its_account_and_reads_back() {
        assert_eq!(at("alice@A", "B").as_deref(), Some("alice..A@B"));
        assert_eq!(at("alice@A", "A").as_deref(), Some("alice@A"));
        assert_eq!(at("A", "B").as_deref(), Some("A..A@B"));
        for (share, of) in [("alice..A@B", "alice@A"), ("a.b..A@B", "a.b@A"), ("alice...A@B", "alice.@A")] {
            assert_eq!((account(share).purse(), account(share).is_share()), (account(of), true), "{share}");
        }
    }

    #[test]
    fn an_account_has_no_share_if_its_name_would_be_ambiguous() {
        assert_eq!(at("alice..A@B", "C"), None, "a share has none");
        assert_eq!(at("alice@A..B", "C"), None, "it would be that of alice..A@B");
        assert_eq!(at("alice@.A", "B"), None, "it would be that of alice.@A");
    }

    #[test]
    fn n1_the_longest_name_has_a_share_at_the_longest_nodes() {
        let whole = account(&format!("{}@{}", "x".repeat(46), "h".repeat(16)));
        let share = whole.at("s".repeat(16).parse().unwrap()).unwrap();
        assert_eq!((account(&share.to_string()).purse(), share.is_extended_share()), (whole, false));
        assert!(account(&format!("{}..South@B", "x".repeat(26))).is_extended_share());
        assert!(!account(&format!("{}..South@B", "x".repeat(25))).is_extended_share());
    }

    #[test]
    fn other_accounts_with_two_dots_are_nobodys_share() {
        for text in ["alice..A@A", "alice..@B", "..A@B", "alice@B", "alice.A@B", "x..A..B@C"] {
            assert_eq!((account(text).purse(), account(text).is_share()), (account(text), false), "{text}");
        }
    }
}

//! Names of remote parts. Other sites spend an account's money from remote parts: `alice..A@B` is the part of `alice@A`
//! that site B can spend. It is *remote*, because B is not the home.
//!
//! These functions see only names. Earlier releases opened ordinary accounts with such names, so `alice..A@B` is really
//! a remote part only if `alice@A` exists (S1): see `Bank::whole_of_remote_part`.
//!
//! A name is *extended* if it needs format level 5: it has more than 32 bytes, or a colon.

use super::{AccountId, NodeId};

/// Separates the name of the account from its home in the name of a remote part. The last one counts.
const SEPARATOR: &str = "..";

/// The account has no part at this site, because that would have no valid name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{site} can spend nothing of {account}: {}", self.why())]
#[non_exhaustive]
pub struct NoPart {
    /// The account.
    pub account: AccountId,
    /// The site.
    pub site: NodeId,
}

impl NoPart {
    fn why(self) -> &'static str {
        match self.account.is_remote_part() {
            true => "it is already a site balance. Use the account itself",
            false => {
                "the name of a site balance joins the account's name and its node with two dots, so neither may have a \
                 dot at the joint. Pay from the account without a site"
            }
        }
    }
}

impl AccountId {
    /// Returns the account from which a site spends the money of this one: its part there, or the account itself at
    /// its home.
    ///
    /// # Errors
    /// [`NoPart`] if the name of the remote part would read as the remote part of another account. A remote part has no
    /// remote parts.
    pub fn at(self, site: NodeId) -> Result<Self, NoPart> {
        if site == self.home() && !self.is_remote_part() {
            return Ok(self);
        }
        let remote_part = Self::of_texts(&[self.name(), SEPARATOR, self.home().as_str()], site);
        let is_read_back = |remote_part: &Self| !self.is_remote_part() && remote_part.whole_in_name() == Some(self);
        remote_part.filter(is_read_back).ok_or(NoPart { account: self, site })
    }

    /// Like [`AccountId::at`], for each of the sites at which there can be a part. The name is built and checked only once,
    /// because a bank may have hundreds of sites.
    pub(crate) fn at_each(self, sites: impl Iterator<Item = NodeId>) -> impl Iterator<Item = Self> {
        let mut remote_part = None;
        sites.filter_map(move |site| match site == self.home() {
            true => self.at(site).ok(),
            false => remote_part.get_or_insert_with(|| self.at(site).ok()).map(|part| part.with_home(site)),
        })
    }

    /// Returns the account that a remote part belongs to, by its name. Any other account belongs to itself.
    #[must_use]
    #[inline]
    pub fn whole(self) -> Self {
        self.whole_in_name().unwrap_or(self)
    }

    /// Returns true if the account has the name of a remote part.
    #[inline]
    pub fn is_remote_part(self) -> bool {
        self.whole_in_name().is_some()
    }

    /// Returns true for a remote part whose name is extended although that of its account is not. Banks of earlier
    /// releases have such accounts, and cannot have these remote parts (N2).
    pub(crate) fn is_extended_part(self) -> bool {
        self.is_extended() && !self.whole().is_extended()
    }

    /// Returns `alice@A` for `alice..A@B`, and `None` for a name that is not that of a remote part.
    #[inline]
    fn whole_in_name(&self) -> Option<Self> {
        // Nearly all names have no dot.
        if self.has_dot() { self.whole_in_dotted_name() } else { None }
    }

    fn whole_in_dotted_name(&self) -> Option<Self> {
        let name = self.name_bytes();
        let end = name.windows(SEPARATOR.len()).rposition(|pair| pair == SEPARATOR.as_bytes())?;
        let whole = self.with_name_cut(end)?.with_home(NodeId::from_text(&name[end + SEPARATOR.len()..])?);
        (whole.home() != self.home() && !whole.is_remote_part()).then_some(whole)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn account(text: &str) -> AccountId {
        text.parse().unwrap()
    }

    fn at(account_text: &str, site: &str) -> Option<String> {
        account(account_text).at(site.parse().unwrap()).ok().map(|remote_part| remote_part.to_string())
    }

    #[test]
    fn a_remote_part_is_named_after_its_account_and_reads_back() {
        assert_eq!(at("alice@A", "B").as_deref(), Some("alice..A@B"));
        assert_eq!(at("alice@A", "A").as_deref(), Some("alice@A"));
        assert_eq!(at("A", "B").as_deref(), Some("A..A@B"));
        for (remote_part, of) in [("alice..A@B", "alice@A"), ("a.b..A@B", "a.b@A"), ("alice...A@B", "alice.@A")] {
            assert_eq!(
                (account(remote_part).whole(), account(remote_part).is_remote_part()),
                (account(of), true),
                "{remote_part}"
            );
        }
    }

    #[test]
    fn an_account_has_no_remote_part_if_its_name_would_be_ambiguous() {
        assert_eq!(at("alice..A@B", "C"), None, "a remote part has none");
        assert_eq!(at("alice@A..B", "C"), None, "it would be that of alice..A@B");
        assert_eq!(at("alice@.A", "B"), None, "it would be that of alice.@A");
    }

    #[test]
    fn the_parts_at_many_sites_are_those_at_each_one() {
        let sites = ["A", "B", "C", ".A", "A..B"].map(|site| site.parse().unwrap());
        for whole in
            ["alice@A", "alice.@B", "alice..A@B", "alice..A@A", "alice@.A", "alice@A..B", "x..A..B@C"].map(account)
        {
            let one_by_one = sites.iter().filter_map(|site| whole.at(*site).ok());
            assert!(whole.at_each(sites.into_iter()).eq(one_by_one), "{whole}");
        }
    }

    #[test]
    fn n1_the_longest_name_has_a_remote_part_at_the_longest_nodes() {
        let whole = account(&format!("{}@{}", "x".repeat(46), "h".repeat(16)));
        let remote_part = whole.at("s".repeat(16).parse().unwrap()).unwrap();
        assert_eq!((account(&remote_part.to_string()).whole(), remote_part.is_extended_part()), (whole, false));
        assert!(account(&format!("{}..South@B", "x".repeat(26))).is_extended_part());
        assert!(!account(&format!("{}..South@B", "x".repeat(25))).is_extended_part());
    }

    #[test]
    fn other_accounts_with_two_dots_are_nobodys_part() {
        for text in ["alice..A@A", "alice..@B", "..A@B", "alice@B", "alice.A@B", "x..A..B@C"] {
            assert_eq!((account(text).whole(), account(text).is_remote_part()), (account(text), false), "{text}");
        }
    }
}

//! Lists the names of accounts.
//!
//! A search skips each range of names that it must not list in one step. Its work depends on the length of the page
//! and on the rights of the client, and not on the number of accounts. Only a search for a part of a name reads all
//! names, in pages. A *remote part* is the money of an account that another node can spend. Remote parts are not
//! listed.

use super::book::ChainIndex;
use crate::types::AccountId;
use crate::types::names::fragment::NameFragment;
use crate::wire::client::AccountsQuery;
use crate::wire::lists::page_len;

/// Number of readable names after which a page ends, so that a search does not delay the look-ups for payments.
const PAGE_NAMES: usize = if cfg!(test) { 200 } else { 20_000 };

/// Read access of a client.
pub(crate) trait ReadAccess: Send {
    fn may_read(&self, account: AccountId) -> bool;

    /// Returns true if the client certainly has the same rights on two accounts that are no remote parts, and on all
    /// such accounts between them.
    fn treats_alike(&self, one: AccountId, other: AccountId) -> bool;
}

/// The numbers of the accounts in account order, without remote parts. The first list sorts them, so that a node which
/// is never asked for one does no work for it.
#[derive(Default)]
pub(super) struct SortedAccounts {
    numbers: Vec<u32>,
    /// Number of accounts and parts at the last sort.
    known: usize,
}

/// Names of accounts, in account order.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct SortedNames {
    pub(crate) accounts: Vec<AccountId>,
    /// The account after which the next page begins; `None` on the last page.
    pub(crate) next: Option<AccountId>,
}

impl ChainIndex {
    /// Returns the names for a page of accounts.
    pub(super) fn names(&mut self, query: &AccountsQuery, access: &dyn ReadAccess) -> SortedNames {
        self.sort_new_accounts();
        let prefix = &*query.prefix;
        // A text with other characters is left to the client, which knows their spellings.
        let fragment = query.contains.as_deref().and_then(|text| text.parse::<NameFragment>().ok());

        let mut accounts = Vec::new();
        let mut last_read = None;
        let mut names_left = PAGE_NAMES;
        let mut rest = self.skip_while(&self.sorted.numbers, |account| Some(account) <= query.after);
        while let Some(first) = rest.first().map(|number| self.name_of(*number)) {
            let is_of_home = |account: AccountId| account.home() == first.home();
            rest = if first.name() < prefix {
                self.skip_while(rest, |account| is_of_home(account) && account.name() < prefix)
            } else if !first.name().starts_with(prefix) {
                self.skip_while(rest, is_of_home)
            } else if self.whole_of(first) != first {
                // `first` has become a remote part since the sort: an earlier release opened its account later.
                &rest[1..]
            } else if !access.may_read(first) {
                // An account with the name of a remote part may have other rights than its neighbours.
                self.skip_while(&rest[1..], |account| !first.is_remote_part() && access.treats_alike(first, account))
            } else if accounts.len() < page_len(query.count) && names_left > 0 {
                accounts.extend(fragment.is_none_or(|text| text.is_in(first)).then_some(first));
                last_read = Some(first);
                names_left -= 1;
                &rest[1..]
            } else {
                return SortedNames { accounts, next: last_read };
            };
        }
        SortedNames { accounts, next: None }
    }

    /// Merges the accounts that were opened since the last call into the sorted ones.
    fn sort_new_accounts(&mut self) {
        let known = std::mem::replace(&mut self.sorted.known, self.accounts.len());
        let opened = (known..self.accounts.len()).filter_map(|number| u32::try_from(number).ok());
        let is_whole = |account| self.whole_of(account) == account;
        let mut opened: Vec<_> = opened.filter(|number| is_whole(self.name_of(*number))).collect();
        if opened.is_empty() {
            return;
        }
        opened.sort_unstable_by_key(|number| self.name_of(*number));
        let mut rest = &self.sorted.numbers[..];
        let mut merged = Vec::with_capacity(rest.len() + opened.len());
        for number in opened {
            let later = self.skip_while(rest, |account| account < self.name_of(number));
            merged.extend_from_slice(&rest[..rest.len() - later.len()]);
            merged.push(number);
            rest = later;
        }
        merged.extend_from_slice(rest);
        self.sorted.numbers = merged;
    }

    /// Skips the sorted accounts for which `is_skipped` is true, by a binary search. These must come first.
    fn skip_while<'a>(&self, numbers: &'a [u32], is_skipped: impl Fn(AccountId) -> bool) -> &'a [u32] {
        &numbers[numbers.partition_point(|number| is_skipped(self.name_of(*number)))..]
    }

    fn name_of(&self, number: u32) -> AccountId {
        self.accounts.nth(number as usize).expect("accounts are never removed").0
    }

    /// Returns the account that a remote part belongs to. Any other account belongs to itself (S1).
    pub(super) fn whole_of(&self, account: AccountId) -> AccountId {
        let whole = account.whole();
        let exists = whole == account || self.accounts.number(whole).is_some();
        if exists { whole } else { account }
    }
}

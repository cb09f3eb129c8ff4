//! Searches the ledger for *twins*: accounts that have the name of a row in another spelling.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::stream::iter;
use futures_util::{StreamExt as _, TryStreamExt as _};

use super::{SEARCHES_IN_FLIGHT, SpellingGuard};
use crate::cli::CommandFailure;
use crate::client::{AccountsQuery, ClientError, ListedAccount};
use crate::input::account_sheet::AccountSheet;
use crate::input::table::number_spelled_by;
use crate::types::{AccountId, Amount, NodeId};
use crate::wire::client::LIST_PAGE_MAX;

/// Maximum number of lists that are requested. A larger file gets shorter prefixes, and so longer lists.
const PREFIXES_MAX: usize = 64;

/// Maximum number of digits before the first separator of a grouped number.
const GROUP_DIGITS_MAX: usize = 4;

/// The accounts of the rows that may have twins.
struct Candidates {
    by_number: BTreeMap<(u64, NodeId), AccountId>,
    by_former: BTreeMap<AccountId, AccountId>,
}

impl SpellingGuard<'_> {
    /// Fails if a row has a twin that the table does not list as an account of its own.
    pub(in crate::cli::commands) async fn check_accounts(&self, table: &AccountSheet) -> Result<(), CommandFailure> {
        let lines = &table.line_by_account;
        let candidates = Candidates::of(table);
        let is_wanted = |account: AccountId| lines.contains_key(&account) || candidates.row_of(account).is_some();
        let lists = iter(candidates.prefixes()).map(|prefix| self.accounts_with_prefix(prefix, &is_wanted));
        let found = match lists.buffered(SEARCHES_IN_FLIGHT).try_concat().await {
            Ok(found) => found,
            Err(error) if table.respelled.is_empty() => return self.tolerate_missing_list(error),
            Err(error) => return Err(self.unchecked(error.into())),
        };

        let existing: BTreeSet<_> = found.iter().map(|listed| listed.account).collect();
        let conflict = |twin: &ListedAccount| {
            if lines.contains_key(&twin.account) {
                return None;
            }
            let account = candidates.row_of(twin.account)?;
            // An empty twin that an earlier release has opened must not block the real account.
            let is_leftover = existing.contains(&account) && twin.total == Amount::ZERO && twin.refill.is_none();
            (!is_leftover).then(|| (lines[&account], account, twin.account))
        };
        let Some((line, account, twin)) = found.iter().filter_map(conflict).min() else { return Ok(()) };
        Err(self.stop(line, format_args!("this row names {account}, but the ledger already has {twin}")))
    }

    pub(in crate::cli::commands) async fn accounts_with_prefix(
        &self,
        prefix: String,
        is_wanted: &impl Fn(AccountId) -> bool,
    ) -> Result<Vec<ListedAccount>, ClientError> {
        let mut query =
            AccountsQuery { prefix: prefix.into(), count: LIST_PAGE_MAX as u64, ..AccountsQuery::default() };
        let mut found = Vec::new();
        loop {
            let page = self.client.list_accounts(&query, self.within).await?.told;
            found.extend(page.accounts.into_iter().filter(|listed| is_wanted(listed.account)));
            if page.next.is_none() {
                return Ok(found);
            }
            query.after = page.next;
            query.seen = page.height;
        }
    }
}

impl Candidates {
    fn of(table: &AccountSheet) -> Self {
        let numbered = |account: &AccountId| Some(((number_spelled_by(account.name())?, account.home()), *account));
        Self {
            by_number: table.line_by_account.keys().filter_map(numbered).collect(),
            by_former: table.respelled.iter().map(|row| (row.former, row.account)).collect(),
        }
    }

    /// Returns the account of the row that has this account as one of its spellings.
    fn row_of(&self, account: AccountId) -> Option<AccountId> {
        let by_number = || {
            let row = self.by_number.get(&(number_spelled_by(account.name())?, account.home()));
            row.filter(|row| !are_other_pairs(row.name(), account.name()))
        };
        self.by_former.get(&account).or_else(by_number).copied()
    }

    /// Returns prefixes that cover the names of these accounts and of all their twins.
    fn prefixes(&self) -> Vec<String> {
        let respelled = self.by_former.iter().flat_map(|(former, account)| [former, account]);
        let mut prefixes: BTreeSet<_> = respelled.map(|account| account.name().to_owned()).collect();
        for (number, _) in self.by_number.keys() {
            let digits = number.to_string();
            for length in 1..digits.len().min(GROUP_DIGITS_MAX + 1) {
                prefixes.extend(["-", "."].map(|separator| format!("{}{separator}", &digits[..length])));
            }
            prefixes.extend(["0".to_owned(), digits]);
        }

        // Names are ASCII. In sorted order, a prefix comes directly before those that it covers.
        let mut prefixes = Vec::from_iter(prefixes);
        for length in (1..=prefixes.iter().map(String::len).max().unwrap_or(0)).rev() {
            for prefix in &mut prefixes {
                prefix.truncate(length);
            }
            prefixes.dedup_by(|longer, shorter| longer.starts_with(shorter.as_str()));
            if prefixes.len() <= PREFIXES_MAX {
                break;
            }
        }
        prefixes
    }
}

/// Returns true for names such as `1-1100` and `11-100`, which are two pairs of numbers with the same digits.
fn are_other_pairs(one: &str, other: &str) -> bool {
    let second_length = |name: &str| Some(name.split_once('-').filter(|(_, second)| !second.contains('-'))?.1.len());
    second_length(one).zip(second_length(other)).is_some_and(|(one, other)| one != other)
}

//! Warns of dates in a table of accounts that a rule with packs covers.
//!
//! A pack account has no date of its own, so a row with an expiry date, even an empty one, opens an ordinary account
//! (P1). That cannot be undone, and money that the account receives later expires on the row's date.

use futures_util::StreamExt as _;
use futures_util::stream::iter;

use super::super::schedule::rule_of;
use super::table::{SEARCHES_IN_FLIGHT, TableOpener};
use crate::input::genesis_table::GenesisTable;
use crate::ledger::ExpiryRule;
use crate::types::AccountId;

/// The advice for a user whose balances have dates of their own.
pub(super) const WAYS_TO_KEEP_DATES: &str = "To keep the dates, follow the recipe \"Import existing packs\" in \
    docs/reference/schedules.md, or import the old balances under another prefix, with its own rule without --packs.";

impl TableOpener {
    /// Returns a warning if the table would open an ordinary account under a rule with packs.
    pub(super) async fn missing_packs_warning(&self, table: &GenesisTable, rules: &[ExpiryRule]) -> Option<String> {
        let has_date = |account: &AccountId| self.schedules.get(account).is_some_and(|row| row.end.is_some());
        let dated = accounts_under_packs(table, rules).filter(has_date);

        // An account that cannot be read may be new.
        let look_up = async |account| (account, self.is_in_ledger(account).await.unwrap_or(false));
        let mut lookups = iter(dated).map(look_up).buffered(SEARCHES_IN_FLIGHT);
        while let Some((account, exists)) = lookups.next().await {
            if !exists {
                return Some(format!(
                    "accounts such as {account} will never get packs, because the file's expiry column opens them as \
                     ordinary accounts. Money that they receive later gets no term of its own, and expires with the \
                     account. {WAYS_TO_KEEP_DATES}"
                ));
            }
        }
        None
    }
}

/// Replaces the hint to read an unused column as the expiry date, if that would keep an account from getting packs.
pub(super) fn replace_expiry_hint(table: &mut GenesisTable, rules: &[ExpiryRule]) {
    let first = accounts_under_packs(table, rules).next();
    if let Some(account) = first
        && let Some(hint) = &mut table.expiry_hint
    {
        *hint = format!(
            "the dates in the file are not used, and the balances of accounts such as {account} become packs with the \
             term of their rule. {WAYS_TO_KEEP_DATES}"
        );
    }
}

fn accounts_under_packs(table: &GenesisTable, rules: &[ExpiryRule]) -> impl Iterator<Item = AccountId> {
    let accounts = table.accounts().iter().map(|(account, _)| *account);
    accounts.filter(move |account| rule_of(rules, *account).is_some_and(|rule| rule.packs))
}

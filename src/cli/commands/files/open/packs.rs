//! Finds the doubts about dates in a table of accounts that a rule with packs covers.
//!
//! A pack account has no date of its own, so a row with an expiry date, even an empty one, opens an ordinary account
//! (P1). That cannot be undone, and money that the account receives later expires on the row's date.

use super::doubts::first_where;
use super::plan::Card;
use super::table::TableOpener;
use crate::cli::commands::changing::schedule::rule_of;
use crate::client::ReadLevel;
use crate::input::account_sheet::AccountSheet;
use crate::ledger::{End, ExpiryRule};
use crate::types::AccountId;

/// The advice for a user whose balances have dates of their own.
pub(super) const WAYS_TO_KEEP_DATES: &str = "To keep the dates, follow the recipe \"Import existing packs\" in \
    docs/reference/schedules.md, or import the old balances under another prefix, with its own rule without --packs.";

impl TableOpener {
    /// Returns a doubt if the table would open an ordinary account under a rule with packs.
    pub(super) async fn missing_packs(&self, table: &AccountSheet) -> Option<String> {
        let dated = self.cards_with(table, |row| row.end.is_some());
        let dated = dated.filter(|card| is_under_packs(&self.rules, card.account));
        // An account that cannot be read may be new.
        let is_new = async |card: &Card<'_>| !self.is_in_ledger(card.account).await.unwrap_or(false);

        let account = first_where(dated, is_new).await?;
        Some(format!(
            "Accounts such as {account} will never get packs, because the file's expiry column opens them as ordinary \
             accounts. Money that they receive later gets no term of its own, and expires with the account. \
             {WAYS_TO_KEEP_DATES}"
        ))
    }

    /// Returns a doubt if a balance with a date would be loaded into a pack account, which gives it another date.
    pub(super) async fn replaced_pack_dates(&self, table: &AccountSheet) -> Option<String> {
        let dated = self.cards_with(table, |row| row.pack.is_some() && row.end.and_then(End::ms).is_some());
        let gets_pack = async |card: &Card<'_>| {
            let has_packs = self.present(card.account, ReadLevel::Local).await.is_ok_and(|now| now.packs.is_some());
            has_packs && !self.is_loaded(card).await.unwrap_or(false)
        };

        let account = first_where(dated, gets_pack).await?;
        Some(format!(
            "The balances of pack accounts such as {account} get the term of their rule instead of the dates in their \
             rows. {WAYS_TO_KEEP_DATES}"
        ))
    }
}

/// Replaces the hint to read an unused column as the expiry date, if that would keep an account from getting packs.
pub(super) fn replace_expiry_hint(table: &mut AccountSheet, rules: &[ExpiryRule]) {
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

pub(super) fn accounts_under_packs(table: &AccountSheet, rules: &[ExpiryRule]) -> impl Iterator<Item = AccountId> {
    table.accounts().iter().map(|(account, _)| *account).filter(move |account| is_under_packs(rules, *account))
}

fn is_under_packs(rules: &[ExpiryRule], account: AccountId) -> bool {
    rule_of(rules, account).is_some_and(|rule| rule.packs)
}

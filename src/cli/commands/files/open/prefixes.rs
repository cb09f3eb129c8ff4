//! Gives the cards in `paxbank open FILE` the names that tills can charge, and warns of those that keep another.
//!
//! Tills may charge only accounts with certain prefixes, so a card with a *bare* number such as `1001` could pay
//! nowhere. Release 0.13.0 left lower-case codes without the prefix, and put dashes between groups of digits. A row
//! keeps such a name if the ledger has it, because the better name would be loaded again.

use std::collections::BTreeSet;

use futures_util::stream::iter;
use futures_util::{StreamExt as _, TryStreamExt as _};

use super::plan::cards;
use super::table::{ACCOUNTS_IN_FLIGHT, TableOpener};
use crate::cli::{CommandFailure, remark};
use crate::client::{AccountsQuery, STATUS_WITHIN};
use crate::input::account_sheet::{AccountSheet, BetterName, is_bare_number, is_lower_case_code};
use crate::types::shell::{option, paxbank};
use crate::types::{AccountId, AccountPattern, Unit};

/// Parses the value of `--prefix`.
pub(super) fn parse_prefix(text: &str) -> Result<String, String> {
    if !text.starts_with(|c: char| c.is_ascii_alphabetic()) || text.contains(['*', '@']) {
        return Err("write only the start of the names, beginning with a letter, such as card-".to_owned());
    }
    AccountsQuery::with_prefix(text).map_err(|error| error.to_string())?;
    Ok(text.to_owned())
}

/// The facts of the access file that an import needs.
#[derive(Default)]
pub(super) struct TillAccess {
    /// The patterns of the accounts that can pay at tills.
    pub(super) patterns: Vec<AccountPattern>,
    /// True if this client may read only some accounts.
    pub(super) is_reading_restricted: bool,
}

/// The name that a row gets.
enum Choice {
    Better(BetterName),
    /// The row is a card, but the ledger has its former name.
    Kept(BetterName),
    NoCard,
}

impl TableOpener {
    /// Asks a node about its access file. Returns the default if the node does not report it.
    pub(super) async fn till_access(&self, table: &AccountSheet) -> TillAccess {
        let Some(account) = self.from.or(table.accounts().first().map(|(first, _)| *first)) else {
            return TillAccess::default();
        };
        let Ok(status) = self.client.status_of(account.home(), self.within.min(2 * STATUS_WITHIN)).await else {
            return TillAccess::default();
        };
        let Some(access) = status.access else { return TillAccess::default() };

        TillAccess {
            patterns: access.cards.iter().filter_map(|pattern| pattern.parse().ok()).collect(),
            // A node hides the total of all money from such a client.
            is_reading_restricted: status.levels.is_some_and(|levels| levels.total.is_none()),
        }
    }

    /// Gives the cards of a table their better names. Returns those that keep their former names.
    pub(super) async fn name_cards(
        &self,
        table: &mut AccountSheet,
        access: &TillAccess,
        file: &str,
    ) -> Result<Vec<BetterName>, CommandFailure> {
        // A code such as `gift-4h7c9e2b` needs no second prefix if the tills accept it as it is.
        let has_prefix_of_tills = |account: AccountId| {
            let mut prefixes = access.patterns.iter().filter_map(AccountPattern::prefix);
            !account.name().starts_with(&table.prefix) && prefixes.any(|prefix| account.name().starts_with(prefix))
        };
        let mut names = table.better_names();
        names.retain(|name| !has_prefix_of_tills(name.former));

        let choices = iter(names).map(|name| self.choose_name(name, file)).buffered(ACCOUNTS_IN_FLIGHT);
        let mut better = Vec::new();
        let mut kept = Vec::new();
        for choice in choices.try_collect::<Vec<_>>().await? {
            match choice {
                Choice::Better(name) => better.push(name),
                Choice::Kept(name) => kept.push(name),
                Choice::NoCard => {}
            }
        }

        table.rename(&better).map_err(|error| CommandFailure::usage(format!("{file}, {error}")))?;
        Ok(kept)
    }

    async fn choose_name(&self, name: BetterName, file: &str) -> Result<Choice, CommandFailure> {
        let exists = async |account: AccountId| {
            self.is_in_ledger(account).await.map_err(|failure| {
                let cause = failure.message.trim_end_matches('.');
                let message = format!(
                    "{file}: cannot check whether an earlier import has used the name {account}: {cause}. Nothing was \
                     sent. Try again later."
                );
                // Status 4 would say that a payment may have been made.
                CommandFailure { message, status: failure.status.min(3), ..failure }
            })
        };

        if exists(name.former).await? {
            return Ok(if name.is_card { Choice::Kept(name) } else { Choice::NoCard });
        }

        // A file may have only a few cards of an earlier import, too few to show that their names are codes.
        Ok(if name.is_card || exists(name.account).await? { Choice::Better(name) } else { Choice::NoCard })
    }

    /// Returns a doubt if tills require a prefix that the card numbers of pending rows do not get.
    pub(super) async fn unusable_cards(&self, table: &AccountSheet, patterns: &[AccountPattern]) -> Option<String> {
        let is_unusable = |account: AccountId| {
            let is_number = |name: &str| is_bare_number(name) || is_lower_case_code(name);
            let is_card = !account.is_short() && account.name().strip_prefix(&table.prefix).is_some_and(is_number);
            is_card && !patterns.iter().any(|pattern| pattern.matches(account))
        };
        let unusable = || cards(table).filter(|card| is_unusable(card.account));

        let flags = helpful_flags(unusable().next()?.account, patterns)?;
        let first = self.first_pending(unusable()).await?;
        Some(format!(
            "The tills require a prefix, so no till can charge {} of these accounts, such as {first}. If they are \
             cards, import them with {flags}.",
            unusable().count()
        ))
    }
}

/// Prints the warnings about accounts that tills or scanners may not find.
pub(super) fn warn_of_names(table: &AccountSheet, kept: &[BetterName]) {
    for warning in [no_prefix_warning(table, kept), kept_names_warning(kept)].into_iter().flatten() {
        remark(warning);
    }
}

/// Returns the `--prefix` flags with which tills could charge an account, if there are any.
fn helpful_flags(account: AccountId, patterns: &[AccountPattern]) -> Option<String> {
    let helpful_flag = |pattern: &AccountPattern| {
        let prefix = pattern.prefix()?;
        let card = AccountId::new(&format!("{prefix}1"), account.home()).ok()?;
        (pattern.matches(card) && Unit::of(card) == Unit::of(account)).then(|| option("prefix", prefix))
    };
    let flags: BTreeSet<_> = patterns.iter().filter_map(helpful_flag).collect();
    (!flags.is_empty()).then(|| Vec::from_iter(flags).join(" or "))
}

/// Returns a warning if `--prefix` takes some names for no card numbers.
fn no_prefix_warning(table: &AccountSheet, kept: &[BetterName]) -> Option<String> {
    let kept: BTreeSet<_> = kept.iter().map(|name| name.former).collect();
    let accounts = table.accounts().iter().map(|(account, _)| account);
    let mut others = accounts.filter(|account| !account.name().starts_with(&table.prefix) && !kept.contains(account));
    let first = others.next()?;
    let count = others.count() + 1;
    Some(format!("--prefix applies only to card numbers, so not to {count} of these accounts, such as {first}"))
}

/// Returns advice on moving the cards that keep their former names.
fn kept_names_warning(kept: &[BetterName]) -> Option<String> {
    let BetterName { former, account, .. } = kept.first()?;
    Some(format!(
        "the ledger already has {} of these accounts under names that tills may not find, such as {former} instead of \
         {account}. Their rows keep those names. To move a card, run {} and {} --all",
        kept.len(),
        paxbank("open").arg(account),
        paxbank("transfer").arg(former).arg(account)
    ))
}

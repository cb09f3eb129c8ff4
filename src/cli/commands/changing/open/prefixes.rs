//! Checks the prefixes of the cards in `paxbank open FILE`.
//!
//! Tills may charge only accounts with certain prefixes, so a card with a *bare* number such as `1001` could pay
//! nowhere. To the ledger, `card-1001` is another account, so a second import with the prefix would load the card
//! again.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::stream::iter;
use futures_util::{StreamExt as _, TryStreamExt as _};

use super::table::{SEARCHES_IN_FLIGHT, TableOpener};
use crate::cli::commands::shared::respelling::SpellingGuard;
use crate::cli::{CommandFailure, remark};
use crate::client::{AccountsQuery, ClientError, STATUS_WITHIN};
use crate::input::genesis_table::{GenesisTable, is_bare_number};
use crate::input::table::number_spelled_by;
use crate::types::shell::{option, paxbank};
use crate::types::{AccountId, AccountPattern, Amount, NodeId, Unit};

/// Number of cards whose other names are searched among the payer's payments, even if the client cannot list them.
const CARDS_PROBED: usize = 8;

/// Parses the value of `--prefix`.
pub(super) fn parse_prefix(text: &str) -> Result<String, String> {
    if !text.starts_with(|c: char| c.is_ascii_alphabetic()) || text.contains(['*', '@']) {
        return Err("write only the start of the names, beginning with a letter, such as card-".to_owned());
    }
    AccountsQuery::with_prefix(text).map_err(|error| error.to_string())?;
    Ok(text.to_owned())
}

/// A row with a card number and a balance.
struct NumberedCard<'a> {
    account: AccountId,
    balance: Amount,
    /// The name without its prefix.
    number: &'a str,
    /// True if the file does not fix the prefix, so that an earlier import may have added any.
    is_bare: bool,
}

/// The cards of a table that the ledger may have under another name.
struct NumberedCards<'a> {
    table: &'a GenesisTable,
    /// The prefixes that are known to name the same cards: that of `--prefix`, those of the tills, and the empty one.
    prefixes: Vec<&'a str>,
    by_number: BTreeMap<(String, NodeId), NumberedCard<'a>>,
}

impl TableOpener {
    /// Fails if a card was loaded under its other name, and warns of cards that no till could charge.
    pub(super) async fn check_prefixes(&self, table: &GenesisTable, file: &str) -> Result<(), CommandFailure> {
        let patterns = self.patterns_of_tills(table).await;
        if !self.are_spellings_distinct {
            let guard = SpellingGuard { client: &self.client, within: self.within, file };
            let cards = NumberedCards::new(table, &patterns);
            let checks = iter(cards.other_names(&guard).await?);
            let checks = checks.map(|(other, money)| self.check_other_name(&guard, &cards, other, money));
            checks.buffered(SEARCHES_IN_FLIGHT).try_collect::<()>().await?;
        }

        for warning in [unusable_cards_warning(table, &patterns), kept_names_warning(table)].into_iter().flatten() {
            remark(warning);
        }
        Ok(())
    }

    /// Returns the patterns of the accounts that can pay at tills, or none if the node does not report them.
    async fn patterns_of_tills(&self, table: &GenesisTable) -> Vec<AccountPattern> {
        let Some(account) = self.from.or(table.accounts().first().map(|(first, _)| *first)) else { return Vec::new() };
        let status = self.client.status_of(account.home(), self.within.min(2 * STATUS_WITHIN)).await;
        let access = status.ok().and_then(|status| status.access).unwrap_or_default();
        access.cards.iter().filter_map(|pattern| pattern.parse().ok()).collect()
    }

    /// Fails if a card is not loaded yet, but the account `other`, which has this much `money` now, got its balance.
    async fn check_other_name(
        &self,
        guard: &SpellingGuard<'_>,
        cards: &NumberedCards<'_>,
        other: AccountId,
        money: Amount,
    ) -> Result<(), CommandFailure> {
        let Some((card, prefix)) = cards.card_of(other) else { return Ok(()) };
        let has_got_balance = match guard.find_payment(&self.load_reading(other)).await? {
            // Another series may have the same numbers, so an unknown prefix also needs the same amount.
            Some(load) => cards.prefixes.contains(&prefix.as_str()) || load.amount == card.balance,
            // An account of the genesis has no load.
            None => prefix.is_empty() && !cards.table.prefix.is_empty() && money > Amount::ZERO,
        };
        if !has_got_balance || guard.find_payment(&self.load_reading(card.account)).await?.is_some() {
            return Ok(());
        }

        let account = card.account;
        let keep = match prefix.is_empty() || prefix == cards.table.prefix {
            true => String::new(),
            false => format!("To keep that name, pass {}. ", option("prefix", prefix)),
        };
        let transfer = paxbank("transfer").arg(other).arg(account);
        Err(CommandFailure::usage(format!(
            "{}, line {}: {account} was already loaded as {other}. Nothing was sent. {keep}To move the money instead, \
             run {} and {transfer} --all, and likewise for the other cards. If the two are unrelated, add \
             --distinct-spellings.",
            guard.file,
            cards.table.line_by_account[&account],
            paxbank("open").arg(account)
        )))
    }
}

impl<'a> NumberedCards<'a> {
    fn new(table: &'a GenesisTable, patterns: &'a [AccountPattern]) -> Self {
        let of_tills: BTreeSet<_> = patterns.iter().filter_map(AccountPattern::prefix).collect();
        let given = Some(table.prefix.as_str()).filter(|prefix| !prefix.is_empty());
        let prefixes: Vec<_> = given.into_iter().chain(of_tills).chain([""]).collect();

        let mut by_number = BTreeMap::new();
        for (account, balance) in table.accounts().iter().filter(|(_, balance)| *balance > Amount::ZERO) {
            let name = account.name();
            let number = prefixes.iter().find_map(|prefix| name.strip_prefix(prefix)).unwrap_or(name);
            if is_bare_number(number) && !account.is_short() {
                let is_bare = name.strip_prefix(&table.prefix) == Some(number);
                let card = NumberedCard { account: *account, balance: *balance, number, is_bare };
                by_number.insert(number_key(number, account.home()), card);
            }
        }
        Self { table, prefixes, by_number }
    }

    /// Returns the card for which an account outside the table may be another name, and the prefix of that name.
    fn card_of(&self, other: AccountId) -> Option<(&NumberedCard<'a>, String)> {
        if self.table.line_by_account.contains_key(&other) {
            return None;
        }

        // An unknown prefix ends before the first digit, or with the first separator.
        let name = other.name();
        let ends = [name.find(|c: char| c.is_ascii_digit()), name.find(['-', ':', '_']).map(|at| at + 1)];
        let unknown = ends.into_iter().flatten().map(|end| &name[..end]);
        let unknown = unknown.filter(|prefix| prefix.starts_with(char::is_alphabetic));

        self.prefixes.iter().map(|prefix| &**prefix).chain(unknown).find_map(|prefix| {
            let card = self.by_number.get(&number_key(name.strip_prefix(prefix)?, other.home()))?;
            let may_be_same = (card.is_bare || prefix.is_empty()) && Unit::of(card.account) == Unit::of(other);
            may_be_same.then(|| (card, prefix.to_owned()))
        })
    }

    /// Returns the accounts that may be other names of the cards, with their money as far as the client can read it.
    async fn other_names(&self, guard: &SpellingGuard<'_>) -> Result<BTreeMap<AccountId, Amount>, CommandFailure> {
        let mut others = BTreeMap::new();
        let bare_cards = || self.by_number.values().filter(|card| card.is_bare);
        for card in bare_cards().take(CARDS_PROBED) {
            let named = |prefix| AccountId::new(&format!("{prefix}{}", card.number), card.account.home()).ok();
            others.extend(self.prefixes.iter().filter_map(named).map(|other| (other, Amount::ZERO)));
        }

        // Only a list of all accounts shows which prefix an earlier import has given to bare numbers.
        let length = usize::from(bare_cards().next().is_none());
        let starts: BTreeSet<_> = self.by_number.values().map(|card| &card.number[..length]).collect();
        for start in starts {
            match guard.accounts_with_prefix(start.to_owned(), &|other| self.card_of(other).is_some()).await {
                Ok(listed) => others.extend(listed.iter().map(|listed| (listed.account, listed.total))),
                Err(error) if matches!(error, ClientError::Failed(_)) || error.code() == "version" => break,
                Err(error) => return Err(guard.unchecked(error.into())),
            }
        }
        Ok(others)
    }
}

/// Returns a key that is the same for all spellings of a number.
fn number_key(number: &str, home: NodeId) -> (String, NodeId) {
    (number_spelled_by(number).map_or_else(|| number.to_owned(), |number| number.to_string()), home)
}

/// Returns a warning if tills require a prefix that the table's card numbers do not get.
fn unusable_cards_warning(table: &GenesisTable, patterns: &[AccountPattern]) -> Option<String> {
    let is_unusable = |account: &AccountId| {
        let is_card = !account.is_short() && account.name().strip_prefix(&table.prefix).is_some_and(is_bare_number);
        is_card && !patterns.iter().any(|pattern| pattern.matches(*account))
    };
    let unusable: Vec<_> = table.accounts().iter().map(|(account, _)| *account).filter(is_unusable).collect();
    let first = *unusable.first()?;

    let helpful_flag = |pattern: &AccountPattern| {
        let prefix = pattern.prefix()?;
        let card = AccountId::new(&format!("{prefix}1"), first.home()).ok()?;
        (pattern.matches(card) && Unit::of(card) == Unit::of(first)).then(|| option("prefix", prefix))
    };
    let flags: BTreeSet<_> = patterns.iter().filter_map(helpful_flag).collect();
    (!flags.is_empty()).then(|| {
        format!(
            "no till can charge {} of these accounts, such as {first}, because the tills require a prefix. If they are \
             cards, import them with {}",
            unusable.len(),
            Vec::from_iter(flags).join(" or ")
        )
    })
}

/// Returns a warning if `--prefix` leaves some names as they are.
fn kept_names_warning(table: &GenesisTable) -> Option<String> {
    let mut kept = table.accounts().iter().filter(|(account, _)| !account.name().starts_with(&table.prefix));
    let (first, _) = kept.next()?;
    let count = kept.count() + 1;
    Some(format!("--prefix applies only to card numbers, so not to {count} of these accounts, such as {first}"))
}

//! Finds the reasons for which `paxbank open FILE` stops before it overrides the dates and refills in its file.
//!
//! A doubt counts only for a *pending* row, whose account this run would open or load. An import that was confirmed
//! once can therefore be repeated without a question.

use std::collections::BTreeSet;

use futures_util::StreamExt as _;
use futures_util::stream::iter;

use super::outlook::Update;
use super::packs::{WAYS_TO_KEEP_DATES, accounts_under_packs};
use super::plan::{Card, cards};
use super::schedules::RowSchedule;
use super::table::{SEARCHES_IN_FLIGHT, TableOpener};
use crate::client::ReadLevel;
use crate::input::account_sheet::{AccountSheet, ignore_flag};
use crate::types::shell::option;
use crate::types::text::brief;
use crate::types::{AccountId, Amount};

impl TableOpener {
    /// Returns the doubts about the dates and refills in a table, each in whole sentences.
    pub(super) async fn doubts_of_cells(&self, table: &AccountSheet, now_ms: u64) -> Vec<String> {
        let doubts = [
            self.uncovered_dates(table).await,
            self.withheld_balance(table).await,
            self.expired_money(table).await,
            self.stopped_refill(table).await,
            self.missing_packs(table).await,
            self.replaced_pack_dates(table).await,
            self.missing_refill_totals(table).await,
        ];
        doubts.into_iter().flatten().chain(self.unread_dates(table, now_ms).await).collect()
    }

    async fn uncovered_dates(&self, table: &AccountSheet) -> Option<String> {
        let mut dated = self.cards_with(table, |row| row.has_uncovered_date);
        // An update is meant to date the accounts that exist, too.
        let account = if self.updates { dated.next()?.account } else { self.first_pending(dated).await? };
        Some(format!(
            "Accounts such as {account} get no expiry date, because no rule covers them. Add a rule with paxbank \
             expiry, or leave out the dates with {}.",
            ignore_flag(table.columns.title_of("expires").unwrap_or("TITLE"))
        ))
    }

    /// Returns a doubt if a date that may be misread takes the money of a card.
    async fn withheld_balance(&self, table: &AccountSheet) -> Option<String> {
        let loses_money = async |card: &Card<'_>| {
            let has_balance = self.schedules.get(&card.account).is_some_and(|row| row.unloaded > Amount::ZERO);
            match self.present(card.account, ReadLevel::Local).await {
                Ok(present) if present.is_expired => false,
                Ok(present) if self.updates && present.total > Amount::ZERO => true,
                _ => has_balance && !self.has_load(card.account).await.unwrap_or(false),
            }
        };

        let account = first_where(self.cards_with(table, |row| row.expiry_doubt.is_some()), loses_money).await?;
        let doubt = self.schedules.get(&account)?.expiry_doubt.as_ref()?;
        Some(format!("Accounts such as {account} would lose their balances, because {doubt}."))
    }

    async fn expired_money(&self, table: &AccountSheet) -> Option<String> {
        // A date that may be misread has a doubt of its own.
        let expired = self.cards_with(table, |row| row.has_expired && row.expiry_doubt.is_none());
        let account = self.first_update(expired, |update| update.expired_money > Amount::ZERO).await?;
        Some(format!(
            "The update would expire accounts that still have money, such as {account}, because the dates in their \
             rows have passed."
        ))
    }

    async fn stopped_refill(&self, table: &AccountSheet) -> Option<String> {
        let without_refill = self.cards_with(table, |row| row.names_refill && row.refill.is_none());
        let account = self.first_update(without_refill, |update| update.stops_refill).await?;
        Some(format!("The update would stop the refills of accounts such as {account}, because their rows have none."))
    }

    /// Returns the account of the first row that `--update` would change in a harmful way. An account that cannot be
    /// read is not updated.
    async fn first_update<'a>(
        &self,
        rows: impl Iterator<Item = Card<'a>>,
        is_harmful: fn(&Update) -> bool,
    ) -> Option<AccountId> {
        if !self.updates {
            return None;
        }

        let does_harm = async |card: &Card<'_>| {
            let Ok(present) = self.present(card.account, ReadLevel::Local).await else { return false };
            let differences = self.schedules.get(&card.account).map_or_default(|row| row.compare(&present));
            self.describe_update(&present, differences).is_some_and(|update| is_harmful(&update))
        };
        first_where(rows, does_harm).await
    }

    async fn missing_refill_totals(&self, table: &AccountSheet) -> Option<String> {
        let account = self.first_pending(self.cards_with(table, |row| row.lacks_refill_column)).await?;
        Some(format!(
            "Accounts such as {account} get no refill: give their total in the column refill to, or leave out their \
             periods with {}.",
            ignore_flag(table.columns.title_of("refillevery").unwrap_or("TITLE"))
        ))
    }

    async fn unread_dates(&self, table: &AccountSheet, now_ms: u64) -> Vec<String> {
        let titles: BTreeSet<_> = table.left_out.titles_with_mixed_dates(now_ms).collect();
        if titles.is_empty() || self.first_pending(cards(table)).await.is_none() {
            return Vec::new();
        }

        let has_packs = accounts_under_packs(table, &self.rules).next().is_some();
        let doubt = |title: &str| {
            let shown = brief(title, 80);
            let way_to_read = match has_packs {
                true => WAYS_TO_KEEP_DATES.to_owned(),
                false => {
                    format!("If they are expiry dates, add {}.", option("column", format_args!("expires={shown}")))
                }
            };
            format!(
                "The column {shown:?} is left out, although it has both past and future dates, so expired cards may \
                 get money. {way_to_read} If the dates do not matter, pass {}.",
                ignore_flag(title)
            )
        };
        titles.into_iter().map(doubt).collect()
    }

    /// Returns the rows whose schedule is wanted.
    pub(super) fn cards_with<'a>(
        &'a self,
        table: &'a AccountSheet,
        is_wanted: fn(&RowSchedule) -> bool,
    ) -> impl Iterator<Item = Card<'a>> {
        cards(table).filter(move |card| self.schedules.get(&card.account).is_some_and(is_wanted))
    }

    /// Returns the account of the first pending row. A row that cannot be looked up counts as pending.
    pub(super) async fn first_pending<'a>(&self, rows: impl Iterator<Item = Card<'a>>) -> Option<AccountId> {
        let is_pending = async |card: &Card<'_>| {
            let is_done = match card.balance {
                Amount::ZERO => self.is_in_ledger(card.account).await,
                _ => self.is_loaded(card).await,
            };
            !is_done.unwrap_or(false)
        };
        first_where(rows, is_pending).await
    }
}

/// Returns the account of the first row that passes a test, which may ask the nodes.
pub(super) async fn first_where<'a>(
    rows: impl Iterator<Item = Card<'a>>,
    test: impl AsyncFn(&Card<'a>) -> bool,
) -> Option<AccountId> {
    let test = &test;
    let results = iter(rows).map(|card| async move { test(&card).await.then_some(card.account) });
    let mut results = results.buffered(SEARCHES_IN_FLIGHT);
    while let Some(result) = results.next().await {
        if result.is_some() {
            return result;
        }
    }
    None
}

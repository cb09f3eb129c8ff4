//! Gives a card the expiry date of its row back, after its load has renewed it (G2).
//!
//! The date is set once, with a reference, so that a repeated import does not undo a customer's later renewal.

use super::outlook::RowEffects;
use super::plan::Card;
use super::summary::Done;
use super::table::{TableOpener, load_reference};
use crate::cli::CommandFailure;
use crate::cli::commands::changing::schedule::rule_of;
use crate::client::{ClientError, Order, ReadLevel};
use crate::ledger::End;
use crate::ledger::calendar::DAY_MS;
use crate::ledger::details::composed::fit_reference;
use crate::types::AccountId;

/// Time after a load in which a repeat completes an interrupted row. Later, the customer may rely on the renewed date.
const COMPLETION_MS_MAX: u64 = DAY_MS;

impl TableOpener {
    /// Returns the date in the row of an account, if a load would extend it.
    pub(super) fn date_to_restore(&self, account: AccountId) -> Option<End> {
        self.schedules.get(&account).filter(|row| row.is_renewed_by_load)?.end
    }

    /// Sets the date of a row whose load is settled, if that load has renewed the card.
    pub(super) async fn restore_date(
        &self,
        card: &Card<'_>,
        loaded: Done,
        effects: &mut RowEffects,
    ) -> Result<(), CommandFailure> {
        let Some(end) = self.date_to_restore(card.account) else { return Ok(()) };
        let is_due = match loaded {
            // Only `--update` gives another date to money that the card had before.
            Done::Now => !(effects.kept.end && effects.earlier_money.is_some()),
            Done::Before => (effects.is_new || effects.kept.end) && self.was_interrupted(card.account).await?,
        };
        if !is_due {
            return Ok(());
        }

        let order = Order::expire(card.account, end).reference(&fit_reference(&format!("expiry {}", card.account)));
        self.change(card, &order, self.wait).await.map_err(|failure| {
            let message = format!("loaded, but its expiry date may still be the renewed one: {}", failure.message);
            CommandFailure { message, ..failure }
        })?;
        effects.kept.end = false;
        Ok(())
    }

    /// Returns true if an account has had no payment since a recent load, and still has the date from that load.
    async fn was_interrupted(&self, account: AccountId) -> Result<bool, ClientError> {
        let load_ms = match self.time_of_last_load(account).await {
            Ok(Some(load_ms)) => load_ms,
            // The client may lack the permission to read.
            Ok(None) | Err(ClientError::Failed(_)) => return Ok(false),
            Err(error) => return Err(error),
        };

        // A statement lacks the top-ups that are not settled. Those of an offline site renew the card when it returns.
        let present = self.present(account, ReadLevel::Fresh).await?;
        let renewed_ms = rule_of(&self.rules, account).and_then(|rule| rule.renewed_end_ms(load_ms));
        Ok(present.expires_ms == renewed_ms && self.time_of_last_load(account).await?.is_some())
    }

    /// Returns the time of an account's load, if that is recent and its last settled payment.
    async fn time_of_last_load(&self, account: AccountId) -> Result<Option<u64>, ClientError> {
        let _permit = self.searches.acquire().await;
        let since_ms = self.client.new_id().unix_ms().saturating_sub(COMPLETION_MS_MAX);
        let mut statement = self.client.whole_statement(account, since_ms..u64::MAX, self.within).await?;

        let Some(last) = statement.next().await? else { return Ok(None) };
        let reference = last.details.as_ref().and_then(|details| details.reference.as_deref());
        Ok(if reference == Some(load_reference(account).as_str()) { last.time_ms } else { None })
    }
}

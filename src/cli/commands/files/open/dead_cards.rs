//! Finds the cards that are dead in the file, but can still pay.
//!
//! The import freezes nothing itself, because one wrong file would then block the cards of all customers. It advises a
//! freeze only if the card's money may have come from the list. Any other money was paid in later, for example when a
//! till sold a card that the list still calls inactive.

use super::outlook::{DeadCard, RowEffects};
use super::plan::Card;
use super::table::TableOpener;
use crate::cli::CommandFailure;
use crate::client::ReadLevel;
use crate::ledger::{AccountState, WholeBalance};
use crate::types::{AccountId, Amount};
use crate::wire::client::FailureCode;

impl TableOpener {
    /// Notes if the row of an existing account is dead, and that account can still pay.
    pub(super) async fn check_dead_card(
        &self,
        card: &Card<'_>,
        effects: &mut RowEffects,
    ) -> Result<(), CommandFailure> {
        if !card.is_dead {
            return Ok(());
        }

        effects.dead_card = match self.present(card.account, ReadLevel::Local).await {
            Ok(present) => self.judge_dead_card(card, &present).await?,
            // A node denies the read with this code. Only `--update` needs that permission.
            Err(error) if error.has_code(FailureCode::BadCall) => Some(DeadCard::Unread),
            Err(error) => return Err(error.into()),
        };
        Ok(())
    }

    /// Returns `None` unless the row is dead, and its account can pay.
    pub(super) async fn judge_dead_card(
        &self,
        card: &Card<'_>,
        present: &WholeBalance,
    ) -> Result<Option<DeadCard>, CommandFailure> {
        if !card.is_dead || !can_pay(present) {
            return Ok(None);
        }

        let is_imported = present.refill.is_some()
            || self.has_load(card.account).await?
            || self.has_genesis_money(card.account).await?;
        Ok(Some(if is_imported { DeadCard::Imported } else { DeadCard::FundedOtherwise }))
    }

    async fn has_genesis_money(&self, account: AccountId) -> Result<bool, CommandFailure> {
        let _permit = self.searches.acquire().await;

        // Only the genesis is dated at the time 0.
        let statement = self.client.whole_statement(account, 0..1, self.within).await?;
        Ok(statement.head.told.settled > Some(Amount::ZERO))
    }
}

/// Returns true if an account can pay now, or after its next refill.
pub(super) fn can_pay(present: &WholeBalance) -> bool {
    let is_funded = present.total > Amount::ZERO || present.refill.is_some();
    present.state == AccountState::Open && is_funded && !present.is_expired
}

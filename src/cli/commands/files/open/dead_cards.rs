//! Finds the cards that are dead in the file, but can still pay, because they got money or a refill earlier.
//!
//! The import freezes nothing itself, because one wrong file would then block the cards of all customers.

use super::outlook::RowEffects;
use super::plan::Card;
use super::table::TableOpener;
use crate::cli::CommandFailure;
use crate::client::ReadLevel;
use crate::ledger::{AccountState, WholeBalance};
use crate::types::Amount;
use crate::types::shell::paxbank;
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

        match self.present(card.account, ReadLevel::Local).await {
            Ok(present) => effects.freeze_command = freeze_command(card, &present),
            // A node denies the read with this code. Only `--update` needs that permission.
            Err(error) if error.has_code(FailureCode::BadCall) => effects.may_still_pay = true,
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }
}

/// Returns the command that freezes a dead card, if its account can pay now or after its next refill.
pub(super) fn freeze_command(card: &Card<'_>, present: &WholeBalance) -> Option<String> {
    let is_funded = present.total > Amount::ZERO || present.refill.is_some();
    let can_pay = present.state == AccountState::Open && is_funded && !present.is_expired;
    (card.is_dead && can_pay).then(|| paxbank("freeze").arg(card.account).to_string())
}

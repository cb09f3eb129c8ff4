//! Warns in a dry run of `paxbank open FILE` if the payer cannot pay the balances that remain to be loaded.

use futures_util::stream::iter;
use futures_util::{StreamExt as _, TryStreamExt as _};

use super::outlook::{EarlierMoney, RowEffects};
use super::plan::{Card, cards};
use super::table::{SEARCHES_IN_FLIGHT, TableOpener};
use crate::cli::{CommandFailure, remark};
use crate::client::ReadLevel;
use crate::input::account_sheet::AccountSheet;
use crate::types::{Amount, Unit, sum};

impl TableOpener {
    /// Prints a warning if the payer has insufficient funds, as far as the client can read them. `effects` has those of
    /// each row.
    pub(super) async fn warn_of_funds(&self, table: &AccountSheet, effects: &[RowEffects]) {
        let Some(from) = self.from else { return };
        let total = sum(table.accounts().iter().map(|(_, balance)| *balance));
        if total == Amount::ZERO {
            return;
        }

        let available = match self.client.whole_balance(from, ReadLevel::Local, self.within).await {
            Ok(balance) => balance.told.available(),
            Err(error) if error.is_unknown_account() => {
                return remark(format_args!("the payer {from} does not exist. Correct --from"));
            }
            Err(_) => return,
        };

        // The fast path needs no search for earlier loads.
        if available >= total {
            return;
        }
        let remaining = self.remaining_total(table, effects).await.unwrap_or(total);
        if remaining > available {
            let unit = Unit::of(from);
            remark(format_args!(
                "insufficient funds: {from} has {} available, but {} remains to be loaded. Pay in another {} first",
                unit.show(available),
                unit.show(remaining),
                unit.show(remaining.saturating_sub(available))
            ));
        }
    }

    async fn remaining_total(&self, table: &AccountSheet, effects: &[RowEffects]) -> Result<Amount, CommandFailure> {
        let remaining = async |card: Card<'_>, effects: &RowEffects| {
            let is_left_out = card.balance == Amount::ZERO || effects.earlier_money == Some(EarlierMoney::NotLoaded);
            let is_done = is_left_out || self.is_loaded(&card).await?;
            Ok::<_, CommandFailure>(if is_done { Amount::ZERO } else { card.balance })
        };

        let amounts = iter(cards(table).zip(effects)).map(|(card, effects)| remaining(card, effects));
        let amounts: Vec<_> = amounts.buffered(SEARCHES_IN_FLIGHT).try_collect().await?;
        Ok(sum(amounts))
    }
}

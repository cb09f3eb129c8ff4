//! Finds out whether an existing account has had money that no run of `paxbank open FILE` has loaded.
//!
//! The balance in such an account's row is probably the money that it already has, because a till has sold the
//! card, or the file was exported from this bank. Loading that balance would pay it twice.

use super::plan::Card;
use super::table::TableOpener;
use crate::cli::CommandFailure;
use crate::client::{ClientError, ReadLevel};
use crate::types::{AccountId, Amount, Unit, nodes_text};
use crate::wire::client::FailureCode;

impl TableOpener {
    /// Returns true if an account without a load has had money. Fails if its load depends on an answer that cannot be
    /// found now.
    pub(super) async fn has_had_money(&self, account: AccountId) -> Result<bool, CommandFailure> {
        if self.loads_anyway {
            // The answer only serves a warning.
            return Ok(self.find_money(account).await.unwrap_or(false));
        }

        // Only a fresh read shows the money that another site has just paid in.
        let fresh = match self.present(account, ReadLevel::Fresh).await {
            // A node denies the read with this code. Only `--update` needs that permission.
            Err(error) if error.has_code(FailureCode::BadCall) && !self.updates => return Ok(false),
            fresh => fresh?,
        };
        if self.find_money(account).await? {
            return Ok(true);
        }

        if fresh.not_heard.is_empty() {
            return Ok(false);
        }
        let message = format!(
            "not sent: it may have received money at an unreachable site ({}). Try again later, or add --load-anyway",
            nodes_text(&fresh.not_heard)
        );
        Err(CommandFailure { code: "not_sent", status: 3, message })
    }

    /// Returns true if the nodes that answer know of any money of an account, now or earlier.
    pub(super) async fn find_money(&self, account: AccountId) -> Result<bool, ClientError> {
        let _permit = self.searches.acquire().await;
        let balance = self.client.whole_balance(account, ReadLevel::Local, self.within).await?.told;
        if balance.total > Amount::ZERO || balance.owed > Amount::ZERO {
            return Ok(true);
        }
        let mut statement = self.client.whole_statement(account, 0..u64::MAX, self.within).await?;
        while let Some(entry) = statement.next().await? {
            if entry.credit > Amount::ZERO {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Returns the failure of a row whose balance was not paid.
pub(super) fn not_loaded(card: &Card<'_>) -> CommandFailure {
    let balance = Unit::of(card.account).show(card.balance);
    let message = format!(
        "{balance} was not loaded, because this account has already had money. If the row shows that same money, \
         write 0 as its balance. To pay the balance on top, add --load-anyway"
    );
    CommandFailure { code: "conflict", status: 2, message }
}

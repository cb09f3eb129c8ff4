//! Requests about a payment or a hold with several payers, which treat it as one (L15).
//!
//! From format level 5, each payer of the list has an entry, so any one of them leads to all. Below that level, only
//! those that paid have one.

use std::time::Duration;

use super::cancelling::LOOKUP_WITHIN;
use crate::client::{Client, ClientError, Findings, Payer, Receipt};
use crate::ledger::{Action, Found, LEVEL_WITH_PAYMENTS_OF_NOTHING, LEVEL_WITH_UNIT, Verdict};
use crate::types::{AccountId, AccountList, TransferId};

impl Findings {
    /// Returns the approved entries that move or hold money of other accounts than these payers.
    pub(crate) fn approved_for_others(&self, payers: &[Payer]) -> impl Iterator<Item = &Found> {
        self.found.iter().filter(move |found| {
            let is_named = |payer: &Payer| payer.account().is_none_or(|account| account.whole() == found.from.whole());
            matches!(found.verdict, Verdict::Approved(_))
                && matches!(found.action(), Action::Transfer { .. } | Action::Hold { .. })
                && !payers.iter().any(is_named)
        })
    }
}

impl Client {
    /// Cancels a payment with several payers, like [`Client::cancel`]. An approval has the total and each payer's
    /// share.
    ///
    /// From format level 5, [`Client::cancel`] with any one of the payers does the same. Below that level, it fails
    /// with [`ClientError::Conflict`] if only other accounts have paid under the id.
    ///
    /// # Errors
    /// As [`Client::cancel`].
    pub async fn cancel_list(
        &self,
        id: TransferId,
        payers: &AccountList,
        deadline: Duration,
    ) -> Result<Receipt, ClientError> {
        self.cancel_and_describe(id, &payers.iter().map(Payer::from).collect::<Vec<_>>(), deadline).await
    }

    /// Returns true if an id that is refused for a single payer may belong to a list which others have paid.
    pub(crate) async fn may_be_paid_by_others(&self, payers: &[Payer], all: &Findings) -> bool {
        let [payer] = payers else { return false };
        match (could_have_named(all, payers), payer.account()) {
            (Some(_), Some(part)) => self.leaves_payers_out(part).await,
            _ => false,
        }
    }

    /// Returns true if the site of `part` makes payments with several payers, and records only those that paid, or if
    /// the site does not answer.
    pub(super) async fn leaves_payers_out(&self, part: AccountId) -> bool {
        let levels = match self.status_of(self.directory.serving_node(part.home()), LOOKUP_WITHIN).await {
            Ok(status) => status.levels,
            Err(error) => return error.is_unanswered(),
        };
        levels.is_some_and(|levels| (LEVEL_WITH_UNIT..LEVEL_WITH_PAYMENTS_OF_NOTHING).contains(&levels.chain))
    }
}

/// Returns an approved entry of another account whose payment could have named these payers, too.
pub(super) fn could_have_named<'a>(all: &'a Findings, payers: &'a [Payer]) -> Option<&'a Found> {
    let own = || all.found.iter().filter(|found| payers.iter().any(|payer| payer.includes(found.from)));
    // A site that has seen the request of the payer knows its payee.
    all.approved_for_others(payers).find(|other| own().all(|own| own.was_never_seen() || own.to == other.to))
}

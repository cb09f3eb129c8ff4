//! Finds out whether an existing account has had money that no run of `paxbank open FILE` has loaded.
//!
//! The balance in such an account's row is probably the money that it already has, because a till has sold the
//! card, or the file was exported from this bank. Loading that balance would pay it twice.

use tokio::sync::OnceCell;

use super::plan::Card;
use super::table::TableOpener;
use crate::cli::CommandFailure;
use crate::client::{ClientError, ReadLevel};
use crate::types::{AccountId, Amount, TransferId, Unit, nodes_text};
use crate::wire::client::{FailureCode, Referred};

/// The money that the account of a row has had before this run.
pub(super) enum Funding {
    None,
    Load(Box<Referred>),
    OtherMoney,
}

/// The facts about an account that its balance and its settled entries show.
struct AccountHistory {
    has_had_money: bool,
    /// The id of its opening, if it has never had money and is not from the genesis.
    opening: Option<TransferId>,
}

/// A settlement that the rows of a batch share. Once it has run, it is true if it has included the logs of all sites.
pub(super) type SharedSettlement = OnceCell<bool>;

impl TableOpener {
    /// Returns the money that an existing account has had. Fails if the account may belong to another customer.
    pub(super) async fn find_funding(
        &self,
        from: AccountId,
        card: &Card<'_>,
        settlement: &SharedSettlement,
    ) -> Result<Funding, CommandFailure> {
        let to = card.account;
        let loaded = |paid: Referred| {
            self.check_customer(card, card.spelling.customer_of(paid.id)).map(|()| Funding::Load(Box::new(paid)))
        };
        if let Some(paid) = self.find_known_load(Some(from.home()), to).await? {
            return loaded(paid);
        }

        // The fast path: once all logs are settled, one node can show that a card is blank.
        let settle = async || self.present(to, ReadLevel::Fresh).await.is_ok_and(|fresh| fresh.not_heard.is_empty());
        let has_silent_home = !self.silent_homes.borrow().is_empty();
        let is_settled = !has_silent_home && *settlement.get_or_init(settle).await;
        if is_settled && let Ok(AccountHistory { has_had_money: false, opening: Some(id) }) = self.history(to).await {
            return self.check_opened_by(card, card.spelling.customer_of(id)).map(|()| Funding::None);
        }

        // References are unique per payer, and an earlier run may have had another payer.
        if let Some(paid) = self.find_load(Some(from.home()), to).await? {
            return loaded(paid);
        }
        self.check_opening(card).await?;
        let money = self.has_had_money(to, if is_settled { ReadLevel::Local } else { ReadLevel::Fresh }).await;
        if matches!(money, Ok(false)) {
            return Ok(Funding::None);
        }

        // The money may be the load of an import that runs at the same time.
        match self.find_load(Some(from.home()), to).await? {
            Some(paid) => loaded(paid),
            None => money.map(|_| Funding::OtherMoney),
        }
    }

    /// Returns true if an account without a load has had money. Fails if its load depends on an answer that cannot be
    /// found now.
    async fn has_had_money(&self, account: AccountId, read: ReadLevel) -> Result<bool, CommandFailure> {
        if self.loads_anyway {
            // The answer only serves a warning.
            return Ok(self.find_money(account).await.unwrap_or(false));
        }

        // Only a settlement shows the money that another site has just paid in.
        let fresh = match self.present(account, read).await {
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
        Ok(self.history(account).await?.has_had_money)
    }

    async fn history(&self, account: AccountId) -> Result<AccountHistory, ClientError> {
        const FUNDED: AccountHistory = AccountHistory { has_had_money: true, opening: None };

        let balance = self.present(account, ReadLevel::Local).await?;
        if balance.total > Amount::ZERO || balance.owed > Amount::ZERO {
            return Ok(FUNDED);
        }

        let _permit = self.searches.acquire().await;
        let mut statement = self.client.whole_statement(account, 0..u64::MAX, self.within).await?;
        let mut opening = None;
        while let Some(entry) = statement.next().await? {
            if entry.credit > Amount::ZERO {
                return Ok(FUNDED);
            }
            if entry.number == 1 {
                opening = entry.id;
            }
        }
        Ok(AccountHistory { has_had_money: false, opening })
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

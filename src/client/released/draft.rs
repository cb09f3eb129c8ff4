//! The predecessor of [`Order`](crate::client::Order), kept so that programs for earlier releases still compile.

use std::time::Duration;

use crate::client::{Client, ClientError, OneLeg, Payment};
use crate::ledger::{Details, Manner, SiteError};
use crate::types::{AccountId, Amount, NodeId, TransferId};

/// A payment or a hold whose paying part is not chosen yet. [`Client::prepare`] makes a [`Payment`] of it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[deprecated(since = "0.9.0", note = "use `Order`")]
pub struct Draft {
    /// Id of an earlier try, or `None` for a new id.
    pub id: Option<TransferId>,
    /// The account that pays.
    pub from: AccountId,
    /// The payee.
    pub to: AccountId,
    /// The site that pays. `None` stands for the account's home, or for the site that keeps the hold.
    pub site: Option<NodeId>,
    /// The amount in the smallest unit.
    pub amount: Amount,
    /// Reference, note and other details.
    pub details: Details,
    /// True if the payment is sent together with others, so that it cannot try several sites.
    pub is_in_batch: bool,
    /// True if `site` is to decide alone. It can then refund what was paid into the payer's part at that site.
    pub is_alone: bool,
}

impl Draft {
    /// Returns a draft without id, site and details.
    pub fn new(from: AccountId, to: AccountId, amount: Amount) -> Self {
        Self {
            id: None,
            from,
            to,
            site: None,
            amount,
            details: Details::default(),
            is_in_batch: false,
            is_alone: false,
        }
    }
}

/// The reason why a draft does not become a payment. Nothing was sent.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[deprecated(since = "0.9.0", note = "use `OrderError`")]
pub enum DraftError {
    /// The site cannot make this payment.
    #[error(transparent)]
    Site(#[from] SiteError),
    /// The site of the hold could not be found.
    #[error(transparent)]
    Client(#[from] ClientError),
}

impl Client {
    /// Returns the payment for a draft: out of the part of the account that its site spends.
    ///
    /// The bank is asked only for the site of a hold, and only if the payment has a reference or is in a batch.
    ///
    /// # Errors
    /// [`DraftError`].
    #[doc(hidden)]
    #[deprecated(since = "0.9.0", note = "use `Client::send` with `Order::pay(..).at(site)`")]
    pub async fn prepare(&self, draft: Draft, within: Duration) -> Result<Payment, DraftError> {
        let Draft { id, from, to, mut site, amount, details, is_in_batch, is_alone } = draft;
        let needs_one_site = site.is_none() && (is_in_batch || details.reference.is_some());
        if needs_one_site && let Some(hold) = details.from_hold {
            // Boxed, because a batch holds thousands of these futures, and few need this one.
            site = Box::pin(self.site_of_hold(hold, id, from, to, within)).await?;
        }
        let manner = Manner { is_alone, ..Manner::default() };
        let leg = OneLeg { site, manner, details: details.clone(), ..OneLeg::new(from.into(), to.into(), amount) };
        let payer = leg.part_of(from, to)?;
        Ok(Payment::new(id.unwrap_or_else(|| self.new_id_for(payer)), payer, to, amount).with(details))
    }
}

//! Cancels a payment at every site that could make it. A site *bars* the id: it refuses that id for good, unless it has
//! approved the payment already.
//!
//! 1. `cancel_each` has the id barred for each payer, and picks the result that counts.
//! 2. `bar_for_payer` chooses the sites. `one_site.rs` asks the site that the caller names or is bound to, and
//!    `all_sites.rs` asks all of them.
//! 3. `resolve_cancellations` searches the chain if the id has *expired*, which means that a site has forgotten it.
//! 4. `cancel_and_describe` adds the amounts to an approval.
//!
//! A *part* is the money of an account at one site.

mod all_sites;
mod one_site;

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;

use super::forgotten::has_expired;
use super::payer_lists::could_have_named;
use super::receipt::interrupted;
use crate::client::error::{ClientError, Outcome};
use crate::client::sites::payer::Payer;
use crate::client::{Client, Receipt};
use crate::types::{AccountId, TransferId};

/// The time limit for finding the payment in a block if a site does not respond.
pub(in crate::client) const LOOKUP_WITHIN: Duration = Duration::from_secs(3);

impl Client {
    /// Cancels a payment out of `account`, or the opening of that account, at every site.
    ///
    /// The result is a refusal if the payment will never be executed, even if a copy of the request arrives later. If a
    /// site had already approved the payment, you get that approval instead. If a site does not respond, the result is
    /// unknown, and [`Receipt::not_heard`] lists the site. [`Client::cancel_at`] needs only one site, and so does a
    /// client that the access file binds to a site, because no other site takes its payments.
    ///
    /// If the search for the entries of an approval fails, [`Receipt::outcome`] is still approved, but the receipt lacks
    /// [`Receipt::amount`], and [`Receipt::result`] is unknown. Repeat the call to get the amount.
    ///
    /// Other accounts may have used the same id for payments of their own. For a payment with several
    /// payers, see [`Client::cancel_list`].
    ///
    /// # Errors
    /// [`ClientError`] if no site responded.
    pub async fn cancel(&self, id: TransferId, account: AccountId, deadline: Duration) -> Result<Receipt, ClientError> {
        self.cancel_and_describe(id, &[account.into()], deadline).await
    }

    /// Cancels a payment at one site, whose answer is final even if other sites are unreachable. `part` is the site
    /// balance, which [`AccountId::at`] returns.
    ///
    /// A payment with a reference may have been made by [another site](crate::client::Order::at). You get its approval
    /// if a reachable node knows it, but only [`Client::cancel`] can cancel it there.
    ///
    /// # Errors
    /// As [`Client::cancel`].
    pub async fn cancel_at(&self, id: TransferId, part: AccountId, deadline: Duration) -> Result<Receipt, ClientError> {
        self.cancel_and_describe(id, &[Payer::Part(part)], deadline).await
    }

    /// Cancels an id for the payers of one payment, and completes the receipt with the entries of all its payers.
    pub(super) async fn cancel_and_describe(
        &self,
        id: TransferId,
        payers: &[Payer],
        deadline: Duration,
    ) -> Result<Receipt, ClientError> {
        let receipt = self.cancel_each(id, payers, deadline).await?;
        match (&receipt.outcome, receipt.payer) {
            (Outcome::Approved(_), Some(part)) if receipt.amount.is_none() => {
                let described = self.find_approval(id, Payer::Part(part)).await;
                Ok(described.unwrap_or(Receipt { lacks_amount: true, ..receipt }))
            }
            // Below format level 5, this payer may be in a list that the others have paid alone.
            (Outcome::Refused(_), Some(part)) if payers.len() == 1 && self.leaves_payers_out(part).await => {
                let all = self.search_id(id, payers[0], LOOKUP_WITHIN).await?;
                if could_have_named(&all, payers).is_some() { Err(ClientError::Conflict(id)) } else { Ok(receipt) }
            }
            _ => Ok(receipt),
        }
    }

    /// Cancels an id for each payer. One approval decides, and a refusal needs those of all payers.
    pub(crate) async fn cancel_each(
        &self,
        id: TransferId,
        payers: &[Payer],
        deadline: Duration,
    ) -> Result<Receipt, ClientError> {
        let results = join_all(payers.iter().map(|payer| self.bar_for_payer(id, *payer, deadline))).await;
        // The result with the lowest rank wins, so a refusal counts only if all results are refusals.
        let rank = |result: &Result<Receipt, ClientError>| match result.as_ref().map(|receipt| &receipt.outcome) {
            Ok(Outcome::Approved(_)) => 0,
            Ok(Outcome::Unknown(_)) => 1,
            Err(_) => 2,
            Ok(Outcome::Refused(_)) => 3,
        };
        results.into_iter().min_by_key(rank).unwrap_or_else(|| Ok(interrupted(id)))
    }

    /// Bars an id at all sites that `payer` includes. The outcome is unknown for [`Payer::Any`].
    async fn bar_for_payer(&self, id: TransferId, payer: Payer, deadline: Duration) -> Result<Receipt, ClientError> {
        match payer {
            Payer::Part(part) => self.bar_at_site(id, part, deadline).await,
            Payer::Account(account) => {
                // The greeting of a node says whether this client is bound to a site.
                self.check_node(account.home(), deadline).await?;
                match self.directory.bound_to().and_then(|site| account.at(site).ok()) {
                    Some(part) => self.bar_at_bound_site(id, part, deadline).await,
                    None => self.bar_at_all_sites(id, account, deadline).await,
                }
            }
            Payer::Any => Ok(interrupted(id)),
        }
    }

    /// Replaces `expired` receipts with the result of a search of the chain. These homes have forgotten the id.
    async fn resolve_cancellations(
        &self,
        id: TransferId,
        payer: Payer,
        until: Instant,
        receipts: &mut BTreeMap<AccountId, Receipt>,
    ) {
        let is_approved = receipts.values().any(Receipt::is_approved);
        let expired: Vec<_> =
            receipts.iter().filter(|(_, receipt)| has_expired(receipt)).map(|(part, _)| *part).collect();
        if is_approved || expired.is_empty() {
            return;
        }

        let ids_from_ms = if let Payer::Part(part) = payer { self.ids_from_ms(part.home()).await } else { None };
        let search = self.search_forgotten(id, payer, until.saturating_duration_since(Instant::now())).await;
        if let Some(approved) = search.as_ref().ok().and_then(|findings| findings.approval_of(payer)) {
            receipts.extend(approved.payer.map(|part| (part, approved)));
            return;
        }
        for part in expired {
            let receipt = self.receipt_without_entry(id, &self.absence(&search, part));
            receipts.insert(part, Receipt { ids_from_ms, ..receipt.by(part) });
        }
    }

    /// Finds the approval of a payment whose site does not respond. Any node may have the block.
    pub(super) async fn find_approval(&self, id: TransferId, payer: Payer) -> Option<Receipt> {
        self.search_id(id, payer, LOOKUP_WITHIN).await.ok()?.approval_of(payer)
    }
}

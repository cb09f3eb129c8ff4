//! Selects the payments for a search or a cancellation, and the nodes that can have approved them.
//!
//! A *site* is a node at which an account can pay. A *part* is the money of the account at one site.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use crate::client::{Client, ClientError, moment_after};
use crate::ledger::{Details, Found, Verdict};
use crate::types::{AccountId, AccountList, NoPart, NodeId};

/// The payments that a search or a cancellation is about. The same id may be used with several accounts, and by several
/// sites of one account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Payer {
    /// Payments out of any account.
    Any,
    /// Payments out of this account, made by any site.
    Account(AccountId),
    /// Payments out of this part of an account, made by its home alone.
    Part(AccountId),
}

impl From<AccountId> for Payer {
    fn from(account: AccountId) -> Self {
        if account.is_remote_part() { Self::Part(account) } else { Self::Account(account) }
    }
}

impl Payer {
    /// Returns the payer that a user names: an account, and possibly the site that was to pay.
    ///
    /// # Errors
    /// The site can spend nothing of the account.
    pub(crate) fn new(account: AccountId, site: Option<NodeId>) -> Result<Self, NoPart> {
        match site {
            Some(site) => account.at(site).map(Self::Part),
            None => Ok(account.into()),
        }
    }

    /// Like [`Payer::new`], for each account of a list.
    pub(crate) fn of_list(accounts: &AccountList, site: Option<NodeId>) -> Result<Vec<Self>, NoPart> {
        accounts.iter().map(|account| Self::new(account, site)).collect()
    }

    /// Returns the account that the user named, if any.
    pub(crate) fn account(self) -> Option<AccountId> {
        match self {
            Self::Any => None,
            Self::Account(account) | Self::Part(account) => Some(account),
        }
    }

    /// Returns true if payments out of `account` belong to this payer.
    pub(crate) fn includes(self, account: AccountId) -> bool {
        match self {
            Self::Any => true,
            Self::Account(whole) => account == whole || account.whole() == whole,
            Self::Part(part) => account == part,
        }
    }

    /// Returns true if `found` is an approved payment with a reference that another part may have made in place of this
    /// remote part (S10).
    pub(in crate::client) fn is_replaced_in(self, found: &Found) -> bool {
        let Self::Part(part) = self else { return false };
        let is_other_part = part.is_remote_part() && found.from != part && found.from.whole() == part.whole();
        let is_order = found.details.as_ref().is_some_and(Details::is_invoice);
        is_other_part && is_order && matches!(found.verdict, Verdict::Approved(_))
    }
}

/// Returns the accounts from which an account can pay at these sites: the account itself and its remote parts, existing
/// or not. Some names have no remote parts.
#[doc(hidden)]
pub fn parts_at(account: AccountId, sites: impl IntoIterator<Item = NodeId>) -> BTreeSet<AccountId> {
    sites.into_iter().filter_map(|site| account.at(site).ok()).chain([account]).collect()
}

impl Client {
    /// Returns the accounts that this payer can have paid from. Sites that have left the bank count, because their
    /// heirs pay from their remote parts.
    pub(in crate::client) fn parts_of(&self, payer: Payer) -> BTreeSet<AccountId> {
        match payer {
            Payer::Any => BTreeSet::new(),
            Payer::Part(part) => [part].into(),
            Payer::Account(account) => {
                parts_at(account, self.directory.homes().into_keys().chain(self.heirs().into_keys()))
            }
        }
    }

    /// Checks that the bank has a node, or had it.
    ///
    /// # Errors
    /// [`ClientError::UnknownNode`], and as [`Client::nodes`].
    pub(crate) async fn check_node(&self, node: NodeId, within: Duration) -> Result<(), ClientError> {
        if self.nodes(within).await?.contains_key(&self.directory.serving_node(node)) {
            return Ok(());
        }
        // The node may have been added since this client connected.
        let until = self.attempt.limit_to_budget(moment_after(Instant::now(), within));
        let found = self.directory.connection(Some(node), until).await;
        match found.map_err(|missing| ClientError::of(missing.error)) {
            Err(unknown @ ClientError::UnknownNode(_)) => Err(unknown),
            _ => Ok(()),
        }
    }

    /// Returns the nodes that decide about payments of this payer. `None` stands for all nodes.
    pub(in crate::client) fn deciders(&self, payer: Payer) -> Option<BTreeSet<NodeId>> {
        let parts = (payer != Payer::Any).then(|| self.parts_of(payer))?;
        Some(parts.into_iter().map(|part| self.directory.serving_node(part.home())).collect())
    }
}

//! Replaces an account, such as a lost card (C1). The request is a freeze that names the successor. The sites move the
//! money by themselves, and the client reports how far they have got.
//!
//! The *successor* is the account that takes the place of the old one. A *part* is the money of an account at one site.

use std::time::Duration;

use futures_util::future::{join, join_all};
use tokio::time::Instant;

use super::states::StateChange;
use crate::client::{Client, ClientError, Outcome, Receipt, millis};
use crate::ledger::{AccountState, Approval, LeftBehind, PartBalance, PayerBalance, WholeBalance};
use crate::types::{AccountId, Amount, NodeId, sum};
use crate::wire::client::{CallBody, ReadLevel, ReplyBody};

/// Time limit for one read of a balance. The replacement itself is decided.
const READ_WITHIN: Duration = Duration::from_secs(3);

/// The most settlements to wait for: the sites forward their money, a lender repays, and it forwards a surplus. Two more
/// bring the money of a shop to a voter (T6).
const SETTLEMENTS_MAX: usize = 5;

impl Client {
    /// Replaces `old` by `new`, at the site of `part` if the user has named one.
    pub(super) async fn replace_account(
        &self,
        old: AccountId,
        part: Option<AccountId>,
        new: AccountId,
        freeze: StateChange<'_>,
    ) -> Result<Receipt, ClientError> {
        let mut receipt = self.change_state(old, part, StateChange { successor: Some(new), ..freeze }).await?;
        let Outcome::Approved(approval) = receipt.outcome else { return Ok(receipt) };
        let site = approval.origin;

        // Both steps wait for other sites, and neither needs the result of the other.
        let is_reopened = receipt.state == Some(AccountState::Open);
        let forwarding = async { if is_reopened { None } else { self.balance_after_forwarding(old, approval).await } };
        let asking = self.add_unfrozen_sites(&mut receipt, old.whole(), approval, freeze.delivery.wait);
        let (left, ()) = join(forwarding, asking).await;

        if let Some(left) = left {
            for part in left.parts.iter().filter(|part| part.free() > part.owed) {
                let at_site = receipt.out_of_reach.entry(part.site).or_default();
                *at_site = sum([*at_site, part.free().checked_sub(part.owed).unwrap_or_default()]);
            }
            receipt.left_behind =
                Some(LeftBehind { held: left.held, owed: left.owed }).filter(|left| *left != LeftBehind::default());
            receipt.not_heard.extend(left.not_heard);
            receipt.affected_refills = left.affected_refills;
        }

        let successor = self.read_once_at(site, new, ReadLevel::Local).await;
        let money = successor.map(|balance| balance.total.checked_sub(balance.owed).unwrap_or_default());
        let is_incomplete = !receipt.not_heard.is_empty() || !receipt.out_of_reach.is_empty();
        Ok(Receipt { balance: money.map(|money| PayerBalance::new(money, is_incomplete)), ..receipt })
    }

    /// Returns the balance of an account if it is replaced, and readable. Asks `site`, or else all sites that a
    /// reopening would reach, because only its own site knows an unsettled replacement.
    pub(crate) async fn balance_if_replaced(
        &self,
        account: AccountId,
        site: Option<NodeId>,
        deadline: Duration,
    ) -> Result<Option<WholeBalance>, ClientError> {
        let began = Instant::now();
        let patience = READ_WITHIN.min(deadline / 4);
        // The first connection brings the names of the sites. If there is none, the last read reports why.
        let is_connected = self.directory.connection(None, began + patience).await.is_ok();
        let sites = match site {
            Some(site) => [site].into(),
            None if is_connected => self.deciders(crate::client::Payer::Account(account)).unwrap_or_default(),
            None => [].into(),
        };

        let read = |site| tokio::time::timeout(patience, self.read_once_at(site, account, ReadLevel::Local));
        let balances: Vec<_> = join_all(sites.into_iter().map(read)).await.into_iter().flatten().flatten().collect();
        if !balances.is_empty() {
            return Ok(balances.into_iter().find(is_replaced));
        }

        match self.whole_balance(account, ReadLevel::Local, deadline.saturating_sub(began.elapsed())).await {
            Ok(balance) => Ok(Some(balance.told).filter(is_replaced)),
            // The account is unknown, or the client may not read it.
            Err(ClientError::Failed(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns true unless `site` reports that an account is not replaced.
    pub(crate) async fn may_be_replaced(&self, site: NodeId, account: AccountId) -> bool {
        self.read_once_at(site, account, ReadLevel::Local).await.as_ref().is_none_or(is_replaced)
    }

    /// Reads the balance of a replaced account. If the replacement is settled, first waits for the sites that respond.
    async fn balance_after_forwarding(&self, old: AccountId, approval: Approval) -> Option<WholeBalance> {
        let mut last = None;
        let settlements = if approval.height.is_some() { SETTLEMENTS_MAX } else { 0 };
        for _ in 0..settlements {
            let Some(left) = self.read_once_at(approval.origin, old, ReadLevel::Fresh).await else { break };
            let is_done = |part: &PartBalance| {
                left.not_heard.contains(&part.site) || (part.settled <= part.held && part.owed == Amount::ZERO)
            };
            if left.parts.iter().all(is_done) {
                return Some(left);
            }
            last = Some(left);
        }
        if last.is_some() { last } else { self.read_once_at(approval.origin, old, ReadLevel::Local).await }
    }

    async fn read_once_at(&self, site: NodeId, account: AccountId, read: ReadLevel) -> Option<WholeBalance> {
        let ask = CallBody::WholeBalance { account, read, seen: Default::default(), within_ms: millis(READ_WITHIN) };
        match self.try_once(site, Instant::now() + READ_WITHIN, ask).await {
            Ok(ReplyBody::WholeBalance { balance, .. }) => Some(balance),
            _ => None,
        }
    }
}

fn is_replaced(balance: &WholeBalance) -> bool {
    balance.replaced_by.is_some() || balance.has_hidden_successor
}

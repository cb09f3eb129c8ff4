//! Finds out whether the chain of a node may lack blocks, for answers that do not say so themselves.

use std::time::Duration;

use tokio::time::Instant;

use crate::client::{
    Client, ClientError, FromNode, Gaps, ReadLevel, STATUS_WITHIN, Status, StatusReport, WholeBalance,
};
use crate::types::{AccountId, NodeId};
use crate::wire::client::{CallBody, ReplyBody};

/// A balance, and the reasons why it may lack payments.
pub(crate) type BalanceWithGaps = (FromNode<WholeBalance>, Option<FromNode<Gaps>>);

impl Client {
    /// Returns why the chain of a node that has just answered may lack blocks. Without a `node`, asks one that can
    /// settle, if there is any.
    pub(crate) async fn chain_gaps(&self, node: Option<NodeId>) -> Option<FromNode<Gaps>> {
        let node = match node {
            Some(node) => node,
            None => self.able_node(STATUS_WITHIN).await.or_else(|| Some(self.directory.live(None)?.node()))?,
        };
        self.gaps_at(node, Gaps::of_chain).await
    }

    /// Returns why the settled balances of a node that has just answered may lack payments that any site has approved.
    pub(crate) async fn settled_gaps(&self, node: NodeId) -> Option<FromNode<Gaps>> {
        self.gaps_at(node, Gaps::of).await
    }

    /// Returns the balance of an account, and why it may lack payments. Any unreachable site counts, because it may have
    /// lent money to an account that has never paid there before.
    pub(crate) async fn balance_with_gaps(
        &self,
        account: AccountId,
        read: ReadLevel,
        within: Duration,
    ) -> Result<BalanceWithGaps, ClientError> {
        if let Some(budget) = &self.attempt.budget {
            return self.till_balance(budget, account, read, within).await;
        }

        let (balance, misses_a_site) = self.read_whole_balance(account, read, within).await?;
        // A fresh read lists the unreachable sites itself.
        let may_have_gaps = read == ReadLevel::Settled || read == ReadLevel::Local && misses_a_site;
        let mut gaps = if may_have_gaps { self.settled_gaps(balance.node).await } else { None };

        // A till that reaches its own site must not be told that this site is unreachable.
        if let Some(till) = self.known_till()
            && gaps.as_ref().is_some_and(|gaps| gaps.not_heard.contains(&till.site))
            && self.directory.live(Some(till.site)).is_some()
        {
            gaps = self.settled_gaps(till.site).await.or(gaps);
        }
        Ok((balance, gaps))
    }

    /// Returns the gaps in the status of a node. A node that does not report its status counts as behind.
    async fn gaps_at(&self, node: NodeId, gaps_of: fn(&Status) -> Option<Gaps>) -> Option<FromNode<Gaps>> {
        let told = match self.try_once(node, Instant::now() + STATUS_WITHIN, CallBody::Status).await {
            Ok(ReplyBody::Status(status)) => gaps_of(&status)?,
            _ => Gaps { is_behind: true, ..Gaps::default() },
        };
        Some(FromNode { node, told })
    }
}

impl StatusReport {
    /// Returns the gaps of the longest chain, if all nodes that have answered are cut off or behind.
    pub(crate) fn chain_gaps(&self) -> Option<FromNode<Gaps>> {
        let best = self.believed().max_by_key(|status| (Gaps::of_chain(status).is_none(), status.height));
        best.and_then(|status| Some(FromNode { node: status.node, told: Gaps::of_chain(status)? }))
    }
}

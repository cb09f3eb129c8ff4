//! Settles the logs of all reachable sites before a command reads the books of a period.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;

use crate::client::{AccountsQuery, Client, ClientError, Gaps, ReadLevel, millis, moment_after};
use crate::types::{Height, NodeId};
use crate::wire::client::{CallBody, FailureCode, ReplyBody, State};

/// The result of settling before a read.
#[derive(Default)]
pub(crate) struct PriorSettlement {
    /// The height from which a chain has the collected entries.
    height: Height,
    /// The sites whose logs were not collected, and may have entries of the period.
    missed: BTreeSet<NodeId>,
}

impl PriorSettlement {
    /// Adds the sites that the settlement has missed to the gaps of an answer from a chain of this height.
    ///
    /// The answering node does not know these gaps if such a site is connected, for example because it hangs.
    pub(crate) fn add_gaps(&self, gaps: &mut Option<Gaps>, height: Height) {
        let is_behind = height < self.height;
        if is_behind || !self.missed.is_empty() {
            let gaps = gaps.get_or_insert_default();
            gaps.is_behind |= is_behind;
            gaps.slow.extend(&self.missed - &gaps.not_heard);
            gaps.not_heard.extend(&self.missed);
        }
    }
}

impl Client {
    /// Settles the logs of all reachable sites, at the node `at` or else at any node. Returns at once without a quorum.
    ///
    /// A settlement that fails is no error, because the settled books can still be read.
    pub(crate) async fn settle_for_period(
        &self,
        period_ms: &Range<u64>,
        at: Option<NodeId>,
        within: Duration,
    ) -> Result<PriorSettlement, ClientError> {
        self.nodes(within).await?;
        let heights = self.learn_heights(within).await;

        // The heights lack a node that is slow or far away, which gets the whole time limit here.
        let mut status = match (heights.settler(at), at) {
            (Some(status), _) => status.clone(),
            (None, Some(node)) => self.status_of(node, within).await?,
            (None, None) => self.status_of(self.own_site(within).await?, within).await?,
        };
        heights.add_settled_times(&mut status);
        let unsettled = status.sites_unsettled_in(period_ms);

        let (height, not_heard) = if status.state == State::Ready && status.can_settle() {
            match self.collect_logs(status.node, within).await {
                Ok(collected) => collected,
                // This client may neither read an account nor settle.
                Err(error) if error.has_code(FailureCode::BadCall) => return Ok(PriorSettlement::default()),
                Err(_) => (Height(0), unsettled.clone()),
            }
        } else {
            (Height(0), status.unlinked_sites())
        };
        Ok(PriorSettlement { height, missed: &not_heard & &unsettled })
    }

    /// Makes a node collect all logs. Returns the height of its chain, and the sites that did not respond.
    async fn collect_logs(&self, node: NodeId, within: Duration) -> Result<(Height, BTreeSet<NodeId>), ClientError> {
        let until = moment_after(Instant::now(), within);

        // A fresh read of any account settles without the permission `settle`, which an accountant does not need.
        let first_account = AccountsQuery { count: 1, ..AccountsQuery::default() };
        let account = match self.try_once(node, until, CallBody::Accounts(first_account)).await {
            Ok(ReplyBody::Accounts(page)) => page.accounts.first().map(|listed| listed.account),
            _ => None,
        };
        let ask = |within| match account {
            Some(account) => {
                CallBody::WholeBalance { account, read: ReadLevel::Fresh, seen: Height(0), within_ms: millis(within) }
            }
            None => CallBody::Settle { within_ms: millis(within) },
        };

        let left = until.saturating_duration_since(Instant::now());
        let (height, not_heard) = match self.ask_with_attempt_limit(Some(node), false, left, left, ask).await?.1 {
            ReplyBody::WholeBalance { balance, .. } => (balance.height, balance.not_heard),
            ReplyBody::Settled { height, not_heard } => (height, not_heard),
            _ => return Err(self.unexpected_response(node, "a height")),
        };
        self.record_height_of(node, height);
        Ok((height, not_heard))
    }
}

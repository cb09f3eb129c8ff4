//! Settles the logs of all reachable sites before a command reads the books of a period.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;

use super::closures::AcceptedClosures;
use crate::client::{
    AccountsQuery, Client, ClientError, FromNode, Gaps, PeriodReport, ReadLevel, ReportQuery, millis, moment_after,
};
use crate::types::{Height, NodeId};
use crate::wire::client::{CallBody, ClosedAdvice, FailureCode, ReplyBody, State};

/// The result of settling before a read.
pub(crate) struct PriorSettlement {
    /// The height from which a chain has the collected entries.
    height: Height,
    /// The sites that may have unsettled entries of the period, and whose logs were not collected.
    missed: BTreeSet<NodeId>,
    /// True if the node could not collect any log, although some may be needed.
    was_skipped: bool,
    /// The shops that have stopped with everything settled (V10).
    closed: BTreeSet<NodeId>,
    /// The sites among them that the caller knows to have stayed closed.
    accepted: BTreeSet<NodeId>,
    /// The advice about the other closed shops.
    advice: ClosedAdvice,
}

impl PriorSettlement {
    /// Completes the gaps of an answer about the period, from a chain of this height.
    ///
    /// The answering node does not know that the settlement has missed a site if that site is connected, for example
    /// because it hangs.
    pub(crate) fn add_gaps(&self, gaps: &mut Option<Gaps>, height: Height) {
        let mut all = gaps.take().unwrap_or_default();
        all.is_behind |= height < self.height;
        all.slow.extend(&self.missed - &all.not_heard);
        all.not_heard.extend(&self.missed);

        // Sales that wait for a limit or a replay are missing, however their shop has stopped.
        let is_only_absent = |site: &NodeId| !all.waiting.contains(site) && !all.replaying.contains(site);
        all.not_heard.retain(|site| !(self.accepted.contains(site) && is_only_absent(site)));
        all.closed = all.not_heard.intersection(&self.closed).copied().filter(is_only_absent).collect();
        all.closed_advice = (!all.closed.is_empty()).then_some(self.advice);

        // The node may have reconnected since, but its chain need not have the other logs yet.
        all.is_behind |= self.was_skipped && all == Gaps::default();
        *gaps = (all != Gaps::default()).then_some(all);
    }
}

impl Client {
    /// Settles the logs of all reachable sites, and then returns the report of a period.
    pub(crate) async fn settled_report(
        &self,
        query: &ReportQuery,
        closures: &AcceptedClosures,
        within: Duration,
    ) -> Result<FromNode<PeriodReport>, ClientError> {
        let settlement = self.settle_for_period(&query.period_ms, query.unsettled, closures, within).await?;
        let mut report = self.report(query, within).await?;
        settlement.add_gaps(&mut report.told.gaps, report.told.height);
        Ok(report)
    }

    /// Settles the logs of all reachable sites, at the client's own site or else at any node. Returns at once without a
    /// quorum. The closed shops that `closures` accepts are no gaps.
    ///
    /// A settlement that fails is no error, because the settled books can still be read.
    pub(crate) async fn settle_for_period(
        &self,
        period_ms: &Range<u64>,
        at_own_site: bool,
        closures: &AcceptedClosures,
        within: Duration,
    ) -> Result<PriorSettlement, ClientError> {
        let at = if at_own_site { Some(self.own_site(within).await?) } else { None };
        self.nodes(within).await?;
        let heights = self.learn_heights(within).await;

        // The heights lack a node that is slow or far away, which gets the whole time limit here.
        let mut status = match (heights.settler(at), at) {
            (Some(status), _) => status.clone(),
            (None, Some(node)) => self.status_of(node, within).await?,
            (None, None) => self.status_of(self.own_site(within).await?, within).await?,
        };

        let can_settle = status.state == State::Ready && status.can_settle();
        let (height, not_heard) = if can_settle {
            match self.collect_logs(status.node, within).await {
                Ok(collected) => collected,
                // This client may neither read an account nor settle.
                Err(error) if error.has_code(FailureCode::BadCall) => (status.height, BTreeSet::new()),
                Err(_) => (status.height, status.homes.keys().copied().collect()),
            }
        } else {
            (status.height, status.unlinked_sites())
        };

        // The books are read at this height or later, so the farewells count even if a voter was a block ahead.
        status.height = status.height.max(height);
        heights.add_settled_times(&mut status);
        status.clock_ms = Some(heights.latest_clock_ms(&status, self.now_ms()));

        let closed = status.unlinked_sites().into_iter().filter(|site| status.is_closed(*site)).collect();
        let accepted = closures.shops_in(&status, period_ms.end);
        let advice = if closures.within.is_some() { ClosedAdvice::Repeat } else { ClosedAdvice::Accept };

        let unsettled = &status.sites_unsettled_before(period_ms.end) - &accepted;
        let missed = &not_heard & &unsettled;
        let was_skipped = !can_settle && !unsettled.is_empty();
        Ok(PriorSettlement { height, missed, was_skipped, closed, accepted, advice })
    }

    /// Makes a node collect all logs. Returns the height of its chain, and the sites that did not respond.
    pub(crate) async fn collect_logs(
        &self,
        node: NodeId,
        within: Duration,
    ) -> Result<(Height, BTreeSet<NodeId>), ClientError> {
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

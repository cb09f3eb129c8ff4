//! Finds out whether a chain has all entries of a period (V11).
//!
//! A period that has ended is complete only if each site's log was settled after the end, by that site's clock. A node
//! learns that of an idle site only through a collection, so the first read after the end of a period starts one.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::heights::Heights;
use crate::client::{Client, ClientError, Gaps, Status, moment_after};
use crate::types::{Height, NodeId};
use crate::wire::client::State;

/// The pause before each collection, in milliseconds. A node's reading of another clock is up to three seconds old, so
/// the first collection may be too early for a period that has just ended. The mark of a limited shop is another three
/// seconds behind the readings of the voters' clocks, so the pauses add up to six seconds.
const PAUSES_MS: [u64; 9] = [0, 250, 500, 500, 750, 1_000, 1_000, 1_000, 1_000];

/// A period that ends this soon by the client's clock may have ended by the clocks of the voters.
const CLOCK_ERROR_MAX_MS: u64 = 3_600_000;

/// The gaps of a list or a statement of a period, which a node does not know because it only counts its links.
#[derive(Default)]
pub(crate) struct PeriodCheck {
    /// The height of a chain, and its gaps. `None` while the period is running.
    ended: Option<(Height, Option<Gaps>)>,
}

impl PeriodCheck {
    /// Corrects the gaps of a first page from a chain of this height.
    pub(crate) fn correct(&self, gaps: &mut Option<Gaps>, height: Height) {
        let Some((checked_height, checked_gaps)) = &self.ended else { return };
        gaps.clone_from(checked_gaps);
        if height < *checked_height {
            gaps.get_or_insert_default().is_behind = true;
        }
    }
}

impl Client {
    /// Checks a period that ends at `end_ms`. Call this before reading the first page, so that the page has all entries
    /// that the check counts on.
    pub(crate) async fn check_period(
        &self,
        end_ms: u64,
        at_own_site: bool,
        within: Duration,
    ) -> Result<PeriodCheck, ClientError> {
        if end_ms > self.now_ms().saturating_add(CLOCK_ERROR_MAX_MS) {
            return Ok(PeriodCheck::default());
        }

        let (node, heights) = self.node_for_books(at_own_site, within).await?;
        let status = self.status_for_books(node, &heights, end_ms, within).await?;
        self.record_height_of(node, status.height);
        Ok(PeriodCheck { ended: status.has_passed(end_ms).then(|| (status.height, Gaps::until(&status, end_ms))) })
    }

    /// Returns the client's own site, or else the node with the longest chain and the statuses of all voters.
    pub(super) async fn node_for_books(
        &self,
        at_own_site: bool,
        within: Duration,
    ) -> Result<(NodeId, Heights), ClientError> {
        match at_own_site {
            true => Ok((self.own_site(within).await?, Heights::default())),
            false => self.node_with_longest_chain(within).await,
        }
    }

    /// Returns the status of a node, with all that `heights` knows about settled logs. If the period has ended, first
    /// collects the logs of the connected sites that have not been heard since.
    ///
    /// Read it before the books of a period, so that these have all entries that the status shows as settled.
    pub(super) async fn status_for_books(
        &self,
        node: NodeId,
        heights: &Heights,
        end_ms: u64,
        within: Duration,
    ) -> Result<Status, ClientError> {
        let mut status = self.status_with_marks(node, heights, within).await?;

        // The other half of a till's budget is for the books themselves.
        let began = Instant::now();
        let time_limit = self.attempt.limit(moment_after(began, within)).saturating_duration_since(began) / 2;

        let mut missed = BTreeSet::new();
        for pause in PAUSES_MS.map(Duration::from_millis) {
            let unconfirmed = Gaps::until(&status, end_ms).map_or_default(|gaps| gaps.unconfirmed);
            let left = time_limit.saturating_sub(began.elapsed() + pause);
            if unconfirmed.is_subset(&missed) || left.is_zero() || status.state != State::Ready || !status.can_settle()
            {
                break;
            }

            sleep(pause).await;
            // A collection that fails is no error, because the books can still be read as incomplete.
            let Ok((_, not_heard)) = Box::pin(self.collect_logs(node, left)).await else { break };
            missed = not_heard;
            status = self.status_with_marks(node, heights, within).await?;
        }
        Ok(status)
    }

    /// Returns the status of a node, with all that `heights` knows about settled logs and the time.
    pub(super) async fn status_with_marks(
        &self,
        node: NodeId,
        heights: &Heights,
        within: Duration,
    ) -> Result<Status, ClientError> {
        let mut status = self.status_of(node, within).await?;
        heights.add_settled_times(&mut status);

        status.clock_ms = Some(heights.latest_clock_ms(&status, self.now_ms()));
        Ok(status)
    }
}

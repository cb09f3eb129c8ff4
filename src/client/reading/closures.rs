//! Decides which closed shops a report or a pay-out may do without (V10).
//!
//! A shop is *closed* if it has stopped with everything settled, and no voter has heard it since. It may still have
//! restarted offline and made sales, so only the user can say that it has stayed off.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::client::{Client, ClientError, Gaps, Status, millis};
use crate::types::NodeId;

/// The closed shops that the user trusts to have stayed off.
#[derive(Clone, Debug, Default)]
pub(crate) struct AcceptedClosures {
    /// Shops that are accepted however long ago they have stopped.
    pub(crate) shops: Vec<NodeId>,
    /// The longest time for which any other shop may have been off.
    pub(crate) within: Option<Duration>,
}

impl AcceptedClosures {
    /// Returns true if no shop can be accepted.
    pub(crate) fn is_empty(&self) -> bool {
        self.shops.is_empty() && self.within.is_none()
    }

    /// Returns the shops that may be missing from books which end at `end_ms`, or now if that is earlier.
    pub(super) fn shops_in(&self, status: &Status, end_ms: u64) -> BTreeSet<NodeId> {
        let end_ms = status.clock_ms.map_or(end_ms, |now_ms| now_ms.min(end_ms));
        let too_old = self.within.map(|within| status.sites_unsettled_before(end_ms.saturating_sub(millis(within))));
        let is_recent = |shop: &NodeId| too_old.as_ref().is_some_and(|too_old| !too_old.contains(shop));

        let mut closed = Gaps::of(status).map_or_default(|gaps| gaps.closed);
        closed.retain(|shop| self.shops.contains(shop) || is_recent(shop));
        closed
    }
}

impl Client {
    /// Returns the accepted shops that are closed now, and whose entries are all in the chain of `node`.
    pub(crate) async fn accepted_shops(
        &self,
        node: NodeId,
        closures: &AcceptedClosures,
        within: Duration,
    ) -> Result<BTreeSet<NodeId>, ClientError> {
        // The node is asked last, so that its chain is at least as long as those of the voters.
        let heights = self.learn_heights(within).await;
        let status = self.status_with_marks(node, &heights, within).await?;
        Ok(closures.shops_in(&status, u64::MAX))
    }
}

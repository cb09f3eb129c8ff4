//! Finds out whether the chain of a node may lack blocks, for answers that do not say so themselves.

use tokio::time::Instant;

use crate::client::{Client, FromNode, Gaps, STATUS_WITHIN, Status, StatusReport};
use crate::types::NodeId;
use crate::wire::client::{CallBody, ReplyBody};

fn gaps_of(status: &Status) -> Option<FromNode<Gaps>> {
    Gaps::of_chain(status).map(|told| FromNode { node: status.node, told })
}

impl Client {
    /// Returns why the chain of a node that has just answered may lack blocks. Without a `node`, asks one that can
    /// settle, if there is any. A node that does not report its status counts as behind.
    pub(crate) async fn chain_gaps(&self, node: Option<NodeId>) -> Option<FromNode<Gaps>> {
        let node = match node {
            Some(node) => node,
            None => self.able_node(STATUS_WITHIN).await.or_else(|| Some(self.directory.live(None)?.node()))?,
        };
        match self.try_once(node, Instant::now() + STATUS_WITHIN, CallBody::Status).await {
            Ok(ReplyBody::Status(status)) => gaps_of(&status),
            _ => Some(FromNode { node, told: Gaps { is_behind: true, ..Gaps::default() } }),
        }
    }
}

impl StatusReport {
    /// Returns the gaps of the longest chain, if all nodes that have answered are cut off or behind.
    pub(crate) fn chain_gaps(&self) -> Option<FromNode<Gaps>> {
        let best = self.believed().max_by_key(|status| (Gaps::of_chain(status).is_none(), status.height));
        best.and_then(gaps_of)
    }
}

//! Logs and chains of nodes, read page by page. Only one page is in memory.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::Instant;

use super::asking::MoreAnswers;
use crate::client::error::ClientError;
use crate::client::{Client, moment_after};
use crate::ledger::{Block, Entry, Extras};
use crate::types::{Height, NodeId, Seq};
use crate::wire::client::{CallBody, LogEntry, ReplyBody};

/// The unsettled entries in the log of one home, page by page.
pub struct LogPages {
    client: Client,
    node: NodeId,
    next: Option<Seq>,
    page_within: Duration,
}

/// Blocks of one node's chain, page by page.
pub struct ChainPages {
    client: Client,
    /// The node that answered first. All later pages come from the same node.
    node: Option<NodeId>,
    next: Option<Height>,
    last: Option<Height>,
    height: Option<Height>,
    page_within: Duration,
}

/// # Read logs and blocks
impl Client {
    /// Returns the entries that `node` has approved and that are not settled yet. Each page may take `page_within`.
    pub fn log(&self, node: NodeId, page_within: Duration) -> LogPages {
        LogPages { client: self.clone(), node, next: Some(Seq(1)), page_within }
    }

    /// Returns the blocks from height `from` up to `to`, or up to the newest block. Each page may take `page_within`.
    ///
    /// Without a `node`, the client prefers a node that has the greatest height that it has seen. The genesis is not
    /// included.
    pub fn chain(&self, node: Option<NodeId>, from: Height, to: Option<Height>, page_within: Duration) -> ChainPages {
        ChainPages { client: self.clone(), node, next: Some(from.max(Height(1))), last: to, height: None, page_within }
    }

    /// Returns the height of each node's chain, and the errors of nodes that did not answer. Asks all nodes at the same
    /// time, and fetches no block.
    pub(crate) async fn chain_heights(
        &self,
        deadline: Duration,
    ) -> Result<(BTreeMap<NodeId, Height>, BTreeMap<NodeId, ClientError>), ClientError> {
        let until = moment_after(Instant::now(), deadline);
        let nodes = self.nodes(deadline).await?;
        let mut heights = BTreeMap::new();
        let ask = |node| self.try_once(node, until, CallBody::Chain { from: Height(1), to: Height(0) });
        let take = |node, response| {
            heights.insert(node, height_of(&response).ok_or_else(|| self.unexpected_response(node, "its chain"))?);
            Ok(MoreAnswers::Needed)
        };
        let not_heard = self.ask_each(nodes.into_keys(), until, ask, take).await;
        Ok((heights, not_heard))
    }
}

impl LogPages {
    /// Starts with this entry.
    pub(crate) fn from(self, first: Seq) -> Self {
        Self { next: Some(first), ..self }
    }

    /// Returns the next page, or `None` after the last one.
    ///
    /// # Errors
    /// [`ClientError`]. The call can be repeated for the same page.
    pub async fn next(&mut self) -> Result<Option<Vec<Entry>>, ClientError> {
        Ok(self.next_with_extras().await?.map(|(entries, _)| entries))
    }

    /// Returns the next page with the details of its entries, or `None` after the last one.
    ///
    /// # Errors
    /// As [`LogPages::next`].
    pub async fn next_with_extras(&mut self) -> Result<Option<(Vec<Entry>, Extras)>, ClientError> {
        let Some(from) = self.next else { return Ok(None) };
        let ask = |_| CallBody::Log { from };
        let (node, response) = self.client.ask(Some(self.node), false, self.page_within, ask).await?;
        let (page, extras) = match response {
            ReplyBody::Log(page) => (page, Extras::default()),
            ReplyBody::Entries { entries, extras } => (entries, extras),
            _ => return Err(self.client.unexpected_response(node, "its log")),
        };
        // Entries that were settled meanwhile are missing, so numbers may be skipped. They must still increase.
        let first = page.first().map_or(from, |LogEntry(seq, _)| *seq);
        if first < from || page.array_windows().any(|[earlier, later]| earlier.0 >= later.0) {
            return Err(self.client.unexpected_response(node, "its log in order"));
        }
        self.next = page.last().map(|LogEntry(seq, _)| seq.next());
        let page: Vec<_> = page.into_iter().map(|entry| entry.entry(node)).collect();
        Ok(Some((page, extras)).filter(|(page, _)| !page.is_empty()))
    }
}

impl ChainPages {
    /// Returns the node that the blocks come from, once it has answered.
    pub fn node(&self) -> Option<NodeId> {
        self.node
    }

    /// Returns the height of that chain at the time of the last page.
    pub fn height(&self) -> Option<Height> {
        self.height
    }

    /// Returns the next page, or `None` after the last one.
    ///
    /// # Errors
    /// [`ClientError`]. The call can be repeated for the same page.
    pub async fn next(&mut self) -> Result<Option<Vec<Arc<Block>>>, ClientError> {
        self.boxed_next().await
    }

    fn boxed_next(&mut self) -> BoxFuture<'_, Result<Option<Vec<Arc<Block>>>, ClientError>> {
        Box::pin(async move {
            let Some(from) = self.next else { return Ok(None) };
            let to = self.last.unwrap_or(Height(u64::MAX));
            if from > to {
                return Ok(None);
            }

            let ask = CallBody::Chain { from, to };
            let (node, response) = match self.node {
                Some(node) => self.client.ask(Some(node), false, self.page_within, |_| ask.clone()).await?,
                None => self.ask_any_node(ask).await?,
            };
            let ReplyBody::Chain { height, blocks } = response else {
                return Err(self.client.unexpected_response(node, "its chain"));
            };
            self.node = Some(node);
            self.height = Some(height);
            self.client.record_height_of(node, height);

            // Callers rely on a chain without gaps, so the node's page is checked before they get it.
            let mut next = from;
            for block in &blocks {
                if block.height() != next || next > to {
                    return Err(self.client.unexpected_response(node, "blocks in order"));
                }
                next = next.next();
            }
            if blocks.is_empty() && from <= height.min(to) {
                return Err(self.client.unexpected_response(node, "blocks that it has"));
            }

            self.next = (next <= to && !blocks.is_empty()).then_some(next);
            Ok(Some(blocks).filter(|blocks| !blocks.is_empty()))
        })
    }

    /// Asks any node. If its chain is lower than the greatest height that this client has seen, asks each other node
    /// once.
    async fn ask_any_node(&self, ask: CallBody) -> Result<(NodeId, ReplyBody), ClientError> {
        let mut found = self.client.ask(None, true, self.page_within, |_| ask.clone()).await?;
        let first = found.0;
        for other in self.client.directory.direct_nodes().into_iter().filter(|node| *node != first) {
            if height_of(&found.1) >= Some(self.client.seen()) {
                break;
            }
            let until = Instant::now() + self.client.options.try_within.min(self.page_within);
            if let Ok(response) = self.client.try_once(other, until, ask.clone()).await
                && height_of(&response) > height_of(&found.1)
            {
                found = (other, response);
            }
        }
        Ok(found)
    }
}

/// Returns the height of the chain in an answer with blocks.
fn height_of(response: &ReplyBody) -> Option<Height> {
    match response {
        ReplyBody::Chain { height, .. } => Some(*height),
        _ => None,
    }
}

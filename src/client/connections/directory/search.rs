//! Searches all known addresses for a node, and explains why it is not found.
//!
//! The *given* addresses are those that the client was configured with. The *learned* ones come from the nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::time::Instant;

use super::{Directory, NotFound, no_address};
use crate::client::connections::connection::NodeConnection;
use crate::client::error::NodeError;
use crate::types::NodeId;
use crate::wire::client::{CallBody, ReplyBody};

/// Maximum number of learned addresses that are tried in addition to the given ones.
const LEARNED_MAX: usize = 32;

impl Directory {
    /// Tries all addresses at the same time until one leads to `wanted`. Includes addresses that are learned during the
    /// search.
    ///
    /// Skips the addresses in `tried`; `last` is the error of that earlier attempt. If the search fails, it returns the
    /// error with the highest [`rank`].
    pub(super) async fn search(
        &self,
        wanted: Option<NodeId>,
        mut tried: BTreeSet<String>,
        last: Option<NodeError>,
        until: Instant,
    ) -> Result<Arc<NodeConnection>, NotFound> {
        // The error that best explains the failure so far, with its rank.
        let mut best_error = last.map(|error| (rank(&error) + 1, Arc::new(error)));
        let mut unreachable = BTreeMap::new();
        let mut probes = FuturesUnordered::new();
        loop {
            for (address, expected) in self.addresses(wanted) {
                if tried.insert(address.clone()) {
                    probes.push(async move { (expected, self.probe(&address, expected, until).await) });
                }
            }

            let Some((expected, probed)) = probes.next().await else { break };
            match probed {
                Ok(connection) if wanted.is_none_or(|node| node == connection.node()) => return Ok(connection),
                Ok(_) => {}
                Err(error) => {
                    // A wrong node at one address does not mean that the wanted node is not at another.
                    let about_wanted = expected.is_some() && expected == wanted;
                    let rank = if about_wanted { rank(&error) + 1 } else { rank(&error) };
                    if let NodeError::Unreachable { address, why } = &error {
                        unreachable.insert(address.clone(), why.clone());
                    }
                    if best_error.as_ref().is_none_or(|(best_rank, _)| *best_rank < rank) {
                        best_error = Some((rank, Arc::new(error)));
                    }
                }
            }
        }

        Err(self.explain_failed_search(wanted, &tried, unreachable, best_error))
    }

    /// Returns the error of a search. `unreachable` has the reason for each address that did not answer.
    fn explain_failed_search(
        &self,
        wanted: Option<NodeId>,
        tried: &BTreeSet<String>,
        unreachable: BTreeMap<String, String>,
        mut best_error: Option<(u8, Arc<NodeError>)>,
    ) -> NotFound {
        let knows_no_node = self.homes().is_empty();
        if knows_no_node
            && tried.len() > 1
            && let Some((_, error)) = best_error.as_mut()
            && let NodeError::Unreachable { why, .. } = &**error
        {
            // No node answers at any address, so the error names all of them.
            let address = tried.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
            *error = Arc::new(NodeError::Unreachable { address, why: why.clone() });
        }
        if !knows_no_node
            && let Some(node) = wanted
            && let Some((RANK_OTHER, error)) = best_error.as_mut()
        {
            // Errors of addresses that belong to other nodes do not explain why this node is missing.
            *error = Arc::new(self.unreachable_error(node, unreachable));
        }

        // A retry is useless if the wanted node itself is incompatible, or if an incompatible node is all that was
        // found.
        let is_permanent = best_error
            .as_ref()
            .is_some_and(|(rank, _)| *rank > RANK_INCOMPATIBLE || (*rank == RANK_INCOMPATIBLE && knows_no_node));
        let error = match (best_error, wanted) {
            (Some((_, error)), _) => error,
            (None, Some(node)) => Arc::new(NodeError::NoAddress { node }),
            (None, None) => Arc::new(no_address()),
        };
        NotFound { error, is_permanent }
    }

    /// Returns the error for a node that none of the reachable addresses leads to.
    fn unreachable_error(&self, node: NodeId, mut unreachable: BTreeMap<String, String>) -> NodeError {
        let homes = self.homes();
        // The address may have been tried as a given one before another node reported that `node` is there.
        if let Some(address) = homes.get(&node).cloned().flatten()
            && let Some(why) = unreachable.remove(&address)
        {
            return NodeError::Unreachable { address, why };
        }
        unreachable.retain(|address, _| homes.values().flatten().all(|known| known != address));
        let Some(why) = unreachable.values().next().cloned() else { return NodeError::NoAddress { node } };
        NodeError::Unreachable { address: unreachable.into_keys().collect::<Vec<_>>().join(", "), why }
    }

    /// Returns the addresses that may lead to `wanted`, with the node that is expected at each.
    fn addresses(&self, wanted: Option<NodeId>) -> Vec<(String, Option<NodeId>)> {
        let mut homes = self.homes();
        let nodes = wanted.into_iter().chain(self.direct_nodes());
        let learned = nodes.filter_map(|node| Some((homes.remove(&node)??, Some(node))));
        // Any node may answer at a given address.
        let given = self.given.iter().map(|address| (address.clone(), None));
        given.chain(learned.take(LEARNED_MAX)).collect()
    }

    /// Returns a connection with the node at an address, and learns the addresses of other nodes from it.
    async fn probe(
        &self,
        address: &str,
        expected: Option<NodeId>,
        until: Instant,
    ) -> Result<Arc<NodeConnection>, NodeError> {
        let Some(connection) = self.live_at(address) else {
            return self.open(address, expected, until).await;
        };
        let soon = until.min(Instant::now() + self.connect_within);
        if let Ok(ReplyBody::Status(status)) = connection.ask(soon, |_| CallBody::Status).await {
            self.learn_status(&status);
            self.learn(connection.node(), status.homes);
        }
        Ok(connection)
    }
}

/// The [`rank`] of a node of another bank or protocol version. A retry does not resolve these errors.
const RANK_INCOMPATIBLE: u8 = 4;

/// The [`rank`] of another node at the address.
const RANK_WRONG_NODE: u8 = 2;

/// The [`rank`] of any other error.
const RANK_OTHER: u8 = 0;

/// Returns how well an error explains why a node is not found. The caller adds 1 if the error is about that very node.
fn rank(error: &NodeError) -> u8 {
    match error {
        NodeError::WrongCluster { .. } | NodeError::Version { .. } => RANK_INCOMPATIBLE,
        NodeError::WrongNode { .. } => RANK_WRONG_NODE,
        _ => RANK_OTHER,
    }
}

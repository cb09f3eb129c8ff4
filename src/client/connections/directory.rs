//! The nodes of a bank, their addresses, and one connection with each.
//!
//! Addresses are learned from the nodes themselves.

mod connecting;
mod forwarded;
mod search;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::{BoxFuture, Shared};
use tokio::time::Instant;

use super::clocks::Clocks;
use super::connection::{NodeConnection, locked};
use super::greeting::Greeter;
use super::units::KnownUnits;
use crate::client::error::NodeError;
use crate::client::short::Till;
use crate::ledger::{Fork, Lineage};
use crate::types::{Hash, NodeId};
use crate::wire::client::Status;
use crate::wire::connect::is_dial_out;

/// Time for which the client remembers that a node was silent.
const SILENT_FOR: Duration = Duration::from_secs(5);

/// Finds nodes, and keeps the connections with them.
pub(in crate::client) struct Directory {
    /// The addresses that the client was configured with.
    given: Vec<String>,
    connect_within: Duration,
    pub(in crate::client) greeter: Greeter,
    pub(in crate::client) clocks: Clocks,
    known: Mutex<KnownNodes>,
    pub(in crate::client) units: Arc<KnownUnits>,
    /// Only the clients of an HTTP server have this.
    pub(in crate::client) recent_holds: std::sync::OnceLock<crate::client::short::recent_holds::CallerHolds>,
    /// Name resolutions by address, until a caller has used their results. A resolution may take longer than one
    /// attempt to connect; the next attempt then continues with it.
    lookups: Mutex<BTreeMap<String, Lookup>>,
    /// Locks that allow one search at a time for each node. Other callers wait, and use the connection that the search
    /// finds.
    searches: Mutex<BTreeMap<Option<NodeId>, Arc<tokio::sync::Mutex<()>>>>,
    /// Like `searches`, for asking a gateway about its links.
    link_queries: Mutex<BTreeMap<NodeId, Arc<tokio::sync::Mutex<()>>>>,
}

type Lookup = Shared<BoxFuture<'static, Result<Vec<SocketAddr>, String>>>;

#[derive(Default)]
struct KnownNodes {
    /// The bank of this client: the configured one, or that of the first node that answered.
    cluster: Option<Hash>,
    /// The earlier ids of that bank.
    earlier: Vec<Fork>,
    /// All nodes of the bank, with their last known addresses.
    homes: BTreeMap<NodeId, Option<String>>,
    /// Nodes that answered at the given addresses, by address.
    at_given: BTreeMap<String, NodeId>,
    /// True if one of these nodes advertises another address, so the client may be outside the bank's network.
    is_outside: bool,
    /// True if the client talks only to the nodes at the given addresses.
    is_confined: bool,
    /// The peers with a working link, by the node that has reported them, with the time of the report.
    links: BTreeMap<NodeId, (BTreeSet<NodeId>, Instant)>,
    /// Empty unless a block has named the voters.
    voters: BTreeSet<NodeId>,
    live: BTreeMap<NodeId, Arc<NodeConnection>>,
    /// The heir of each node that has left the bank: the node that serves its customers now.
    heirs: BTreeMap<NodeId, NodeId>,
    /// Nodes that the client has given up on since their last connection, and when.
    silent: BTreeMap<NodeId, Instant>,
    /// The limited sites that the client has reached.
    limited: BTreeSet<NodeId>,
    /// The only site that takes the orders of this client.
    bound_to: Option<NodeId>,
    /// The till that this client is, by the access file of a node at a given address.
    till: Option<Till>,
}

impl KnownNodes {
    fn believes(&self, node: NodeId) -> bool {
        !self.limited.contains(&node) || self.at_given.values().any(|given| *given == node)
    }

    /// Returns true if the client may ask this node what any node knows. Other sites are on shops' networks (D3).
    fn is_central(&self, node: NodeId) -> bool {
        self.voters.is_empty() || self.voters.contains(&node) || self.at_given.values().any(|given| *given == node)
    }

    /// Returns true if the client can dial this node, or needs it for a majority.
    fn is_direct(&self, node: NodeId) -> bool {
        self.is_central(node) || self.homes.get(&node).and_then(Option::as_deref).is_some_and(|at| !is_dial_out(at))
    }
}

/// The error for a node that was not found.
pub(in crate::client) struct NotFound {
    pub(in crate::client) error: Arc<NodeError>,
    /// True if another search would not find the node either.
    pub(in crate::client) is_permanent: bool,
}

impl Directory {
    pub(in crate::client) fn new(
        given: Vec<String>,
        cluster: Option<Hash>,
        connect_within: Duration,
        greeter: Greeter,
    ) -> Self {
        let known = KnownNodes { cluster, ..KnownNodes::default() };
        let known = Mutex::new(known);
        Self {
            given,
            connect_within,
            greeter,
            clocks: Clocks::default(),
            known,
            units: Arc::default(),
            recent_holds: std::sync::OnceLock::new(),
            lookups: Mutex::default(),
            searches: Mutex::default(),
            link_queries: Mutex::default(),
        }
    }

    pub(in crate::client) fn given(&self) -> &[String] {
        &self.given
    }

    pub(in crate::client) fn confine(&self, token: &str) {
        self.greeter.own_token.get_or_init(|| token.to_owned());
        locked(&self.known).is_confined = true;
    }

    fn is_given(&self, address: &str) -> bool {
        self.given.iter().any(|given| given == address)
    }

    /// Returns the nodes that answered at the given addresses.
    pub(in crate::client) fn given_nodes(&self) -> BTreeSet<NodeId> {
        locked(&self.known).at_given.values().copied().collect()
    }

    /// Returns the node at the first given address, if it was ever reached.
    pub(in crate::client) fn first_given_node(&self) -> Option<NodeId> {
        locked(&self.known).at_given.get(self.given.first()?).copied()
    }

    /// Returns the node at the first given address. Connects with it if necessary.
    pub(in crate::client) async fn first_given(&self, until: Instant) -> Option<NodeId> {
        let address = self.given.first()?;
        match self.first_given_node().filter(|node| self.live(Some(*node)).is_some()) {
            Some(node) => Some(node),
            None => self.open(address, None, until).await.ok().map(|connection| connection.node()),
        }
    }

    pub(in crate::client) fn cluster(&self) -> Option<Hash> {
        locked(&self.known).cluster
    }

    pub(in crate::client) fn lineage(&self) -> Option<Lineage> {
        let known = locked(&self.known);
        Some(Lineage::new(known.cluster?, known.earlier.clone()))
    }

    /// Returns all nodes of the bank with their last known addresses. Empty until a node was reached.
    pub(in crate::client) fn homes(&self) -> BTreeMap<NodeId, Option<String>> {
        locked(&self.known).homes.clone()
    }

    /// Returns the voters. Empty unless a block has named them.
    pub(in crate::client) fn voters(&self) -> BTreeSet<NodeId> {
        locked(&self.known).voters.clone()
    }

    /// Returns false for a limited site whose address the client was not given (T4).
    pub(in crate::client) fn believes(&self, node: NodeId) -> bool {
        locked(&self.known).believes(node)
    }

    /// Returns true if the client has seen that a node is a limited site.
    pub(in crate::client) fn is_limited(&self, node: NodeId) -> bool {
        locked(&self.known).limited.contains(&node)
    }

    pub(in crate::client) fn bound_to(&self) -> Option<NodeId> {
        locked(&self.known).bound_to
    }

    pub(in crate::client) fn till(&self) -> Option<Till> {
        locked(&self.known).till.clone()
    }

    /// Returns true once a node was reached.
    pub(in crate::client) fn knows_nodes(&self) -> bool {
        !locked(&self.known).homes.is_empty()
    }

    /// Returns true if the bank has this node, or had it.
    pub(in crate::client) fn knows_node(&self, node: NodeId) -> bool {
        let known = locked(&self.known);
        known.homes.contains_key(&node) || known.heirs.contains_key(&node)
    }

    /// Returns the voters and the nodes at the given addresses.
    pub(in crate::client) fn central_nodes(&self) -> Vec<NodeId> {
        let known = locked(&self.known);
        known.homes.keys().copied().filter(|node| known.is_central(*node)).collect()
    }

    /// Returns the central nodes, and after them the other sites that have an address.
    pub(in crate::client) fn direct_nodes(&self) -> Vec<NodeId> {
        let known = locked(&self.known);
        let mut nodes: Vec<_> = known.homes.keys().copied().filter(|node| known.is_direct(*node)).collect();
        nodes.sort_by_key(|node| !known.is_central(*node));
        nodes
    }

    /// Returns the nodes that have left the bank, with the nodes that serve their customers now.
    pub(in crate::client) fn heirs(&self) -> BTreeMap<NodeId, NodeId> {
        locked(&self.known).heirs.clone()
    }

    /// Returns the node that serves the customers of `node`.
    pub(in crate::client) fn serving_node(&self, node: NodeId) -> NodeId {
        locked(&self.known).heirs.get(&node).copied().unwrap_or(node)
    }

    /// Returns an open connection with `wanted`, or with any node if it is `None`.
    pub(in crate::client) fn live(&self, wanted: Option<NodeId>) -> Option<Arc<NodeConnection>> {
        let mut known = locked(&self.known);
        known.live.retain(|_, connection| connection.is_live());
        match wanted {
            Some(node) => known.live.get(&node).cloned(),
            None => {
                let believed = known.live.iter().filter(|(node, _)| known.believes(**node));
                believed.min_by_key(|(node, _)| !known.is_central(**node)).map(|(_, live)| live.clone())
            }
        }
    }

    /// Returns an open connection with the node at this address.
    pub(in crate::client) fn live_at(&self, address: &str) -> Option<Arc<NodeConnection>> {
        locked(&self.known).live.values().find(|open| open.address() == address && open.is_live()).cloned()
    }

    /// Returns true if the client has recently waited for this node in vain.
    pub(in crate::client) fn was_silent(&self, node: NodeId) -> bool {
        let node = self.serving_node(node);
        locked(&self.known).silent.get(&node).is_some_and(|since| since.elapsed() < SILENT_FOR)
    }

    /// Records that a node has not answered in time, and closes its connection. A request that was sent over it would
    /// have an unknown outcome.
    pub(in crate::client) fn record_silence(&self, node: NodeId) {
        if self.was_silent(node) {
            return;
        }
        let node = self.serving_node(node);
        let mut known = locked(&self.known);
        known.silent.insert(node, Instant::now());
        if let Some(connection) = known.live.remove(&node) {
            connection.close(Arc::new(NodeError::Silent { node }));
        }
    }

    /// Returns true if no node is connected.
    pub(in crate::client) fn has_no_connection(&self) -> bool {
        self.live(None).is_none()
    }

    /// Returns true if a node may still work on a call that this client has given up.
    pub(in crate::client) fn is_behind(&self) -> bool {
        locked(&self.known).live.values().any(|connection| connection.is_behind())
    }

    /// Returns the next node to ask if `node` did not answer. The order is circular.
    pub(in crate::client) fn next_node(&self, node: Option<NodeId>) -> Option<NodeId> {
        let known = locked(&self.known);
        let nodes = || known.homes.keys().copied().filter(|other| known.is_direct(*other));
        nodes().find(|other| Some(*other) > node).or_else(|| nodes().next())
    }

    /// Records the clock and the links that a node has reported.
    pub(in crate::client) fn learn_status(&self, status: &Status) {
        if !self.believes(status.node) {
            return;
        }
        self.clocks.learn(status);
        locked(&self.known).links.insert(status.node, (status.peers_up.clone(), Instant::now()));
    }

    /// Adopts the addresses that `reporter` reported for other nodes. Keeps the addresses of connected nodes.
    pub(super) fn learn(&self, reporter: NodeId, homes: BTreeMap<NodeId, Option<String>>) {
        let mut known = locked(&self.known);
        if !known.believes(reporter) {
            return;
        }
        for (node, address) in homes {
            let certain = node == reporter || known.live.get(&node).is_some_and(|connection| connection.is_live());
            let is_given = known.at_given.values().any(|given| *given == node);
            let entry = known.homes.entry(node).or_default();
            // A shop that dials out is still at the address under which its own tills know it.
            let is_worse = is_given && address.as_deref().is_some_and(is_dial_out);
            if !certain && !is_worse && address.is_some() {
                *entry = address;
            }
        }
    }
}

fn no_address() -> NodeError {
    NodeError::Unreachable { address: "the bank".to_owned(), why: "no address was left to try in time".to_owned() }
}

pub(in crate::client) fn unknown_node(node: NodeId, homes: &BTreeMap<NodeId, Option<String>>) -> NotFound {
    let known: Vec<_> = homes.keys().map(NodeId::as_str).collect();
    let error = Arc::new(NodeError::UnknownNode { node, known: known.join(", ") });
    NotFound { error, is_permanent: true }
}

//! Opens a connection with a node, checks its greeting, and records what the greeting says about the bank.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tokio::time::{Instant, timeout_at};

use super::{Directory, Lookup, NotFound, no_address, unknown_node};
use crate::client::connections::connection::{NodeConnection, locked};
use crate::client::connections::greeting::{Greeting, Hop};
use crate::client::error::NodeError;
use crate::types::NodeId;
use crate::wire::client::Welcome;
use crate::wire::connect::{is_dial_out, look_up};
use crate::wire::delays::{self, Delay, DelayTimer};

impl Directory {
    /// Returns a connection with `wanted`, or with any node if it is `None`.
    ///
    /// Uses an existing connection if there is one, then tries the last known address of the node, then all known
    /// addresses.
    pub(in crate::client) async fn connection(
        &self,
        wanted: Option<NodeId>,
        until: Instant,
    ) -> Result<Arc<NodeConnection>, NotFound> {
        let wanted = wanted.map(|node| self.serving_node(node));
        if let Some(connection) = self.live(wanted) {
            return Ok(connection);
        }
        self.connect(wanted, until).await
    }

    /// Opens a connection. Boxed, because this large future would be a part of every call's, which are copied.
    pub(super) fn connect(
        &self,
        wanted: Option<NodeId>,
        until: Instant,
    ) -> BoxFuture<'_, Result<Arc<NodeConnection>, NotFound>> {
        Box::pin(async move {
            let _timer = wanted.map(|node| DelayTimer::start(Delay::Site(node)));

            // Searches for one node take turns, so that later callers find the connection that the first has opened.
            let search = locked(&self.searches).entry(wanted).or_default().clone();
            let Ok(_guard) = timeout_at(until, search.lock()).await else {
                let error = wanted.map_or_else(no_address, |node| NodeError::Silent { node });
                return Err(NotFound { error: Arc::new(error), is_permanent: false });
            };
            if let Some(connection) = self.live(wanted) {
                return Ok(connection);
            }

            let homes = self.homes();
            let Some(node) = wanted else { return self.search(None, BTreeSet::new(), None, until).await };
            let found = match homes.get(&node) {
                // All voters were asked, so a search would find nothing more.
                Some(Some(address)) if is_dial_out(address) => {
                    self.open(address, Some(node), until).await.map_err(|error| NotFound {
                        is_permanent: matches!(error, NodeError::Version { .. }),
                        error: Arc::new(error),
                    })
                }
                Some(Some(address)) => match self.open(address, Some(node), until).await {
                    Ok(connection) => Ok(connection),
                    Err(error) => self.search(wanted, [address.clone()].into(), Some(error), until).await,
                },
                _ => self.search(wanted, BTreeSet::new(), None, until).await,
            };

            // During the search, another node may have reported that `node` has left the bank.
            let heir = self.serving_node(node);
            if heir != node {
                return self.connection(Some(heir), until).await;
            }

            // Call a node unknown only after the search has asked all nodes: one that is behind may not know a new
            // node.
            let homes = self.homes();
            if found.is_err() && !homes.is_empty() && !homes.contains_key(&node) {
                return Err(unknown_node(node, &homes));
            }
            if found.is_err() {
                delays::note(Delay::Unreachable(node));
            }
            found
        })
    }

    /// Resolves the name in an address.
    pub(in crate::client) async fn look_up(&self, address: &str, until: Instant) -> Result<Vec<SocketAddr>, NodeError> {
        if self.greeter.pipes.get().is_some() {
            return Ok(Vec::new());
        }
        let lookup = locked(&self.lookups).entry(address.to_owned()).or_insert_with(|| begin_lookup(address)).clone();
        let found = timeout_at(until, lookup).await;
        if found.is_ok() {
            locked(&self.lookups).remove(address);
        }
        let found = found.unwrap_or_else(|_| Err("its name is not resolved yet".to_owned()));
        found.map_err(|why| NodeError::Unreachable { address: address.to_owned(), why })
    }

    /// Connects with the node at `address`. Returns an error unless it is `expected`, and belongs to this bank.
    pub(in crate::client) async fn open(
        &self,
        address: &str,
        expected: Option<NodeId>,
        until: Instant,
    ) -> Result<Arc<NodeConnection>, NodeError> {
        let direct = async { self.open_at(address, &self.look_up(address, until).await?, expected, until).await };
        let opened = self.or_forwarded(direct, address, expected, until).await?;
        Ok(self.live(Some(opened.node())).unwrap_or(opened))
    }

    /// Connects with the node at `address`, which was resolved to `found`. Always returns a new connection, so no
    /// payment is queued on it.
    pub(in crate::client) async fn open_at(
        &self,
        address: &str,
        found: &[SocketAddr],
        expected: Option<NodeId>,
        until: Instant,
    ) -> Result<Arc<NodeConnection>, NodeError> {
        let hop = Hop { forward_to: None, is_given: self.is_given(address) };
        self.open_by(address, expected, found, hop, until).await
    }

    /// Like [`Self::open_at`]. If `hop` names a node, `found` has the socket addresses of a gateway to that node.
    pub(super) async fn open_by(
        &self,
        address: &str,
        expected: Option<NodeId>,
        found: &[SocketAddr],
        hop: Hop,
        until: Instant,
    ) -> Result<Arc<NodeConnection>, NodeError> {
        if locked(&self.known).is_confined && (hop.forward_to.is_some() || !self.is_given(address)) {
            let why = "this client asks only its own node".to_owned();
            return Err(NodeError::Unreachable { address: address.to_owned(), why });
        }

        let left = until.saturating_duration_since(Instant::now());
        let within = self.connect_within.min(left);
        let opening =
            NodeConnection::open(address, found, hop, within, &self.greeter, &self.units, &self.clocks.test_clock);
        let (connection, greeting) = timeout_at(until, opening).await.unwrap_or_else(|_| {
            let why = format!("no answer within {left:.1?}");
            Err(NodeError::Unreachable { address: address.to_owned(), why })
        })?;

        let node = greeting.welcome.node;
        if let Some(expected) = expected.filter(|expected| *expected != node) {
            return Err(NodeError::WrongNode { address: address.to_owned(), expected, found: node });
        }
        self.register_connection(address, connection, greeting)
    }

    /// Keeps a new connection, and learns what its greeting says about the bank. Fails for a node of another bank.
    fn register_connection(
        &self,
        address: &str,
        connection: NodeConnection,
        greeting: Greeting,
    ) -> Result<Arc<NodeConnection>, NodeError> {
        let Greeting { welcome, further, earlier, voters, bound_to, till, clock_offset_ms, is_limited, is_distrusted } =
            greeting;
        let Welcome { node, cluster: found, homes, heirs, unit, .. } = welcome;

        let connection = {
            let mut known = locked(&self.known);
            let expected = *known.cluster.get_or_insert(found);
            if expected != found {
                return Err(NodeError::WrongCluster { address: address.to_owned(), expected, found });
            }

            let connection = Arc::new(connection);
            known.silent.remove(&node);
            if !known.live.get(&node).is_some_and(|live| live.is_live()) {
                known.live.insert(node, connection.clone());
            }
            known.limited.extend(is_limited.then_some(node));

            // The rest of the greeting describes the whole bank, so it counts only if the node is trusted.
            if is_distrusted {
                return Ok(connection);
            }
            known.bound_to = bound_to;
            self.units.learn_further(further);
            self.clocks.test_clock.learn(clock_offset_ms);
            // A node that is catching up does not know them yet.
            if !earlier.is_empty() {
                known.earlier = earlier;
            }
            if !voters.is_empty() {
                known.voters = voters;
            }
            if self.is_given(address) {
                known.at_given.insert(address.to_owned(), node);
                known.till = till;
                known.is_outside |= homes.get(&node).and_then(Option::as_deref) != Some(address);
            }
            connection
        };

        self.learn(node, homes);
        self.units.learn_own(unit);
        // Never remove an heir, because a node that is behind may not know all of them.
        locked(&self.known).heirs.extend(heirs);
        locked(&self.known).homes.insert(node, Some(connection.address().to_owned()));
        Ok(connection)
    }
}

/// Starts a name resolution, which continues if its caller stops waiting.
fn begin_lookup(address: &str) -> Lookup {
    let address = address.to_owned();
    let lookup = tokio::spawn(async move { look_up(&address).await.map_err(|error| error.to_string()) });
    lookup.map(|ended| ended.unwrap_or_else(|error| Err(error.to_string()))).boxed().shared()
}

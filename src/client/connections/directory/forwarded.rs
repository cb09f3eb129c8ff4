//! Reaches a node through another one, if its own address does not lead to it from this machine.
//!
//! Forwarding is needed behind a forwarded port or a load balancer, and for a shop behind a router (D3). A *shop* is a
//! node without a vote. A *gateway* is a node that has answered at a given address. For a shop, each voter is one, too.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::{BoxFuture, Either, join_all, select};
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, timeout, timeout_at};

use super::Directory;
use crate::client::connections::connection::{NodeConnection, SHOP_GREETING_WITHIN, locked};
use crate::client::connections::greeting::Hop;
use crate::client::error::NodeError;
use crate::types::NodeId;
use crate::wire::client::{CallBody, ReplyBody};
use crate::wire::connect::is_dial_out;

/// Time for which only the node's own address is tried. A firewall may drop that attempt without an error.
const HEAD_START: Duration = Duration::from_millis(500);

/// Time for which the client relies on what a gateway has said about its links to shops.
const LINKS_VALID_FOR: Duration = Duration::from_millis(100);

/// The time for the question of a step, after it has waited for a slow shop.
const QUESTION_WITHIN: Duration = Duration::from_secs(2);

/// Steps with a shorter time limit are in a hurry, and do without a slow shop.
const PATIENT_STEP_MIN: Duration = Duration::from_millis(1_500);

type Opened = Result<Arc<NodeConnection>, NodeError>;

impl Directory {
    /// Returns the connection that `direct` makes with the node at `address`, or else one that a gateway forwards. The
    /// error is that of `direct`, unless the node itself rejects the client, or only dials out.
    pub(in crate::client) async fn or_forwarded(
        &self,
        direct: impl Future<Output = Opened>,
        address: &str,
        expected: Option<NodeId>,
        until: Instant,
    ) -> Opened {
        let node = match expected {
            Some(node) if !self.is_given(address) => node,
            _ => return direct.await,
        };

        let mut direct = pin!(direct);
        let forwarded = || self.forwarded(node, address, until);
        match timeout(HEAD_START, &mut direct).await {
            Ok(Ok(connection)) => Ok(connection),
            Ok(Err(error)) => forwarded().await.unwrap_or(Err(error)),
            // In the bank's own network, a node that is silent for this client is silent for a gateway, too.
            Err(_) if !self.is_outside() && !self.is_shop(node) => direct.await,
            Err(_) => match select(direct, forwarded()).await {
                Either::Left((Ok(connection), _)) | Either::Right((Some(Ok(connection)), _)) => Ok(connection),
                Either::Left((Err(error), forwarded)) => forwarded.await.unwrap_or(Err(error)),
                Either::Right((_, direct)) => direct.await,
            },
        }
    }

    /// Connects with those of these sites that only dial out, for a step with the time limit `until`. Over a slow link
    /// that takes longer than most steps may (D8). Returns the new time limit of the step.
    ///
    /// A shop that is off costs no time, because no voter has a link to it. The client of a till never waits.
    ///
    /// The voter waits four seconds for the shop to connect, and the client eight for the shop's greeting. A freeze
    /// does not get this extra time, because any site can make it.
    pub(in crate::client) async fn reach_shops(&self, sites: &[NodeId], until: Instant) -> Instant {
        let began = Instant::now();
        let shops: Vec<_> = sites.iter().copied().filter(|site| self.needs_call(*site)).collect();
        if shops.is_empty() || until < began + PATIENT_STEP_MIN || self.is_at_shop() {
            return until;
        }
        let connect = |shop| self.connect(Some(shop), began + SHOP_GREETING_WITHIN);
        let has_connected = join_all(shops.into_iter().map(connect)).await.iter().any(Result::is_ok);
        let needed = if has_connected { QUESTION_WITHIN } else { HEAD_START };
        until.max(Instant::now() + needed)
    }

    /// Returns true if only a voter's call leads to a site, and the client has no connection with it.
    fn needs_call(&self, site: NodeId) -> bool {
        let dials_out = locked(&self.known).homes.get(&site).and_then(Option::as_deref).is_some_and(is_dial_out);
        dials_out && self.serving_node(site) == site && self.live(Some(site)).is_none()
    }

    fn is_at_shop(&self) -> bool {
        self.first_given_node().is_some_and(|node| self.is_shop(node))
    }

    fn is_outside(&self) -> bool {
        locked(&self.known).is_outside
    }

    fn is_shop(&self, node: NodeId) -> bool {
        let voters = &locked(&self.known).voters;
        !voters.is_empty() && !voters.contains(&node)
    }

    /// Returns the gateways to a node, with their addresses.
    fn gateways(&self, node: NodeId) -> Vec<(String, NodeId)> {
        let is_shop = self.is_shop(node);
        let known = locked(&self.known);
        let voters = known.voters.iter().filter(|voter| is_shop && !known.at_given.values().any(|at| at == *voter));
        let voters = voters.filter_map(|voter| Some((known.homes.get(voter)?.clone()?, *voter)));
        known.at_given.clone().into_iter().chain(voters).collect()
    }

    /// Tries the gateways in turn. One that is silent does not hold up the next.
    fn forwarded<'a>(&'a self, node: NodeId, address: &'a str, until: Instant) -> BoxFuture<'a, Option<Opened>> {
        Box::pin(async move {
            let mut gateways = self.gateways(node).into_iter();
            let mut attempts = FuturesUnordered::new();
            let mut failure = None;
            loop {
                attempts.extend(gateways.next().map(|(at, gateway)| self.through(at, gateway, node, address, until)));
                match timeout(HEAD_START, attempts.next()).await {
                    Ok(Some(Some(Ok(connection)))) => return Some(Ok(connection)),
                    Ok(Some(Some(Err(error @ NodeError::Version { .. })))) if is_dial_out(address) => {
                        return Some(Err(error));
                    }
                    Ok(Some(Some(Err(error)))) if is_dial_out(address) => failure = failure.or(Some(Err(error))),
                    Ok(None) => return failure,
                    Ok(Some(_)) | Err(_) => {}
                }
            }
        })
    }

    /// Tries to reach `node` through the gateway at the address `at`. Returns `None` if that is not worth trying.
    async fn through(
        &self,
        at: String,
        gateway: NodeId,
        node: NodeId,
        address: &str,
        until: Instant,
    ) -> Option<Opened> {
        let soon = until.min(Instant::now() + self.connect_within);
        // A load balancer has led to this very node before, and leads to any node next time.
        if gateway != node {
            let has_link = timeout_at(soon, self.has_link(&at, gateway, node, soon)).await;
            if has_link != Ok(Some(true)) {
                return None;
            }
        }

        let found = self.look_up(&at, until).await.ok()?;
        let hop = Hop { forward_to: Some(node), is_given: self.is_given(&at) };
        let opened = self.open_by(address, Some(node), &found, hop, until).await;
        Some(opened.map_err(|error| naming_gateway(error, gateway)))
    }

    /// Returns whether a gateway has a link to `node`, or `None` if it does not say. So a node that is down costs no
    /// further connection.
    async fn has_link(&self, at: &str, gateway: NodeId, node: NodeId, until: Instant) -> Option<bool> {
        let asked = Instant::now();
        let is_shop = self.is_shop(node);
        let query = locked(&self.link_queries).entry(gateway).or_default().clone();
        let _guard = query.lock().await;
        let report = locked(&self.known).links.get(&gateway).map(|(peers, at)| (peers.contains(&node), *at));
        let connection = match (report, self.live(Some(gateway))) {
            (Some((has_link, _)), _) if !is_shop => return Some(has_link),
            (Some((has_link, reported)), _) if asked < reported + LINKS_VALID_FOR => return Some(has_link),
            (_, Some(connection)) => connection,
            (_, None) if is_shop => self.open_at(at, &self.look_up(at, until).await.ok()?, None, until).await.ok()?,
            (_, None) => return None,
        };
        let within = until.saturating_duration_since(Instant::now());
        let ReplyBody::Status(status) = connection.ask_best_effort(CallBody::Status, within).await? else {
            return None;
        };
        self.learn_status(&status);
        self.learn(status.node, status.homes);
        Some(status.peers_up.contains(&node))
    }
}

/// Returns the error of a connection that a gateway with a link to the node was asked to forward.
fn naming_gateway(error: NodeError, gateway: NodeId) -> NodeError {
    let (address, why) = match error {
        // A gateway that cannot forward a connection answers the greeting itself.
        NodeError::WrongNode { address, .. } => (address, "the site has not called back in time".to_owned()),
        NodeError::Unreachable { address, why } => (address, why),
        error => return error,
    };
    NodeError::Unreachable { address, why: format!("{gateway} is connected to this site, but a call failed: {why}") }
}

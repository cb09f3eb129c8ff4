//! Reaches a node through another one, if its own address does not lead to it from this machine.
//!
//! That is so behind a forwarded port or a load balancer. A *gateway* is a node that has answered at a given address.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{Either, select};
use tokio::time::{Instant, timeout};

use super::Directory;
use crate::client::connection::{NodeConnection, locked};
use crate::client::error::NodeError;
use crate::types::NodeId;
use crate::wire::client::{CallBody, ReplyBody};

/// Time for which only the node's own address is tried. A firewall may drop that attempt without an error.
const HEAD_START: Duration = Duration::from_millis(500);

type Opened = Result<Arc<NodeConnection>, NodeError>;

impl Directory {
    /// Returns the connection that `direct` makes with the node at `address`, or else one that a gateway forwards. The
    /// error is that of `direct`.
    pub(in crate::client) async fn or_forwarded(
        &self,
        direct: impl Future<Output = Opened>,
        address: &str,
        expected: Option<NodeId>,
        until: Instant,
    ) -> Opened {
        let Some(node) = expected.filter(|_| !self.is_given(address)) else { return direct.await };
        let (mut direct, forwarded) = (pin!(direct), || Box::pin(self.forwarded(node, address, until)));
        match timeout(HEAD_START, &mut direct).await {
            Ok(Ok(connection)) => Ok(connection),
            Ok(Err(error)) => forwarded().await.ok_or(error),
            // In the bank's own network, a node that is silent for this client is silent for a gateway, too.
            Err(_) if !self.is_outside() => direct.await,
            Err(_) => match select(direct, forwarded()).await {
                Either::Left((Ok(connection), _)) | Either::Right((Some(connection), _)) => Ok(connection),
                Either::Left((Err(error), forwarded)) => forwarded.await.ok_or(error),
                Either::Right((None, direct)) => direct.await,
            },
        }
    }

    fn is_outside(&self) -> bool {
        locked(&self.known).is_outside
    }

    async fn forwarded(&self, node: NodeId, address: &str, until: Instant) -> Option<Arc<NodeConnection>> {
        let gateways = locked(&self.known).at_given.clone();
        for (given, gateway) in gateways {
            if self.has_link(gateway, node, until).await
                && let Ok(found) = self.look_up(&given, until).await
                && let Ok(connection) = self.open_by((address, Some(node)), (&found, Some(node)), until).await
            {
                return Some(connection);
            }
        }
        None
    }

    /// Returns true if a gateway has reported a link to `node`. So a node that is down costs no further attempt.
    async fn has_link(&self, gateway: NodeId, node: NodeId, until: Instant) -> bool {
        let reported = || locked(&self.known).links.get(&gateway).map(|peers| peers.contains(&node));
        let within = self.connect_within.min(until.saturating_duration_since(Instant::now()));
        if reported().is_none()
            && let Some(connection) = self.live(Some(gateway))
            && let Some(ReplyBody::Status(status)) = connection.ask_best_effort(CallBody::Status, within).await
        {
            self.learn_status(&status);
        }
        // A load balancer has led to this very node before, and leads to any node next time.
        gateway == node || reported() == Some(true)
    }
}

//! The survey of a node that runs release 0.4.0 or an earlier one, and lacks the call `recall`.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;

use super::SiteReport;
use crate::client::connections::connection::NodeConnection;
use crate::client::{Client, ClientError};
use crate::types::{AccountId, TransferId};
use crate::wire::client::{CallBody, Condition, Known, ReplyBody};

/// Number of ids for which a node without `recall` gets all of the time. A single order has no more.
const TRACED_MIN: usize = 16;

impl Client {
    /// Gets the facts of a survey from the status and the traces of a node.
    ///
    /// Each id is a call of its own, and may cost the node a search of its chain. If the time is too short for all ids,
    /// the node counts as silent about the rest. They must not count as new, because the node may have paid them in place
    /// of the account's home, which would then pay them again.
    pub(super) async fn recall_at_older_node(
        &self,
        connection: &NodeConnection,
        ids: &[(TransferId, AccountId)],
        until: Instant,
    ) -> Result<SiteReport, ClientError> {
        let ReplyBody::Status(status) = connection.ask(until, |_| CallBody::Status).await.map_err(ClientError::of)?
        else {
            return Err(self.unexpected_response(connection.node(), "its status"));
        };
        let condition = status.condition_of_older_node();

        let mut by_id = BTreeMap::new();
        if matches!(condition, Condition::Ready | Condition::Drained) {
            // The last call needs time for its answer, or the whole report would be lost.
            let now = Instant::now();
            let last_call = now + until.saturating_duration_since(now) / 2;

            for &(id, part) in ids {
                let reply = connection.ask(until, |_| CallBody::Trace { id }).await.map_err(ClientError::of)?;
                let ReplyBody::Traces { traces, .. } = reply else {
                    return Err(self.unexpected_response(connection.node(), "traces"));
                };
                by_id.insert((id, part), traces.iter().find(|found| found.from == part).map_or(Known::New, Known::of));

                if by_id.len() >= TRACED_MIN && Instant::now() >= last_call {
                    break;
                }
            }
        }

        Ok(SiteReport {
            condition,
            version: connection.protocol_version(),
            peers_up: status.peers_up,
            voters: BTreeSet::new(),
            by_id,
            is_believed: true,
            may_be_limited: false,
        })
    }
}

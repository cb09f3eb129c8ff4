//! The survey of a node that runs release 0.4.0 or an earlier one, and lacks the call `recall`.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;

use super::SiteReport;
use crate::client::connections::connection::NodeConnection;
use crate::client::{Client, ClientError};
use crate::types::{AccountId, TransferId};
use crate::wire::client::{CallBody, Condition, Known, ReplyBody};

/// Maximum number of ids for which a node without `recall` is asked. Each one may cost it a search of its chain.
const TRACED_MAX: usize = 16;

impl Client {
    /// Gets the facts of a survey from the status and the traces of a node.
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
            for &(id, part) in ids {
                let mut known = Known::New;
                if ids.len() <= TRACED_MAX {
                    let reply = connection.ask(until, |_| CallBody::Trace { id }).await.map_err(ClientError::of)?;
                    let ReplyBody::Traces { traces, .. } = reply else {
                        return Err(self.unexpected_response(connection.node(), "traces"));
                    };
                    known = traces.iter().find(|found| found.from == part).map_or(known, Known::of);
                }
                by_id.insert((id, part), known);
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

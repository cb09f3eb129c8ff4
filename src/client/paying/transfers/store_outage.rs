//! Ends the orders of an HTTP server at once if their home cannot write to its store.
//!
//! Callers of the HTTP API retry by themselves, and a customer may be waiting. Other clients keep asking until their
//! deadline, so that a long file outlasts a restart of Redis.

use tokio::time::Instant;

use super::{ClientOrder, RequestQueue};
use crate::client::{ClientError, NodeError};
use crate::wire::client::{CallBody, Condition, FailureCode, ReplyBody};

const CANNOT_WRITE: &str = "it cannot write to its store, so it has not accepted this attempt. Try again later.";

impl<T: ClientOrder> RequestQueue<'_, T> {
    /// Fails the orders that the home has turned away, if it reports by `until` that its store is down.
    pub(super) async fn check_home_store(&mut self, until: Instant) {
        let is_http_server = self.client.own_node.is_some();
        if !is_http_server {
            return;
        }
        let reply = self.client.try_once(self.home, until, CallBody::Recall { ids: Vec::new() }).await;
        if !matches!(reply, Ok(ReplyBody::Recalled { condition: Condition::CannotWrite, .. })) {
            return;
        }

        // An order that the home may have accepted earlier stays in doubt. The legs of a group share that state.
        let error = ClientError::NotReady(NodeError::undecided(self.home, FailureCode::Store, CANNOT_WRITE));
        for index in std::mem::take(&mut self.waiting) {
            if self.states[index].turned_away && !self.states[index].sent {
                self.fail(index, error.clone());
            } else {
                self.waiting.push_back(index);
            }
        }
    }
}

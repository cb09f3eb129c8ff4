//! The state that all steps of one order share: its time limit, and the sites that have not responded.
//!
//! An order runs on its own clone of the client, which carries this state. The functions in `reading/asking.rs` apply
//! it to every question, so a step cannot extend the order with a timeout of its own.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;
use tracing::debug;

use super::reading::asking::is_unreachable;
use super::{Client, ClientError, locked, moment_after};
use crate::types::NodeId;

/// Time after an order's deadline in which the client still gets the site's decision, and completes the receipt.
pub(super) const GRACE: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub(super) struct OrderScope {
    /// The end of the grace period, or `None` during a search that has its own limit.
    end: Option<Instant>,
    unresponsive: Arc<Mutex<BTreeSet<NodeId>>>,
    resolves_ids: bool,
}

impl Client {
    /// Returns a client for one order with this deadline.
    pub(super) fn for_order(&self, deadline: Instant) -> Self {
        self.with_scope(deadline, true)
    }

    /// Like [`Client::for_order`], for a caller who looks up expired ids itself, as `run` and the deprecated calls do.
    pub(super) fn for_order_without_lookups(&self, deadline: Instant) -> Self {
        self.with_scope(deadline, false)
    }

    fn with_scope(&self, deadline: Instant, resolves_ids: bool) -> Self {
        let scope = OrderScope { end: Some(moment_after(deadline, GRACE)), unresponsive: Arc::default(), resolves_ids };
        Self { order: Some(scope), ..self.clone() }
    }

    /// Returns true if the client looks up every id that a site has forgotten.
    pub(super) fn resolves_ids(&self) -> bool {
        self.order.as_ref().is_some_and(|scope| scope.resolves_ids)
    }

    /// Returns a client for a search that may outlast the order.
    pub(super) fn without_time_limit(&self) -> Self {
        Self { order: self.order.clone().map(|scope| OrderScope { end: None, ..scope }), ..self.clone() }
    }

    /// Returns `until`, or the end of the order if that comes first.
    pub(super) fn within_order(&self, until: Instant) -> Instant {
        self.order.as_ref().and_then(|scope| scope.end).map_or(until, |end| end.min(until))
    }

    pub(super) fn is_out_of_time(&self) -> bool {
        self.order.as_ref().and_then(|scope| scope.end).is_some_and(|end| end <= Instant::now())
    }

    /// Returns true if a site has not responded to the last question of this order.
    pub(super) fn is_unresponsive(&self, site: NodeId) -> bool {
        self.order.as_ref().is_some_and(|scope| locked(&scope.unresponsive).contains(&site))
    }

    /// Records how a question to a site has ended. A site that answers with a failure has responded.
    pub(super) fn record_response(&self, site: NodeId, error: Option<&ClientError>) {
        let Some(scope) = &self.order else { return };
        let mut unresponsive = locked(&scope.unresponsive);
        match error.filter(|error| is_unreachable(error)) {
            Some(error) if unresponsive.insert(site) => debug!(%site, %error, "a site is unreachable"),
            Some(_) => {}
            None => _ = unresponsive.remove(&site),
        }
    }
}

//! The state of one request: its time limits, and the sites that have not responded.
//!
//! All other fields of a [`Client`] outlive its requests. The steps of a request include public reads, so they get its
//! [`Attempt`] with their handle of the client. The functions in `reading/asking.rs` apply it to every question, so a
//! step cannot extend the request with a timeout of its own.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;
use tracing::debug;

use super::reading::asking::is_unreachable;
use super::{Client, ClientError, locked, moment_after};
use crate::types::NodeId;
use crate::wire::reach::{Awaited, Budget};

/// Time after an order's deadline in which the client still gets the site's decision, and completes the receipt.
pub(super) const GRACE: Duration = Duration::from_secs(5);

/// An attempt at a request. The default is that of a plain read, which has only the time limit in its arguments.
#[derive(Clone, Default)]
pub(super) struct Attempt {
    /// The end of an order's grace period, or `None` during a search that has its own limit.
    end: Option<Instant>,
    /// The limit of all waiting for other sites, if a till has sent the request to its site's HTTP server (A10).
    pub(super) budget: Option<Budget>,
    /// The budget of a till's order that only another site can decide. Only its extended end applies.
    forwarding_budget: Option<Budget>,
    /// The greatest height that the server has returned to that till, also for requests without a budget.
    pub(super) seen_by_till: Option<Arc<AtomicU64>>,
    /// The sites that have not responded to their last question. All steps of an order share them.
    unresponsive: Option<Arc<Mutex<BTreeSet<NodeId>>>>,
    /// The time of the lost approvals that all orders of this handle repeat (R19).
    pub(super) repeated_ms: Option<u64>,
    /// True if those approvals were refills.
    pub(super) repeats_refill: bool,
}

impl Attempt {
    /// Returns `until`, or the end of the order if that comes first.
    pub(super) fn limit(&self, until: Instant) -> Instant {
        self.ends().fold(until, Instant::min)
    }

    pub(super) fn is_out_of_time(&self) -> bool {
        self.ends().any(|end| end <= Instant::now())
    }

    fn ends(&self) -> impl Iterator<Item = Instant> {
        self.end.into_iter().chain(self.forwarding_budget.as_ref().map(Budget::extended_end))
    }

    /// Returns the site that answers a request with a budget.
    pub(super) fn own_site(&self) -> Option<NodeId> {
        self.budget.as_ref().map(|budget| budget.site)
    }

    /// Returns the budget if `node` is the till's own site, which applies it to its own waits.
    pub(super) fn budget_at(&self, node: NodeId) -> Option<&Budget> {
        self.budget.as_ref().filter(|budget| budget.site == node)
    }

    /// Returns the budget if `node` is another site than the till's.
    pub(super) fn budget_for_forwarding_to(&self, node: NodeId) -> Option<&Budget> {
        self.budget.as_ref().or(self.forwarding_budget.as_ref()).filter(|budget| budget.site != node)
    }

    /// Returns true if the request may still wait for an answer of this site.
    pub(super) fn may_ask(&self, site: NodeId) -> bool {
        self.budget.as_ref().is_none_or(|budget| budget.allows(Awaited::Site(site)))
    }

    /// Returns `until`, or the end of a running budget if that comes first.
    pub(super) fn limit_to_budget(&self, until: Instant) -> Instant {
        let end = self.budget.as_ref().map(Budget::end).filter(|end| *end > Instant::now());
        end.map_or(until, |end| end.min(until))
    }

    /// Returns true if a site has not responded to the last question of this order.
    pub(super) fn is_unresponsive(&self, site: NodeId) -> bool {
        self.unresponsive.as_ref().is_some_and(|sites| locked(sites).contains(&site))
    }

    /// Records how a question to a site has ended. A site that answers with a failure has responded.
    pub(super) fn record_response(&self, site: NodeId, error: Option<&ClientError>) {
        let Some(unresponsive) = &self.unresponsive else { return };
        let mut unresponsive = locked(unresponsive);
        match error.filter(|error| is_unreachable(error)) {
            Some(error) if unresponsive.insert(site) => debug!(%site, %error, "a site is unreachable"),
            Some(_) => {}
            None => _ = unresponsive.remove(&site),
        }
    }
}

impl Client {
    /// Returns a handle for the steps that need this change of the attempt.
    pub(super) fn with_attempt(&self, change: impl FnOnce(&mut Attempt)) -> Self {
        let mut client = self.clone();
        change(&mut client.attempt);
        client
    }

    /// Returns a handle for one order with this deadline.
    pub(super) fn for_order(&self, deadline: Instant) -> Self {
        self.with_attempt(|attempt| {
            attempt.end = Some(moment_after(deadline, GRACE));
            attempt.unresponsive = Some(Arc::default());
        })
    }

    /// Returns a handle for a search that may outlast the order.
    pub(super) fn without_time_limit(&self) -> Self {
        self.with_attempt(|attempt| {
            attempt.end = None;
            attempt.budget = None;
            attempt.forwarding_budget = None;
        })
    }

    /// Returns a handle for a question that may outlast the order's deadline, but not its budget.
    pub(super) fn without_deadline(&self) -> Self {
        self.with_attempt(|attempt| attempt.end = None)
    }

    /// Lets another site decide the order of a till, whose own site has neither the hold nor the account.
    pub(crate) fn forward_for_till(&mut self) {
        self.attempt.forwarding_budget = self.attempt.budget.take();
    }

    /// Returns the budget of a till's request, if `site` decides it, and is not the till's own site.
    pub(super) fn forwarding_budget(&self, site: NodeId) -> Option<&Budget> {
        self.attempt.budget_for_forwarding_to(site)?;
        self.attempt.budget_for_forwarding_to(self.directory.serving_node(site))
    }

    /// Returns true if a till's site knows that it cannot reach the deciding one.
    pub(super) fn is_known_unreachable(&self, site: NodeId) -> bool {
        self.forwarding_budget(site).is_some_and(|budget| budget.signal.now().rules_out(site))
    }

    /// Returns a handle for work that outlives the request.
    pub(crate) fn detached(&self) -> Self {
        self.with_attempt(|attempt| *attempt = Attempt::default())
    }
}

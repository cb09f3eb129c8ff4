//! The signal and the budget that end a till's waiting for other sites (A10).
//!
//! The Ledger publishes what its site can [`Reach`]. Each request of a till has a [`Budget`], which the HTTP server
//! starts, and which the client and the service apply to every wait for another site or for a block. A wait ends when
//! the budget does, or as soon as the signal shows that it is useless. The request then goes on with what this site has.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::{Either, select};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use crate::ledger::home::{BUDGET_MS, WAIT_MS_MAX};
use crate::types::{Height, NodeId};

const BUDGET: Duration = Duration::from_millis(BUDGET_MS);

/// The service that a node gives its tills.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Readiness {
    /// The node has stopped, has a new store, or must hear its peers first.
    #[default]
    Unavailable,
    /// The node answers reads from its store, but approves nothing yet.
    Starting,
    ReadySince(Instant),
}

/// The help that a site can expect from the others now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Reach {
    pub(crate) readiness: Readiness,
    /// False while the site is offline or far behind.
    pub(crate) expects_blocks: bool,
    pub(crate) is_far_behind: bool,
    pub(crate) unreachable: BTreeSet<NodeId>,
    pub(crate) round_trip: Duration,
    pub(crate) height: Height,
}

impl Reach {
    /// Returns true if asking this site is useless. At the start, a slow connection looks like a dead one.
    pub(crate) fn rules_out(&self, site: NodeId) -> bool {
        self.readiness != Readiness::Starting && self.unreachable.contains(&site)
    }

    pub(crate) fn is_catching_up(&self) -> bool {
        self.is_far_behind || self.readiness == Readiness::Starting
    }
}

/// The [`Reach`] of one node. Only its Ledger sets it. It is shared, because a question would cost each request two
/// messages, and could not wake those that already wait.
#[derive(Default)]
pub(crate) struct ReachSignal {
    reach: Mutex<Reach>,
    changed: Notify,
}

impl ReachSignal {
    pub(crate) fn now(&self) -> MutexGuard<'_, Reach> {
        self.reach.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn publish(&self, reach: Reach) {
        let mut current = self.now();
        if *current != reach {
            *current = reach;
            drop(current);
            self.changed.notify_waiters();
        }
    }
}

/// An event for which a till's request depends on other sites.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Awaited {
    /// A new block.
    Block,
    /// The block at this height.
    Height(Height),
    /// The answer of this site.
    Site(NodeId),
}

/// The time for which one request of a till may wait for other sites.
#[derive(Clone)]
pub(crate) struct Budget {
    /// The till's own site.
    pub(crate) site: NodeId,
    pub(crate) signal: Arc<ReachSignal>,
    pub(crate) arrived: Instant,
}

impl Budget {
    /// Returns the arrival of the request, or the time at which the node became ready if that is later.
    pub(crate) fn began(&self) -> Instant {
        match self.signal.now().readiness {
            Readiness::ReadySince(ready) => ready.max(self.arrived),
            Readiness::Starting => Instant::now(),
            Readiness::Unavailable => self.arrived,
        }
    }

    pub(crate) fn end(&self) -> Instant {
        self.began() + BUDGET
    }

    /// Returns the end of the wait for an order that only another site can decide.
    pub(crate) fn extended_end(&self) -> Instant {
        self.began() + Duration::from_millis(WAIT_MS_MAX)
    }

    /// Returns true if the request may still wait for this event.
    pub(crate) fn allows(&self, awaited: Awaited) -> bool {
        let has_time = Instant::now() < self.end();
        let reach = self.signal.now();

        let is_starting = reach.readiness == Readiness::Starting;
        match awaited {
            Awaited::Site(site) if site == self.site => true,
            Awaited::Site(site) => has_time && !reach.rules_out(site),
            Awaited::Block => has_time && (is_starting || reach.expects_blocks),
            Awaited::Height(height) => has_time && !is_starting && reach.expects_blocks && reach.height < height,
        }
    }

    /// Waits for as long as [`Budget::allows`] it.
    pub(crate) async fn wait_for(&self, awaited: Awaited) {
        loop {
            // A change between the check and the wait must not be missed.
            let changed = self.signal.changed.notified();
            if !self.allows(awaited) {
                return;
            }
            let _ = timeout_at(self.end(), changed).await;
        }
    }

    /// Runs `work`, which depends on this event. Returns `None` if the request may not wait for it any longer.
    pub(crate) async fn limit<T>(&self, awaited: Awaited, work: impl Future<Output = T>) -> Option<T> {
        if matches!(awaited, Awaited::Site(site) if site == self.site) {
            return Some(work.await);
        }
        if !self.allows(awaited) {
            return None;
        }

        match select(pin!(work), pin!(self.wait_for(awaited))).await {
            Either::Left((output, _)) => Some(output),
            Either::Right(_) => None,
        }
    }
}

//! Collects what an order has waited for, so that a node can explain a slow one in its log. None of it is sent.
//!
//! The HTTP server polls each order inside [`collect`], and the order's steps [`note`] their delays. Anywhere else, such
//! as in a user's program, a note has no effect.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use crate::types::NodeId;

/// The shortest wait that helps to explain a slow order.
pub(crate) const NOTABLE: Duration = Duration::from_millis(100);

/// Something that an order has waited for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Delay {
    /// An earlier attempt of the same order, or the node's other work.
    Turn,
    Disk,
    /// Funds from other sites, or the settlement that shows whether there are any.
    Funds,
    Settlement,
    /// A connection to this site, or its answer.
    Site(NodeId),
    /// A site to which no connection could be made.
    Unreachable(NodeId),
}

pub(crate) type Delays = BTreeSet<Delay>;

thread_local! {
    /// The delays of the order that this thread is polling.
    static CURRENT: RefCell<Option<Delays>> = const { RefCell::new(None) };
}

/// Calls `poll`, and adds the delays that it notes to `delays`.
pub(crate) fn collect<T>(delays: &mut Delays, poll: impl FnOnce() -> T) -> T {
    let outer = CURRENT.replace(Some(std::mem::take(delays)));
    let output = poll();
    *delays = CURRENT.replace(outer).unwrap_or_default();
    output
}

pub(crate) fn note(delay: Delay) {
    // A timer may be dropped while its thread ends, when nothing collects any more.
    let _ = CURRENT.try_with(|current| current.borrow_mut().as_mut().map(|delays| delays.insert(delay)));
}

/// A wait in progress. Dropping it notes the delay if that was [`NOTABLE`], so a wait that is cancelled counts too.
pub(crate) struct DelayTimer {
    delay: Delay,
    began: Instant,
}

impl DelayTimer {
    pub(crate) fn start(delay: Delay) -> Self {
        Self { delay, began: Instant::now() }
    }
}

impl Drop for DelayTimer {
    fn drop(&mut self) {
        if self.began.elapsed() >= NOTABLE {
            note(self.delay);
        }
    }
}

//! Tells the roles that take orders whether this voter is *suspended*: another voter has reported a restore, and no
//! majority is connected to contradict it (B11).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The reason in the status of a suspended voter, which clients also show for an order that it has turned away.
pub(crate) const SUSPENDED: &str = "\
this node takes no new orders, because another voter reports that the bank was restored, and no majority can be \
reached. It resumes when a majority connects. If the restore is real, stop this node, keep its store, and recover its \
payments with paxbank members lost";

/// State that only the network sets. It is shared, because asking the network would cost each order two messages.
#[derive(Clone, Default)]
pub(crate) struct Suspension(Arc<AtomicBool>);

impl Suspension {
    pub(crate) fn is_active(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// Begins or ends the suspension. Returns true if that is a change.
    pub(crate) fn set(&self, is_active: bool) -> bool {
        self.0.swap(is_active, Ordering::Relaxed) != is_active
    }
}

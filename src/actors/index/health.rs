//! The health of the index, for the status and for monitors. A node makes payments with a reference only while its
//! index is usable.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use crate::actors::shared::time_left::BlockProgress;

/// Time in which a start opens a small index. Until then, the status does not mention it.
const OPENED_WITHIN: Duration = Duration::from_secs(1);

/// The state of an index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum IndexState {
    /// The index is being opened, or lacks blocks that it reads from the store, since this time. It has no progress while
    /// it is being opened.
    Building(Instant, Option<BlockProgress>),
    Usable,
    /// The index cannot be used, for this reason.
    Failed(String),
}

/// Reads the state of an index.
#[derive(Clone)]
pub(crate) struct IndexHealth {
    pub(super) state: watch::Receiver<IndexState>,
    pub(super) paid_twice: Arc<AtomicU64>,
}

impl IndexHealth {
    /// Returns the number of settled payments whose reference another site had used for the same account (S11).
    pub(crate) fn paid_twice(&self) -> u64 {
        self.paid_twice.load(Ordering::Relaxed)
    }

    /// Returns true if the index is usable. Waits for one that has just begun to open.
    pub(crate) async fn is_usable(&self) -> bool {
        let mut state = self.state.clone();
        let since = match *state.borrow() {
            IndexState::Building(since, _) => since,
            ref other => return *other == IndexState::Usable,
        };
        let opened = tokio::time::timeout_at(since + OPENED_WITHIN, state.wait_for(|now| *now == IndexState::Usable));
        matches!(opened.await, Ok(Ok(_)))
    }

    /// Returns the reason why the node makes no payments with a reference.
    pub(crate) fn trouble(&self) -> Option<String> {
        const EFFECT: &str = "payments with a reference, refunds and statements fail here";
        match &*self.state.borrow() {
            IndexState::Building(since, progress) if since.elapsed() >= OPENED_WITHIN => {
                let progress = progress.map_or_default(|progress| format!(" ({})", progress.text()));
                Some(format!("its index is being built: {EFFECT} until that is done{progress}"))
            }
            IndexState::Failed(reason) => {
                Some(format!("its index cannot be used ({reason}): {EFFECT} until the cause is fixed"))
            }
            IndexState::Building(..) | IndexState::Usable => None,
        }
    }
}

//! The state of a connection that its actor, its tasks and the Listener share. The Listener reads the activity when it
//! has to close an idle client.
//!
//! The *window* limits the calls that are read and not answered yet. A call holds its share until it is answered.

use std::cell::Cell;
use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use crate::service::{QUESTION, WINDOW};
use crate::wire::access::identity::Fingerprint;
use crate::wire::client::{Call, TRANSFERS_MAX};

/// The window, the activity and the `hello` of one connection.
pub(crate) struct Pulse {
    /// Limits the size of the client's open calls.
    pub(in crate::service) window: Arc<Semaphore>,
    greeted: Cell<bool>,
    /// True if this node does not serve the client, and only copies its bytes to and from another node (D3).
    forwarded: Cell<bool>,
    /// Newest version of the protocol that the client speaks.
    newest: Cell<u32>,
    /// Fingerprint of the client's token.
    token: Cell<Option<Fingerprint>>,
    last_active: Cell<Instant>,
}

impl Pulse {
    /// Returns the activity of a new connection.
    pub(in crate::service) fn new() -> Self {
        Self {
            window: Arc::new(Semaphore::new(WINDOW)),
            greeted: Cell::new(false),
            forwarded: Cell::new(false),
            newest: Cell::new(0),
            token: Cell::new(None),
            last_active: Cell::new(Instant::now()),
        }
    }

    /// Records that a call arrived, or that the client has accepted replies.
    pub(super) fn record_activity(&self) {
        self.last_active.set(Instant::now());
    }

    /// Records that a call has arrived, and returns its share of the window.
    pub(super) fn wait_for_room(&self, call: &Call) -> impl Future<Output = OwnedSemaphorePermit> + use<> {
        self.record_activity();
        // Each request for the Ledger counts as 1. Any other call, such as a read, has the fixed size `QUESTION`.
        let size = call.ask.row().route.requests_len().map_or(QUESTION, |count| count.clamp(1, TRANSFERS_MAX));
        let room = self.window.clone().acquire_many_owned(u32::try_from(size).unwrap_or(u32::MAX));
        async { room.await.expect("nobody closes the window") }
    }

    pub(super) fn set_newest_version(&self, newest: u32) {
        self.newest.set(newest);
    }

    pub(in crate::service) fn newest_version(&self) -> u32 {
        self.newest.get()
    }

    /// Keeps the first token. A client that repeats its `hello`, for the clock or the units, sends none.
    pub(in crate::service) fn set_token(&self, token: Option<&str>) {
        self.token.set(self.token().or(token.map(|token| Fingerprint::of(token.as_bytes()))));
    }

    pub(in crate::service) fn token(&self) -> Option<Fingerprint> {
        self.token.get()
    }

    pub(super) fn set_greeted(&self) {
        self.greeted.set(true);
    }

    pub(super) fn set_forwarded(&self) {
        self.forwarded.set(true);
    }

    pub(crate) fn is_forwarded(&self) -> bool {
        self.forwarded.get()
    }

    /// Returns true if the client has sent `hello`.
    pub(crate) fn greeted(&self) -> bool {
        self.greeted.get()
    }

    /// Returns since when the connection is idle, or `None` if a call is open.
    pub(crate) fn quiet_since(&self) -> Option<Instant> {
        (self.window.available_permits() == WINDOW).then(|| self.last_active.get())
    }
}

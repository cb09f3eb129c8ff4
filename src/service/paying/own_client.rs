//! The node's own client, which repeats the sales that a restored bank has lost (B8).
//!
//! A bank that is restored from a backup may lack the last approvals of a shop. When the shop returns with a new store,
//! its process reads them from the old store, and sends them again as a client. The connection recognizes that client
//! by its token.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::service::failure;
use crate::types::Height;
use crate::wire::access::identity::Fingerprint;
use crate::wire::client::{Failure, FailureCode};
use crate::wire::remarks::REPEATING;

/// A client in the process of the node, which has all rights there.
#[derive(Debug)]
pub(crate) struct OwnClient {
    token: Fingerprint,
    /// True while no other client may send orders. A new sale could spend the money of a lost one.
    goes_first: AtomicBool,
    /// The height at which the bank had all approvals of the old store again.
    repeated_all_at: OnceLock<Height>,
}

impl OwnClient {
    pub(crate) fn new(token: &str, goes_first: bool) -> Self {
        Self {
            token: Fingerprint::of(token.as_bytes()),
            goes_first: goes_first.into(),
            repeated_all_at: OnceLock::new(),
        }
    }

    /// Lets all clients send orders from now on.
    pub(crate) fn let_others_in(&self) {
        self.goes_first.store(false, Ordering::Relaxed);
    }

    pub(crate) fn set_repeated_all_at(&self, height: Height) {
        self.repeated_all_at.get_or_init(|| height);
    }

    pub(in crate::service) fn repeated_all_at(&self) -> Option<Height> {
        self.repeated_all_at.get().copied()
    }

    pub(in crate::service) fn has_token(&self, token: Option<Fingerprint>) -> bool {
        token == Some(self.token)
    }

    /// Checks that the client with this token may send an order now.
    pub(in crate::service) fn check_turn(&self, token: Option<Fingerprint>) -> Result<(), Failure> {
        match self.goes_first.load(Ordering::Relaxed) && !self.has_token(token) {
            true => Err(failure(FailureCode::NotReady, REPEATING)),
            false => Ok(()),
        }
    }
}

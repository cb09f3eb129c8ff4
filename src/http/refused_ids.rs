//! Remembers the ids of requests that may have been refused before a site saw them.
//!
//! A site refuses every later copy of an id that it has refused. But a refund whose sale is not found, or a sale of a
//! card that exists, ends in the client. A copy that the network has delayed could then still pay.

use std::collections::VecDeque;
use std::sync::Mutex;

use super::new_payment::NewPayment;
use crate::client::locked;
use crate::types::{ClientName, TransferId};

/// Maximum number of remembered ids. The oldest one is forgotten first.
const IDS_MAX: usize = 4_096;

/// An id, and the client that has chosen it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct CallerId {
    id: TransferId,
    client: Option<ClientName>,
}

impl CallerId {
    /// Returns the id of a payment, if the client can refuse that payment by itself.
    pub(super) fn if_refusable(payment: &NewPayment, client: Option<ClientName>) -> Option<Self> {
        payment.id.filter(|_| payment.is_short() || payment.open).map(|id| Self { id, client })
    }
}

#[derive(Default)]
pub(super) struct RefusedIds(Mutex<VecDeque<CallerId>>);

impl RefusedIds {
    pub(super) fn contains(&self, id: CallerId) -> bool {
        locked(&self.0).contains(&id)
    }

    pub(super) fn insert(&self, id: CallerId) {
        let mut ids = locked(&self.0);
        if ids.len() == IDS_MAX {
            ids.pop_front();
        }
        ids.push_back(id);
    }
}

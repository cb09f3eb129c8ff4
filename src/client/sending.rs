//! Sends one request, and replaces its id if the home rejects the time in it.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::{Client, ClientError, ClockLead, Receipt};
use crate::ledger::Action;
use crate::types::{NodeId, TransferId};

/// Maximum number of ids for one request. The clocks are known by then.
const IDS_MAX: usize = 4;

/// Time limit for reading the clocks of the nodes.
const CLOCKS_WITHIN: Duration = Duration::from_secs(1);

impl Client {
    /// Generates an id like [`Client::new_id_for`], whose 80 bits after the time are made from random ones by `bits`.
    #[cfg(feature = "cli")]
    pub(crate) fn new_id_with(&self, home: NodeId, bits: impl FnOnce(u128) -> u128) -> TransferId {
        let random = super::locked(&self.entropy).wide();
        self.directory.clocks.generate_id(Some(home), bits(random))
    }

    /// Sends a request with `send`, which gets its id and the remaining time, until its home accepts the id.
    ///
    /// If the home rejects the time in the id, the client reads the clocks of the nodes, passes them to
    /// `report_clocks`, and generates a new id. An id that the user has `given` is never replaced.
    pub(crate) async fn send_with_valid_id<F: Future<Output = Result<Receipt, ClientError>>>(
        &self,
        (id, given): (&Cell<TransferId>, bool),
        order: Action,
        within: Duration,
        send: impl Fn(TransferId, Duration) -> F,
        report_clocks: impl Fn(&BTreeMap<NodeId, ClockLead>),
    ) -> Result<Receipt, ClientError> {
        let (began, account) = (Instant::now(), order.account());
        let (mut ids_used, mut left) = (1, within);
        loop {
            let result = send(id.get(), left).await;
            left = within.saturating_sub(began.elapsed());
            // A home that is not ready is asked until the deadline. An earlier error means that the home rejected the
            // time in the id.
            let is_time_rejected = matches!(result, Err(ClientError::NotReady(_))) && !left.is_zero();
            if !is_time_rejected || given || ids_used == IDS_MAX {
                let receipt = result?;
                let payer = receipt.payer.unwrap_or(account);
                return self.resolve_if_expired(receipt, (id.get(), payer), Some(order), left).await;
            }
            ids_used += 1;
            let report = timeout(CLOCKS_WITHIN, self.status()).await;
            report_clocks(&report.map_or_else(|_| BTreeMap::new(), |report| report.unwrap_or_default().clocks));
            // By the clock of the home that rejected the id. For a payment out of a hold, that may be another site.
            // Only the time changes, because the other bits may have a meaning to the caller.
            id.set(self.directory.clocks.generate_id(None, id.get().into()));
            left = within.saturating_sub(began.elapsed());
        }
    }
}

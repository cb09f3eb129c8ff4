//! The deadline and the other terms that all steps of sending an order share.

use std::time::Duration;

use tokio::time::Instant;

use super::forgotten::IdResolver;
use crate::client::moment_after;
use crate::ledger::Wait;

/// The purpose of sending an attempt. Each variant allows less than the one before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Intent {
    Pay,
    /// The attempt must not pay any more, but its site may still allow a new try (R22).
    Overdue,
    /// The caller only wants to end the earlier attempts.
    GiveUp,
}

/// The terms on which an order is sent. They pass through all steps as one value, until `transfers.rs` builds a call.
#[derive(Clone, Copy)]
pub(crate) struct Delivery {
    pub(crate) wait: Wait,
    pub(crate) until: Instant,
    /// True if the sites refuse what they have not decided by then. Otherwise they may decide later.
    pub(crate) is_enforced: bool,
    /// True if all legs are made, or none.
    pub(crate) together: bool,
    pub(crate) intent: Intent,
    /// True if each site decides a batch in order, until a payment would have to wait. That payment and the site's later
    /// ones are *deferred*: they end with the error `busy`. It needs `calls_in_flight` of 1.
    pub(crate) is_at_once: bool,
    pub(in crate::client) resolver: IdResolver,
    /// True if receipts have the balance of the payers.
    pub(in crate::client) tells_balance: bool,
    /// True if receipts have the payers and the payees (Q6).
    pub(in crate::client) tells_accounts: bool,
}

impl Delivery {
    /// Returns the terms of independent legs whose deadline begins now.
    pub(crate) fn new(wait: Wait, deadline: Duration) -> Self {
        Self {
            wait,
            until: moment_after(Instant::now(), deadline),
            intent: Intent::Pay,
            is_enforced: true,
            together: false,
            is_at_once: false,
            resolver: IdResolver::Caller,
            tells_balance: false,
            tells_accounts: false,
        }
    }

    /// Returns the same terms for a group, or for independent legs.
    pub(crate) fn together(self, together: bool) -> Self {
        Self { together, ..self }
    }

    /// Returns the same terms without a deadline for the sites.
    pub(crate) fn without_deadline(self) -> Self {
        Self { is_enforced: false, ..self }
    }

    /// Returns the same terms with this intent, unless they already allow less.
    pub(crate) fn limited_to(self, intent: Intent) -> Self {
        Self { intent: self.intent.max(intent), ..self }
    }

    pub(crate) fn left(self) -> Duration {
        self.until.saturating_duration_since(Instant::now())
    }
}

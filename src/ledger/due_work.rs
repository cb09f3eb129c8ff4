//! The state of a home's sweeps and refills, for its status.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::types::{AccountId, NodeId};

/// The sweeps and refills of one home that are due, and are not made yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct DueWork {
    /// The number of accounts that wait for their turn. A million take some minutes.
    pub waiting: u64,
    /// The time for which accounts have waited without any progress, in milliseconds. It grows while the home is cut
    /// off or drained, or lacks the clocks of the voters.
    pub late_ms: u64,
    /// The expired accounts that cannot be emptied now.
    pub sweeps: Overdue,
    /// The accounts that cannot be refilled now.
    pub refills: Overdue,
    /// Sites that are not heard, and whose money a refill has counted as the chain had it (F3).
    pub not_heard: BTreeSet<NodeId>,
}

impl DueWork {
    /// Returns true if there is nothing to report.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// Accounts for which the home tries again and again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Overdue {
    /// The number of accounts.
    pub count: u64,
    /// An example of these accounts with its reason, if the client may read it.
    pub example: Option<(AccountId, OverdueReason)>,
}

/// The reason why a sweep or a refill cannot be made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum OverdueReason {
    /// The account of the rule is closed.
    #[error("the account that gets the rest is closed")]
    RestClosed,
    /// The money is at a site that is off, or has not sent it.
    #[error("the money is at another site, which has not sent it")]
    MoneyElsewhere,
    /// The source of the refill has too little.
    #[error("its source has too little")]
    SourceEmpty,
    /// The source of the refill is frozen, closed or expired.
    #[error("its source is frozen, closed or expired")]
    SourceNotOpen,
    /// The account is replaced, and its refill cannot move to the successor.
    #[error("it is replaced, and its refill cannot move; stop it, and set one for the new account")]
    Replaced,
    /// The home is a limited site, which makes no refills, and keeps half of its entries for sales.
    #[error("the limits of its home do not allow it")]
    SiteLimit,
    /// A reason of a later version.
    #[error("a later version of paxbank knows the reason")]
    #[serde(other)]
    Other,
}

impl OverdueReason {
    /// Returns the stable, machine-readable name of the reason.
    pub fn code(self) -> &'static str {
        match self {
            Self::RestClosed => "rest_closed",
            Self::MoneyElsewhere => "money_elsewhere",
            Self::SourceEmpty => "source_empty",
            Self::SourceNotOpen => "source_not_open",
            Self::Replaced => "replaced",
            Self::SiteLimit => "site_limit",
            Self::Other => "other",
        }
    }
}

//! The answer to `recall`: whether a node can decide requests now, and what it remembers of some ids.
//!
//! Several sites can spend from one account. So before a client repeats a request at another site, it asks whether one
//! of them has decided it already (S10).

use serde::{Deserialize, Serialize};

use crate::ledger::refusal::Refusal;
use crate::ledger::{Found, Verdict};

/// Maximum number of ids in one `recall`.
pub const RECALLED_MAX: usize = 2_048;

/// The ability of a node to decide new requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Condition {
    /// The node decides all requests.
    Ready,
    /// The node has given away the money of accounts that have remote parts, and takes none back.
    Drained,
    /// The node has not caught up yet.
    Starting,
    /// The store of the node accepts no writes.
    CannotWrite,
    /// The node has stopped, or is leaving the bank. Conditions of later versions are read as this one.
    #[serde(other)]
    Stopped,
}

/// A node's memory of an id for one account. Of the answers of several sites, the greatest one counts (S10).
///
/// This is no outcome, because it may not be durable yet. It tells a client where to repeat its request.
///
/// The order of the variants matters: if several sites know an id, the client prefers the site with the greatest one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Known {
    /// The node has not seen the id.
    New,
    /// The id is older than the node's memory. The chain has the request if it was approved.
    Forgotten,
    /// The node refuses the id, which may belong to another site: it was cancelled, or the node lacks the hold.
    Barred,
    /// The node has refused the request.
    Refused,
    /// The request waits for money.
    Pending,
    /// The node has approved the request.
    Approved,
}

impl Known {
    /// Returns the class of an outcome.
    pub(crate) fn of(found: &Found) -> Self {
        match &found.verdict {
            Verdict::Approved(_) => Self::Approved,
            Verdict::Pending => Self::Pending,
            Verdict::Refused(grounds) => match grounds.refusal() {
                Refusal::Expired => Self::Forgotten,
                Refusal::Cancelled | Refusal::NotHeld => Self::Barred,
                _ => Self::Refused,
            },
        }
    }
}

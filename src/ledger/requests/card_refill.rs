//! The periodic refills that the replacement of a lost card affects (C17).

use serde::{Deserialize, Serialize};

use crate::types::AccountId;

/// A refill into a replaced card, or out of that card or its successor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CardRefill {
    /// The account that is refilled, if the client may read it.
    pub account: Option<AccountId>,
    /// True if the card pays the refill, and false if it gets the refill.
    pub is_paid_by_card: bool,
    /// The reason why the refill does not follow the card, and so is no longer paid. `None` if it follows.
    pub obstacle: Option<RefillObstacle>,
}

/// The reason why a refill does not follow a replaced card.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum RefillObstacle {
    /// A stolen shop can name any card as the successor.
    #[error("only a limited site has made the replacement")]
    Unconfirmed,
    /// One home decides a refill.
    #[error("the new card has another home site")]
    OtherHome,
    /// The successor is the refill's other account.
    #[error("the new card would refill itself")]
    SameAccount,
    /// An account has at most one refill.
    #[error("the new card has its own refill")]
    OwnRefill,
    /// A pack account has no refill.
    #[error("the new card has packs")]
    HasPacks,
    /// Somebody may have set a second refill meanwhile.
    #[error("it has missed a whole period since the replacement")]
    MissedPeriod,
    /// A reason of a later version.
    #[error("of a reason that only a later version of paxbank knows")]
    #[serde(other)]
    Other,
}

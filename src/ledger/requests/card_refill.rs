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
    /// No full node has confirmed the replacement. A stolen shop could name any card as the successor.
    #[error("only a limited site has made the replacement")]
    Unconfirmed,
    /// The successor has another home than the refill's other account, so no single node could decide the refill.
    #[error("the new card has another home site")]
    OtherHome,
    /// The successor is the refill's other account, so it would pay itself.
    #[error("the new card would refill itself")]
    SameAccount,
    /// The successor already has a refill, and cannot have two.
    #[error("the new card has its own refill")]
    OwnRefill,
    /// The successor has packs, which exclude a refill.
    #[error("the new card has packs")]
    HasPacks,
    /// The refill has missed a whole period, in which an operator may have set another one.
    #[error("it has missed a whole period since the replacement")]
    MissedPeriod,
    /// The node has a later version, and has sent an unknown reason.
    #[error("of a reason that only a later version of paxbank knows")]
    #[serde(other)]
    Other,
}

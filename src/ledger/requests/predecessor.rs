//! The cards whose place a card has taken, as the preparation of an order needs them (C12, C13).

use crate::ledger::entries::encumbrances::HoldId;
use crate::types::AccountId;

/// A card that another one has replaced, directly or through further cards.
#[derive(Clone, Debug)]
pub(crate) struct Predecessor {
    pub(crate) old: AccountId,
    /// The card that has replaced `old` directly.
    pub(crate) new: AccountId,
    /// The open holds that `old` pays.
    pub(crate) holds: Vec<HoldId>,
    /// True if the unsettled log shows that `new` was in use before the replacement.
    pub(crate) is_merged_in_log: bool,
    /// The time at which the unsettled log first moves the money of `old` to `new`.
    pub(crate) logged_ms: Option<u64>,
}

//! The sites that a change of an account's state has not reached.

use std::collections::BTreeSet;

use serde::Serialize;

use super::Digits;
use crate::client::Receipt;
use crate::types::{Amount, NodeId};

/// The limits of an approved change of an account's state.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = Reach))]
pub(crate) struct ReachJson {
    /// Sites that may not know yet that the account is frozen or closed, that could not be asked to reopen it, or that a
    /// pay-out has not reached.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) not_heard: BTreeSet<NodeId>,
    /// The money that these sites can pay or advance until they know of the freeze. Absent if that is unknown, or if
    /// the caller may not read the account.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) can_still_pay: Option<Amount>,
    /// `can_still_pay` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    can_still_pay_text: Option<Digits>,
    /// Present if the account is still frozen or closed, because a site that did that has not reopened it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) still_frozen: bool,
}

impl ReachJson {
    /// Returns the limits of an approval.
    pub(super) fn of(Receipt { not_heard, can_still_pay, still_frozen, .. }: &Receipt) -> Self {
        Self {
            not_heard: not_heard.clone(),
            can_still_pay: *can_still_pay,
            can_still_pay_text: can_still_pay.map(Digits),
            still_frozen: *still_frozen,
        }
    }

    /// Returns true if a reopening must be repeated when the missing sites respond.
    pub(crate) fn is_incomplete(&self) -> bool {
        self.still_frozen && !self.not_heard.is_empty()
    }
}

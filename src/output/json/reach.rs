//! The sites that a change of an account's state has not reached, and the refills that a replacement affects.

use std::collections::BTreeSet;

use serde::Serialize;

use super::Digits;
use crate::client::Receipt;
use crate::ledger::{CardRefill, RefillObstacle};
use crate::types::shell::paxbank;
use crate::types::{AccountId, Amount, NodeId};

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
    /// After a replacement: the accounts that the new card refills.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "http", schema(required = false))]
    pub(crate) now_refills: Vec<AccountId>,
    /// After a replacement: the refills that do not follow the card, and are no longer paid.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "http", schema(required = false))]
    pub(crate) stranded_refills: Vec<StrandedRefillJson>,
}

/// A periodic refill that does not follow a replaced card.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = StrandedRefill))]
pub(crate) struct StrandedRefillJson {
    /// The account that is no longer refilled. Absent if the caller may not read it.
    #[serde(skip_serializing_if = "Option::is_none")]
    account: Option<AccountId>,
    /// The reason: `unconfirmed`, `other_home`, `same_account`, `own_refill`, `has_packs` or `missed_period`.
    #[cfg_attr(feature = "http", schema(value_type = String))]
    code: RefillObstacle,
    /// The reason and the remedy, for people.
    pub(crate) message: String,
}

impl StrandedRefillJson {
    /// Returns `None` for a refill that follows its card.
    pub(crate) fn of(&CardRefill { account, is_paid_by_card, obstacle }: &CardRefill) -> Option<Self> {
        let code = obstacle?;
        let stop = account.map(|account| format!("{} --stop", paxbank("refill").arg(account)));
        let advice = match (code, stop) {
            (RefillObstacle::Unconfirmed, _) => {
                "If the new card is the customer's, repeat this replacement at head office.".to_owned()
            }
            (_, None) => "Run paxbank doctor at head office to find it.".to_owned(),
            (_, Some(stop)) if is_paid_by_card => {
                format!("Set it again with a payer of the same home site, or stop it: {stop}")
            }
            (_, Some(stop)) => format!("Set one for the new card if it needs one, and stop the old one: {stop}"),
        };

        let name = account.map_or_else(|| "another account".to_owned(), |account| account.to_string());
        let message = format!("The refill of {name} does not follow the card, because {code}. {advice}");
        Some(Self { account, code, message })
    }
}

impl ReachJson {
    /// Returns the limits of an approval.
    pub(super) fn of(Receipt { not_heard, can_still_pay, still_frozen, affected_refills, .. }: &Receipt) -> Self {
        let following = affected_refills.iter().filter(|refill| refill.obstacle.is_none());
        Self {
            not_heard: not_heard.clone(),
            can_still_pay: *can_still_pay,
            can_still_pay_text: can_still_pay.map(Digits),
            still_frozen: *still_frozen,
            now_refills: following.filter_map(|refill| refill.account).collect(),
            stranded_refills: affected_refills.iter().filter_map(StrandedRefillJson::of).collect(),
        }
    }

    /// Returns true if a reopening must be repeated when the missing sites respond.
    pub(crate) fn is_incomplete(&self) -> bool {
        self.still_frozen && !self.not_heard.is_empty()
    }
}

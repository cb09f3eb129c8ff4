//! The packs of a pack account, as a balance reports them (P3).

use serde::{Deserialize, Serialize};

use crate::ledger::entries::calendar::ZoneName;
use crate::ledger::entries::schedule::End;
use crate::types::{Amount, sum};

/// The credits of a pack account that expire on one date.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Pack {
    /// The first moment at which the credits have expired, in milliseconds since 1970. `None` if they never expire.
    pub expires_ms: Option<u64>,
    /// The credits that are left, including held ones. Credits that will repay a debt count as spent.
    pub left: Amount,
    /// True if that moment has come, by the time of the node. The credits can be spent until they are swept.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_expired: bool,
}

impl Pack {
    /// Returns the last day on which the credits are valid in a time zone, as `YYYY-MM-DD`, or `None` if they never
    /// expire.
    pub fn valid_through(&self, zone: &ZoneName) -> Option<String> {
        zone.last_day_before(self.expires_ms?)
    }

    /// Returns true if the credits are still valid, and will have expired at `limit_ms`.
    pub(crate) fn expires_by(&self, limit_ms: u64) -> bool {
        !self.is_expired && self.expires_ms.is_some_and(|expires_ms| expires_ms <= limit_ms)
    }

    /// Returns the credits in all of these packs.
    pub(crate) fn total<'a>(packs: impl IntoIterator<Item = &'a Self>) -> Amount {
        sum(packs.into_iter().map(|pack| pack.left))
    }

    /// Returns what is left of packs if their account has only this `total`. The earliest ones are spent first.
    pub(in crate::ledger) fn cut_to(earliest_first: impl DoubleEndedIterator<Item = Self>, total: Amount) -> Vec<Self> {
        let mut uncovered = total;
        let mut packs = Vec::new();
        for pack in earliest_first.rev() {
            // Advances are no credits of the customer.
            if uncovered == Amount::ZERO || End::from(pack.expires_ms) == End::OF_ADVANCES {
                break;
            }
            packs.push(Self { left: pack.left.min(uncovered), ..pack });
            uncovered = uncovered.saturating_sub(pack.left);
        }

        packs.reverse();
        packs
    }
}

//! How soon the Ledger has its records written, and its entries settled. These rules have no IO.
//!
//! The records of one call of the home share a write. They begin as [`Urgency::Now`], or as [`Urgency::Later`] if they
//! belong to a block that no other role waits for. Each action of the call may change that:
//!
//! | action | urgency afterwards | reason |
//! |---|---|---|
//! | an answer, or anything else that waits for the write | `Now` | a client or a peer waits |
//! | the notice that a block is applied | unchanged | the block is durable at a majority (R3) |
//! | a settlement of the own log that begins at once | `Soon` in place of `Now` | its vote follows, and shares the write |
//!
//! An entry that nobody waits for is settled by its age:
//!
//! | node | age of the oldest entry | step |
//! |---|---|---|
//! | a shop | the maximum, less the beat and a margin | it asks a voter to collect its log on the next beat (D9) |
//! | a shop | the maximum | it asks for a settlement at once, because the beat has failed |
//! | any other node, or a shop whose maximum is too short for a beat | the maximum, or less if its peers are far away | it asks for a settlement |

use std::time::Duration;

use crate::ledger::HomeAction;
use crate::ledger::effect::Urgency;
use crate::paxos::liaison::BEAT;

/// Time for the request of a shop, and for the round that follows the beat.
const BEAT_MARGIN: Duration = Duration::from_millis(200);

/// Returns the urgency of a write after an action that waits for it.
pub(super) fn urgency_with(urgency: Urgency, action: &HomeAction) -> Urgency {
    if matches!(action, HomeAction::Applied { .. }) { urgency } else { Urgency::Now }
}

/// Returns the urgency of a write that a block of this home's own entries follows.
pub(super) fn urgency_before_vote(urgency: Urgency) -> Urgency {
    if urgency == Urgency::Now { Urgency::Soon } else { urgency }
}

/// Returns the age at which a shop asks for the next beat, or `None` if its entries cannot wait for one.
pub(super) fn age_for_beat(age_max: Duration) -> Option<Duration> {
    age_max.checked_sub(BEAT + BEAT_MARGIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn d9_age_and_beat_together_stay_below_the_maximum_age() {
        assert_eq!(age_for_beat(Duration::from_secs(2)), Some(Duration::from_millis(100)));
        assert_eq!(age_for_beat(Duration::from_secs(1)), None);
    }
}

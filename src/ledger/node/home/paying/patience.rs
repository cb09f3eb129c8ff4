//! The time for which an order waits for other sites, before this site decides it with what it has (A2, A10).
//!
//! An order that may be approved locally passes these stages. Any other order has only the first and the last one.
//!
//! | Stage | End | Reason to go on waiting |
//! |---|---|---|
//! | patience | 1.5 s, or 5 s | Another site may change the result. |
//! | budget | 2.6 s after the request's arrival | The whole price cannot be paid here, not even with an advance. |
//! | extension | 7.6 s after the request's arrival | The chain also shows enough money at a connected site. |
//! | over | | None |
//!
//! The extension does not depend on the measured round trip, because a large block can fill a fast connection at any
//! moment. An order stops waiting in any stage when its site turns out to be offline or far behind.

use super::AdmittedOrder;
use crate::ledger::{Deadline, Leg};

/// The time for which a site expects the answers of other sites, and so lends nothing, in milliseconds.
pub(crate) const PATIENCE_MS: u64 = 1_500;

/// Like [`PATIENCE_MS`], for an order without a fixed price, and for the refund of another shop's sale.
const LONG_PATIENCE_MS: u64 = 5_000;

/// The time for all waiting of a till's request.
pub(crate) const BUDGET_MS: u64 = 2_600;
const _: () = assert!(PATIENCE_MS < BUDGET_MS);

/// The longest wait of a till. A refund that has searched for its whole budget still has its patience.
pub(crate) const WAIT_MS_MAX: u64 = BUDGET_MS + LONG_PATIENCE_MS;

/// The time before its deadline that an order keeps for its decision and its answer.
const ANSWER_MS: u64 = 1_000;

/// The shortest time for which an order awaits a move. Near peers have no measured timeout.
const MOVE_WAIT_MS_MIN: u64 = 250;
const _: () = assert!(MOVE_WAIT_MS_MIN < PATIENCE_MS);

/// The time for the writes of two blocks, which a peer timeout may not cover.
const WRITES_MS: u64 = 100;

/// A stage in the table above.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::ledger::node::home) enum Stage {
    #[default]
    Patience,
    Budget,
    Extension,
    Over,
}

/// The ends of an order's stages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Stages {
    pub(super) patience_ends: Deadline,
    budget_ends: Deadline,
    extension_ends: Deadline,
}

impl Stages {
    /// Returns the stages of an order that begins to wait `now`.
    pub(super) fn new(order: &AdmittedOrder<'_>, now: Deadline, deadline: Deadline) -> Self {
        let left_ms = deadline.0.saturating_sub(now.0);
        let patience_ms = patience_ms(order);

        if !order.is_alone() {
            let can_stop_waiting = patience_ms == LONG_PATIENCE_MS || !order.legs.iter().all(Leg::is_simple);
            let end = if can_stop_waiting { after(now, patience_ms.min(left_ms / 2)) } else { Deadline::NEVER };
            return Self::ending_at(end);
        }

        // The patience protects the float, so it counts from now, whatever the request has waited for before.
        let arrived = order.legs[0].arrived.unwrap_or(now);
        let latest = after(now, waiting_ms_max(left_ms));
        let patience_ends = after(now, patience_ms).min(latest);
        Self {
            patience_ends,
            budget_ends: after(arrived, BUDGET_MS).clamp(patience_ends, latest),
            extension_ends: after(arrived, WAIT_MS_MAX).clamp(patience_ends, latest),
        }
    }

    /// Returns the stages of an order that has only its patience.
    pub(super) fn ending_at(end: Deadline) -> Self {
        Self { patience_ends: end, budget_ends: end, extension_ends: end }
    }

    /// Returns the stage at this time, and its end.
    pub(super) fn at(&self, now: Deadline) -> (Stage, Deadline) {
        let ends = [
            (Stage::Patience, self.patience_ends),
            (Stage::Budget, self.budget_ends),
            (Stage::Extension, self.extension_ends),
        ];
        ends.into_iter().find(|(_, end)| now < *end).unwrap_or((Stage::Over, Deadline::NEVER))
    }
}

/// Returns the time from which an order asks all sites for its money, and not only the richest ones (S5).
pub(super) fn hedge_time(order: &AdmittedOrder<'_>, now: Deadline, deadline: Deadline) -> Deadline {
    after(now, patience_ms(order).min(deadline.0.saturating_sub(now.0) / 2) / 3)
}

/// Returns the time at which an order stops awaiting a move, and starts a collection (S13).
///
/// The opening and the move take two round trips, and a third one behind another block. The order waits for that third
/// one only as far as its patience then still has room for a collection, so that a lost request causes no advance.
pub(super) fn move_wait_end(now: Deadline, peer_timeout_ms: u64, stages: &Stages, deadline: Deadline) -> Deadline {
    let left_ms = |end: Deadline| end.0.saturating_sub(now.0);
    let patience_ms = PATIENCE_MS.min(left_ms(stages.patience_ends)).min(left_ms(deadline) / 2);
    let round_trips = |count: u64| peer_timeout_ms.saturating_mul(count);

    let shortest_ms = round_trips(2).saturating_add(WRITES_MS).min(patience_ms);
    let with_room_ms = round_trips(3).min(patience_ms.saturating_sub(round_trips(2)));
    let near_ms = MOVE_WAIT_MS_MIN.min(patience_ms / 3);
    after(now, shortest_ms.max(with_room_ms).max(near_ms))
}

/// Returns how much of the time until its deadline a till's order may wait, so that it is not refused as too late.
pub(crate) fn waiting_ms_max(left_ms: u64) -> u64 {
    left_ms.saturating_sub(ANSWER_MS).max(left_ms / 2)
}

fn patience_ms(order: &AdmittedOrder<'_>) -> u64 {
    let waits_long = order.legs.iter().any(|leg| !leg.price.is_fixed()) || order.refunds_for_other_shop();
    if waits_long { LONG_PATIENCE_MS } else { PATIENCE_MS }
}

fn after(time: Deadline, ms: u64) -> Deadline {
    Deadline(time.0.saturating_add(ms))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::Manner;
    use crate::ledger::node::home::tests::request;

    /// Returns the ends of the stages of a till's sale that has arrived at the time 0.
    fn ends(waits_from: u64, deadline: u64) -> Vec<u64> {
        let plain = Leg::plain(request(1, "B", 150), Deadline(deadline));
        let legs = [Leg { manner: Manner::default().alone(), arrived: Some(Deadline(0)), ..plain }];
        let stages = Stages::new(&AdmittedOrder::new(&legs), Deadline(waits_from), Deadline(deadline));

        let next = |now: &u64| Some(stages.at(Deadline(*now)).1.0).filter(|end| *end < u64::MAX);
        std::iter::successors(Some(waits_from), next).skip(1).collect()
    }

    #[test]
    fn the_extension_lasts_until_the_longest_wait_of_a_till() {
        assert_eq!(ends(0, 10_000), [1_500, 2_600, 7_600]);
        assert_eq!(ends(0, 60_000), [1_500, 2_600, 7_600]);
    }

    #[test]
    fn earlier_waits_use_up_the_budget_but_not_the_patience() {
        assert_eq!(ends(500, 10_000), [2_000, 2_600, 7_600]);
        assert_eq!(ends(2_600, 10_000), [4_100, 7_600]);
    }

    #[test]
    fn s13_the_wait_for_a_move_leaves_room_for_a_collection_where_the_patience_allows_it() {
        let stages = Stages::ending_at(Deadline::NEVER);
        let wait_ms = |timeout_ms, deadline| move_wait_end(Deadline(0), timeout_ms, &stages, Deadline(deadline)).0;

        let waits = [0, 50, 200, 330, 500, 4_000].map(|timeout_ms| wait_ms(timeout_ms, 10_000));
        assert_eq!(waits, [250, 250, 600, 840, 1_100, 1_500]);
        assert_eq!([0, 200].map(|timeout_ms| wait_ms(timeout_ms, 900)), [150, 450], "a short deadline");
    }

    #[test]
    fn all_stages_end_before_the_deadline() {
        assert_eq!(ends(0, 6_000), [1_500, 2_600, 5_000]);
        assert_eq!(ends(0, 1_000), [500]);
    }
}

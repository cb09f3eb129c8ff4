//! The invariants of the pending orders. Debug builds compare the indexes with the orders after each step.

use std::collections::{BTreeMap, BTreeSet};

use super::PendingOrders;
use crate::ledger::Deadline;
use crate::ledger::node::home::ArrivalNumber;
use crate::ledger::node::home::invariants::CHECKED_MAX;

impl PendingOrders {
    /// Panics if an index lacks a row of a pending order, or has any other row.
    pub(in crate::ledger::node::home) fn assert_invariants(&self) {
        if self.orders.len().max(self.by_id.len()) <= CHECKED_MAX {
            self.assert_ids();
            self.assert_needs();
            self.assert_time_limits();
        }
    }

    /// Panics in a debug build unless the order is pending. Release builds ignore a change to a missing order.
    #[track_caller]
    pub(super) fn debug_assert_pending(&self, number: ArrivalNumber) {
        debug_assert!(self.orders.contains_key(&number), "invariant: order {number} is not pending");
    }

    /// R10: a retry finds its order by the id of any payer.
    fn assert_ids(&self) {
        let mut by_id = BTreeMap::new();
        for (&number, pending) in &self.orders {
            for (leg, share) in pending.order.shares() {
                let key = (share.request.from, share.request.id);
                if let Some((other, _)) = by_id.insert(key, (number, leg)) {
                    assert_eq!(other, number, "invariant R10: two pending orders have {key:?}");
                }
            }
        }
        assert_eq!(self.by_id, by_id, "invariant R10: by_id differs from the pending orders");
    }

    /// S5: other sites are asked for the money that the orders need.
    fn assert_needs(&self) {
        let mut by_need = BTreeMap::new();
        for (&number, pending) in &self.orders {
            by_need.extend(pending.needs.iter().map(|need| ((need.account, need.id, number), need.amount)));
        }
        assert_eq!(self.by_need, by_need, "invariant S5: by_need differs from the pending orders");
    }

    /// R10, A2, S5, S13: each time limit has a timer, until the home has acted on it.
    fn assert_time_limits(&self) {
        for (timer, index) in self.by_time.iter().enumerate() {
            let times = self.orders.iter().map(|(number, pending)| (pending.timers[timer], *number));
            let running: BTreeSet<_> = times.filter(|(time, _)| *time < Deadline::NEVER).collect();
            assert_eq!(*index, running, "invariant: by_time[{timer}] differs from the pending orders");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind};

    use super::super::{AdmittedOrder, AwaitedMove, Need, Stages, TimeLimits};
    use super::*;
    use crate::ledger::Leg;
    use crate::ledger::node::home::tests::request;

    /// Returns one order, with the number 1 and a row in each index.
    fn one_order() -> PendingOrders {
        let request = request(1, "B", 150);
        let limits =
            TimeLimits { deadline: Deadline(30), stages: Stages::ending_at(Deadline(20)), hedge_at: Deadline(10) };
        let order = AdmittedOrder::new(&[Leg::plain(request, limits.deadline)]).into_owned();

        let mut pending = PendingOrders::default();
        let number = pending.insert(order, limits);
        pending.set_needs(number, &[Need { account: request.from, id: request.id, amount: request.amount }]);
        pending.await_move(number, AwaitedMove { giver: request.to.home(), lacks: Vec::new() }, Deadline(5));
        pending
    }

    #[test]
    fn a_missing_or_left_over_row_is_noticed_in_each_index() {
        type Swap = fn(&mut PendingOrders, &mut PendingOrders);
        let swaps: [(&str, Swap); 3] = [
            ("by_id", |one, other| std::mem::swap(&mut one.by_id, &mut other.by_id)),
            ("by_need", |one, other| std::mem::swap(&mut one.by_need, &mut other.by_need)),
            ("by_time", |one, other| std::mem::swap(&mut one.by_time, &mut other.by_time)),
        ];

        for (index, swap) in swaps {
            let mut lacks_row = one_order();
            let mut lacks_order = PendingOrders::default();
            swap(&mut lacks_row, &mut lacks_order);

            for broken in [lacks_row, lacks_order] {
                let panic = catch_unwind(AssertUnwindSafe(|| broken.assert_invariants())).unwrap_err();
                let message = panic.downcast::<String>().unwrap();
                assert!(message.contains(index), "{index}: {message}");
            }
        }
    }

    #[test]
    fn the_indexes_agree_while_an_order_passes_its_time_limits() {
        let mut pending = one_order();
        pending.tighten_deadline(1, Deadline(25));
        pending.assert_invariants();

        assert_eq!(pending.start_next_hedge(Deadline(20)), Some(1));
        pending.assert_invariants();

        assert_eq!(pending.start_next_stage(Deadline(20)), Some(1));
        pending.assert_invariants();

        assert!(pending.pop_overdue(Deadline(25)).is_some());
        pending.assert_invariants();
    }

    #[test]
    #[cfg(debug_assertions)]
    #[should_panic(expected = "order 2 is not pending")]
    fn a_change_to_a_missing_order_is_noticed() {
        one_order().tighten_deadline(2, Deadline(5));
    }
}

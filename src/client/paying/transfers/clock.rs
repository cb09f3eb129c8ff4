//! Gives up orders whose ids are so far in the future that their home will not accept them before the deadline.
//!
//! An id begins with a time. A home does not accept an id that is more than a minute ahead of its own clock.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::{ClientOrder, RequestQueue};
use crate::client::{ClientError, NodeError, millis};
use crate::wire::client::{CallBody, Failure, FailureCode, FailureFact, ReplyBody, State};
use crate::wire::remarks::id_ahead_message;

/// Time limit for reading the clock of a home.
const CLOCK_WITHIN: Duration = Duration::from_secs(1);

impl<T: ClientOrder> RequestQueue<'_, T> {
    /// Reads the clock of the home, and gives up the orders whose ids it will not accept in time. New ids are generated
    /// by that clock.
    pub(super) async fn check_home_clock(&mut self) {
        // After the deadline the home accepts no new orders, but an order that is given up still needs its refusal.
        let mut within = Instant::now() + CLOCK_WITHIN;
        if self.is_too_late() {
            self.check_home_store(within).await;
        } else if Instant::now() < self.until {
            within = within.min(self.until);
        } else {
            return;
        }

        let clocks = &self.client.directory.clocks;
        let Ok(ReplyBody::Status(status)) = self.client.try_once(self.home, within, CallBody::Status).await else {
            return;
        };
        self.problem.clone_from(&status.reason);
        if status.state != State::Ready {
            return;
        }

        clocks.learn_for_ids(&status);
        if status.reason.is_some() {
            self.check_home_store(within).await;
        }

        let was_ready = std::mem::replace(&mut self.was_ready, true);
        let last_attempt = if self.is_too_late() { self.asking_ends_at() } else { self.until };
        let left_ms = millis(last_attempt.saturating_duration_since(Instant::now()));
        let too_far_ahead = |index: &usize| {
            let after_ms = clocks.accepted_after_ms(self.home, self.orders[*index].id())?;
            let state = self.states[*index];
            let is_first = clocks.is_first(self.orders[*index].id());
            // An id that was sent before may be known to the home, which checks that only once it is ready.
            let is_undecided_for_sure = state.turned_away && !state.undecided && (is_first || was_ready);
            (after_ms > left_ms && is_undecided_for_sure).then_some((*index, is_first))
        };
        let rejected: BTreeMap<usize, bool> = self.waiting.iter().filter_map(too_far_ahead).collect();
        let Some((&first_index, &is_first)) = rejected.first_key_value() else { return };

        clocks.record_rejection(self.home);
        if self.is_group() {
            // The rest of a group must not be sent without this order.
            let error = self.clock_error(first_index, is_first);
            for index in std::mem::take(&mut self.waiting) {
                self.fail(index, error.clone());
            }
            return;
        }
        self.waiting.retain(|index| !rejected.contains_key(index));
        for (index, is_first) in rejected {
            self.fail(index, self.clock_error(index, is_first));
        }
    }

    /// Returns the error for an order whose id is too far ahead. `is_first` is true if the id was never sent before.
    fn clock_error(&self, index: usize, is_first: bool) -> ClientError {
        let message = id_ahead_message(self.orders[index].id(), is_first);
        let failure = Failure::new(FailureCode::NotReady, message).with_fact(FailureFact::IdAhead);
        ClientError::NotReady(NodeError::Failed { node: self.home, failure }.into())
    }
}

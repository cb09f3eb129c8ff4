//! Gives up orders whose ids are so far in the future that their home will not accept them before the deadline.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::{ClientOrder, RequestQueue};
use crate::client::millis;
use crate::wire::client::{Ask, State, Told};

/// Time limit for reading the clock of a home.
const CLOCK_WITHIN: Duration = Duration::from_secs(1);

impl<T: ClientOrder> RequestQueue<'_, T> {
    /// Reads the clock of the home, and gives up the orders whose ids it will not accept in time. New ids are generated
    /// by that clock.
    pub(super) async fn look_at_clock(&mut self) {
        // After the deadline the home accepts no new orders.
        if Instant::now() >= self.until {
            return;
        }
        let (clocks, within) = (&self.client.directory.clocks, self.until.min(Instant::now() + CLOCK_WITHIN));
        match self.client.try_once(self.home, within, Ask::Status).await {
            Ok(Told::Status(status)) if status.state == State::Ready => clocks.learn_for_ids(&status),
            _ => return,
        }
        let was_ready = std::mem::replace(&mut self.was_ready, true);
        let left_ms = millis(self.until.saturating_duration_since(Instant::now()));
        let never = |index: &usize| {
            let after_ms = clocks.taken_after_ms(self.home, self.orders[*index].id())?;
            let open = self.open.get(index)?;
            let first = clocks.is_first(self.orders[*index].id());
            (after_ms > left_ms && open.turned_away && !open.undecided && (first || was_ready))
                .then_some((*index, first))
        };
        let never: BTreeMap<usize, bool> = self.waiting.iter().filter_map(never).collect();
        if never.is_empty() {
            return;
        }
        clocks.complain(self.home);
        self.waiting.retain(|index| !never.contains_key(index));
        for (index, first) in never {
            let id = self.orders[index].id();
            // If the id was sent before, perhaps by another process, the order may have been executed.
            let advice = if first { ", and generate a new id" } else { "" };
            let why = format!(
                "it does not accept the id {id}, which is more than a minute ahead of its clock; set the clocks \
                 (NTP){advice}"
            );
            self.put(index, Err(self.not_ready(&why)));
        }
    }
}

//! Keeps the requests that end the same hold in one call (Q9).
//!
//! For example, one row of a batch charges Ann's share of a hold, and a later row charges Bob's. A site that got the
//! first row without the second would release Bob's money.

use std::collections::BTreeMap;

use super::{ClientOrder, RequestQueue};

impl<T: ClientOrder> RequestQueue<'_, T> {
    /// Returns true if a request ends a hold that may have further payers.
    pub(super) fn ends_holds(&self) -> bool {
        self.orders.iter().any(|order| order.partly_listed_hold().is_some())
    }

    /// Returns true if the requests with these indexes end the same hold.
    pub(super) fn share_hold(&self, one: usize, other: usize) -> bool {
        let hold = self.orders[one].partly_listed_hold();
        hold.is_some() && hold == self.orders[other].partly_listed_hold()
    }

    /// Returns the length of the next call, which separates no requests that share a hold. If several calls are needed,
    /// moves these requests up to the first of them.
    pub(super) fn gather_chunk(&mut self) -> usize {
        if self.chunk_len() == self.waiting.len() {
            return self.waiting.len();
        }

        let mut first_of_hold = BTreeMap::new();
        let place_of = |(place, index): (usize, &usize)| match self.orders[*index].partly_listed_hold() {
            Some(hold) => (*first_of_hold.entry(hold).or_insert(place), *index),
            None => (place, *index),
        };
        let mut placed: Vec<_> = self.waiting.iter().enumerate().map(place_of).collect();
        placed.sort_unstable();
        self.waiting = placed.into_iter().map(|(_, index)| index).collect();

        // The call gets shorter, or else longer, as far as the protocol allows.
        let wanted = self.chunk_len();
        let most = T::call_len(self.waiting.iter().map(|index| self.orders[*index])).min(self.waiting.len());
        let is_end =
            |len: &usize| self.waiting.get(*len).is_none_or(|next| !self.share_hold(self.waiting[len - 1], *next));
        (1..=wanted).rev().chain(wanted..=most).find(is_end).unwrap_or(wanted)
    }
}

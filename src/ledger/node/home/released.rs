//! Deprecated names and functions, which keep programs for earlier releases compiling. All delegate to current ones.
#![allow(deprecated, reason = "the deprecated items use each other")]

use super::{Home, HomeAction};
use crate::ledger::node::effect::Effect;
use crate::ledger::{Described, Leg, Order, Ticket, UpTo};

/// The earlier name of [`ArrivalNumber`](super::ArrivalNumber).
#[deprecated(since = "0.9.0", note = "renamed to `ArrivalNumber`")]
pub type Mark = super::ArrivalNumber;

impl Home {
    /// Decides requests with details. They are a group if the details of the first one say so.
    // The unit tests use this call as a short way to make legs.
    #[cfg_attr(not(test), deprecated(since = "0.9.0", note = "use `Home::submit_legs`"))]
    pub fn submit_described<'a>(
        &mut self,
        requests: impl IntoIterator<Item = (Ticket, &'a Described)>,
    ) -> Vec<Effect<HomeAction>> {
        let (tickets, payments): (Vec<_>, Vec<&Described>) = requests.into_iter().unzip();
        let together = payments.first().is_some_and(|first| first.details.together > 1);
        let legs: Vec<_> = payments.into_iter().cloned().map(Leg::from).collect();
        self.submit_legs(tickets, &legs, together)
    }

    /// Decides one leg.
    #[deprecated(since = "0.9.0", note = "use `Home::submit_legs`")]
    pub fn pay_up_to(&mut self, ticket: Ticket, up_to: &UpTo) -> Vec<Effect<HomeAction>> {
        self.submit_legs([ticket], Order::UpTo(up_to.clone().into()).into_current().legs(), false)
    }

    #[deprecated(since = "0.9.0", note = "renamed to `end_needless_settlement`")]
    #[doc(hidden)]
    pub fn late_wish_is_over(&mut self, number: Option<super::ArrivalNumber>) -> Option<Vec<Effect<HomeAction>>> {
        self.end_needless_settlement(number)
    }
}

//! Names and forms of earlier releases, for programs that still use them. They have no rules of their own.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::effect::Effect;
use super::{Allowance, Block, Described, Home, HomeAction, Leg, Manner, Order, Price, Replay, Ticket};
use crate::types::NodeId;

/// The earlier name of [`ArrivalNumber`](super::ArrivalNumber).
pub type Mark = super::ArrivalNumber;

impl Replay {
    /// Like [`Replay::advance`], with the error as text.
    #[doc(hidden)]
    pub fn apply(&mut self, block: &Arc<Block>) -> Result<(), String> {
        self.advance(block).map_err(|error| error.to_string())
    }
}

/// The earlier form of a [`Leg`]. The home knows its links, and decides itself how long a leg waits, so it ignores the
/// last two fields.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the fields are documented in their successor")]
pub struct UpTo {
    pub payment: Described,
    pub others: Vec<Described>,
    pub price: Price,
    pub manner: Manner,
    pub allowance: Allowance,
    pub unlinked: BTreeSet<NodeId>,
    pub is_last_try: bool,
}

impl UpTo {
    /// Returns a payment with one payer and a fixed price.
    pub fn new(payment: Described, manner: Manner) -> Self {
        let (others, price, allowance, unlinked) = Default::default();
        Self { payment, others, price, manner, allowance, unlinked, is_last_try: false }
    }
}

impl Order {
    /// Returns the same order without the forms of earlier releases.
    pub(crate) fn into_current(self) -> Self {
        match self {
            Self::Payments(payments) => {
                let together = payments.first().is_some_and(|first| first.details.together > 1);
                Self::Legs { legs: payments.into_iter().map(Leg::from).collect(), together }
            }
            Self::UpTo(up_to) => {
                let UpTo { payment, others, price, manner, allowance, .. } = *up_to;
                Self::Legs { legs: vec![Leg { others, price, manner, allowance, ..payment.into() }], together: false }
            }
            current => current,
        }
    }
}

impl Home {
    /// Decides requests with details. They are a group if the details of the first one say so.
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
    pub fn pay_up_to(&mut self, ticket: Ticket, up_to: &UpTo) -> Vec<Effect<HomeAction>> {
        self.submit_legs([ticket], Order::UpTo(up_to.clone().into()).into_current().legs(), false)
    }
}

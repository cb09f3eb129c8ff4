//! Payments up to a price. If the payer has less than the price at this node, the connection starts settlements, which
//! may bring more money, and tries again after each. The last try pays what is there.

use std::time::Duration;

use actix::{ActorFutureExt as _, AsyncContext as _, Context, WrapFuture as _};
use tokio::time::Instant;

use super::{ClientConnection, Failure};
use crate::ledger::{Answer, Answers, Deadline, Described, Details, Order, Past, UpTo, Wait};
use crate::wire::client::Transfer;

/// Maximum time for which a payment up to a price waits for money from other nodes. A customer waits at the till.
const GATHER_WITHIN: Duration = Duration::from_millis(1500);

/// Maximum number of settlements for one call. A site with an old program or a full log never sends its money.
const SETTLEMENTS_MAX: u32 = 8;

/// A payment up to a price that may have to be tried again.
pub(super) struct Gathering {
    payment: Described,
    last_try_at: Instant,
    settlements: u32,
}

/// Returns the order for a payment up to a price.
pub(super) fn read_up_to(transfer: Transfer, details: Details, until: Deadline) -> Order {
    let payment = Described { request: transfer.request(Wait::Local), until, details, past: Past::default() };
    Order::UpTo(Box::new(UpTo { payment, is_last_try: false }))
}

impl ClientConnection {
    /// Keeps a copy of a payment up to a price in its call, for further tries. These take half of the time that is left
    /// at most, so that the last one is in time.
    pub(super) fn keep_up_to(&mut self, slot: u32, order: &Result<Order, Failure>) {
        let (Ok(Order::UpTo(up_to)), Some(call)) = (order, self.calls.get_mut(&slot)) else { return };
        let to_deadline =
            Duration::from_millis(up_to.payment.until.0.saturating_sub(self.service.ports.steady.now().0));
        let left = call.until.saturating_duration_since(Instant::now()).min(to_deadline);
        let last_try_at = Instant::now() + GATHER_WITHIN.min(left / 2);
        call.gathering = Some(Box::new(Gathering { payment: up_to.payment.clone(), last_try_at, settlements: 0 }));
    }

    /// Starts a settlement and another try if these answers leave a payment up to a price undecided. Returns false if
    /// they are for the client.
    pub(super) fn retry_up_to(&mut self, slot: u32, answers: &Answers, ctx: &mut Context<Self>) -> bool {
        let Some(mut gathering) = self.calls.get_mut(&slot).and_then(|call| call.gathering.take()) else {
            return false;
        };
        if self.closing || answers.iter().any(|(_, answer)| answer != Answer::Pending) {
            return false;
        }
        let (service, within) = (self.service.clone(), gathering.last_try_at.saturating_duration_since(Instant::now()));
        let collected = async move { service.collect(within).await };
        ctx.spawn(collected.into_actor(self).map(move |collected, actor, ctx| {
            gathering.settlements += 1;
            let is_last_try = collected.is_err() || gathering.settlements == SETTLEMENTS_MAX;
            let mut payment = gathering.payment.clone();
            payment.past.not_heard = collected.ok().map(|collected| collected.not_heard);
            if let Some(call) = actor.calls.get_mut(&slot).filter(|_| !is_last_try) {
                call.gathering = Some(gathering);
            }
            actor.submit_late(slot, Ok(Order::UpTo(Box::new(UpTo { payment, is_last_try }))), ctx);
        }));
        true
    }
}

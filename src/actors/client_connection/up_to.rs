//! Payments up to a price, and payments that a site decides alone. If the payer has too little at this node, the
//! connection starts settlements, which may bring more money, and tries again after each. The last try decides.

use std::time::Duration;

use actix::{ActorFutureExt as _, AsyncContext as _, Context, WrapFuture as _};
use tokio::time::Instant;

use super::{ClientConnection, Failure, Service};
use crate::ledger::{Answer, Answers, Deadline, Described, Details, Manner, Order, Past, UpTo, Wait};
use crate::wire::client::Transfer;

/// Maximum time for which a payment up to a price waits for money from other nodes. A customer waits at the till.
pub(super) const GATHER_WITHIN: Duration = Duration::from_millis(1500);

/// Maximum number of settlements for one call. A site with an old program or a full log never sends its money.
const SETTLEMENTS_MAX: u32 = 8;

/// A payment up to a price that may have to be tried again.
pub(super) struct Gathering {
    order: UpTo,
    last_try_at: Instant,
    settlements: u32,
}

/// Returns the order for the first try of a payment.
pub(super) fn read_up_to(transfer: Transfer, details: Details, until: Deadline, manner: Manner) -> Order {
    let payment = Described { request: transfer.request(Wait::Local), until, details, past: Past::default() };
    Order::UpTo(Box::new(UpTo { payment, manner, is_last_try: false, may_borrow: false }))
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
        call.gathering = Some(Box::new(Gathering { order: UpTo::clone(up_to), last_try_at, settlements: 0 }));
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
        let is_alone = gathering.order.manner.is_alone;
        let collected = async move {
            // No settlement can end, so a customer would wait in vain (A2).
            if is_alone && service.is_cut_off().await {
                return None;
            }
            service.collect(within).await.ok()
        };
        ctx.spawn(collected.into_actor(self).map(move |collected, actor, ctx| {
            gathering.settlements += 1;
            let is_last_try = collected.is_none() || gathering.settlements == SETTLEMENTS_MAX;
            let mut order = UpTo { is_last_try, ..gathering.order.clone() };
            order.payment.past.not_heard = collected.map(|collected| collected.not_heard);
            if let Some(call) = actor.calls.get_mut(&slot).filter(|_| !is_last_try) {
                call.gathering = Some(gathering);
            }
            actor.submit_late(slot, Ok(Order::UpTo(Box::new(order))), ctx);
        }));
        true
    }
}

impl Service {
    /// Returns true if this node and the peers that it has a link with are no majority.
    pub(super) async fn is_cut_off(&self) -> bool {
        self.status().await.is_ok_and(|status| (status.peers_up.len() + 1) * 2 <= status.homes.len())
    }
}

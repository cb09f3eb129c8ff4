//! Balancing payments (L14), and payments that a site decides alone. If the payers have too little at this node, the
//! connection starts settlements, which may bring more money, and tries again after each. The last try decides.

use std::time::Duration;

use actix::{ActorFutureExt as _, AsyncContext as _, Context, WrapFuture as _};
use tokio::time::Instant;

use super::orders::bad_call;
use super::{ClientConnection, Failure, Service};
use crate::actors::index::Statements;
use crate::ledger::{
    Allowance, Answer, Answers, Deadline, Described, Details, LEVEL_FIRST, Manner, Order, Past, Price, UpTo, Wait,
};
use crate::types::{Amount, PAYERS_MAX};
use crate::wire::client::Transfer;

/// Maximum time for which a payment up to a price waits for money from other nodes. A customer waits at the till.
pub(super) const GATHER_WITHIN: Duration = Duration::from_millis(1500);

/// Maximum time for which a payment without a fixed price waits for other nodes. No customer waits for it.
const FILL_WITHIN: Duration = Duration::from_secs(5);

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
    Order::UpTo(Box::new(UpTo::new(payment, manner)))
}

/// Returns the order for the first try of a balancing payment.
pub(super) fn read_balancing(
    transfers: &[Transfer],
    details: &Details,
    (wait, until): (Wait, Deadline),
    (price, manner): (Price, Manner),
) -> Result<Order, Failure> {
    let mut payments = transfers.iter().map(|transfer| {
        let mut request = transfer.request(wait);
        if price == Price::All {
            request.amount = Amount::new(u64::MAX);
        }
        Described { request, until, details: details.clone(), past: Past::default() }
    });
    let first = payments.next().filter(|_| transfers.len() <= PAYERS_MAX);
    let first = first.ok_or_else(|| bad_call(format!("a payment has 1 to {PAYERS_MAX} payers")))?;
    Ok(Order::UpTo(Box::new(UpTo { others: payments.collect(), price, ..UpTo::new(first, manner) })))
}

impl ClientConnection {
    /// Returns the rights of the client that only the home can apply.
    pub(super) fn allowance(&self, up_to: &UpTo) -> Allowance {
        let reads = self.caller.reads();
        let may_borrow = reads.is_granted(|grants, _| grants.may_advance());
        let mut allowance = Allowance { may_borrow, ..Allowance::default() };
        if up_to.price.is_fixed() {
            return allowance;
        }
        reads.is_granted(|grants, ordinary| {
            allowance.most = grants.most_out_of(&ordinary.units(), up_to.payment.request.from);
            true
        });
        let payers = up_to.payments().map(|payment| payment.request.from).filter(|_| up_to.price == Price::All);
        allowance.may_empty = payers
            .filter(|payer| reads.is_granted(|grants, ordinary| grants.may_freeze_in(ordinary, *payer)))
            .collect();
        allowance
    }

    /// Keeps a copy of a payment up to a price in its call, for further tries. These take half of the time that is left
    /// at most, so that the last one is in time.
    pub(super) fn keep_up_to(&mut self, slot: u32, order: &Result<Order, Failure>) {
        let (Ok(Order::UpTo(up_to)), Some(call)) = (order, self.calls.get_mut(&slot)) else { return };
        let to_deadline =
            Duration::from_millis(up_to.payment.until.0.saturating_sub(self.service.ports.steady.now().0));
        let left = call.until.saturating_duration_since(Instant::now()).min(to_deadline);
        let patience = if up_to.price.is_fixed() { GATHER_WITHIN } else { FILL_WITHIN };
        let last_try_at = Instant::now() + patience.min(left / 2);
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
            let not_heard = collected.map(|collected| collected.not_heard);
            // An account is filled as of any collection that began after the request (L17).
            if not_heard.is_some() || order.price != Price::FillTo {
                order.payment.past.not_heard = not_heard;
            }
            gathering.order.payment.past.not_heard.clone_from(&order.payment.past.not_heard);
            if let Some(call) = actor.calls.get_mut(&slot).filter(|_| !is_last_try) {
                call.gathering = Some(gathering);
            }
            actor.submit_late(slot, Ok(Order::UpTo(Box::new(order))), ctx);
        }));
        true
    }
}

impl Service {
    /// Raises the format level if a balancing payment needs that, and gets what the Ledger must know to decide it.
    pub(super) async fn prepare_up_to(&self, index: &Statements, up_to: &mut UpTo) -> Result<(), Failure> {
        if up_to.level() > LEVEL_FIRST {
            let what = match up_to.price {
                Price::Fixed if up_to.others.is_empty() => "references without a payment",
                Price::Fixed => "payments with several payers",
                Price::FillTo | Price::All => "payments that fill an account, or empty one",
            };
            self.allow_level(up_to.level(), what).await?;
        }
        if !up_to.payment.details.is_empty() {
            let mut payments: Vec<_> = up_to.payments().cloned().collect();
            self.prepare_to_stand_in(&payments).await?;
            self.look_up(index, &mut payments, up_to.manner.is_alone).await?;
            up_to.payment = payments.remove(0);
            up_to.others = payments;
        }
        if up_to.may_pay_less() {
            let status = self.status().await?;
            up_to.unlinked = status.homes.into_keys().filter(|node| !status.peers_up.contains(node)).collect();
        }
        Ok(())
    }

    /// Returns true if this node and the peers that it has a link with are no majority.
    pub(super) async fn is_cut_off(&self) -> bool {
        self.status().await.is_ok_and(|status| match status.named_voters() {
            Some(_) => !status.are_a_majority(status.peers_up.iter().chain([&status.node])),
            None => (status.peers_up.len() + 1) * 2 <= status.homes.len(),
        })
    }
}

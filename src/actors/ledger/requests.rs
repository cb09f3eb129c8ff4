//! Order calls to the Ledger. Each call arrives as one *request batch*, and each of its requests gets one answer.
//!
//! Plain transfers come by the thousand, so they queue and are decided in *turns* of limited length (`turns.rs`).
//! Single sales that wait in the mailbox together are decided in one step, which makes one record. Any other order is
//! decided at once. If the store does not keep up, or the node is suspended (B11), requests are rejected without a
//! decision.

use std::time::Duration;

use actix::{Context, Handler, Message as ActixMessage};
use tracing::{Level, debug, debug_span, enabled};

use super::LedgerActor;
use super::batches::UnansweredBatch;
use super::turns::Undecided;
use crate::actors::message::{StopWaiting, Submit, SubmitOrder};
use crate::actors::shared::suspension::Suspension;
use crate::actors::shared::task::{after_mailbox, next_turn};
use crate::ledger::effect::Effect;
use crate::ledger::{Answer, Answers, Deadline, HomeAction, Leg, Metadata, Order, Request, SearchStamp, Ticket};
use crate::types::TransferId;

/// Maximum number of answers that wait for a store that does not answer. Further requests get `busy`.
const HELD_MAX: usize = 100_000;

/// A decision that is unwritten for so long means that the disk hangs.
const STALLED: Duration = Duration::from_secs(1);

/// Submits an order that a connection has checked. Every order of a client enters the Ledger this way.
#[derive(Clone, ActixMessage)]
#[rtype(result = "()")]
pub struct SubmitChecked {
    /// The order.
    pub submit: SubmitOrder,
    /// The number of further units that the check knew.
    pub units_known: usize,
    /// True if the order has plain transfers, and their client has the right to advances (A15).
    pub may_borrow: bool,
    /// The stamp from before the searches for the order (C18).
    pub searched: SearchStamp,
}

/// An order that no connection has checked or searched for.
impl From<SubmitOrder> for SubmitChecked {
    fn from(submit: SubmitOrder) -> Self {
        Self { submit, units_known: 0, may_borrow: false, searched: SearchStamp::NEVER_STALE }
    }
}

/// Orders of one leg, which are decided when the mailbox is empty, or before any other order.
#[derive(Default)]
pub(super) struct SingleOrders {
    legs: Vec<Leg>,
    /// The ticket of each leg.
    tickets: Vec<Ticket>,
}

impl Handler<SubmitChecked> for LedgerActor {
    type Result = ();

    fn handle(&mut self, mut checked: SubmitChecked, ctx: &mut Context<Self>) {
        if !self.uses_newer_unit(&checked.submit.order, checked.units_known) {
            checked.submit.order.stamp_legs(checked.searched);
            return self.gather(checked, ctx);
        }

        // The client retries, and its connection checks the order again (U5).
        let submit = checked.submit;
        let busy = (0..).map(|index| (Ticket { batch: 0, index }, Answer::Busy)).take(submit.order.len());
        for (_, answers) in Answers::by_batch(busy) {
            submit.reply_to.do_send(answers.numbered_from(submit.tag));
        }
    }
}

impl LedgerActor {
    /// Keeps a single leg for a step with others, and passes any other order on.
    fn gather(&mut self, checked: SubmitChecked, ctx: &mut Context<Self>) {
        let is_single = matches!(&checked.submit.order, Order::Legs { legs, .. } if legs.len() == 1);
        let may_wait = !self.turns.has_undecided() && self.outbox.held().answers < HELD_MAX && !self.is_stalled();
        if !is_single || !may_wait || self.suspension.is_active() {
            return self.take_order(checked, ctx);
        }

        let SubmitChecked { submit: SubmitOrder { tag, order, reply_to }, may_borrow, searched, .. } = checked;
        let ids = log_requests(&order);
        let batch = self.batches.open(UnansweredBatch { tag, ids, open: 1, may_borrow, searched, reply_to });

        if self.single_orders.legs.is_empty() {
            after_mailbox(ctx, Self::decide_gathered);
        }
        if let Order::Legs { mut legs, .. } = order {
            self.single_orders.legs.append(&mut legs);
            self.single_orders.tickets.push(Ticket { batch, index: 0 });
        }
    }

    /// Queues plain transfers for their turn, and decides any other order at once.
    fn take_order(&mut self, checked: SubmitChecked, ctx: &mut Context<Self>) {
        let SubmitChecked { submit: SubmitOrder { tag, order, reply_to }, may_borrow, searched, .. } = checked;
        if order.is_empty() {
            return;
        }

        // Sales that were gathered arrived earlier, so they are decided first.
        self.decide_gathered(ctx);

        let ids = log_requests(&order);
        let open = order.len();
        let batch =
            self.batches.open(UnansweredBatch { tag, ids, open, may_borrow, searched, reply_to: reply_to.clone() });

        match order {
            // Clients send thousands of these, so they take turns. A batch that keeps its order needs one step.
            Order::Transfers(requests, until) if until != Deadline::AT_ONCE => {
                self.turns.push(batch, requests, until, reply_to);
                self.decide_with_others(ctx);
            }
            order => {
                // The earlier transfers of the client come first, even if it is not their turn.
                let earlier =
                    self.turns.take_all_of(&reply_to, |_| matches!(order, Order::Legs { .. } | Order::Transfers(..)));
                self.decide_transfers(&Vec::from(earlier), ctx);
                self.decide_order(batch, &order, ctx);
            }
        }
    }

    /// Decides the gathered legs, in the order of their arrival.
    pub(super) fn decide_gathered(&mut self, ctx: &mut Context<Self>) {
        if self.single_orders.legs.is_empty() {
            return;
        }
        self.update_time();
        let SingleOrders { legs, tickets } = &mut self.single_orders;
        let effects = self.core.submit_legs(tickets.iter().copied(), legs, false);
        self.batches.note_unfunded(tickets.drain(..).map(|ticket| ticket.batch), &self.core);
        legs.clear();
        self.clocks.record_untimely(&mut self.core);
        self.enqueue(effects, ctx);
    }

    /// Decides small calls together with others that wait in the mailbox, which saves writes and memory accesses. Large
    /// calls are decided at once.
    fn decide_with_others(&mut self, ctx: &mut Context<Self>) {
        if !self.turns.are_few() {
            self.decide_turn(ctx);
        } else if self.turns.begin_gathering() {
            after_mailbox(ctx, |actor: &mut Self, ctx| {
                actor.turns.end_gathering();
                actor.decide_turn(ctx);
            });
        }
    }

    /// Decides as many requests as this turn allows. Other messages are handled before the next turn.
    pub(super) fn decide_turn(&mut self, ctx: &mut Context<Self>) {
        if self.turns.is_empty() {
            return;
        }
        let turn = self.turns.take();
        self.decide_transfers(&turn, ctx);
        if self.turns.end() {
            next_turn(ctx, |actor: &mut Self, ctx| {
                actor.turns.begin();
                actor.decide_turn(ctx);
            });
        }
    }

    fn decide_transfers(&mut self, undecided: &[Undecided], ctx: &mut Context<Self>) {
        if undecided.is_empty() {
            return;
        }
        let mut requests: Vec<_> = undecided.iter().flat_map(Undecided::requests).collect();
        let is_suspended = self.suspension.is_active();
        if is_suspended || self.is_stalled() {
            let is_turned_away = |(_, request, until): &mut (Ticket, &Request, Deadline)| {
                (is_suspended || *until != Deadline::NEVER) && self.core.recall(request.id, request.from).is_none()
            };
            let rejected = requests.extract_if(.., is_turned_away).map(|(ticket, ..)| ticket);
            self.batches.reject(rejected, &Answer::NotReady);
        }

        if self.outbox.held().answers >= HELD_MAX {
            // A rejected request may be a retry of a pending one, to which its deadline still applies.
            for (_, request, until) in &requests {
                self.core.bring_deadline(request, *until);
            }
            self.batches.reject(requests.into_iter().map(|(ticket, ..)| ticket), &Answer::Busy);
        } else {
            self.update_time();
            let effects = self.submit_transfers(requests, undecided.iter().map(|requests| requests.batch));
            self.batches.note_unfunded(undecided.iter().map(|requests| requests.batch), &self.core);
            self.clocks.record_untimely(&mut self.core);
            self.enqueue(effects, ctx);
        }
    }

    /// Submits plain transfers to the core, with the rights and the stamps of their `batches`.
    pub(super) fn submit_transfers<'a>(
        &mut self,
        requests: impl IntoIterator<Item = (Ticket, &'a Request, Deadline)>,
        batches: impl IntoIterator<Item = u64>,
    ) -> Vec<Effect<HomeAction>> {
        let searched = self.batches.oldest_stamp(batches);
        self.core.submit_borrowing(requests, &|ticket| self.batches.may_borrow(ticket), searched)
    }

    /// Decides a whole order at once, without waiting for a turn.
    fn decide_order(&mut self, batch: u64, order: &Order, ctx: &mut Context<Self>) {
        if let Some(answer) = self.rejection(order) {
            for (request, until) in order.transfers() {
                self.core.bring_deadline(request, until);
            }
            let tickets = (0..).map(|index| Ticket { batch, index }).take(order.len());
            return self.batches.reject(tickets, &answer);
        }

        self.update_time();
        let effects = match order {
            Order::Transfers(requests, until) => {
                let requests = (0..).zip(requests).map(|(index, request)| (Ticket { batch, index }, request, *until));
                self.submit_transfers(requests, [batch])
            }
            order => self.core.execute(batch, order),
        };
        self.batches.note_unfunded([batch], &self.core);
        self.clocks.record_untimely(&mut self.core);
        self.enqueue(effects, ctx);
    }

    /// Returns the answer to an order that must not be decided now.
    fn rejection(&mut self, order: &Order) -> Option<Answer> {
        if self.outbox.held().answers >= HELD_MAX {
            return Some(Answer::Busy);
        }
        if self.suspension.is_active() {
            return self.rejection_while_suspended(order);
        }
        if !self.is_stalled() {
            return None;
        }

        if matches!(order, Order::Account(_)) {
            // An unwritten decision may be an earlier attempt of this change, or of the card sale that it begins.
            return self.outbox.held().unwritten_for().is_none().then_some(Answer::NotReady);
        }
        if order.has_deadline() { self.core.reject_unless_known(order.legs()) } else { None }
    }

    /// Rejects any order that could approve something new. Retries get their results, and ids can be cancelled.
    fn rejection_while_suspended(&mut self, order: &Order) -> Option<Answer> {
        if matches!(order, Order::Cancel { .. }) {
            return None;
        }
        if !order.legs().is_empty() {
            return self.core.reject_unless_known(order.legs());
        }

        // `NotReady` would tell the client that none of the requests is paid.
        match order.identities().filter(|(account, id)| self.core.recall(*id, *account).is_some()).count() {
            0 => Some(Answer::NotReady),
            known => (known < order.len()).then_some(Answer::Busy),
        }
    }

    /// Returns true if the store is down or hangs. Then the node accepts no new request with a deadline, because its
    /// approval might become durable only after the customer has left (R10).
    fn is_stalled(&self) -> bool {
        self.store_health.is_down() || self.outbox.held().unwritten_for().is_some_and(|age| age >= STALLED)
    }
}

/// Writes a debug line for each request of an order, and returns their ids. Returns none if debug logs are off.
fn log_requests(order: &Order) -> Vec<TransferId> {
    if !enabled!(Level::DEBUG) {
        return Vec::new();
    }
    let ids = order.ids();
    for (index, id) in ids.iter().enumerate() {
        debug_span!("request", %id).in_scope(|| log_request(order, index));
    }
    ids
}

/// Logs one request of an order. Notes and metadata are left out, because they may contain personal data.
fn log_request(order: &Order, index: usize) {
    match order {
        Order::Transfers(requests, _) => debug!(request = ?requests[index], "asked"),
        Order::Legs { legs, .. } => {
            let mut leg = legs[index].clone();
            for share in leg.questions_mut() {
                share.details.note = None;
                share.details.metadata = Metadata::default();
            }
            debug!(request = ?leg, "asked");
        }
        Order::Repeated { order, .. } => log_request(order, index),
        single => debug!(request = ?single, "asked"),
    }
}

impl Handler<SubmitOrder> for LedgerActor {
    type Result = ();

    fn handle(&mut self, submit: SubmitOrder, ctx: &mut Context<Self>) {
        self.take_order(submit.into(), ctx);
    }
}

impl Handler<Submit> for LedgerActor {
    type Result = ();

    fn handle(&mut self, Submit { tag, requests, reply_to }: Submit, ctx: &mut Context<Self>) {
        self.handle(SubmitOrder { tag, order: Order::Transfers(requests, Deadline::NEVER), reply_to }, ctx);
    }
}

/// Gives the Ledger the state that says whether the node is suspended.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct UseSuspension(pub(crate) Suspension);

impl Handler<UseSuspension> for LedgerActor {
    type Result = ();

    fn handle(&mut self, UseSuspension(suspension): UseSuspension, _: &mut Context<Self>) {
        self.suspension = suspension;
    }
}

/// Asks whether an order would get `NotReady` without a decision. The order is not submitted.
#[derive(actix::Message)]
#[rtype(result = "bool")]
pub(crate) struct TurnsAway(pub(crate) Order);

impl Handler<TurnsAway> for LedgerActor {
    type Result = bool;

    fn handle(&mut self, TurnsAway(order): TurnsAway, _: &mut Context<Self>) -> bool {
        self.rejection(&order) == Some(Answer::NotReady)
    }
}

impl Handler<StopWaiting> for LedgerActor {
    type Result = ();

    fn handle(&mut self, StopWaiting { tags, reply_to }: StopWaiting, ctx: &mut Context<Self>) {
        self.decide_gathered(ctx);
        let batches = self.batches.numbers_by_tags(&reply_to, &tags);

        // Requests that wait for their turn are decided first, because the client needs their outcome.
        let mut undecided = self.turns.take_all_of(&reply_to, |batch| batches.contains(&batch));
        if self.suspension.is_active() {
            self.decide_transfers(&Vec::from(std::mem::take(&mut undecided)), ctx);
        }
        self.update_time();
        let requests = undecided.iter().flat_map(Undecided::requests);
        let mut effects = self.submit_transfers(requests, undecided.iter().map(|requests| requests.batch));
        self.clocks.record_untimely(&mut self.core);

        effects.extend(self.core.stop_waiting(&batches));
        self.enqueue(effects, ctx);
    }
}

#[cfg(test)]
mod tests;

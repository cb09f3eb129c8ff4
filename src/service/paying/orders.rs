//! Turns a call into an [`Order`], and sends it to the Ledger.
//!
//! Some orders are prepared first (`preparing.rs`). The orders of a connection reach the Ledger in the order of their
//! arrival all the same, except for those that wait for a settlement or read blocks: no sale queues behind a refund.
//!
//! A *leg* is one payment, hold, charge, release or refund, and has a *request* for each of its payers (`shares`). A
//! *slot* is the number of an open call on this connection. [`Reads`] has the client's rights.

use std::iter::repeat_n;
use std::sync::Arc;
use std::time::Duration;

use actix::dev::SendError;
use actix::{ActorFutureExt as _, AsyncContext as _, Context, WrapFuture as _};
use futures_util::FutureExt as _;
use tokio::time::Instant;

use super::hold_payers::may_omit_payers;
use super::preparing::{AwaitedSettlement, Prepared, needed_level};
use crate::actors::ledger::SubmitChecked;
use crate::actors::message::SubmitOrder;
use crate::ledger::card_sale::CardSale;
use crate::ledger::hold_end::HoldEnd;
use crate::ledger::{
    AccountOrder, Allowance, Answer, Answers, Deadline, Described, Details, Leg, Manner, Opening, Order, Past, Price,
    Request, SearchStamp, Ticket, Wait,
};
use crate::service::callers::caller::Reads;
use crate::service::{ClientConnection, OpenCall, WITHIN_MAX, bad_call, request_number, stopped, within};
use crate::types::{AccountId, Amount, PAYERS_MAX};
use crate::wire::client::{CallBody, CallLeg, DESCRIBED_MAX, Failure, Transfer};
use crate::wire::delays::Delay;
use crate::wire::shortcut::KeyQuestions;

/// A call whose order has not gone to the Ledger yet.
pub(in crate::service) struct QueuedOrder {
    slot: u32,
    /// `None` while the order is being prepared.
    order: Option<Order>,
}

/// Returns the order in a call, or the failure of a malformed one, and how long the client waits for the answers.
pub(in crate::service) fn read_order(ask: CallBody) -> (Result<Order, Failure>, Duration) {
    let (order, within) = match ask {
        CallBody::Transfers { wait, within_ms, transfers } => {
            (read_payments(transfers, Vec::new(), wait, Deadline::NEVER), within(within_ms))
        }
        CallBody::Pay { wait, within_ms, until_ms, transfers, details } => {
            (read_payments(transfers, details, wait, Deadline(until_ms)), within(within_ms))
        }
        CallBody::Order { wait, within_ms, until_ms, legs, together, balance } => {
            let legs = read_legs(legs, wait, Deadline(until_ms), balance);
            (legs.map(|legs| Order::Legs { together: together && legs.len() > 1, legs }), within(within_ms))
        }
        CallBody::Open { id, account, wait, within_ms } => {
            (Ok(Order::open(Opening { id, account, wait })), within(within_ms))
        }
        CallBody::Set { id, account, state, wait, within_ms } => {
            (Ok(Order::set(id, account, state, wait)), within(within_ms))
        }
        CallBody::Account { id, account, state, reference, successor, wait, within_ms } => {
            let texts = Details::new(&reference, "", None).map_err(|error| bad_call(error.to_string()));
            let texts = texts.map(|texts| Details { successor: successor.map(Box::new), ..texts });
            let order = texts.map(|texts| AccountOrder::new((id, account, state), wait, texts));
            (order.map(|order| Order::Account(order.into())), within(within_ms))
        }
        CallBody::Schedule { id, account, schedule, opens, reference, wait, within_ms } => {
            let texts = Details::new(&reference, "", None).map_err(|error| bad_call(error.to_string()));
            let order =
                texts.map(|texts| AccountOrder::new((id, account, None), wait, texts).scheduling(schedule, opens));
            (order.map(|order| Order::Account(order.into())), within(within_ms))
        }
        CallBody::Cancel { id, account } => (Ok(Order::Cancel { id, account }), WITHIN_MAX),
        _ => (Err(bad_call("a query is not an order")), WITHIN_MAX),
    };

    let checked = order.and_then(|order| {
        order.check_form().map_err(|error| bad_call(error.to_string()))?;
        Ok(order)
    });
    (checked, within)
}

/// Returns the order for the transfers of a call. `details` are those of some transfers, by their index.
fn read_payments(
    transfers: Vec<Transfer>,
    details: Vec<(u32, Details)>,
    wait: Wait,
    until: Deadline,
) -> Result<Order, Failure> {
    let count = transfers.len();
    let requests = transfers.into_iter().map(|transfer| transfer.request(wait));
    // The fast path: the requests reuse the memory of the call.
    if details.is_empty() || count == 0 {
        return Ok(Order::Transfers(requests.collect(), until));
    }
    check_count(count)?;
    let mut legs: Vec<_> = requests.map(|request| Leg::plain(request, until)).collect();
    for (index, details) in details {
        let Some(leg) = usize::try_from(index).ok().and_then(|index| legs.get_mut(index)) else {
            return Err(bad_call(format!("details refer to transfer {index}, which is not in the call")));
        };
        leg.payment.details = details;
    }
    // A group is a whole call, and its first transfer states its size. A matching size is taken out of the details.
    let size = &mut legs[0].payment.details.together;
    let together = *size as usize == count && std::mem::take(size) > 1;
    Ok(Order::Legs { legs, together })
}

fn read_legs(legs: Vec<CallLeg>, wait: Wait, until: Deadline, tells_balance: bool) -> Result<Vec<Leg>, Failure> {
    check_count(legs.iter().map(|leg| leg.transfers.len()).sum())?;
    let read_leg = |leg: CallLeg| {
        let is_record = leg.record && leg.has_form_of_record();
        let CallLeg {
            transfers, details, price, up_to, alone, payee_balance, accounts, sale, void, whole_hold, ..
        } = leg;
        let mut shares = transfers.iter().zip(repeat_n(details, transfers.len())).map(|(transfer, details)| {
            let amount = if price == Price::All { Amount::new(u64::MAX) } else { transfer.3 };
            let request = Request { amount, ..transfer.request(wait) };
            Described { request, until, details, past: Past::default() }
        });
        let payment = match shares.next() {
            Some(first) if transfers.len() <= PAYERS_MAX => first,
            _ => return Err(bad_call(format!("a payment has 1 to {PAYERS_MAX} payers"))),
        };

        let manner = Manner { is_up_to: up_to, is_alone: alone };
        Ok(Leg {
            payment,
            others: shares.collect(),
            price,
            manner,
            allowance: Allowance::default(),
            tells_balance,
            tells_payee_balance: tells_balance && payee_balance,
            tells_accounts: accounts,
            is_record,
            is_void: void,
            lists_whole_hold: whole_hold,
            hold_end: HoldEnd::AsListed,
            key_questions: Vec::new(),
            sale: sale.map(|kind| CardSale::new(kind).into()),
            debit_search: None,
            arrived: None,
            first_attempt: None,
            searched: SearchStamp::NEVER_STALE,
        })
    };

    // `collect` would make room for four of these large values.
    let mut read = Vec::with_capacity(legs.len());
    for leg in legs {
        read.push(read_leg(leg)?);
    }
    Ok(read)
}

fn check_count(count: usize) -> Result<(), Failure> {
    if count <= DESCRIBED_MAX {
        return Ok(());
    }
    Err(bad_call(format!("{count} transfers in a call with details; at most {DESCRIBED_MAX} are allowed")))
}

impl Reads {
    /// Returns the largest sum that the client may pay out of an account at a time.
    fn most_out_of(&self, account: AccountId) -> Option<Amount> {
        let mut most = None;
        self.is_granted(|grants, facts| {
            most = grants.most_out_of(&facts.units(), account);
            true
        });
        most
    }

    /// Gives an order those rights of the client that only the home can apply.
    pub(super) fn grant_order(&self, order: &mut Order) {
        match order {
            Order::Legs { legs, .. } => {
                for leg in legs {
                    self.grant(leg);
                }
            }
            Order::Account(order) => order.most = self.most_out_of(order.account()),
            _ => {}
        }
    }

    fn may_borrow(&self) -> bool {
        self.is_granted(|grants, _| grants.advance)
    }

    fn grant(&self, leg: &mut Leg) {
        leg.tells_balance = leg.tells_balance && leg.payers().all(|share| self.may_read(share.request.from.whole()));
        leg.tells_payee_balance =
            leg.tells_payee_balance && leg.shares().all(|share| self.may_read(share.request.to.whole()));
        leg.allowance.may_borrow = self.may_borrow();
        if leg.price.is_fixed() {
            return;
        }
        leg.allowance.most = self.most_out_of(leg.payment.request.from);
        let may_empty = |payer: &AccountId| {
            leg.price == Price::All && self.is_granted(|grants, facts| grants.may_freeze_in(facts, *payer))
        };
        leg.allowance.may_empty = leg.payers().map(|share| share.request.from).filter(may_empty).collect();
    }
}

impl ClientConnection {
    /// Sends the order of an open call to the Ledger: at once, or after it and the orders before it are prepared.
    pub(in crate::service) fn take_order(
        &mut self,
        slot: u32,
        order: Result<Order, Failure>,
        key_questions: Option<Arc<KeyQuestions>>,
        ctx: &mut Context<Self>,
    ) {
        let mut order = match order {
            Ok(order) if order.is_empty() => {
                self.ready.push_back(slot);
                return self.flush();
            }
            Ok(order) => order,
            failed => return self.submit(slot, failed, ctx),
        };

        let is_plain = matches!(order, Order::Transfers(..));
        if !is_plain {
            self.caller.reads().grant_order(&mut order);
            self.service.ports.given_up.record(&order);
        }

        // Orders reach the Ledger in the order of their calls, so one that is being prepared keeps its place in the
        // queue. A cancellation does not wait behind it.
        if key_questions.is_some() || self.service.needs_preparation(&order) {
            self.queued.push_back(QueuedOrder { slot, order: None });
            let service = self.service.clone();
            let index = self.statements.clone();
            let reads = may_omit_payers(&order).then(|| self.caller.reads());
            let ungranted = is_plain.then(|| self.caller.reads());
            let mut prepared = Box::pin(async move {
                if let Some(questions) = key_questions {
                    service.check_key_is_new(&index, &questions).await?;
                }
                let mut prepared = service.prepare(&index, order).await;

                // Plain transfers have become legs if one of them repeats a payment of a replaced card (C12).
                if let (Some(reads), Ok(Prepared::Ready(order))) = (ungranted, &mut prepared) {
                    reads.grant_order(order);
                }
                match reads {
                    Some(reads) => Box::pin(service.add_known_payers(&index, prepared?, &reads)).await,
                    None => prepared,
                }
            });

            // Most preparations wait for nothing.
            if let Some(prepared) = prepared.as_mut().now_or_never() {
                return self.on_prepared(slot, prepared, ctx);
            }
            ctx.spawn(
                prepared.into_actor(self).map(move |prepared, actor, ctx| actor.on_prepared(slot, prepared, ctx)),
            );
        } else if self.queued.is_empty() || matches!(order, Order::Cancel { .. }) {
            self.submit(slot, Ok(order), ctx);
        } else {
            self.queued.push_back(QueuedOrder { slot, order: Some(order) });
        }
    }

    /// Takes the opening of a payee, unless the `legs` that will pay it would be rejected. So a rejected sale leaves no
    /// account behind (Q5).
    pub(in crate::service) fn take_opening(
        &mut self,
        slot: u32,
        opening: Order,
        legs: &[CallLeg],
        ctx: &mut Context<Self>,
    ) {
        match self.check_announced(legs) {
            Ok(level) if level <= self.service.ports.facts().level() => self.take_order(slot, Ok(opening), None, ctx),
            Ok(level) => {
                let service = self.service.clone();
                let checked = async move { service.must_rise_for(level).await.map(|_| opening) };
                ctx.spawn(
                    checked.into_actor(self).map(move |opening, actor, ctx| actor.take_order(slot, opening, None, ctx)),
                );
            }
            Err(failure) => self.take_order(slot, Err(failure), None, ctx),
        }
    }

    /// Checks the client's permissions for a payment or a group. Returns the format level that it needs.
    fn check_announced(&self, legs: &[CallLeg]) -> Result<u8, Failure> {
        let together = legs.len() > 1;
        let wait = Wait::Local;
        let call = CallBody::Order { wait, within_ms: 0, until_ms: 0, legs: legs.to_vec(), together, balance: false };
        self.caller.admit(&call)?;

        let legs = read_legs(legs.to_vec(), wait, Deadline::NEVER, false)?;
        Ok(needed_level(&legs, together))
    }

    /// Takes an order whose preparation has ended, and sends all orders whose turn has come.
    fn on_prepared(&mut self, slot: u32, prepared: Result<Prepared, Failure>, ctx: &mut Context<Self>) {
        let Some(position) = self.queued.iter().position(|queued| queued.slot == slot) else { return };
        match prepared {
            Ok(Prepared::Ready(order)) => self.queued[position].order = Some(order),
            Ok(Prepared::AwaitsSettlement(order, settlement)) => {
                self.queued.remove(position);
                self.finish_out_of_turn(slot, order, Some(settlement), ctx);
            }
            Ok(Prepared::AwaitsBlocks(order)) => {
                self.queued.remove(position);
                self.finish_out_of_turn(slot, order, None, ctx);
            }
            Ok(Prepared::TurnedAway { requests }) => {
                self.queued.remove(position);
                let not_ready = (0..).map(|index| (Ticket { batch: 0, index }, Answer::NotReady)).take(requests);
                for (_, answers) in Answers::by_batch(not_ready) {
                    ctx.notify(answers.numbered_from(request_number(slot, 0)));
                }
            }
            Err(failure) => {
                self.queued.remove(position);
                self.submit(slot, Err(failure), ctx);
            }
        }

        while let Some(order) = self.queued.front_mut().and_then(|first| first.order.take())
            && let Some(QueuedOrder { slot, .. }) = self.queued.pop_front()
        {
            self.submit_late(slot, Ok(order), ctx);
        }
    }

    /// Takes the slow steps of an order that has left the queue, and then sends it to the Ledger.
    fn finish_out_of_turn(
        &mut self,
        slot: u32,
        mut order: Order,
        settlement: Option<AwaitedSettlement>,
        ctx: &mut Context<Self>,
    ) {
        let mut budget = None;
        if let Some(call) = self.calls.get_mut(&slot)
            && settlement.is_some()
        {
            call.delays.insert(Delay::Settlement);
            budget.clone_from(&call.budget);
        }

        let service = self.service.clone();
        let index = self.statements.clone();
        let reads = self.caller.reads();
        let finished = async move {
            if let Some(settlement) = settlement {
                order = service.settle_for(&index, order, settlement, budget.as_ref()).await?;
            }
            if may_omit_payers(&order) { service.add_payers(&index, order, &reads).await } else { Ok(order) }
        };
        ctx.spawn(finished.into_actor(self).map(move |order, actor, ctx| actor.submit_late(slot, order, ctx)));
    }

    /// Sends an order to the Ledger, or ends its call with the failure.
    fn submit(&mut self, slot: u32, order: Result<Order, Failure>, ctx: &mut Context<Self>) {
        let ledger = &self.service.ports.orders;
        let Some(&OpenCall { units_known, searched, .. }) = self.calls.get(&slot).map(Box::as_ref) else { return };
        let sent = order.and_then(|order| {
            let may_borrow = matches!(order, Order::Transfers(..)) && self.caller.reads().may_borrow();
            let submit = SubmitOrder { tag: request_number(slot, 0), order, reply_to: ctx.address().recipient() };
            match ledger.try_send(SubmitChecked { submit, units_known, may_borrow, searched }) {
                Ok(()) => {}
                // Sent even if the mailbox is full, because the window limits the open calls of each client.
                Err(SendError::Full(submit)) => ledger.do_send(submit),
                Err(SendError::Closed(_)) => return Err(stopped()),
            }
            Ok(())
        });
        if let Err(failure) = sent {
            self.fail(slot, failure);
            self.flush();
        }
    }

    /// Sends an order that had to wait. The waiting time of its client may have ended meanwhile.
    pub(super) fn submit_late(&mut self, slot: u32, mut order: Result<Order, Failure>, ctx: &mut Context<Self>) {
        let Some(call) = self.calls.get_mut(&slot) else { return };
        if let Ok(order) = &mut order {
            call.is_given_up = self.service.ports.given_up.end_legs(order, call.given_up_before);
        }

        let is_over = order.is_ok() && (self.closing || call.until <= Instant::now());
        self.submit(slot, order, ctx);
        if is_over {
            self.stop_waiting([slot], ctx);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::client::FailureCode;

    fn transfers(count: u128) -> Vec<Transfer> {
        (0..count).map(|id| Transfer(id.into(), "A".parse().unwrap(), "B".parse().unwrap(), Amount::new(1))).collect()
    }

    #[test]
    fn plain_transfers_become_an_order_in_the_memory_of_their_call() {
        let transfers = transfers(100);
        let address = transfers.as_ptr().addr();
        let (order, within) = read_order(CallBody::Transfers { wait: Wait::Local, within_ms: 7, transfers });
        let Ok(Order::Transfers(requests, Deadline::NEVER)) = order else { panic!("{order:?}") };
        assert_eq!((requests.len(), requests.as_ptr().addr(), within), (100, address, Duration::from_millis(7)));
    }

    #[test]
    fn details_that_do_not_fit_their_call_are_rejected() {
        let read = |details: &[(u32, Details)]| {
            let (transfers, details) = (transfers(2), details.to_vec());
            let (order, _) =
                read_order(CallBody::Pay { wait: Wait::Local, within_ms: 7, until_ms: 1, transfers, details });
            order.map(|order| order.len()).map_err(|failure| failure.code)
        };
        let group = |together| Details { together, ..Details::default() };
        let hold = Details::default().held_until(1);
        assert_eq!((read(&[(0, group(2))]), read(&[(1, hold.clone())])), (Ok(2), Ok(2)));
        for details in [
            vec![(0, group(3))],
            vec![(1, group(2))],
            vec![(0, group(2)), (1, group(2))],
            vec![(2, hold.clone())],
            vec![(1, Details { debt: Some(crate::ledger::DebtMark::Advance), ..Details::default() })],
            vec![(1, Details { reference: Some("\u{200b}".into()), ..Details::default() })],
            vec![(0, hold.clone())],
            vec![(1, hold.out_of(7.into()))],
        ] {
            assert_eq!(read(&details), Err(FailureCode::BadCall), "{details:?}");
        }
    }
}

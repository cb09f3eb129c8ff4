//! Turns a call into an [`Order`], and sends it to the Ledger.
//!
//! Some orders are prepared first: the home must be allowed the format level for them, and the index reports earlier
//! payments with the same reference, and earlier refunds.

use std::time::Duration;

use actix::dev::SendError;
use actix::{ActorFutureExt as _, AsyncContext as _, Context, WrapFuture as _};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::questions::await_reply;
use super::up_to::{read_balancing, read_up_to};
use super::{ClientConnection, Service, WITHIN_MAX, failure, request_number, stopped, within};
use crate::actors::index::{ReadPast, Statements};
use crate::actors::ledger::SubmitChecked;
use crate::actors::message::{Collected, SubmitOrder};
use crate::ledger::{
    AccountState, Answer, Answers, Deadline, Described, Details, LEVEL_FIFTH, LEVEL_FOURTH, LEVEL_WITH_EXTRAS,
    LEVEL_WITH_UNIT, Manner, Opening, Order, Past, Wait,
};
use crate::store::index::{PastQuery, Question};
use crate::types::Height;
use crate::wire::client::{CallBody, DESCRIBED_MAX, Failure, FailureCode, STANDS_IN, Transfer};
use crate::wire::wall_clock_ms;

/// Time limit for an answer of the index.
const INDEX_WITHIN: Duration = Duration::from_secs(10);

/// Time limit for a settlement that an order without a deadline waits for.
pub(super) const SETTLED_WITHIN: Duration = Duration::from_secs(5);

/// The names that need format level 5, for the message of a bank that lacks it.
const EXTENDED_NAMES: &str = "names with a colon or of more than 32 bytes (at other sites, with their node, 30)";

/// Returns the order in a call, or the failure of a malformed one, and how long the client waits for the answers.
pub(super) fn read_order(ask: CallBody) -> (Result<Order, Failure>, Duration) {
    let (order, within) = match ask {
        CallBody::Transfers { wait, within_ms, transfers } => {
            (read_payments(transfers, Vec::new(), wait, Deadline::NEVER), within(within_ms))
        }
        CallBody::Pay { wait, within_ms, until_ms, transfers, details } => {
            (read_payments(transfers, details, wait, Deadline(until_ms)), within(within_ms))
        }
        CallBody::PayUpTo { within_ms, until_ms, transfer, details } => {
            (Ok(read_up_to(transfer, details, Deadline(until_ms), Manner::UP_TO)), within(within_ms))
        }
        CallBody::PayAlone { within_ms, until_ms, transfer, details, up_to } => {
            let manner = Manner { pays_part: up_to, is_alone: true };
            (Ok(read_up_to(transfer, details, Deadline(until_ms), manner)), within(within_ms))
        }
        CallBody::PayBalancing { wait, within_ms, until_ms, transfers, details, price, up_to, alone } => {
            let manner = Manner { pays_part: up_to, is_alone: alone };
            (read_balancing(&transfers, &details, (wait, Deadline(until_ms)), (price, manner)), within(within_ms))
        }
        CallBody::Open { id, account, wait, within_ms } => {
            (Ok(Order::Open(Opening { id, account, wait })), within(within_ms))
        }
        CallBody::Set { id, account, state, wait, within_ms } => {
            (Ok(Order::Set { id, account, state, wait }), within(within_ms))
        }
        CallBody::Cancel { id, account } => (Ok(Order::Cancel { id, account }), WITHIN_MAX),
        _ => (Err(bad_call("a query is not an order")), WITHIN_MAX),
    };
    (order.and_then(|order| order.check_form().map(|()| order).map_err(|error| bad_call(error.to_string()))), within)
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
    if count > DESCRIBED_MAX {
        return Err(bad_call(format!("{count} transfers in a call with details; at most {DESCRIBED_MAX} are allowed")));
    }
    let without_details = |request| Described { request, until, details: Details::default(), past: Past::default() };
    let mut payments: Vec<_> = requests.map(without_details).collect();
    for (index, details) in details {
        let Some(payment) = usize::try_from(index).ok().and_then(|index| payments.get_mut(index)) else {
            return Err(bad_call(format!("details refer to transfer {index}, which is not in the call")));
        };
        payment.details = details;
    }
    Ok(Order::Payments(payments))
}

pub(super) fn bad_call(message: impl Into<String>) -> Failure {
    failure(FailureCode::BadCall, message)
}

impl ClientConnection {
    /// Sends the order of an open call to the Ledger: at once, or after it is prepared.
    pub(super) fn take_order(&mut self, slot: u32, order: Result<Order, Failure>, ctx: &mut Context<Self>) {
        match order {
            Ok(order) if order.is_empty() => {
                self.ready.push_back(slot);
                self.flush();
            }
            Ok(Order::Cancel { id, account }) if self.service.hides_shares(account, self.pulse.newest_version()) => {
                let service = self.service.clone();
                let checked = async move { service.check_cancel(id, account).await.and(order) };
                ctx.spawn(checked.into_actor(self).map(move |order, actor, ctx| actor.submit_late(slot, order, ctx)));
            }
            // Every format level has room for these, except for their names.
            Ok(ref plain @ (Order::Transfers(..) | Order::Open(_) | Order::Cancel { .. }))
                if self.service.has_room_for_names(plain) =>
            {
                self.submit(slot, order, ctx);
            }
            Err(_) => self.submit(slot, order, ctx),
            Ok(mut order) => {
                if let Order::UpTo(up_to) = &mut order {
                    up_to.allowance = self.allowance(up_to);
                }
                let (service, index) = (self.service.clone(), self.statements.clone());
                let client_version = self.pulse.newest_version();
                let prepared = async move { service.prepare(&index, order, client_version).await };
                ctx.spawn(prepared.into_actor(self).map(move |order, actor, ctx| {
                    actor.keep_group(slot, &order);
                    actor.keep_up_to(slot, &order);
                    actor.submit_late(slot, order, ctx);
                }));
            }
        }
    }

    /// Sends an order to the Ledger, or ends its call with the failure.
    fn submit(&mut self, slot: u32, order: Result<Order, Failure>, ctx: &mut Context<Self>) {
        let ledger = &self.service.ports.orders;
        let units_known = self.calls.get(&slot).map_or(0, |call| call.units_known);
        let sent = order.and_then(|order| {
            let submit = SubmitOrder { tag: request_number(slot, 0), order, reply_to: ctx.address().recipient() };
            match ledger.try_send(SubmitChecked { submit, units_known }) {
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
    pub(super) fn submit_late(&mut self, slot: u32, order: Result<Order, Failure>, ctx: &mut Context<Self>) {
        let Some(until) = self.calls.get(&slot).map(|call| call.until) else { return };
        let is_over = order.is_ok() && (self.closing || until <= Instant::now());
        self.submit(slot, order, ctx);
        if is_over {
            self.stop_waiting([slot], ctx);
        }
    }

    /// Keeps a copy of a group in its call, for a second try.
    fn keep_group(&mut self, slot: u32, order: &Result<Order, Failure>) {
        if let (Ok(Order::Payments(payments)), Some(call)) = (order, self.calls.get_mut(&slot)) {
            call.group = Some(payments).filter(|payments| payments[0].details.together > 0).cloned();
        }
    }

    /// Returns the payments of a group for a second try, if the Ledger has answered all of them with `Pending`: their
    /// home lacks money or an account. The call's copy is removed in any case, so there is no third try.
    pub(super) fn undecided_group(&mut self, slot: u32, answers: &Answers) -> Option<Vec<Described>> {
        let group = self.calls.get_mut(&slot)?.group.take()?;
        let is_open = answers.len() == group.len() && answers.iter().all(|(_, answer)| answer == Answer::Pending);
        (is_open && !self.closing).then_some(group)
    }

    /// Starts a settlement, and then sends a group to the Ledger again. Only that try can be refused for lack of money
    /// (R9).
    pub(super) fn settle_and_retry(&mut self, slot: u32, mut payments: Vec<Described>, ctx: &mut Context<Self>) {
        let service = self.service.clone();
        let settled = async move {
            let Collected { not_heard, .. } = service.collect(SETTLED_WITHIN).await?;
            // This tells the home that a settlement has run since the group arrived, and which nodes it missed.
            payments.iter_mut().for_each(|payment| payment.past.not_heard = Some(not_heard.clone()));
            Ok(Order::Payments(payments))
        };
        ctx.spawn(settled.into_actor(self).map(move |order, actor, ctx| actor.submit_late(slot, order, ctx)));
    }
}

impl Service {
    /// Raises the format level of the chain if the order needs that, and gets what the Ledger must know to decide it.
    async fn prepare(&self, index: &Statements, mut order: Order, client_version: u32) -> Result<Order, Failure> {
        order.check_times(wall_clock_ms()).map_err(|error| bad_call(error.to_string()))?;
        if !self.has_room_for_names(&order) {
            self.allow_level(LEVEL_FIFTH, EXTENDED_NAMES).await?;
        }
        match &mut order {
            Order::Payments(payments) => {
                // Older clients have always been able to use references at other sites, which counted only there.
                if client_version >= STANDS_IN {
                    self.prepare_to_stand_in(payments).await?;
                }
                self.look_up(index, payments, false).await?;
            }
            Order::UpTo(up_to) => self.prepare_up_to(index, up_to).await?,
            Order::Set { state, .. } => {
                self.allow_level(LEVEL_WITH_UNIT, "frozen and closed accounts").await?;
                // Payments from other homes must arrive before the account is closed.
                if *state == AccountState::Closed {
                    self.collect(SETTLED_WITHIN).await?;
                }
            }
            Order::Transfers(..) | Order::Open(_) | Order::Cancel { .. } => {}
        }
        Ok(order)
    }

    /// Returns true if the names in an order need no higher format level (N2).
    fn has_room_for_names(&self, order: &Order) -> bool {
        // Clients cancel and reopen at all sites, also for accounts that use nothing new. The level stays for that.
        let needs_no_block = order.is_withdrawal() && self.ports.rises_to >= LEVEL_FIFTH;
        self.ports.ordinary.level() >= LEVEL_FIFTH || needs_no_block || !order.is_extended()
    }

    /// Raises the format level if this site is to decide about a reference in place of the account's home (S10).
    pub(super) async fn prepare_to_stand_in(&self, payments: &[Described]) -> Result<(), Failure> {
        let orders = payments.iter().filter(|payment| payment.details.is_invoice() && payment.request.from.is_share());
        for Described { request, .. } in orders.filter(|_| payments[0].details.together == 0) {
            // Otherwise the payer is an ordinary account with the name of a share (S1).
            if self.account(request.from.purse()).await?.settled.is_some() {
                let what = "references at other sites than the account's home";
                return self.allow_level(LEVEL_FOURTH, what).await;
            }
        }
        Ok(())
    }

    /// Adds what the index knows of earlier payments.
    pub(super) async fn look_up(
        &self,
        index: &Statements,
        transfers: &mut [Described],
        is_alone: bool,
    ) -> Result<(), Failure> {
        match transfers.iter().any(|transfer| transfer.details.has_terms()) {
            true => self.allow_level(LEVEL_WITH_UNIT, "holds, and payments that are made together").await?,
            false => self.allow_level(LEVEL_WITH_EXTRAS, "references, notes and refunds").await?,
        }
        let refunds = transfers.iter().any(|transfer| transfer.details.refund_of.is_some());
        // The payment to refund may be in the last block.
        let height = self.status().await?.height;
        let is_at_site =
            |transfer: &&Described| transfer.details.reference.is_some() && transfer.request.from.is_share();
        let durable = match transfers.iter().find(is_at_site) {
            // The home of the account may have used the reference in the last block that the Ledger knows (S10).
            Some(transfer) => Some(self.account(transfer.request.from).await?.height.max(height)),
            None => refunds.then_some(height),
        };
        self.look_up_at(index, transfers, durable).await?;
        if let Some(height) = self.settle_for_refunds(transfers, is_alone).await? {
            self.look_up_at(index, transfers, Some(height)).await?;
        }
        Ok(())
    }

    /// Fills in `past` for the transfers that have a reference or are refunds. With `durable`, the answer of the index
    /// includes the blocks up to that height.
    async fn look_up_at(
        &self,
        index: &Statements,
        transfers: &mut [Described],
        durable: Option<Height>,
    ) -> Result<(), Failure> {
        let needs_index = |details: &Details| details.reference.is_some() || details.refund_of.is_some();
        let asked: Vec<_> = transfers.iter_mut().filter(|transfer| needs_index(&transfer.details)).collect();
        if asked.is_empty() {
            return Ok(());
        }
        let index = index
            .as_ref()
            .map_err(|why| bad_call(format!("references and refunds need the index of the payer's home: {why}")))?;
        let query = |transfer: &&mut Described| {
            let Described { request, details, .. } = &**transfer;
            PastQuery { id: request.id, from: request.from, to: request.to, details: details.clone() }
        };
        let queries = asked.iter().map(query).collect();
        let (reply_to, past) = oneshot::channel();
        index.send(ReadPast { question: Question::Past(queries, reply_to), durable }).await.map_err(|_| stopped())?;
        let past: Vec<Past> = await_reply(past, INDEX_WITHIN).await??;
        for (transfer, past) in asked.into_iter().zip(past) {
            // The payment to refund may be one of a frozen account that the payee has replaced (L18).
            transfer.details.replaces =
                past.paid.map(|paid| paid.by).filter(|by| *by != transfer.request.to).map(Box::new);
            transfer.past = past;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Amount;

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
            vec![(0, hold.clone())],
            vec![(1, hold.out_of(7.into()))],
        ] {
            assert_eq!(read(&details), Err(FailureCode::BadCall), "{details:?}");
        }
    }
}

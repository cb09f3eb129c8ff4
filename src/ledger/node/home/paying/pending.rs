//! Orders that wait for money, and clients that wait for an answer.
//!
//! An *order* is one leg, or a group of legs that succeed or fail together. A *leg* is one payment, hold, charge,
//! release or refund, and has a *request* for each of its payers (`shares`). A *ticket* is the return address of an
//! answer.
//!
//! A client waits for one of three events:
//!
//! - The decision about its order. An order without enough money stays pending until a settlement brings more.
//! - The settlement of an approved entry: a block contains it.
//! - The end of a collection. That is the first phase of Paxos, and gets the unsettled logs of all nodes.

mod invariants;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use super::bill::Need;
use super::patience::Stages;
use super::unanswered::Unanswered;
use super::{AdmittedOrder, Waiter};
use crate::ledger::node::home::parts::AwaitedMove;
use crate::ledger::node::home::references::Reserved;
use crate::ledger::node::home::{ArrivalNumber, HomeAction};
use crate::ledger::requests::answers::{Answers, Facts};
use crate::ledger::requests::deadline::Deadline;
use crate::ledger::requests::leg::Leg;
use crate::ledger::requests::past::Described;
use crate::ledger::requests::request::{Answer, Request, Ticket};
use crate::types::{AccountId, Amount, NodeId, Seq, TransferId};

/// The most settlements that an urgent entry starts. The entry may have to wait for hours for a site's limits (T3).
const URGENT_TRIES: u8 = 4;

/// The times at which a pending order changes its behaviour. [`PendingOrder`] explains each of them.
#[derive(Clone, Copy)]
pub(super) struct TimeLimits {
    pub(super) deadline: Deadline,
    pub(super) stages: Stages,
    pub(super) hedge_at: Deadline,
}

/// The timers of a pending order. A timer that is not running is set to [`Deadline::NEVER`].
#[derive(Clone, Copy)]
enum Timer {
    Deadline,
    StageEnd,
    Hedge,
    MoveEnd,
}

const TIMERS: [Timer; 4] = [Timer::Deadline, Timer::StageEnd, Timer::Hedge, Timer::MoveEnd];

/// An order that is neither approved nor refused yet.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(in crate::ledger::node::home) struct PendingOrder {
    pub(in crate::ledger::node::home) order: AdmittedOrder<'static>,
    /// Clients that sent the order, or one of its legs.
    pub(in crate::ledger::node::home) waiters: Vec<Waiter>,
    /// The earliest deadline among the order and its retries.
    pub(super) deadline: Deadline,
    pub(super) stages: Stages,
    timers: [Deadline; TIMERS.len()],
    /// The time from which the order asks all sites for its money, and no longer only the richest ones (S5).
    pub(super) hedge_at: Deadline,
    pub(super) is_hedging: bool,
    /// The money that the order must have at this site before it can be approved.
    needs: Vec<Need>,
    /// The nodes that the last collection for this order has missed.
    pub(super) last_not_heard: Option<BTreeSet<NodeId>>,
    /// Number of collections after which other nodes had money for the order, but had not sent it.
    pub(super) failed_rebalances: usize,
    /// True if the order waited for a payer's balance at this site to be opened. It then requests no reserve (S8).
    pub(super) has_new_part: bool,
    /// The move that the order awaits. Meanwhile the order starts no collection (S13).
    awaited: Option<AwaitedMove>,
    /// True while the service searches for the order again. Meanwhile the order is not attempted (C18).
    pub(super) awaits_search: bool,
}

impl PendingOrder {
    pub(super) fn awaited_move(&self) -> Option<&AwaitedMove> {
        self.awaited.as_ref()
    }
}

/// All pending orders of a node, and all clients that wait for an answer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::ledger::node::home) struct PendingOrders {
    orders: BTreeMap<ArrivalNumber, PendingOrder>,
    /// The order and the position of the leg, for each payer.
    by_id: BTreeMap<(AccountId, TransferId), (ArrivalNumber, usize)>,
    /// The amount that an order needs at this site, for each payer. Two orders can have the same payer and id here,
    /// because the need of a group may have the id of a leg that pays into the account.
    by_need: BTreeMap<(AccountId, TransferId, ArrivalNumber), Amount>,
    /// The running timers of all orders, for each [`Timer`].
    by_time: [BTreeSet<(Deadline, ArrivalNumber)>; TIMERS.len()],
    /// References and refunds of pending orders, so that no other order uses them.
    reserved: Reserved,
    last_number: ArrivalNumber,
    /// Clients that wait for a decision or a settlement.
    unanswered: Unanswered,
    /// The receipts of approved requests, kept until their clients are told of the settlement.
    facts: BTreeMap<Ticket, Facts>,
    /// Clients that wait for a collection. Only a collection that begins after their arrival counts.
    collection_waiters: BTreeMap<ArrivalNumber, Ticket>,
    /// True while a settlement that this node asked for is in progress.
    is_settling: bool,
    /// True if the last block was too small for this node's log, and no settlement has started since.
    has_overflow: bool,
    /// The last entry that must be settled at once.
    urgent_seq: Seq,
    /// The number of settlements that this entry may still start.
    urgent_tries: u8,
}

impl PendingOrders {
    /// Adds an order, and reserves its ids, references and refunds.
    pub(super) fn insert(&mut self, order: AdmittedOrder<'static>, limits: TimeLimits) -> ArrivalNumber {
        let TimeLimits { deadline, stages, hedge_at } = limits;
        self.last_number += 1;
        let number = self.last_number;

        for (leg, share) in order.shares() {
            self.by_id.insert((share.request.from, share.request.id), (number, leg));
            self.reserved.reserve(share);
        }

        let pending = PendingOrder {
            order,
            waiters: Vec::new(),
            deadline: Deadline::NEVER,
            stages,
            timers: [Deadline::NEVER; TIMERS.len()],
            hedge_at,
            is_hedging: false,
            needs: Vec::new(),
            last_not_heard: None,
            failed_rebalances: 0,
            has_new_part: false,
            awaited: None,
            awaits_search: false,
        };
        self.orders.insert(number, pending);
        self.tighten_deadline(number, deadline);
        self.set_timer(number, Timer::StageEnd, stages.patience_ends);
        self.set_timer(number, Timer::Hedge, hedge_at);
        number
    }

    /// Adds an order that waits only for its search, and has no time limits meanwhile.
    pub(super) fn insert_for_search(&mut self, legs: Vec<Leg>) -> ArrivalNumber {
        let never = Deadline::NEVER;
        let limits = TimeLimits { deadline: never, stages: Stages::ending_at(never), hedge_at: never };
        let number = self.insert(AdmittedOrder { legs: legs.into(), refunds: BTreeMap::new() }, limits);
        self.orders.entry(number).and_modify(|pending| pending.awaits_search = true);
        number
    }

    fn set_timer(&mut self, number: ArrivalNumber, timer: Timer, time: Deadline) {
        self.debug_assert_pending(number);
        let Some(pending) = self.orders.get_mut(&number) else { return };
        let before = std::mem::replace(&mut pending.timers[timer as usize], time);
        self.by_time[timer as usize].remove(&(before, number));
        self.by_time[timer as usize].extend((time < Deadline::NEVER).then_some((time, number)));
    }

    fn first_due(&self, timer: Timer, now: Deadline) -> Option<ArrivalNumber> {
        self.by_time[timer as usize].first().filter(|(time, _)| *time <= now).map(|(_, number)| *number)
    }

    /// Allocates an arrival number without an order. Only collections that begin after this call will cover the number.
    pub(in crate::ledger::node::home) fn allocate_number(&mut self) -> ArrivalNumber {
        self.last_number += 1;
        self.last_number
    }

    pub(super) fn last_number(&self) -> ArrivalNumber {
        self.last_number
    }

    pub(super) fn add_waiter(&mut self, number: ArrivalNumber, waiter: Waiter) {
        self.debug_assert_pending(number);
        if let Some(pending) = self.orders.get_mut(&number) {
            pending.waiters.push(waiter);
            self.unanswered.wait_for_decision(waiter.ticket, number);
        }
    }

    /// Sets the deadline of an order, unless it has an earlier one.
    ///
    /// The earliest deadline wins because its client may already have reported that the payment failed.
    pub(super) fn tighten_deadline(&mut self, number: ArrivalNumber, deadline: Deadline) {
        self.debug_assert_pending(number);
        let Some(pending) = self.orders.get_mut(&number) else { return };
        // `AT_ONCE` and the greater `NEVER` are markers, and need no timer.
        if deadline >= pending.deadline.min(Deadline::AT_ONCE) {
            return;
        }

        pending.deadline = deadline;
        self.set_timer(number, Timer::Deadline, deadline);
    }

    /// Replaces the money that an order needs at this site.
    pub(super) fn set_needs(&mut self, number: ArrivalNumber, needs: &[Need]) {
        self.debug_assert_pending(number);
        let Some(pending) = self.orders.get_mut(&number).filter(|pending| pending.needs != needs) else { return };
        for need in std::mem::replace(&mut pending.needs, needs.to_vec()) {
            self.by_need.remove(&(need.account, need.id, number));
        }
        self.by_need.extend(needs.iter().map(|need| ((need.account, need.id, number), need.amount)));
    }

    pub(super) fn note_new_part(&mut self, number: ArrivalNumber) {
        self.debug_assert_pending(number);
        self.orders.entry(number).and_modify(|pending| pending.has_new_part = true);
    }

    /// Lets an order await a move until a time.
    pub(super) fn await_move(&mut self, number: ArrivalNumber, awaited: AwaitedMove, until: Deadline) {
        self.set_timer(number, Timer::MoveEnd, until);
        self.orders.entry(number).and_modify(|pending| pending.awaited = Some(awaited));
    }

    pub(super) fn stop_awaiting_move(&mut self, number: ArrivalNumber) {
        self.set_timer(number, Timer::MoveEnd, Deadline::NEVER);
        self.orders.entry(number).and_modify(|pending| pending.awaited = None);
    }

    /// Returns an order whose move should have arrived by now.
    pub(super) fn first_overdue_move(&self, now: Deadline) -> Option<ArrivalNumber> {
        self.first_due(Timer::MoveEnd, now)
    }

    /// Records a collection after which an order still waits. `has_asked` is true if the other sites could have sent
    /// its money.
    pub(super) fn note_collection(&mut self, number: ArrivalNumber, not_heard: &BTreeSet<NodeId>, has_asked: bool) {
        self.debug_assert_pending(number);
        if let Some(pending) = self.orders.get_mut(&number) {
            pending.last_not_heard = Some(not_heard.clone());
            pending.failed_rebalances += usize::from(has_asked);
        }
    }

    /// Removes an order that is decided, or that this node will not decide. The caller answers its clients.
    pub(in crate::ledger::node::home) fn remove(&mut self, number: ArrivalNumber) -> Option<PendingOrder> {
        self.debug_assert_pending(number);
        self.set_needs(number, &[]);
        for timer in TIMERS {
            self.set_timer(number, timer, Deadline::NEVER);
        }
        let pending = self.orders.remove(&number)?;

        for (_, share) in pending.order.shares() {
            self.by_id.remove(&(share.request.from, share.request.id));
            self.reserved.release(share);
        }
        for waiter in &pending.waiters {
            self.unanswered.remove_decided(waiter.ticket);
        }
        Some(pending)
    }

    /// Removes these orders, and returns their clients.
    pub(in crate::ledger::node::home) fn remove_all(
        &mut self,
        numbers: impl IntoIterator<Item = ArrivalNumber>,
    ) -> Vec<Waiter> {
        numbers.into_iter().filter_map(|number| self.remove(number)).flat_map(|pending| pending.waiters).collect()
    }

    /// Removes an order whose deadline has passed.
    pub(super) fn pop_overdue(&mut self, now: Deadline) -> Option<PendingOrder> {
        self.remove(self.first_due(Timer::Deadline, now)?)
    }

    /// Moves the next order whose stage has ended to its next stage, and returns it.
    pub(super) fn start_next_stage(&mut self, now: Deadline) -> Option<ArrivalNumber> {
        let number = self.first_due(Timer::StageEnd, now)?;
        let (_, end) = self.orders.get(&number)?.stages.at(now);
        self.set_timer(number, Timer::StageEnd, end);
        Some(number)
    }

    /// Marks the next order whose time to hedge has come, and returns it.
    pub(in crate::ledger::node::home) fn start_next_hedge(&mut self, now: Deadline) -> Option<ArrivalNumber> {
        let number = self.first_due(Timer::Hedge, now)?;
        self.set_timer(number, Timer::Hedge, Deadline::NEVER);
        self.orders.get_mut(&number)?.is_hedging = true;
        Some(number)
    }

    /// Returns the order that has this id for a payer, and the position of its leg.
    #[inline]
    pub(in crate::ledger::node::home) fn find(
        &self,
        account: AccountId,
        id: TransferId,
    ) -> Option<(ArrivalNumber, usize)> {
        self.by_id.get(&(account, id)).copied()
    }

    pub(in crate::ledger::node::home) fn get(&self, number: ArrivalNumber) -> Option<&PendingOrder> {
        self.orders.get(&number)
    }

    /// Returns the requests of all pending orders in the order of their arrival.
    pub(in crate::ledger::node::home) fn requests(&self) -> impl Iterator<Item = Request> {
        self.orders.values().flat_map(|pending| pending.order.shares()).map(|(_, share)| share.request)
    }

    /// Returns the numbers of all pending orders in the order of their arrival.
    pub(in crate::ledger::node::home) fn numbers(&self) -> Vec<ArrivalNumber> {
        self.orders.keys().copied().collect()
    }

    /// Like [`PendingOrders::numbers`], for the orders with a request that `matches`.
    pub(in crate::ledger::node::home) fn numbers_with(
        &self,
        matches: impl Fn(&Described) -> bool,
    ) -> Vec<ArrivalNumber> {
        let matching =
            self.orders.iter().filter(|(_, pending)| pending.order.shares().any(|(_, share)| matches(share)));
        matching.map(|(number, _)| *number).collect()
    }

    /// Returns the payers for which this id is pending.
    pub(super) fn payers_of(&self, id: TransferId) -> impl Iterator<Item = AccountId> {
        self.by_id.keys().filter(move |(_, other)| *other == id).map(|(account, _)| *account)
    }

    /// Returns the money that pending orders need of an account, with their ids, the smallest id first.
    pub(in crate::ledger::node::home) fn needs_of(
        &self,
        account: AccountId,
    ) -> impl Iterator<Item = (TransferId, Amount)> {
        self.by_need.range(all_needs_of(account)).map(|((_, id, _), amount)| (*id, *amount))
    }

    /// Returns each account of which a pending order needs money, once.
    pub(in crate::ledger::node::home) fn accounts_in_need(&self) -> impl Iterator<Item = AccountId> {
        let mut last = None;
        let accounts = self.by_need.keys().map(|(account, ..)| *account);
        accounts.filter(move |account| last.replace(*account) != Some(*account))
    }

    /// Returns the accounts of which an order needs money, if it is pending.
    pub(in crate::ledger::node::home) fn accounts_needed_by(
        &self,
        number: ArrivalNumber,
    ) -> impl Iterator<Item = AccountId> {
        self.orders.get(&number).into_iter().flat_map(|pending| &pending.needs).map(|need| need.account)
    }

    /// Returns true if the money for an order of this account was missing after a collection.
    pub(in crate::ledger::node::home) fn has_failed_rebalance(&self, account: AccountId) -> bool {
        self.orders_that_need(account).any(|pending| pending.failed_rebalances > 0)
    }

    /// Returns true if an order asks all sites for money of this account.
    pub(in crate::ledger::node::home) fn has_hedging_order(&self, account: AccountId) -> bool {
        self.orders_that_need(account).any(|pending| pending.is_hedging)
    }

    /// Returns true if all orders that need money of this account await a move (S13).
    pub(in crate::ledger::node::home) fn awaits_move_to(&self, account: AccountId) -> bool {
        self.orders_that_need(account).all(|pending| pending.awaited.is_some())
    }

    /// Returns true if an order or a client waits for the logs of other nodes.
    pub(super) fn needs_collection(&self) -> bool {
        self.orders.len() > self.by_time[Timer::MoveEnd as usize].len() || !self.collection_waiters.is_empty()
    }

    /// Returns true if only refunds of another shop's sales need money of this account (C6).
    pub(in crate::ledger::node::home) fn needs_only_for_other_shop(&self, account: AccountId) -> bool {
        self.orders_that_need(account).all(|pending| pending.order.refunds_for_other_shop())
    }

    fn orders_that_need(&self, account: AccountId) -> impl Iterator<Item = &PendingOrder> {
        self.by_need.range(all_needs_of(account)).filter_map(|((.., number), _)| self.orders.get(number))
    }

    /// Returns the next of all [`TimeLimits`], or the end of a wait for a move.
    pub(in crate::ledger::node::home) fn next_deadline(&self) -> Option<Deadline> {
        self.by_time.iter().filter_map(BTreeSet::first).map(|(time, _)| *time).min()
    }

    /// Returns the references and refunds that pending orders will use.
    pub(in crate::ledger::node::home) fn reserved(&self) -> &Reserved {
        &self.reserved
    }

    pub(in crate::ledger::node::home) fn len(&self) -> usize {
        self.orders.len()
    }

    /// Returns the number of clients that wait for a decision.
    pub(super) fn decision_waiters_len(&self) -> usize {
        self.unanswered.decision_waiters_len()
    }

    pub(in crate::ledger::node::home) fn has_waited_for_decision(&self, batch: u64) -> bool {
        self.unanswered.has_waited_for_decision(batch)
    }

    /// Returns the number of clients that wait for a settlement.
    pub(in crate::ledger::node::home) fn settlement_waiters_len(&self) -> usize {
        self.unanswered.settlement_waiters_len()
    }

    /// Returns the number of pending requests or of their clients, whichever is greater. `HomeLimits::waiting_max` must
    /// bound both, because an order stays when its clients disconnect.
    pub(in crate::ledger::node::home) fn undecided_len(&self) -> usize {
        self.decision_waiters_len().max(self.by_id.len())
    }

    /// Adds a client that waits until the entry `seq` is settled, and gets these facts then.
    pub(in crate::ledger::node::home) fn wait_for_settlement(
        &mut self,
        ticket: Ticket,
        seq: Seq,
        facts: Option<Facts>,
    ) {
        self.unanswered.wait_for_settlement(ticket, seq);
        self.facts.extend(facts.map(|facts| (ticket, facts)));
    }

    /// Groups answers by batch, and moves the facts that were kept for their clients into them.
    pub(in crate::ledger::node::home) fn with_facts(
        &mut self,
        answers: impl Iterator<Item = (Ticket, Answer)>,
    ) -> Vec<(u64, Answers)> {
        Answers::by_batch_with_facts(answers.map(|(ticket, answer)| (ticket, answer, self.facts.remove(&ticket))))
    }

    /// Removes the clients that wait for an entry up to `seq`, and returns them with their entries.
    pub(in crate::ledger::node::home) fn take_settled(&mut self, seq: Seq) -> Vec<(Seq, Ticket)> {
        self.unanswered.take_settled(seq)
    }

    /// Adds a client that waits for a collection. One that is already in progress does not count.
    pub(super) fn wait_for_collection(&mut self, ticket: Ticket) {
        self.last_number += 1;
        self.collection_waiters.insert(self.last_number, ticket);
    }

    pub(in crate::ledger::node::home) fn is_collecting_for(&self, ticket: Ticket) -> bool {
        self.collection_waiters.values().any(|waiting| *waiting == ticket)
    }

    /// Returns the oldest order, if every order has a need that `matches`, and no client waits for a collection.
    pub(in crate::ledger::node::home) fn oldest_if_all_need(
        &self,
        matches: impl Fn(&Need) -> bool,
    ) -> Option<ArrivalNumber> {
        if !self.collection_waiters.is_empty() {
            return None;
        }

        let oldest = self.orders.keys().next()?;
        self.orders.values().all(|pending| pending.needs.iter().any(&matches)).then_some(*oldest)
    }

    /// Removes a client that waits for a collection.
    pub(super) fn stop_waiting_for_collection(&mut self, ticket: Ticket) {
        self.collection_waiters.retain(|_, waiting| *waiting != ticket);
    }

    /// Removes and returns the clients that arrived before a collection began.
    pub(super) fn take_collected(&mut self, began: ArrivalNumber) -> impl Iterator<Item = Ticket> + use<> {
        let later = self.collection_waiters.split_off(&(began + 1));
        std::mem::replace(&mut self.collection_waiters, later).into_values()
    }

    /// Removes the clients of these batches. Returns each with the entry that it waits for, if its request is approved.
    ///
    /// Their requests stay pending: a retry with the same id finds the request or its outcome (R10).
    pub(super) fn remove_clients(&mut self, batches: &BTreeSet<u64>, settled: Seq) -> Vec<(Ticket, Option<Seq>)> {
        let removed = self.unanswered.remove_batches(batches, settled, |number| self.orders.contains_key(&number));

        // Thousands of clients may wait for the same request: scan its list only once.
        let numbers: BTreeSet<ArrivalNumber> = removed.iter().filter_map(|(_, waits_for)| waits_for.number()).collect();
        for number in numbers {
            if let Some(pending) = self.orders.get_mut(&number) {
                pending.waiters.retain(|waiter| !batches.contains(&waiter.ticket.batch));
            }
        }

        removed.into_iter().map(|(ticket, waits_for)| (ticket, waits_for.seq())).collect()
    }

    /// Returns the action that starts a settlement, or `None` if one is in progress.
    ///
    /// The settlement includes the logs of other nodes if `all_nodes` is set, or if a request or a client here waits
    /// for them.
    pub(in crate::ledger::node::home) fn start_settlement(&mut self, all_nodes: bool) -> Option<HomeAction> {
        if std::mem::replace(&mut self.is_settling, true) {
            return None;
        }
        self.has_overflow = false;
        self.urgent_tries = self.urgent_tries.saturating_sub(1);
        let all_nodes = all_nodes || self.needs_collection();
        Some(HomeAction::Settle(all_nodes.then_some(self.last_number)))
    }

    pub(in crate::ledger::node::home) fn is_settling(&self) -> bool {
        self.is_settling
    }

    pub(super) fn end_settlement(&mut self) {
        self.is_settling = false;
    }

    pub(in crate::ledger::node::home) fn set_overflow(&mut self, has_overflow: bool) {
        self.has_overflow = has_overflow;
    }

    /// Makes settlements follow each other until this entry is settled. One is not enough, because it may end with the
    /// round of another node, which has collected this log before the entry was appended.
    pub(super) fn note_urgent_entry(&mut self, seq: Seq) {
        self.urgent_seq = seq;
        self.urgent_tries = URGENT_TRIES;
    }

    /// Returns true if a request, a client, an urgent entry or the rest of a long log waits for another settlement.
    pub(super) fn needs_settlement(&self, watermark: Seq) -> bool {
        self.has_overflow
            || self.urgent_tries > 0 && self.urgent_seq > watermark
            || self.needs_collection()
            || self.settlement_waiters_len() > 0
    }
}

fn all_needs_of(account: AccountId) -> RangeInclusive<(AccountId, TransferId, ArrivalNumber)> {
    (account, TransferId::from(0), 0)..=(account, TransferId::from(u128::MAX), ArrivalNumber::MAX)
}

//! Carries out the result of an attempt: appends the entries of an order, refuses it, or keeps it pending. A pending
//! order is attempted again after each block and each collection, and at the end of each stage of its wait.
//!
//! A *collection* gets the unsettled logs of all nodes for the next block. `patience.rs` has the stages.

use std::collections::BTreeSet;

use super::attempt::coverage::Coverage;
use super::attempt::{Attempt, Plan, PlannedEntry, PlannedLeg, Waited};
use super::bill::Need;
use super::patience::{Stage, Stages, hedge_time};
use super::pending::{PendingOrder, TimeLimits};
use super::{AdmittedOrder, Waiter};
use crate::ledger::node::home::advances::{DebtCover, usable_payers};
use crate::ledger::node::home::successors::CardLineage;
use crate::ledger::node::home::{ArrivalNumber, Home, Step};
use crate::ledger::refusal::Refusal;
use crate::ledger::{
    Answer, Deadline, Described, Details, Grounds, Leg, PaymentPart, Price, RefusedRequest, Request, Split,
    funds_requests_max,
};
use crate::types::{Amount, NodeId, Seq, sum};

/// A collection that has just ended, and has settled all logs that it got.
#[derive(Clone, Copy)]
pub(in crate::ledger::node::home) struct CompleteCollection<'a> {
    /// The last pending order at its start.
    pub(super) began: ArrivalNumber,
    /// The nodes that it did not reach.
    pub(super) not_heard: &'a BTreeSet<NodeId>,
}

impl Home {
    /// Makes the first attempt at an order.
    pub(super) fn attempt_new(&mut self, step: &mut Step, order: AdmittedOrder<'_>, waiters: &[Waiter]) {
        // An earlier order of the batch may have paid a lost card, whose successor now spends the money.
        self.forward_due(step);

        // Open the payees' parts in advance, because no opening may come between the entries of a group (L6).
        for (_, share) in order.shares() {
            self.open_payee(step, &share.request);
        }

        if self.is_heir_without_funds_for(&order) {
            self.gather_inherited_funds(step, &order);
        }

        // An order that returns with the last debits of its payers has already waited for funds (A16).
        let search = order.legs[0].debit_search.as_deref();
        let mut waited = search.map_or_default(|search| Waited::before_search(&search.ended_wait));
        if self.waits_in_vain(&order) {
            waited.stage = Stage::Over;
        }

        let may_wait = order.legs[0].payment.until != Deadline::AT_ONCE;
        match self.judge().attempt(&order, waited) {
            Attempt::Waits(_) if !may_wait || self.pending.undecided_len() >= self.limits.waiting_max => {
                step.actions.reply_all(waiters, &Answer::Busy);
            }
            Attempt::Waits(needs) => {
                let limits = self.time_limits(&order);
                let number = self.pending.insert(order.into_owned(), limits);
                for waiter in waiters {
                    self.pending.add_waiter(number, *waiter);
                }

                self.wait_for(step, number, &needs);
                if !self.await_move(step, number, &needs) {
                    self.collect_for(step, number);
                }
            }
            attempt => self.conclude(step, &order, waiters, attempt),
        }
    }

    /// Returns true if an order may be approved locally, and no block can arrive in time for it (A10).
    fn waits_in_vain(&self, order: &AdmittedOrder<'_>) -> bool {
        order.is_alone() && !self.links.expects_blocks(&self.local)
    }

    /// Returns true if this node has taken over another one's accounts, and an order would wait for money if it could.
    fn is_heir_without_funds_for(&self, order: &AdmittedOrder<'_>) -> bool {
        self.local.bank.members().heirs().values().any(|heir| heir.node == self.local.me)
            && matches!(self.judge().attempt(order, Waited::default()), Attempt::Waits(_))
    }

    fn time_limits(&self, order: &AdmittedOrder<'_>) -> TimeLimits {
        let deadline = order.legs.iter().map(|leg| leg.payment.until).min().unwrap_or(Deadline::NEVER);
        let now = self.clock.now();

        let mut payers = order.shares().map(|(_, share)| share.request.from);
        let has_givers = payers.any(|payer| payer.is_remote_part() || self.local.is_shared(payer));
        TimeLimits {
            deadline,
            stages: Stages::new(order, now, deadline),
            hedge_at: if has_givers { hedge_time(order, now, deadline) } else { Deadline::NEVER },
        }
    }

    /// Records the money that a pending order needs, and opens the remote parts that are to get it (S4).
    fn wait_for(&mut self, step: &mut Step, number: ArrivalNumber, needs: &[Need]) {
        let Some(pending) = self.pending.get(number) else { return };
        for (_, share) in pending.order.shares() {
            self.request_payee(step, &share.request);
        }

        if !self.delays_opening(&pending.order) {
            self.open_payers(step, number, needs);
        }
        self.pending.set_needs(number, needs);
        self.update_claim(step, number);
    }

    /// Returns true if an order opens no part unless a collection finds money for it. Among far voters, the block with
    /// the opening would delay its refusal by a round trip (S4).
    fn delays_opening(&self, order: &AdmittedOrder<'_>) -> bool {
        let is_far_voter = self.links.peer_timeout_ms > 0 && !self.local.is_shop();
        let is_first_visit = || order.shares().any(|(_, share)| self.local.is_unopened_part(share.request.from));
        is_far_voter && is_first_visit() && self.judge().coverage(order) == Coverage::Short
    }

    /// Opens the missing parts of the payers of a pending order.
    fn open_payers(&mut self, step: &mut Step, number: ArrivalNumber, needs: &[Need]) {
        let Some(pending) = self.pending.get(number) else { return };

        // If the needs are not known yet, open the first payer's part, because the collection may reveal money for it.
        let Request { id, from, .. } = pending.order.legs[0].payment.request;
        let first = needs.is_empty().then_some((id, from));

        // Open the parts of all payers of a list in one block, so that they can get money next (S5, S8).
        let mut listed = Vec::new();
        if !needs.is_empty() {
            let lists = pending.order.legs.iter().filter(|leg| leg.has_choice_of_payers());
            listed.extend(lists.flat_map(Leg::payers).map(|payer| (payer.request.id, payer.request.from)));
        }

        for (id, account) in needs.iter().map(|need| (need.id, need.account)).chain(first).chain(listed) {
            if self.local.is_unopened_part(account) {
                self.open_part(step, id, account);
                self.pending.note_new_part(number);
            }
        }
    }

    /// Attempts the pending orders again, in the order of their arrival.
    ///
    /// Only a complete collection can refuse an order for lack of money, if it began after the order arrived (R9).
    pub(in crate::ledger::node::home) fn decide_pending(
        &mut self,
        step: &mut Step,
        collection: Option<CompleteCollection<'_>>,
    ) {
        // Deadlines come first, because a late order must be refused even if its money has arrived (R10).
        self.refuse_late(step);
        if let Some(CompleteCollection { began, not_heard }) = collection {
            self.claims.confirm(&self.local, began, not_heard);
        }

        // An outdated node repays only after its restart, and no order may spend that money first (A6).
        if !self.is_ready() && self.repayments.is_due(&self.local) {
            return;
        }

        for number in self.pending.numbers() {
            let not_heard =
                collection.filter(|collection| number <= collection.began).map(|collection| collection.not_heard);
            self.attempt_again(step, number, not_heard);
        }
    }

    /// Attempts a pending order again. `not_heard` is the result of a collection that counts for it.
    pub(in crate::ledger::node::home) fn attempt_again(
        &mut self,
        step: &mut Step,
        number: ArrivalNumber,
        not_heard: Option<&BTreeSet<NodeId>>,
    ) {
        if self.pending.get(number).is_none_or(|pending| pending.awaits_search) {
            return;
        }

        // The last block may have brought the account of a payee, whose part could not be opened before (A4).
        let shares = self.pending.get(number).into_iter().flat_map(|pending| pending.order.shares());
        let to_parts: Vec<_> = shares.map(|(_, share)| share.request).filter(|one| one.to.is_remote_part()).collect();
        for request in &to_parts {
            self.open_payee(step, request);
        }

        let Some(pending) = self.pending.get(number) else { return };
        let (stage, _) = pending.stages.at(self.clock.now());
        let waited = Waited {
            number: Some(number),
            not_heard,
            last_not_heard: not_heard.or(pending.last_not_heard.as_ref()),
            // An order that still awaits its move has no other site to ask (S13).
            is_hedging: pending.is_hedging && pending.awaited_move().is_none(),
            stage: if self.waits_in_vain(&pending.order) { Stage::Over } else { stage },
            has_asked_enough: not_heard.is_some()
                && pending.failed_rebalances >= funds_requests_max(self.local.bank.nodes().count()),
        };

        let is_stale = self.is_stale(&pending.order.legs);
        let attempt = if is_stale { Attempt::NeedsSearch } else { self.judge().attempt(&pending.order, waited) };
        match attempt {
            Attempt::Waits(needs) => {
                let had_new_part = pending.has_new_part;
                if let Some(not_heard) = not_heard {
                    // Other sites give nothing to a remote part that no block has, and a giver settles an awaited move
                    // by itself.
                    let has_asked = pending.awaited_move().is_none()
                        && !needs.iter().any(|need| self.local.is_unopened_part(need.account));
                    self.pending.note_collection(number, not_heard, has_asked);
                }

                self.wait_for(step, number, &needs);
                if self.awaits_move_in_vain(number, &needs) {
                    self.collect_for(step, number);
                } else if !had_new_part && self.pending.get(number).is_some_and(|pending| pending.has_new_part) {
                    // A block has brought the money for which the opening was delayed.
                    self.await_move(step, number, &needs);
                }
            }
            Attempt::NeedsSearch => {
                if let Some(pending) = self.pending.remove(number) {
                    self.search_pending_again(step, pending);
                }
            }
            Attempt::NeedsLastDebits(search) => {
                if let Some(mut pending) = self.pending.remove(number) {
                    pending.order.legs.to_mut()[0].debit_search = Some(search);
                    self.search_pending_again(step, pending);
                }
            }
            // The order stays pending, for example until the next block makes room in the log.
            Attempt::NotNow(answer) if !matches!(answer, Answer::NotReady | Answer::Conflict) => {}
            attempt => {
                let Some(PendingOrder { order, waiters, has_new_part, .. }) = self.pending.remove(number) else {
                    return;
                };
                // A customer's first payment at this site requests no reserve, because she may never come back (S8).
                self.conclude_with_reserve(step, &order, &waiters, attempt, !has_new_part);
            }
        }
    }

    /// Approves or refuses an order that is not pending, and answers its clients.
    pub(in crate::ledger::node::home) fn conclude(
        &mut self,
        step: &mut Step,
        order: &AdmittedOrder<'_>,
        waiters: &[Waiter],
        attempt: Attempt,
    ) {
        self.conclude_with_reserve(step, order, waiters, attempt, true);
    }

    /// Like [`Home::conclude`]. With `wants_reserve`, a payer that has little left also requests a reserve from another
    /// site (S8).
    fn conclude_with_reserve(
        &mut self,
        step: &mut Step,
        order: &AdmittedOrder<'_>,
        waiters: &[Waiter],
        attempt: Attempt,
        wants_reserve: bool,
    ) {
        let first = &order.legs[0].payment.request;
        step.repeated_ms = self.repetitions.repeated_ms(first.from, first.id);

        match attempt {
            Attempt::Passes(accounts) => {
                let leg @ Leg { payment: Described { request, details, .. }, .. } = &order.legs[0];
                let marked = self.judge().refunds.with_pack_mark(leg, &request.action(Some(details)), details);
                let details = marked.as_ref().unwrap_or(details);
                let seq = self.approve(step, request, Some(details).filter(|one| !one.is_empty()), accounts);
                if wants_reserve && may_ask_ahead(leg) {
                    self.request_reserve(step, request, accounts);
                }
                for waiter in waiters {
                    let find_facts = || self.facts_of_approval(leg, *waiter, &[], Some(seq), Split::default());
                    let facts = (waiter.gets_receipt() || waiter.has_joined).then(find_facts).flatten();
                    self.reply_approved(step, waiter.ticket, waiter.wait, seq, facts);
                }
            }
            Attempt::Approved(plan) => self.approve_plan(step, order, waiters, &plan, wants_reserve),
            Attempt::Refused { leg, grounds, facts } => {
                self.refuse_order(step, &order.legs, waiters, leg, grounds, &facts);
            }
            Attempt::NotNow(answer) => {
                step.settle |= answer == Answer::Busy;
                step.actions.reply_all(waiters, &answer);
            }
            Attempt::Waits(_) => step.actions.reply_all(waiters, &Answer::Pending),
            Attempt::NeedsSearch => self.search_again(step, order.legs.to_vec(), waiters),
            Attempt::NeedsLastDebits(search) => {
                let leg = Leg { debit_search: Some(search), ..order.legs[0].clone() };
                self.search_again(step, vec![leg], waiters);
            }
        }

        step.repeated_ms = None;
    }

    /// Appends the planned entries of an order, and answers its clients.
    fn approve_plan(
        &mut self,
        step: &mut Step,
        order: &AdmittedOrder<'_>,
        waiters: &[Waiter],
        plan: &Plan,
        wants_reserve: bool,
    ) {
        let firsts = self.append_plan(step, order, plan, wants_reserve);

        // Connected sites must learn of a debt quickly, because they lend against the same funds without asking (A11).
        if !plan.advances.is_empty() && !self.floats.also.is_empty() {
            self.pending.note_urgent_entry(self.local.last_seq());
            step.settle = true;
        }

        // A pay-out leaves money for the account's debts. Send it to the indebted parts now, because their sites do not
        // request money of a frozen account (A6).
        for payer in order.legs.iter().flat_map(Leg::emptied) {
            for debtor in CardLineage::of(&self.local, payer).cards() {
                self.cover_debts(step, DebtCover::new(&self.local, payer, debtor, Amount::ZERO));
            }
        }

        for waiter in waiters {
            let PlannedLeg { entries, facts } = &plan.legs[waiter.leg];
            let entries =
                entries.iter().map(|entry| entry.request).map(|one| PaymentPart::new(one.from, one.to, one.amount));
            let leg = &order.legs[waiter.leg];
            let entries = entries.collect::<Vec<_>>();
            let facts = self.facts_of_approval(leg, *waiter, &entries, Some(firsts[waiter.leg]), facts.clone());
            self.reply_approved(step, waiter.ticket, waiter.wait, firsts[waiter.leg], facts);
        }
    }

    /// Appends the advances and the entries of an order as one group. Returns the first entry of each leg.
    fn append_plan(
        &mut self,
        step: &mut Step,
        order: &AdmittedOrder<'_>,
        plan: &Plan,
        wants_reserve: bool,
    ) -> Vec<Seq> {
        let entries = || plan.legs.iter().flat_map(|leg| &leg.entries);

        // Open the payers' parts in advance, because no opening may come between the entries of a group (L6).
        let mut opened = Vec::new();
        for PlannedEntry { request, .. } in entries() {
            if self.local.spendable(request.from).is_none() {
                self.open_part(step, request.id, request.from);
                opened.push(request.from);
            }
        }

        // Only the first entry carries the size of the group. The advances come first, because the payments spend them.
        let count = plan.advances.len() + entries().count();
        let mut together = u32::try_from(count).ok().filter(|count| *count > 1);
        for advance in &plan.advances {
            self.append_own(step, advance.entry(together.take()));
        }

        let mut firsts = Vec::with_capacity(plan.legs.len());
        for (leg, planned) in order.legs.iter().zip(&plan.legs) {
            let wants_reserve = wants_reserve && may_ask_ahead(leg);

            firsts.push(self.local.last_seq().next());
            for PlannedEntry { request, action, details } in &planned.entries {
                let details = Details { together: together.take().unwrap_or_default(), ..details.clone() };
                let details = self.judge().refunds.with_pack_mark(leg, action, &details).unwrap_or(details);
                let accounts = self.local.find_accounts(request.from, request.to);
                self.approve_as(step, request, *action, Some(&details).filter(|one| !one.is_empty()), accounts);
                if wants_reserve && !leg.has_choice_of_payers() {
                    self.request_reserve(step, request, accounts);
                }
            }

            if wants_reserve && leg.has_choice_of_payers() {
                self.request_reserves_for_list(step, leg, &planned.entries, &opened);
            }
        }
        firsts
    }

    /// Refuses an order for good, because of the leg at this position. The refusal is remembered for each payer.
    pub(super) fn refuse_order(
        &mut self,
        step: &mut Step,
        legs: &[Leg],
        waiters: &[Waiter],
        position: usize,
        mut grounds: Grounds,
        facts: &Split,
    ) {
        let may_try_again = facts.came_late && !super::gives_up(legs) && !self.late_orders.was_given_up(legs);

        // A retry may get only the stored refusal, whose amount must then show that a list had the funds (R22).
        // The packages recognize a stall by that amount once the mark in `late_orders.rs` is lost.
        let refused = &legs[position];
        if may_try_again && refused.has_choice_of_payers() {
            let funds = usable_payers(&self.local, refused).map(|payer| self.local.spendable_after_debts(payer));
            grounds.set_spendable_of_timeout(sum(funds));
        }

        let grounds_of = |(at, Leg { payment: Described { request, details, .. }, .. }): (usize, &Leg)| {
            let grounds =
                if at == position { grounds.clone() } else { self.local.grounds(request.from, Refusal::Together) };
            // The payee may be the one who charges a hold, and must not learn the payer's balance.
            if details.ends_hold() { grounds.without_balance() } else { grounds }
        };
        let all_grounds: Vec<_> = legs.iter().enumerate().map(grounds_of).collect();

        for (leg, grounds) in legs.iter().zip(&all_grounds) {
            for share @ Described { request, details, .. } in leg.payers() {
                let action =
                    Request { amount: self.known_ids().refused_amount(leg, share), ..*request }.action(Some(details));
                let id = request.id;
                let from_hold = details.from_hold;
                let grounds = grounds.clone();
                self.refuse(step, RefusedRequest { id, action, from_hold, grounds });
            }
        }

        let mut facts = facts.clone();
        if facts.came_late && !super::gives_up(legs) {
            facts.came_late = !self.late_orders.was_given_up(legs);
            if facts.came_late {
                self.late_orders.mark(legs);
            }
        }

        for waiter in waiters {
            step.actions.reply_refused(waiter.ticket, all_grounds[waiter.leg].clone());
            if waiter.leg == position {
                let facts = self.facts_of_refused_leg(legs, *waiter, &grounds, facts.clone());
                step.actions.describe(waiter.ticket, facts);
            }
        }
    }
}

/// Returns true if the payers of a leg may request a reserve after they have paid (S8).
///
/// An account that is emptied needs no more money. A refund does not show where its account will pay next, and would
/// draw half of the central takings to the shop that makes it.
fn may_ask_ahead(leg: &Leg) -> bool {
    leg.price != Price::All && !leg.payment.details.is_refund()
}

//! The entry point for payments. An *order* is one leg, or a group of legs that succeed or fail together. Each order
//! takes these steps:
//!
//! 1. This file checks that the home can decide it. `whole_hold.rs` adds the payers that a charge leaves out (Q9).
//! 2. `earlier.rs` repeats the answer if its ids or its references are known (R10, R15).
//! 3. This file *admits* it: it judges the deadline, the references and the refunds, once. If the search for its
//!    earlier payments is stale, `searches.rs` has it repeated first (C18).
//! 4. `attempt.rs` approves it, refuses it, or finds that it lacks money.
//! 5. `conclude.rs` carries that out. An order that lacks money stays pending, and returns to step 4 after each block
//!    and each collection. `receipt.rs` adds the amounts to the answers.
//!
//! A *leg* is one payment, hold, charge, release or refund, and has a request for each of its payers. A *collection*
//! gets the unsettled logs of all nodes for the next block.

pub(super) mod attempt;
mod awaiting;
pub(super) mod bill;
mod cancel;
mod card_sales;
pub(super) mod conclude;
mod debtors;
pub(super) mod earlier;
pub(super) mod known_ids;
pub(super) mod late_orders;
mod obstacles;
pub(super) mod patience;
mod pay_out;
pub(super) mod pending;
mod receipt;
pub(super) mod rules;
mod same_payment;
mod searches;
pub(super) mod tracing;
mod unanswered;
mod waiting;
mod whole_hold;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use self::tracing::Tracer;
use super::references::{Refunds, Reserved};
use super::{Home, HomeAction, Step, TransferAccounts};
use crate::ledger::chain::accounts::Places;
use crate::ledger::entries::extras::TOGETHER_MAX;
use crate::ledger::node::effect::Effect;
use crate::ledger::node::outcome::Lookup;
use crate::ledger::prefetch::LOOKUP_BATCH;
use crate::ledger::refusal::Refusal;
use crate::ledger::{Answer, Deadline, Described, Leg, Request, Split, Ticket, Wait};
use crate::types::{AccountId, Amount};
use attempt::Attempt;
use known_ids::KnownIds;
use rules::{Judge, Objection, refusal_if_malformed};
use same_payment::Comparison;

/// A client that waits for the answer about one leg of an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Waiter {
    pub(super) ticket: Ticket,
    /// The position of the leg in its order.
    pub(super) leg: usize,
    pub(super) wait: Wait,
    pub(super) gets_balance: bool,
    pub(super) gets_payee_balance: bool,
    pub(super) gets_accounts: bool,
    /// True if the client has joined an order that was pending under the same id.
    pub(super) has_joined: bool,
}

impl Waiter {
    fn new(ticket: Ticket, position: usize, leg: &Leg) -> Self {
        Self {
            ticket,
            leg: position,
            wait: leg.payment.request.wait,
            gets_balance: leg.tells_balance,
            gets_payee_balance: leg.tells_payee_balance,
            gets_accounts: leg.tells_accounts,
            has_joined: false,
        }
    }

    /// Returns true if this client has asked for balances or accounts with its answer.
    fn gets_receipt(&self) -> bool {
        self.gets_balance || self.gets_payee_balance || self.gets_accounts
    }
}

/// A new order whose references and refunds are judged. Only money and the states of accounts can still refuse it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct AdmittedOrder<'a> {
    pub(super) legs: Cow<'a, [Leg]>,
    /// The entries of each refund to several payers, by the position of its leg.
    pub(super) refunds: BTreeMap<usize, Vec<Described>>,
}

impl<'a> AdmittedOrder<'a> {
    pub(super) fn new(legs: &'a [Leg]) -> Self {
        Self { legs: legs.into(), refunds: BTreeMap::new() }
    }

    /// Returns the requests of which a leg makes its entries.
    pub(super) fn shares_of(&self, leg: usize) -> impl Iterator<Item = &Described> {
        let (first, others) = match self.refunds.get(&leg) {
            Some(refunds) => (None, refunds.iter()),
            None => (Some(&self.legs[leg].payment), self.legs[leg].others.iter()),
        };
        first.into_iter().chain(others)
    }

    /// Returns the requests of all legs, each with the position of its leg.
    pub(super) fn shares(&self) -> impl Iterator<Item = (usize, &Described)> {
        (0..self.legs.len()).flat_map(|leg| self.shares_of(leg).map(move |share| (leg, share)))
    }

    /// Returns the order's request if the order is *simple*: it makes exactly one entry, whose amount is known.
    fn simple(&self) -> Option<&Described> {
        let [leg] = &*self.legs else { return None };
        (leg.is_simple() && leg.hold_end.shared().is_none()).then_some(&leg.payment)
    }

    pub(super) fn is_alone(&self) -> bool {
        self.legs.iter().any(|leg| leg.manner.is_alone)
    }

    /// Returns true if the order refunds a sale of another shop (C6).
    pub(super) fn refunds_for_other_shop(&self) -> bool {
        self.shares().any(|(_, share)| share.details.is_for_other_shop())
    }

    fn into_owned(self) -> AdmittedOrder<'static> {
        AdmittedOrder { legs: self.legs.into_owned().into(), refunds: self.refunds }
    }
}

impl Home {
    /// Decides legs, each with the ticket at its position: one after the other, or `together` as a group.
    pub fn submit_legs(
        &mut self,
        tickets: impl IntoIterator<Item = Ticket>,
        legs: &[Leg],
        together: bool,
    ) -> Vec<Effect<HomeAction>> {
        let mut step = Step::with_capacity(legs.len());
        if self.is_halted() || legs.is_empty() {
            return self.finish(step);
        }

        self.repay_and_expire_holds(&mut step);
        let legs_with_tickets = legs.iter().zip(tickets);
        if together {
            let waiters = legs_with_tickets.enumerate().map(|(at, (leg, ticket))| Waiter::new(ticket, at, leg));
            self.decide(&mut step, legs, &waiters.collect::<Vec<_>>());
        } else {
            let mut places = Vec::new();
            for (position, (leg, ticket)) in legs_with_tickets.enumerate() {
                // Only for speed: load the accounts of the next legs into the processor's cache.
                if legs.len() > 1 && position.is_multiple_of(LOOKUP_BATCH) {
                    let next = legs[position..].iter().take(LOOKUP_BATCH).map(|leg| &leg.payment.request);
                    self.local.bank.balances().find_all(next.map(|request| [&request.from, &request.to]), &mut places);
                    self.prefetch(&places);
                }
                self.decide(&mut step, std::slice::from_ref(leg), &[Waiter::new(ticket, 0, leg)]);
            }
        }

        self.refuse_late(&mut step);
        self.finish(step)
    }

    /// Approves a transfer without details on the fast path. Returns false if it needs all steps of an order.
    #[inline]
    pub(super) fn approve_at_once(
        &mut self,
        step: &mut Step,
        ticket: Ticket,
        request: &Request,
        deadline: Deadline,
        accounts: TransferAccounts,
    ) -> bool {
        let passes = self.check_home(request).is_ok()
            && refusal_if_malformed(request, None).is_none()
            && self.is_new_transfer(request, accounts)
            && !self.is_paused()
            && step.deferred_batch.is_none()
            && deadline > self.clock.now()
            && self.judge().passes_at_once(request, accounts);

        if passes {
            let seq = self.approve(step, request, None, accounts);
            self.request_reserve(step, request, accounts);
            self.reply_approved(step, ticket, request.wait, seq, None);
        }
        passes
    }

    #[cold]
    pub(super) fn decide_as_leg(&mut self, step: &mut Step, ticket: Ticket, mut leg: Leg, may_borrow: bool) {
        leg.allowance.may_borrow = may_borrow;
        let waiter = Waiter::new(ticket, 0, &leg);
        self.decide(step, &[leg], &[waiter]);
    }

    /// Returns true if the id of a transfer is neither pending nor decided, and not ahead of the clock.
    #[inline]
    fn is_new_transfer(&self, request: &Request, accounts: TransferAccounts) -> bool {
        // Most ids are larger than all that their account has used.
        let is_beyond = || self.local.shelf(accounts).is_some_and(|shelf| self.memory.is_beyond(shelf, request.id));
        self.pending.find(request.from, request.id).is_none()
            && !self.clock.is_ahead(request.id)
            && (is_beyond() || self.known_ids().look_up(request, None, accounts) == Lookup::New)
    }

    /// Prefetches what [`Home::decide`] reads for these transfers into the processor's cache.
    pub(super) fn prefetch(&self, transfers: &[Places]) {
        transfers.as_flattened().iter().flatten().for_each(|place| self.local.book.prefetch(*place));
        self.memory.prefetch(transfers.iter().filter_map(|[from, _]| self.local.book.shelf((*from)?)));
    }

    /// Decides an order, which has one waiter for each leg.
    fn decide(&mut self, step: &mut Step, legs: &[Leg], waiters: &[Waiter]) {
        self.check_and_attempt(step, legs, waiters);

        // If an order that may not wait stays undecided, no later order of its batch may overtake it.
        if legs[0].payment.until == Deadline::AT_ONCE
            && let Some(undecided) = waiters.last().filter(|waiter| !step.actions.has_decided(waiter.ticket))
        {
            step.deferred_batch = Some(undecided.ticket.batch);
        }
    }

    /// Takes an order through its steps. The first check that fails determines the answer.
    fn check_and_attempt(&mut self, step: &mut Step, legs: &[Leg], waiters: &[Waiter]) {
        if let Err(answer) = self.check_order(legs) {
            return step.actions.reply_all(waiters, &answer);
        }

        if self.repetitions.is_retry_of_repeated(legs) {
            return step.actions.reply_all(waiters, &Answer::Pending);
        }

        let Some(legs) = self.with_whole_holds(step, legs, waiters) else { return };
        let legs = &*legs;

        // No copy of a late attempt may ask for a new try once the order is given up, or has had that try (R22).
        if gives_up(legs) {
            self.late_orders.give_up(legs);
        }
        if self.answer_as_before(step, legs, waiters) {
            return;
        }
        self.late_orders.erase(legs);

        // The order is new. These checks follow the search for retries, which always get their earlier outcome (R10).
        if self.is_paused() {
            for waiter in waiters {
                self.reply_paused(step, waiter.ticket);
            }
            return;
        }
        if waiters.iter().any(|waiter| step.deferred_batch == Some(waiter.ticket.batch)) {
            return step.actions.reply_all(waiters, &Answer::Busy);
        }

        match self.admit_order(legs) {
            Ok(order) => self.attempt_new(step, order, waiters),
            Err(attempt) => self.conclude(step, &AdmittedOrder::new(legs), waiters, attempt),
        }
    }

    /// Checks what does not depend on balances or on earlier requests.
    fn check_order(&self, legs: &[Leg]) -> Result<(), Answer> {
        let requests = || legs.iter().flat_map(Leg::shares).map(|share| &share.request);
        if let Some(foreign) = requests().find(|request| !self.local.is_home_of(request.from)) {
            return Err(self.not_home(foreign.from));
        }

        // Only a single leg is refused here. A malformed leg of a group also refuses the valid legs, and their refusals
        // must be stored, so that case is left to `admit_order`.
        if let [leg] = legs
            && let Some(refusal) = Self::refusal_if_leg_malformed(leg)
        {
            return Err(Answer::Refused(self.local.grounds(leg.payment.request.from, refusal)));
        }

        requests().try_for_each(|request| self.check_home(request))?;
        let fits_group = || self.local.has_terms() && requests().count() <= TOGETHER_MAX;
        let has_room = legs.iter().all(|leg| leg.level() <= self.local.level()) && (legs.len() == 1 || fits_group());
        has_room.ok_or(Answer::NotReady)
    }

    /// Checks that this home can decide a request now.
    #[inline]
    fn check_home(&self, request: &Request) -> Result<(), Answer> {
        if !self.local.is_home_of(request.from) {
            return Err(self.not_home(request.from));
        }
        if self.is_ready() && self.local.can_name_both(request) { Ok(()) } else { Err(Answer::NotReady) }
    }

    /// Returns why a leg is refused, whatever the state of the bank is.
    fn refusal_if_leg_malformed(leg: &Leg) -> Option<Refusal> {
        leg.shares().find_map(|Described { request, details, .. }| {
            // If the leg may pay 0, check it with another amount, because `refusal_if_malformed` would object to 0.
            let amount = if leg.may_pay_nothing() { Amount::new(1) } else { request.amount };
            refusal_if_malformed(&Request { amount, ..*request }, Some(details))
        })
    }

    /// Returns the answer for an account that this node does not serve.
    ///
    /// `NotHome` needs a node that has caught up: one that still lacks blocks may have taken over the account, and a
    /// refusal would be final. A node that has left the bank answers `NotReady` for its own accounts, because its
    /// clients may not know their new home yet.
    pub(super) fn not_home(&self, account: AccountId) -> Answer {
        if !self.is_ready() || account.home() == self.local.me {
            return Answer::NotReady;
        }
        Answer::Refused(self.local.grounds(account, Refusal::NotHome { home: self.local.bank.home_of(account) }))
    }

    /// Checks the deadline, the references and the refunds of a new order. Once is enough, because a pending order
    /// reserves its references and refunds (L7).
    fn admit_order<'a>(&self, legs: &'a [Leg]) -> Result<AdmittedOrder<'a>, Attempt> {
        if has_duplicate_id_or_reference(legs) {
            return Err(Attempt::NotNow(Answer::Conflict));
        }

        // This comes before any refusal, even that of a late order, because the pending attempt may still be approved.
        // It may also be refused, which frees its reference.
        if legs.iter().flat_map(Leg::shares).any(|share| self.pending.reserved().has_reference_of(share)) {
            return Err(Attempt::NotNow(Answer::Busy));
        }

        // A stale search may have missed the payment that this order repeats, so it precedes any refusal too.
        if self.is_stale(legs) {
            return Err(Attempt::NeedsSearch);
        }

        let is_late = |leg: &Leg| leg.payment.until <= self.clock.now();
        let mut payers = legs.iter().flat_map(Leg::payers).map(|share| share.request.from);
        if legs.iter().any(is_late) && payers.any(|payer| self.local.is_draining_payer(payer)) {
            return Err(Attempt::NotNow(Answer::NotReady));
        }

        let mut order = AdmittedOrder::new(legs);
        let mut own_refunds = Reserved::default();
        for (position, leg) in legs.iter().enumerate() {
            self.check_deadline(leg, position)?;
            let refunds = self.admit_leg(leg, &mut own_refunds).map_err(|objection| objection.against(position))?;
            order.refunds.extend(refunds.map(|refunds| (position, refunds)));
        }

        self.check_derived_ids(&order).map_err(Attempt::NotNow)?;
        self.admit_card_sales(legs)?;
        Ok(order)
    }

    /// Checks that the derived ids of refunds to several payers are free (L16). The search for retries has not seen them.
    ///
    /// The answer is `Busy` while another pending order has one of them, and `Conflict` if a decided request or another
    /// leg has.
    fn check_derived_ids(&self, order: &AdmittedOrder<'_>) -> Result<(), Answer> {
        for refund in order.refunds.values().flat_map(|refunds| refunds.iter().skip(1)) {
            let (id, payer) = (refund.request.id, refund.request.from);
            if self.pending.find(payer, id).is_some() {
                return Err(Answer::Busy);
            }

            let uses =
                order.shares().filter(|(_, share)| share.request.id == id && share.request.from == payer).count();
            if uses > 1 || self.memory.find_own(self.local.bank.balances(), (id, payer)).is_some() {
                return Err(Answer::Conflict);
            }
        }
        Ok(())
    }

    /// Refuses a leg that has arrived after its deadline, unless it is malformed, which a new try would be too.
    fn check_deadline(&self, leg: &Leg, position: usize) -> Result<(), Attempt> {
        if leg.payment.until > self.clock.now() || Self::refusal_if_leg_malformed(leg).is_some() {
            return Ok(());
        }

        let grounds = self.local.grounds(leg.payment.request.from, Refusal::TooLate);
        Err(Attempt::Refused { leg: position, grounds, facts: Split { came_late: true, ..Split::default() }.into() })
    }

    /// Admits one leg after the refunds of the legs before it. Returns the entries of a refund to several payers.
    fn admit_leg(&self, leg: &Leg, own_refunds: &mut Reserved) -> Result<Option<Vec<Described>>, Objection> {
        let Described { request, details, .. } = &leg.payment;
        if let Some(refusal) = Self::refusal_if_leg_malformed(leg) {
            return Err(Objection::Refused(self.local.grounds(request.from, refusal)));
        }

        if details.refunded_payment(request.amount).is_none() {
            return Ok(None);
        }

        let refunds = leg.is_split_refund().then(|| self.refunds().divide_refund(leg, own_refunds)).transpose()?;
        for refund in refunds.as_deref().unwrap_or(std::slice::from_ref(&leg.payment)) {
            self.refunds().check_refund(refund, own_refunds)?;
            own_refunds.reserve(refund);
        }
        Ok(refunds)
    }
}

/// Read-only views of the home. Each borrows only the fields that it depends on.
impl Home {
    #[inline]
    pub(super) fn judge(&self) -> Judge<'_> {
        let Self { local, links, clock, limited, floats, claims, .. } = self;
        let hold_lists = &self.holds.lists;
        Judge {
            local,
            links,
            clock,
            limited,
            floats,
            claims,
            hold_lists,
            refunds: self.refunds(),
            ids: self.known_ids(),
        }
    }

    #[inline]
    fn refunds(&self) -> Refunds<'_> {
        Refunds::new(&self.local, &self.references, self.pending.reserved(), &self.memory, &self.settled_at)
    }

    #[inline]
    pub(super) fn known_ids(&self) -> KnownIds<'_> {
        KnownIds { local: &self.local, memory: &self.memory, repetitions: &self.repetitions }
    }

    fn comparison(&self) -> Comparison<'_> {
        Comparison { local: &self.local, references: &self.references, memory: &self.memory, ids: self.known_ids() }
    }

    pub(super) fn tracer(&self) -> Tracer<'_> {
        let Self { local, pending, memory, clock, settled_at, .. } = self;
        Tracer { local, pending, memory, hold_lists: &self.holds.lists, clock, settled_at, ids: self.known_ids() }
    }
}

/// Returns true if these legs give their order up, or if such a request has ended them.
fn gives_up(legs: &[Leg]) -> bool {
    legs.iter().any(|leg| leg.payment.until == Deadline::PASSED)
}

/// Returns true if a payer has the same id or the same reference in two legs.
fn has_duplicate_id_or_reference(legs: &[Leg]) -> bool {
    let mut ids = BTreeSet::new();
    let mut references = BTreeSet::new();
    legs.len() > 1
        && legs.iter().flat_map(Leg::payers).any(|share| {
            let Request { from, id, .. } = share.request;
            !ids.insert((from, id)) || share.reference_key().is_some_and(|key| !references.insert((from, key)))
        })
}

//! Collects the results of one step of a ledger: records to write, and the actions that wait for them.
//!
//! A *step* is one call of [`Home`], and may decide thousands of requests. A *ticket* identifies a request by its batch
//! and its index in that batch. The *memory* keeps recent outcomes for retries, and a *horizon* is the largest id that
//! it has forgotten for an account.

use super::parts::FundsRequests;
use super::paying::Waiter;
use super::{Home, HomeAction};
use crate::ledger::node::effect::{Effect, Record};
use crate::ledger::requests::answers::Facts;
use crate::ledger::{Answer, Answers, Approval, Extras, Grounds, Operation, RefusedRequest, Ticket};
use crate::types::{Seq, TransferId};

/// The results of one call. All decisions of the call share one record of each kind.
#[derive(Default)]
pub(super) struct Step {
    pub(super) appended: Vec<Operation>,
    /// The times and details of the appended operations.
    pub(super) extras: Extras,
    /// The original time of an order that is approved again after a lost store. Its entries get that time (R19).
    pub(super) repeated_ms: Option<u64>,
    pub(super) refused: Vec<RefusedRequest>,
    pub(super) actions: Actions,
    /// The batch whose remaining new requests get `Busy`, so that they cannot overtake an undecided one.
    pub(super) deferred_batch: Option<u64>,
    /// Requests for money to other sites.
    pub(super) funds_requests: FundsRequests,
    /// True if the step asks for a settlement. This has no effect while another one is in progress.
    pub(super) settle: bool,
    /// True if the settlement must include the logs of other nodes, even if no request here waits for them.
    pub(super) settle_all: bool,
    /// True if a customer waits for entries that a settlement in progress may have missed (S13).
    pub(super) offers_again: bool,
}

/// Actions to perform after the records are durable, in order.
#[derive(Default)]
pub(super) struct Actions(Vec<HomeAction>);

impl Actions {
    pub(super) fn push(&mut self, action: HomeAction) {
        self.0.push(action);
    }

    /// Answers a request. Consecutive answers to the same batch share one action, because there can be thousands.
    pub(super) fn reply(&mut self, ticket: Ticket, answer: Answer) {
        self.answers_to(ticket.batch).push(ticket.index.into(), answer);
    }

    /// Approves a request.
    #[inline]
    pub(super) fn reply_approved(&mut self, ticket: Ticket, approval: Approval) {
        self.answers_to(ticket.batch).push_approved(ticket.index.into(), approval);
    }

    /// Refuses a request.
    pub(super) fn reply_refused(&mut self, ticket: Ticket, grounds: Grounds) {
        self.reply(ticket, Answer::Refused(grounds));
    }

    /// Answers a payment whose reference was already paid under the id `paid`.
    pub(super) fn reply_paid_before(&mut self, ticket: Ticket, approval: Approval, paid: TransferId) {
        self.answers_to(ticket.batch).push_paid_before(ticket.index.into(), approval, paid);
    }

    /// Gives all these clients the same answer.
    pub(super) fn reply_all(&mut self, waiters: &[Waiter], answer: &Answer) {
        for waiter in waiters {
            self.reply(waiter.ticket, answer.clone());
        }
    }

    /// Adds facts, such as the amount paid, to the answer that this ticket has just got.
    #[inline]
    pub(super) fn describe(&mut self, ticket: Ticket, facts: Option<Facts>) {
        if let Some(facts) = facts {
            self.answers_to(ticket.batch).describe(ticket.index.into(), facts);
        }
    }

    /// Returns true if this ticket has just got a final answer.
    pub(super) fn has_decided(&self, ticket: Ticket) -> bool {
        let Some(HomeAction::Reply(batch, answers)) = self.0.last() else { return false };
        *batch == ticket.batch && answers.ends_with_decision_of(ticket.index.into())
    }

    #[inline]
    fn answers_to(&mut self, batch: u64) -> &mut Answers {
        if !matches!(self.0.last(), Some(HomeAction::Reply(same, _)) if *same == batch) {
            self.push(HomeAction::Reply(batch, Answers::default()));
        }
        match self.0.last_mut() {
            Some(HomeAction::Reply(_, answers)) => answers,
            _ => unreachable!("the last action is a reply to this batch"),
        }
    }
}

impl Step {
    /// Creates a step with capacity for the entries of this many requests.
    pub(super) fn with_capacity(requests: usize) -> Self {
        Self { appended: Vec::with_capacity(requests), ..Self::default() }
    }
}

impl Home {
    /// Converts a step to effects: first its records, then the actions that wait for them.
    pub(super) fn finish(&mut self, mut step: Step) -> Vec<Effect<HomeAction>> {
        // Follow-up work comes first, because its entries belong to this step's record.
        self.forward_due(&mut step);
        self.end_claims(&mut step);
        self.repetitions.forget_decided(&self.pending);

        let should_settle = step.settle && !self.is_halted();
        // The requests for money (S5) go out just before the request for the logs.
        if should_settle && !self.pending.is_settling() {
            self.request_funds(&mut step);
        }

        let Step { appended, extras, refused, actions, funds_requests, settle_all, offers_again, .. } = step;
        if cfg!(debug_assertions) {
            self.local.assert_invariants(&appended, &self.holds.lists);
            self.pending.assert_invariants();
        }

        // All records precede the actions, so that no answer leaves the node before its decision is durable (R7, R10).
        let mut effects = Vec::new();
        if !appended.is_empty() {
            let first = Seq(self.local.last_seq().0 + 1 - appended.len() as u64);
            effects.push(Effect::Persist(Record::Log { first, operations: appended }));
            if !extras.is_blank() {
                effects.push(Effect::Persist(Record::Extras { first, extras }));
            }
        }
        if !refused.is_empty() {
            effects.push(Effect::Persist(self.record_refusals(refused)));
        }
        self.trim_memory(&mut effects);

        effects.extend(actions.0.into_iter().map(Effect::Act));
        effects.extend(funds_requests.into_effects());

        if should_settle {
            // Only a collection can propose the block that raises the chain's format level.
            let settle_all = settle_all || self.local.missing_level().is_some();
            let action = self.pending.start_settlement(settle_all).or(offers_again.then_some(HomeAction::OfferAgain));
            effects.extend(action.map(Effect::Act));
        }
        effects
    }

    /// Returns the record for the refusals of a step. It may also repeat those of the oldest record, so that the store
    /// can delete that one.
    fn record_refusals(&mut self, mut refused: Vec<RefusedRequest>) -> Record {
        let carried = self.memory.carry_over();
        for refusal in &carried {
            self.memory.refused(refusal, self.local.own_place(refusal.action.account()).is_some());
        }
        refused.extend(carried);

        let number = self.memory.close_record();
        Record::Refused { number, refusals: refused }
    }

    /// Forgets old ids if the memory is full, and adds the records that make the new horizons durable (R10).
    pub(super) fn trim_memory(&mut self, effects: &mut Vec<Effect<HomeAction>>) {
        let raised = self.memory.trim(self.local.bank.watermark(self.local.me));
        let horizon = |(owner, id)| Effect::Persist(Record::Horizon { owner, id });
        effects.extend(raised.into_iter().map(horizon));
        if let Some(first_live) = self.memory.drop_dead_records() {
            effects.push(Effect::Persist(Record::RefusedTrim { first_live }));
        }
    }
}

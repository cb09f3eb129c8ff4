//! *Balancing* payments, whose amounts the home chooses (L14 to L18), and payments that a site decides alone (A2). Both
//! wait only briefly for money from other sites.
//!
//! The entries are ordinary transfers, so logs and blocks do not have the price. This file recognizes a request that was
//! decided before. `balancing.rs` decides new payments, and `split_refunds.rs` their refunds.
//!
//! A *site* is a node at which an account or one of its shares can be spent. A *collection* gets the unsettled logs of
//! all nodes for the next block.

use std::collections::BTreeSet;

use super::decide::IncomingRequest;
use super::purse::sum;
use super::references::ReferenceJudgement;
use super::{Described, Home, HomeAction, Step};
use crate::ledger::effect::Effect;
use crate::ledger::outcome::Lookup;
use crate::ledger::{Action, Answer, LEVEL_FIFTH, LEVEL_FIRST, LEVEL_WITH_UNIT, PaymentPart, Price, Request, Ticket};
use crate::types::{AccountId, Amount, NodeId, TransferId};

/// The way in which a site decides a payment that lacks money. By default, the site waits for the others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Manner {
    /// The payers pay as much of the price as they have.
    pub pays_part: bool,
    /// The site decides without the others if it does not reach them.
    pub is_alone: bool,
}

impl Manner {
    /// A payment up to a price, and no more than that.
    pub const UP_TO: Self = Self { pays_part: true, is_alone: false };
}

/// The rights of a client that only the home can apply, because they depend on balances and states.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Allowance {
    /// The largest sum that the client may pay at a time.
    pub most: Option<Amount>,
    /// The payers that the client may empty although they are frozen (L18).
    pub may_empty: BTreeSet<AccountId>,
    /// True if the client has the right to advances (A5).
    pub may_borrow: bool,
}

/// A balancing payment, or one that its site decides alone.
///
/// It is never pending. If more money may arrive, the answer is [`Answer::Pending`], and the sender tries again after a
/// collection, whose result it adds to the `past` of the payment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpTo {
    /// The payment. Its details concern no hold and no group.
    pub payment: Described,
    /// Copies of `payment` out of each further payer, or to each further payer if it is a refund.
    pub others: Vec<Described>,
    /// The meaning of the amount.
    pub price: Price,
    /// The decision if money is missing.
    pub manner: Manner,
    /// The rights of the client.
    pub allowance: Allowance,
    /// The nodes to which this one has no link. The answer to a retry reports the money there.
    pub unlinked: BTreeSet<NodeId>,
    /// True if the sender waits no longer for money from other nodes.
    pub is_last_try: bool,
}

impl UpTo {
    /// Returns the first try of a payment with one payer and a fixed price.
    pub fn new(payment: Described, manner: Manner) -> Self {
        let (others, price, allowance, unlinked) = Default::default();
        Self { payment, others, price, manner, allowance, unlinked, is_last_try: false }
    }

    /// Returns the payment for each account of the list, in its order.
    pub(crate) fn payments(&self) -> impl DoubleEndedIterator<Item = &Described> {
        std::iter::once(&self.payment).chain(&self.others)
    }

    /// Returns the format level that the entries need, apart from their texts and names.
    pub(crate) fn level(&self) -> u8 {
        match self.may_pay_nothing() {
            true => LEVEL_FIFTH,
            false if self.others.is_empty() => LEVEL_FIRST,
            false => LEVEL_WITH_UNIT,
        }
    }

    /// Returns true if the entry may have the amount 0. With a fixed price of 0, it only records a reference.
    pub(super) fn may_pay_nothing(&self) -> bool {
        let Described { request, details, .. } = &self.payment;
        let is_plain = self.manner == Manner::default() && self.others.is_empty() && details.refund_of.is_none();
        !self.price.is_fixed() || request.amount == Amount::ZERO && details.reference.is_some() && is_plain
    }

    /// Returns true if less than the amount of the request may be paid.
    pub(crate) fn may_pay_less(&self) -> bool {
        self.manner.pays_part || !self.price.is_fixed()
    }

    pub(super) fn is_split_refund(&self) -> bool {
        self.payment.details.refund_of.is_some() && !self.others.is_empty()
    }
}

impl Home {
    /// Decides a balancing payment. The answers have the paid sum if that is less than the amount of the request.
    pub fn pay_up_to(&mut self, ticket: Ticket, up_to: &UpTo) -> Vec<Effect<HomeAction>> {
        let mut step = Step::default();
        if !self.is_halted() {
            self.end_holds(&mut step);
            // A try that goes on waiting claims the money again.
            up_to.payments().for_each(|one| self.pending.end_claim(one.request.from, one.request.id));
            let earlier = match up_to.is_split_refund() {
                _ if !self.is_ready() || self.level() < up_to.level() => Err(Answer::NotReady),
                true => self.find_earlier_refund(up_to),
                false => self.find_earlier_payment(up_to),
            };
            match earlier {
                Ok(parts) if parts.is_empty() => self.decide_as(&mut step, ticket, up_to, self.choose_lead(up_to)),
                Ok(parts) => self.repeat_parts(&mut step, ticket, up_to, parts),
                Err(answer) => step.actions.reply(ticket, answer),
            }
            self.refuse_late(&mut step);
        }
        self.finish(step)
    }

    /// Applies the rules for ids, deadlines and references to one payment of the list, as to any other payment. If it
    /// is new, [`Home::decide`] goes on with the whole list.
    fn decide_as(&mut self, step: &mut Step, ticket: Ticket, up_to: &UpTo, mut payment: Described) {
        if up_to.is_split_refund() {
            // The limit of a refund applies to each of its entries.
            payment.details.refund_of = None;
            payment.details.replaces = None;
        }
        let Described { request, until: deadline, details, .. } = &payment;
        let accounts = self.find_accounts(request.from, request.to);
        // Without details, the payment needs no format level.
        let described = Some(&payment).filter(|_| !details.is_empty());
        let (deadline, up_to) = (*deadline, Some(up_to));
        self.decide(step, &IncomingRequest { ticket, deadline, request, accounts, described, up_to });
    }

    /// Returns the payment that stands for the list: the first whose answer does not depend on money, or else the first.
    /// So a refused, cancelled or expired id of any payer stops all of them.
    ///
    /// A payer that has forgotten the id comes before all others, because it may have paid.
    fn choose_lead(&self, up_to: &UpTo) -> Described {
        let is_new = |payment: &&Described| {
            let Described { request, details, .. } = payment;
            self.check_form(&Request { amount: Amount::new(1), ..*request }, Some(details)).is_ok()
                && self.pending.find(request.from, request.id).is_none()
                && self.look_up_plain(request) == Lookup::New
                && matches!(self.judge_references(payment), Ok(ReferenceJudgement::New))
        };
        let is_list = !up_to.others.is_empty() && !up_to.is_split_refund();
        let list = || up_to.payments().filter(|_| is_list);
        let lead = list().find(|payment| self.has_forgotten(&payment.request));
        let lead = lead.or_else(|| list().find(|payment| !is_new(payment)));
        let mut lead = lead.unwrap_or(&up_to.payment).clone();
        let Request { id, from, amount, .. } = lead.request;
        // A refusal is remembered with an amount, and its retry must have the same.
        let remembered = self.memory.find_own(self.bank.balances(), (id, from)).map(|(content, _)| content.amount());
        lead.request.amount = match up_to.price {
            Price::Fixed => amount,
            Price::FillTo => amount.max(Amount::new(1)),
            Price::All => remembered.unwrap_or_else(|| self.purse_spendable(from, &[].into()).max(Amount::new(1))),
        };
        lead
    }

    /// Answers a request that was paid before. With the amount of its first entry, the retry is recognized like that of
    /// any other payment.
    fn repeat_parts(&mut self, step: &mut Step, ticket: Ticket, up_to: &UpTo, parts: Vec<PaymentPart>) {
        let is_for =
            |request: &Request, part: &PaymentPart| (request.from.purse(), request.to) == (part.from.purse(), part.to);
        let payment_of = |part: &PaymentPart| up_to.payments().find(|payment| is_for(&payment.request, part));
        let Some(first) = payment_of(&parts[0]).filter(|_| parts.iter().all(|part| payment_of(part).is_some())) else {
            return step.actions.reply(ticket, Answer::Conflict);
        };
        let request = Request { amount: parts[0].amount, ..first.request };
        self.decide_as(step, ticket, up_to, Described { request, ..first.clone() });
        let is_short = sum(parts.iter().map(|part| part.amount)) < first.request.amount && up_to.price != Price::FillTo;
        let payers = up_to.payments().filter(|_| is_short).map(|payment| payment.request.from);
        step.actions.report_out_of_reach(ticket, self.out_of_reach(up_to, payers, Some(&up_to.unlinked)));
        step.actions.report_parts(ticket, up_to, parts);
    }

    /// Returns the entries that were made under the id of this payment, or under its reference if the id is unknown.
    ///
    /// # Errors
    /// The answer to the client, if these entries are another payment, or if the home may not know all of them.
    fn find_earlier_payment(&self, up_to: &UpTo) -> Result<Vec<PaymentPart>, Answer> {
        let requests = || up_to.payments().map(|payment| &payment.request);
        let (price, paid) =
            (up_to.payment.request.amount, |parts: &[PaymentPart]| sum(parts.iter().map(|part| part.amount)));
        let mut parts: Vec<_> = requests().filter_map(|request| self.approved_part(request.id, request.from)).collect();
        let is_known =
            |request: &Request| self.memory.find_own(self.bank.balances(), (request.id, request.from)).is_some();
        // Each account forgets its ids at its own pace.
        let is_incomplete = paid(&parts) < price && requests().any(|request| self.has_forgotten(request));
        let may_have_more = is_incomplete && !parts.is_empty();
        if is_incomplete || !requests().any(is_known) {
            parts = self.parts_with_reference(up_to)?;
        }
        match paid(&parts) {
            _ if parts.is_empty() && may_have_more => Err(Answer::Expired),
            paid if parts.is_empty() || paid == price || paid < price && up_to.may_pay_less() => Ok(parts),
            _ => Err(Answer::Conflict),
        }
    }

    /// Returns the entries of the first payment for which one of the payers has used the reference.
    fn parts_with_reference(&self, up_to: &UpTo) -> Result<Vec<PaymentPart>, Answer> {
        let uses = up_to.payments().filter(|payment| self.has_used_reference(payment));
        let uses: Vec<_> =
            uses.map(|payment| self.earlier_use(payment).ok_or(Answer::NotReady)).collect::<Result<_, _>>()?;
        let parts = uses.iter().filter(|used| used.id == uses[0].id);
        Ok(parts.map(|used| PaymentPart::new(used.from, used.to, used.amount)).collect())
    }

    /// Returns the transfer that was approved under this id, if the home remembers one.
    pub(super) fn approved_part(&self, id: TransferId, from: AccountId) -> Option<PaymentPart> {
        let (content, outcome) = self.memory.find_own(self.bank.balances(), (id, from))?;
        let Action::Transfer { to, amount, .. } = content.action(from) else { return None };
        outcome.seq().map(|_| PaymentPart::new(from, to, amount))
    }

    /// Returns true if the payer is an account of this home, and the id has expired for it.
    fn has_forgotten(&self, request: &Request) -> bool {
        self.is_home_of(request.from) && self.look_up_plain(request) == Lookup::Expired
    }

    fn look_up_plain(&self, request: &Request) -> Lookup {
        self.look_up(request, None, self.find_accounts(request.from, request.to))
    }
}

#[cfg(test)]
#[path = "up_to_tests.rs"]
mod tests;

//! Payments of as much as the payer has, up to a price (L14), and payments that a site decides alone (A2).
//! Both wait only briefly for money from other sites.
//!
//! The home chooses the amount and approves it in one step. The entry is an ordinary transfer, so logs and blocks do
//! not have the price.
//!
//! A *site* is a node at which an account or one of its shares can be spent. A *collection* gets the unsettled logs of
//! all nodes for the next block.

use std::collections::BTreeSet;

use super::decide::IncomingRequest;
use super::rules::missing_accounts;
use super::{Described, Home, HomeAction, Step, TransferAccounts};
use crate::ledger::effect::Effect;
use crate::ledger::{Action, Answer, Cause, Details, Grounds, Reason, Request, Ticket, Wait};
use crate::types::{Amount, NodeId};

/// The way in which a site decides a payment that lacks money. By default, the site waits for the others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Manner {
    /// The amount is a price, and the payer pays as much of it as it has.
    pub pays_part: bool,
    /// The site decides without the others if it does not reach them.
    pub is_alone: bool,
}

impl Manner {
    /// A payment up to a price, and no more than that.
    pub const UP_TO: Self = Self { pays_part: true, is_alone: false };
}

/// A payment up to a price, or one that its site decides alone.
///
/// It is never pending. If more money may arrive, the answer is [`Answer::Pending`], and the sender tries again after a
/// collection, whose result it adds to the `past` of the payment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpTo {
    /// The payment. Its details concern no hold and no group. The answer does not wait for a settlement.
    pub payment: Described,
    /// At least one of its two fields is set.
    pub manner: Manner,
    /// True if the sender waits no longer for money from other nodes.
    pub is_last_try: bool,
    /// True if the client has the right to advances (A5).
    pub may_borrow: bool,
}

impl Home {
    /// Decides a payment up to a price. The answers have the paid amount if that is less than the price.
    pub fn pay_up_to(&mut self, ticket: Ticket, up_to: &UpTo) -> Vec<Effect<HomeAction>> {
        let mut step = Step::default();
        if !self.is_halted() {
            self.end_holds(&mut step);
            let mut payment = up_to.payment.clone();
            // With the amount that was paid, a repetition is recognized like that of any other payment.
            payment.request.amount = self.paid_in_part(up_to).unwrap_or(payment.request.amount);
            payment.request.wait = Wait::Local;
            let Described { request, until: deadline, details, .. } = &payment;
            let accounts = self.find_accounts(request.from, request.to);
            // Without details, the payment needs no format level.
            let described = Some(&payment).filter(|_| !details.is_empty());
            let (deadline, price) = (*deadline, Some(up_to));
            self.decide(&mut step, &IncomingRequest { ticket, deadline, request, accounts, described, up_to: price });
            // Another request may have paid the order while this one waited for money.
            if self.earlier_use(&payment).is_some() {
                self.pending.end_claim(request.from, request.id);
            }
            if let Some(paid) = self.paid_in_part(up_to) {
                step.actions.report_paid(ticket, paid);
            }
            self.refuse_late(&mut step);
        }
        self.finish(step)
    }

    /// Returns the amount that the payee got under the id of this payment, or under its reference if the id is unknown.
    /// `None` unless that amount is less than the price.
    fn paid_in_part(&self, UpTo { payment, manner, .. }: &UpTo) -> Option<Amount> {
        let Request { id, from, to, amount: price, .. } = payment.request;
        let (payee, paid) = match self.memory.find_own(self.bank.balances(), (id, from)) {
            Some((content, outcome)) => match (content.action(from), outcome.seq()) {
                (Action::Transfer { to, amount, .. }, Some(_)) => (to, amount),
                _ => return None,
            },
            None => self.earlier_use(payment).map(|used| (used.to, used.amount))?,
        };
        (manner.pays_part && payee == to && paid < price).then_some(paid)
    }

    /// Decides a new payment that this site cannot pay in full.
    pub(super) fn pay_part(
        &mut self,
        step: &mut Step,
        incoming: &IncomingRequest<'_>,
        details: Option<&Details>,
        up_to: &UpTo,
    ) {
        let IncomingRequest { ticket, request, accounts, .. } = *incoming;
        let has_sites = self.opens_share(request, accounts) || self.is_shared(request.from);
        if has_sites && self.is_draining() {
            // The other sites have the money, and this one must not take it back.
            return step.actions.reply(ticket, Answer::NotReady);
        }
        let has = self.spendable(request.from).unwrap_or_default();
        let least = if up_to.manner.pays_part { Amount::new(1) } else { request.amount };
        // Only a collection that began after the request arrived shows that there is no more money (R9).
        let not_heard = up_to.payment.past.not_heard.as_ref().filter(|not_heard| match accounts.from {
            Some(_) if accounts.to.is_none() || !has_sites => true,
            Some(_) => {
                let reached = self.purse_spendable(request.from, not_heard);
                reached <= has || reached < least
            }
            None => self.bank.share_of(request.from).is_none(),
        });
        let can_pay = has >= least && accounts.to.is_some();
        if can_pay && (not_heard.is_some() || up_to.is_last_try) {
            let part = Request { amount: has, ..*request };
            return self.approve(step, (&part, details), accounts, &[(ticket, request.wait)]);
        }
        let is_cut_off = up_to.manner.is_alone && not_heard.map_or(up_to.is_last_try, |silent| !silent.is_empty());
        if is_cut_off && self.advance(step, incoming, details, up_to) {
            return;
        }
        let grounds = match (not_heard, missing_accounts(request, accounts).next()) {
            _ if is_cut_off => self.grounds_alone(request, accounts, not_heard),
            (Some(_), Some(account)) => self.unknown_account(request, account).into(),
            (Some(not_heard), None) => self.insufficient_funds(request, not_heard).into(),
            (None, _) => {
                self.gather_funds(step, (request, least), up_to.payment.past.not_heard.is_none());
                return step.actions.reply(ticket, Answer::Pending);
            }
        };
        self.refuse_transfer(step, (request, details), [ticket], grounds);
    }

    /// Returns the grounds of a refusal by a site that has not heard all others (A2). `not_heard` is the result of a
    /// collection, if one has ended.
    fn grounds_alone(
        &self,
        request: &Request,
        accounts: TransferAccounts,
        not_heard: Option<&BTreeSet<NodeId>>,
    ) -> Grounds {
        let purse = self.bank.purse_of(request.from);
        let missing = [purse].into_iter().find(|purse| self.usable_place(*purse).is_none());
        // This site has opened the payee's share, unless the account of that share is missing (A4).
        let payee = if self.is_home_of(request.to) { request.to.purse() } else { request.to };
        if let Some(account) = missing.or(accounts.to.is_none().then_some(payee)) {
            return self.unknown_account(request, account).into();
        }
        let others = || self.bank.nodes().filter(|node| *node != self.me).collect();
        let reason = Reason::InsufficientFunds {
            height: self.bank.height(),
            spendable: self.spendable(request.from).unwrap_or_default(),
            not_heard: not_heard.cloned().unwrap_or_else(others),
        };
        Grounds { reason, cause: Some(Cause::CutOff(self.purse_spendable(purse, &BTreeSet::new()))) }
    }

    /// Asks the other sites for what the payer lacks of the price, or opens its share at this site. Asks for nothing if
    /// the purse has less than `least`.
    fn gather_funds(&mut self, step: &mut Step, (request, least): (&Request, Amount), is_first_try: bool) {
        let Request { id, from, amount: price, .. } = *request;
        let Some(has) = self.spendable(from) else {
            self.open_share(step, id, from);
            return;
        };
        let wanted = price.min(self.purse_spendable(from, &[].into()));
        let helps = |lacks: &Amount| *lacks > Amount::ZERO && wanted >= least && self.is_shared(from);
        if let Some(lacks) = wanted.checked_sub(has).filter(helps) {
            // The claim keeps this site from giving its money to a later payment at another site.
            self.pending.claim(from, id, wanted, self.clock.now());
            self.request_from_parts(step, (from, has), (id, lacks), is_first_try);
        }
    }
}

#[cfg(test)]
#[path = "up_to_tests.rs"]
mod tests;

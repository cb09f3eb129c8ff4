//! Chooses the amounts of a new balancing payment (L14, L15, L17, L18), and approves them in the same step.
//!
//! All uses take the same steps. The home finds the price, and divides it among the payers twice: by what they have at
//! this site, and by what they have at all sites. If the two agree, it pays. Otherwise it asks the other sites for the
//! difference, until a collection shows that no more will come.
//!
//! A *site* is a node at which an account or one of its shares can be spent. A *collection* gets the unsettled logs of
//! all nodes for the next block.

use std::collections::{BTreeMap, BTreeSet};

use super::decide::IncomingRequest;
use super::purse::sum;
use super::rules::{GroupTrial, Judgement};
use super::{Home, Step, UpTo};
use crate::ledger::{
    AccountState, Action, Answer, Cause, Details, Grounds, Operation, PaymentPart, Price, Reason, Request, Ticket,
};
use crate::types::{AccountId, Amount, NodeId};

/// The request and the details of an entry.
type Part = (Request, Details);

/// A price, and the accounts that may pay it.
struct Bill {
    price: Amount,
    /// The smallest sum for which the payment is made.
    least: Amount,
    payers: Vec<Part>,
}

impl Bill {
    /// Returns the amount of each payer if each pays what it `has`, until the price is paid.
    fn divide(&self, has: impl Fn(AccountId) -> Amount) -> Vec<Amount> {
        let mut left = self.price;
        let take = |(request, _): &Part| {
            let amount = has(request.from).min(left);
            left = left.checked_sub(amount).unwrap_or_default();
            amount
        };
        self.payers.iter().map(take).collect()
    }

    fn accounts(&self) -> impl Iterator<Item = AccountId> {
        self.payers.iter().map(|(request, _)| request.from)
    }

    /// Returns the entries for these amounts. If all are 0, one entry records that the request was made.
    fn into_parts(self, amounts: &[Amount]) -> Vec<Part> {
        let is_nothing = total(amounts) == Amount::ZERO;
        let parts = self.payers.into_iter().zip(amounts);
        let parts = parts.map(|((request, details), amount)| (Request { amount: *amount, ..request }, details));
        let is_entry = |index: usize, amount: Amount| amount > Amount::ZERO || is_nothing && index == 0;
        parts
            .enumerate()
            .filter(|(index, (request, _))| is_entry(*index, request.amount))
            .map(|(_, part)| part)
            .collect()
    }
}

fn total(amounts: &[Amount]) -> Amount {
    sum(amounts.iter().copied())
}

impl Home {
    /// Decides a balancing payment whose id and reference are new.
    pub(super) fn pay_parts(&mut self, step: &mut Step, incoming: &IncomingRequest<'_>, up_to: &UpTo) {
        let IncomingRequest { ticket, request, .. } = *incoming;
        let details = &up_to.payment.details;
        let bill = match self.make_bill(up_to) {
            Ok(bill) => bill,
            Err(judgement) => return self.reject_up_to(step, ticket, request, judgement),
        };
        let here = bill.divide(|payer| self.spendable(payer).unwrap_or_default());
        let anywhere = bill.divide(|payer| self.reachable(payer, &BTreeSet::new()));
        if up_to.allowance.most.is_some_and(|most| total(&anywhere) > most) {
            let grounds = self.grounds_for(request, Cause::OverLimit);
            return self.reject_up_to(step, ticket, request, Judgement::Refused(grounds));
        }
        let missing = self.find_missing(&bill, request);
        let has_entry = total(&here) > Amount::ZERO || self.spendable(bill.payers[0].0.from).is_some();
        let can_pay = total(&here) >= bill.least && missing.is_none() && has_entry;
        let is_whole = total(&here) == bill.price && here == anywhere;
        let has_sites = |payer| self.is_shared(payer) || self.bank.share_of(payer).is_some();
        if !(can_pay && is_whole) && self.is_draining() && bill.accounts().any(has_sites) {
            // The other sites have the money, and this one must not take it back.
            return step.actions.reply(ticket, Answer::NotReady);
        }
        // Only a collection that began after the request arrived shows that there is no more money (R9).
        let collected = up_to.payment.past.not_heard.as_ref();
        let reached = collected.map(|not_heard| bill.divide(|payer| self.reachable(payer, not_heard)));
        let ends_wait =
            |reached: &Vec<_>| missing.is_some() || total(reached) < bill.least || can_pay && *reached == here;
        let not_heard = collected.filter(|_| reached.as_ref().is_some_and(ends_wait));
        let short = bill.accounts().zip(here.iter().zip(&anywhere)).filter(|(_, (here, anywhere))| here < anywhere);
        let out_of_reach = self.out_of_reach(up_to, short.map(|(payer, _)| payer), not_heard);
        let is_cut_off = up_to.manner.is_alone && not_heard.map_or(up_to.is_last_try, |silent| !silent.is_empty());
        if can_pay && (is_whole || not_heard.is_some() || up_to.is_last_try) {
            self.approve_parts(step, ticket, up_to, bill.into_parts(&here));
        } else if is_cut_off && self.advance(step, incoming, Some(details).filter(|one| !one.is_empty()), up_to) {
            return;
        } else if is_cut_off || not_heard.is_some() {
            let grounds = match (missing, not_heard) {
                (Some(account), _) => Reason::UnknownAccount { height: self.bank.height(), account }.into(),
                (None, Some(not_heard)) if !is_cut_off => {
                    let (spendable, not_heard) = (total(&reached.unwrap_or_default()), not_heard.clone());
                    Reason::InsufficientFunds { height: self.bank.height(), spendable, not_heard }.into()
                }
                (None, _) => self.grounds_alone(&bill, not_heard),
            };
            self.refuse_transfer(step, (request, None), [ticket], grounds);
        } else {
            let wanted = anywhere.iter().zip(reached.as_ref().unwrap_or(&anywhere)).map(|(all, heard)| *all.max(heard));
            self.gather_funds(step, &bill, &wanted.collect::<Vec<_>>(), collected.is_none());
            return step.actions.reply(ticket, Answer::Pending);
        }
        step.actions.report_out_of_reach(ticket, out_of_reach);
    }

    /// Finds the price, and the payers that the rules allow. A frozen or closed one is passed over.
    fn make_bill(&self, up_to: &UpTo) -> Result<Bill, Judgement> {
        let (mut payers, mut passed_over) = (Vec::new(), None);
        for payment in up_to.payments() {
            let (request, mut details) = (payment.request, payment.details.clone());
            if up_to.allowance.may_empty.contains(&request.from) && self.state_of(request.from) == AccountState::Frozen
            {
                details.replaces = Some(Box::new(self.bank.purse_of(request.from)));
            }
            // To pass over a frozen account would leave money behind, of which the caller wants all.
            let is_passed_over =
                |cause: &Cause| *cause == Cause::Closed || *cause == Cause::Frozen && up_to.price != Price::All;
            let accounts = self.find_accounts(request.from, request.to);
            match self.judge(&GroupTrial::default(), (&request, Some(&details)), accounts) {
                Judgement::Passes | Judgement::Lacks => payers.push((request, details)),
                Judgement::Refused(grounds) if grounds.cause.as_ref().is_some_and(is_passed_over) => {
                    passed_over.get_or_insert(grounds);
                }
                judgement => return Err(judgement),
            }
        }
        if let Some(grounds) = passed_over.filter(|_| payers.is_empty()) {
            return Err(Judgement::Refused(grounds));
        }
        if self.book.len() + payers.len() > self.limits.log_entries_max {
            return Err(Judgement::NotNow(Answer::Busy));
        }
        let Request { to, amount, .. } = up_to.payment.request;
        let price = match up_to.price {
            Price::Fixed | Price::All => amount,
            Price::FillTo if up_to.payment.past.not_heard.is_none() => return Err(Judgement::Lacks),
            Price::FillTo => amount.checked_sub(self.total_with_credits(to)).unwrap_or_default(),
        };
        let least = match up_to.price {
            Price::All => Amount::ZERO,
            _ if up_to.manner.pays_part => price.min(Amount::new(1)),
            _ => price,
        };
        Ok(Bill { price, least, payers })
    }

    /// Returns what a payer can spend here, if the other sites that were heard send their money.
    fn reachable(&self, payer: AccountId, not_heard: &BTreeSet<NodeId>) -> Amount {
        self.purse_spendable(payer, not_heard).max(self.spendable(payer).unwrap_or_default())
    }

    /// Returns the money of an account at all sites, with this home's unsettled payments to its parts elsewhere. Without
    /// these, two requests that share a collection would both fill the account.
    fn total_with_credits(&self, account: AccountId) -> Amount {
        let purse = self.bank.purse_of(account);
        let credits = self.log().filter_map(|operation| match operation.action {
            Action::Transfer { from, to, amount } if to.purse() == account.purse() && !self.is_home_of(to) => {
                (self.bank.purse_of(to) == purse && self.bank.purse_of(from) != purse).then_some(amount)
            }
            _ => None,
        });
        sum(credits.chain([self.whole_balance(account).total]))
    }

    /// Returns the first payer that does not exist at any site, or else the payee if it does not exist.
    fn find_missing(&self, bill: &Bill, request: &Request) -> Option<AccountId> {
        let payer = bill.accounts().find(|payer| self.usable_place(self.bank.purse_of(*payer)).is_none());
        // This site has opened the payee's share, unless the account of that share is missing (A4).
        let payee = if self.is_home_of(request.to) { request.to.purse() } else { request.to };
        payer.map(|payer| payer.purse()).or(self.usable_place(request.to).is_none().then_some(payee))
    }

    /// Returns the money of these payers at the `silent` sites, or at all other sites if it is `None`. Also returns the
    /// money of an account to fill at the sites that were not heard, because they may have spent it.
    pub(super) fn out_of_reach(
        &self,
        up_to: &UpTo,
        payers: impl Iterator<Item = AccountId>,
        silent: Option<&BTreeSet<NodeId>>,
    ) -> BTreeMap<NodeId, Amount> {
        let mut by_site = BTreeMap::new();
        if !up_to.may_pay_less() && up_to.others.is_empty() {
            return by_site;
        }
        let not_heard = up_to.payment.past.not_heard.as_ref().or(silent);
        let payee = (up_to.price == Price::FillTo).then_some((up_to.payment.request.to, not_heard));
        for (account, silent) in payers.map(|payer| (payer, silent)).chain(payee) {
            for part in self.whole_balance(account).parts {
                let amount = sum([part.free(), self.book.rebalanced(part.account)]);
                if part.site != self.me
                    && silent.is_none_or(|silent| silent.contains(&part.site))
                    && amount > Amount::ZERO
                {
                    by_site.entry(part.site).and_modify(|at_site| *at_site = sum([*at_site, amount])).or_insert(amount);
                }
            }
        }
        by_site
    }

    /// Returns the grounds of a refusal by a site that has not heard all others (A2). `not_heard` is the result of a
    /// collection, if one has ended.
    fn grounds_alone(&self, bill: &Bill, not_heard: Option<&BTreeSet<NodeId>>) -> Grounds {
        let others = || self.bank.nodes().filter(|node| *node != self.me).collect();
        let reason = Reason::InsufficientFunds {
            height: self.bank.height(),
            spendable: sum(bill.accounts().filter_map(|payer| self.spendable(payer))),
            not_heard: not_heard.cloned().unwrap_or_else(others),
        };
        let at_all_sites = sum(bill.accounts().map(|payer| self.purse_spendable(payer, &BTreeSet::new())));
        Grounds { reason, cause: Some(Cause::CutOff(at_all_sites)) }
    }

    /// Asks the other sites for what each payer lacks of its `wanted` amount, or opens its share at this site. Asks for
    /// nothing if all of it would be too little.
    fn gather_funds(&mut self, step: &mut Step, bill: &Bill, wanted: &[Amount], is_first_try: bool) {
        let (is_enough, is_nothing) = (total(wanted) >= bill.least, total(wanted) == Amount::ZERO);
        for (index, ((Request { id, from, .. }, _), wanted)) in bill.payers.iter().zip(wanted).enumerate() {
            match self.spendable(*from) {
                None if *wanted > Amount::ZERO || is_nothing && index == 0 => drop(self.open_share(step, *id, *from)),
                Some(has) if has < *wanted && is_enough && self.is_shared(*from) => {
                    // The claim keeps this site from giving its money to a later payment at another site.
                    self.pending.claim(*from, *id, *wanted, self.clock.now());
                    let lacks = wanted.checked_sub(has).unwrap_or_default();
                    self.request_from_parts(step, (*from, has), (*id, lacks), is_first_try);
                }
                _ => {}
            }
        }
    }

    /// Appends the entries of a balancing payment, as a group if there are several. The answer is that of the first.
    pub(super) fn approve_parts(&mut self, step: &mut Step, ticket: Ticket, up_to: &UpTo, parts: Vec<Part>) {
        let paid: Vec<_> = parts.iter().map(|(one, _)| PaymentPart::new(one.from, one.to, one.amount)).collect();
        let mut together = u32::try_from(parts.len()).ok().filter(|count| *count > 1);
        let mut client = Some((ticket, up_to.payment.request.wait));
        for (request, details) in parts {
            let details = Details { together: together.take().unwrap_or_default(), ..details };
            let details = Some(&details).filter(|details| !details.is_empty());
            let accounts = self.find_accounts(request.from, request.to);
            if up_to.price == Price::All {
                // An account that is emptied asks for no more money (S8).
                let operation = Operation { id: request.id, action: request.action(details) };
                self.append_and_reply(step, (&operation, details), accounts, client.take().as_slice());
            } else {
                self.approve(step, (&request, details), accounts, client.take().as_slice());
            }
        }
        step.actions.report_parts(ticket, up_to, paid);
    }

    /// Answers a balancing payment that is not approved. If it lacks something, the sender starts a collection.
    pub(super) fn reject_up_to(&mut self, step: &mut Step, ticket: Ticket, request: &Request, judgement: Judgement) {
        match judgement {
            Judgement::Refused(grounds) => self.refuse_transfer(step, (request, None), [ticket], grounds),
            Judgement::NotNow(answer) => {
                step.settle |= answer == Answer::Busy;
                step.actions.reply(ticket, answer);
            }
            Judgement::Passes | Judgement::Lacks => step.actions.reply(ticket, Answer::Pending),
        }
    }
}

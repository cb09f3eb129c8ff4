//! Opens, freezes, closes and reopens accounts, and changes their expiry dates (*ends*) and refills.
//!
//! The home approves an opening alone, like a transfer. The account exists for other homes once a block has settled it
//! (R5, R7, R10), and for this one at once (A3).
//!
//! A *ticket* is the return address of an answer, and a [`Step`] collects the records and answers of one call.
//! *Grounds* are a refusal with the state on which it was decided.

use super::paying::earlier::Earlier;
use super::successors::{FORWARDING_ENTRIES_MAX, InheritedDate};
use super::{Home, HomeAction, Step, holds, schedules, successors};
use crate::ledger::node::effect::Effect;
use crate::ledger::node::outcome::{Content, Lookup};
use crate::ledger::refusal::Refusal;
use crate::ledger::requests::answers::Facts;
use crate::ledger::{
    AccountOrder, AccountState, Action, Answer, Details, Grounds, Opening, RefusedRequest, Request, Schedule, Split,
    Ticket, Wait,
};
use crate::types::{AccountId, TransferId};

impl Home {
    /// Decides an opening. It needs no money, so it never stays pending.
    pub fn open(&mut self, ticket: Ticket, opening: Opening) -> Vec<Effect<HomeAction>> {
        let Opening { id, account, wait } = opening;
        self.submit_account_order(ticket, &AccountOrder::new((id, account, None), wait, Details::default()))
    }

    /// Freezes, closes or reopens an account, or freezes or reopens this site's part of one.
    pub fn set(
        &mut self,
        ticket: Ticket,
        (id, account, state): (TransferId, AccountId, AccountState),
        wait: Wait,
    ) -> Vec<Effect<HomeAction>> {
        self.submit_account_order(ticket, &AccountOrder::new((id, account, Some(state)), wait, Details::default()))
    }

    /// Decides the opening of an account, or a change of its state, end or refill.
    pub(crate) fn submit_account_order(&mut self, ticket: Ticket, order: &AccountOrder) -> Vec<Effect<HomeAction>> {
        let mut step = Step::default();
        match order.state() {
            _ if self.is_halted() => {}
            Some(_) => self.decide_state(&mut step, ticket, order),
            None => {
                let repeated_ms = self.repetitions.repeated_ms(order.account(), order.operation.id);
                // Use the voters' time, so that one wrong clock shortens neither a card's validity nor a refill period.
                let completed = schedules::complete(&self.local, order, repeated_ms, || self.bank_ms());
                self.decide_account(&mut step, ticket, completed.as_ref().unwrap_or(order));
            }
        }
        self.finish(step)
    }

    /// Decides an order that freezes, closes or reopens an account.
    fn decide_state(&mut self, step: &mut Step, ticket: Ticket, order: &AccountOrder) {
        // An expired hold must not keep the account from being closed.
        self.repay_and_expire_holds(step);

        match self.local.bank.whole_of_remote_part(order.account()) {
            _ if !self.local.has_terms() => step.actions.reply(ticket, Answer::NotReady),
            Some(whole) if order.state() == Some(AccountState::Closed) => {
                step.actions.reply(ticket, self.not_home(whole))
            }
            _ => {
                self.decide_account(step, ticket, order);
                // Requests that wait for money of this account may be refused now.
                self.decide_pending(step, None);
            }
        }
    }

    /// Decides an opening, or any change of an account. The first check that fails determines the answer.
    fn decide_account(&mut self, step: &mut Step, ticket: Ticket, order: &AccountOrder) {
        let operation = order.operation;
        let id = operation.id;
        let account = operation.account();

        if !self.local.is_home_of(account) {
            return step.actions.reply(ticket, self.not_home(account));
        }
        if !self.is_ready() || !self.has_level_for(order) {
            return step.actions.reply(ticket, Answer::NotReady);
        }

        // Retries come before the remaining checks, because even a paused node repeats an earlier outcome (R10).
        if let Some(earlier) = self.recognize_account_order(order) {
            let facts = Facts::with_known_id(self.add_paying_site(None, &earlier), earlier.is_known_by_id());
            return self.reply_earlier(step, ticket, order.wait, earlier, facts);
        }
        if self.is_paused() {
            return self.reply_paused(step, ticket);
        }
        if self.known_ids().may_be_refused_by_previous_home(account, id) {
            return step.actions.reply(ticket, Answer::Expired);
        }

        if let Some(grounds) = self.grounds_against_account_order(order) {
            step.actions.reply_refused(ticket, grounds.clone());
            let facts = Split { obstacle: self.judge().obstacle_to_account(&grounds, false), ..Split::default() };
            step.actions.describe(ticket, self.judge().facts_of_refusal(&grounds, facts));
            return self.refuse(step, RefusedRequest { id, action: operation.action, from_hold: None, grounds });
        }

        self.approve_account_order(step, ticket, order);
    }

    /// Returns true if the format level lets this home decide an order.
    fn has_level_for(&self, order: &AccountOrder) -> bool {
        let account = order.account();
        match order.operation.action {
            Action::Set { state, .. } if state.is_open() => true,
            _ if order.successor().is_some() || order.schedule().and_then(Schedule::refill).is_some() => {
                order.details.level() <= self.local.level()
            }
            _ => self.local.can_name(&account),
        }
    }

    /// Returns why a new order is refused, or `None` if it passes.
    fn grounds_against_account_order(&self, order: &AccountOrder) -> Option<Grounds> {
        let account = order.account();
        if !self.limited.may_decide_account(&self.local, order) {
            return Some(self.local.grounds(account, Refusal::SiteLimit).without_balance());
        }

        match order.operation.action {
            Action::Set { state, .. } => holds::grounds_against_state(&self.local, state, account)
                .or_else(|| self.grounds_against_succession(order)),
            // A change of an end or a refill is a transfer of 0 (E2, F1).
            Action::Transfer { .. } => schedules::grounds_against(&self.local, order),
            _ if !self.local.can_open(account) => Some(self.local.grounds(account, Refusal::AccountExists { account })),
            _ => self.grounds_against_name(account).or_else(|| schedules::grounds_against(&self.local, order)),
        }
    }

    /// Returns why an order may not make or undo a replacement. A lost approval is repeated whatever debts and holds the
    /// cards have by now (R19).
    fn grounds_against_succession(&self, order: &AccountOrder) -> Option<Grounds> {
        let is_repetition = self.is_repetition(order);
        if !is_repetition && let Some(grounds) = successors::grounds_against_reopening(&self.local, order) {
            return Some(grounds);
        }
        successors::grounds_against_successor(&self.local, order, self.inherited_date(order), is_repetition)
    }

    fn is_repetition(&self, order: &AccountOrder) -> bool {
        self.repetitions.repeated_ms(order.account(), order.operation.id).is_some()
    }

    /// Appends the entries of an order that has passed all checks, or answers `Busy` if the log has no room for them.
    fn approve_account_order(&mut self, step: &mut Step, ticket: Ticket, order: &AccountOrder) {
        let AccountOrder { operation, wait, .. } = *order;
        let id = operation.id;
        let account = operation.account();
        let (_, payee, _) = operation.triplet();

        // Blocks accept a change only for an account that exists, so this site may have to open its part first (L9).
        let is_opening = matches!(operation.action, Action::Open { .. });
        if !is_opening && self.local.find_accounts(account, payee).from.is_none() {
            self.open_part(step, id, account);
        }

        // The record of a replacement, or the first refill, needs room in the same write. The record is a single entry,
        // which leaves room for the successor's date, but not for the opening of its part.
        let inherited = self.inherited_date(order);
        let opens_part = inherited.is_some_and(|date| self.local.usable_place(date.part).is_none());
        let for_successor = order.successor().map_or(0, |_| FORWARDING_ENTRIES_MAX + usize::from(opens_part));
        if !self.local.has_room_for(1 + for_successor + usize::from(order.schedule().is_some())) {
            step.settle = true;
            return step.actions.reply(ticket, Answer::Busy);
        }

        // The date precedes the freeze, so that no block confirms a replacement whose successor could be swept (C10).
        if let Some(date) = inherited
            && (!opens_part || self.open_part(step, id, date.part))
        {
            self.append_own(step, date.entry());
        }

        let had_refill = self.local.refill_of(account).is_some_and(|refill| !refill.is_stopped);
        let details =
            Some(&order.details).filter(|details| !details.is_empty() && details.level() <= self.local.level());
        step.repeated_ms = self.repetitions.repeated_ms(account, id);
        let seq = self.append_entry(step, &operation, details, self.local.find_accounts(account, payee));
        self.record_replacement(step, order);
        step.repeated_ms = None;

        // The first refill is a new payment, so it gets the present time even if the order is a repeated one.
        self.refill_at_once(step, order, !had_refill);
        self.reply_approved(step, ticket, wait, seq, None);
    }

    /// Returns the expiry date that a replacement gives to its successor (C9). The repetition of a lost approval gives
    /// none, because the lost change of the date is repeated separately, unless a later change has overruled it (R19).
    fn inherited_date(&self, order: &AccountOrder) -> Option<InheritedDate> {
        if self.is_repetition(order) { None } else { InheritedDate::of(&self.local, &self.limited, &self.links, order) }
    }

    /// Returns what became of an earlier request with the same id or reference, or `None` if the order is new.
    fn recognize_account_order(&mut self, order: &AccountOrder) -> Option<Earlier> {
        let operation = order.operation;
        let id = operation.id;
        let account = operation.account();

        // Only payments can be pending, so a pending request with this id is a different one.
        if self.pending.find(account, id).is_some() {
            return Some(Earlier::Undecided(Answer::Conflict));
        }

        let (_, payee, _) = operation.triplet();
        let accounts = self.local.find_accounts(account, payee);
        let owner = self.local.owner(account, accounts);
        let content = Content::new(&operation.action, None);
        let known = self.memory.look_up(self.local.bank.balances(), owner, (id, account), content);
        let known = self.repetitions.with_exemption(&self.local, known, account, id);

        // The id comes first. The reference counts only if the home remembers no outcome for the id (R15).
        let by_reference = match known {
            Lookup::New | Lookup::Expired => self.recognize_account_reference(order),
            Lookup::Decided(_) | Lookup::Conflict => None,
        };
        let earlier = by_reference.or_else(|| self.recognize_id(id, owner, known))?;

        // Neither look-up has compared the successor that a freeze names.
        let is_approved = matches!(earlier, Earlier::Approved(_) | Earlier::PaidBefore(_));
        if is_approved && successors::is_other_replacement(&self.local, order) {
            return Some(Earlier::Undecided(Answer::Conflict));
        }
        Some(earlier)
    }

    /// Returns what became of the request for which the account has used the order's reference, if there is one (K1).
    fn recognize_account_reference(&self, order: &AccountOrder) -> Option<Earlier> {
        let (account, _, amount) = order.operation.triplet();
        let (_, content) = order.details.keys(amount).next()?;
        let reopens = order.state() == Some(AccountState::Open);
        if matches!(order.operation.action, Action::Open { .. }) && self.local.can_open(account) {
            return None;
        }

        Some(match self.references.find_use(&self.local, account, &order.details, &order.past).transpose()? {
            Ok(used) if used.amount != content => Earlier::Undecided(Answer::Conflict),
            // Each site reopens its own part, under the same id (L9).
            Ok(used) if reopens && used.from != account && used.id == order.operation.id => return None,
            Ok(used) => Earlier::PaidBefore(used),
            // A freeze does not wait for an index that is behind, because a stolen card could pay meanwhile.
            Err(_) if order.state() == Some(AccountState::Frozen) => return None,
            Err(answer) => Earlier::Undecided(answer),
        })
    }

    /// Returns the grounds for refusing the name of a new account, if the account would share money with an account of
    /// another owner (S1).
    fn grounds_against_name(&self, account: AccountId) -> Option<Grounds> {
        let exists =
            |account: AccountId| self.local.bank.balance(account).is_some() || self.local.book.is_opening(account);
        let refused = |refusal| Some(self.local.grounds(account, refusal));

        if account.is_remote_part() {
            let whole = account.whole();
            return if exists(whole) { None } else { refused(Refusal::NameOfShare { account: whole }) };
        }

        let mut remote_parts = self.local.bank.possible_parts(account);
        if remote_parts.any(exists) { refused(Refusal::NameTaken { account }) } else { None }
    }

    /// Opens this site's part of an account if a payment names it as payee (A4).
    pub(super) fn open_payee(&mut self, step: &mut Step, &Request { id, from, to, .. }: &Request) {
        let has_payer =
            || self.local.own_usable_place(from).is_some() || self.local.bank.whole_of_remote_part(from).is_some();
        if to.is_remote_part() && self.local.usable_place(to).is_none() && has_payer() && self.open_part(step, id, to) {
            // Until a block has the remote part, balances at other nodes lack its money (S12).
            step.settle = true;
        }
    }
}

#[cfg(test)]
#[cfg(feature = "node")]
mod tests;

//! Makes decisions final: appends approved entries to the log, and remembers refusals.
//!
//! All functions write to a [`Step`]. Its answers are sent after its log entries and refusals are durable.

use super::{Home, Step, TransferAccounts};
use crate::ledger::answers::Facts;
use crate::ledger::encumbrances::AccountEvent;
use crate::ledger::outcome::Refusal;
use crate::ledger::{Action, Details, Operation, Request, Ticket, Wait};
use crate::types::Seq;

impl Home {
    /// Appends the entry of a transfer or a hold that has passed all checks.
    pub(super) fn approve(
        &mut self,
        step: &mut Step,
        (request, details): (&Request, Option<&Details>),
        accounts: TransferAccounts,
    ) -> Seq {
        self.append_entry(step, (&Operation { id: request.id, action: request.action(details) }, details), accounts)
    }

    /// Appends an operation that has passed all checks to the log, with all its effects.
    pub(super) fn append_entry(
        &mut self,
        step: &mut Step,
        (operation, details): (&Operation, Option<&Details>),
        accounts: TransferAccounts,
    ) -> Seq {
        if let Some(event) = AccountEvent::of(operation, details) {
            self.apply_event(event);
        }
        let seq = self.append(operation, accounts).expect("the caller has checked the operation");
        self.append_metadata(step, seq, operation, details);
        step.appended.push(*operation);
        step.settle |= self.limits.settle_at_entries.is_some_and(|limit| self.book.len() >= limit);
        if self.holds.open().has_successors() && !self.are_plain(accounts) {
            operation.action.accounts().into_iter().for_each(|account| self.note_if_replaced(*account));
        }
        if !self.own_debts().is_empty() {
            self.repay_after(step, operation, details);
        }
        seq
    }

    /// Appends an operation to the log and applies it to the balances. Returns `None`, and changes nothing, if it is
    /// invalid.
    pub(super) fn append(&mut self, operation: &Operation, accounts: TransferAccounts) -> Option<Seq> {
        let seq = self.last_seq().next();
        match operation.action {
            Action::Transfer { ref from, ref to, amount } => {
                let places = [accounts.from?, accounts.to?];
                let is_home_of_both = self.is_home_of(*to);
                let (is_new, credited) = (self.in_chain(accounts.from).is_none(), self.in_chain(accounts.to));
                let payer = self.book.append_transfer(operation, places, amount, is_home_of_both)?;
                let is_rebalancing = (payer.is_shared || is_new)
                    && !is_home_of_both
                    && self.bank.whole_of(*from) == self.bank.whole_of(*to);
                if is_new {
                    self.memory.opening_approved(operation, seq);
                } else {
                    // The shelf is where the memory keeps the ids of this account. Its position is cached.
                    let shelf = *payer.shelf.0.get_or_insert_with(|| self.memory.shelf_of(*from));
                    self.memory.approved_at(shelf, operation, credited, seq);
                }
                if is_rebalancing {
                    self.book.record_rebalancing(seq, *to, amount);
                }
            }
            Action::Open { account } if self.can_open(account) => {
                self.book.append_opening(operation, account, &self.bank);
                self.memory.opening_approved(operation, seq);
                if account.is_remote_part() {
                    self.cache_state(account);
                }
            }
            Action::Open { .. } => return None,
            // `apply_event` applies their effect.
            Action::Hold { .. } | Action::Set { .. } => {
                self.book.append_other(operation);
                match operation.account() {
                    _ if operation.is_hold_expiry() => {}
                    account if self.book.is_opening(account) => self.memory.opening_approved(operation, seq),
                    account => {
                        let (shelf, credited) = (self.memory.shelf_of(account), self.in_chain(accounts.to));
                        self.memory.approved_at(shelf, operation, credited, seq);
                    }
                }
            }
        }
        Some(seq)
    }

    /// Answers "approved", now or when the entry is settled, as the client asked.
    #[inline]
    pub(super) fn reply_approved(
        &mut self,
        step: &mut Step,
        (ticket, wait): (Ticket, Wait),
        seq: Seq,
        facts: Option<Facts>,
    ) {
        let is_done = wait == Wait::Local || seq <= self.bank.watermark(self.me);
        // If too many clients wait already, this one gets the approval before it is settled. `Busy` would tell it that
        // nothing was decided (R10).
        if is_done || self.pending.settlement_waiters_len() >= self.limits.settling_max {
            step.actions.reply_approved(ticket, self.approval(seq));
            return step.actions.describe(ticket, facts);
        }
        self.pending.wait_for_settlement(ticket, seq, facts);
        step.settle = true;
    }

    /// Remembers a refusal, unless its request is a repeated one, which can be tried again (R19).
    pub(super) fn refuse(&mut self, step: &mut Step, refusal: Refusal) {
        if self.repeated_ms(refusal.action.account(), refusal.id).is_some() {
            return;
        }
        // Before the step is written, because the same batch may contain a copy of the request.
        self.memory.refused(&refusal, self.own_place(refusal.action.account()).is_some());
        step.refused.push(refusal);
    }
}

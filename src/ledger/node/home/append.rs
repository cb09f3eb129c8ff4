//! Makes decisions final: appends approved entries to the log, and remembers refusals. No other file writes entries.
//!
//! All functions write to a [`Step`], which collects the records and answers of one call of the home. Its answers are
//! sent after its log entries and refusals are durable. The *memory* has the outcomes of recent ids, for retries.

use std::sync::Arc;

use super::own_entry::OwnEntry;
use super::{Home, Step, TransferAccounts, schedules};
use crate::ledger::chain::bank::packs::PackEvent;
use crate::ledger::chain::bank::schedules::ScheduleEvent;
use crate::ledger::entries::encumbrances::AccountEvent;
use crate::ledger::requests::answers::Facts;
use crate::ledger::{Action, Details, Operation, RefusedRequest, Request, Ticket, Wait};
use crate::types::{AccountId, Seq, TransferId};

impl Home {
    /// Appends the entry of a transfer or a hold that has passed all checks.
    #[inline]
    pub(super) fn approve(
        &mut self,
        step: &mut Step,
        request: &Request,
        details: Option<&Details>,
        accounts: TransferAccounts,
    ) -> Seq {
        self.approve_as(step, request, request.action(details), details, accounts)
    }

    /// Like [`Home::approve`], for an entry whose action the home has chosen.
    pub(super) fn approve_as(
        &mut self,
        step: &mut Step,
        request: &Request,
        action: Action,
        details: Option<&Details>,
        accounts: TransferAccounts,
    ) -> Seq {
        let refill = step.repeated_ms.and_then(|time_ms| self.as_repeated_refill(request, details, time_ms));
        let details = refill.as_ref().or(details);

        let time_ms = step.repeated_ms.unwrap_or(self.clock.date_ms());
        let renewing = schedules::with_renewal(&self.local, &action, details, time_ms);
        let details = renewing.as_ref().or(details);

        // Only a repetition lets a replaced card pay what a retry with its successor would not find by itself (C18).
        if step.repeated_ms.is_some() {
            self.lineage_changes.note_entry_of(&self.local, request.from);
        }

        self.append_entry(step, &Operation { id: request.id, action }, details, accounts)
    }

    /// Appends an entry that no client has requested, and returns its id.
    pub(super) fn append_own(&mut self, step: &mut Step, entry: OwnEntry) -> TransferId {
        let operation = Operation { id: entry.id(&self.local, &self.clock), action: entry.action };
        let (from, to, _) = operation.triplet();
        self.append_entry(step, &operation, entry.details.as_ref(), self.local.find_accounts(from, to));
        operation.id
    }

    /// Opens this site's part of an account, for a payment (S4). Returns true if the part will exist.
    pub(super) fn open_part(&mut self, step: &mut Step, payment: TransferId, account: AccountId) -> bool {
        if self.local.book.is_opening(account) {
            return true;
        }
        let is_missing = self.local.bank.whole_of_remote_part(account).is_some() && self.local.can_open(account);
        if !is_missing || !self.limited.allows_part(&self.local, account) {
            return false;
        }

        if self.local.has_room() {
            self.append_own(step, OwnEntry::new(Action::Open { account }).for_payment(payment));
        }
        true
    }

    /// Appends an operation that has passed all checks to the log, with all its effects.
    pub(super) fn append_entry(
        &mut self,
        step: &mut Step,
        operation: &Operation,
        details: Option<&Details>,
        accounts: TransferAccounts,
    ) -> Seq {
        // Every credit passes here, including those that no client has requested, so none can lack its date (P2).
        let now_ms = || step.repeated_ms.unwrap_or_else(|| self.bank_ms());
        let load = schedules::with_load_date(&self.local, &operation.action, details, now_ms);
        let details = load.as_ref().or(details);

        // The event comes first, because a charge spends the money that the end of its hold releases.
        if let Some(event) = AccountEvent::of(operation, details) {
            self.apply_event(event);
        }

        let seq = self.append(operation, accounts).expect("the caller has checked the operation");
        self.append_time_and_details(step, seq, operation, details);
        step.appended.push(*operation);
        step.settle |= self.limits.settle_at_entries.is_some_and(|limit| self.local.book.len() >= limit);

        if let Some(event) = ScheduleEvent::of(operation, Some(self.clock.date_ms()), details) {
            self.forwarding.note_renewal(&self.local, &event);
            self.local.apply_schedule(event);
        }
        if let Some(event) = PackEvent::of(operation, step.repeated_ms.or(Some(self.clock.date_ms())), details) {
            self.local.apply_to_packs(event);
            self.agenda.note_money(&self.local, event.part);
        }
        if !self.local.are_plain(accounts) {
            self.note_moved_money(operation, details);
        }

        // Repayments come last, because they append further entries.
        if !self.local.own_debts().is_empty() {
            self.repay_after(step, operation, details);
        }
        seq
    }

    /// Queues the accounts of an entry for forwarding if they are replaced, and for a sweep if they have an expiry date
    /// and have received money.
    fn note_moved_money(&mut self, operation: &Operation, details: Option<&Details>) {
        let [from, to] = operation.action.accounts();
        self.forwarding.note_if_replaced(&self.local, *from);
        self.forwarding.note_if_replaced(&self.local, *to);
        self.agenda.note_money(&self.local, *to);
        if details.is_some_and(Details::ends_hold) {
            self.agenda.note_money(&self.local, *from);
        }
    }

    /// Passes an event to all concerns. It comes from a newly approved entry, or from a change of state that another
    /// site has settled.
    pub(super) fn apply_event(&mut self, event: AccountEvent) {
        // `holds` goes first, because it looks up the hold that the event removes from `local`.
        self.holds.note_event(&self.local, &event);
        match event {
            AccountEvent::State(account, _) | AccountEvent::Replaced { part: account, .. } => {
                self.local.apply_event(event);
                self.forwarding.note_if_replaced(&self.local, account);
                self.lineage_changes.note_entry_of(&self.local, account);
            }
            AccountEvent::Debt(mark, debt) => {
                self.local.apply_event(event);
                self.floats.count(mark, debt.float, debt.amount);
            }
            AccountEvent::Held(..) | AccountEvent::Ended(_) => self.local.apply_event(event),
        }
    }

    /// Appends an operation to the log and applies it to the balances. Returns `None`, and changes nothing, if it is
    /// invalid.
    pub(super) fn append(&mut self, operation: &Operation, accounts: TransferAccounts) -> Option<Seq> {
        let seq = self.local.last_seq().next();
        match operation.action {
            Action::Transfer { ref from, ref to, amount } => {
                let places = [accounts.from?, accounts.to?];
                // `is_new` means that only the log has opened the payer. A *move* (`rebalance`) is a transfer to the
                // payer's part at another site.
                let is_home_of_both = self.local.is_home_of(*to);
                let is_new = self.local.in_chain(accounts.from).is_none();
                let credited = self.local.in_chain(accounts.to);
                let payer = self.local.book.append_transfer(operation, places, amount, is_home_of_both)?;
                let is_rebalancing = (payer.is_shared || is_new)
                    && !is_home_of_both
                    && self.local.bank.whole_of(*from) == self.local.bank.whole_of(*to);

                if is_new {
                    self.memory.opening_approved(operation, seq);
                } else {
                    // The shelf is where the memory keeps the ids of this account. Its position is cached.
                    let shelf = *payer.shelf.0.get_or_insert_with(|| self.memory.shelf_of(*from));
                    self.memory.approved_at(shelf, operation, credited, seq);
                }

                if is_rebalancing {
                    self.local.book.record_rebalancing(seq, *to, amount);
                }
            }
            Action::Open { account } if self.local.can_open(account) => {
                self.local.book.append_opening(operation, account, &self.local.bank);
                self.memory.opening_approved(operation, seq);
                if account.is_remote_part() {
                    self.local.cache_state(account);
                }
            }
            Action::Open { .. } => return None,
            // These entries move no money. `apply_event` reserves the held amount, or changes the state.
            Action::Hold { .. } | Action::Set { .. } => {
                self.local.book.append_other(operation);
                match operation.account() {
                    _ if operation.is_hold_expiry() => {}
                    account if self.local.book.is_opening(account) => self.memory.opening_approved(operation, seq),
                    account => {
                        let shelf = self.memory.shelf_of(account);
                        let credited = self.local.in_chain(accounts.to);
                        self.memory.approved_at(shelf, operation, credited, seq);
                    }
                }
            }
        }

        Some(seq)
    }

    /// Adds the time and the details of an entry that was just appended, if the format level has room for them.
    fn append_time_and_details(&mut self, step: &mut Step, seq: Seq, operation: &Operation, details: Option<&Details>) {
        if !self.local.has_extras() {
            return;
        }

        let earliest_ms = details.map_or(0, |details| self.earliest_date_ms(operation, details));
        let time_ms = step.repeated_ms.unwrap_or_else(|| self.clock.date_entry().max(earliest_ms));
        let details = details.map(|details| Arc::new(details.clone()));
        self.local.book.append_extras(seq, time_ms, details.clone());
        step.extras.push(step.appended.len(), 1, time_ms);

        if let Some(details) = details {
            self.remember_details(seq, operation, &details);
            // Until a block has this payment, the home of the account could make it again (S11).
            step.settle |=
                details.reference.is_some() && self.local.bank.whole_of_remote_part(operation.account()).is_some();
            step.extras.put_shared(seq, details);
        }
    }

    /// Remembers the details of an approved entry, so that a retry can be compared with them.
    pub(super) fn remember_details(&mut self, seq: Seq, operation: &Operation, details: &Details) {
        self.references.add_approved(seq, operation, details);
        if let Some(hold) = details.from_hold {
            self.memory.approved_out_of(self.local.bank.balances(), operation, hold);
        }
    }

    /// Answers "approved", now or when the entry is settled, as the client asked.
    #[inline]
    pub(super) fn reply_approved(
        &mut self,
        step: &mut Step,
        ticket: Ticket,
        wait: Wait,
        seq: Seq,
        facts: Option<Facts>,
    ) {
        let is_done = wait == Wait::Local || seq <= self.local.bank.watermark(self.local.me);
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
    pub(super) fn refuse(&mut self, step: &mut Step, refusal: RefusedRequest) {
        if self.repetitions.repeated_ms(refusal.action.account(), refusal.id).is_some() {
            return;
        }

        // Update the memory now, because a copy of the request may follow in the same batch.
        self.memory.refused(&refusal, self.local.own_place(refusal.action.account()).is_some());
        step.refused.push(refusal);
    }
}

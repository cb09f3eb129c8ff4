//! Frozen and closed accounts (L8, L9).
//!
//! The *parts* of an account are the account itself and its parts at other nodes (*sites*). Each site sets the state
//! of its own part, so the order in which entries of different sites arrive does not matter.

use std::collections::BTreeSet;

use crate::ledger::cause::{Cause, Grounds};
use crate::ledger::effect::Effect;
use crate::ledger::entry::{AccountState, Action, Operation};
use crate::ledger::home::{Home, HomeAction, Step};
use crate::ledger::{AccountOrder, Answer, Block, Details, LEVEL_WITH_UNIT, Reason, Ticket, Wait};
use crate::types::{AccountId, Amount, TransferId};

impl Home {
    /// Returns the state of an account, including changes that are only in the log of this node.
    ///
    /// An account is frozen while one of its parts is. A remote part has the state of its account, also before it is
    /// opened.
    pub fn state_of(&self, account: AccountId) -> AccountState {
        let whole = self.bank.whole_of(account);
        let mut parts = self.bank.possible_parts(whole);
        match self.holds.state(whole) {
            AccountState::Open if parts.any(|part| self.is_frozen_part(part)) => AccountState::Frozen,
            state => state,
        }
    }

    /// Returns true if the site of this part has frozen it.
    fn is_frozen_part(&self, part: AccountId) -> bool {
        self.holds.state(part) == AccountState::Frozen
    }

    /// Copies the state of an account to all its parts in the book, where the rules for payments read it.
    pub(in crate::ledger::home) fn cache_state(&mut self, account: AccountId) {
        let (state, parts) = (self.state_of(account), self.usable_parts(account).collect::<Vec<_>>());
        parts.into_iter().for_each(|(_, at)| self.book.set_state(at, state));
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

    pub(in crate::ledger::home) fn decide_state(&mut self, step: &mut Step, ticket: Ticket, order: &AccountOrder) {
        self.end_holds(step);
        match self.bank.whole_of_remote_part(order.account()) {
            _ if !self.has_terms() => step.actions.reply(ticket, Answer::NotReady),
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

    /// Remembers the freezes of this home that a node of release 0.3.0 forgets with this block (L9). Such a node gives
    /// a new remote part the state of the account's own part, and the whole account the state of the last entry.
    pub(in crate::ledger::home) fn find_freezes_to_repeat(&mut self, block: &Block) {
        // No such node reads a higher level, and a lower one has no freezes.
        if self.bank.level() != LEVEL_WITH_UNIT || self.holds.open().states().next().is_none() {
            return;
        }
        for operation in block.runs().iter().filter(|run| run.origin != self.me).flat_map(|run| &run.operations) {
            let account = match operation.action {
                Action::Open { account } if self.holds.state(self.bank.whole_of(account)).is_open() => account,
                Action::Set { account, state: AccountState::Open } => account,
                _ => continue,
            };
            let mut parts = self.bank.parts_of(account).map(|(part, _)| part);
            let frozen = parts.find(|part| self.is_home_of(*part) && self.is_frozen_part(*part));
            self.holds.freezes_to_repeat.extend(frozen);
        }
    }

    /// Appends the freezes that have to be repeated, if they still hold.
    pub(in crate::ledger::home) fn repeat_freezes(&mut self, step: &mut Step) {
        while self.is_ready()
            && !self.is_paused()
            && self.has_room()
            && let Some(account) = self.holds.freezes_to_repeat.pop_first()
        {
            if self.is_frozen_part(account) {
                let id = self.generated_id(TransferId::from_parts(self.clock.wall_ms(), 0), self.last_seq().next());
                let operation = Operation { id, action: Action::Set { account, state: AccountState::Frozen } };
                self.append_entry(step, (&operation, None), self.find_accounts(account, account));
                step.settle = true;
            }
        }
    }

    /// Returns why an account cannot have this state.
    pub(in crate::ledger::home) fn grounds_against_state(
        &self,
        state: AccountState,
        account: AccountId,
    ) -> Option<Grounds> {
        let refused = |cause| Grounds { reason: self.legacy_reason(account), cause: Some(cause) };
        if self.bank.whole_of_remote_part(account).is_some() {
            // Clients ask all sites to reopen an account. Only those that have frozen it need an entry.
            let changes_nothing = state.is_open() && !self.is_frozen_part(account);
            return changes_nothing.then(|| refused(Cause::NotFrozen).without_balance());
        }
        if self.own_usable_place(account).is_none() {
            return Some(Reason::UnknownAccount { height: self.bank.height(), account: account.whole() }.into());
        }
        // A payee who closes the account could no longer charge what is held for it.
        let has_money =
            || self.whole_spendable(account, &BTreeSet::new()) > Amount::ZERO || !self.holds_about(account).is_empty();
        (state == AccountState::Closed && (has_money() || self.has_debts(account))).then(|| refused(Cause::NotEmpty))
    }
}

#[cfg(test)]
#[path = "states_tests.rs"]
mod tests;

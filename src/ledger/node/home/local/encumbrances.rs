//! The *encumbrances* of accounts: open holds, debts, and frozen or closed states (L1, L9). They include the effects of
//! this node's unsettled log, whereas `Bank::marks` has those of the chain alone.
//!
//! The *parts* of an account are the account itself and its parts at other nodes (*sites*). Each site sets the state
//! of its own part, so the order in which entries of different sites arrive does not matter.
//!
//! The *book* has the spendable money of each account at a *place*, its index. It also has a copy of each state, so
//! that a payment needs no search.

use super::places::TransferAccounts;
use crate::ledger::entries::encumbrances::AccountEvent;
use crate::ledger::node::home::LocalBank;
use crate::ledger::{AccountState, DebtMark, Encumbrances, Held, HoldId};
use crate::types::AccountId;

impl LocalBank {
    /// Returns an open hold.
    pub(in crate::ledger::node::home) fn open_hold(&self, id: HoldId) -> Option<&Held> {
        self.encumbrances.hold(id)
    }

    /// Returns the state of an account, including changes that are only in the log of this node.
    ///
    /// An account is frozen while one of its parts is. A remote part has the state of its account, also before it is
    /// opened.
    pub(in crate::ledger::node::home) fn state_of(&self, account: AccountId) -> AccountState {
        let whole = self.bank.whole_of(account);
        let mut parts = self.bank.possible_parts(whole);
        match self.encumbrances.state(whole) {
            AccountState::Open if parts.any(|part| self.is_frozen_part(part)) => AccountState::Frozen,
            state => state,
        }
    }

    /// Returns true if the site of this part has frozen it.
    pub(in crate::ledger::node::home) fn is_frozen_part(&self, part: AccountId) -> bool {
        self.encumbrances.state(part) == AccountState::Frozen
    }

    /// Returns true if both accounts exist, are open, never expire, and count in the bank's own unit. This holds for
    /// nearly all requests.
    #[inline]
    pub(in crate::ledger::node::home) fn are_plain(&self, accounts: TransferAccounts) -> bool {
        [accounts.from, accounts.to].into_iter().all(|place| place.is_some_and(|at| self.book.is_plain(at)))
    }

    /// Copies the state of an account to all its parts in the book, where the rules for payments read it.
    pub(in crate::ledger::node::home) fn cache_state(&mut self, account: AccountId) {
        let state = self.state_of(account);
        let parts = self.usable_parts(account).collect::<Vec<_>>();
        for (_, at) in parts {
            self.book.set_state(at, state);
        }
        self.cache_end(account);
    }

    /// Applies the event of a newly approved entry, or a change of state that another site has settled. Call this
    /// before the entry is appended, so that a charge can spend the money of its hold.
    pub(in crate::ledger::node::home) fn apply_event(&mut self, event: AccountEvent) {
        match &event {
            AccountEvent::Held((from, _), held) => {
                if let Some(at) = self.own_usable_place(*from) {
                    self.book.reserve(at, held.amount);
                }
            }
            AccountEvent::Ended(id) => {
                let (payer, _) = *id;
                if let (Some(held), Some(at)) = (self.encumbrances.hold(*id), self.own_usable_place(payer)) {
                    self.book.credit(at, held.amount);
                }
            }
            &AccountEvent::State(account, _) | &AccountEvent::Replaced { part: account, .. } => {
                if let AccountEvent::Replaced { successor, .. } = event {
                    self.unpublished.0.push((account, successor));
                }

                // The copy in the book is computed from the new state.
                self.encumbrances.apply(event);
                return self.cache_state(account);
            }
            AccountEvent::Debt(..) => {}
        }
        self.encumbrances.apply(event);
    }

    /// Computes holds, debts and states again, from the chain and the log. The book must have no reservations yet.
    /// [`Self::rebuild_schedules`] must follow, which passes the states on to the remote parts.
    pub(in crate::ledger::node::home) fn rebuild_encumbrances(&mut self) {
        // Replay the settled state as events, and then the log, whose entries are later. Holds and debts count only for
        // this home's accounts.
        let own_holds = self.bank.marks().holds().filter(|((from, _), _)| self.is_home_of(*from));
        let holds = own_holds.map(|(id, held)| AccountEvent::Held(id, held.clone()));
        let replaced =
            self.bank.marks().successors().map(|(part, successor)| AccountEvent::Replaced { part, successor });
        let states = self.bank.marks().states().map(|(account, state)| AccountEvent::State(account, state));
        let debts = self.bank.marks().debts().iter().filter(|debt| self.is_home_of(debt.account));
        let debts = debts.map(|debt| AccountEvent::Debt(DebtMark::Advance, debt));
        let logged = self.log_with_details().filter_map(|(operation, details)| AccountEvent::of(operation, details));
        let rebuilt: Encumbrances = holds.chain(replaced).chain(states).chain(debts).chain(logged).collect();

        for ((from, _), held) in rebuilt.holds() {
            if let Some(at) = self.own_usable_place(from) {
                self.book.reserve(at, held.amount);
            }
        }

        let states: Vec<_> = rebuilt.states().collect();
        self.unpublished.0 = rebuilt.successors().collect();
        self.encumbrances = rebuilt;
        for (account, _) in states {
            self.cache_state_of_whole(account);
        }
    }

    /// Marks the account of a frozen or closed part in the book. [`Self::copy_rules_to_parts`] must follow.
    fn cache_state_of_whole(&mut self, part: AccountId) {
        let whole = self.bank.whole_of(part);
        let state = match self.encumbrances.state(whole) {
            AccountState::Open if self.is_frozen_part(part) => AccountState::Frozen,
            AccountState::Open => return,
            state => state,
        };
        if let Some(at) = self.usable_place(whole) {
            self.book.set_state(at, state);
        }
    }

    /// Gives all remote parts the state and the expiry flag of their accounts, in one pass over the parts.
    pub(super) fn copy_rules_to_parts(&mut self) {
        if self.encumbrances.states().next().is_some() || !self.bank.schedules().ends.is_empty() {
            for (part, whole) in self.bank.remote_parts() {
                self.book.copy_rules(whole, part);
            }
        }

        // The bank does not know the parts that only the log has opened.
        let new_parts: Vec<_> = self.book.openings().filter(|account| account.is_remote_part()).collect();
        for part in new_parts {
            self.cache_state(part);
        }
    }
}

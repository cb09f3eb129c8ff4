//! Holds, debts, and accounts that are frozen, closed or replaced.
//!
//! A *hold* reserves money for a payee. A *debt* is an advance that an account has not repaid yet. The *successor* of
//! an account has taken its place, like a new card for a lost one.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included, Unbounded};

use serde::{Deserialize, Serialize};

use super::debts::{Debt, DebtMark, Debts};
use super::details::Details;
use super::entry::{AccountState, Operation};
use super::kind::EntryKind;
use crate::types::{AccountId, Amount, Hasher, TransferId};

/// The debit account of a hold, and the id of its request.
pub type HoldId = (AccountId, TransferId);

/// Money that is reserved for a payee.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Held {
    /// The payee.
    pub to: AccountId,
    /// The reserved amount.
    pub amount: Amount,
    /// The end time, in milliseconds since 1970.
    pub until_ms: u64,
    /// The note of the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<Box<str>>,
}

/// The effect of an entry on holds, on a debt or on the state of an account.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(in crate::ledger) enum AccountEvent {
    Held(HoldId, Held),
    Ended(HoldId),
    State(AccountId, AccountState),
    /// The freeze of a part, which names the successor of its account (C1).
    Replaced {
        part: AccountId,
        successor: AccountId,
    },
    /// An advance or a repayment, with its amount.
    Debt(DebtMark, Debt),
}

impl AccountEvent {
    /// Returns the event of an entry, if it has one. Most transfers have none.
    pub(in crate::ledger) fn of(operation: &Operation, details: Option<&Details>) -> Option<Self> {
        let action = &operation.action;
        let [from, to] = action.accounts();
        let ended = || details?.from_hold.map(|id| Self::Ended((*from, id)));

        match EntryKind::of(action, details) {
            EntryKind::Hold | EntryKind::Claim => {
                let Details { until_ms, note, .. } = details?;
                let held = Held { to: *to, amount: action.amount(), until_ms: (*until_ms)?, note: note.clone() };
                Some(Self::Held((*from, operation.id), held))
            }
            EntryKind::Release => ended(),
            EntryKind::Transfer(_) | EntryKind::ScheduleChange(_) => match details?.debt {
                Some(mark @ DebtMark::Advance) => Some(Self::Debt(mark, Debt::new(*to, *from, action.amount()))),
                Some(mark @ DebtMark::Repayment) => Some(Self::Debt(mark, Debt::new(*from, *to, action.amount()))),
                None => ended(),
            },
            EntryKind::Succession { state: AccountState::Frozen, successor } => {
                Some(Self::Replaced { part: *from, successor: *successor })
            }
            EntryKind::Succession { state, .. } | EntryKind::StateChange(state) => Some(Self::State(*from, state)),
            EntryKind::Opening => None,
        }
    }

    pub(in crate::ledger) fn hash_into(&self, hasher: &mut Hasher) {
        let hold = |what: &str, (from, id): &HoldId, hasher: &mut Hasher| {
            from.hash_into(hasher.text(what));
            hasher.bytes(&id.to_bytes());
        };

        match self {
            Self::Held(id, Held { to, amount, until_ms, note }) => {
                hold("held", id, hasher);
                to.hash_into(hasher);
                hasher.number(amount.units()).number(*until_ms).text(note.as_deref().unwrap_or_default());
            }
            Self::Ended(id) => hold("ended", id, hasher),
            Self::State(account, state) => {
                account.hash_into(hasher.text("state"));
                hasher.number(*state as u64);
            }
            Self::Replaced { part, successor } => {
                part.hash_into(hasher.text("replaced"));
                successor.hash_into(hasher);
            }
            Self::Debt(mark, Debt { account, float, amount }) => {
                account.hash_into(hasher.text(mark.name()));
                float.hash_into(hasher);
                hasher.number(amount.units());
            }
        }
    }
}

/// The open holds and debts, and the accounts that are frozen or closed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Encumbrances {
    holds: BTreeMap<HoldId, Held>,
    /// The reserved amount of each account.
    held: BTreeMap<AccountId, u128>,
    /// The holds of each payer and of each payee.
    by_account: BTreeSet<(AccountId, HoldId)>,
    /// The accounts that are frozen or closed.
    states: BTreeMap<AccountId, AccountState>,
    /// The successors, by the replaced account and by its part whose freeze names them.
    successors: BTreeMap<(AccountId, AccountId), AccountId>,
    /// The parts in `successors`, by the account that they name.
    by_successor: BTreeSet<(AccountId, AccountId)>,
    /// The replaced accounts whose parts name different successors.
    contested: BTreeSet<AccountId>,
    /// The holds of 0, with which sites claim payments for a refund (C7).
    claims: BTreeSet<HoldId>,
    debts: Debts,
}

impl Encumbrances {
    pub(in crate::ledger) fn apply(&mut self, event: AccountEvent) {
        match event {
            AccountEvent::Held(id, held) => self.set_hold(id, Some(held)),
            AccountEvent::Ended(id) => self.set_hold(id, None),
            AccountEvent::State(account, AccountState::Open) => {
                self.states.remove(&account);
                self.set_successor(account, None);
            }
            AccountEvent::Replaced { part, successor } => {
                self.states.insert(part, AccountState::Frozen);
                self.set_successor(part, Some(successor));
            }
            AccountEvent::State(account, state) => drop(self.states.insert(account, state)),
            AccountEvent::Debt(mark, debt) => self.debts.apply(mark, debt),
        }
    }

    /// Returns the open debts.
    #[inline]
    pub fn debts(&self) -> &Debts {
        &self.debts
    }

    /// Sets or removes the successor that the freeze of a part names.
    fn set_successor(&mut self, part: AccountId, successor: Option<AccountId>) {
        let key = (part.whole(), part);
        if let Some(before) = self.successors.remove(&key) {
            self.by_successor.remove(&(before.whole(), part));
        }

        if let Some(successor) = successor {
            self.successors.insert(key, successor);
            self.by_successor.insert((successor.whole(), part));
        }

        let named: BTreeSet<_> = self.successors_of(part).map(|(_, successor)| successor.whole()).collect();
        if named.len() > 1 {
            self.contested.insert(part.whole());
        } else {
            self.contested.remove(&part.whole());
        }
    }

    /// Sets or removes the hold with this id.
    fn set_hold(&mut self, id: HoldId, held: Option<Held>) {
        let both = |held: &Held| [id.0, held.to].map(|account| (account, id));
        let units = |held: &Held| u128::from(held.amount.units());
        let sum = self.held.entry(id.0).or_default();

        if let Some(before) = self.holds.remove(&id) {
            for entry in both(&before) {
                self.by_account.remove(&entry);
            }
            *sum -= units(&before);
            self.claims.remove(&id);
        }

        if let Some(held) = held {
            self.by_account.extend(both(&held));
            *sum += units(&held);
            self.claims.extend((held.amount == Amount::ZERO).then_some(id));
            self.holds.insert(id, held);
        }

        if *sum == 0 {
            self.held.remove(&id.0);
        }
    }

    /// Returns the holds that an account pays or gets. Those of its remote parts are separate.
    pub fn holds_about(&self, account: AccountId) -> impl Iterator<Item = (HoldId, &Held)> {
        self.holds_after(account, None)
    }

    /// Like [`Encumbrances::holds_about`], from the hold after `after` on. Holds are ordered by debit account and id.
    pub fn holds_after(&self, account: AccountId, after: Option<HoldId>) -> impl Iterator<Item = (HoldId, &Held)> {
        let first = Included((account, (AccountId::FIRST, TransferId::from(0))));
        let holds = self.by_account.range((after.map_or(first, |id| Excluded((account, id))), Unbounded));
        let holds = holds.take_while(move |(about, _)| *about == account);
        holds.filter_map(|(_, id)| Some((*id, self.holds.get(id)?)))
    }

    /// Returns how much of an account is reserved.
    pub fn held_of(&self, account: AccountId) -> Amount {
        // A block can reserve more than there is: only homes check holds (L1).
        Amount::new(self.held.get(&account).map_or(0, |held| u64::try_from(*held).unwrap_or(u64::MAX)))
    }

    /// Returns all open holds, by debit account.
    pub fn holds(&self) -> impl Iterator<Item = (HoldId, &Held)> {
        self.holds.iter().map(|(id, held)| (*id, held))
    }

    /// Returns an open hold.
    pub fn hold(&self, id: HoldId) -> Option<&Held> {
        self.holds.get(&id)
    }

    /// Returns the number of open holds.
    pub fn holds_len(&self) -> usize {
        self.holds.len()
    }

    /// Returns the state that an entry gave this account or remote part. The states of all parts of an account decide
    /// together what it can do (L9).
    pub fn state(&self, account: AccountId) -> AccountState {
        self.states.get(&account).copied().unwrap_or_default()
    }

    /// Returns the claims of payments (C7).
    pub(in crate::ledger) fn claims(&self) -> impl Iterator<Item = (HoldId, &Held)> {
        self.claims.iter().filter_map(|id| Some((*id, self.holds.get(id)?)))
    }

    #[inline]
    pub(in crate::ledger) fn has_successors(&self) -> bool {
        !self.successors.is_empty()
    }

    /// Returns each part whose freeze names a successor, with that successor.
    pub fn successors(&self) -> impl Iterator<Item = (AccountId, AccountId)> {
        self.successors.iter().map(|((_, part), successor)| (*part, *successor))
    }

    /// Like [`Encumbrances::successors`], for the parts of one account.
    pub(in crate::ledger) fn successors_of(&self, account: AccountId) -> impl Iterator<Item = (AccountId, AccountId)> {
        let whole = account.whole();
        let own = self.successors.range((whole, AccountId::FIRST)..).take_while(move |((of, _), _)| *of == whole);
        own.map(|((_, part), successor)| (*part, *successor))
    }

    /// Returns the replaced accounts whose parts name different successors.
    pub(in crate::ledger) fn contested(&self) -> impl Iterator<Item = AccountId> {
        self.contested.iter().copied()
    }

    /// Returns the parts whose freezes name an account as their successor.
    pub(in crate::ledger) fn parts_naming(&self, successor: AccountId) -> impl Iterator<Item = AccountId> {
        let whole = successor.whole();
        let naming = self.by_successor.range((whole, AccountId::FIRST)..).take_while(move |(named, _)| *named == whole);
        naming.map(|(_, part)| *part)
    }

    /// Returns the accounts that are frozen or closed.
    pub fn states(&self) -> impl Iterator<Item = (AccountId, AccountState)> {
        self.states.iter().map(|(account, state)| (*account, *state))
    }
}

impl FromIterator<AccountEvent> for Encumbrances {
    fn from_iter<I: IntoIterator<Item = AccountEvent>>(marks: I) -> Self {
        let mut all = Self::default();
        for mark in marks {
            all.apply(mark);
        }
        all
    }
}

//! The rules that decide whether a transfer or a hold passes. New, pending and grouped requests are all judged here.

use std::collections::{BTreeMap, BTreeSet};

use super::purse::sum;
use super::{Home, TransferAccounts};
use crate::ledger::accounts::Place;
use crate::ledger::cause::{Cause, Grounds};
use crate::ledger::encumbrances::HoldId;
use crate::ledger::{Answer, Details, Reason, Request};
use crate::types::{AccountId, Amount, TransferId};

/// The effects of earlier requests of a group, which are not in the log yet. Empty for all other requests.
#[derive(Default)]
pub(super) struct GroupTrial {
    spendable: BTreeMap<Place, Amount>,
    ended_holds: BTreeSet<HoldId>,
    new_holds: usize,
    entries: usize,
}

/// The result of the rules for a request with a new id.
pub(super) enum Judgement {
    /// The payer has the money, and nothing speaks against the request.
    Passes,
    /// The request is refused for good.
    Refused(Grounds),
    /// Nothing is decided, and the client gets this answer.
    NotNow(Answer),
    /// Money or an account is missing here. The next block may bring it.
    Lacks,
}

impl Home {
    /// Checks what does not depend on the state of the bank.
    pub(super) fn form_fault(request: &Request, details: Option<&Details>) -> Option<Reason> {
        // A hold is released by a payment of 0 out of it.
        if request.amount == Amount::ZERO && details.is_none_or(|details| details.from_hold.is_none()) {
            return Some(Reason::AmountZero);
        }
        (request.from == request.to).then_some(Reason::SameAccount)
    }

    /// Returns true if a transfer without details plainly passes: the shortcut for nearly all requests.
    ///
    /// A new rule in [`Home::judge`] must make this false for the accounts that it concerns.
    #[inline]
    pub(super) fn passes_at_once(&self, request: &Request, accounts: TransferAccounts) -> bool {
        let has_funds = || accounts.from.is_some_and(|from| self.book.spendable(from) >= request.amount);
        let passes = self.are_plain(accounts) && has_funds() && self.has_room();
        debug_assert!(
            !passes || matches!(self.judge(&GroupTrial::default(), (request, None), accounts), Judgement::Passes),
            "the shortcut lets {request:?} pass, and the rules do not"
        );
        passes
    }

    /// Judges a request after the effects of `trial`. The first rule that it breaks determines the result.
    ///
    /// [`Home::judge_references`] checks references and refunds before. They are reserved while a request is pending.
    pub(super) fn judge(
        &self,
        trial: &GroupTrial,
        (request, details): (&Request, Option<&Details>),
        accounts: TransferAccounts,
    ) -> Judgement {
        // Only homes mark transfers (A6). Connections reject such a call, and this is for callers in the same process.
        if details.is_some_and(|details| details.debt.is_some()) {
            return Judgement::NotNow(Answer::Conflict);
        }
        if !self.bank.units().is_one_unit(request.from, request.to) {
            return Judgement::Refused(self.grounds_for(request, Cause::OtherUnit));
        }
        if let Some(cause) = self.refusal_cause(request, details, accounts) {
            return Judgement::Refused(self.grounds_for(request, cause));
        }
        let hold = details.and_then(|details| details.from_hold).map(|id| (request.from, id));
        if hold.is_some_and(|id| trial.ended_holds.contains(&id)) {
            return Judgement::Refused(self.grounds_for(request, Cause::NotHeld));
        }
        let makes_hold = details.is_some_and(|details| details.until_ms.is_some());
        if makes_hold && !self.has_room_for_holds(trial.new_holds + 1) {
            return Judgement::NotNow(Answer::Busy);
        }
        // The memory has the horizon of an inherited account only once the chain has that account.
        let is_new = self.in_chain(accounts.from).is_none() && (accounts.from.is_some() || request.from.is_share());
        if is_new && self.may_be_refused_by_previous_home(request.from, request.id) {
            return Judgement::NotNow(Answer::Expired);
        }
        if let Some(account) = missing_accounts(request, accounts).find(|account| !self.may_be_opened(*account)) {
            return Judgement::Refused(self.unknown_account(request, account).into());
        }
        if self.book.len() + trial.entries >= self.limits.log_entries_max {
            return Judgement::NotNow(Answer::Busy);
        }
        match accounts {
            TransferAccounts { from: Some(from), to: Some(_) }
                if self.spendable_after(trial, from, hold) >= request.amount =>
            {
                Judgement::Passes
            }
            _ => Judgement::Lacks,
        }
    }

    /// Returns what an account can spend after the effects of `trial`, together with the money of a hold that ends.
    pub(super) fn spendable_after(&self, trial: &GroupTrial, account: Place, hold: Option<HoldId>) -> Amount {
        let free = trial.spendable.get(&account).copied().unwrap_or_else(|| self.book.spendable(account));
        let held = hold.and_then(|id| self.open_hold(id)).map(|held| held.amount);
        sum([free, held.unwrap_or_default()])
    }

    /// Adds the effects of a request that passed to `trial`.
    pub(super) fn add_to_trial(
        &self,
        trial: &mut GroupTrial,
        (request, details): (&Request, &Details),
        accounts: TransferAccounts,
    ) {
        let TransferAccounts { from: Some(from), to: Some(to) } = accounts else { return };
        let hold = details.from_hold.map(|id| (request.from, id));
        let left = self.spendable_after(trial, from, hold).checked_sub(request.amount).unwrap_or_default();
        trial.spendable.insert(from, left);
        if self.is_home_of(request.to) && !details.is_hold(request.amount) {
            let credited = sum([self.spendable_after(trial, to, None), request.amount]);
            trial.spendable.insert(to, credited);
        }
        trial.ended_holds.extend(hold);
        trial.new_holds += usize::from(details.until_ms.is_some());
        trial.entries += 1;
    }

    /// Returns true if a node that has left the bank may have refused this id, when it was the home of the account.
    pub(super) fn may_be_refused_by_previous_home(&self, account: AccountId, id: TransferId) -> bool {
        self.inherited_above(account).is_some_and(|last| id <= last)
    }
}

/// Returns the accounts of a request that do not exist.
pub(super) fn missing_accounts(request: &Request, accounts: TransferAccounts) -> impl Iterator<Item = AccountId> {
    let from = accounts.from.is_none().then_some(request.from);
    let to = accounts.to.is_none().then_some(request.to);
    from.into_iter().chain(to)
}

#[cfg(test)]
#[path = "rules_tests.rs"]
mod tests;

//! The rules that decide whether a transfer or a hold passes. New, pending and grouped requests are all judged here.
//!
//! An *order* is one leg, or a group of legs that succeed or fail together. *Grounds* are a refusal with the state on
//! which it was decided.

use std::collections::{BTreeMap, BTreeSet};

use super::attempt::Attempt;
use super::known_ids::KnownIds;
use crate::ledger::node::home::advances::Floats;
use crate::ledger::node::home::limited::LimitedSites;
use crate::ledger::node::home::references::{Claims, Refunds};
use crate::ledger::node::home::{Clock, Links, LocalBank, TransferAccounts, holds, schedules, successors};
use crate::ledger::refusal::Refusal;
use crate::ledger::{Answer, Details, Grounds, HoldId, Request};
use crate::types::{AccountId, Amount, sum};

/// The holds that the earlier requests of a group create and end. These requests are not in the log yet.
#[derive(Default)]
pub(in crate::ledger::node::home) struct GroupTrial {
    ended_holds: BTreeSet<HoldId>,
    new_holds: usize,
    /// The sum that each payer has paid out of holds, or has held anew.
    spent: BTreeMap<AccountId, Amount>,
}

impl GroupTrial {
    /// Adds the effects of a request that has passed. A charge must have the amount that its payer really pays.
    pub(in crate::ledger::node::home) fn add(&mut self, request: &Request, details: &Details) {
        self.ended_holds.extend(details.from_hold.map(|id| (request.from, id)));
        self.new_holds += usize::from(details.begins_hold());
        if details.ends_hold() || details.begins_hold() {
            let spent = self.spent.entry(request.from).or_default();
            *spent = sum([*spent, request.amount]);
        }
    }
}

/// The money that a new hold can take from the holds of the same payer and payee that its group has ended.
#[derive(Clone, Copy)]
pub(super) struct RenewedHold {
    /// The amount that the group has freed. It is above 0.
    pub(super) freed: Amount,
    /// The portion of `freed` that was reserved at least until the new hold ends. Up to this amount, the hold is a
    /// *continuation*, which promises nothing new (L20).
    pub(super) continued: Amount,
}

/// A reason against a request that more money would not remove.
pub(in crate::ledger::node::home) enum Objection {
    /// The request is refused for good.
    Refused(Grounds),
    /// Nothing is decided, and the client gets this answer.
    NotNow(Answer),
}

impl Objection {
    /// Returns the result for an order whose leg at this position has this objection.
    pub(super) fn against(self, leg: usize) -> Attempt {
        match self {
            Self::Refused(grounds) => Attempt::Refused { leg, grounds, facts: Box::default() },
            Self::NotNow(answer) => Attempt::NotNow(answer),
        }
    }
}

/// The result of the rules for a request with a new id.
pub(in crate::ledger::node::home) enum Judgement {
    /// The payer has the money, and nothing speaks against the request.
    Passes,
    Fails(Objection),
    /// Money or an account is missing here. The next block may bring it.
    Lacks,
}

/// The state by which a home judges an order. A judge changes nothing.
///
/// This file has the rules for one request. `bill.rs`, `attempt.rs` and `obstacles.rs` apply them to whole orders.
pub(in crate::ledger::node::home) struct Judge<'a> {
    pub(super) local: &'a LocalBank,
    pub(super) links: &'a Links,
    pub(super) clock: &'a Clock,
    pub(super) limited: &'a LimitedSites,
    pub(super) floats: &'a Floats,
    pub(super) claims: &'a Claims,
    pub(super) hold_lists: &'a holds::HoldLists,
    pub(super) refunds: Refunds<'a>,
    pub(super) ids: KnownIds<'a>,
}

/// Returns the refusal of a request that is invalid whatever the state of the bank is.
#[inline]
pub(super) fn refusal_if_malformed(request: &Request, details: Option<&Details>) -> Option<Refusal> {
    // A hold is released by a payment of 0 out of it.
    if request.amount == Amount::ZERO && !details.is_some_and(Details::ends_hold) {
        return Some(Refusal::AmountZero);
    }
    (request.from == request.to).then_some(Refusal::SameAccount)
}

impl Judge<'_> {
    /// Returns true if a transfer without details plainly passes: the shortcut for nearly all requests.
    ///
    /// A new rule in [`Self::check_rules`] must make this false for the accounts that it concerns.
    #[inline]
    pub(super) fn passes_at_once(&self, request: &Request, accounts: TransferAccounts) -> bool {
        let has_funds = || accounts.from.is_some_and(|from| self.local.book.spendable(from) >= request.amount);
        let passes = self.local.are_plain(accounts)
            && has_funds()
            && !self.may_owe_elsewhere(request, accounts)
            && self.local.has_room()
            && !self.limited.is_limited();
        debug_assert!(
            !passes || matches!(self.judge_request(request, None, accounts), Judgement::Passes),
            "the shortcut lets {request:?} pass, and the rules do not"
        );
        passes
    }

    /// Returns true if the payer may owe money through another of its parts, or through a card that it has replaced.
    /// The paying part itself repays its debts before anything is decided (A6).
    #[inline]
    fn may_owe_elsewhere(&self, request: &Request, accounts: TransferAccounts) -> bool {
        // Only a block marks a part as shared.
        let may_be_shared = self.local.in_chain(accounts.from).is_none_or(|from| self.local.book.is_shared(from));
        if may_be_shared { self.local.may_owe(request.from) } else { self.local.may_inherit_debts(request.from) }
    }

    /// Returns true if a request would spend funds that its payer owes at another site (A12).
    fn spends_owed_funds(&self, request: &Request, details: Option<&Details>, accounts: TransferAccounts) -> bool {
        self.may_owe_elsewhere(request, accounts)
            && self.is_limited_by_debts(request, details)
            && self.local.spendable_after_debts(request.from) < request.amount
    }

    /// Judges a request that is the only one of its order, with the money at this site.
    pub(super) fn judge_request(
        &self,
        request: &Request,
        details: Option<&Details>,
        accounts: TransferAccounts,
    ) -> Judgement {
        if let Err(objection) = self.check_rules(&GroupTrial::default(), request, details, accounts) {
            return Judgement::Fails(objection);
        }
        if !self.limited.fits_daily_limits(self.local, request, details) {
            return Judgement::Fails(Objection::Refused(self.local.grounds(request.from, Refusal::SiteLimit)));
        }

        let hold = details.and_then(|details| self.local.open_hold((request.from, details.from_hold?)));
        let held = hold.map_or_default(|hold| hold.amount);
        match accounts {
            TransferAccounts { from: Some(from), to: Some(_) }
                if sum([self.local.book.spendable(from), held]) >= request.amount
                    && !self.spends_owed_funds(request, details, accounts) =>
            {
                Judgement::Passes
            }
            _ => Judgement::Lacks,
        }
    }

    /// Checks a request after the effects of `trial`, apart from its money. The first rule that it breaks determines
    /// the result.
    ///
    /// References and refunds are judged before, when the order is admitted.
    pub(super) fn check_rules(
        &self,
        trial: &GroupTrial,
        request: &Request,
        details: Option<&Details>,
        accounts: TransferAccounts,
    ) -> Result<(), Objection> {
        let refused = |refusal| Err(Objection::Refused(self.local.grounds(request.from, refusal)));

        // Only a home may mark a transfer as an advance, a sweep or a refill (A6). Connections already reject such a
        // request, so this check guards against callers in the same process.
        if details.is_some_and(|details| details.debt.is_some() || details.is_scheduled()) {
            return Err(Objection::NotNow(Answer::Conflict));
        }

        if !self.local.bank.units().is_one_unit(request.from, request.to) {
            return refused(Refusal::OtherUnit);
        }
        if !self.limited.has_allowed_parts(self.local, request, details) {
            return refused(Refusal::SiteLimit);
        }

        let renewed = details.and_then(|details| self.renewed_hold(trial, request, details));
        let is_continuation = renewed.is_some_and(|renewed| request.amount <= renewed.continued);
        let successors = self.with_successors(request, details, accounts, renewed.is_some());
        let (judged, judged_accounts) =
            successors.as_ref().map_or((request, accounts), |(one, accounts)| (one, *accounts));

        // A refund out of a replaced card gets a refusal that names the successor, instead of a plain "frozen" (C5).
        if let Some(refusal) =
            holds::restriction(self.local, self.clock, judged, details, judged_accounts, is_continuation)
        {
            let is_frozen_refund = refusal == Refusal::Frozen && details.is_some_and(Details::is_refund);
            if is_frozen_refund && let Some(grounds) = successors::grounds_against_refund_from(self.local, request.from)
            {
                return Err(Objection::Refused(grounds));
            }
            return refused(refusal);
        }

        // An approval of a lost store is judged by its first time (R19).
        let time_ms = || self.ids.repetitions.repeated_ms(request.from, request.id).unwrap_or(self.local.wall_ms);
        if !is_continuation
            && let Some(grounds) = schedules::grounds_if_expired(self.local, time_ms, judged, details, judged_accounts)
        {
            return Err(Objection::Refused(grounds));
        }

        // The earlier requests of the group may have ended the same hold, or used up the room for new holds.
        let hold = details.and_then(|details| details.from_hold).map(|id| (request.from, id));
        if hold.is_some_and(|id| trial.ended_holds.contains(&id)) {
            return refused(Refusal::NotHeld);
        }
        let makes_hold = details.is_some_and(Details::begins_hold);
        if makes_hold && !holds::has_room_for_holds(self.local, trial.new_holds + 1) {
            return Err(Objection::NotNow(Answer::Busy));
        }

        // The previous home of an inherited account may have refused this id (R18). The memory checks that only for
        // accounts in the chain, so new accounts are checked here.
        let is_new =
            self.local.in_chain(accounts.from).is_none() && (accounts.from.is_some() || request.from.is_remote_part());
        if is_new && self.ids.may_be_refused_by_previous_home(request.from, request.id) {
            return Err(Objection::NotNow(Answer::Expired));
        }

        if let Some(account) = missing_accounts(request, accounts).find(|account| !self.may_be_opened(*account)) {
            // Clients do not know remote parts, so the refusal names the whole account.
            let account = if account == request.from { account.whole() } else { account };
            return refused(Refusal::UnknownAccount { account });
        }

        // A full log comes last, because a refusal needs no room in it.
        self.local.has_room().ok_or(Objection::NotNow(Answer::Busy))
    }

    /// Returns the money that the earlier requests of a group have freed for a hold, if there is any.
    #[inline]
    pub(super) fn renewed_hold(&self, trial: &GroupTrial, request: &Request, details: &Details) -> Option<RenewedHold> {
        let until_ms = details.until_ms?;
        let ended = trial.ended_holds.iter().filter(|(from, _)| *from == request.from);
        let ended = ended.filter_map(|id| self.local.open_hold(*id)).filter(|held| held.to == request.to);
        let spent = trial.spent.get(&request.from).copied().unwrap_or_default();

        let freed = sum(ended.clone().map(|held| held.amount)).saturating_sub(spent);
        if freed == Amount::ZERO {
            return None;
        }

        // A replay postpones the end of a hold that one of its later rows needs (R19).
        let is_repeated = self.ids.repetitions.repeated_ms(request.from, request.id).is_some();
        let lasting = ended.filter(|held| is_repeated || until_ms <= held.until_ms);
        Some(RenewedHold { freed, continued: sum(lasting.map(|held| held.amount)).saturating_sub(spent) })
    }

    /// Returns the request with the successors whose states and dates count in place of its replaced accounts, or `None`
    /// if it cannot have any.
    #[inline]
    fn with_successors(
        &self,
        request: &Request,
        details: Option<&Details>,
        accounts: TransferAccounts,
        renews_hold: bool,
    ) -> Option<(Request, TransferAccounts)> {
        let local = self.local;
        if !local.encumbrances.has_successors() || local.are_plain(accounts) || details.is_some_and(Details::ends_hold)
        {
            return None;
        }

        let successor = if renews_hold { successors::receiver_for(local, request.from) } else { None };
        let from = successor.unwrap_or(request.from);
        let to = successors::judged_payee(local, request.to, details.is_some_and(Details::is_refund));
        Some((Request { from, to, ..*request }, local.find_accounts(from, to)))
    }

    /// Returns true if one of the next blocks may open an account.
    fn may_be_opened(&self, account: AccountId) -> bool {
        if !self.local.is_home_of(account) {
            // This holds even if the account's home is unknown, because the next blocks may add that node.
            return true;
        }

        // A remote part is opened by the first payment out of it, if its account exists.
        let whole = account.whole();
        let can_open_part = || self.local.bank.balances().place(whole).is_some() || self.may_be_opened(whole);
        self.local.book.is_opening(account) || (whole != account && can_open_part())
    }
}

/// Returns the accounts of a request that do not exist.
fn missing_accounts(request: &Request, accounts: TransferAccounts) -> impl Iterator<Item = AccountId> {
    let from = accounts.from.is_none().then_some(request.from);
    let to = accounts.to.is_none().then_some(request.to);
    from.into_iter().chain(to)
}

#[cfg(test)]
mod tests;

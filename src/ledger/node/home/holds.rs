//! Holds (L1 to L5), and the payments that the state of an account forbids (L8).
//!
//! A hold reserves money until its end time. When that time has passed, the home appends an entry that releases the
//! hold, and the payer can spend the money again.
//!
//! End times are on the wall clock; timers use the *steady clock*, which is monotonic. The *parts* of an account are
//! the account itself and its parts at other nodes (*sites*).
//!
//! Holds come from two places. `local.encumbrances` has those that this home's accounts pay, settled or not.
//! `local.bank.marks()` has the settled holds of all homes. Lists take only those of other homes from there, because
//! this home's log may have ended one of its own.

mod lists;
mod states;

use std::collections::{BTreeMap, BTreeSet};

use super::own_entry::OwnEntry;
use super::successors::CardLineage;
use super::{Clock, LocalBank, TransferAccounts};
use crate::ledger::entries::encumbrances::AccountEvent;
use crate::ledger::refusal::Refusal;
use crate::ledger::{AccountState, Deadline, Details, Held, HoldId, Request};
use crate::types::{AccountId, Amount, TransferId};
pub(super) use lists::HoldLists;
pub(super) use states::grounds_against_state;

/// The largest number of open holds at one home.
pub(super) const HOLDS_MAX: usize = 100_000;

/// The most holds that end in one step. Many can be due at the same moment, such as midnight, and payments wait while
/// they end.
pub(super) const ENDED_AT_ONCE: usize = 1_000;

/// How long after a start no hold ends, in milliseconds, because clocks may still be corrected (L4).
const QUIET_MS: u64 = 60_000;

/// The end times and the lists of payers of the open holds of this home.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Holds {
    /// The id comes before the payer, so that the parts of one hold are neighbours.
    by_end_time: BTreeSet<(u64, TransferId, AccountId)>,
    /// The steady time at which this home first received the wall clock's time.
    quiet_since: Option<Deadline>,
    pub(super) lists: HoldLists,
}

impl Holds {
    /// Finds the end times of all open holds.
    pub(super) fn new(local: &LocalBank) -> Self {
        let by_end_time = local.encumbrances.holds().map(|((payer, id), held)| (held.until_ms, id, payer)).collect();
        Self { by_end_time, ..Self::default() }
    }

    /// Records the beginning or the end of a hold, before the event is applied to `local`.
    pub(super) fn note_event(&mut self, local: &LocalBank, event: &AccountEvent) {
        match event {
            AccountEvent::Held((payer, id), held) => drop(self.by_end_time.insert((held.until_ms, *id, *payer))),
            &AccountEvent::Ended(hold @ (payer, id)) => {
                if let Some(held) = local.open_hold(hold) {
                    self.by_end_time.remove(&(held.until_ms, id, payer));
                    self.lists.note_end(local, hold);
                }
            }
            AccountEvent::State(..) | AccountEvent::Replaced { .. } | AccountEvent::Debt(..) => {}
        }
    }

    /// Returns the payers of the open holds with this id and the same end time. They include all parts of that hold.
    pub(super) fn similar_to(&self, id: TransferId, held: &Held) -> impl Iterator<Item = AccountId> {
        let until_ms = held.until_ms;
        let from_first = self.by_end_time.range((until_ms, id, AccountId::FIRST)..);
        from_first.map_while(move |&(end_ms, other, payer)| ((end_ms, other) == (until_ms, id)).then_some(payer))
    }

    /// Starts the period of [`QUIET_MS`] in which no hold ends. Only the first call has an effect.
    pub(super) fn start_quiet_period(&mut self, now: Deadline) {
        self.quiet_since.get_or_insert(now);
    }

    /// Returns the entry that ends the first hold whose end time is over.
    pub(super) fn next_release(&self, local: &LocalBank, clock: &Clock) -> Option<OwnEntry> {
        let (until_ms, id) = self.first_to_end(clock)?;
        let is_quiet = self.quiet_since.is_none_or(|since| clock.now().0.saturating_sub(since.0) < quiet_ms(clock));
        if until_ms > clock.wall_ms() || is_quiet {
            return None;
        }
        Some(OwnEntry::release(id, local.open_hold(id)?.to))
    }

    /// Returns when the next hold ends, by the steady clock.
    pub(super) fn next_end(&self, clock: &Clock) -> Option<Deadline> {
        let (until_ms, _) = self.first_to_end(clock)?;
        let quiet_until = self.quiet_since?.0.saturating_add(quiet_ms(clock));
        let remaining_ms = until_ms.saturating_sub(clock.wall_ms());
        Some(Deadline(clock.now().0.saturating_add(remaining_ms).max(quiet_until)))
    }

    /// Returns the hold that ends first, and its end time. No hold ends while a shop guesses the time (D7).
    ///
    /// A guessed time may turn out to have been behind, by its *lag*. If the id of a hold has such a time, its end was
    /// probably computed from that time, too. The end is postponed by the lag, so that the hold is not cut short.
    fn first_to_end(&self, clock: &Clock) -> Option<(u64, HoldId)> {
        if clock.is_guess() {
            return None;
        }

        let mut first: Option<(u64, HoldId)> = None;
        for &(until_ms, id, payer) in &self.by_end_time {
            // A lag only postpones, so neither this hold nor a later one can end before `first`.
            if first.is_some_and(|(first_ms, _)| first_ms <= until_ms) {
                break;
            }

            let postponed = (until_ms.saturating_add(clock.lag_ms(id)), (payer, id));
            first = Some(first.map_or(postponed, |first| first.min(postponed)));
        }
        first
    }
}

/// Returns the length of the quiet period. The test clock of a demo needs none, because it is never corrected.
fn quiet_ms(clock: &Clock) -> u64 {
    if clock.is_shared() { 0 } else { QUIET_MS }
}

/// Returns true if the log has room for releasing expired holds. Half of the log is kept for payments.
pub(super) fn has_room_for_ends(local: &LocalBank) -> bool {
    local.is_log_mostly_free()
}

/// Returns true if there is room for this number of further holds.
pub(super) fn has_room_for_holds(local: &LocalBank, count: usize) -> bool {
    local.encumbrances.holds_len() + count <= HOLDS_MAX
}

/// Returns why a request fails even if the payer has enough money: because of a hold that it names, its end time,
/// or the state of an account. A hold that `is_continuation` reserves only money that was promised before (L20).
pub(super) fn restriction(
    local: &LocalBank,
    clock: &Clock,
    request: &Request,
    details: Option<&Details>,
    accounts: TransferAccounts,
    is_continuation: bool,
) -> Option<Refusal> {
    let Some(Details { until_ms, from_hold, .. }) = details else {
        return account_restriction(local, request, accounts);
    };

    let Some(id) = *from_hold else {
        // The request names no hold: it is a payment, or a new hold if it has an end time.
        let is_over = until_ms.is_some_and(|until_ms| until_ms <= clock.wall_ms());
        // Only a pay-out to the card that replaces it may take money out of a frozen account.
        let passes_freeze = is_continuation || details.is_some_and(Details::replaces_payer);
        let restriction = account_restriction(local, request, accounts);
        return restriction
            .filter(|refusal| !(passes_freeze && *refusal == Refusal::Frozen))
            .or(is_over.then_some(Refusal::TooLate));
    };

    // The request ends a hold (L3). A freeze of the payer does not stop it, because earlier holds stand (L8).
    let is_closed = |at| local.book.state(at) == AccountState::Closed;
    match local.encumbrances.hold((request.from, id)) {
        // A hold out of a hold would reserve the same money twice.
        Some(held) if held.to != request.to || until_ms.is_some() => Some(Refusal::NotHeld),
        Some(held) if held.amount < request.amount => Some(Refusal::MoreThanHeld),
        // A closed payee gets no money. A release has the amount 0, and is still allowed.
        Some(_) => accounts
            .to
            .filter(|at| request.amount > Amount::ZERO && is_closed(*at))
            .map(|_| Refusal::Closed { account: None }),
        None => Some(Refusal::NotHeld),
    }
}

/// Returns the refusal if the payer is frozen or closed, or the payee is closed. A frozen account can still be paid.
fn account_restriction(local: &LocalBank, request: &Request, accounts: TransferAccounts) -> Option<Refusal> {
    let payer = match accounts.from {
        Some(at) => local.book.state(at),
        None => local.state_of(request.from),
    };
    let payee = accounts.to.map_or(AccountState::Open, |at| local.book.state(at));

    match (payer, payee) {
        (AccountState::Open, AccountState::Open | AccountState::Frozen) => None,
        (AccountState::Frozen, AccountState::Open | AccountState::Frozen) => Some(Refusal::Frozen),
        (AccountState::Closed, _) | (_, AccountState::Closed) => Some(Refusal::Closed { account: None }),
    }
}

/// Returns the holds that an account pays or gets at any site, as far as this node knows them.
pub(super) fn holds_about(local: &LocalBank, account: AccountId) -> Vec<(HoldId, Held)> {
    let parts = || local.usable_parts(account).map(|(part, _)| part);
    let own = parts().flat_map(|part| local.encumbrances.holds_about(part));
    let others = parts().flat_map(|part| local.bank.marks().holds_about(part));
    let others = others.filter(|((from, _), _)| !local.is_home_of(*from));
    own.chain(others).map(|(id, held)| (id, held.clone())).collect()
}

/// Returns the first `count` holds after `after` that an account pays or gets at any site, by payer and id. For a
/// remote part, returns those of its site only. The holds of replaced cards count too (C11).
pub(super) fn holds_after(
    local: &LocalBank,
    account: AccountId,
    after: Option<HoldId>,
    count: usize,
) -> Vec<(HoldId, Held)> {
    let is_wanted =
        |part: &AccountId| part.home() == account.home() || local.bank.whole_of_remote_part(account).is_none();
    let lineage = CardLineage::of(local, account);
    let parts = local.usable_parts(account).chain(lineage.earlier_parts(local));

    let mut holds = BTreeMap::new();
    for part in parts.map(|(part, _)| part).filter(is_wanted) {
        let settled = local.bank.marks().holds_after(part, after).filter(|((from, _), _)| !local.is_home_of(*from));
        holds.extend(settled.take(count).chain(local.encumbrances.holds_after(part, after).take(count)));
    }
    holds.into_iter().take(count).map(|(id, held)| (id, held.clone())).collect()
}

#[cfg(test)]
mod tests;

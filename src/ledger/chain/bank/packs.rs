//! The loads of pack accounts in the settled state (P2 to P5).
//!
//! In a *pack account*, each payment from another account is a *load* that expires on its own date. The ledger records
//! only the loads. The earliest credits are spent first, so the balance always covers the latest loads, and a payment
//! need not change the list.
//!
//! For example, Ann loads 500 until March and 300 until April, and has 600. So 300 are left of each, and if she still
//! has 600 after March, the 300 beyond her valid loads have expired.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Bank;
use super::schedules::{Schedules, put};
use crate::ledger::{Action, Block, Details, End, LEVEL_WITH_PACKS, Operation, Pack, PackMark, Schedule};
use crate::types::{AccountId, Amount, Hasher, sum};

/// The most dates in the list of one account (P4).
const DATES_MAX: usize = 32;

/// The sum of the loads that expire at one time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "(End, Amount)", into = "(End, Amount)")]
struct Load {
    /// `u64::MAX` if the loads never expire.
    expires_ms: u64,
    amount: Amount,
}

impl Load {
    fn date(self) -> End {
        if self.expires_ms == u64::MAX { End::Never } else { End::At(self.expires_ms) }
    }

    /// Returns true if the grace period of the loads has ended by `now_ms`.
    fn is_due(self, grace_ms: u64, now_ms: u64) -> bool {
        self.date() != End::Never && self.expires_ms.saturating_add(grace_ms) <= now_ms
    }
}

impl From<(End, Amount)> for Load {
    fn from((date, amount): (End, Amount)) -> Self {
        Self { expires_ms: date.latest_ms(), amount }
    }
}

impl From<Load> for (End, Amount) {
    fn from(load: Load) -> Self {
        (load.date(), load.amount)
    }
}

/// The loads of one pack account, the earliest first. A checkpoint copies all lists at once, so copies are shared.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Loads(Arc<[Load]>);

impl Loads {
    /// Returns the packs of an account with this balance, the earliest first (P3).
    pub(crate) fn packs(&self, balance: Amount, now_ms: u64) -> Vec<Pack> {
        let unspent =
            |load: &Load| Pack { expires_ms: load.date().ms(), left: load.amount, is_expired: load.is_due(0, now_ms) };
        Pack::cut_to(self.0.iter().map(unspent), balance)
    }

    /// Returns the date of the earliest load that a balance still covers, unless that load never expires.
    pub(in crate::ledger) fn first_expiry_ms(&self, balance: Amount) -> Option<u64> {
        let mut uncovered = balance;
        let mut earliest = None;
        for load in self.0.iter().rev() {
            if uncovered == Amount::ZERO {
                break;
            }
            earliest = Some(load);
            uncovered = uncovered.saturating_sub(load.amount);
        }
        earliest?.date().ms()
    }

    /// Returns the date of the latest load, unless there are none, or only advances.
    pub(in crate::ledger) fn last_date(&self) -> Option<End> {
        self.0.last().map(|load| load.date()).filter(|date| *date != End::OF_ADVANCES)
    }

    /// Returns the date of the earliest load that is no advance, even if it is spent, unless that load never expires.
    pub(in crate::ledger) fn first_date_ms(&self) -> Option<u64> {
        self.0.iter().find(|load| load.date() != End::OF_ADVANCES)?.date().ms()
    }

    /// Returns the sum of the loads whose grace period has not ended by `now_ms`.
    pub(in crate::ledger) fn not_due(&self, grace_ms: u64, now_ms: u64) -> Amount {
        sum(self.0.iter().filter(|load| !load.is_due(grace_ms, now_ms)).map(|load| load.amount))
    }

    /// Returns true if the grace period of any load has ended by `now_ms`.
    pub(in crate::ledger) fn has_due(&self, grace_ms: u64, now_ms: u64) -> bool {
        self.0.first().is_some_and(|load| load.is_due(grace_ms, now_ms))
    }

    /// Returns the list after a load at `time_ms`. Amounts only ever move to later dates (P4).
    fn with_load(&self, new: Load, grace_ms: u64, time_ms: u64) -> Self {
        let mut loads = self.0.to_vec();
        match loads.binary_search_by_key(&new.expires_ms, |load| load.expires_ms) {
            Ok(index) => loads[index].amount = sum([loads[index].amount, new.amount]),
            Err(index) => loads.insert(index, new),
        }

        // The entry's time may be wrong, so it only decides which date a full list gives up. The first date moves only
        // if the second is due too. Otherwise each load of a daily customer could postpone it again.
        if loads.len() > DATES_MAX {
            let span = |index: &usize| loads[index + 1].expires_ms - loads[index - 1].expires_ms;
            let closest = (1..loads.len() - 1).min_by_key(span).expect("a full list has inner dates");
            let index = if loads[1].is_due(grace_ms, time_ms) { 0 } else { closest };

            let joining = loads.remove(index);
            loads[index].amount = sum([loads[index].amount, joining.amount]);
        }
        Self(loads.into())
    }

    /// Returns the list after the refund of a load. The load may have joined a later date since (P5).
    fn without_load(&self, old: Load) -> Self {
        let mut loads = self.0.to_vec();
        if let Some(load) = loads.iter_mut().find(|load| load.expires_ms >= old.expires_ms) {
            load.amount = load.amount.saturating_sub(old.amount);
        }

        loads.retain(|load| load.amount > Amount::ZERO);
        Self(loads.into())
    }
}

/// The effect of an entry on the packs of an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(in crate::ledger) struct PackEvent {
    /// The account, or one of its parts.
    pub(in crate::ledger) part: AccountId,
    /// `None` for the opening of the account.
    pub(in crate::ledger) mark: Option<PackMark>,
    amount: Amount,
    time_ms: u64,
}

impl PackEvent {
    /// Returns the event that an entry is marked with. A mark on the wrong kind of entry has no effect.
    #[inline]
    pub(in crate::ledger) fn of(
        operation: &Operation,
        time_ms: Option<u64>,
        details: Option<&Details>,
    ) -> Option<Self> {
        let details = details?;
        let action = &operation.action;
        let (from, to, amount) = action.triplet();
        let part = match details.schedule.as_deref()? {
            Schedule::Packs if matches!(action, Action::Open { .. }) && !from.is_remote_part() => from,
            Schedule::Load(_) if moves_between_accounts(action) => to,
            Schedule::Unload(_) if moves_between_accounts(action) => from,
            _ => return None,
        };
        Some(Self { part, mark: details.pack_mark(), amount, time_ms: time_ms.unwrap_or_default() })
    }

    /// Returns the events of a block that follows on `bank`.
    ///
    /// A credit that lacks its date becomes a load that never expires, because it would otherwise count as expired (P2).
    pub(super) fn all_in(bank: &Bank, block: &Block) -> Vec<Self> {
        // The fast path: the bank has no pack account.
        if bank.schedules.packs.is_empty() && block.level() < LEVEL_WITH_PACKS {
            return Vec::new();
        }

        let mut events = Vec::new();
        let mut opened = BTreeSet::new();
        for (entry, time_ms, details) in block.entries() {
            let marked = Self::of(&entry.operation, time_ms, details);
            opened.extend(marked.filter(|event| event.mark.is_none()).map(|opening| opening.part));
            events.extend(marked);

            if let Some(part) = payee_needing_date(&entry.operation.action, details)
                && !matches!(marked, Some(Self { mark: Some(PackMark::Load(_)), .. }))
                && (bank.loads_of(part).is_some() || opened.contains(&part.whole()))
            {
                let (_, _, amount) = entry.operation.triplet();
                let mark = Some(PackMark::Load(End::Never));
                events.push(Self { part, mark, amount, time_ms: time_ms.unwrap_or_default() });
            }
        }
        events
    }

    pub(super) fn hash_into(&self, hasher: &mut Hasher) {
        self.part.hash_into(hasher.text("pack").number(self.time_ms).number(self.amount.units()));
        self.mark.map_or(Schedule::Packs, Schedule::from).hash_into(hasher);
    }
}

/// Returns true for a transfer of more than 0 from one account to another. Only such an entry changes packs.
#[inline]
pub(in crate::ledger) fn moves_between_accounts(action: &Action) -> bool {
    matches!(action, Action::Transfer { from, to, amount } if *amount > Amount::ZERO && from.whole() != to.whole())
}

/// Returns the payee of an entry that needs a new date if that payee has packs (P2). The refund of an account's own
/// payment needs none, because it restores the credits that were spent (P3).
#[inline]
pub(in crate::ledger) fn payee_needing_date(action: &Action, details: Option<&Details>) -> Option<AccountId> {
    let [_, payee] = action.accounts();
    (moves_between_accounts(action) && !details.is_some_and(Details::refunds_own_payer)).then_some(*payee)
}

impl Schedules {
    /// Applies an event. If these are only the changes of a log, the `settled` ones lie below.
    pub(in crate::ledger) fn apply_to_packs(&mut self, event: PackEvent, grace_ms: u64, settled: Option<&Self>) {
        let PackEvent { part, mark, amount, time_ms } = event;
        let account = part.whole();
        let present = self.packs.get(&account).or_else(|| settled?.packs.get(&account));

        let changed = match (mark, present) {
            (None, _) => Loads::default(),
            (Some(PackMark::Load(date)), Some(loads)) => loads.with_load((date, amount).into(), grace_ms, time_ms),
            (Some(PackMark::Unload(date)), Some(loads)) => loads.without_load((date, amount).into()),
            // Only an opening makes a pack account (P1).
            (Some(_), None) => return,
        };
        put(&mut self.packs, account, changed);
    }
}

impl Bank {
    /// Returns the settled packs of an account that have credits left, the earliest first, or `None` if it is no pack
    /// account. Those that have expired by `now_ms` are marked.
    #[doc(hidden)]
    pub fn packs_of(&self, account: AccountId, now_ms: u64) -> Option<Vec<Pack>> {
        let loads = self.loads_of(account)?;
        let total = sum(self.parts_of(account).map(|(_, at)| *self.balances.at(at)));
        let owed = sum(self.parts_of(account).map(|(part, _)| self.marks().debts().owed_by(part)));
        Some(loads.packs(total.saturating_sub(owed), now_ms))
    }

    /// Returns the settled loads of the account that a part belongs to, or `None` if it is no pack account.
    #[inline]
    pub(crate) fn loads_of(&self, part: AccountId) -> Option<&Loads> {
        if self.schedules.packs.is_empty() { None } else { self.schedules.packs.get(&part.whole()) }
    }

    /// Returns true if a rule opens pack accounts, or if an earlier rule has opened any.
    pub(crate) fn has_packs(&self) -> bool {
        !self.schedules.packs.is_empty() || self.expiry_rules().iter().any(|rule| rule.packs)
    }

    /// Returns the time between the date of an account's pack and its sweep, in milliseconds.
    pub(in crate::ledger) fn grace_ms_of(&self, part: AccountId) -> u64 {
        self.expiry_rule_for(part.whole()).map_or(0, |rule| rule.grace_ms)
    }
}

#[cfg(test)]
mod tests;

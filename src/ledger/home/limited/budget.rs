//! The allowances of one limited site, which refill evenly over a day (T3).

use crate::ledger::{AccountState, Action, Bank, Details, LimitUse, Operation, SiteAllowance, SiteLimits};
use crate::types::{AccountId, Amount, NodeId, UnitTable, sum};

/// Number of replacements in a row that are followed. They may form a circle.
const SUCCESSORS_MAX: usize = 16;

const DAY_MS: u128 = 24 * 3_600 * 1_000;

/// A daily limit, and its use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Bucket {
    pub(super) limit: u64,
    /// The used part times [`DAY_MS`], so that a short refill of a small limit is not rounded away.
    scaled_use: u128,
}

impl Bucket {
    fn usage(self) -> LimitUse {
        LimitUse { used: self.scaled_use.div_ceil(DAY_MS).try_into().unwrap_or(u64::MAX), limit: self.limit }
    }

    pub(super) fn left(self) -> u64 {
        self.limit.saturating_sub(self.usage().used)
    }

    /// Counts a use. Returns false if it is larger than the rest.
    pub(super) fn take(&mut self, count: u64) -> bool {
        let fits = count <= self.left();
        self.scaled_use = self.scaled_use.saturating_add(u128::from(count) * DAY_MS);
        fits
    }

    fn refill(&mut self, elapsed_ms: u64) {
        self.scaled_use = self.scaled_use.saturating_sub(u128::from(self.limit) * u128::from(elapsed_ms));
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Budget {
    pub(super) limits: SiteLimits,
    pub(super) entries: Bucket,
    /// In the order of the bank's units.
    money: Vec<Bucket>,
}

impl Budget {
    /// Applies new limits, or new units. The use stays, so a higher limit adds the difference at once.
    pub(super) fn read_limits(&mut self, units: &UnitTable) {
        self.entries.limit = self.limits.entries;
        self.money.resize(units.iter().count(), Bucket::default());
        self.money.iter_mut().zip(self.limits.daily_in(units)).for_each(|(money, limit)| money.limit = limit.units());
    }

    pub(super) fn refill(&mut self, elapsed_ms: u64) {
        self.money.iter_mut().chain([&mut self.entries]).for_each(|bucket| bucket.refill(elapsed_ms));
    }

    /// Returns true if an account is the site's own, or may have a part there.
    pub(super) fn allows(&self, bank: &Bank, site: NodeId, account: AccountId) -> bool {
        let whole = account.whole();
        bank.home_of(whole) == site || self.limits.parts.iter().any(|pattern| pattern.matches(whole))
    }

    /// Returns true if `parts` allows the accounts that an entry opens, freezes, or names in a replacement.
    pub(super) fn allows_entry(&self, bank: &Bank, site: NodeId, action: &Action, details: Option<&Details>) -> bool {
        let is_claimed = matches!(action, Action::Open { .. } | Action::Set { state: AccountState::Frozen, .. });
        let named = details.into_iter().flat_map(|details| [&details.replaces, &details.successor]).flatten();
        let others = named.map(|account| **account).filter(|account| *account != action.account().whole());
        others.chain(is_claimed.then(|| action.account())).all(|account| self.allows(bank, site, account))
    }

    /// Returns the daily limit in the unit of an account.
    pub(super) fn daily_for(&self, bank: &Bank, account: AccountId) -> Amount {
        Amount::new(self.money.get(bank.units().position_of(account)).map_or(0, |money| money.limit))
    }

    /// Counts the money of an entry. Returns false if it is more than the rest.
    pub(super) fn take_money(&mut self, bank: &Bank, operation: &Operation, details: Option<&Details>) -> bool {
        let cost = cost(bank, &operation.action, details).units();
        self.money.get_mut(bank.units().position_of(operation.account())).map_or(cost == 0, |money| money.take(cost))
    }

    pub(super) fn allowance(&self, units: &UnitTable) -> SiteAllowance {
        let daily = units.iter().zip(&self.money).filter(|(_, money)| money.limit > 0);
        let daily = daily.map(|(unit, money)| (unit, money.usage())).collect();
        SiteAllowance { entries: self.entries.usage(), daily, ..SiteAllowance::default() }
    }
}

/// Returns the amount with which an entry counts for `daily`.
pub(super) fn cost(bank: &Bank, action: &Action, details: Option<&Details>) -> Amount {
    let owed_by = |part| bank.marks().debts().owed_by(part);
    match (*action, details) {
        // All sites give the money of the account to the successor, which also pays its debts (C2, C3).
        (Action::Set { account, .. }, Some(Details { successor: Some(_), .. })) => {
            sum(bank.parts_of(account).flat_map(|(part, at)| [*bank.balances().at(at), owed_by(part)]))
        }
        // A successor would pay the debt again each time that its money disappears.
        (Action::Transfer { from, amount, .. } | Action::Hold { from, amount, .. }, _)
            if owed_by(from) > Amount::ZERO =>
        {
            amount
        }
        (Action::Transfer { amount, .. }, Some(Details { debt: Some(_), .. })) => amount,
        // A site cannot refuse to forward (C2), and more than a day's limit would hold its sales back for ever.
        (Action::Transfer { from, to, .. }, Some(Details { replaces: Some(old), .. }))
            if **old == bank.whole_of(from) && is_successor(bank, from, to) =>
        {
            Amount::ZERO
        }
        (Action::Transfer { from, to, amount }, _) if bank.whole_of(from) != bank.whole_of(to) => amount,
        _ => Amount::ZERO,
    }
}

/// Returns true if settled replacements lead from one account to the other.
fn is_successor(bank: &Bank, old: AccountId, new: AccountId) -> bool {
    let next = |account: &AccountId| {
        let named = bank.marks().successors_of(*account).find(|(part, _)| bank.whole_of(*part) == *account);
        named.map(|(_, successor)| bank.whole_of(successor))
    };
    std::iter::successors(next(&bank.whole_of(old)), next)
        .take(SUCCESSORS_MAX)
        .any(|account| account == bank.whole_of(new))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_refills_evenly_and_never_above_one_day() {
        let mut bucket = Bucket { limit: 24, scaled_use: 0 };
        assert!(bucket.take(24));
        (0..3_599).for_each(|_| bucket.refill(1_000));
        assert_eq!(bucket.left(), 0);
        bucket.refill(1_000);
        assert_eq!(bucket.left(), 1);
        bucket.refill(u64::MAX);
        assert!(!bucket.take(25));
    }
}

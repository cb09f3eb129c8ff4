//! Debts (A6). An advance raises the debt of a part to a float, and a repayment lowers it.
//!
//! A *float* is the account out of which a site advances money. A *part* is the money of an account at one site: the
//! account itself, or one of its remote parts. A part and the floats that it owes always have the same home.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};

use serde::{Deserialize, Serialize};

use crate::types::{AccountId, Amount, sum};

/// The effect of a transfer on a debt. Only homes make such transfers, and nobody can refund them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DebtMark {
    /// A float pays the payee, who owes it the amount from then on.
    Advance,
    /// The payer gives an advance back to a float, wholly or in part.
    Repayment,
}

impl DebtMark {
    /// Returns the name of the mark.
    pub fn name(self) -> &'static str {
        match self {
            Self::Advance => "advance",
            Self::Repayment => "repayment",
        }
    }
}

/// The money that an account or one of its remote parts owes a float.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Debt {
    /// The account or the remote part that got the advances.
    pub account: AccountId,
    /// The account that made the advances.
    pub float: AccountId,
    /// The advances, less the repayments.
    pub amount: Amount,
}

impl Debt {
    /// Creates a debt of `account` to `float`.
    pub fn new(account: AccountId, float: AccountId, amount: Amount) -> Self {
        Self { account, float, amount }
    }
}

/// All open debts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Debts {
    /// The amounts by part and float. None is zero.
    by_part: BTreeMap<(AccountId, AccountId), Amount>,
    by_float: BTreeMap<AccountId, Debtors>,
    /// The number of open debts in all parts of each account.
    counts_by_whole: BTreeMap<AccountId, usize>,
}

/// The parts that owe one float, and the sum of their debts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Debtors {
    parts: BTreeSet<AccountId>,
    total: u128,
}

impl Debts {
    /// Raises or lowers a debt. A block may repay more than is owed, because only homes check debts (L1).
    pub(in crate::ledger) fn apply(&mut self, mark: DebtMark, Debt { account, float, amount }: Debt) {
        let before = self.between(account, float);
        let after = match mark {
            DebtMark::Advance => sum([before, amount]),
            DebtMark::Repayment => before.checked_sub(amount).unwrap_or_default(),
        };
        let debtors = self.by_float.entry(float).or_default();
        debtors.total = debtors.total + u128::from(after.units()) - u128::from(before.units());
        if after == Amount::ZERO {
            self.by_part.remove(&(account, float));
            debtors.parts.remove(&account);
        } else {
            self.by_part.insert((account, float), after);
            debtors.parts.insert(account);
        }
        if debtors.parts.is_empty() {
            self.by_float.remove(&float);
        }

        let count = self.counts_by_whole.entry(account.whole()).or_default();
        *count = *count + usize::from(after > Amount::ZERO) - usize::from(before > Amount::ZERO);
        if *count == 0 {
            self.counts_by_whole.remove(&account.whole());
        }
    }

    /// Returns true if nobody owes anything.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.by_part.is_empty()
    }

    /// Returns true if any part of the account that `part` belongs to has a debt.
    #[inline]
    pub(in crate::ledger) fn has_debtor(&self, part: AccountId) -> bool {
        !self.is_empty() && self.counts_by_whole.contains_key(&part.whole())
    }

    /// Returns all debts, ordered by part and float.
    pub fn iter(&self) -> impl Iterator<Item = Debt> {
        self.starting_at(AccountId::FIRST)
    }

    /// Returns the debts of `first` and of all later parts.
    pub(in crate::ledger) fn starting_at(&self, first: AccountId) -> impl Iterator<Item = Debt> {
        let debts = self.by_part.range((first, AccountId::FIRST)..);
        debts.map(|((account, float), amount)| Debt::new(*account, *float, *amount))
    }

    /// Returns the debts of one part.
    pub fn of(&self, part: AccountId) -> impl Iterator<Item = Debt> {
        self.starting_at(part).take_while(move |debt| debt.account == part)
    }

    /// Returns how much a part owes all floats.
    pub fn owed_by(&self, part: AccountId) -> Amount {
        sum(self.of(part).map(|debt| debt.amount))
    }

    /// Returns how much a part owes one float.
    pub fn between(&self, part: AccountId, float: AccountId) -> Amount {
        self.by_part.get(&(part, float)).copied().unwrap_or_default()
    }

    /// Returns the debts to one float, from the part after `after` on.
    pub fn to(&self, float: AccountId, after: Option<AccountId>) -> impl Iterator<Item = Debt> {
        let later = (after.map_or(Unbounded, Excluded), Unbounded);
        let parts = self.by_float.get(&float).into_iter().flat_map(move |debtors| debtors.parts.range(later));
        parts.map(move |part| Debt::new(*part, float, self.between(*part, float)))
    }

    /// Returns the sum of the debts to one float, and their number.
    pub fn total_to(&self, float: AccountId) -> (Amount, usize) {
        let Some(Debtors { parts, total }) = self.by_float.get(&float) else { return (Amount::ZERO, 0) };
        (Amount::new(u64::try_from(*total).unwrap_or(u64::MAX)), parts.len())
    }

    /// Returns the accounts that are owed money.
    pub fn floats(&self) -> impl Iterator<Item = AccountId> {
        self.by_float.keys().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a6_a_debt_rises_and_falls_for_its_part_and_float_alone_and_never_below_zero() {
        let [ann, bob, float, other] = ["ann..A@B", "bob@B", "float@B", "other@B"].map(|name| name.parse().unwrap());
        let debt = |account, float, units| Debt::new(account, float, Amount::new(units));
        let mut debts = Debts::default();
        for advance in [debt(ann, float, 5), debt(ann, float, 2), debt(ann, other, 1), debt(bob, float, 3)] {
            debts.apply(DebtMark::Advance, advance);
        }
        debts.apply(DebtMark::Repayment, debt(ann, float, 3));
        assert_eq!((debts.owed_by(ann), debts.total_to(float)), (Amount::new(5), (Amount::new(7), 2)));
        assert_eq!(debts.to(float, None).collect::<Vec<_>>(), [debt(ann, float, 4), debt(bob, float, 3)]);
        assert_eq!(debts.to(float, Some(ann)).collect::<Vec<_>>(), [debt(bob, float, 3)]);
        assert_eq!([ann.whole(), bob, float].map(|account| debts.has_debtor(account)), [true, true, false]);
        for repayment in [debt(ann, float, 4), debt(ann, other, 9), debt(bob, float, 3)] {
            debts.apply(DebtMark::Repayment, repayment);
        }
        assert_eq!(debts, Debts::default());
    }
}

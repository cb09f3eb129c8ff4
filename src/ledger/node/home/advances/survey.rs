//! Adds up the debts that are within overdrafts (A15), in short steps.
//!
//! Whether a debt is within an overdraft depends on its card's state, date and other debts, so no entry can update the
//! sum. Judging 20,000 debts for each page of them would delay sales by 50 ms. So a *survey* judges all debts in the
//! background, and a page reports the result of the last one.

use std::collections::BTreeMap;

use super::Floats;
use crate::ledger::node::home::LocalBank;
use crate::ledger::{Debt, Debts};
use crate::types::{AccountId, Amount, sum};

/// The most debts that are judged at once. A float with no more debts than this needs no survey.
pub(super) const JUDGED_AT_ONCE: usize = 64;

/// The running survey, and the result of the last one.
///
/// The sums are those of the debts *outside* overdrafts, by float. These are rare, so a new overdraft shows as one at
/// once, and raises no alert while the survey lags.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::ledger::node::home) struct DebtSurvey {
    unjudged: Vec<Debt>,
    running_sums: BTreeMap<AccountId, Amount>,
    last_sums: BTreeMap<AccountId, Amount>,
}

impl DebtSurvey {
    /// Judges the next debts, and begins a survey if none is running. Returns true if that has completed the survey.
    pub(in crate::ledger::node::home) fn take_step(&mut self, local: &LocalBank, floats: &Floats) -> bool {
        if self.unjudged.is_empty() {
            let of_other_sites = local.bank.marks().debts().iter().filter(|debt| !local.is_home_of(debt.float));
            self.unjudged = local.own_debts().iter().chain(of_other_sites).collect();
        }

        let next = self.unjudged.drain(self.unjudged.len().saturating_sub(JUDGED_AT_ONCE)..);
        for debt in next.filter(|debt| !floats.is_within_overdraft(local, debt.account)) {
            let outside = self.running_sums.entry(debt.float).or_default();
            *outside = sum([*outside, debt.amount]);
        }

        let is_complete = self.unjudged.is_empty();
        if is_complete {
            self.last_sums = std::mem::take(&mut self.running_sums);
        }
        is_complete
    }

    /// Returns the sum of those `debts` to a float that are within overdrafts.
    pub(super) fn overdrawn(&self, local: &LocalBank, floats: &Floats, debts: &Debts, float: AccountId) -> Amount {
        if floats.overdrafts.is_empty() {
            return Amount::ZERO;
        }

        let (owed, debtors) = debts.total_to(float);
        if debtors > JUDGED_AT_ONCE {
            return owed.saturating_sub(self.last_sums.get(&float).copied().unwrap_or_default());
        }

        let within = debts.to(float, None).filter(|debt| floats.is_within_overdraft(local, debt.account));
        sum(within.map(|debt| debt.amount))
    }
}

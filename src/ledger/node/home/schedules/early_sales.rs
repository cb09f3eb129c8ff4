//! Counts the sales between the beginning of a period and its refill (F2).
//!
//! For example, a plan is refilled to 60 each day, and its customer spends 8 at midnight, just before the refill runs.
//! Filling up to 60 would give her 68 for that day. So the refill treats the 8 as money that she still has, and leaves
//! her with 52.
//!
//! There is always such a gap, because a refill waits for the logs of the other nodes, for other refills, or for a
//! frozen account to be reopened. The home adds up these sales in memory, from its log and from the blocks that it
//! applies.

use std::collections::BTreeMap;

use crate::ledger::chain::accounts::Place;
use crate::ledger::kind::TransferKind;
use crate::ledger::node::home::LocalBank;
use crate::ledger::{Action, Block, Details, DueMark, Operation, Refill};
use crate::types::{AccountId, Seq};

/// How far a correct clock may be ahead of the voters' time as a home knows it, in milliseconds.
pub(super) const LEAD_MAX_MS: u64 = 2_000;

/// The sums that accounts of this home have spent while their refills were due.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::ledger::node::home) struct EarlySales {
    by_account: BTreeMap<Place, PeriodSales>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct PeriodSales {
    period_end_ms: u64,
    /// The debits, less refunds.
    spent: i128,
}

impl EarlySales {
    /// Returns the sales in the unsettled log.
    pub(in crate::ledger::node::home) fn of_log(local: &LocalBank, voters_ms: u64) -> Self {
        let mut sales = Self::default();
        let extras = local.book.extras();
        for ((operation, time_ms), seq) in local.log().zip(extras.times_ms()).zip(local.log_first().0..) {
            sales.count(local, operation, credible_ms(time_ms, voters_ms), extras.details(Seq(seq)));
        }
        sales
    }

    /// Adds the sales of an applied block.
    pub(super) fn note_block(&mut self, local: &LocalBank, block: &Block, voters_ms: u64) {
        for (entry, time_ms, details) in block.entries() {
            self.count(local, &entry.operation, credible_ms(time_ms, voters_ms), details);
        }
    }

    pub(super) fn forget(&mut self, at: Place) {
        self.by_account.remove(&at);
    }

    /// Returns what an account has spent in the present period of its refill.
    pub(in crate::ledger::node::home) fn spent(&self, at: Place, refill: &Refill, voters_ms: u64) -> i128 {
        let sales = self.by_account.get(&at).filter(|sales| sales.period_end_ms == refill.next_period_ms(voters_ms));
        sales.map_or(0, |sales| sales.spent)
    }

    /// Counts one entry. Moves within an account, sweeps, forwarded money, advances and repayments are not sales.
    fn count(&mut self, local: &LocalBank, operation: &Operation, time_ms: u64, details: Option<&Details>) {
        let Action::Transfer { from, to, amount } = operation.action else { return };
        let is_refund = details.is_some_and(Details::is_refund);
        let empties = |details: &Details| details.due == Some(DueMark::Expired) || details.replaces_payer();
        if local.bank.is_within_an_account(&operation.action) || !is_refund && details.is_some_and(empties) {
            return;
        }
        // A sale on loan counts when it is made, and not when the loan is repaid.
        if TransferKind::of(details).changes_debt() {
            return;
        }

        self.add(local, from, time_ms, amount.units().into());
        // A refund cancels a sale.
        if is_refund {
            self.add(local, to, time_ms, -i128::from(amount.units()));
        }
    }

    /// Adds to the sales of an account, if its refill was due at `time_ms`.
    fn add(&mut self, local: &LocalBank, part: AccountId, time_ms: u64, amount: i128) {
        let account = local.bank.whole_of(part);
        let due = local.refill_of(account).filter(|refill| !refill.is_stopped && refill.next_ms <= time_ms);
        let Some(refill) = due else { return };
        let Some(at) = local.own_place(account) else { return };

        // Only the latest period is kept, because missed periods are not refilled.
        let period_end_ms = refill.next_period_ms(time_ms);
        let sales = self.by_account.entry(at).or_default();
        if sales.period_end_ms < period_end_ms {
            *sales = PeriodSales { period_end_ms, spent: 0 };
        }
        if sales.period_end_ms == period_end_ms {
            sales.spent += amount;
        }
    }
}

/// Returns the time of an entry, capped near the voters' time in case a fast clock has dated it.
fn credible_ms(time_ms: Option<u64>, voters_ms: u64) -> u64 {
    time_ms.unwrap_or_default().min(voters_ms.saturating_add(LEAD_MAX_MS))
}

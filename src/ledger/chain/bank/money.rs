//! The rules of blocks about units and new money (L13, U1 to U3).
//!
//! A *unit* is what balances count, such as EUR. Besides its own unit, a bank may have *further* ones. The name of an
//! account says which unit it counts in. A [`Trial`] tries a block without changing the bank.

use std::sync::Arc;

use super::{Bank, BlockFault, Delta, EntryFault, Trial};
use crate::ledger::chain::accounts::Place;
use crate::ledger::chain::change::{Change, Supply};
use crate::ledger::chain::totals::Totals;
use crate::ledger::entries::entry::Operation;
use crate::types::{AccountId, Amount, FurtherUnit, NodeId, Seq};

impl Bank {
    /// Returns true if the balances in each unit add up to its total (R12, U3).
    #[doc(hidden)]
    pub fn is_conserved(&self) -> bool {
        Totals::add_up(self.units().clone(), self.balances.entries()).as_ref() == Some(self.totals())
    }

    /// Returns the first account that would count in this unit. The bank can get the unit only if there is none (U1).
    pub(crate) fn first_account_of(&self, further: FurtherUnit) -> Option<AccountId> {
        self.balances.names().filter(|account| further.covers(*account)).min()
    }

    /// Sets a balance as a bug would.
    #[cfg(test)]
    pub(in crate::ledger) fn plant_balance(&mut self, account: AccountId, balance: Amount) {
        self.balances.insert(account, balance);
    }
}

impl Delta {
    /// Returns the positions of the existing accounts whose balances change.
    pub(in crate::ledger) fn changed_places(&self) -> impl Iterator<Item = Place> {
        self.balances.places()
    }
}

/// Returns the fault of a change. A new variant of `BlockFault` or `EntryFault` would break programs that match on all
/// variants. No entry has seq 0, so that marks a change.
pub(super) fn change_fault(origin: NodeId, fault: EntryFault) -> BlockFault {
    BlockFault::Entry { origin, seq: Seq(0), fault }
}

impl Trial<'_> {
    /// Returns the index of the first transfer or hold between two units (U2). With one unit, it reads no operation.
    pub(super) fn first_between_units(&self, operations: &[Operation]) -> Option<usize> {
        let units = self.bank.units();
        if units.further().is_empty() {
            return None;
        }
        operations.iter().map(Operation::triplet).position(|(from, to, _)| !units.is_one_unit(from, to))
    }

    /// Names a unit, or creates money.
    pub(super) fn change_money(&mut self, change: &Change) -> Result<(), BlockFault> {
        if let Change::FurtherUnit(further) = change
            && let Some(account) = self.bank.first_account_of(*further)
        {
            return Err(change_fault(account.home(), EntryFault::AlreadyOpen));
        }
        if let Change::Supply(supply) = change {
            self.credit_new_money(supply).map_err(|fault| change_fault(supply.to.home(), fault))?;
        }
        let any_node = *self.bank.watermarks.keys().next().expect("a bank has a node");
        Arc::make_mut(&mut self.rules.totals).apply(change).map_err(|_| change_fault(any_node, EntryFault::Nothing))
    }

    /// Fails unless the block names the present total, so that a repeated request creates nothing (L13).
    fn credit_new_money(&mut self, supply: &Supply) -> Result<(), EntryFault> {
        let Supply { to, before, .. } = *supply;
        if supply.added() == Amount::ZERO || before != self.rules.totals.of(to) {
            return Err(EntryFault::Nothing);
        }
        // New money has no date, and would count as expired in a pack account (P2).
        if self.bank.loads_of(to).is_some() {
            return Err(EntryFault::UnknownAccount);
        }

        let at = self.bank.balances.place(to);
        let balance = self.balance(&to, at)?.checked_add(supply.added()).ok_or(EntryFault::Overflow)?;
        self.balances.set(&to, at, balance);
        Ok(())
    }
}

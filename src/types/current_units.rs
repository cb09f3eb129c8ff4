//! The *current* units, in which a command reads and prints amounts. The command sets them like a locale.
//!
//! A process may run several banks, so the core and the node are given a [`UnitTable`] instead. `tests/checks/layers.rs`
//! verifies that they do not reach this file.

use std::sync::{PoisonError, RwLock};

use super::{AccountId, Unit, UnitTable};

/// Until a command sets them, amounts are whole numbers of the minor unit.
static CURRENT: RwLock<UnitTable> = RwLock::new(UnitTable::new(Unit::NONE));

impl UnitTable {
    /// Returns a copy of the current units.
    pub(crate) fn current() -> Self {
        Self::with_current(Self::clone)
    }

    /// Calls `read` with the current units.
    pub(crate) fn with_current<T>(read: impl FnOnce(&Self) -> T) -> T {
        read(&CURRENT.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Replaces the current units by these.
    pub(crate) fn make_current(&self) {
        CURRENT.write().unwrap_or_else(PoisonError::into_inner).clone_from(self);
    }

    /// Adds what this table knows to the current units. Its source may be a node that lacks blocks.
    pub(crate) fn add_to_current(&self) {
        CURRENT.write().unwrap_or_else(PoisonError::into_inner).learn(self);
    }
}

impl Unit {
    /// Returns the unit of an account among the current units.
    pub(crate) fn of(account: AccountId) -> Self {
        UnitTable::with_current(|units| units.of(account))
    }

    /// Returns the bank's own unit among the current units, for texts about no account.
    pub(crate) fn current() -> Self {
        UnitTable::with_current(UnitTable::own)
    }
}
